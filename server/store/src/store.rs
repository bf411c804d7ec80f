//! [`Store`]: everything one member keeps on disk, driven by one storage thread (invariant 1).
//!
//! Memory follows disk (invariant 3): what the accessors tell changes only once it is durable. After an error in the
//! middle of a change the store refuses everything until [`Store::recover`] has read again what is really there; after
//! a failed fsync it refuses even that (invariant 4).

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use zk_jute::damage::Damage;
use zk_jute::{Epoch, Zxid};

use crate::config::StoreConfig;
use crate::disk::Disk;
use crate::error::StoreError;
use crate::files;
use crate::log::reader::zxid_of;
use crate::log::tail::LogTail;
use crate::log::writer::LogWriter;
use crate::names::{CLEAN, COMMITTED, Layout, ORIGIN};
use crate::read_errors::ReadErrors;
use crate::record::promises::{PromiseWriter, Promises};
use crate::refill::refiller::Refiller;

/// Whether the store may be used.
#[derive(Debug)]
pub(crate) enum State {
    /// Not recovered yet.
    Closed,
    Ready,
    /// The last recovery found data that cannot be used, and changed nothing. An operator's marks are taken, nothing else.
    Unusable {
        why: String,
        may_be_damage: bool,
    },
    /// A change failed half way: memory and disk may differ until the next recovery.
    Failed {
        why: String,
    },
    /// An fsync failed: nothing this process reads back proves anything about the disk.
    Dead {
        why: String,
    },
}

