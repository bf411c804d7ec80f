//! The oracles: one file for each property, checked at the events that could break it.
//!
//! They see what goes into and out of a [`zk_core::Peer`] (disk operations, packets, votes, replies) and never its
//! state, so that a fault of the core cannot hide itself.
//!
//! The world and the scenarios import this folder. It imports neither.

pub mod acks;
pub mod busy;
pub mod committed;
pub mod epochs;
pub mod fences;
pub mod keeper;
pub mod leadership;
pub mod ledger;
pub mod members;
pub mod memory;
pub mod model;
pub mod replies;
pub mod sessions;
pub(crate) mod space;
pub mod streams;
pub mod trees;
mod violation;
pub mod watches;

use std::collections::BTreeSet;

use zk_core::config::Membership;
use zk_core::input::LinkId;
use zk_core::peer_status::PeerStatus;
use zk_jute::damage::LogPosition;
use zk_jute::election::Notification;
use zk_jute::quorum::QuorumPacket;
use zk_jute::{Epoch, SessionId, Zxid};

use self::acks::Acks;
use self::committed::Committed;
use self::epochs::Epochs;
use self::fences::Fences;
use self::leadership::Leadership;
use self::ledger::{Entry, Ledgers};
use self::members::Members;
use self::model::Model;
use self::replies::Replies;
use self::sessions::Sessions;
use self::streams::Streams;
use self::trees::Trees;
pub use self::violation::Violation;
use self::watches::Watches;
use crate::clock::Nanos;

/// Which process of which member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Process {
    pub node: i64,
    pub boot: u64,
}

/// All oracles and the first violation.
#[derive(Debug, Default)]
pub struct Oracles {
    pub ledgers: Ledgers,
    pub committed: Committed,
    pub model: Model,
    pub leadership: Leadership,
    pub epochs: Epochs,
    pub fences: Fences,
    pub acks: Acks,
    pub busy: busy::Busy,
    pub streams: Streams,
    pub trees: Trees,
    pub replies: Replies,
    pub sessions: Sessions,
    pub watches: Watches,
    pub members: Members,
    /// The members whose tree a scenario has changed in memory. They serve it until they notice.
    pub damaged: BTreeSet<i64>,
    /// These oracles know one history. They are off while [`crate::admin`] replaces it.
    pub are_off: bool,
    violation: Option<Violation>,
}

impl Oracles {
    /// Oracles for an ensemble that begins with these voters.
    pub fn new(voters: Vec<i64>) -> Self {
        Self { committed: Committed::new(voters), ..Self::default() }
    }

    /// Turns the oracles on again, and takes the state that all `members` serve as given.
    pub fn begin_anew(&mut self, members: &[i64], leader: &PeerStatus, sessions: BTreeSet<SessionId>) {
        let voters =
            leader.members.as_ref().map_or(vec![1], |members| members.voters().map(|id| id.0).collect());
        for id in members {
            self.ledgers.entry(*id).or_default().install(leader.zxid_logged, Vec::new());
            self.epochs.given(*id, leader.current_epoch);
        }

        self.committed = Committed::after(leader.zxid_logged, voters);
        self.model = Model::with_sessions(sessions);
        self.leadership = Leadership::default();
        self.trees = Trees::default();
        self.replies = Replies::default();
        self.sessions = Sessions::default();
        self.members = Members::default();
        self.are_off = false;
    }

    /// The first violation, if any.
    pub const fn violation(&self) -> Option<&Violation> {
        self.violation.as_ref()
    }

    /// Keeps only the first violation, because later ones may follow from it.
    pub fn check(&mut self, result: Result<(), Violation>) {
        if let Err(violation) = result
            && self.violation.is_none()
            && (!self.are_off || violation.oracle == "StepBound")
        {
            self.violation = Some(violation);
        }
    }

    /// An established leader hands a transaction of its own epoch to its storage.
    pub fn proposed(&mut self, node: i64, entry: &Entry, standalone: bool, now: Nanos) {
        self.sessions.proposed(entry, now);
        // A standalone server has no epochs. If a crash loses a transaction before its fsync, the server uses the zxid
        // again.
        let result = self.committed.proposed(node, entry);
        if !standalone {
            self.check(result);
        }
    }

    /// An append reached the disk's cache.
    pub fn appended(&mut self, node: i64, entry: Entry) {
        let result = self.ledgers.entry(node).or_default().append(entry);
        self.check(result);
    }

    /// `node`'s tree is at `to` with `digest`, after it was at `from`. `None`: the tree may be wrong, and no client sees it.
    pub fn applied(&mut self, node: i64, from: Zxid, to: Zxid, digest: Option<i64>) {
        let digest = digest.filter(|_| !self.damaged.contains(&node));
        let result = self
            .committed
            .applied(node, from, to, &self.ledgers)
            .and_then(|()| digest.map_or(Ok(()), |digest| self.trees.at(node, to, digest)))
            .and_then(|()| self.model.catch_up(self.committed.history()));
        self.check(result);
    }

