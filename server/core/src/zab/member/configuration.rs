//! The configuration of the ensemble, and how it changes while the members serve (upstream
//! `QuorumPeer.processReconfig`, `setQuorumVerifier`, `setLastSeenQuorumVerifier`).
//!
//! A configuration is *seen* when its proposal is appended: from then on every quorum is one of the old and of the new
//! members, and its file precedes the proposal in the disk stream. It is *committed* when quorums of both have logged
//! it, and in force here when its own file is durable (invariant 3).
//!
//! A list that a person has written has the version 0, so each proposal in the log is newer. But the data may be older than the
//! list, as in a restored copy. So a proposal counts against a written list only if the member has seen it under that list.

use std::sync::Arc;

use zk_jute::Zxid;

use super::{Ctx, LongTxn, MemberState};
use crate::config::{Configurations, Membership};
use crate::effect::{Effect, Observation, PersistOp, Sink};
use crate::mutants::{mutant, mutate};
use crate::time::Now;

impl MemberState {
    /// True if this member takes over configurations from other members. Otherwise it keeps the one it was started
    /// with.
    pub(crate) const fn follows_reconfig(&self) -> bool {
        self.config.rules.reconfig_enabled && self.config.membership.is_some()
    }

    /// The text of the committed configuration, for notifications and NEWLEADER.
    pub(crate) fn committed_text(&self) -> bytes::Bytes {
        bytes::Bytes::from(self.members.committed.to_text())
    }

    /// The text of the configuration that an observer master names in NEWLEADER. The master's tree may be ahead of its
    /// configuration file. The master then names the one that is being written: the observer gets the transaction that made the
    /// configuration with its synchronization, and no later packet announces it.
    pub(crate) fn applied_text(&self) -> bytes::Bytes {
        let members = self.io.members_on_their_way().unwrap_or(&self.members.committed);
        bytes::Bytes::from(members.to_text())
    }

    /// True if this member gets its transactions as INFORM. As upstream, a member that is in no configuration is a
    /// follower without a vote: it may become a voter, and then its acknowledgements have to count.
    pub(crate) fn is_observer(&self) -> bool {
        let my_id = self.my_id();
        self.members.committed.line(my_id).is_some_and(|line| !line.voter)
    }

    /// A configuration is durable as the committed one: it is in force.
    pub(crate) fn configured(&mut self, committed: Arc<Membership>, out: &mut dyn Sink) {
        let seen = self.members.seen.take().filter(|seen| seen.version > committed.version);
        out.emit(Effect::Observe(Observation::Configured { members: Arc::clone(&committed) }));
        self.set_members(Configurations { committed, seen }, out);
        if self.members.committed.is_from_reconfig() {
            self.record_reconfigured_voters();
        }
    }

    /// The only code that changes the configurations. The code that does the I/O gets the new addresses before anything is sent
    /// to new members.
    pub(crate) fn set_members(&mut self, members: Configurations, out: &mut dyn Sink) {
        self.members = members;
        self.renew_quorum();
        // The member limits the data by the smallest memory that a voter has reported. A former voter must not count for that.
        self.memory.keep_voters(&self.quorum);
        out.emit(Effect::Members(self.members.clone()));
    }

    /// Writes the committed configuration into its node. With reconfig, a newer one there stays. As upstream, this is no
    /// transaction.
    /// Call it whenever the tree is replaced, and before the role serves clients.
    pub(crate) fn publish_configuration(&mut self, now: Now) {
        if self.config.membership.is_none() {
            return;
        }
        let committed = &self.members.committed;
        let mut tree = self.shared.tree.write();
        let node = tree.node(crate::tree::CONFIG_NODE);

        // The node's `mzxid` is the version of the configuration in it. A configuration has none above 0 until a leader gives it
        // one, so before that the versions cannot show that the node is up to date. The node may be from before the list was written.
        let node_version = node.map_or(-1, |node| node.stat().mzxid);
        let is_outdated = node_version < committed.version || node_version <= 0 || committed.is_written();

        // The snapshot on a copied volume names the hosts of the original, with the same version or a later one.
        let shown = node.and_then(|node| Membership::from_bytes(node.data()?).ok());
        let differs = shown.is_some_and(|shown| {
            let is_of_the_original = self.members.seen.is_none() && committed.is_elsewhere_than(&shown);
            is_of_the_original || shown.version == committed.version && shown != **committed
        });

        // Without reconfig the node shows the configuration that this member was started with, whatever the snapshot
        // holds.
        if is_outdated || differs || !self.follows_reconfig() {
            tree.init_config(committed.to_text().as_bytes(), committed.version, now.wall_ms);
            // A job may be applying a very large transaction to a copy of the tree. That copy lacks this change, so it
            // is dropped.
            self.long_txn = LongTxn::None;
        }
    }

