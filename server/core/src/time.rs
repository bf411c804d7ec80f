//! Time as the core sees it: given, never read.

use std::time::Duration;

/// A point on the caller's monotonic clock, in nanoseconds from an arbitrary start.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Instant(pub u64);

impl Instant {
    /// The instant `ms` milliseconds later; saturates.
    pub const fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms.saturating_mul(1_000_000)))
    }

    /// Whole milliseconds since `earlier`, 0 if it is later.
    pub const fn ms_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0) / 1_000_000
    }

    /// Time left until `self`, zero if it has passed.
    pub const fn until(self, now: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(now.0))
    }
}

/// A clock that stops while the process does not run. All time limits of a peer use it, so a pause of the process or of
/// the machine ends no session and no role.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AwakeClock {
    /// The caller's time at the last input.
    last: Instant,
    /// Nanoseconds that did not count.
    stood_still: u64,
}

impl AwakeClock {
    pub(crate) const fn new(now: Instant) -> Self {
        Self { last: now, stood_still: 0 }
    }

    /// Converts the caller's time of an input. Of the time since the last input, at most `gap_max_ms` counts.
    pub(crate) fn advance(&mut self, now: Instant, gap_max_ms: u64) -> Instant {
        self.stood_still += now.0.saturating_sub(self.last.plus_ms(gap_max_ms).0);
        self.last = self.last.max(now);
        Instant(self.last.0 - self.stood_still)
    }

    /// The caller's time at the last input. Leases use it, because other members go on during a pause.
    pub(crate) const fn real_now(&self) -> Instant {
        self.last
    }

    /// The caller's time at which this clock will show `at`, if the process runs until then.
    pub(crate) const fn real(&self, at: Instant) -> Instant {
        Instant(at.0.saturating_add(self.stood_still))
    }
}

/// Both clocks at the moment of an input.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Now {
    /// Drives every timer and session deadline.
    pub mono: Instant,
    /// Milliseconds since 1970; only ever written into transactions and never compared.
    pub wall_ms: i64,
}
