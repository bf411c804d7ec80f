//! Reads earlier trees and transactions for a user's `history`, `get --at` and `undelete`, while the writer's tasks go on.
//!
//! A query has its own catalog, so it changes none of the tasks' decisions. It shares only the limit of
//! one tree in memory.

use std::ops::ControlFlow;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use zk_core::tree::DataTree;
use zk_jute::txn::LoggedTxn;
use zk_member_api::Zxid;

use super::state::Writer;
use crate::archive::{Archive, ScanDepth};
use crate::catalog::{Backup, Catalog};
use crate::ports::{BackupError, Clock, Members, Store};
use crate::replay::{READ_AHEAD, ReplayTarget};
use crate::restore::{OR_RESTORE_ALL, RestoreError, RestoredTree, restore};

/// A smaller segment counts as so many bytes, because each segment costs a request.
const SEGMENT_BYTES_MIN: u64 = 64 << 10;

/// One part of the copied log.
#[derive(Debug)]
pub enum LogEntry<'a> {
    Txn(&'a LoggedTxn),
    /// Why transactions may be missing here.
    Gap(String),
}

/// A segment to read.
struct ChosenSegment<'a> {
    backup: &'a Backup,
    /// Its first zxid.
    first: Zxid,
    /// The zxid at which a later history begins. The ensemble has dropped whatever this segment has beyond it.
    until: Option<Zxid>,
    /// Why its history does not continue the one before, if it is the first segment of such a history.
    gap: Option<&'a str>,
}

impl ChosenSegment<'_> {
    /// Returns why transactions may be missing between this segment and the one before it, which ended at `last_read`.
    fn gap_after(&self, last_read: Zxid) -> Option<String> {
        if let Some(gap) = self.gap {
            return Some(gap.to_owned());
        }

        // Zxids do not show that the end of an epoch is missing: 2/1 may follow 1/5 as well as 1/9. So a segment that begins an
        // epoch has a link.
        let first = self.first;
        let links = self.backup.links.iter().filter(|(_, linked)| *linked == first);
        // Two agents may have left different links. The lowest counts, so a gap is reported only if each of them shows one. A
        // zxid such as 2/0 is the start of an epoch and no transaction, so it cannot be missing.
        let predecessor = links.map(|(before, _)| *before).min()?;
        if last_read < predecessor && predecessor.counter() != 0 {
            return Some(format!("the transactions between {last_read} and {first} are missing"));
        }
        None
    }
}

impl<S: Store, M: Members, C: Clock> Writer<S, M, C> {
    /// Passes the tree at `target` to `read`. It waits until no task has a tree. The caller must not drop the future: that frees
    /// the lock while the store may go on loading a snapshot, so two trees could be in memory.
    ///
    /// # Errors
    /// As [`restore`].
    pub async fn read_tree<T>(
        &self,
        target: ReplayTarget,
        read: impl FnOnce(&DataTree) -> T,
    ) -> Result<T, RestoreError> {
        self.read_restored(&self.reader(), target, |restored| read(&restored.tree)).await
    }

    /// As [`Self::read_tree`], from any `archive`, such as that of an earlier ensemble.
    ///
    /// # Errors
    /// As [`restore`].
    pub async fn read_restored<T>(
        &self,
        archive: &Archive<S, C>,
        target: ReplayTarget,
        read: impl FnOnce(&RestoredTree) -> T,
    ) -> Result<T, RestoreError> {
        let _tree_guard = self.tree_lock.lock().await;
        let restored = restore(archive, target).await.map_err(|refusal| match refusal {
            // The refusal advises to restore the latest state instead, which makes no sense for a query.
            RestoreError::Target(why) => RestoreError::Target(why.replace(OR_RESTORE_ALL, "")),
            other => other,
        })?;
        Ok(read(&restored))
    }

