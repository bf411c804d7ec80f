//! How much data the disks of an ensemble still take.
//!
//! A write commits only if a quorum logs it. A voter whose disk has filled up logs nothing, not even the deletes that would free
//! space. So a learner reports how much data its disk allows, and when it runs short, and the leader admits only the data that fits on the disks of a quorum. The
//! full disks of a minority stop no write.

use std::collections::BTreeMap;
use std::iter;

use zk_jute::ServerId;
use zk_jute::quorum::QuorumPacket;

use super::additions::{DISK_DATA_MAX, DISK_FOR_DATA, DISK_FULL};
use crate::config::QuorumVerifier;

/// What a disk still takes of the writes of clients.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct WriteSpace {
    /// It takes no write that adds data.
    pub is_full: bool,
    /// The bytes of data that writes may still carry, even if they replace as many.
    pub for_data: u64,
    /// See [`crate::space::DiskSpace::data_max`].
    pub data_max: u64,
}

impl Default for WriteSpace {
    fn default() -> Self {
        Self::AMPLE
    }
}

impl WriteSpace {
    pub(crate) const AMPLE: Self = Self { is_full: false, for_data: u64::MAX, data_max: u64::MAX };

    /// Adds it to a packet for the leader.
    pub(crate) fn add_to(self, packet: QuorumPacket) -> QuorumPacket {
        let limit = |bytes: u64| Some(bytes).filter(|bytes| *bytes < u64::MAX);
        let packet = DISK_DATA_MAX
            .add_some(DISK_FOR_DATA.add_some(packet, limit(self.for_data)), limit(self.data_max));
        DISK_FULL.add_if(packet, self.is_full)
    }

    /// A learner that reports nothing, such as a Java server, counts as having ample space.
    pub(crate) fn read(packet: &QuorumPacket) -> Self {
        Self {
            is_full: DISK_FULL.is_set(packet),
            for_data: DISK_FOR_DATA.read(packet).unwrap_or(u64::MAX),
            data_max: DISK_DATA_MAX.read(packet).unwrap_or(u64::MAX),
        }
    }

    const fn is_short(self) -> bool {
        self.is_full || self.for_data < u64::MAX
    }

    /// What is left after writes of so many bytes. Space that is not short is no number of bytes, so it does not shrink.
    pub(crate) const fn after(self, bytes: u64) -> Self {
        if self.is_short() { Self { for_data: self.for_data.saturating_sub(bytes), ..self } } else { self }
    }

    /// What both disks take.
    pub(crate) fn and(self, other: Self) -> Self {
        Self {
            is_full: self.is_full || other.is_full,
            for_data: self.for_data.min(other.for_data),
            data_max: self.data_max.min(other.data_max),
        }
    }
}

/// What a leader knows of the disks of its followers.
#[derive(Debug, Default)]
pub(crate) struct FollowerSpace {
    /// The bytes of all transactions that this member has appended. The spaces below count from its first one, so that an append
    /// changes this counter and no report.
    appended: u64,
    /// Bound: the voters. One without a link is missing, because it logs nothing.
    reported: BTreeMap<ServerId, WriteSpace>,
    /// The limit of the followers with the most space that are a quorum with the leader.
    of_quorum: WriteSpace,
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
        if let Some(space) = space {
            self.reported.insert(
                learner,
                WriteSpace { for_data: self.appended.saturating_add(space.for_data), ..space },
            );
        } else {
            self.reported.remove(&learner);
        }
        self.reported.retain(|sid, _| quorum.is_voter(*sid));

        let is_quorum_of = |counts: &dyn Fn(&WriteSpace) -> bool| {
            let followers = self.reported.iter().filter(|(_, limit)| counts(limit)).map(|(sid, _)| *sid);
            quorum.is_quorum(iter::once(leader).chain(followers))
        };

        // If the linked voters are no quorum, no write commits, and disks are not the reason.
        let is_full = is_quorum_of(&|_| true) && !is_quorum_of(&|limit| !limit.is_full);
        let best = |bytes: fn(&WriteSpace) -> u64| {
            let reported = self.reported.values().map(bytes).chain([u64::MAX]);
            reported.filter(|least| is_quorum_of(&|limit| bytes(limit) >= *least)).max().unwrap_or(u64::MAX)
        };
        self.of_quorum =
            WriteSpace { is_full, for_data: best(|it| it.for_data), data_max: best(|it| it.data_max) };
    }

    /// What the disks of the best quorum take, besides the leader's own.
    pub(crate) const fn of_quorum(&self) -> WriteSpace {
        self.of_quorum.after(self.appended)
    }

    /// What the disk of one learner takes. An observer is part of no quorum, so its report is not kept, and it counts as having ample space.
    pub(crate) fn of(&self, learner: ServerId) -> WriteSpace {
        self.reported.get(&learner).map_or(WriteSpace::AMPLE, |limit| limit.after(self.appended))
    }

    /// True if the followers with ample space are a quorum without the leader. One that runs short may be full a moment later.
    pub(crate) fn suffices_alone(&self, quorum: &QuorumVerifier) -> bool {
        let ample = self.reported.iter().filter(|(_, limit)| !limit.is_short());
        quorum.is_quorum(ample.map(|(sid, _)| *sid))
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
                let short = WriteSpace { is_full: for_data < FULL_BELOW, for_data, data_max: below(400) };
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
                        bytes <= known.of_quorum().data_max,
                        !can_commit || is_majority(&|disk| bytes <= disk.data_max),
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
