//! The file `identities`, with which a start notices that a person has replaced the snapshots and logs.
//!
//! It has the [identities](Disk::identity) that those files had at the last start or snapshot. A copy of a file has another one. A
//! start only tests them for equality, so no step of a clock changes its verdict.
//!
//! A missing or damaged file is no sign of anything. Another server does not renew the file, and may have replaced all that it lists
//! in the usual course. So the signs count only as [`crate::recovery::evidence`] combines them.
//!
//! The file has 64-bit numbers in big-endian order: its own identity, the zxid of the newest snapshot, the identities of the newest
//! snapshots and logs, and a CRC-32 of all that.

use std::path::Path;

use zk_jute::Zxid;

use super::with_checksum;
use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::files;
use crate::names::{IDENTITIES, Layout};
use crate::store::Store;

/// The file lists so many snapshots, and so many logs.
const LISTED_MAX: usize = 64;

/// What has happened to a directory that has snapshots, but none of the snapshots and logs that its file `identities` lists.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Replacement {
    /// The file `identities` has come with the others.
    Whole,
    /// That file has stayed, and its newest snapshot is back under the same name. A backup since that snapshot has the same list,
    /// so it may have overwritten the records too.
    PerhapsWhole,
    /// That file has stayed.
    HistoryOnly,
}

#[derive(PartialEq, Eq, Debug)]
struct Identities {
    own: i64,
    newest_snapshot: Zxid,
    listed: Vec<i64>,
}

impl Identities {
    fn encode(&self) -> Vec<u8> {
        let numbers = [self.own, self.newest_snapshot.0].into_iter().chain(self.listed.iter().copied());
        with_checksum(Vec::new(), numbers)
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let numbers: Vec<i64> = bytes.as_chunks().0.iter().copied().map(i64::from_be_bytes).collect();
        let [own, newest_snapshot, listed @ .., _checksum] = &numbers[..] else { return None };
        let decoded = Self { own: *own, newest_snapshot: Zxid(*newest_snapshot), listed: listed.to_vec() };
        (decoded.encode() == bytes).then_some(decoded)
    }
}

/// Compares the snapshots and logs in `layout` with its file `identities`. `None` if nothing shows that they were replaced.
pub(crate) fn replacement<D: Disk>(disk: &D, layout: &Layout) -> Result<Option<Replacement>, StoreError> {
    let path = layout.in_snap_dir(IDENTITIES);
    let bytes = files::read_small_bytes(disk, &path).ok().flatten();
    let Some(recorded) = bytes.and_then(|bytes| Identities::decode(&bytes)) else { return Ok(None) };

    let snapshots = files::list_snapshots(disk, layout)?;
    let logs = files::list_logs(disk, layout)?;
    let is_unlisted =
        |path: &Path| disk.identity(path).is_some_and(|found| !recorded.listed.contains(&found));
    if snapshots.is_empty() || !snapshots.iter().chain(&logs).all(|file| is_unlisted(&file.path)) {
        return Ok(None);
    }

    if disk.identity(&path) != Some(recorded.own) {
        return Ok(Some(Replacement::Whole));
    }
    if snapshots.iter().any(|snapshot| snapshot.zxid == recorded.newest_snapshot) {
        return Ok(Some(Replacement::PerhapsWhole));
    }
    Ok(Some(Replacement::HistoryOnly))
}

impl<D: Disk> Store<D> {
    /// Lists the present snapshots and logs, durably. `coming` is the temporary file and the zxid of a snapshot that gets its name
    /// next. It keeps its identity then, so no crash leaves a snapshot of this server unlisted.
    pub(crate) fn record_identities(&self, coming: Option<(&Path, Zxid)>) -> Result<(), StoreError> {
        let Self { disk, layout, .. } = self;
        let snapshots = files::list_snapshots(disk, layout)?;
        let logs = files::list_logs(disk, layout)?;

        let named = snapshots.iter().map(|snapshot| (snapshot.path.as_path(), snapshot.zxid));
        let snapshots: Vec<_> = coming.into_iter().chain(named).take(LISTED_MAX).collect();
        let log_paths = logs.iter().rev().take(LISTED_MAX).map(|log| log.path.as_path());
        let paths = snapshots.iter().map(|(path, _)| *path).chain(log_paths);
        let listed: Vec<i64> = paths.filter_map(|path| disk.identity(path)).collect();
        if listed.is_empty() {
            return self.remove_markers(&[IDENTITIES]);
        }

        // Each list is a new file. So if a person copies an earlier list over it, that has the wrong identity of its own.
        let newest_snapshot = snapshots.iter().map(|(_, zxid)| *zxid).max().unwrap_or(Zxid::NONE);
        self.replace_or_drop(IDENTITIES, |new| {
            let mut file = disk.create(new).map_err(StoreError::io(new, "create"))?;
            let identities = Identities { own: disk.identity(new).unwrap_or(0), newest_snapshot, listed };
            file.write_at(0, &identities.encode()).map_err(StoreError::io(new, "write"))?;
            file.sync().map_err(StoreError::sync(new))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_stays_and_no_flipped_bit_or_cut_passes() {
        let identities = Identities { own: 7, newest_snapshot: Zxid(0x1_0000_0002), listed: vec![-1, 9] };
        let bytes = identities.encode();
        assert_eq!(bytes[..32], [7, 0x1_0000_0002, -1, 9].map(i64::to_be_bytes).concat());
        assert_eq!(Identities::decode(&bytes), Some(identities));

        for bit in 0..8 * bytes.len() {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!([&damaged[..], &bytes[..bit / 8]].map(Identities::decode), [None, None], "{bit}");
        }
    }
}
