//! Reconfiguration, at a learner (upstream `Follower.processPacket`, `Observer.processPacket`, case
//! `COMMITANDACTIVATE`, and `QuorumPeer.updateLearnerType`, `updateVote`).
//!
//! The transaction is applied first. Its configuration comes into force when the file with it is durable.
//! Only then does a learner change its role or its leader if the configuration says so, without an election.
//! The exception is `sync_activation`: a learner that hears of another leader before UPTODATE starts the
//! write, and leaves at once.
//!
//! A configuration's version is the zxid of its transaction. During the synchronization, `sync_committed` is the end of what is
//! known to be committed, and `agreed` is the newest committed configuration, which UPTODATE will put in force.

use std::sync::Arc;

use zk_jute::quorum::{PacketType, QuorumPacket};
use zk_jute::{ServerId, Zxid};

use super::{Learner, LearnerStage};
use crate::config::Membership;
use crate::role::EndCause;
use crate::zab::member::{Ctx, RoleEnd, RoleResult};

impl Learner {
    /// NEWLEADER names the configuration that this leader completes, or that is committed. If the history before it
    /// holds a configuration that is only proposed, that is the same one: a leader that is not established completes
    /// the proposal in its log.
    pub(super) fn members_named(&mut self, ctx: &mut Ctx<'_>, packet: &QuorumPacket) -> RoleResult {
        // Some leaders send no configuration: no data, or one byte.
        let Some(text) = packet.data.as_ref().filter(|text| text.len() > 1) else { return Ok(()) };
        let members = match Membership::from_bytes(text) {
            Ok(members) => members,
            Err(error) => return Err(self.stream_fault(ctx, format!("NEWLEADER: {error}"))),
        };
        // If it is newer than the committed configuration, the member records it as proposed.
        ctx.see_members(members.clone());

        // A Java leader also names a configuration that it has proposed and not committed. That stays a proposal, which
        // comes in this stream; the configuration before it is in force. A version with the counter 0 has no transaction:
        // a leader gives it to the first configuration, so it is never such a proposal.
        let only_proposed = members.version > self.sync_committed.0 && Zxid(members.version).counter() != 0;
        let agreed = if only_proposed { self.last_committed_members(ctx) } else { Some(members) };
        self.agreed = agreed.map(Arc::new);
        Ok(())
    }

    /// Returns the last configuration in the committed part of the leader's history, if this member knows of one there.
    fn last_committed_members(&self, ctx: &Ctx<'_>) -> Option<Membership> {
        let journal = &ctx.member.journal;
        let history = journal.history(journal.applied(), self.sync_committed);
        let logged = history.filter_map(|txn| Membership::proposed_by(txn).ok().flatten()).last();
        if logged.is_some() {
            return logged;
        }

        // The transaction is in a tree already. The learner may have applied it to the leader's snapshot since its activation.
        if self.tree_snapshot.is_some() {
            self.agreed.as_deref().cloned()
        } else {
            // This is the last configuration in the part of the log that the load has applied.
            ctx.member.replayed_members()
        }
    }

    /// Handles COMMITANDACTIVATE or INFORMANDACTIVATE before UPTODATE. UPTODATE will put the configuration in force, unless
    /// it names another leader.
    pub(super) fn sync_activation(&mut self, ctx: &mut Ctx<'_>, packet: &QuorumPacket) -> RoleResult {
        let leader = self.take_activation(ctx, packet)?;
        let proposal = ctx.member.journal.get(packet.zxid).cloned();
        self.sync_commit(ctx, packet.zxid)?;

        let Some(members) = proposal.and_then(|txn| Membership::proposed_by(&txn).ok().flatten()) else {
            // The snapshot holds the transaction already, and NEWLEADER names the configuration.
            return Ok(());
        };
        let members = Arc::new(members);
        if leader == self.leader {
            self.agreed = Some(members);
            return Ok(());
        }

        // The learner leaves for the named leader, so no UPTODATE will come from this one. It writes the configuration now.
        ctx.commit_members(members);
        Err(RoleEnd::for_successor(leader, format!("server {leader} leads after the reconfiguration")))
    }

    /// Handles COMMITANDACTIVATE or INFORMANDACTIVATE in the broadcast. [`Self::configured`] follows when the configuration
    /// is durable.
    pub(super) fn activation(&mut self, ctx: &mut Ctx<'_>, packet: &QuorumPacket) -> RoleResult {
        let leader = self.take_activation(ctx, packet)?;
        let next = ctx.member.journal.next_uncommitted().filter(|txn| txn.header.zxid == packet.zxid);
        let members = next.and_then(|txn| Membership::proposed_by(txn).ok().flatten());

        // `designated` has the next leader for each committed reconfiguration. With a slow disk, there may be several.
        // An entry is needed until the observers have the transaction, and its configuration is in force here.
        let applied = ctx.member.journal.applied();
        let in_force = ctx.member.members().committed.version;
        self.designated.retain(|zxid, _| *zxid > applied || zxid.0 > in_force);
        self.designated.insert(packet.zxid, leader);

        self.commit(ctx, packet.zxid)?;
        let Some(members) = members else {
            let why = format!("{} is activated, and is no reconfiguration", packet.zxid);
            return Err(self.stream_fault(ctx, why));
        };
        ctx.commit_members(Arc::new(members));
        Ok(())
    }

    /// Reads the id of the next leader, and logs the transaction that INFORMANDACTIVATE brings.
    fn take_activation(&mut self, ctx: &mut Ctx<'_>, packet: &QuorumPacket) -> Result<ServerId, RoleEnd> {
        let data = packet.data.clone().unwrap_or_default();
        let Some(leader) = data.first_chunk() else {
            return Err(self.stream_fault(ctx, format!("{:?} without a leader", packet.kind)));
        };
        let leader = ServerId(i64::from_be_bytes(*leader));

        if packet.kind == PacketType::InformAndActivate {
            let txn = self.decode(ctx, packet.zxid, data.slice(8..))?;
            self.take_txn(ctx, txn)?;
        }
        Ok(leader)
    }

    /// A configuration is in force here: continues, or ends the role if the configuration gives this member another
    /// role or leader.
    pub(super) fn configured(&mut self, ctx: &mut Ctx<'_>) -> RoleResult {
        let members = &ctx.member.members().committed;
        // The newest reconfiguration that is in force decides who leads. Later ones wait for their own files.
        if let Some((_, &leader)) = self.designated.range(..=Zxid(members.version)).next_back()
            && leader != self.leader
        {
            return Err(RoleEnd::for_successor(
                leader,
                format!("server {leader} leads after the reconfiguration"),
            ));
        }
        if !members.is_voter(self.leader) {
            return Err(RoleEnd::of(EndCause::Reconfiguration, "the leader is no voter any more"));
        }
        if ctx.member.is_observer() != self.observer {
            return Err(RoleEnd::for_successor(self.leader, "this member has another role now"));
        }

        // `Activating`: UPTODATE has come, and the learner has waited for this file before it serves. It handles UPTODATE again,
        // because another configuration may have been committed since.
        if self.stage == LearnerStage::Activating { self.up_to_date(ctx) } else { Ok(()) }
    }
}
