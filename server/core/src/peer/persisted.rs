//! Completions of disk operations: first the durable state changes, then the role is told if it asked for the
//! operation.
//!
//! The `action_*` calls do nothing unless the running admin action waits for that event.

use zk_jute::Zxid;

use super::{CtxParts, Peer, RoleState};
use crate::effect::{Effect, HaltReason, IoId, Observation};
use crate::input::{DiskError, LoadedData, Persisted};
use crate::mutants::mutant;
use crate::role::EndCause;
use crate::zab::io_stream::IoKind;
use crate::zab::member::RoleResult;

impl Peer {
    pub(super) fn persisted(
        &mut self,
        parts: &mut CtxParts<'_>,
        io: IoId,
        result: Result<Persisted, DiskError>,
    ) {
        match result {
            Ok(outcome) => self.completed(parts, io, outcome),
            Err(error) => self.failed(parts, io, error),
        }
    }

    fn completed(&mut self, parts: &mut CtxParts<'_>, io: IoId, outcome: Persisted) {
        // Operations complete in order, so one report also covers all earlier ones.
        let completed = self.member.io.complete(io);
        let last_append = completed.iter().rposition(|done| matches!(done.kind, IoKind::Append(_)));

        // The durable state of the whole batch changes first, so that a commit decision sees all of it at once.
        for done in &completed {
            parts.ctx(&mut self.member).advance(done);
        }

        for (at, done) in completed.iter().enumerate() {
            // A leader or a standalone server needs to know the last append only, because it commits from the end of the durable
            // log. A learner sends an ACK for each.
            let last = !matches!(done.kind, IoKind::Append(_)) || Some(at) == last_append;
            if done.current {
                self.role_completed(parts, &done.kind, last);
            }
        }

        match outcome {
            Persisted::Loaded(recovery) => self.loaded(parts, recovery),
            // A log repair has advanced: it needs further transactions, has failed, or is done.
            Persisted::RepairLog(result) => self.log_repair_stored(parts, result),
            // The files were cut to their intact part for `zk-server trust`, or that was refused. The person gets the answer.
            Persisted::Trusted(result) => self.action_trusted(parts, *result),
            Persisted::Done => {}
        }

        // An action may have waited for its marker file, or for a new configuration to be in force. `false` says that the
        // leadership has not ended, so a change of the members that is still open goes on waiting.
        self.action_persisted(parts, io);
        self.action_reconfigured(parts, false);
        // If a role has ended and this was its last operation, the next one begins.
        self.await_disk(parts);
    }

    fn role_completed(&mut self, parts: &mut CtxParts<'_>, kind: &IoKind, last_append: bool) {
        let mut ctx = parts.ctx(&mut self.member);
        let flow: RoleResult = match &mut self.role {
            RoleState::Leading(leader) if last_append => leader.completed(&mut ctx, kind),
            RoleState::Learning(learner) => learner.completed(&mut ctx, kind),
            RoleState::Standalone(standalone) if last_append => standalone.durable(&mut ctx),
            RoleState::Stopping => {
                if let IoKind::CleanMarker(zxid) = kind {
                    self.drained(parts, *zxid);
                }
                return;
            }
            RoleState::Leading(_)
            | RoleState::Standalone(_)
            | RoleState::Loading
            | RoleState::DiskBackoff(_)
            | RoleState::AwaitingDisk
            | RoleState::Pausing(_)
            | RoleState::Looking(_)
            | RoleState::Fenced
            | RoleState::Unusable(_)
            | RoleState::Halted => Ok(()),
        };

        // A write has succeeded in a role that serves, so the disk works, and the next backoff is the shortest again. A leader with
        // `leaderServes=no` has no clients, and counts through `leads_only`.
        let serving = self.member.shared.is_serving() || self.leads_only();
        if serving && flow.is_ok() {
            self.disk_failures = 0;
        }
        self.conclude(parts, flow);
    }

