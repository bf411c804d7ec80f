//! The name of a history, and the members with which it has served.
//!
//! Zxids cannot tell two histories apart: staging and production both have a transaction 1/5. So a history gets a random id when it
//! begins. Members that go on although others may have more begin a [`Branch`], with an id of its own.

use std::collections::{BTreeMap, BTreeSet};

use crate::{ServerId, Zxid};

/// A record keeps its first branch and the newest ones, so many in all. Two records that have lost their common branch count as
/// siblings, between which no member chooses lightly.
const BRANCHES_MAX: usize = 16;

/// Each attempt to serve under yet another list adds a set of voters. The oldest goes beyond this number.
const VOTER_SETS_MAX: usize = 8;

/// The part of a history from its beginning or from a *decision* on. A decision lets members go on although others may have more:
/// `trust`, `recover`, `initialize`, a restore, or a list of members that leaves a quorum out. PostgreSQL calls this a timeline.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Branch {
    pub id: u64,
    /// The last transaction that it shares with the branch before it.
    pub left_at: Zxid,
}

/// The voters of one list of members, and which of them are a quorum (upstream `QuorumMaj`, `QuorumHierarchical`).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct VoterSet {
    /// The weight and the group of each voter. Without groups, all have the weight 1 in group 0.
    pub voters: BTreeMap<ServerId, (u32, u32)>,
}

impl VoterSet {
    pub fn majority_of(voters: impl IntoIterator<Item = ServerId>) -> Self {
        Self { voters: voters.into_iter().map(|id| (id, (1, 0))).collect() }
    }

    /// The voters that count for a quorum.
    pub fn weighted(&self) -> impl Iterator<Item = ServerId> {
        self.voters.iter().filter(|(_, (weight, _))| *weight > 0).map(|(id, _)| *id)
    }

    pub fn is_majority(&self) -> bool {
        self.voters.values().all(|voter| *voter == (1, 0))
    }

    /// False if no two sets of voters without a common one can each meet every quorum, as two halves do.
    pub fn may_tie(&self) -> bool {
        !self.is_majority() || self.voters.len().is_multiple_of(2)
    }

    /// True if each quorum has one of `members`.
    pub fn meets_every_quorum(&self, members: &[ServerId]) -> bool {
        let others: Vec<ServerId> = self.voters.keys().copied().filter(|id| !members.contains(id)).collect();
        !self.is_quorum(&others)
    }

    /// True if `members` have more than half of the weight in more than half of the groups that have any weight.
    #[inline]
    pub fn is_quorum(&self, members: &[ServerId]) -> bool {
        let present = self.voters.iter().filter(|(id, _)| members.contains(id)).map(|(_, voter)| voter);
        if self.is_majority() {
            return present.count() * 2 > self.voters.len();
        }

        let total = weight_by_group(self.voters.values());
        let have = weight_by_group(present);
        let groups = total.values().filter(|weight| **weight > 0).count();
        let won = have.iter().filter(|(group, weight)| **weight * 2 > total[*group]).count();
        won * 2 > groups
    }
}

fn weight_by_group<'a>(voters: impl Iterator<Item = &'a (u32, u32)>) -> BTreeMap<u32, u64> {
    let mut groups = BTreeMap::new();
    for (weight, group) in voters {
        *groups.entry(*group).or_insert(0) += u64::from(*weight);
    }
    groups
}

/// Where a member has served, as checksums of what its `zoo.cfg` said. An empty set is unknown, and fits any other.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Place {
    /// The addresses of the members.
    pub addresses: BTreeSet<u32>,
    /// The values of `ensemble.id`.
    pub ensemble_ids: BTreeSet<u32>,
}

impl Place {
    pub fn is_same_ensemble(&self, other: &Self) -> bool {
        overlap(&self.ensemble_ids, &other.ensemble_ids)
    }

    /// One common address is enough, because hosts are replaced one at a time.
    pub fn fits(&self, other: &Self) -> bool {
        self.is_same_ensemble(other) && overlap(&self.addresses, &other.addresses)
    }
}

fn overlap(one: &BTreeSet<u32>, other: &BTreeSet<u32>) -> bool {
    one.is_empty() || other.is_empty() || !one.is_disjoint(other)
}

/// What a member has stored about the history in its files.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HistoryRecord {
    /// The *name* of the history: its first branch, and those that followed. The files of a Java server have none.
    pub branches: Vec<Branch>,
    /// The member has not seen the newest branch serve.
    pub is_pending: bool,
    /// The voters whose quorums may have committed last. The last set is that of the member's last leader. The earlier ones stay
    /// until a leader has served without them. A server that has only run standalone has none.
    pub voter_sets: Vec<VoterSet>,
    pub place: Place,
}

impl HistoryRecord {
    /// The name of a history that ends at `last`. A leader may fail before it serves, and its branch then decides nothing.
    pub fn name(&self, last: Zxid) -> &[Branch] {
        match self.branches.split_last() {
            Some((newest, earlier)) if self.is_pending && last <= newest.left_at => earlier,
            _ => &self.branches,
        }
    }

