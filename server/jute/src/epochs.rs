//! The table of the epochs of a history. It answers whether that history contains a transaction.
//!
//! The order of two zxids proves nothing: after a restore, an ensemble passes the old zxids, and may use an epoch twice. But one
//! leader writes each epoch, so the first transaction of an epoch and a zxid identify all that comes before that zxid.

use std::collections::BTreeMap;

use crate::history::HistoryRecord;
use crate::{Epoch, ServerId, Zxid};

/// A table forgets its oldest epochs beyond this number.
pub const ROWS_MAX: usize = 128;

/// Returns the epoch after which an ensemble goes on if it may have lost writes. `known` is the highest epoch of which its members
/// know.
///
/// An absent member may have seen later epochs, and its clients refuse servers that are behind them. A Java member would also win an
/// election with such an epoch, because it knows no [branches](crate::history::Branch).
pub fn skip_epochs(known: Epoch) -> Epoch {
    const EPOCHS_SKIPPED: u32 = 1000;
    // From this epoch on, zxids exceed 2^53, and tools that read numbers as doubles get them wrong.
    const FIRST_INEXACT: u32 = 1 << 21;

    // Near that epoch, a skip takes only a small part of those that are left.
    let skipped =
        FIRST_INEXACT.checked_sub(known.get()).map_or(EPOCHS_SKIPPED, |left| EPOCHS_SKIPPED.min(left / 100));
    Epoch::new(known.get().saturating_add(skipped).min(Epoch::MAX.get()))
}

/// One transaction of one history.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct HistoryPoint {
    pub zxid: Zxid,
    /// The time in the first transaction of its epoch. A history that begins with a snapshot may not know it.
    pub began_ms: Option<i64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Contains {
    Yes,
    /// The two histories share nothing after this zxid.
    No(Zxid),
    Unknown,
}

/// The *table of epochs* has the last transaction of each epoch, oldest first, and so says whether a history
/// contains a transaction. No epoch after the first row is left out.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct EpochTable(Vec<HistoryPoint>);

impl EpochTable {
    pub fn rows(&self) -> &[HistoryPoint] {
        &self.0
    }

    /// The history goes on with the transaction `zxid`, which has this time.
    pub fn note(&mut self, zxid: Zxid, time_ms: i64) {
        self.push(HistoryPoint { zxid, began_ms: (zxid.counter() == 1).then_some(time_ms) });
    }

    fn push(&mut self, next: HistoryPoint) {
        match self.0.last_mut() {
            Some(last) if next.zxid <= last.zxid => {}
            Some(last) if last.zxid.epoch() == next.zxid.epoch() => {
                *last = HistoryPoint { began_ms: last.began_ms.or(next.began_ms), ..next };
            }
            _ => {
                self.0.drain(..self.0.len().saturating_sub(ROWS_MAX - 1));
                self.0.push(next);
            }
        }
    }

    /// The table of this history as it is at `zxid`. If no row has that epoch, epochs may be missing, so the table begins anew.
    #[must_use]
    pub fn at(&self, zxid: Zxid) -> Self {
        let earlier = self.0.iter().position(|row| row.zxid.epoch() == zxid.epoch()).unwrap_or(0);
        self.0[..earlier].iter().copied().chain([self.point(zxid)]).collect()
    }

    /// The transaction `zxid` of this history.
    pub fn point(&self, zxid: Zxid) -> HistoryPoint {
        let row = self.0.iter().find(|row| row.zxid.epoch() == zxid.epoch() && zxid.counter() != 0);
        HistoryPoint { zxid, began_ms: row.and_then(|row| row.began_ms) }
    }

    /// Whether one leader has written an epoch of both histories. `None` if the tables date no epoch of the same number.
    pub fn shares_an_epoch(&self, other: &Self) -> Option<bool> {
        let times = self.0.iter().filter_map(|row| row.began_ms.zip(other.point(row.zxid).began_ms));
        times.map(|(own, others)| own == others).max()
    }

    /// True if an epoch of this history ends with `last`, and `next` is of the one after it.
    pub fn goes_on(&self, last: Zxid, next: Zxid) -> bool {
        self.0.windows(2).any(|rows| rows[0].zxid == last && rows[1].zxid.epoch() == next.epoch())
    }

    /// The zxid of [`Contains::No`].
    pub fn lacks_after(&self, point: HistoryPoint) -> Option<Zxid> {
        if let Contains::No(shared) = self.contains(point) { Some(shared) } else { None }
    }