    /// Passes the transactions of the newest segments to `take`, oldest first, until `take` breaks off. Those that two backups
    /// have come twice. `bytes` limits how much the query downloads, and the oldest segment may exceed it. Reading begins with
    /// the last of these segments that starts at or before `from`, if any, so `take` can get earlier transactions too. Returns
    /// whether `bytes` has left out older segments.
    ///
    /// # Errors
    /// The store cannot be listed, or the read of a segment has a transient fault. A missing or damaged segment is only a `Gap`.
    pub async fn read_log(
        &self,
        bytes: u64,
        from: Zxid,
        mut take: impl FnMut(LogEntry<'_>) -> ControlFlow<()>,
    ) -> Result<bool, BackupError> {
        let archive = self.reader();
        let catalog = archive.scan(ScanDepth::All).await?;
        let (mut chosen, has_older) = newest_segments(&catalog, bytes);
        let skipped = chosen.iter().rposition(|one| one.first <= from).unwrap_or(0);
        chosen.drain(..skipped);

        let read = async |one| {
            let ChosenSegment { backup, first, .. } = one;
            Ok::<_, BackupError>((archive.segment(backup.name, first).await?, one))
        };
        let mut segments = stream::iter(chosen).map(read).buffered(READ_AHEAD);

        let mut last_read: Option<Zxid> = None;
        while let Some((segment, one)) = segments.try_next().await? {
            let gap = last_read.and_then(|zxid| one.gap_after(zxid)).map(LogEntry::Gap);
            let txns = segment.txns.iter().take_while(|txn| is_within(Zxid(txn.zxid().0), one.until));
            let damage = segment.damage.map(|fault| LogEntry::Gap(fault.to_string()));
            // The segments of two backups can overlap, so a later one may end earlier.
            last_read = last_read.max(txns.clone().last().map(|txn| Zxid(txn.zxid().0)));

            let mut entries = gap.into_iter().chain(txns.map(LogEntry::Txn)).chain(damage);
            if entries.try_for_each(&mut take).is_break() {
                break;
            }
        }
        Ok(has_older)
    }

    /// Returns a view of the store that shares nothing with the tasks. It does not retry an object that cannot be read. The tasks
    /// retry for many seconds, which a user's query should not wait for.
    fn reader(&self) -> Archive<S, C> {
        let Archive { store, clock, ensemble, uid, .. } = &self.archive;
        Archive::new(store.clone(), clock.clone(), ensemble, uid).impatient()
    }
}

/// Returns the newest segments that have about `bytes`, oldest first, and whether there are older ones.
fn newest_segments(catalog: &Catalog, bytes: u64) -> (Vec<ChosenSegment<'_>>, bool) {
    let mut chosen: Vec<ChosenSegment<'_>> = Vec::new();
    let mut bytes_left = bytes.max(1);
    let mut until: Option<Zxid> = None;

    for history in catalog.histories().rev() {
        for backup in history.iter().rev().filter(|backup| !backup.is_deleted()) {
            for (first, size) in backup.segments.iter().rev().filter(|(first, _)| is_within(*first, until)) {
                if bytes_left == 0 {
                    chosen.reverse();
                    return (chosen, true);
                }
                bytes_left = bytes_left.saturating_sub(SEGMENT_BYTES_MIN.max(*size));
                chosen.push(ChosenSegment { backup, first: *first, until, gap: None });
            }
        }

        let start = &history[0];
        // The first backup of a history says why it does not continue the one before. `chosen` is still newest first. If this
        // history has added no segment, the last one may have the reason of a later history already, and keeps it.
        if let Some(oldest) = chosen.last_mut() {
            oldest.gap = oldest.gap.or(start.gap());
        }

        // If this history begins at 1/7, the ensemble has dropped what earlier ones have after 1/7.
        until = Some(until.map_or(start.name.zxid, |later_start| later_start.min(start.name.zxid)));
    }

    chosen.reverse();
    (chosen, false)
}

fn is_within(zxid: Zxid, until: Option<Zxid>) -> bool {
    until.is_none_or(|until| zxid <= until)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::catalog::BackupFolder;
    use crate::format::{BackupRank, FolderName};
    use crate::ports::StoredObject;
    use crate::time::Time;

    fn backup(history: u64, zxid: i64, segments: &[i64]) -> Backup {
        let snapshot = Some(StoredObject { name: String::new(), bytes: 1, modified: Time(0) });
        let segments = segments.iter().map(|first| (Zxid(*first), 1)).collect();
        Backup {
            name: FolderName { time: Time(0), zxid: Zxid(zxid) },
            rank: BackupRank { history, number: 0 },
            indexed: None,
            folder: Arc::new(BackupFolder { snapshot, segments, ..BackupFolder::default() }),
        }
    }

    #[test]
    fn the_newest_segments_fill_the_budget_and_a_later_history_ends_the_one_before() {
        let backups = vec![backup(1, 0, &[1, 5]), backup(1, 7, &[8, 30]), backup(2, 20, &[21])];
        let catalog = Catalog { backups, ..Catalog::default() };
        let firsts = |bytes| {
            let (chosen, has_older) = newest_segments(&catalog, bytes);
            (chosen.iter().map(|one| one.first.0).collect::<Vec<_>>(), has_older)
        };
        assert_eq!(firsts(0), (vec![21], true));
        assert_eq!(firsts(3 * SEGMENT_BYTES_MIN), (vec![5, 8, 21], true));
        assert_eq!(firsts(4 * SEGMENT_BYTES_MIN), (vec![1, 5, 8, 21], false));
    }
}
