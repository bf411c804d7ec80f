//! The storage threads of the members, and the ledgers that follow them.

use bytes::Bytes;
use zk_core::admin_actions::Marker;
use zk_core::effect::{HistoryToKeep, IoId, PersistOp};
use zk_core::input::{DiskError, Input, LoadedData, Persisted};
use zk_executor::PurgeEvent;
use zk_jute::damage::{HistoryState, RepairProgress};
use zk_jute::txn::LoggedTxn;
use zk_jute::{OpCode, Zxid};

use super::World;
use crate::event::Event;
use crate::oracle::ledger::{Entry, UnfinishedChange, check_recovery};
use crate::oracle::space::FilesBefore;
use crate::oracle::{Violation, epochs};
use crate::storage::{ACCEPTED_EPOCH, CURRENT_EPOCH, RESYNC, Running, Storage};

impl World {
    /// Begins the next batch, if the storage is idle.
    pub(crate) fn storage_begin(&mut self, id: i64) {
        self.publish_snapshot(id);
        self.begin_snapshot(id);
        let batch_max = self.options.batch_max;
        let Some(process) = &mut self.node_mut(id).proc else { return };
        if !process.storage.begin(batch_max) {
            return;
        }
        let appended: Vec<Entry> = match &process.storage.running {
            Some(Running::Appends { entries, .. }) => {
                entries.iter().map(|(_, entry)| entry.clone()).collect()
            }
            Some(Running::One(..)) | None => Vec::new(),
        };
        // The cut or installation that follows takes the time of both, so the seeds that catch rare mutants do not depend on it.
        // Recording the committed zxid needs no fsync.
        if matches!(
            process.storage.running,
            Some(Running::One(
                _,
                PersistOp::Keep(_) | PersistOp::Marker(Marker::Committed(_) | Marker::Lineage(_))
            ))
        ) {
            return self.storage_done(id);
        }
        for entry in appended {
            self.oracles.appended(id, entry);
        }
        if self.power_cut_if_dark(id) {
            return;
        }
        let delay = self.disk_prng.between(self.options.disk_least, self.options.disk_most);
        let slowness = self.node(id).disk_slowness;
        self.schedule_storage(id, delay * slowness);
    }

    /// The batch has had its time: it becomes durable, or fails.
    pub(super) fn storage_done(&mut self, id: i64) {
        let Some(process) = &mut self.node_mut(id).proc else { return };
        match process.storage.running.take() {
            None => {}
            Some(Running::Appends { entries, failed }) => self.appends_done(id, &entries, failed),
            Some(Running::One(io, op)) => self.operation_done(id, io, &op),
        }
        self.storage_begin(id);
    }

    fn appends_done(&mut self, id: i64, entries: &[(IoId, Entry)], failed: Option<(IoId, DiskError)>) {
        let first = entries.first().map(|(io, _)| *io);
        if let Some((io, error)) = failed {
            // The failed append took the store out of use before the others were synced: the whole batch failed.
            return self.persisted(id, first.unwrap_or(io), Err(error));
        }
        let Some(process) = &mut self.node_mut(id).proc else { return };
        let synced = process.storage.finish_appends();
        if self.power_cut_if_dark(id) {
            return;
        }
        match (synced, entries.last()) {
            (Err(error), _) => self.persisted(id, first.unwrap_or_default(), Err(error)),
            (Ok(()), Some((io, entry))) => {
                self.oracles.ledgers.entry(id).or_default().sync_through(entry.zxid);
                self.persisted(id, *io, Ok(Persisted::Done));
            }
            (Ok(()), None) => {}
        }
    }

