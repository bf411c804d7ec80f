//! How much data the disks of an ensemble still take.
//!
//! A write commits only if a quorum logs it. A voter whose disk has filled up logs nothing, not even the deletes that would free
//! space. So a learner reports when its disk runs short, and the leader admits only the data that fits on the disks of a quorum. The
//! full disks of a minority stop no write.

use std::collections::BTreeMap;
use std::iter;

use zk_jute::ServerId;
use zk_jute::quorum::QuorumPacket;

use super::additions::{DISK_FOR_DATA, DISK_FULL};
use crate::config::QuorumVerifier;

/// What a disk still takes of the writes of clients.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct WriteSpace {
    /// It takes no write that adds data.
    pub is_full: bool,
    /// The bytes of data that writes may still carry, even if they replace as many.
    pub for_data: u64,
}

impl WriteSpace {
    pub(crate) const AMPLE: Self = Self { is_full: false, for_data: u64::MAX };

    /// Adds it to a packet for the leader.
    pub(crate) fn add_to(self, packet: QuorumPacket) -> QuorumPacket {
        let limit = Some(self.for_data).filter(|bytes| *bytes < Self::AMPLE.for_data);
        DISK_FULL.add_if(DISK_FOR_DATA.add_some(packet, limit), self.is_full)
    }

    /// A learner that reports nothing, such as a Java server, counts as having ample space.
    pub(crate) fn read(packet: &QuorumPacket) -> Self {
        let for_data = DISK_FOR_DATA.read(packet).unwrap_or(Self::AMPLE.for_data);
        Self { is_full: DISK_FULL.is_set(packet), for_data }
    }

    /// What is left after writes of so many bytes. [`Self::AMPLE`] is no number of bytes, so it does not shrink.
    pub(crate) fn after(self, bytes: u64) -> Self {
        if self == Self::AMPLE {
            self
        } else {
            Self { for_data: self.for_data.saturating_sub(bytes), ..self }
        }
    }

    /// What both disks take.
    pub(crate) fn and(self, other: Self) -> Self {
        Self { is_full: self.is_full || other.is_full, for_data: self.for_data.min(other.for_data) }
    }
}

/// A [`WriteSpace`] as a position in the leader's log, so that an append changes one counter and no report.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Limit {
    is_full: bool,
    /// The value of [`FollowerSpace::appended`] at which the space for data ends.
    ends_at: u64,
}

impl Default for Limit {
    /// No limit.
    fn default() -> Self {
        Self { is_full: false, ends_at: u64::MAX }
    }
}

/// What a leader knows of the disks of its followers.
#[derive(Debug, Default)]
pub(crate) struct FollowerSpace {
    /// The bytes of all transactions that this member has appended.
    appended: u64,
    /// Bound: the voters. One without a link is missing, because it logs nothing.
    reported: BTreeMap<ServerId, Limit>,
    /// The limit of the followers with the most space that are a quorum with the leader.
    of_quorum: Limit,
}

impl FollowerSpace {
    /// Subtracts an appended transaction from each follower's space. Followers report only once in a heartbeat, and writes can fill a
    /// disk between two reports.
    pub(crate) const fn count(&mut self, bytes: u64) {
        self.appended += bytes;
    }

    /// Takes in the report of `learner`, or its loss with `None`.
    pub(crate) fn update(
        &mut self,
        learner: ServerId,
        space: Option<WriteSpace>,
        leader: ServerId,
        quorum: &QuorumVerifier,
    ) {
        if let Some(WriteSpace { is_full, for_data }) = space {
            self.reported.insert(learner, Limit { is_full, ends_at: self.appended.saturating_add(for_data) });
        } else {
            self.reported.remove(&learner);
        }
        self.reported.retain(|sid, _| quorum.is_voter(*sid));

        let is_quorum_of = |counts: &dyn Fn(&Limit) -> bool| {
            let followers = self.reported.iter().filter(|(_, limit)| counts(limit)).map(|(sid, _)| *sid);
            quorum.is_quorum(iter::once(leader).chain(followers))
        };

        // If the linked voters are no quorum, no write commits, and disks are not the reason.
        let is_full = is_quorum_of(&|_| true) && !is_quorum_of(&|limit| !limit.is_full);
        let ends = self.reported.values().map(|limit| limit.ends_at).chain([u64::MAX]);
        let latest_end = ends.filter(|end| is_quorum_of(&|limit| limit.ends_at >= *end)).max();

        self.of_quorum = Limit { is_full, ends_at: latest_end.unwrap_or(u64::MAX) };
    }

    /// What the disks of the best quorum take, besides the leader's own.
    pub(crate) fn of_quorum(&self) -> WriteSpace {
        self.left_of(self.of_quorum)
    }

