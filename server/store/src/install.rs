//! Installs a leader's snapshot in place of all history (upstream `Learner.syncWithLeader` on SNAP, made
//! crash-safe), and gives periodic snapshots their names. After any crash, the member has either the old
//! history or the new one.
//!
//! Two more things change in the same atomic step:
//! - The transactions that the leader sent after its snapshot. This member may be one of those that made them committed, and must
//!   at no moment hold less than it did (design, rule 6).
//! - The current epoch. A member that lost its disk has epoch 0. With the new history and that epoch, it would help to elect a
//!   member that lacks committed transactions.
//!
//! The steps of an installation:
//! 1. The snapshot, and the transactions after it as a log, are written and fsynced under temporary names. A crash up to
//!    here leaves the old history.
//! 2. The marker file `installing` is written durably. This is the commit point.
//! 3. The current epoch is written, to the hard state first. The snapshot gets its name.
//! 4. All old logs go, and then the new log gets its name.
//! 5. All other snapshots go. Later ones belong to a history that may not be the leader's (invariant 10). From earlier ones no
//!    log leads here any more: should the new one ever be unreadable, a start would take them and the new log for an intact
//!    history.
//! 6. The marker file goes. After a crash between steps 2 and 6, the next recovery repeats the steps from 3 on.

use std::fmt;
use std::path::Path;

use bytes::Bytes;
use zk_jute::tree_snapshot::SnapshotSource;
use zk_jute::{Epoch, Zxid};

use crate::compression::Compression;
use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::files;
use crate::log::draft::LogDraft;
use crate::log::reader::zxid_of;
use crate::names::{self, COMMITTED, CURRENT_EPOCH, INSTALLING, STAGED_LINEAGE};
use crate::record::hard_state::HardStateStage;
use crate::repair::Repair;
use crate::snapshot::reader::{NullSink, load_within};
use crate::snapshot::writer::{Format, PendingSnapshot, SnapshotWriter, write_file};
use crate::state::HistoryEnd;
use crate::store::Store;

impl<D: Disk> Store<D> {
    /// Replaces everything by the state of `source`, which is that at `zxid`, and by the transactions of `tail`, which
    /// follow it without a gap, and makes `current` the current epoch. All or nothing, across any crash. Afterwards the log
    /// starts anew.
    ///
    /// # Errors
    /// After any error the store must be recovered, and holds either all of the old history or all of the new one.
    ///
    /// # Panics
    /// If the end or `current` is of an epoch that was never accepted here, if `current` goes back, or if `tail` has a gap.
    pub fn install_snapshot(
        &mut self,
        source: &dyn SnapshotSource,
        zxid: Zxid,
        tail: &[(Zxid, Bytes)],
        current: Epoch,
    ) -> Result<(), StoreError> {
        self.install_received(None, source, zxid, tail, current)
    }

    /// The length of the file that [`crate::receive_snapshot`] has written for `transfer`. It removes the files of other transfers.
    pub fn received_bytes(&self, transfer: Option<u64>, zxid: Zxid) -> Option<u64> {
        let wanted = transfer.map(|transfer| self.layout.received(transfer, zxid));
        for name in self.disk.list(&self.layout.snap_dir).ok()? {
            if !name.starts_with(names::RECEIVED) {
                continue;
            }
            let path = self.layout.in_snap_dir(&name);
            if wanted.as_ref() != Some(&path) {
                // Best effort: recovery removes it as well.
                let _ = self.disk.remove(&path);
            }
        }

        self.disk.open(&wanted?, false).and_then(|mut file| file.size()).ok()
    }

    /// As [`Self::install_snapshot`]. It takes the file of `transfer`, which must exist, and does not encode `source`.
    ///
    /// # Errors
    /// As [`Self::install_snapshot`].
    pub fn install_received(
        &mut self,
        transfer: Option<u64>,
        source: &dyn SnapshotSource,
        zxid: Zxid,
        tail: &[(Zxid, Bytes)],
        current: Epoch,
    ) -> Result<(), StoreError> {
        self.health.ready()?;

        let epochs = self.epochs.entering(current);
        let mut end = zxid;
        for (next, body) in tail {
            assert!(next.follows(end), "installation with a gap: {next} after {end}");
            assert!(
                zxid_of(body) == Some(*next),
                "installation of {next} with a body of {:?}",
                zxid_of(body)
            );
            end = *next;
        }
        assert!(
            end.epoch() <= self.epochs.accepted(),
            "installation up to {end} with accepted epoch {}",
            self.epochs.accepted()
        );

        self.snapshots.history_changes();
        self.end.require(self.end.durable().min(end));
        let installed = self.install_ready(transfer, source, zxid, tail, current);
        self.fail_on_error(installed)?;

        self.epochs = epochs;
        self.end = HistoryEnd::at(end, None);
        Ok(())
    }