    /// `node` begins to serve as a leader.
    pub fn established(&mut self, process: Process, epoch: Epoch) {
        let ledger = self.ledgers.entry(process.node).or_default();
        let result = self.leadership.established(process.node, process.boot, epoch, ledger, &self.committed);
        self.check(result);
    }

    /// A configuration came into force at `node`.
    pub fn configured(&mut self, node: i64, members: &Membership) {
        let result = self.members.configured(node, members);
        self.check(result);
    }

    /// A packet leaves a member.
    pub fn sent(&mut self, process: Process, link: LinkId, packet: &QuorumPacket, peer_status: &PeerStatus) {
        let ledger = self.ledgers.entry(process.node).or_default();
        let mut result = self.acks.sent(process.node, process.boot, link, packet, ledger);
        if packet.kind == zk_jute::quorum::PacketType::AckEpoch {
            result = result.and(Acks::epoch_acknowledged(process.node, peer_status.accepted_epoch, ledger));
        }
        let said = self.fences.takes_part(process.node, "sends a packet");
        self.check(result.and(said));
    }

    /// A packet reaches a member.
    pub fn received(&mut self, process: Process, link: LinkId, packet: &QuorumPacket) {
        self.acks.received(process.node, process.boot, link, packet);
        let result = self.streams.received(process.node, process.boot, link, packet);
        self.check(result);
    }

    /// A member has stopped in order.
    pub fn stopped(&mut self, node: i64, last_acked: Option<LogPosition>) {
        let Some(named) = last_acked else { return };
        let result = Acks::stopped(node, named, self.ledgers.entry(node).or_default());
        self.check(result);
    }

    /// A vote leaves a member. `vouched_for`: an operator allowed it to vote without a history.
    pub fn voted(&mut self, node: i64, vote: &Notification, vouched_for: bool) {
        let ledger = self.ledgers.entry(node).or_default();
        let emptied = self.committed.lost.contains_key(&node) && !vouched_for;
        let result = Acks::voted(node, vote, ledger, emptied);
        // A question is no vote: its round is over before it is sent.
        let question = vote.zxid == Zxid::NONE && vote.election_epoch == 0;
        let fenced = if question { Ok(()) } else { self.fences.takes_part(node, "votes") };
        self.check(result.and(fenced));
    }

    /// `node` begins to serve clients.
    pub fn serves(&mut self, node: i64) {
        self.check(self.fences.takes_part(node, "serves"));
    }

    /// Checks the durable epochs of `node`.
    pub fn epochs_on_disk(&mut self, node: i64, accepted: Option<Epoch>, current: Option<Epoch>) {
        let ledger = self.ledgers.entry(node).or_default();
        ledger.accepted = accepted.unwrap_or_default();
        ledger.current = current.unwrap_or_default();
        let result = self.epochs.on_disk(node, accepted, current, ledger);
        self.check(result);
    }

    /// A client got an answer.
    pub fn answered(&mut self, answer: &replies::Answer<'_>) -> Result<(), Violation> {
        self.replies.answered(answer, &self.model)?;
        let zxid = Zxid(answer.header.zxid);
        if matches!(
            answer.request,
            zk_jute::request::Request::SetWatches { .. } | zk_jute::request::Request::SetWatches2 { .. }
        ) {
            self.watches.set_again(answer.session, zxid, &self.model);
        }
        self.watches.saw(answer.session, zxid, &self.model)?;
        keeper::check_write(answer, &self.model)?;
        for part in keeper::reads(answer)? {
            replies::check_read(&part, zxid, &self.model)?;
            keeper::check_list(&part, &self.model)?;
            self.watches.read(&part, zxid);
        }
        Ok(())
    }

    /// The process is gone.
    pub fn process_gone(&mut self, process: Process) {
        self.acks.process_gone(process.node, process.boot);
        self.streams.process_gone(process.node, process.boot);
    }

    /// An operator emptied the member's directory: nothing that it had is expected to be durable any more.
    pub fn wiped(&mut self, node: i64) {
        if let Some(ledger) = self.ledgers.remove(&node) {
            self.committed.lost.insert(node, ledger);
        }
        self.epochs.forget(node);
        self.members.forget(node);
    }

    /// The member has quarantined its data: its log is gone, its epochs still hold.
    pub fn quarantined(&mut self, node: i64) {
        let ledger = self.ledgers.entry(node).or_default();
        let old = std::mem::replace(ledger, ledger.emptied());
        if old.last() != Zxid::ZERO {
            self.committed.lost.insert(node, old);
        }
    }

    /// A member has taken its files back, so it must have all that they had. Its epochs stay.
    pub fn take_back(&mut self, node: i64) {
        if let (Some(ledger), Some(old)) = (self.ledgers.get_mut(&node), self.committed.lost.get(&node)) {
            let epochs = (ledger.accepted, ledger.current);
            ledger.clone_from(old);
            (ledger.accepted, ledger.current) = epochs;
        }
    }
}
