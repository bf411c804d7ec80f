//! Reconfiguration, at the leader (upstream `Leader.tryToCommit`, `getDesignatedLeader`, `startZkServer`).
//!
//! 1. The leader checks the request against the members that it can depend on, and proposes it. From then on the new
//!    configuration is seen, and each quorum is one of the old and of the new members (invariant 14).
//! 2. When such a quorum has logged the proposal, the leader writes the file of the configuration. Meanwhile it commits nothing
//!    and synchronizes no learner.
//! 3. When the file is durable, the configuration is in force (invariant 15). The leader announces the
//!    commit.
//! 4. A leader that is no voter of the configuration, or that has other ports in it, commits nothing more. Its announcement names
//!    the follower that leads next. Only if no connected voter can take over does it name itself, and go on committing what a
//!    quorum logs.
//!
//! A new leader that finds a seen configuration takes steps 2 and 3 before it serves.

use std::sync::Arc;

use bytes::Bytes;
use zk_jute::request::Request;
use zk_jute::txn::LoggedTxn;
use zk_jute::{ErrorCode, OpCode, Reader, ServerId, SessionId, Writer, Zxid};

use super::reconfig_state::ReconfigStage;
use super::{Leader, LeaderPhase};
use crate::config::Membership;
use crate::config::reconfig::{ReconfigRefusal, ReconfigRequest, next};
use crate::effect::Observation;
use crate::pipeline::ProposedRequest;
use crate::zab::member::{Ctx, RoleEnd, RoleResult};

impl Leader {
    /// The configuration that NEWLEADER names: the one that this leader completes until it is established, and the
    /// committed one later. Upstream always names the last one seen, which a learner then puts in force before it is
    /// committed.
    pub(super) fn configuration(&self, ctx: &Ctx<'_>) -> Bytes {
        match &ctx.member.members().seen {
            Some(seen) if self.phase != LeaderPhase::Broadcast => Bytes::from(seen.to_text()),
            _ => ctx.member.committed_text(),
        }
    }

    /// Gives a version to a configuration that no leader was established with. It has version 0, like the configuration
    /// that a joining member was started with. It gets the zxid of this NEWLEADER, so that it is newer than those
    /// (ZOOKEEPER-1783).
    pub(super) fn give_first_version(&self, ctx: &mut Ctx<'_>) {
        let members = ctx.member.members();
        // Without `reconfigEnabled`, each member keeps its own configuration. A seen one is about to bring a version anyway.
        if !ctx.member.follows_reconfig() || members.committed.version != 0 || members.seen.is_some() {
            return;
        }

        // With a version, the other members would adopt this text, and with it an address such as 0.0.0.0.
        if let Some(member) = members.committed.members.values().find(|member| member.line.is_wildcard()) {
            let id = member.id;
            let text = format!(
                "server.{id} listens at a wildcard address, where the others cannot reach it: the configuration stays local"
            );
            return ctx.observe(Observation::LogLine(text.into()));
        }

        let first = members.committed.with_version(self.new_leader_zxid().0);
        ctx.see_members(first);
    }

    /// Begins to put in force the configuration that the last leader proposed, which a quorum has now. False if no write has
    /// begun: there is none, it is in force already, or this member keeps its own configuration.
    pub(super) fn activate_seen(&mut self, ctx: &mut Ctx<'_>) -> bool {
        let Some(seen) = ctx.member.members().seen.clone() else { return false };
        let begun = ctx.commit_members(seen);
        if begun {
            self.phase = LeaderPhase::Activating;
        }
        begun
    }

    /// If `txn`, which quorums have logged, is a reconfiguration: begins to put it in force. False if it is none, or needs no
    /// write, as in `activate_seen`. The caller then commits it like any other transaction.
    pub(super) fn activate(&mut self, ctx: &mut Ctx<'_>, txn: &Arc<LoggedTxn>) -> bool {
        let Ok(Some(next)) = Membership::proposed_by(txn) else { return false };
        let begun = ctx.commit_members(Arc::new(next));
        if begun {
            self.reconfig.stage = ReconfigStage::Activating { txn: Arc::clone(txn), since: ctx.now.mono };
        }
        begun
    }

    /// Goes on after the file of `members` has become durable.
    pub(super) fn configured(&mut self, ctx: &mut Ctx<'_>, members: &Membership) -> RoleResult {
        if self.phase == LeaderPhase::Activating {
            // The other members learn of the configuration from the first vote, and elect one of its voters.
            if !self.reconfig.leads_in(members, ctx.member.my_id()) {
                return Err(RoleEnd::because(
                    "another leader completed a reconfiguration that ends this one",
                ));
            }

            self.begin_broadcast(ctx);
            return Ok(());
        }

        let ReconfigStage::Activating { txn, .. } = &self.reconfig.stage else { return Ok(()) };
        let txn = Arc::clone(txn);
        self.reconfig.stage = ReconfigStage::Idle;
        self.activated(ctx, &txn, members)
    }

    /// Announces the configuration with its leader. If that is still this member, it goes on committing.
    fn activated(&mut self, ctx: &mut Ctx<'_>, txn: &LoggedTxn, members: &Membership) -> RoleResult {
        let zxid = txn.header.zxid;
        let my_id = ctx.member.my_id();
        let leads_on = self.reconfig.leads_in(members, my_id);
        // If it finds no voter to name, it names itself. The followers leave a leader that is no voter.
        let leader = if leads_on { my_id } else { self.next_leader(zxid, members).unwrap_or(my_id) };

        // These are the steps of each commit, with another packet. Barriers that were waiting for earlier
        // writes go out before this commit, and those that wait for this one go out after it.
        self.release_barriers(ctx, zxid);
        ctx.member.journal.commit_to(zxid);
        for handler in self.handlers.values_mut().filter(|handler| handler.is_forwarding()) {
            handler.queue_activation(txn, leader, ctx.out);
        }
        self.release_barriers(ctx, zxid);

        self.synchronize_waiting(ctx);

        if leader != my_id {
            let until = ctx.now.mono.plus_ms(ctx.member.config.tick_ms);
            self.reconfig.stage = ReconfigStage::HandingOver { to: leader, until };
        }
        self.commit(ctx)
    }

