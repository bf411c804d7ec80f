//! Applies committed transactions to the shared tree, and tells the clients.
//!
//! A transaction is applied only when it is both committed and durable here (invariant 6). One step applies a
//! bounded amount of work, so that heartbeats and reads go on. A transaction that is too long for that goes
//! to a job on another thread, if there is memory for one; see `LongTxn`. `apply_all` has no bound.

use std::sync::Arc;

use parking_lot::MutexGuard;
use zk_jute::txn::{LoggedTxn, Txn, TxnHeader};
use zk_jute::{OpCode, ServerId, SessionId};

use super::{Ctx, LongTxn, MemberState, is_expiry};
use crate::Shared;
use crate::effect::{ClientMessage, Effect, Observation};
use crate::job::{AppliedCopy, Job, JobId, JobTask};
use crate::mutants::{mutant, mutate};
use crate::recovery::divergence::SuspectedDivergence;
use crate::tree::{AppliedTxn, CarriedRead, DataTree, DigestMismatch};
use crate::watch::WatchManager;
use crate::zab::clients::Clients;

impl MemberState {
    /// True if `txn`, which has this `work`, must wait for a job. Without memory for the pages that the job copies, the core
    /// applies it in one step.
    fn needs_job(&self, txn: &LoggedTxn, work: usize) -> bool {
        // Such a transaction does not list its nodes, so only the tree knows its work.
        let work = match txn.txn {
            Txn::CloseSession { paths: None } => {
                self.shared.tree.read().ephemerals_count_of(SessionId(txn.header.client_id))
            }
            _ => work,
        };
        // The work is about the number of nodes that change. `has` says that the job for this transaction is
        // done.
        work > self.config.rules.atomic_nodes()
            && !self.long_txn.has(txn.zxid())
            && self.memory.has_headroom_for_copies(work)
    }
}