    /// The whole directory was read.
    fn loaded(&mut self, parts: &mut CtxParts<'_>, recovery: Box<LoadedData>) {
        if !matches!(self.role, RoleState::Loading) {
            // The role that asked for it has ended. Memory stays marked as different, and the disk is read again.
            self.member.journal.mark_dirty();
            return;
        }

        // `is_repaired`: the logs may have transactions from a log repair. If the tree then does not fit the logged digests,
        // `rejects_log_repair` marks the data as diverged and has the disk read again, so no role may begin.
        let (is_repaired, consent) = (recovery.is_repaired, recovery.consent);
        parts.ctx(&mut self.member).recover(recovery);
        self.recall_summaries();
        self.found_consent(consent);
        if is_repaired && self.rejects_log_repair(parts) {
            return;
        }

        if mutant!("apply_tail_at_load") && self.member.config.membership.is_some() {
            self.member.journal.commit_to(self.member.journal.durable());
            parts.ctx(&mut self.member).apply_all();
        }
        self.begin(parts);
    }

    /// A periodic snapshot ended. A failed write only makes the next replay longer, because the log is intact. After a
    /// failed fsync it is unknown what is durable, so the process ends.
    pub(super) fn snapshot_done(
        &mut self,
        parts: &mut CtxParts<'_>,
        zxid: Zxid,
        result: Result<(), DiskError>,
    ) {
        self.member.snapshot_ended(parts.now.mono);
        self.action_snapshot_done(parts, zxid, &result);
        if let Err(error) = result {
            let text = format!("snapshot {zxid} failed: {error}");
            parts.out.emit(Effect::Observe(Observation::DiskFault(text)));
            if let DiskError::SyncFailed(text) = error {
                return self.halt(parts, HaltReason::DiskFailed(text));
            }
        }
        // No snapshot begins during a load, so the load has waited for this one.
        if matches!(self.role, RoleState::Loading) {
            self.load(parts);
        }
    }

    /// An operation failed, and so did everything after it. The error decides between four results: the member backs off, backs off
    /// and then needs a snapshot, treats its data as unusable, or halts.
    fn failed(&mut self, parts: &mut CtxParts<'_>, io: IoId, error: DiskError) {
        // After a failed fsync, everything that this process knows of its disk may be wrong.
        if let DiskError::SyncFailed(text) = error {
            self.member.io.fail(io);
            return self.halt(parts, HaltReason::DiskFailed(text));
        }

        // The adapter also reports the operations after the failed one. The first report was handled.
        let Some(cutting) = self.member.io.fail(io) else { return };
        self.action_failed(parts, io, &error);
        parts.out.emit(Effect::Observe(match &error {
            DiskError::Damaged(text, damage) if damage.diverged => Observation::Diverged(text.to_string()),
            _ => Observation::DiskFault(error.to_string()),
        }));

        // If the last read or write of a stop fails, the process ends without the file that marks a clean stop.
        let reading = matches!(self.role, RoleState::Loading) && self.drain.is_some();
        let stopping = matches!(self.role, RoleState::Stopping) || reading;
        match error {
            // Unreachable because of the early return above. The arm only completes the match.
            DiskError::SyncFailed(text) => self.halt(parts, HaltReason::DiskFailed(text)),
            // The log cannot be cut there, so the next synchronization must bring a whole snapshot.
            DiskError::Corrupt(_) if cutting => {
                self.member.data_state.require_snapshot(None);
                self.give_up(parts, "the log cannot be cut where the leader asked");
            }
            // The data cannot be used. `Corrupt` may come from a wrong setting. `Damaged` comes from a load of a directory that was
            // once in order, so a resync or a log repair can help. `found_unusable` halts, or keeps the member up without a vote.
            DiskError::Corrupt(text) => self.found_unusable(parts, text, None),
            DiskError::Damaged(text, damage) => self.found_unusable(parts, text, Some(damage)),
            DiskError::NoSpace(text) if stopping => self.halt(parts, HaltReason::DiskFull(text)),
            DiskError::Io(text) if stopping => self.halt(parts, HaltReason::DiskFailed(text)),
            DiskError::NoSpace(text) | DiskError::Io(text) => self.give_up(parts, &text),
        }
    }

    /// Leaves the role because of the disk, and backs off before the disk is read again.
    pub(super) fn give_up(&mut self, parts: &mut CtxParts<'_>, why: &str) {
        self.end_role(parts, EndCause::DiskFault, why);
        // This closes the client connections that were kept open for the next leader.
        parts.ctx(&mut self.member).abandon_parking();
        // Memory may have transactions that the disk lacks, so a load must come before the next role.
        self.member.journal.mark_dirty();
        // A member that is stopping does not wait. It loads at once, to learn how far its log goes.
        if self.drain.is_some() {
            self.load(parts);
        } else {
            self.back_off(parts);
        }
    }
}
