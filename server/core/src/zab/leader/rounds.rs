//! The rounds of a leader's PINGs, and the answers that wait for them.
//!
//! A *round* is one PING to each serving learner. It is *open* until a quorum has answered it, and *confirmed* from then on. A
//! confirmed round proves that this member still led when it sent the round.
//!
//! A deposed leader does not know the writes of its successor. So the answer to a `sync`, and the answer that a session has
//! expired, wait for that proof. The learners' answers also report the sessions that they have heard from,
//! and the leader expires a session only after a round that it sent at or after the session's deadline is
//! confirmed.

use std::collections::VecDeque;

use zk_jute::{SessionId, Zxid};

use crate::input::LinkId;
use crate::time::Instant;

/// The rounds of PINGs. Their numbers begin with 1.
#[derive(Debug, Default)]
pub(super) struct PingRounds {
    /// The last round that a quorum has answered.
    confirmed: usize,
    /// When that round was sent.
    confirmed_sent_at: Instant,
    /// The later rounds. Bound: the heartbeats of `initLimit`, after which a leader without a quorum has left.
    open: VecDeque<OpenRound>,
    /// The last round for which an answer has waited.
    wanted: usize,
    /// True if the last round allowed the followers to replace a silent leader before `syncLimit`. The leader then leaves as
    /// quickly if it hears no quorum.
    pub(super) hurried: bool,
    /// This member has read its links all the time since then. It stops reading while it is far behind, and a learner's silence
    /// during that time says nothing.
    pub(super) listening_since: Instant,
    /// When the leader next checks that a quorum is connected.
    pub(super) next_check: Instant,
    /// When a PING next has the fingerprint of the leader's tree, so that the learners compare theirs even without writes.
    pub(super) next_report: Instant,
}

/// When a round was sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpenRound {
    /// By the clock of the core, which stops while the process does not run.
    pub(super) sent_at: Instant,
    /// By the caller's clock. The leases count from it, because other members go on meanwhile.
    pub(super) sent_at_real: Instant,
}

impl PingRounds {
    pub(super) fn begin(&mut self, round: OpenRound) {
        self.open.push_back(round);
    }

    /// Records that a quorum has answered the oldest open round, and returns that round.
    pub(super) fn confirm_oldest(&mut self) -> Option<OpenRound> {
        let round = self.open.pop_front()?;
        self.confirmed += 1;
        self.confirmed_sent_at = round.sent_at;
        Some(round)
    }

    pub(super) fn has_open(&self) -> bool {
        !self.open.is_empty()
    }

    pub(super) const fn confirmed(&self) -> usize {
        self.confirmed
    }

    /// Until when a quorum has reported its sessions.
    pub(super) const fn heard_until(&self) -> Instant {
        self.confirmed_sent_at
    }

    pub(super) fn last_sent(&self) -> usize {
        self.confirmed + self.open.len()
    }

    /// Returns the next round, and notes that an answer waits for it.
    pub(super) fn want_next(&mut self) -> usize {
        self.wanted = self.last_sent() + 1;
        self.wanted
    }

    pub(super) fn is_next_wanted(&self) -> bool {
        self.wanted > self.last_sent()
    }

    /// True if no round was sent at or after `at`.
    pub(super) fn none_sent_since(&self, at: Instant) -> bool {
        self.open.back().map_or(self.confirmed_sent_at, |round| round.sent_at) < at
    }
}

/// An answer that waits behind a [`Barrier`]. `Here` goes to a client of this member, and `At` to the learner of a link.
#[derive(Clone, Copy, Debug)]
pub(super) enum DeferredAnswer {
    SyncHere(SessionId),
    SyncAt(LinkId),
    ExpiredHere(SessionId),
    ExpiredAt(LinkId, SessionId),
    /// A client has resumed its session at a learner. Unlike ZooKeeper, this leader logs a transaction for that, whose commit
    /// proves that it still leads. So the answer waits for no round. It tells the learner that transaction's zxid.
    ResumedAt(LinkId, SessionId),
}

impl DeferredAnswer {
    pub(super) const fn is_sync(self) -> bool {
        matches!(self, Self::SyncHere(_) | Self::SyncAt(_))
    }
}

/// An answer that waits for the commit of `after`, and for the proof that this member still leads.
#[derive(Debug)]
pub(super) struct Barrier {
    /// The last proposal when the question came, so that the answer follows all earlier writes.
    pub after: Zxid,
    /// The round whose confirmation gives the proof. A quorum that logs a later proposal than `after` gives it too. If the
    /// answer needs no round, this is a number that counts as confirmed from the start.
    pub round: usize,
    pub answer: DeferredAnswer,
}