impl Ctx<'_> {
    /// Has the code around the core run `task` on another thread, and returns the number by which its result is known.
    pub(crate) fn start_job(&mut self, task: impl FnOnce(JobId) -> JobTask) -> JobId {
        self.member.last_job += 1;
        let id = JobId(self.member.last_job);
        self.out.emit(Effect::Work(Job(Box::new(task(id)))));
        id
    }

    /// Starts a job for the next applicable transaction, if that needs one.
    fn start_long_txn(&mut self) {
        let member = &*self.member;
        let Some(next) = member.journal.next_applicable() else { return };
        if member.long_txn.is_running() || !member.needs_job(next, next.work()) {
            return;
        }

        let txn = Arc::clone(next);
        let tree = Box::new(member.shared.tree.read().clone());
        self.member.long_txn = LongTxn::Running(self.start_job(|id| JobTask::Apply(id, tree, txn)));
    }

    /// [`Self::apply_committed`] without its bounds, for a role that does not serve yet.
    pub(crate) fn apply_all(&mut self) {
        // A load may have built a tree with transactions that were not known to be committed. That tree becomes the shared one
        // only once they are.
        self.share_if_committed();
        let ready: Vec<_> = std::iter::from_fn(|| self.member.journal.take_applicable()).collect();
        self.apply(&ready);
    }

    /// Applies the transactions that are committed and durable here, as far as the work of this step allows. Answers the
    /// clients that wait for them, and starts a snapshot if one is due. Returns what was applied.
    pub(crate) fn apply_committed(&mut self) -> Vec<Arc<LoggedTxn>> {
        // As in `apply_all`, the tree of a load may have to become the shared one first.
        self.share_if_committed();

        let member = &mut *self.member;
        let mut ready = Vec::new();
        while member.step_left > 0 {
            let Some(next) = member.journal.next_applicable() else { break };
            let work = next.work();
            if member.needs_job(next, work) {
                break;
            }
            member.step_left = member.step_left.saturating_sub(work);
            ready.extend(member.journal.take_applicable());
        }

        self.apply(&ready);
        self.start_long_txn();
        ready
    }

    /// Applies a batch. It emits events and replies under the write lock of the tree, so a connection that sees the new tree
    /// already has them in its inbox.
    fn apply(&mut self, ready: &[Arc<LoggedTxn>]) {
        if ready.is_empty() {
            return;
        }

        let shared = Arc::clone(&self.member.shared);
        {
            let mut tree = shared.tree.write();
            let mut watches = shared.watches.lock();
            for txn in ready {
                // The syncs and the reads that the client has sent before this write must precede its events, and not see it.
                self.member.clients.answer_syncs_before(txn, tree.last_processed(), self.out);
                if !mutant!("reads_see_later_write") {
                    self.start_reads(txn, &tree, &mut watches);
                }
                let applied = self.change_tree(txn, &mut tree, &mut watches);
                if mutant!("reads_see_later_write") {
                    self.start_reads(txn, &tree, &mut watches);
                }
                self.check_digest(txn, &tree, &applied);
                if applied.events.has_burst() {
                    // The memory of the deleted nodes goes to the events of a large transaction, so the
                    // member counts it again before it sends them.
                    self.member.memory.count(&tree, &mut watches, &shared.backlog);
                }
                self.tell_applied(txn, applied, &shared);
            }
            self.member.memory.count(&tree, &mut watches, &shared.backlog);
        }

        self.observe(Observation::Committed { zxid: self.member.journal.applied() });
        self.snapshot_if_due();
    }

    /// Starts the reads that the request of `txn` carries. The lock of the tree keeps all changes away while they set their watches.
    fn start_reads(&mut self, txn: &LoggedTxn, tree: &DataTree, watches: &mut MutexGuard<'_, WatchManager>) {
        let Some((conn, reads)) = self.member.clients.take_reads(txn) else { return };
        let (shared, rules) = (&self.member.shared, &self.member.config.rules);
        MutexGuard::unlocked(watches, || {
            reads.iter().for_each(|read| CarriedRead::start(read, tree, shared, rules))
        });

        let message = ClientMessage::ReadsStarted { zxid: tree.last_processed(), count: reads.len() };
        self.out.emit(Effect::Client { conn, message });
    }

    fn change_tree(
        &mut self,
        txn: &Arc<LoggedTxn>,
        tree: &mut DataTree,
        watches: &mut WatchManager,
    ) -> AppliedTxn {
        if self.member.pending_audit.is_some() {
            self.audit_ephemerals(tree, txn);
        }

        // A session that moves here from another member may ask for the events that it has missed, but for none from before its
        // beginning. So the member records that, unless the session exists already.
        let session = SessionId(txn.header.client_id);
        if matches!(txn.txn, Txn::CreateSession { .. }) && tree.session_timeout(session).is_none() {
            watches.recent.session_began(txn.zxid(), session);
        }

        if let Some(copy) = self.member.long_txn.take(txn.zxid()) {
            // A job has applied the transaction to a copy, which replaces the tree. Another job frees the old tree.
            let AppliedCopy { tree: new, applied, changes } = *copy;
            self.out.emit(Effect::Work(Job::freeing(std::mem::replace(tree, new))));
            // With `working`, a long step shows that it makes progress, so that the member's PINGs go on.
            AppliedTxn { events: changes.report_to(watches, &mut || self.out.working()), ..applied }
        } else {
            let txn = expiry_or_mutant(txn, self.member.config.my_id);
            tree.apply_with(&txn, watches, &mut || self.out.working())
        }
    }

    /// Acts on the comparison of the tree with the digest that the leader has logged with `txn`.
    fn check_digest(&mut self, txn: &LoggedTxn, tree: &DataTree, applied: &AppliedTxn) {
        let zxid = txn.zxid();
        if let Some((expected, actual)) = applied.digest_mismatch {
            self.member.digest_mismatches += 1;
            self.observe(Observation::DigestMismatch { zxid, expected, actual });

            // A member that suspects its tree stops serving until it has compared the tree with others. It
            // does not for a zxid that an earlier comparison has covered, or in a resync, which has its own
            // comparison.
            let is_suspicious = self.member.suspects_mismatch_at(zxid);
            mutate!(mutant!("mismatch_only_counted") => is_suspicious = false);
            if is_suspicious {
                let first = tree.contradiction().unwrap_or(DigestMismatch { zxid, expected, actual });
                self.begin_suspicion(SuspectedDivergence::ContradictsLog(first));
            }
        } else if txn.digest.is_some() {
            // If a person has declared this tree right, a later digest that fits confirms it, and that declaration ends.
            self.member.data_state.digest_fits(zxid);
        }
    }

    /// Tells the watchers, the audit log, the client and the snapshot policy that `txn` is applied. A member
    /// in a resync may wait for its digest too.
    fn tell_applied(&mut self, txn: &LoggedTxn, mut applied: AppliedTxn, shared: &Shared) {
        // A tree that may be wrong reaches no client (invariant 13). The answers below need no such check, because the member
        // forgot its clients when the suspicion began.
        if self.member.data_state.suspected_divergence().is_none() {
            std::mem::take(&mut applied.events).deliver(&shared.backlog, |conn, delivery| {
                Clients::tell(conn, ClientMessage::of_events(txn.zxid(), delivery), self.out);
            });
        }

        if let Some(resync) = &mut self.member.resync {
            resync.applied(txn, applied.digest_mismatch);
        }
        if let Some(pending_audit) = &mut self.member.pending_audit {
            pending_audit.applied(txn, &applied, self.out);
        }
        self.member.clients.applied(txn, applied, self.out);
        self.member.snapshots.count(txn.bytes.len());
    }
}

/// The transaction to apply: always `txn`, unless the mutant `expiry_lost` keeps an expired session on some members.
fn expiry_or_mutant(txn: &Arc<LoggedTxn>, my_id: ServerId) -> Arc<LoggedTxn> {
    if !(mutant!("expiry_lost") && is_expiry(txn) && my_id.0 % 2 == 1) {
        return Arc::clone(txn);
    }
    let header = TxnHeader { op: OpCode::Error as i32, ..txn.header };
    Arc::new(LoggedTxn::new(header, Txn::Error { err: 0 }, None))
}