/// The durable state of one member.
pub struct Store<D: Disk> {
    pub(crate) disk: D,
    pub(crate) cfg: StoreConfig,
    pub(crate) layout: Layout,
    pub(crate) log: LogWriter<D>,
    pub(crate) state: State,
    pub(crate) record: PromiseWriter<D::File>,
    /// Set by a recovery that has found damage: see [`Store::assess_damage`].
    pub(crate) damage: Option<(Damage, Option<Promises>)>,
    pub(crate) refiller: Option<Refiller<D>>,
    /// A refill has changed a log or the claim since the last recovery, so the next one may succeed.
    pub(crate) is_mended: bool,
    /// This process has called [`Store::mark_diverged`]. With `forceSync=no`, no record says so.
    pub(crate) diverged: bool,
    pub(crate) read_errors: ReadErrors,
    /// Last transaction appended, durable or not.
    pub(crate) last_appended: Zxid,
    /// Last transaction (or snapshot) that is durable. A recovery must find it, so it goes back before files are removed.
    pub(crate) last_durable: Zxid,
    /// Where the last transaction is that was appended, and the last one that is durable; `None` where that is not known.
    pub(crate) appended_tail: Option<LogTail>,
    pub(crate) tail: Option<LogTail>,
    pub(crate) accepted: Epoch,
    pub(crate) current: Epoch,
    /// Bumped by whatever makes snapshots in the making worthless.
    pub(crate) generation: u64,
    /// The names of the directories themselves were made durable.
    pub(crate) directories_durable: bool,
    /// The ends of the logs that this process found were written anew.
    pub(crate) tails_durable: bool,
    /// A snapshot or a log exists.
    pub(crate) has_history: bool,
    /// The `clean` marker is on disk and must go before anything changes.
    pub(crate) clean_marker: bool,
    /// The `initialize` file is on disk and goes once there is history.
    pub(crate) initialize: bool,
    /// The content of the marks `committed` and `origin`, as this process has read or written them.
    pub(crate) notes: std::collections::BTreeMap<&'static str, String>,
    /// Snapshots that this process wrote or read completely, by name.
    pub(crate) verified: std::collections::BTreeSet<std::path::PathBuf>,
    /// Snapshots whose checksums fit, and which are not what they claim to be.
    pub(crate) rejected: std::collections::BTreeSet<std::path::PathBuf>,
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
            state: State::Closed,
            record: PromiseWriter::of(None),
            damage: None,
            refiller: None,
            is_mended: false,
            diverged: false,
            read_errors: ReadErrors::default(),
            last_appended: Zxid::ZERO,
            last_durable: Zxid::ZERO,
            appended_tail: None,
            tail: None,
            accepted: Epoch::ZERO,
            current: Epoch::ZERO,
            generation: 0,
            directories_durable: false,
            tails_durable: false,
            has_history: false,
            clean_marker: false,
            initialize: false,
            notes: std::collections::BTreeMap::new(),
            verified: std::collections::BTreeSet::new(),
            rejected: std::collections::BTreeSet::new(),
        }
    }

    /// What another thread needs to work in the same directory.
    pub fn directory(&self) -> (D, StoreConfig) {
        (self.disk.clone(), self.cfg.clone())
    }

    /// `acceptedEpoch` as it is on disk.
    pub const fn accepted_epoch(&self) -> Epoch {
        self.accepted
    }

    /// `currentEpoch` as it is on disk.
    pub const fn current_epoch(&self) -> Epoch {
        self.current
    }

    /// The last transaction or snapshot that is durable here: what may be offered to an election.
    pub const fn last_durable(&self) -> Zxid {
        self.last_durable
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
        self.ready()?;
        let last = self.last_appended;
        assert!(zxid > last, "append of {zxid} after {last}");
        assert!(zxid_of(body) == Some(zxid), "append of {zxid} with a body of {:?}", zxid_of(body));
        assert!(body.len() <= self.cfg.max_record, "append of a record of {} bytes", body.len());
        assert!(zxid.epoch() <= self.accepted, "append of {zxid} with accepted epoch {}", self.accepted);
        if !zxid.follows(last) {
            let file = self.layout.log(zxid);
            return Err(StoreError::Gap { after: last, found: Some(zxid), file });
        }
        let appended = self.append_ready(zxid, body);
        self.fail_on_error(appended)?;
        self.last_appended = zxid;
        Ok(())
    }

    fn append_ready(&mut self, zxid: Zxid, body: &Bytes) -> Result<(), StoreError> {
        self.drop_clean_marker()?;
        if self.log.is_closed() && !self.has_history {
            // Before the log exists: a log that starts with this zxid is then known to be the whole history.
            self.note_origin(zxid)?;
        }
        let last = self.last_appended;
        if last.counter() != 0 && zxid.epoch() > last.epoch() {
            self.promise_epoch_end(last)?;
        }
        if self.record.promises.as_ref().is_some_and(|promises| promises.has_dropped(zxid)) {
            self.promise(|promises| promises.cut = false)?;
        }
        self.appended_tail = self.log.append(zxid, body)?;
        self.has_history = true;
        Ok(())
    }

    /// History begins with `first`, without any snapshot before it.
    pub(crate) fn note_origin(&mut self, first: Zxid) -> Result<(), StoreError> {
        let text = format!("{:x}", first.0);
        self.write_reserved(&self.layout.in_snap_dir(ORIGIN), &text)?;
        self.notes.insert(ORIGIN, text);
        Ok(())
    }

    /// Makes every appended transaction durable.
    ///
    /// # Errors
    /// As [`Store::append`]; after [`StoreError::SyncFailed`] the process must end.
    pub fn sync(&mut self) -> Result<(), StoreError> {
        self.ready()?;
        let synced = self.log.sync().and_then(|()| self.promise_logged(self.last_appended));
        let synced = synced.and_then(|()| self.drop_initialize());
        self.fail_on_error(synced)?;
        self.last_durable = self.last_appended;
        self.tail.clone_from(&self.appended_tail);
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
        self.ready()?;
        assert!(
            zxid == self.last_durable && zxid == self.last_appended,
            "a clean stop at {zxid} with {} durable and {} appended",
            self.last_durable,
            self.last_appended
        );
        let cut = self.log.cut_padding();
        self.fail_on_error(cut)?;
        let path = self.layout.in_snap_dir(CLEAN);
        self.clean_marker = true;
        let written = self.write_reserved(&path, &format!("{:x}", zxid.0));
        let written = written.and_then(|()| self.promise(Promises::stop));
        self.fail_unless_full(written)
    }

    /// Notes that everything up to `zxid` is committed. On a full disk the older note stays, which is true too.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn note_committed(&mut self, zxid: Zxid) -> Result<(), StoreError> {
        self.ready()?;
        let twice = format!("{0:x} {0:x}", zxid.0);
        match files::write_small(&self.disk, &self.layout.in_snap_dir(COMMITTED), &twice) {
            Err(StoreError::NoSpace { .. }) => Ok(()),
            written => self.fail_on_error(written).map(|()| _ = self.notes.insert(COMMITTED, twice)),
        }
    }

    pub(crate) fn ready(&self) -> Result<(), StoreError> {
        let why = match &self.state {
            State::Ready => return Ok(()),
            State::Closed => "it was not recovered yet",
            State::Unusable { why, .. } | State::Failed { why } => why,
            State::Dead { why } => return Err(StoreError::Dead { why: why.clone() }),
        };
        Err(StoreError::OutOfUse { why: why.to_owned() })
    }

    /// As [`Self::ready`], for marks that say what is to become of the data: those need not be able to be read.
    pub(crate) fn ready_for_marks(&self) -> Result<(), StoreError> {
        if matches!(self.state, State::Unusable { .. }) { Ok(()) } else { self.ready() }
    }

    /// Takes the store out of use if a change failed.
    pub(crate) fn fail_on_error<T>(&mut self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        let result = result.map_err(|error| self.read_errors.count(error));
        if let Err(error) = &result {
            let why = error.to_string();
            self.state = match error {
                StoreError::SyncFailed { .. } => State::Dead { why },
                _ => State::Failed { why },
            };
        }
        result
    }

    /// [`Store::fail_on_error`] for a change of a small file, which a full disk leaves as it was.
    pub(crate) fn fail_unless_full<T>(&mut self, result: Result<T, StoreError>) -> Result<T, StoreError> {
        match result {
            Err(StoreError::NoSpace { .. }) => result,
            other => self.fail_on_error(other),
        }
    }

    /// Removes the marker of an orderly stop, durably, because it is about to become untrue.
    pub(crate) fn drop_clean_marker(&mut self) -> Result<(), StoreError> {
        if self.clean_marker {
            files::remove_durably(&self.disk, &self.layout.in_snap_dir(CLEAN))?;
            self.clean_marker = false;
        }
        Ok(())
    }
}
