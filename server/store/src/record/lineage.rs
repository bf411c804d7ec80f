//! The file `lineage`, with which a member recognizes its history after a restart. It has three tables:
//!
//! - The table of epochs has the last zxid of each epoch, and the time in its first transaction. That time
//!   tells two epochs with the same number apart. Example: an ensemble is restored from a
//!   backup of epoch 4, and begins epoch 5 for a second time. A member that was not restored has zxids of the first epoch 5,
//!   and only the time shows that they name other transactions.
//! - The table of match zxids has a row for each voter with which the member has last served. With
//!   `forceSync=no`, each row has the zxid 0.
//! - The fingerprints of the snapshots show a change that their checksums do not.
//!
//! A missing or damaged file reads as three empty tables. That loses no znode and prevents no start. But the member then cannot
//! notice that one of its present snapshots has changed, or tell a voter that it has lost a commit, and it may be unable to say
//! whether a transaction of an earlier epoch is in its history. So a member overwrites the file in place, and ignores errors of
//! that write.
//!
//! When it installs a leader's snapshot, two steps do report errors: writing the new tables to `lineage.staged`, and removing
//! the old `lineage`, whose tables would be wrong for the new history. Copying the staged tables into `lineage` ignores errors
//! again.
//!
//! The file has 64-bit numbers in big-endian order: the three counts of rows; the last zxid and the time of each epoch; the id
//! and the match zxid of each voter; the zxid and the two sums of each snapshot; and a CRC-32 of all that, also in 64 bits. A
//! time is in milliseconds since 1970. It is `i64::MIN` if unknown, as for an epoch whose beginning the member got only within
//! a snapshot.
//!
//! A *trailer* follows: the sum of 1 for [`Lineage::has_other_voters`] and 2 for [`Lineage::is_detached`], and a CRC-32 of the whole
//! file up to there. A file without an intact trailer reads as 0.
//!
//! The file ends with the numbers of the [`HistoryRecord`]; the count of [`Lineage::heard`], and for each the member's id, the count of
//! its numbers and those numbers; and another CRC-32 of all before it. A power cut can tear the
//! file, so each change of the record also replaces `lineage-copy`, which has the same format. A history without a record has no
//! name, and takes that of its next leader.

use std::collections::BTreeSet;

use zk_jute::epochs::{Fingerprint, HistoryPoint, Lineage};
use zk_jute::history::HistoryRecord;
use zk_jute::{Reader, ServerId, Zxid};

use super::with_checksum;
use crate::config::StoreConfig;
use crate::disk::{Disk, DiskFile};
use crate::error::StoreError;
use crate::files;
use crate::names::{LINEAGE, LINEAGE_COPY, Layout, STAGED_LINEAGE};
use crate::store::Store;

const UNKNOWN_TIME: i64 = i64::MIN;

/// The summaries of 256 members with nine voters each take two thirds of that.
const LEN_MAX: usize = 1 << 20;

fn encode(lineage: &Lineage) -> Vec<u8> {
    let mut numbers = lineage.record.to_numbers();
    numbers.push(lineage.heard.len() as i64);
    for (member, summary) in &lineage.heard {
        numbers.extend([member.0, summary.len() as i64]);
        numbers.extend(summary);
    }
    with_checksum(encode_with_flags(lineage), numbers)
}

fn encode_with_flags(lineage: &Lineage) -> Vec<u8> {
    let flags = i64::from(lineage.has_other_voters) + 2 * i64::from(lineage.is_detached);
    with_checksum(encode_tables(lineage), [flags])
}

fn encode_tables(Lineage { epochs, match_zxids, snapshots, .. }: &Lineage) -> Vec<u8> {
    let mut numbers = vec![epochs.rows().len() as i64, match_zxids.len() as i64, snapshots.len() as i64];
    numbers.extend(epochs.rows().iter().flat_map(|row| [row.zxid.0, row.began_ms.unwrap_or(UNKNOWN_TIME)]));
    numbers.extend(match_zxids.iter().flat_map(|(id, match_zxid)| [id.0, match_zxid.0]));
    numbers.extend(snapshots.iter().flat_map(|(zxid, tree)| [zxid.0, tree.digest, tree.rest.cast_signed()]));

    with_checksum(Vec::new(), numbers)
}