    /// Begins a branch after the transaction `last`. That also names a history which has no name yet.
    pub fn branch(&mut self, id: u64, last: Zxid) {
        self.branches.truncate(self.name(last).len());
        if self.branches.len() >= BRANCHES_MAX {
            self.branches.remove(1);
        }
        self.branches.push(Branch { id, left_at: last });
        self.is_pending = true;
    }

    /// A leader with these voters begins an epoch.
    pub fn add_voters(&mut self, voters: VoterSet) {
        self.voter_sets.retain(|earlier| *earlier != voters);
        self.voter_sets.drain(..self.voter_sets.len().saturating_sub(VOTER_SETS_MAX - 1));
        self.voter_sets.push(voters);
    }

    /// That leader serves, so no quorum of an earlier set can commit on this branch any more.
    pub fn serves(&mut self) {
        self.voter_sets.drain(..self.voter_sets.len().saturating_sub(1));
        self.is_pending = false;
    }

    /// The form in the file `lineage`, in votes and in packets. Each list follows its length: the branches with id and zxid; 1 if the
    /// newest is pending; the sets of voters, each a list of id, weight and group; the addresses; and the ids of the ensemble.
    pub fn to_numbers(&self) -> Vec<i64> {
        let mut numbers = vec![self.branches.len() as i64];
        numbers.extend(self.branches.iter().flat_map(|branch| [branch.id.cast_signed(), branch.left_at.0]));
        numbers.extend([i64::from(self.is_pending), self.voter_sets.len() as i64]);

        for VoterSet { voters } in &self.voter_sets {
            numbers.push(voters.len() as i64);
            numbers.extend(
                voters.iter().flat_map(|(id, (weight, group))| [id.0, (*weight).into(), (*group).into()]),
            );
        }
        for checksums in [&self.place.addresses, &self.place.ensemble_ids] {
            numbers.push(checksums.len() as i64);
            numbers.extend(checksums.iter().copied().map(i64::from));
        }
        numbers
    }

    /// Reads what [`Self::to_numbers`] has written, and leaves the numbers after it.
    pub fn from_numbers<I: Iterator<Item = i64>>(numbers: &mut I) -> Option<Self> {
        let small = |numbers: &mut I| u32::try_from(numbers.next()?).ok();
        let branch = |numbers: &mut I| {
            Some(Branch { id: numbers.next()?.cast_unsigned(), left_at: Zxid(numbers.next()?) })
        };
        let voter = |numbers: &mut I| Some((ServerId(numbers.next()?), (small(numbers)?, small(numbers)?)));

        let record = Self {
            branches: list(numbers, branch)?,
            is_pending: numbers.next()? == 1,
            voter_sets: list(numbers, |numbers| Some(VoterSet { voters: list(numbers, voter)? }))?,
            place: Place { addresses: list(numbers, small)?, ensemble_ids: list(numbers, small)? },
        };
        (record.branches.len() <= BRANCHES_MAX && record.voter_sets.len() <= VOTER_SETS_MAX).then_some(record)
    }
}

/// Reads a length, and so many items. A length beyond the input fails at its end.
fn list<I: Iterator<Item = i64>, T, C: FromIterator<T>>(
    numbers: &mut I,
    item: impl Fn(&mut I) -> Option<T>,
) -> Option<C> {
    (0..numbers.next()?).map(|_| item(numbers)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(branches: &[Branch]) -> Vec<u64> {
        branches.iter().map(|branch| branch.id).collect()
    }

    #[test]
    fn a_branch_counts_once_it_has_served_or_has_a_transaction() {
        let mut record = HistoryRecord::default();
        record.branch(1, Zxid::ZERO);
        record.serves();
        record.branch(2, Zxid(5));
        assert_eq!((ids(record.name(Zxid(5))), ids(record.name(Zxid(6)))), (vec![1], vec![1, 2]));

        record.branch(3, Zxid(5));
        record.serves();
        assert_eq!(ids(record.name(Zxid(5))), [1, 3]);
    }

    #[test]
    fn a_long_name_keeps_its_first_branch() {
        let mut record = HistoryRecord::default();
        (1..100).for_each(|id| record.branch(id, Zxid(id.cast_signed())));
        assert_eq!(ids(&record.branches), [1].into_iter().chain(85..100).collect::<Vec<_>>());
    }

    /// Files and members of other releases depend on these numbers.
    #[test]
    fn a_record_keeps_its_form_and_no_part_of_it_reads() {
        let record = HistoryRecord {
            branches: vec![Branch { id: u64::MAX, left_at: Zxid(4) }],
            is_pending: true,
            voter_sets: vec![VoterSet { voters: [(ServerId(7), (2, 3))].into() }],
            place: Place { addresses: [8, 9].into(), ensemble_ids: [].into() },
        };
        let numbers = [1, -1, 4, 1, 1, 1, 7, 2, 3, 2, 8, 9, 0];
        assert_eq!(record.to_numbers(), numbers);
        assert_eq!(HistoryRecord::from_numbers(&mut numbers.into_iter()), Some(record));

        for length in 0..numbers.len() {
            assert_eq!(HistoryRecord::from_numbers(&mut numbers.into_iter().take(length)), None);
        }
        assert_eq!(HistoryRecord::from_numbers(&mut [i64::MAX, 1, 2].into_iter()), None);
    }
}