    /// The log was read and ends at `last_logged`. A configuration that it proposes counts as seen, unless a person has written
    /// the members since. A configuration in the file does not count if its proposal is not in the log.
    pub(crate) fn load_stored_members(&mut self, last_logged: Zxid, out: &mut dyn Sink) {
        if !self.follows_reconfig() {
            return;
        }

        // The load has applied the first part of the log to the tree. `replayed_members` is the last proposal in that part.
        let tail = self.journal.history(self.journal.applied(), last_logged);
        let last_proposed = tail
            .filter_map(|txn| Membership::proposed_by(txn).ok().flatten())
            .last()
            .or_else(|| self.replayed_members())
            .filter(|proposed| proposed.version > self.members.committed.version);

        let written_list_wins =
            last_proposed.as_ref().is_some_and(|proposed| self.is_written_after(proposed));
        mutate!(mutant!("old_log_beats_written_list") => written_list_wins = false);
        if written_list_wins {
            let text = "the log has a reconfiguration from before the members were written into the configuration file, \
                        so this member ignores it and uses the written list";
            out.emit(Effect::Observe(Observation::LogLine(text.into())));
        }

        if let Some(proposed) = last_proposed
            && !written_list_wins
        {
            self.remember_seen(Some(Arc::new(proposed)), out);
        } else if self.members.seen.as_ref().is_some_and(|seen| !is_logged(seen, last_logged)) {
            self.remember_seen(None, out);
        }
    }

    /// True if a person has written the members after `proposed`, a reconfiguration in the log.
    ///
    /// The file of a seen configuration precedes its proposal on the disk, and a start drops that file if the written list has
    /// changed. So a reconfiguration that is under way has that file, or that of a later one whose append a crash has prevented.
    fn is_written_after(&self, proposed: &Membership) -> bool {
        let seen = self.members.seen.as_ref();
        let is_under_way =
            seen.is_some_and(|seen| seen.is_from_reconfig() && seen.version >= proposed.version);

        // A person may also write the members of a copy into a file whose name has an old version.
        let committed = &self.members.committed;
        let may_be_newer = committed.is_written() || committed.is_elsewhere_than(proposed);
        may_be_newer && !is_under_way
    }

    /// Stores `seen` as the proposed configuration, or that there is none, in memory and on disk.
    fn remember_seen(&mut self, seen: Option<Arc<Membership>>, out: &mut dyn Sink) {
        if seen.as_ref().map(|new| new.version) == self.members.seen.as_ref().map(|old| old.version) {
            return;
        }

        self.io.submit(PersistOp::WriteSeenMembers(seen.clone()), out);
        let members = Configurations { committed: Arc::clone(&self.members.committed), seen };
        self.set_members(members, out);
    }
}

/// True if the log has the proposal of `seen`, whose version is the zxid of its transaction. The first version, which a
/// leader gives when it is established, has no transaction, and always counts.
const fn is_logged(seen: &Membership, last_logged: Zxid) -> bool {
    !seen.is_from_reconfig() || seen.version <= last_logged.0
}

impl Ctx<'_> {
    /// The transaction that proposes `proposed` is about to be appended.
    pub(crate) fn see_proposal(&mut self, proposed: Membership) {
        // The first leader of a restored copy may send the original's last transactions to a member that lacks them. That member
        // must not dial the original. If the leader does complete this reconfiguration, NEWLEADER names it.
        let committed = &self.member.members.committed;
        let is_history = Zxid(proposed.version).epoch() < self.member.epochs.accepted;
        let is_of_the_original = is_history && committed.is_elsewhere_than(&proposed);
        if !is_of_the_original {
            self.see_members(proposed);
        }
    }

    /// A configuration was proposed, or a leader names the one that it will complete. Unless it is newer than the committed
    /// one, no reconfiguration is under way.
    pub(crate) fn see_members(&mut self, seen: Membership) {
        if !self.member.follows_reconfig() {
            return;
        }
        if seen.version <= self.member.members.committed.version {
            self.member.remember_seen(None, self.out);
            return;
        }

        if mutant!("activate_before_commit") {
            self.commit_members(Arc::new(seen.clone()));
        }
        self.member.remember_seen(Some(Arc::new(seen)), self.out);
    }

    /// The log was cut at `zxid`: a configuration that was proposed after that is forgotten.
    pub(crate) fn forget_members_after(&mut self, zxid: Zxid) {
        if self.member.members.seen.as_ref().is_some_and(|seen| !is_logged(seen, zxid)) {
            self.member.remember_seen(None, self.out);
        }
    }

    /// A configuration is committed. It is in force when [`crate::zab::io_stream::IoKind::Members`] completes. Returns
    /// false if there is nothing to do: the configuration is already in force, or this member keeps its own.
    pub(crate) fn commit_members(&mut self, agreed: Arc<Membership>) -> bool {
        let newer = agreed.version > self.member.members.committed.version;
        if newer && self.member.follows_reconfig() {
            self.member.io.submit(PersistOp::WriteMembers(agreed), self.out);
            return true;
        }
        false
    }
}