fn decode(bytes: &[u8]) -> Option<Lineage> {
    let mut reader = Reader::new(bytes.to_vec().into());
    let mut next = || reader.i64().ok();
    let epoch_count = next()?;
    let voter_count = next()?;
    let snapshot_count = next()?;

    let epochs = (0..epoch_count)
        .map_while(|_| {
            let zxid = Zxid(next()?);
            let time = next()?;
            Some(HistoryPoint { zxid, began_ms: (time != UNKNOWN_TIME).then_some(time) })
        })
        .collect();
    let match_zxids = (0..voter_count).map_while(|_| Some((ServerId(next()?), Zxid(next()?)))).collect();
    let snapshots = (0..snapshot_count)
        .map_while(|_| Some((Zxid(next()?), Fingerprint { digest: next()?, rest: next()?.cast_unsigned() })))
        .collect();

    // Encoding it again checks the counts and the checksum. The file is overwritten in place, so the end of a longer one may
    // follow.
    let tables = Lineage { epochs, match_zxids, snapshots, ..Lineage::default() };
    if !bytes.starts_with(&encode_tables(&tables)) {
        return None;
    }

    let (_checksum, flags, _checksum_with_flags) = (next(), next().unwrap_or(0), next());
    let flagged = Lineage { has_other_voters: flags & 1 != 0, is_detached: flags & 2 != 0, ..tables.clone() };
    if !bytes.starts_with(&encode_with_flags(&flagged)) {
        return Some(tables);
    }

    let record = HistoryRecord::from_numbers(&mut std::iter::from_fn(&mut next)).unwrap_or_default();
    let heard = (0..next().unwrap_or(0))
        .map_while(|_| Some((ServerId(next()?), (0..next()?).map(|_| next()).collect::<Option<_>>()?)))
        .collect();
    let whole = Lineage { record, heard, ..flagged.clone() };
    Some(if bytes.starts_with(&encode(&whole)) { whole } else { flagged })
}

/// Reads the lineage. It is empty if the file is missing or damaged.
pub fn read_lineage<D: Disk>(disk: &D, cfg: &StoreConfig) -> Lineage {
    read(disk, &Layout::new(cfg))
}

pub(crate) fn read<D: Disk>(disk: &D, layout: &Layout) -> Lineage {
    let read_file = |name| files::read_start(disk, &layout.in_snap_dir(name), LEN_MAX).ok().flatten();
    read_file(LINEAGE).map(|bytes| decode_or_repair(&bytes, || read_file(LINEAGE_COPY))).unwrap_or_default()
}

/// Takes the record from the copy if `bytes` have lost it.
///
/// Release 0.5.0 knows no record, and leaves the copy behind. If it has installed another history, it has begun a new file, which
/// ends with the trailer. If it has served with other voters, the table of match zxids shows that.
fn decode_or_repair(bytes: &[u8], read_copy: impl FnOnce() -> Option<Vec<u8>>) -> Lineage {
    let lineage = decode(bytes).unwrap_or_default();
    if bytes.starts_with(&encode(&lineage)) || bytes == encode_with_flags(&lineage) {
        return lineage;
    }

    let record = read_copy().and_then(|copy| decode(&copy)).unwrap_or_default().record;
    let voters: BTreeSet<&ServerId> = record.voter_sets.iter().flat_map(|set| set.voters.keys()).collect();
    let has_same_voters = lineage.match_zxids.is_empty() || lineage.match_zxids.keys().eq(voters);
    if has_same_voters { Lineage { record, ..lineage } } else { lineage }
}

impl<D: Disk> Store<D> {
    /// Overwrites the file, without an fsync. [`crate::sync_hard_state`] makes it durable.
    pub fn record_lineage(&self, lineage: &Lineage) {
        let path = self.layout.in_snap_dir(LINEAGE);
        let file = files::open_to_change(&self.disk, &path).or_else(|_| self.disk.create(&path));
        let _ = file.and_then(|mut file| file.write_at(0, &self.encode_lineage(lineage)));
    }

    /// Stores a lineage with a new record: replaces the copy, overwrites the file, and syncs it.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn record_lineage_durably(&mut self, lineage: &Lineage) -> Result<(), StoreError> {
        let bytes = self.encode_lineage(lineage);
        let copied = self.replace_or_drop(LINEAGE_COPY, |new| files::write_whole(&self.disk, new, &bytes));
        self.fail_on_error(copied)?;

        self.record_lineage(lineage);
        let synced = self.sync_lineage().and_then(|()| files::sync_dir(&self.disk, &self.layout.snap_dir));
        self.fail_on_error(synced)
    }

    /// Lets the files of a member serve without its other voters, as a person asks with `zk-server trust`. Returns false if they
    /// need no such permission.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn detach_from_voters(&self) -> Result<bool, StoreError> {
        let lineage = read(&self.disk, &self.layout);
        if self.cfg.asks_voters || !lineage.has_other_voters {
            return Ok(false);
        }

        let detached = encode(&Lineage { has_other_voters: false, is_detached: true, ..lineage });
        files::write_whole(&self.disk, &self.layout.in_snap_dir(LINEAGE), &detached)?;
        Ok(true)
    }

    /// Call it before a snapshot gets its name. A start replays nothing from before that snapshot, so only this file has the
    /// earlier epochs then. Without them, a leader could not prove to a learner that it has that learner's writes.
    pub(crate) fn sync_lineage(&self) -> Result<(), StoreError> {
        let path = self.layout.in_snap_dir(LINEAGE);
        // The file is missing before the first epoch, and may be on a full disk.
        let Ok(mut file) = files::open_to_sync(&self.disk, &path) else { return Ok(()) };
        file.sync().map_err(StoreError::sync(&path))
    }

    /// Stores the lineage of the snapshot that the store installs next. A crash then cannot leave that snapshot without its
    /// table of epochs.
    ///
    /// # Errors
    /// As [`Store::sync`].
    pub fn stage_lineage(&mut self, lineage: &Lineage) -> Result<(), StoreError> {
        // This fails if the store has not loaded its files, or a write has failed since. `fail_on_error` records such a failure.
        self.health.ready()?;
        // The directory needs no fsync here. The installation syncs it before it writes the marker file that makes it final.
        let path = self.layout.in_snap_dir(STAGED_LINEAGE);
        let written = files::write_whole(&self.disk, &path, &self.encode_lineage(lineage));
        self.fail_on_error(written)
    }

    /// Replaces the lineage of the old history. The staged file stays, so that a start can repeat this after a crash.
    pub(crate) fn install_staged_lineage(&mut self) -> Result<(), StoreError> {
        // The removal is durable before the new tables are written, so a failed write leaves no tables of the old history.
        self.remove_markers(&[LINEAGE_COPY, LINEAGE])?;

        let staged = files::read_start(&self.disk, &self.layout.in_snap_dir(STAGED_LINEAGE), LEN_MAX);
        if let Some(lineage) = staged.ok().flatten().and_then(|bytes| decode(&bytes)) {
            self.record_lineage(&lineage);
        }
        Ok(())
    }

    fn encode_lineage(&self, lineage: &Lineage) -> Vec<u8> {
        // Without fsyncs, any power cut can put a member below its match zxid, so those would prove nothing.
        let mut lineage = lineage.clone();
        if !self.cfg.force_sync {
            lineage.match_zxids.values_mut().for_each(|match_zxid| *match_zxid = Zxid::ZERO);
        }
        encode(&lineage)
    }
}

