//! Decides whether writes have stayed slow for a minute. No I/O.

use zk_member_api::latency::SLOW_MS;

const PERIODS_OF_A_MINUTE: u32 = 6;
/// So many periods in a row may have no write, which says nothing about the latency.
const QUIET_MAX: u32 = 2;

/// The periods since the last one in which writes were fast.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SlowRun {
    /// From its first slow period to its last.
    periods: u32,
    /// Those without a write after that.
    quiet: u32,
}

impl SlowRun {
    /// Takes in the median latency of the next period.
    pub(super) fn add(&mut self, write_ms: Option<u64>) {
        *self = match write_ms {
            Some(SLOW_MS..) => Self { periods: self.periods.saturating_add(self.quiet + 1), quiet: 0 },
            None if self.has_begun() && self.quiet < QUIET_MAX => Self { quiet: self.quiet + 1, ..*self },
            _ => Self::default(),
        };
    }

    pub(super) const fn has_begun(self) -> bool {
        self.periods > 0
    }

    pub(super) const fn has_lasted(self) -> bool {
        self.periods >= PERIODS_OF_A_MINUTE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each sequence of ten periods that are slow (`S`), fast (`f`) or quiet (`-`).
    #[test]
    fn writes_are_slow_after_a_minute_without_a_fast_period_or_a_long_silence() {
        for number in 0..3_u32.pow(10) {
            let periods: String =
                (0..10).map(|place| ['S', 'f', '-'][(number / 3_u32.pow(place) % 3) as usize]).collect();
            let mut run = SlowRun::default();
            for period in periods.chars() {
                run.add((period != '-').then_some(if period == 'S' { SLOW_MS } else { SLOW_MS - 1 }));
            }

            let unbroken =
                periods.rsplit('f').next().and_then(|rest| rest.rsplit("---").next()).unwrap_or_default();
            assert_eq!(run.has_lasted(), unbroken.trim_matches('-').len() >= 6, "{periods}");
        }
    }
}
