//! Shows other members that a long step of the core still does work.
//!
//! The core sends no heartbeat during a step. So while it reports work, the links repeat their PING once in
//! each heartbeat interval. A core that hangs reports nothing, and so its member falls silent.

use std::time::{Duration, Instant};

/// The clock is read once for so many reports.
const REPORTS_PER_POLL: u64 = 16;

#[derive(Debug)]
pub(super) struct KeepAlive {
    every: Duration,
    /// How often the present step has reported work.
    reports: u64,
    /// When the next PING is due. `None` until the step has read the clock.
    due: Option<Instant>,
}

impl KeepAlive {
    pub(super) const fn new(heartbeat_ms: u64) -> Self {
        Self { every: Duration::from_millis(heartbeat_ms), reports: 0, due: None }
    }

    /// The core has reported work. True if the links need a PING now.
    pub(super) fn working(&mut self, clock: impl FnOnce() -> Instant) -> bool {
        self.reports += 1;
        if !self.reports.is_multiple_of(REPORTS_PER_POLL) {
            return false;
        }

        let now = clock();
        let is_due = *self.due.get_or_insert(now + self.every) <= now;
        if is_due {
            self.due = Some(now + self.every);
        }
        is_due
    }

    /// Ends a step, and returns its reports.
    pub(super) const fn end_step(&mut self) -> u64 {
        self.due = None;
        std::mem::replace(&mut self.reports, 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_pings_once_in_each_heartbeat_after_its_first() {
        let (mut keep_alive, start) = (KeepAlive::new(200), Instant::now());
        let mut pings = |from: u64, ms: u64| {
            let count = (from..from + ms)
                .filter(|ms| keep_alive.working(|| start + Duration::from_millis(*ms)))
                .count();
            (count, keep_alive.end_step())
        };
        assert_eq!([pings(0, 150), pings(150, 150), pings(5_000, 1_000)], [(0, 150), (0, 150), (4, 1_000)]);
    }
}