#[cfg(test)]
mod tests {
    use zk_jute::history::VoterSet;

    use super::*;

    #[test]
    fn the_copy_gives_a_torn_file_its_record() {
        let with_voters = |ids: [i64; 2], zxid| Lineage {
            match_zxids: ids.map(|id| (ServerId(id), Zxid(zxid))).into(),
            record: HistoryRecord {
                voter_sets: vec![VoterSet::majority_of(ids.map(ServerId))],
                ..Default::default()
            },
            ..Lineage::default()
        };
        let (earlier, later) = (with_voters([1, 2], 4), with_voters([1, 2], 9));
        let (old, new) = (encode(&earlier), encode(&later));
        let record_in = |bytes: &[u8]| decode_or_repair(bytes, || Some(old.clone())).record;

        for written in 0..new.len() {
            assert_eq!(record_in(&[&new[..written], &old[written..]].concat()), later.record, "{written}");
        }

        // Release 0.5.0 has begun a new file, or has overwritten this one while it served with other voters.
        assert_eq!(record_in(&encode_with_flags(&later)), HistoryRecord::default());
        let others = encode_with_flags(&with_voters([1, 3], 9));
        assert_eq!(record_in(&[&others[..], &old[others.len()..]].concat()), HistoryRecord::default());
    }

    #[test]
    fn the_format_stays_and_no_flipped_bit_passes() {
        let rows = [HistoryPoint::default(), HistoryPoint { zxid: Zxid(0x1_0000_0005), began_ms: Some(9) }];
        let snapshots = [(Zxid(3), Fingerprint { digest: 7, rest: u64::MAX })].into();
        let lineage = Lineage {
            epochs: rows.into_iter().collect(),
            match_zxids: [(ServerId(2), Zxid(4))].into(),
            snapshots,
            has_other_voters: true,
            is_detached: false,
            record: HistoryRecord {
                voter_sets: vec![VoterSet::majority_of([ServerId(2)])],
                ..Default::default()
            },
            heard: [(ServerId(3), vec![5, 6])].into(),
        };
        let detached = Lineage { has_other_voters: false, is_detached: true, ..lineage.clone() };
        assert_eq!(decode(&encode(&detached)), Some(detached));

        let bytes = encode(&lineage);
        let numbers = [2, 1, 1, 0, i64::MIN, 0x1_0000_0005, 9, 2, 4, 3, 7, -1];
        assert_eq!(bytes[..96], numbers.map(i64::to_be_bytes).concat());
        assert_eq!(
            bytes[120..bytes.len() - 8],
            [0, 0, 1, 1, 2, 1, 0, 0, 0, 1, 3, 2, 5, 6].map(i64::to_be_bytes).concat()
        );
        assert_eq!(decode(&[&bytes[..], b"the end of a longer one"].concat()), Some(lineage.clone()));

        let (tables_len, flags_len) = (encode_tables(&lineage).len(), encode_with_flags(&lineage).len());
        let without_record = Lineage { record: HistoryRecord::default(), heard: [].into(), ..lineage };
        let without_trailer = Lineage { has_other_voters: false, ..without_record.clone() };
        assert_eq!(decode(&bytes[..flags_len]).as_ref(), Some(&without_record));
        assert_eq!(decode(&bytes[..tables_len]).as_ref(), Some(&without_trailer));
        for bit in 0..8 * bytes.len() {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            let intact_part = if bit / 8 >= flags_len { &without_record } else { &without_trailer };
            assert_eq!(decode(&damaged).as_ref(), (bit / 8 >= tables_len).then_some(intact_part), "{bit}");
        }
    }
}