    /// Takes steps 1 and 2, and then the others.
    fn install_ready(
        &mut self,
        transfer: Option<u64>,
        source: &dyn SnapshotSource,
        zxid: Zxid,
        tail: &[(Zxid, Bytes)],
        current: Epoch,
    ) -> Result<(), StoreError> {
        self.log.roll()?;
        self.history_markers.drop_clean(&self.disk, &self.layout)?;

        // Step 1: the log, and then the snapshot.
        if !tail.is_empty() {
            let path = self.layout.install_log_tmp();
            if let Err(error) = write_log(&self.disk, &path, tail) {
                // Best effort: recovery removes it as well.
                let _ = self.disk.remove(&path);
                return Err(error);
            }
            files::sync_dir(&self.disk, &self.layout.log_dir)?;
        }
        let tmp = self.layout.install_tmp();
        let written = match transfer {
            Some(transfer) => files::rename(&self.disk, &self.layout.received(transfer, zxid), &tmp),
            None => write_file(&self.disk, &tmp, source, zxid, self.format(Compression::None)).map(drop),
        };
        if let Err(error) = written {
            // Best effort: recovery removes it as well.
            let _ = self.disk.remove(&tmp);
            let _ = self.disk.remove(&self.layout.install_log_tmp());
            return Err(error);
        }
        files::sync_dir(&self.disk, &self.layout.snap_dir)?;

        // The leader lacks what comes after `end`, so that was not committed. The hard state must not require it any more.
        let end = tail.last().map_or(zxid, |(last, _)| *last);
        self.update_hard_state(|hard_state| hard_state.lower_to(end))?;

        // Step 2.
        let marker =
            InstallMarker { zxid, log: tail.first().map(|(first, _)| *first), current: Some(current) };
        self.write_reserved(&self.layout.in_snap_dir(INSTALLING), &marker.to_string())?;

        self.complete_install(marker)?;
        self.record.logged(&self.layout, end)
    }

    /// Takes the steps after the commit point. They may be repeated after a crash at any point: until the marker file goes, the
    /// snapshot is found under one of its two names, so only the removals must be durable before that.
    fn complete_install(&mut self, announced: InstallMarker) -> Result<(), StoreError> {
        let InstallMarker { zxid, log, current } = announced;

        // Step 3.
        self.update_hard_state(|hard_state| {
            hard_state.current = current.unwrap_or(hard_state.current);
            hard_state.accepted = hard_state.accepted.max(hard_state.current);
            hard_state.stage = HardStateStage::Running;
            // These describe the old history.
            hard_state.required_epoch = None;
            hard_state.cut = false;
            hard_state.committed = Zxid::ZERO;
            hard_state.epoch_ends.clear();
        })?;
        if let Some(current) = current {
            self.write_epoch(CURRENT_EPOCH, current)?;
        }
        let tmp = self.layout.install_tmp();
        let path = self.layout.snapshot(zxid);
        if files::exists(&self.disk, &tmp)? {
            files::rename(&self.disk, &tmp, &path)?;
        }
        self.remove_markers(&[COMMITTED])?;
        self.install_staged_lineage()?;
        self.history_markers.removed(COMMITTED);

        // Steps 4 and 5.
        self.replace_logs(log)?;
        for snapshot in files::list_snapshots(&self.disk, &self.layout)? {
            if snapshot.path != path {
                self.snapshots.give_up(&snapshot.path);
                files::remove(&self.disk, &snapshot.path)?;
            }
        }
        files::sync_dir(&self.disk, &self.layout.snap_dir)?;

        // Step 6.
        self.record_identities(None)?;
        files::remove_durably(&self.disk, &self.layout.in_snap_dir(INSTALLING))?;
        // Best effort: the next installation overwrites it.
        let _ = self.disk.remove(&self.layout.in_snap_dir(STAGED_LINEAGE));

        self.snapshots.installed(path);
        self.beginning.history_written();
        self.beginning.drop_initialize(&self.disk, &self.layout)
    }

