//! Stops a member in good order, so that its clients get the answers to their open requests. SIGTERM and the preStop hook of a
//! pod both start this drain.
//!
//! Upstream has no such stop. ZOOKEEPER-4541 and 4712 are its faults at shutdown, in which the sync processor still had work.
//!
//! 1. The member takes no new requests.
//! 2. A leader hands over to a follower. Any other member that serves waits a short time for the answers to the requests that it
//!    has taken.
//! 3. The role ends, and the disk completes all that the role has asked for.
//! 4. The member writes the clean marker, which says how far its log goes. The next start can then tell if the log has lost its end.
//! 5. The process halts.
//!
//! A request that arrives after step 1 is deferred: it stays in a queue, and is never carried out. Its client
//! sees the connection close in step 3, and connects to another member.
//!
//! If a write fails before step 4, the member reads its disk again, and goes on. The process ends without a clean marker if that
//! read or the marker fails, if an fsync fails, or if the files are damaged.

use zk_jute::Zxid;
use zk_jute::damage::LogPosition;

use super::{CtxParts, Drain, Peer, RoleState};
use crate::effect::{HaltReason, PersistOp};
use crate::mutants::{mutant, mutate};
use crate::zab::leader::LeaderPhase;

impl Peer {
    /// Step 1, and the beginning of step 2. A second call does nothing.
    pub(super) fn begin_drain(&mut self, parts: &mut CtxParts<'_>) {
        if self.drain.is_some() {
            return;
        }

        // `resigned` goes into the report of the stop. It says that an established leader began a handover, and stays true if
        // that fails.
        let resigned =
            matches!(&self.role, RoleState::Leading(leader) if leader.phase == LeaderPhase::Broadcast);
        self.drain = Some(Drain { resigned, answers_until: None });
        // Connections that wait for a leader close, so that their clients try another member.
        parts.ctx(&mut self.member).abandon_parking();
        // An admin action that is under way, such as a resync or a snapshot, gets the answer that the member stops.
        self.abandon_action(parts);

        // No request is open without a role, or during the synchronization.
        let awaits_answers = self.serves() == Some(true);
        mutate!(mutant!("drain_drops_answers") => awaits_answers = false);

        match &mut self.role {
            // `None` lets the leader choose its successor. The role ends when that has caught up, or at the timeout of the
            // handover.
            RoleState::Leading(leader) => {
                let flow = leader.resign(&mut parts.ctx(&mut self.member), None);
                self.conclude(parts, flow);
            }

            // The wait is bounded, because the leader may be gone.
            RoleState::Learning(_) | RoleState::Standalone(_) if awaits_answers => {
                let answers_until = parts.now.mono.plus_ms(self.member.config.timing.silence_ms);
                self.drain = Some(Drain { resigned, answers_until: Some(answers_until) });
            }

            // No client waits for an answer.
            RoleState::Learning(_) | RoleState::Standalone(_) | RoleState::Looking(_) => {
                self.leave(parts, "draining")
            }

            // After a failed write, the member must read its disk to know what the marker may say.
            RoleState::DiskBackoff(_) => self.load(parts),

            // The member waits before its next election (`Pausing`), or is fenced.
            // No role runs, so the log does not change any more.
            RoleState::Pausing(_) | RoleState::Fenced => self.write_clean_marker(parts),

            // A clean marker would vouch for damaged files.
            RoleState::Unusable(unusable) => {
                let why = unusable.why.to_string();
                self.halt(parts, HaltReason::CorruptData(why));
            }

            // When the disk is done, `Peer::begin` writes the marker instead of beginning the next role.
            RoleState::Loading | RoleState::AwaitingDisk => {}
            RoleState::Stopping | RoleState::Halted => {}
        }
    }

    /// The end of step 2 for a member that does not lead. It runs after each input.
    ///
    /// If the member closed a connection with an open write, the client could not tell whether the write was applied, and might repeat it.
    pub(super) fn leave_if_answered(&mut self, parts: &mut CtxParts<'_>) {
        let serves = self.serves() == Some(true);
        let Some(drain) = &mut self.drain else { return };
        let Some(answers_until) = drain.answers_until else { return };

        // The role has ended for another reason, so no answer can come.
        if !serves {
            drain.answers_until = None;
            return;
        }

        // Deferred requests do not count as outstanding.
        let has_answered_all = self.member.clients.outstanding() == 0;
        if has_answered_all || answers_until <= parts.now.mono {
            drain.answers_until = None;
            self.leave(parts, "draining");
        }
    }

    /// Step 4. Call it only when each earlier disk operation is complete.
    pub(super) fn write_clean_marker(&mut self, parts: &mut CtxParts<'_>) {
        self.role = RoleState::Stopping;

        // The end of the log may be uncommitted, so the marker also says up to where the next start can be sure of the commits.
        let zxid = self.member.journal.durable();
        let committed = self.member.known_committed();
        self.member.io.submit(PersistOp::WriteCleanMarker { zxid, committed }, parts.out);
    }

    /// Step 5: the clean marker is durable.
    pub(super) fn drained(&mut self, parts: &mut CtxParts<'_>, zxid: Zxid) {
        let resigned = self.drain.as_ref().is_some_and(|drain| drain.resigned);
        self.halt(parts, HaltReason::Drained { zxid, resigned, last_acked: self.last_acked_at_stop() });
    }

    /// The position with which this member would vote at its next start. If it gets a new disk instead, the operator gives it that
    /// position as the bound of its vote.
    fn last_acked_at_stop(&self) -> Option<LogPosition> {
        // A bound cannot say that the member has also promised a later epoch to a prospective leader.
        let epochs = self.member.epochs();
        if !self.votes_with_own_log() || epochs.accepted != epochs.current {
            return None;
        }

        let position = self.position_in_files();
        mutate!(mutant!("stop_names_only_commits") => position = (position.0, self.member.journal.committed()));
        Some(position)
    }
}
