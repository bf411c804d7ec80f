//! [`Store`]: everything one member keeps on disk, driven by one storage thread (invariant 1).
//!
//! Memory follows disk (invariant 3): what the accessors tell changes only once it is durable. After an error in the
//! middle of a change the store refuses everything until [`Store::recover`] has read again what is really there; after
//! a failed fsync it refuses even that (invariant 4).

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use zk_jute::{Epoch, Zxid};

use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::log::reader::zxid_of;
use crate::log::writer::LogWriter;
use crate::log_repair::damaged::DamagedLogs;
use crate::names::{CLEAN, COMMITTED, Layout, ORIGIN};
use crate::record::hard_state::HardState;
use crate::record::hard_state_files::HardStateWriter;
use crate::state::{Epochs, Health, HistoryBeginning, HistoryEnd, HistoryMarkers, Inherited, KnownSnapshots};

/// The durable state of one member.
pub struct Store<D: Disk> {
    pub(crate) disk: D,
    pub(crate) cfg: StoreConfig,
    pub(crate) layout: Layout,
    pub(crate) log: LogWriter<D>,
    pub(crate) record: HardStateWriter<D>,
    pub(crate) health: Health,
    /// Set by a recovery that has found damage.
    pub(crate) damaged: Option<DamagedLogs<D>>,
    pub(crate) beginning: HistoryBeginning,
    pub(crate) end: HistoryEnd,
    pub(crate) epochs: Epochs,
    pub(crate) snapshots: KnownSnapshots,
    pub(crate) history_markers: HistoryMarkers,
    pub(crate) inherited: Inherited,
}

impl<D: Disk> Store<D> {
    /// A store over `disk`; nothing is read before [`Store::recover`].
    pub fn open(disk: D, cfg: StoreConfig) -> Self {
        let layout = Layout::new(&cfg);
        let log = LogWriter::new(disk.clone(), layout.clone(), &cfg);
        Self {
            disk,
            cfg,
            layout,
            log,
            record: HardStateWriter::of(None),
            health: Health::default(),
            damaged: None,
            beginning: HistoryBeginning::default(),
            end: HistoryEnd::default(),
            epochs: Epochs::default(),
            snapshots: KnownSnapshots::default(),
            history_markers: HistoryMarkers::default(),
            inherited: Inherited::default(),
        }
    }

    /// What another thread needs to work in the same directory.
    pub fn directory(&self) -> (D, StoreConfig) {
        (self.disk.clone(), self.cfg.clone())
    }

    /// `acceptedEpoch` as it is on disk.
    pub const fn accepted_epoch(&self) -> Epoch {
        self.epochs.accepted()
    }

    /// `currentEpoch` as it is on disk.
    pub const fn current_epoch(&self) -> Epoch {
        self.epochs.current()
    }

    /// The last transaction or snapshot that is durable here: what may be offered to an election.
    pub const fn last_durable(&self) -> Zxid {
        self.end.durable()
    }

    /// Bytes of records appended since the log was rolled.
    pub const fn log_bytes_since_roll(&self) -> u64 {
        self.log.bytes_since_roll()
    }

    /// True if the log was extended since the last call, so that less space is free.
    pub const fn take_log_extended(&mut self) -> bool {
        self.log.take_extended()
    }

    /// The open log, if it was deleted since the last call. The store has written it again.
    pub const fn take_rewritten_log(&mut self) -> Option<Arc<Path>> {
        self.log.take_rewritten()
    }

    /// Appends a transaction; it is durable after the next [`Store::sync`]. `body` is the transaction as it is logged.
    ///
    /// # Errors
    /// [`StoreError::Gap`] if `zxid` does not follow the last one: nothing was changed. Any other error leaves the
    /// store out of use until it is recovered, and nothing appended since the last sync may be relied on.
    ///
    /// # Panics
    /// If `zxid` is not greater than the last one, or not the one inside `body`: a log that cannot be read back must
    /// not be written (invariant 11).
    pub fn append(&mut self, zxid: Zxid, body: &Bytes) -> Result<(), StoreError> {
        self.health.ready()?;
        let last = self.end.appended();
        assert!(zxid > last, "append of {zxid} after {last}");
        assert!(zxid_of(body) == Some(zxid), "append of {zxid} with a body of {:?}", zxid_of(body));
        assert!(body.len() <= self.cfg.max_record, "append of a record of {} bytes", body.len());
        assert!(
            zxid.epoch() <= self.epochs.accepted(),
            "append of {zxid} with accepted epoch {}",
            self.epochs.accepted()
        );
        if !zxid.follows(last) {
            let file = self.layout.log(zxid);
            return Err(StoreError::Gap { after: last, found: Some(zxid), file });
        }
        let appended = self.append_ready(zxid, body);
        self.fail_on_error(appended)
    }