    /// The synced follower among the voters of `members` that has logged most, so that least of what is proposed is lost. It must
    /// have logged `zxid`.
    fn next_leader(&self, zxid: Zxid, members: &Membership) -> Option<ServerId> {
        let candidates = self.acknowledged_by(zxid).filter(|sid| members.is_voter(*sid));
        candidates.max_by_key(|&sid| (self.handler_of(sid).map(|handler| handler.acked), sid))
    }

    /// Ends the role of a leader that a reconfiguration has replaced, once all followers have disconnected or a tick has passed.
    /// They disconnect when they know the next leader.
    pub(super) fn leave_after_reconfig(&self, ctx: &Ctx<'_>) -> RoleResult {
        let ReconfigStage::HandingOver { to, until } = self.reconfig.stage else { return Ok(()) };

        if self.handlers.is_empty() || until <= ctx.now.mono {
            return Err(RoleEnd::for_successor(to, format!("server {to} leads after the reconfiguration")));
        }
        Ok(())
    }

    /// If the request is a reconfiguration, checks it against the members that are connected. Call this before the request is
    /// submitted: its transaction then has the new configuration, or the error.
    pub(super) fn prepare_reconfig(&mut self, ctx: &mut Ctx<'_>, op: i32, body: &Bytes) {
        if op != OpCode::Reconfig as i32 || !ctx.member.follows_reconfig() {
            return;
        }

        let outcome = check_request(ctx, body, &self.dependable_members(ctx));
        if let Err(refusal) = &outcome {
            ctx.observe(Observation::LogLine(format!("reconfig is refused: {refusal}").into()));
        }

        if let Some(primary) = &mut self.primary {
            primary.set_next_members(outcome.map_err(|refusal| refusal.code));
        }
    }

    /// This leader and the followers that are connected and up to date, and will stay so.
    fn dependable_members(&self, ctx: &Ctx<'_>) -> Vec<ServerId> {
        let committed = &ctx.member.members().committed;

        self.self_and_followers(ctx, |follower| {
            // A follower that the last change made an observer connects again as one, and acknowledges nothing. If it counted,
            // the next change and every write after it could wait for ever.
            let is_observer = committed.line(follower.sid).is_some_and(|line| !line.voter);
            // A voter is not available if it has just asked whether the ensemble works without it: it may give up its data next.
            !is_observer && self.reconfig.is_available(ctx, follower.sid)
        })
        .collect()
    }

    /// Proposes a change of the members for the operator, by the same rules as for clients. Returns the version of the
    /// new configuration.
    ///
    /// # Errors
    /// The inner error says why the change is refused. With the outer one the leadership ends.
    pub(crate) fn reconfigure(
        &mut self,
        ctx: &mut Ctx<'_>,
        change: &ReconfigRequest<'_>,
    ) -> Result<Result<Zxid, ReconfigRefusal>, RoleEnd> {
        let dependable = self.dependable_members(ctx);
        let next_members = match next(ctx.member.members(), change, &ctx.member.config.rules, &dependable) {
            Ok(next_members) => next_members,
            Err(refusal) => return Ok(Err(refusal)),
        };

        let Some(primary) = &mut self.primary else {
            return Err(RoleEnd::because("a leader without requests"));
        };
        primary.set_next_members(Ok(next_members));
        let txns = primary.submit(ctx, &own_request(ctx.member.my_id()))?;
        self.propose(ctx, &txns);

        let Some(proposed) = txns.iter().find(|txn| txn.header.op == OpCode::Reconfig as i32) else {
            return Ok(Err(malformed(
                "the new configuration is larger than a transaction may be".to_owned(),
            )));
        };
        Ok(Ok(proposed.header.zxid))
    }
}

/// A `reconfig` that no client sent, so it has session 0. Its new members are already set in the `Primary`, which turns requests
/// into transactions.
fn own_request(owner: ServerId) -> ProposedRequest {
    let request = Request::Reconfig { joining: None, leaving: None, new_members: None, config_id: -1 };
    let op = OpCode::Reconfig as i32;
    let body = Writer::build(|writer| request.encode(writer));
    ProposedRequest { session: SessionId(0), cxid: 0, op, body, auth: Arc::default(), owner }
}

/// Decodes the `reconfig` of a client, and returns the configuration that it leads to.
fn check_request(
    ctx: &Ctx<'_>,
    body: &Bytes,
    dependable: &[ServerId],
) -> Result<Membership, ReconfigRefusal> {
    let request = Request::decode(OpCode::Reconfig, &mut Reader::new(body.clone()))
        .map_err(|error| malformed(error.to_string()))?;
    let Request::Reconfig { joining, leaving, new_members, config_id } = &request else {
        return Err(malformed("it is another request".to_owned()));
    };

    let change = ReconfigRequest {
        joining: joining.as_deref(),
        leaving: leaving.as_deref(),
        new_members: new_members.as_deref(),
        version: *config_id,
    };
    next(ctx.member.members(), &change, &ctx.member.config.rules, dependable)
}

const fn malformed(why: String) -> ReconfigRefusal {
    ReconfigRefusal { code: ErrorCode::MarshallingError, why }
}
