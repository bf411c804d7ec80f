//! Compares the end of the history with the marks of the last orderly stop. Earlier releases leave only these marks.

use std::path::{Path, PathBuf};

use zk_jute::Zxid;

use crate::disk::Disk;
use crate::error::{NOT_ON_A_MEMBER, REPLACE, StoreError};
use crate::files::{self, Marker};
use crate::log::chain::Walked;
use crate::log::dump::{LogFileEnd, dump_log};
use crate::names::{self, CLEAN, COMMITTED, Layout, Named, ORIGIN};
use crate::recovery::log_volume;
use crate::repair::Repair;
use crate::snapshot::reader::{NullSink, load_snapshot};
use crate::store::Store;

impl<D: Disk> Store<D> {
    /// Returns where the last orderly stop left off, unless a backup has replaced the files since.
    pub(crate) fn judge_stop(
        &mut self,
        walked: &Walked,
        repairs: &mut Vec<Repair>,
    ) -> Result<Option<Zxid>, StoreError> {
        let clean = self.read_clean_marker(repairs)?;
        if let Some(stopped) = clean.filter(|clean| *clean > walked.last)
            && is_restored(&self.disk, &self.layout)?
        {
            repairs.push(Repair::BackupRestored { stopped, last: walked.last });
            self.drop_clean_marker()?;
            return Ok(None);
        }
        if clean != Some(walked.last) {
            log_volume::check(&self.disk, &self.layout)?;
        }
        check_clean(clean, walked, &self.layout)?;
        Ok(clean)
    }

    /// Refuses a history that ends before a transaction that this process has made durable. With it, the member could
    /// help to elect a leader that lacks acknowledged writes.
    pub(crate) fn check_nothing_lost(&mut self, last_logged: Zxid) -> Result<(), StoreError> {
        let durable = self.last_durable;
        if last_logged >= durable {
            return Ok(());
        }
        // The marker makes the next start refuse too. If the disk has no room for it, the refusal is still right.
        let _ = self.write_reserved(&self.layout.in_snap_dir(CLEAN), &format!("{:x}", durable.0));
        let what = format!(
            "the history ends at {last_logged}, and this process has logged {durable}, so files were deleted or \
             damaged while it ran. Put them back. If they are lost: {REPLACE}"
        );
        Err(StoreError::refused(&self.layout.log_dir, what))
    }

    fn read_clean_marker(&mut self, repairs: &mut Vec<Repair>) -> Result<Option<Zxid>, StoreError> {
        let marker = files::read_marker(&self.disk, self.layout.in_snap_dir(CLEAN))?;
        self.clean_marker = !matches!(marker, Marker::Absent);
        Ok(match marker {
            Marker::Absent => None,
            Marker::At(zxid) => Some(zxid),
            Marker::Unreadable { path, content } => {
                repairs.push(Repair::MarkerIgnored { file: path, content });
                None
            }
        })
    }

    pub(crate) fn read_notes(&mut self) {
        let read = |name| Some((name, files::read_small(&self.disk, &self.layout.in_snap_dir(name)).ok()??));
        self.notes = [COMMITTED, ORIGIN].into_iter().filter_map(read).collect();
    }

    /// Writes the marks `committed` and `origin` again if they have changed or are gone. Returns those files.
    ///
    /// # Errors
    /// As [`Store::write_accepted_epoch`].
    pub fn renew_damaged_marks(&mut self) -> Result<Vec<PathBuf>, StoreError> {
        let mut renewed = Vec::new();
        for (name, text) in self.ready().map(|()| self.notes.clone()).unwrap_or_default() {
            let path = self.layout.in_snap_dir(name);
            if files::read_small(&self.disk, &path).ok().flatten().as_ref() != Some(&text) {
                self.write_mark(&path, &text)?;
                renewed.push(path);
            }
        }
        Ok(renewed)
    }

    /// The later of the record and the note of the last orderly stop. A note beyond the end of the log belongs to files that a user has replaced.
    pub(crate) fn read_committed(&self, last_logged: Zxid) -> Result<Zxid, StoreError> {
        let note = files::read_small(&self.disk, &self.layout.in_snap_dir(COMMITTED))?.unwrap_or_default();
        let (first, second) = note.trim().split_once(' ').unwrap_or((note.trim(), note.trim()));
        let noted = names::parse_hex(first).filter(|zxid| first == second && *zxid <= last_logged);
        let recorded = self.record.promises.as_ref().map(|promises| promises.committed.min(last_logged));
        Ok(noted.max(recorded).unwrap_or_default())
    }
}

/// True if a user replaced all snapshots and logs after the last orderly stop, which is how backups are restored. If a log
/// was lost or damaged, the other files are older than the marker.
pub(crate) fn is_restored<D: Disk>(disk: &D, layout: &Layout) -> Result<bool, StoreError> {
    is_replaced_since(disk, layout, &layout.in_snap_dir(CLEAN))
}

pub(crate) fn is_replaced_since<D: Disk>(disk: &D, layout: &Layout, mark: &Path) -> Result<bool, StoreError> {
    let (snapshots, logs) = (files::list_snapshots(disk, layout)?, files::list_logs(disk, layout)?);
    let paths: Vec<_> = snapshots.iter().chain(&logs).map(|named| named.path.clone()).collect();
    if snapshots.is_empty() || !disk.replaced_since(mark, &paths) {
        return Ok(false);
    }
    // A program that cuts all files gives them new times too. It creates none, and it leaves damage.
    let loads = |snapshot: &Named| load_snapshot(disk, &snapshot.path, &mut NullSink).is_ok();
    let is_clean =
        |log: &Named| matches!(dump_log(disk, &log.path, &mut |_, _| {}), Ok(LogFileEnd::Clean { .. }));
    Ok(paths.iter().all(|path| disk.created_since(mark, path))
        || snapshots.iter().all(loads) && logs.iter().all(is_clean))
}

/// Everything up to the clean marker was durable at an orderly stop, so a log that ends before it is damaged, not torn:
/// nothing is cut then.
fn check_clean(clean: Option<Zxid>, walked: &Walked, layout: &Layout) -> Result<(), StoreError> {
    let Some(clean) = clean.filter(|clean| *clean > walked.last) else { return Ok(()) };
    // A log that lost even its header is the first to blame.
    let emptied = walked.empty.iter().find(|log| log.headless).map(|log| (&log.file, 0));
    let Some((file, offset)) = emptied.or(walked.torn.as_ref().map(|torn| (&torn.file, torn.offset))) else {
        return Err(StoreError::refused(&layout.log_dir, ends_before_stop(walked.last, clean)));
    };
    let what = format!(
        "the log ends at {}, and the last orderly stop was at {clean}: it is damaged here (if you restored older \
         files, or another server used this directory since, remove the file `clean` beside the snapshots. {NOT_ON_A_MEMBER})",
        walked.last
    );
    Err(StoreError::corrupt(file, offset, what))
}

/// The refusal of a history that ends at `last` without damage, before the last orderly stop.
pub(crate) fn ends_before_stop(last: Zxid, clean: Zxid) -> String {
    format!(
        "the history ends at {last}, and the last orderly stop was at {clean}, so the newest log is missing. Put it \
         back, or set dataLogDir to the directory with the log.* files. To start without these writes, as after a \
         restore of older files, remove the file `clean` beside the snapshots. {NOT_ON_A_MEMBER}. \
         If no copy of the log is left anywhere, restore a backup"
    )
}