    fn append_ready(&mut self, zxid: Zxid, body: &Bytes) -> Result<(), StoreError> {
        self.history_markers.drop_clean(&self.disk, &self.layout)?;
        if self.log.is_closed() && !self.beginning.has_history() {
            // Before the log exists: a log that starts with this zxid is then known to be the whole history.
            self.record_origin(zxid)?;
        }
        let last = self.end.appended();
        if last.counter() != 0 && zxid.epoch() > last.epoch() {
            self.record_epoch_end(last)?;
        }
        if self.record.hard_state().is_some_and(|hard_state| hard_state.has_dropped(zxid)) {
            self.update_hard_state(|hard_state| hard_state.cut = false)?;
        }
        self.end.append(zxid, self.log.append(zxid, body)?);
        self.beginning.history_written();
        Ok(())
    }

    /// History begins with `first`, without any snapshot before it.
    pub(crate) fn record_origin(&mut self, first: Zxid) -> Result<(), StoreError> {
        let text = format!("{:x}", first.0);
        self.write_reserved(&self.layout.in_snap_dir(ORIGIN), &text)?;
        self.history_markers.written(ORIGIN, text);
        Ok(())
    }

    /// Makes every appended transaction durable.
    ///
    /// # Errors
    /// As [`Store::append`]; after [`StoreError::SyncFailed`] the process must end.
    pub fn sync(&mut self) -> Result<(), StoreError> {
        self.health.ready()?;
        let synced = self.log.sync().and_then(|()| self.record.logged(&self.layout, self.end.appended()));
        let synced = synced.and_then(|()| self.beginning.drop_initialize(&self.disk, &self.layout));
        self.fail_on_error(synced)?;
        self.end.synced();
        Ok(())
    }

    /// Syncs and closes the log; the next append begins a new file. Called when a snapshot begins.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn roll(&mut self) -> Result<(), StoreError> {
        self.sync()?;
        let rolled = self.log.roll();
        self.fail_on_error(rolled)
    }

    /// Writes the marker of an orderly stop: everything up to `zxid` is on disk and nothing follows. It is removed
    /// before the next change.
    ///
    /// # Errors
    /// As [`Store::sync`]; [`StoreError::NoSpace`] leaves the store usable.
    ///
    /// # Panics
    /// If something is appended and not synced, or the last transaction is another one.
    pub fn write_clean_marker(&mut self, zxid: Zxid) -> Result<(), StoreError> {
        self.health.ready()?;
        assert!(
            zxid == self.end.durable() && zxid == self.end.appended(),
            "a clean stop at {zxid} with {} durable and {} appended",
            self.end.durable(),
            self.end.appended()
        );
        let cut = self.log.cut_padding();
        self.fail_on_error(cut)?;
        let path = self.layout.in_snap_dir(CLEAN);
        self.history_markers.stop_begins();
        let written = self.write_reserved(&path, &format!("{:x}", zxid.0));
        let written = written.and_then(|()| self.update_hard_state(HardState::stop));
        self.fail_unless_full(written)
    }

    /// Records that everything up to `zxid` is committed. On a full disk the older zxid stays, which is true too.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn remember_committed(&mut self, zxid: Zxid) -> Result<(), StoreError> {
        self.health.ready()?;
        let twice = format!("{0:x} {0:x}", zxid.0);
        match files::write_small(&self.disk, &self.layout.in_snap_dir(COMMITTED), &twice) {
            Err(StoreError::NoSpace { .. }) => Ok(()),
            written => self.fail_on_error(written).map(|()| self.history_markers.written(COMMITTED, twice)),
        }
    }

    /// Takes the store out of use if a change failed.
    pub(crate) fn fail_on_error<T>(&mut self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        result.map_err(|error| self.health.fail(error))
    }

    /// [`Store::fail_on_error`] for a change of a small file, which a full disk leaves as it was.
    pub(crate) fn fail_unless_full<T>(&mut self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        match result {
            Err(StoreError::NoSpace { .. }) => result,
            other => self.fail_on_error(other),
        }
    }
}