    /// A zxid with the counter 0 names no transaction, so the answer for it is not known.
    pub fn contains(&self, HistoryPoint { zxid, began_ms }: HistoryPoint) -> Contains {
        let row = self.0.iter().rfind(|row| row.zxid.epoch() <= zxid.epoch() && zxid.counter() != 0);
        let Some(row) = row else { return Contains::Unknown };
        match row.began_ms.zip(began_ms) {
            Some((own, other)) if own != other && row.zxid.epoch() == zxid.epoch() => {
                Contains::No(Zxid::new(zxid.epoch(), 0))
            }
            _ if row.zxid < zxid => Contains::No(row.zxid),
            Some(_) => Contains::Yes,
            None => Contains::Unknown,
        }
    }
}

/// Leaves out the rows that do not rise.
impl FromIterator<HistoryPoint> for EpochTable {
    fn from_iter<I: IntoIterator<Item = HistoryPoint>>(rows: I) -> Self {
        let mut table = Self::default();
        rows.into_iter().filter(|row| row.zxid >= Zxid::ZERO).for_each(|row| table.push(row));
        table
    }
}

/// What a member remembers of the committed history, in addition to its log.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Lineage {
    pub epochs: EpochTable,
    /// The *match zxid* of each voter, like Raft's match index: a commit that the leader has seen this voter log. A voter
    /// whose log ends before it was restored to an older state.
    pub match_zxids: BTreeMap<ServerId, Zxid>,
    /// The trees that the member has written as its last snapshots.
    pub snapshots: BTreeMap<Zxid, Fingerprint>,
    /// The member has last served with other voters. Those voters may still serve.
    pub has_other_voters: bool,
    /// A person has let these files serve without those voters, as a copy that never joins them.
    pub is_detached: bool,
    pub record: HistoryRecord,
    /// What other members have said of their histories while this one has withheld its vote, in the numbers of a vote.
    pub heard: BTreeMap<ServerId, Vec<i64>>,
}

/// Equal trees have equal fingerprints on each member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Fingerprint {
    /// Upstream's digest.
    pub digest: i64,
    /// A sum over what that digest leaves out: each ACL with the path of its node, the ids of the sessions, the limits of quotas and
    /// the records of chroots.
    pub rest: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn zxid(epoch: u32, counter: u32) -> Zxid {
        Zxid::new(Epoch::new(epoch), counter)
    }

    /// Each epoch with its number of transactions and its time.
    fn history(epochs: &[(u32, u32, i64)]) -> EpochTable {
        let mut table = EpochTable::default().at(Zxid::ZERO);
        for (epoch, count, time) in epochs {
            (1..=*count).for_each(|counter| table.note(zxid(*epoch, counter), time + i64::from(counter)));
        }
        table
    }

    #[test]
    fn a_higher_zxid_hides_no_loss() {
        let before = history(&[(1, 9, 100), (2, 3, 200), (3, 4, 300)]);
        let restored = history(&[(1, 5, 100), (3, 50, 900), (4, 1, 1_000)]);
        let answer = |epoch, counter| restored.contains(before.point(zxid(epoch, counter)));
        assert_eq!(answer(1, 5), Contains::Yes);
        assert_eq!(answer(1, 6), Contains::No(zxid(1, 5)), "the end of an epoch");
        assert_eq!(answer(2, 1), Contains::No(zxid(1, 5)), "a whole epoch");
        assert_eq!(answer(3, 4), Contains::No(zxid(3, 0)), "an epoch that is used twice");
    }

    #[test]
    fn a_skip_goes_beyond_the_known_epoch_and_keeps_zxids_exact_as_doubles() {
        assert_eq!(skip_epochs(Epoch::new(5)), Epoch::new(1005));
        let after_many = (0..100_000).fold(Epoch::new(1_100_000), |epoch, _| skip_epochs(epoch));
        assert!(Zxid::new(after_many, u32::MAX).0 < 1 << 53);
        assert_eq!(skip_epochs(Epoch::MAX), Epoch::MAX);
    }

    #[test]
    fn a_table_answers_only_what_its_rows_prove() {
        let whole = history(&[(1, 9, 100), (2, 3, 200), (5, 4, 300)]);
        assert_eq!(whole.at(zxid(2, 2)), history(&[(1, 9, 100), (2, 2, 200)]));
        let stale = history(&[(1, 4, 100)]).at(zxid(5, 2));
        for unknown in [zxid(1, 9), zxid(2, 3), zxid(5, 1), zxid(6, 0)] {
            assert_eq!(stale.contains(whole.point(unknown)), Contains::Unknown, "{unknown}");
        }
        let long = history(&(1..300).map(|epoch| (epoch, 1, 0)).collect::<Vec<_>>());
        assert_eq!(
            (long.rows().len(), long.contains(whole.point(zxid(1, 9)))),
            (ROWS_MAX, Contains::Unknown)
        );
    }
}