    /// Removes the logs of the old history and names the new one, in that order: as long as it has its temporary name
    /// every other log is old, and once it has its own nothing is left to remove. An old log that has the new one's
    /// name is replaced by the renaming.
    fn replace_logs(&self, first: Option<Zxid>) -> Result<(), StoreError> {
        let tmp = self.layout.install_log_tmp();
        let named = first.map(|first| self.layout.log(first));
        let needs_rename = named.is_some() && files::exists(&self.disk, &tmp)?;

        for log in files::list_logs(&self.disk, &self.layout)? {
            if named.as_ref() != Some(&log.path) {
                files::remove(&self.disk, &log.path)?;
            }
        }
        files::sync_dir(&self.disk, &self.layout.log_dir)?;

        if needs_rename && let Some(named) = named {
            files::rename(&self.disk, &tmp, &named)?;
            files::sync_dir(&self.disk, &self.layout.log_dir)?;
        }
        Ok(())
    }

    /// Finishes an installation that a crash interrupted after its commit point.
    pub(crate) fn finish_install(&mut self) -> Result<Vec<Repair>, StoreError> {
        let Some(announced) = self.interrupted_install()? else { return Ok(Vec::new()) };
        self.complete_install(announced)?;
        Ok(vec![Repair::InstallFinished { zxid: announced.zxid }])
    }

    /// Returns the installation that a crash has interrupted, if any. It refuses one whose files are missing or damaged.
    pub(crate) fn interrupted_install(&self) -> Result<Option<InstallMarker>, StoreError> {
        let marker = self.layout.in_snap_dir(INSTALLING);
        let Some(content) = files::read_small(&self.disk, &marker)? else { return Ok(None) };
        let Some(announced) = InstallMarker::parse(&content) else {
            return Err(StoreError::corrupt(&marker, 0, format!("{content:?} announces no installation")));
        };
        let zxid = announced.zxid;

        // The new files were durable before the marker file was. Should the disk have lost one since, then what is left of the
        // old history is the only evidence, and stays.
        let tmp = self.layout.install_tmp();
        let path = if files::exists(&self.disk, &tmp)? { tmp } else { self.layout.snapshot(zxid) };
        if !files::exists(&self.disk, &path)? {
            let what = "the snapshot that an interrupted installation announces is missing";
            return Err(StoreError::incomplete(&path, format!("{what}. Put it back")));
        }
        load_within(&self.disk, &path, self.cfg.max_record, &mut NullSink)?;

        if let Some(first) = announced.log {
            let tmp = self.layout.install_log_tmp();
            let named = self.layout.log(first);
            if !files::exists(&self.disk, &tmp)? && !files::exists(&self.disk, &named)? {
                let what = "the log that an interrupted installation announces is missing";
                let what = format!("{what}. Set dataLogDir to the directory that has it");
                return Err(StoreError::incomplete(&named, what));
            }
        }
        Ok(Some(announced))
    }

    /// Hands out a writer for a periodic snapshot, to be used on another thread while this store goes on.
    ///
    /// # Errors
    /// [`StoreError::OutOfUse`].
    pub fn begin_snapshot(&self) -> Result<SnapshotWriter<D>, StoreError> {
        self.health.ready()?;
        Ok(SnapshotWriter {
            disk: self.disk.clone(),
            layout: self.layout.clone(),
            generation: self.snapshots.generation(),
            format: self.format(self.cfg.compression),
        })
    }

    const fn format(&self, compression: Compression) -> Format {
        Format { compression, last_processed: self.cfg.last_processed }
    }

    /// Gives a written snapshot its name, durably. Returns false, and drops the snapshot, if the store was truncated,
    /// recovered or given a leader's snapshot meanwhile: it may hold what is no longer history here (invariant 10).
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn publish_snapshot(&mut self, snapshot: PendingSnapshot) -> Result<bool, StoreError> {
        self.health.ready()?;
        if snapshot.generation != self.snapshots.generation() {
            // Best effort: recovery removes it as well.
            let _ = self.disk.remove(&snapshot.tmp);
            return Ok(false);
        }
        let published = self.publish_ready(&snapshot);
        self.fail_on_error(published)?;
        Ok(true)
    }

