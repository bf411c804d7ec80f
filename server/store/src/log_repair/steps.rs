//! Begins and continues a log repair, until the history is the one that the member has acknowledged.
//!
//! The repair rewrites the damaged logs, and stops wherever transactions are missing, until another member sends them in an
//! offer. It ends at the last logged zxid in the hard state.

use zk_jute::Zxid;
use zk_jute::damage::{RepairOffer, RepairProgress};

use crate::disk::Disk;
use crate::error::StoreError;
use crate::files::{self, MarkerContent};
use crate::log_repair::damaged::DamagedLogs;
use crate::log_repair::log_rewriter::LogRewriter;
use crate::names::{INSTALLING, ORIGIN};
use crate::record::hard_state::HardState;
use crate::snapshot::reader::{NullSink, load_within};
use crate::store::Store;

impl<D: Disk> Store<D> {
    /// Goes on with the log repair after a load of the files has found damage, and takes `offer` if it fits: it is for the
    /// present gap, and its transactions provably come next in this history. Any other offer is ignored, as it may be late or
    /// from another history.
    ///
    /// The repair takes the zxid in the hard state for the last one that the member has acknowledged. That zxid can be too low,
    /// for example after a power cut, which can set the hard state back by a second. `Store::damage` then reports it as
    /// `AtLeast`, and the caller must first learn from all other voters that none has a higher position than this member's hard
    /// state.
    ///
    /// # Errors
    /// Only [`StoreError::SyncFailed`].
    pub fn log_repair(&mut self, offer: Option<&RepairOffer>) -> Result<RepairProgress, StoreError> {
        match self.advance_log_repair(offer) {
            Ok(progress) => Ok(progress),
            // A failed fsync takes the store out of use, as anywhere else. After any other error, the member may try again.
            Err(error @ StoreError::SyncFailed { .. }) => self.fail_on_error(Err(error)),
            Err(error) => {
                // Best effort: a full disk gets its space back, and a recovery removes the file too.
                let _ = self.disk.remove(&self.layout.repair_tmp());
                Ok(RepairProgress::Failed(error.to_string()))
            }
        }
    }

    fn advance_log_repair(&mut self, offer: Option<&RepairOffer>) -> Result<RepairProgress, StoreError> {
        let log_rewriter = match self.damaged.as_mut().and_then(DamagedLogs::take_log_rewriter) {
            Some(log_rewriter) => log_rewriter,
            None => self.begin_log_repair()?,
        };
        self.damaged
            .as_mut()
            .expect("a log repair begins only if a log is corrupt")
            .log_repair(log_rewriter, offer)
    }

    fn begin_log_repair(&mut self) -> Result<LogRewriter<D>, StoreError> {
        let dir = &self.layout.snap_dir;
        // While the installation of a leader's snapshot is unfinished, the hard state does not tell where the history ends.
        let is_installing = files::exists(&self.disk, &self.layout.in_snap_dir(INSTALLING))?;
        let required = match self.damaged.as_ref().and_then(DamagedLogs::required) {
            Some(required) if !is_installing => required,
            _ => return Err(StoreError::refused(dir, "it is not known where the history ends")),
        };
        // With a `required_epoch`, the zxid in the hard state is that of another voter, which these logs may never have had. Only
        // a resync helps then, in which the member takes a leader's snapshot.
        if required.required_epoch.is_some() {
            return Err(StoreError::refused(dir, "another voter has more, so the member has begun a resync"));
        }

        // The repair begins after the newest intact snapshot, or else before the first transaction that the member ever logged.
        let mut snapshots = files::list_snapshots(&self.disk, &self.layout)?;
        snapshots.retain(|named| !self.snapshots.is_rejected(&named.path));
        // The list begins with the newest snapshot. A load into `NullSink` checks the file, and builds no tree.
        let intact = snapshots
            .iter()
            .find(|named| load_within(&self.disk, &named.path, self.cfg.max_record, &mut NullSink).is_ok());
        // The file `origin` has the first zxid that was ever logged here. A log that begins with it needs no snapshot.
        let origin = files::read_marker(&self.disk, self.layout.in_snap_dir(ORIGIN))?;
        let after = match (intact, origin) {
            (Some(snapshot), _) => snapshot.zxid,
            (None, MarkerContent::At(first)) => Zxid(first.0 - 1),
            (None, _) => return Err(StoreError::refused(dir, "no snapshot is intact")),
        };

        let until = required.durable;
        // The last zxid of each recent epoch. The logs alone cannot show that the end of an epoch is missing, because the first
        // transaction of the next may follow any other.
        let epoch_ends = required.epoch_ends.clone();
        // A start takes the files for restored ones if all logs and all snapshots are newer than the hard state. The repair gives
        // logs new file times, and the snapshots may be newer already. Writing the hard state again makes the snapshots older
        // than it, and the repair does not touch them.
        // With `repaired`, the member checks after the next load that the records of other members fit the logged digests.
        self.begin_hard_state(HardState { repaired: true, ..required })?;
        LogRewriter::new(&self.disk, &self.cfg, after, until, epoch_ends)
    }
}
