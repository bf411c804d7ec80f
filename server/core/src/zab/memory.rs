//! What the tree and the watches take of the budget, and what that leaves to the buffers and to new data.
//!
//! A learner tells its leader how much data it has room for, because each voter must hold the whole tree. The figure
//! travels as an identity of FOLLOWERINFO and PING. Java servers and earlier releases neither read nor send it.

use std::collections::BTreeMap;

use zk_jute::ServerId;
use zk_jute::quorum::QuorumPacket;
use zk_jute::records::Id;

use super::QuorumVerifier;
use crate::backlog::Backlog;
use crate::config::MemoryBudget;
use crate::mutants::mutant;
use crate::tree::DataTree;
use crate::watch::WatchManager;

const SCHEME: &str = "memory";
/// More does not help a learner or a client that is this far behind.
const LAG_MAX: usize = 256 << 20;
const BACKLOG_MAX: usize = 512 << 20;
/// Transactions in flight take a tenth of the room for data. With less than this, a small member would be slow.
const IN_FLIGHT_LEAST: usize = 4 << 20;
/// A parsed transaction takes up to so many times its bytes in the log.
const PARSED: usize = 6;

#[derive(Debug)]
pub(crate) struct Memory {
    budget: MemoryBudget,
    /// The counted bytes of the tree, and the most that this member has room for.
    data: usize,
    room: usize,
    /// The same room of other voters, also of those that are down. Bound: the voters.
    reported: BTreeMap<ServerId, usize>,
    /// The least of `reported`.
    smallest: usize,
    /// [`DataTree::outdated_bytes`] now, and when the last snapshot began.
    outdated: usize,
    outdated_before: usize,
    /// The counted bytes of the tree that the last snapshot took. It cannot hold more.
    image: usize,
}

impl Memory {
    pub(crate) fn new(budget: MemoryBudget) -> Self {
        let (room, reported) = (budget.data, BTreeMap::new());
        Self {
            budget,
            data: 0,
            room,
            reported,
            smallest: usize::MAX,
            outdated: 0,
            outdated_before: 0,
            image: 0,
        }
    }

    /// Counts again, and sets the limits of the watches and of the backlog.
    pub(crate) fn count(&mut self, tree: &DataTree, watches: &mut WatchManager, backlog: &Backlog) {
        (self.data, self.outdated) = (tree.footprint(), tree.outdated_bytes());
        self.room = self.budget.data_beside(watches.footprint());
        watches.set_limit(self.budget.watches_beside(self.data));
        backlog.set_limit((self.budget.backlog + self.spare()).min(BACKLOG_MAX));
    }

    /// Adds the room of this member to a packet for its leader.
    pub(crate) fn reporting(&self, packet: QuorumPacket) -> QuorumPacket {
        let room = Id { scheme: SCHEME.into(), id: self.room.to_string().into() };
        QuorumPacket { auth_info: Some(vec![room]), ..packet }
    }

    /// Reads the room of a learner from its FOLLOWERINFO or PING.
    pub(crate) fn heard(&mut self, from: ServerId, packet: &QuorumPacket, quorum: &QuorumVerifier) {
        let told = packet.auth_info.iter().flatten().find(|id| &*id.scheme == SCHEME);
        match told.and_then(|id| id.id.parse().ok()).filter(|_| !mutant!("guard_of_leader_only")) {
            Some(room) => self.reported.insert(from, room),
            None => self.reported.remove(&from),
        };
        self.keep_voters(quorum);
    }

    /// Forgets the room of members that do not vote.
    pub(crate) fn keep_voters(&mut self, quorum: &QuorumVerifier) {
        self.reported.retain(|sid, _| quorum.is_voter(*sid));
        self.smallest = self.reported.values().copied().min().unwrap_or(usize::MAX);
    }

    /// The most data that this member has room for.
    pub(crate) const fn room(&self) -> usize {
        self.room
    }

    /// The most data that every voter has room for, as far as this member has heard.
    pub(crate) fn room_of_all(&self) -> usize {
        self.room.min(self.smallest)
    }

    /// The weight of the transactions that a leader may have proposed and not applied.
    pub(crate) fn proposed_max(&self) -> usize {
        (self.room_of_all() / 10).max(IN_FLIGHT_LEAST)
    }

    /// The weight of the transactions that may wait for the disk. A learner needs half of their weight.
    pub(crate) fn unlogged_max(&self) -> usize {
        (self.room / 5).max(2 * IN_FLIGHT_LEAST)
    }

    /// Bytes of committed transactions that may wait for a learner.
    pub(crate) fn lag_max(&self) -> usize {
        (self.budget.lag + self.spare()).min(LAG_MAX)
    }

    /// Bytes that may be read from the logs for a learner. Both members hold all of them at once.
    pub(crate) fn history_max(&self) -> usize {
        ((self.budget.lag + MemoryBudget::spare(self.room_of_all(), self.data)) / PARSED).min(LAG_MAX)
    }

    pub(crate) const fn snapshot_began(&mut self) {
        self.outdated_before = self.outdated;
        self.image = self.data;
    }

    /// True if a snapshot that is still being written holds all the old nodes that it may.
    pub(crate) fn is_image_full(&self) -> bool {
        self.outdated.saturating_sub(self.outdated_before).min(self.image) >= self.budget.image + self.spare()
    }

    const fn spare(&self) -> usize {
        MemoryBudget::spare(self.room, self.data)
    }
}