    /// What the disk of one learner takes. An observer is part of no quorum, so its report is not kept, and it counts as having ample space.
    pub(crate) fn of(&self, learner: ServerId) -> WriteSpace {
        self.reported.get(&learner).map_or(WriteSpace::AMPLE, |limit| self.left_of(*limit))
    }

    /// True if the followers with ample space are a quorum without the leader. One that runs short may be full a moment later.
    pub(crate) fn suffices_alone(&self, quorum: &QuorumVerifier) -> bool {
        let ample = self.reported.iter().filter(|(_, limit)| **limit == Limit::default());
        quorum.is_quorum(ample.map(|(sid, _)| *sid))
    }

    fn left_of(&self, limit: Limit) -> WriteSpace {
        WriteSpace { is_full: limit.is_full, for_data: limit.ends_at }.after(self.appended)
    }
}

#[cfg(test)]
mod tests {
    use std::hash::BuildHasher as _;

    use foldhash::quality::FixedState;

    use super::*;
    use crate::config::Membership;

    const LEADER: ServerId = ServerId(1);
    const OBSERVER: i64 = 9;
    const FULL_BELOW: u64 = 100;

    /// A wrong leader, which the oracle must find.
    #[derive(Clone, Copy, PartialEq, Eq, Debug)]
    enum Mutant {
        AppendsUncounted,
        LostLearnerKept,
        FullDiskIgnored,
    }

    #[test]
    fn a_write_is_admitted_exactly_if_a_majority_has_room_for_it() {
        run_model(None);
    }

    #[test]
    fn the_oracle_finds_each_mutant() {
        for mutant in [Mutant::AppendsUncounted, Mutant::LostLearnerKept, Mutant::FullDiskIgnored] {
            assert!(std::panic::catch_unwind(|| run_model(Some(mutant))).is_err(), "{mutant:?}");
        }
    }

    /// Learners come, go and report, and a leader appends what it admits. The oracle counts the disks that have room.
    fn run_model(mutant: Option<Mutant>) {
        for seed in 0..500 {
            let mut draws = 0..;
            let mut below = |bound: u64| FixedState::with_seed(seed).hash_one(draws.next()) % bound;

            let voters = 1 + below(5) as i64;
            let servers: String = (1..=voters).map(|id| format!("server.{id}=h{id}:1:2\n")).collect();
            let members = Membership::parse(&format!("{servers}server.{OBSERVER}=o:1:2:observer"));
            let quorum = QuorumVerifier::new(&members.expect("valid"));
            let learners: Vec<i64> = (2..=voters).chain([OBSERVER]).collect();

            let (mut known, mut disks) = (FollowerSpace::default(), BTreeMap::<i64, WriteSpace>::new());
            for _ in 0..100 {
                let learner = learners[below(learners.len() as u64) as usize];
                let for_data = below(400);
                let short = WriteSpace { is_full: for_data < FULL_BELOW, for_data };
                let report = [None, Some(WriteSpace::AMPLE), Some(short), Some(short)][below(4) as usize];
                let heard = match mutant {
                    Some(Mutant::LostLearnerKept) => report.or_else(|| disks.get(&learner).copied()),
                    Some(Mutant::FullDiskIgnored) => {
                        report.map(|space| WriteSpace { is_full: false, ..space })
                    }
                    _ => report,
                };
                known.update(ServerId(learner), heard, LEADER, &quorum);
                disks.remove(&learner);
                disks.extend(report.filter(|_| learner != OBSERVER).map(|space| (learner, space)));

                let ample = disks.values().filter(|disk| **disk == WriteSpace::AMPLE).count();
                assert_eq!(known.suffices_alone(&quorum), 2 * ample > voters as usize, "{seed}");

                for bytes in [1 + below(150), 1 + below(150)] {
                    let is_majority = |has_room: &dyn Fn(&WriteSpace) -> bool| {
                        2 * (1 + disks.values().filter(|disk| has_room(disk)).count()) > voters as usize
                    };
                    let can_commit = is_majority(&|_| true);
                    let is_admitted = bytes <= known.of_quorum().for_data;
                    assert_eq!(
                        is_admitted,
                        !can_commit || is_majority(&|disk| bytes <= disk.for_data),
                        "{seed}"
                    );
                    assert_eq!(
                        known.of_quorum().is_full,
                        can_commit && !is_majority(&|disk| !disk.is_full),
                        "{seed}"
                    );

                    if is_admitted {
                        known.count(if mutant == Some(Mutant::AppendsUncounted) { 0 } else { bytes });
                        disks.values_mut().for_each(|disk| *disk = disk.after(bytes));
                    }
                }
            }
        }
    }
}
