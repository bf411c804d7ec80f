//! Decides in which rounds a *new voter*, which only the proposed configuration has, offers itself as leader.
//!
//! Members that have not logged the proposed configuration do not know the new voters, and cannot vote for them. If such
//! members are needed for a quorum, an old voter has to lead. But the last committed transactions may be in the logs of new
//! voters only. Then one of them has to lead.
//!
//! So old and new voters take turns: the new ones offer themselves in some rounds and not in others. The number of the round
//! decides, because all members share it. If each new voter chose for itself, one of two could be on offer at any time, and
//! the old voters would never get their turn.
//!
//! A *turn* lasts for one round, except the first turn of a member that defers: that lasts for `max_wait_ms`,
//! however many rounds begin meanwhile.

use super::vote::Round;
use crate::time::Instant;

/// The rounds in which a new voter offers itself during one election.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CandidacyTurns {
    /// How long a round may take before the next one begins, in milliseconds.
    max_wait_ms: u64,
    /// True during the first turn, if that belongs to the old voters. The member then offers itself in no round.
    defers: bool,
    /// When the present turn is over.
    ends: Instant,
}

impl CandidacyTurns {
    /// With `defers`, the member leaves the first turn to the old voters, which usually have all that was committed. The caller
    /// does not defer after an attempt that ended without serving, because the old voters may be unable to lead.
    pub const fn new(defers: bool, max_wait_ms: u64, now: Instant) -> Self {
        Self { max_wait_ms, defers, ends: now.plus_ms(max_wait_ms) }
    }

    pub(super) const fn ends(&self) -> Instant {
        self.ends
    }

    /// True if the member offers itself in `round`.
    ///
    /// The answers follow the Thue-Morse sequence, in which each comes at most twice in a row. With strict alternation, members
    /// that always skip a round would never get the other answer.
    pub(super) const fn offers(&self, round: Round) -> bool {
        !self.defers && round.to_wire().count_ones() % 2 == 1
    }

    /// Gives a new round the full time. The first turn of the old voters is not extended, or frequent rounds would make it
    /// endless.
    pub(super) const fn begin_round(&mut self, now: Instant) {
        if !self.defers {
            self.ends = now.plus_ms(self.max_wait_ms);
        }
    }

    /// Ends the present turn if its time is over, and returns true then. The caller begins the next round, which sets the next
    /// end.
    pub(super) fn end_if_due(&mut self, now: Instant) -> bool {
        if now < self.ends {
            return false;
        }

        self.defers = false;
        true
    }
}