    fn operation_done(&mut self, id: i64, io: IoId, op: &PersistOp) {
        // A run has one history, so such a copy would only fill the disk.
        let is_wrong = self.node(id).damage.has_wrong_snapshot || self.oracles.damaged.contains(&id);
        if let PersistOp::Keep(HistoryToKeep::History { differs_at: Some(path), .. }) = op
            && !is_wrong
        {
            let text = format!("{id} takes its history for another than the leader's, because of {path}");
            self.oracles.check(Err(Violation::new("NoNeedlessCopy", text)));
        }
        if let PersistOp::Keep(HistoryToKeep::Quarantine(commit)) = op {
            let text = format!("{id} reports the loss of {commit}");
            self.oracles.check(Err(Violation::new("NoNeedlessCopy", text)));
        }
        let is_write = |(_, body): &(Zxid, Bytes)| {
            LoggedTxn::decode(body.clone()).is_ok_and(|txn| txn.header.op != OpCode::Error as i32)
        };
        if matches!(op, PersistOp::Keep(HistoryToKeep::Tail { txns, .. }) if !txns.iter().any(is_write)) {
            self.oracles
                .check(Err(Violation::new("NoNeedlessCopy", format!("{id} keeps a tail without a write"))));
        }
        self.node_mut(id).damage.takes_back |= matches!(op, PersistOp::Marker(Marker::TakeBack));
        self.counters.held_loads += u64::from(matches!(op, PersistOp::Load { unapplied: Some(_), .. }));
        if let PersistOp::WriteCurrentEpoch(epoch) | PersistOp::InstallSnapshot { current: epoch, .. } = op {
            self.oracles.epochs.entering(id, *epoch);
        }
        let ledger = self.oracles.ledgers.entry(id).or_default();
        match op {
            PersistOp::Truncate { zxid } => ledger.unfinished = Some(UnfinishedChange::Truncate(*zxid)),
            PersistOp::InstallSnapshot { tree_snapshot, tail, .. } => {
                ledger.unfinished =
                    Some(UnfinishedChange::Install(tree_snapshot.last_processed(), entries_of(tail)));
            }
            PersistOp::Load { .. } | PersistOp::RepairLog(_) => {}
            _ => ledger.unfinished = None,
        }
        let before = self.files_before_purge(id).filter(|_| matches!(op, PersistOp::Load { .. }));
        let Some(process) = &mut self.node_mut(id).proc else { return };
        let result = process.storage.carry_out(op);
        if self.power_cut_if_dark(id) {
            return;
        }
        if let Ok(Persisted::Loaded(found)) = &result {
            self.judge_purge(
                id,
                before.map(FilesBefore::without_last_log),
                Some(found.tree.snapshot_bytes()),
            );
        }
        if let Ok(done) = &result {
            self.account(id, op, done);
        }
        if let Err(DiskError::Damaged(text, _)) = &result {
            self.counters.refusals += 1;
            self.node_mut(id).damage.was_found = true;
            if !self.node(id).damage.struck && !self.oracles.damaged.contains(&id) {
                self.oracles.check(Err(Violation::new("OwnDataIsReadable", format!("{id}: {text}"))));
            }
        }
        self.check_epochs(id);
        self.persisted(id, io, result);
    }

    fn persisted(&mut self, id: i64, io: IoId, result: Result<Persisted, DiskError>) {
        self.note_lack_of_space(id, &result);
        self.input_only(id, Input::Persisted { io, result });
        self.measure_space(id);
        self.settle(id);
    }

    /// The ledger follows an operation that is done.
    fn account(&mut self, id: i64, op: &PersistOp, done: &Persisted) {
        let damage = &mut self.node_mut(id).damage;
        damage.file.take_if(|(path, _)| match op {
            PersistOp::WriteAcceptedEpoch(_) => path == ACCEPTED_EPOCH,
            PersistOp::WriteCurrentEpoch(_) | PersistOp::InstallSnapshot { .. } => path == CURRENT_EPOCH,
            other => matches!(other, PersistOp::Load { .. }),
        });
        damage.is_loaded |= damage.struck && matches!(op, PersistOp::Load { .. });
        damage.is_open &= !damage.is_loaded || damage.has_wrong_snapshot;
        let ledger = self.oracles.ledgers.entry(id).or_default();
        match (op, done) {
            (PersistOp::Truncate { zxid }, _) => ledger.truncate(*zxid),
            (PersistOp::InstallSnapshot { tree_snapshot, tail, .. }, _) => {
                ledger.install(tree_snapshot.last_processed(), entries_of(tail));
            }
            (_, Persisted::RepairLog(RepairProgress::Done)) => self.counters.log_repairs += 1,
            (PersistOp::Load { .. }, Persisted::Loaded(found)) => self.recovered(id, found),
            _ => {}
        }
    }

    /// Recovery must find what was reported as durable and nothing else, and make it durable before the member uses it.
    fn recovered(&mut self, id: i64, found: &LoadedData) {
        self.oracles.check(self.oracles.epochs.found(id, found.current));
        if std::mem::take(&mut self.node_mut(id).damage.takes_back) && found.resync.is_none() {
            self.oracles.take_back(id);
        }
        if found.resync.is_some() && found.history.is_missing() {
            // It may have served once more since the marker file was asked for.
            self.node_mut(id).wiped = true;
            return self.oracles.quarantined(id);
        }
        self.counters.long_logs += u64::from(found.replayed.count > 0);
        let (base, node) = (found.replayed.from, self.node(id));
        let replayed = node.proc.iter().flat_map(|process| process.storage.replayed.iter().cloned());
        let rest = found.tail.iter().map(|txn| Entry::new(txn.zxid(), &txn.bytes));
        let tail: Vec<Entry> = replayed.chain(rest).collect();
        // No member uses the data in a quarantine or in a copy.
        let relied_on = |path: &String| path.contains("/version-2/log.");
        let undurable =
            node.disk.paths().into_iter().find(|path| relied_on(path) && node.disk.is_dirty(path));
        // Such a member reports no acknowledged position yet. If it then votes with too little, a leader lacks a commit.
        let is_unverified = matches!(found.history, HistoryState::Unverified(_));
        if is_unverified && !node.damage.struck && !node.damage.looks_copied {
            self.oracles
                .check(Err(Violation::new("OwnDataIsReadable", format!("{id} doubts its intact files"))));
        }
        let ledger = self.oracles.ledgers.entry(id).or_default();
        if is_unverified && found.last_logged < ledger.durable_last() {
            self.oracles.committed.lost.insert(id, ledger.clone());
            ledger.unfinished = Some(UnfinishedChange::Truncate(found.last_logged));
        }
        let mut result = check_recovery(ledger, base, &tail)
            .map_err(|violation| Violation::new(violation.oracle, format!("{id}: {}", violation.text)));
        if let Some(path) = undurable {
            let text = format!("{id} recovered {path} without making it durable");
            result = result.and(Err(Violation::new("Durability", text)));
        }
        ledger.recovered(base, tail);
        self.oracles.check(result);
        self.node_mut(id).wiped |= is_unverified;
    }

