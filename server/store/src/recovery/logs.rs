//! Gives the logs a clean end after a start has accepted them.
//!
//! A start also accepts damage if its snapshot has those transactions. Two rules keep the repair of that
//! damage from doing harm, unless the disk is too full for them:
//!
//! - The log stays, even without records, because it keeps a start from reading the older logs, which may be damaged too.
//! - The intact records behind the damage stay in a copy, `damaged-ZXID`, because another member may need them to repair its own
//!   log. They cannot stay in the log: a Java server that leads with these files would not notice what is missing before them.

use std::path::Path;

use zk_jute::Zxid;

use crate::compression::Compression;
use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::files;
use crate::log::chain::{NO_HEADER, TornTail, WalkResult};
use crate::log::reader::{HEADER, HEADER_LEN};
use crate::log_repair::salvage::Salvage;
use crate::names::{Named, log_name};
use crate::repair::Repair;
use crate::retained::damaged::keep_damaged;
use crate::store::Store;

/// The log at `path`, if the snapshot at `snapshot` has its first transaction.
fn covered(path: &Path, snapshot: Zxid) -> Option<Named> {
    let zxid = log_name(path)?;
    (zxid <= snapshot).then(|| Named { zxid, path: path.to_owned(), compression: Compression::None })
}

impl<D: Disk> Store<D> {
    /// Cuts the torn tail and removes logs without records, except covered ones. The history begins with the snapshot at
    /// `snapshot`.
    pub(crate) fn repair_logs(
        &self,
        walked: &WalkResult,
        snapshot: Zxid,
        repairs: &mut Vec<Repair>,
    ) -> Result<(), StoreError> {
        // Repeated records and harmless damage need no change, and are only reported.
        repairs.extend(walked.tolerated.iter().cloned());

        // Newest first: a crash in between leaves a directory that recovers the same way.
        for empty in walked.empty.iter().rev() {
            let file = empty.file.clone();
            let is_covered = covered(&file, snapshot).is_some();
            // A covered log stays (the first rule). If it has lost even its header, it gets a new one. It is synced here, because
            // the start afterwards syncs only logs with records.
            if is_covered && !empty.headless {
                self.sync_log(&file)?;
                continue;
            }

            if is_covered && self.leave_header(&file)? {
                repairs.push(Repair::DamageTolerated { file, offset: 0, what: NO_HEADER.to_owned() });
            } else {
                files::remove_durably(&self.disk, &file)?;
                repairs.push(Repair::EmptyLogRemoved { file, len: empty.size });
            }
        }

        // If the damage begins at the first record of its log, the log before it may have a torn end too (`before_torn`).
        for torn in walked.torn.iter().chain(&walked.before_torn) {
            self.cut_tail(torn, snapshot, repairs)?;
        }
        Ok(())
    }

    fn cut_tail(&self, torn: &TornTail, snapshot: Zxid, repairs: &mut Vec<Repair>) -> Result<(), StoreError> {
        let TornTail { file, offset, size, what } = torn;
        let covered = covered(file, snapshot);
        if let Some(log) = &covered
            && self.has_covered_behind_damage(log, snapshot)
        {
            repairs.extend(self.keep_damaged(log)?);
        }

        let has_intact_records = *offset > HEADER_LEN as u64;
        if has_intact_records {
            // The start syncs this cut afterwards, with all logs that have records (`make_durable`).
            self.open_log(file)?.set_len(*offset).map_err(StoreError::io(file, "cut"))?;
        } else {
            let stays_as_header = covered.is_some() && self.leave_header(file)?;
            if !stays_as_header {
                files::remove_durably(&self.disk, file)?;
            }
        }

        let removed = size - offset;
        repairs.push(Repair::TornTailCut {
            file: file.clone(),
            offset: *offset,
            removed,
            what: what.clone(),
        });
        Ok(())
    }

    /// Makes `log` a log without records, durably. Returns false if the disk has no space for the header.
    fn leave_header(&self, log: &Path) -> Result<bool, StoreError> {
        let mut file = self.open_log(log)?;
        let written = file.write_at(0, &HEADER).and_then(|()| file.set_len(HEADER_LEN as u64));
        match written.map_err(StoreError::io(log, "write")) {
            Err(StoreError::NoSpace { .. }) => return Ok(false),
            written => written?,
        }

        file.sync().map_err(StoreError::sync(log))?;
        Ok(true)
    }

    /// Returns true if `log` has an intact record behind damage, and the snapshot at `snapshot` covers that record.
    fn has_covered_behind_damage(&self, log: &Named, snapshot: Zxid) -> bool {
        let mut salvage = Salvage::new(&self.disk, vec![log.clone()], self.cfg.max_record);
        let records = std::iter::from_fn(|| salvage.next().ok().flatten());
        records.take_while(|found| found.txn.zxid() <= snapshot).any(|found| found.skipped != Some(0))
    }

    /// Copies `log` to `damaged-ZXID`. The snapshot has these transactions, so a member also starts if the copy does not fit.
    fn keep_damaged(&self, log: &Named) -> Result<Option<Repair>, StoreError> {
        match keep_damaged(&self.disk, &self.layout, log.zxid, &log.path) {
            Err(StoreError::NoSpace { .. }) => Ok(None),
            copied => copied.map(|to| Some(Repair::DamagedLogKept { from: log.path.clone(), to })),
        }
    }
}