    fn publish_ready(&mut self, snapshot: &PendingSnapshot) -> Result<(), StoreError> {
        self.sync_lineage()?;
        self.record_identities(Some((&snapshot.tmp, snapshot.zxid)))?;
        let path = self.layout.periodic_snapshot(snapshot.zxid, snapshot.compression);
        files::rename(&self.disk, &snapshot.tmp, &path)?;
        files::sync_dir(&self.disk, &self.layout.snap_dir)?;
        self.snapshots.accept(path);
        self.beginning.history_written();
        self.beginning.drop_initialize(&self.disk, &self.layout)
    }

    /// Writes and publishes a snapshot in one go, for callers without a second thread. The first one, at
    /// [`Zxid::ZERO`], is what upstream writes when an empty database is created, and what lets a Java server take
    /// the directory over.
    ///
    /// # Errors
    /// As [`SnapshotWriter::write`] and [`Store::publish_snapshot`].
    pub fn write_snapshot(&mut self, source: &dyn SnapshotSource, zxid: Zxid) -> Result<(), StoreError> {
        let written = self.begin_snapshot()?.write(source, zxid)?;
        self.publish_snapshot(written)?;
        Ok(())
    }
}

/// What the marker file `installing` says: `ZXID [FIRST] [epoch=N]`, the zxids in hexadecimal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct InstallMarker {
    /// The snapshot.
    zxid: Zxid,
    /// The first transaction of the log that belongs to it, if any.
    log: Option<Zxid>,
    /// The current epoch. A stored marker may lack it.
    current: Option<Epoch>,
}

const EPOCH_KEY: &str = "epoch=";

impl fmt::Display for InstallMarker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.zxid.0)?;
        if let Some(first) = self.log {
            write!(f, " {:x}", first.0)?;
        }
        if let Some(current) = self.current {
            write!(f, " {EPOCH_KEY}{current}")?;
        }
        Ok(())
    }
}

impl InstallMarker {
    fn parse(content: &str) -> Option<Self> {
        let mut words = content.split_whitespace().peekable();
        let zxid = names::parse_hex(words.next()?)?;
        let log = match words.next_if(|word| !word.starts_with(EPOCH_KEY)) {
            Some(first) => Some(names::parse_hex(first)?),
            None => None,
        };
        let current = match words.next() {
            Some(word) => Some(Epoch::try_from(word.strip_prefix(EPOCH_KEY)?.parse::<i64>().ok()?).ok()?),
            None => None,
        };
        words.next().is_none().then_some(Self { zxid, log, current })
    }
}

/// Writes and fsyncs a whole log. Bound: what a leader sends between its snapshot and NEWLEADER, which it holds in memory
/// itself.
pub(crate) fn write_log<D: Disk>(disk: &D, path: &Path, txns: &[(Zxid, Bytes)]) -> Result<(), StoreError> {
    let mut draft = LogDraft::create(disk, path)?;
    txns.iter().try_for_each(|(_, body)| draft.add(body))?;
    draft.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_announcement_is_read_as_written_and_as_the_first_release_wrote_it() {
        let (zxid, log) = (Zxid::new(Epoch::new(5), 9), Some(Zxid::new(Epoch::new(5), 10)));
        let current = Some(Epoch::new(6));
        for (text, announced) in [
            ("500000009 50000000a epoch=6", InstallMarker { zxid, log, current }),
            ("500000009 epoch=6", InstallMarker { zxid, log: None, current }),
            ("500000009 50000000a", InstallMarker { zxid, log, current: None }),
            ("500000009", InstallMarker { zxid, log: None, current: None }),
        ] {
            assert_eq!(InstallMarker::parse(text), Some(announced));
            assert_eq!(announced.to_string(), text);
        }
        for bad in ["", "x", "5 x", "5 epoch=", "5 epoch=-7", "5 epoch=6 6", "5 6 7"] {
            assert_eq!(InstallMarker::parse(bad), None, "{bad}");
        }
    }
}