    /// Checks the durable epochs.
    pub(super) fn check_epochs(&mut self, id: i64) {
        let disk = &self.node(id).disk;
        let ledger = self.oracles.ledgers.get(&id);
        // A damaged file does not take back what the member has written into it.
        let read = |path: &str, written| match (disk.durable_bytes(path), &self.node(id).damage.file) {
            (bytes, Some((damaged, content))) if damaged == path && bytes == *content => written,
            (bytes, _) => bytes.as_deref().and_then(epochs::parse),
        };
        let accepted = read(ACCEPTED_EPOCH, ledger.map(|ledger| ledger.accepted));
        let current = read(CURRENT_EPOCH, ledger.map(|ledger| ledger.current));
        // For a moment only the quarantine has the epochs. The next process that reads the directory writes them
        // again first.
        if disk.durable_bytes(RESYNC).is_some() && (accepted.is_none() || current.is_none()) {
            return;
        }
        self.oracles.epochs_on_disk(id, accepted, current);
    }

    /// Checks DurableBeforeAck with the bytes: a store that starts from the durable data alone must find what was
    /// acknowledged.
    pub(super) fn check_durable(&mut self, id: i64, zxid: Zxid) {
        if self.node(id).damage.is_open {
            return;
        }
        let copy = self.node(id).disk.durable_copy();
        // The marker file of a resync can become durable together with an append. The quarantined files must have that append.
        copy.wipe(RESYNC);
        let mut storage = Storage::open(&copy, &self.options);
        let found = match storage.carry_out(&PersistOp::Load { unapplied: None, readers: false }) {
            Ok(Persisted::Loaded(found)) => found.last_logged,
            Ok(_) => return,
            Err(error) => {
                let text = format!("{id} acknowledges {zxid} with a disk that cannot be read: {error}");
                return self.oracles.check(Err(Violation::new("DurableBeforeAck", text)));
            }
        };
        let promised = if zxid.counter() == 0 {
            self.oracles.ledgers.entry(id).or_default().durable_last()
        } else {
            zxid
        };
        if found < promised {
            let text = format!("{id} acknowledges {zxid}, and recovery from the disk ends at {found}");
            self.oracles.check(Err(Violation::new("DurableBeforeAck", text)));
        }
    }

    fn begin_snapshot(&mut self, id: i64) {
        let Some(process) = &mut self.node_mut(id).proc else { return };
        if process.storage.begin_snapshot() {
            let boot = self.node(id).boot;
            let delay = 3 * self.disk_prng.between(self.options.disk_least, self.options.disk_most);
            self.event_queue.after(delay, Event::Snapshot { node: id, boot });
        }
    }

    pub(super) fn snapshot_written(&mut self, id: i64) {
        if let Some(process) = &mut self.node_mut(id).proc {
            process.storage.write_snapshot();
        }
        if !self.power_cut_if_dark(id) {
            self.storage_begin(id);
        }
    }

    fn publish_snapshot(&mut self, id: i64) {
        let Some(process) = &mut self.node_mut(id).proc else { return };
        let Some((zxid, result)) = process.storage.publish_snapshot() else { return };
        if self.power_cut_if_dark(id) {
            return;
        }

        self.note_lack_of_space(id, &result);
        let done = Input::SnapshotDone { zxid, result };
        if self.options.volumes.is_some() {
            self.purge(id, PurgeEvent::SnapshotEnded(done));
        } else {
            self.input_only(id, done);
        }
        self.settle(id);
    }
}

fn entries_of(tail: &[(Zxid, Bytes)]) -> Vec<Entry> {
    tail.iter().map(|(zxid, bytes)| Entry::new(*zxid, bytes)).collect()
}
