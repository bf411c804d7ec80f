//! Gives the logs a clean end after a start has accepted them.
//!
//! A start also accepts damage that its snapshot covers. Two rules keep the repair of that damage from doing harm. The log
//! stays, because it keeps a start from reading the older logs, which may be damaged too. Its intact records stay, because
//! another member may need them for a refill.

use std::path::Path;

use zk_jute::Zxid;

use crate::compression::Compression;
use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::files;
use crate::log_chain::{TornTail, Walked};
use crate::log_draft::LogDraft;
use crate::log_reader::{HEADER, HEADER_LEN};
use crate::names::{Named, log_name};
use crate::repair::Repair;
use crate::salvage::Salvage;
use crate::store::Store;

/// The log at `path`, if the snapshot at `snapshot` has its first transaction.
fn covered(path: &Path, snapshot: Zxid) -> Option<Named> {
    let zxid = log_name(path)?;
    (zxid <= snapshot).then(|| Named { zxid, path: path.to_owned(), compression: Compression::None })
}

impl<D: Disk> Store<D> {
    /// Cuts the torn tail and removes logs without records. The history begins with the snapshot at `snapshot`.
    pub(crate) fn repair_logs(
        &self,
        walked: &Walked,
        snapshot: Zxid,
        repairs: &mut Vec<Repair>,
    ) -> Result<(), StoreError> {
        repairs.extend(walked.notes.iter().cloned());
        // Newest first: a crash in between leaves a directory that recovers the same way.
        for empty in walked.empty.iter().rev() {
            let stays = covered(&empty.file, snapshot).is_some()
                && (!empty.headless || self.leave_header(&empty.file)?);
            if !stays {
                files::remove_durably(&self.disk, &empty.file)?;
                repairs.push(Repair::EmptyLogRemoved { file: empty.file.clone(), len: empty.size });
            }
        }
        let mut ends = walked.torn.iter().chain(&walked.before_torn);
        ends.try_for_each(|torn| self.cut_tail(torn, snapshot, repairs))
    }

    fn cut_tail(&self, torn: &TornTail, snapshot: Zxid, repairs: &mut Vec<Repair>) -> Result<(), StoreError> {
        let TornTail { file, offset, size, what } = torn;
        let covered = covered(file, snapshot);
        if let Some(log) = &covered {
            match self.move_intact(log, snapshot, repairs) {
                Ok(()) => {}
                Err(error @ StoreError::SyncFailed { .. }) => return Err(error),
                // The snapshot has these transactions, and a member must start on a full disk.
                Err(_) => drop(self.disk.remove(&self.layout.refill_tmp())),
            }
        }
        if *offset > HEADER_LEN as u64 {
            self.open_log(file)?.set_len(*offset).map_err(StoreError::io(file, "cut"))?;
        } else if covered.is_none() || !self.leave_header(file)? {
            files::remove_durably(&self.disk, file)?;
        }
        let (file, what, removed) = (file.clone(), what.clone(), size - offset);
        repairs.push(Repair::TornTailCut { file, offset: *offset, removed, what });
        Ok(())
    }

    /// Makes `log` a log without records, durably. Returns false if the disk has no room for the header.
    fn leave_header(&self, log: &Path) -> Result<bool, StoreError> {
        let mut file = self.open_log(log)?;
        let written = file.write_at(0, &HEADER).and_then(|()| file.set_len(HEADER_LEN as u64));
        match written.map_err(StoreError::io(log, "write")) {
            Err(StoreError::NoSpace { .. }) => Ok(false),
            written => written.and_then(|()| file.sync().map_err(StoreError::sync(log))).map(|()| true),
        }
    }

    /// Copies each run of intact records behind damage in `log` to a log of its own, up to `snapshot`.
    fn move_intact(&self, log: &Named, snapshot: Zxid, repairs: &mut Vec<Repair>) -> Result<(), StoreError> {
        let Self { disk, layout, .. } = self;
        let mut finish = |run: Option<(Zxid, LogDraft<D::File>)>| {
            let Some((first, draft)) = run else { return Ok(()) };
            draft.finish()?;
            files::rename(disk, &layout.refill_tmp(), &layout.log(first))?;
            repairs.push(Repair::RecordsMoved { from: log.path.clone(), to: layout.log(first) });
            files::sync_dir(disk, &layout.log_dir)
        };
        let mut salvage = Salvage::new(disk, vec![log.clone()], self.cfg.max_record);
        let (mut run, mut is_behind_damage) = (None, false);
        while let Some(found) = salvage.next()?.filter(|found| found.txn.zxid() <= snapshot) {
            let zxid = found.txn.zxid();
            if found.skipped != Some(0) {
                is_behind_damage = true;
                finish(run.take())?;
            }
            // A log that begins with a new epoch would hide the gap from a start with an older snapshot.
            if is_behind_damage && run.is_none() && zxid > log.zxid && zxid.counter() != 1 {
                run = Some((zxid, LogDraft::create(disk, &layout.refill_tmp())?));
            }
            run.iter_mut().try_for_each(|(_, draft)| draft.add(&found.txn.bytes))?;
        }
        finish(run)
    }
}
