//! Reads how long a CPU limit has held this process back, from `cpu.stat` of its cgroups.

use std::fs::read_to_string;
use std::time::Duration;

use crate::cgroup;

/// The counters of one cgroup. The kernel grants its CPU time in periods, as a rule of 100 ms.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Throttling {
    periods: u64,
    throttled_periods: u64,
    time: Duration,
}

impl Throttling {
    /// Those of the cgroup above this process that has been throttled longest. The process may have moved since the last call.
    pub(super) fn read() -> Self {
        let directories = cgroup::directories("cpu", |path| read_to_string(path).ok());
        let texts = directories.iter().filter_map(|dir| read_to_string(dir.join("cpu.stat")).ok());
        texts.map(|text| Self::parse(&text)).max_by_key(|throttling| throttling.time).unwrap_or_default()
    }

    fn parse(text: &str) -> Self {
        let field = |name: &str| {
            let value =
                text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
            value.unwrap_or(0)
        };
        Self {
            periods: field("nr_periods"),
            throttled_periods: field("nr_throttled"),
            // The first name is that of the second version of cgroups.
            time: Duration::from_micros(field("throttled_usec"))
                + Duration::from_nanos(field("throttled_time")),
        }
    }

    /// Each of the two shares alone overstates it: the time adds up all CPUs, and a period counts if it lost one moment.
    pub(super) fn percent_since(self, earlier: Self, span: Duration) -> u64 {
        let of_time = self.time.saturating_sub(earlier.time).as_millis() * 100 / span.as_millis().max(1);
        let periods = self.periods.saturating_sub(earlier.periods).max(1);
        let of_periods =
            self.throttled_periods.saturating_sub(earlier.throttled_periods).saturating_mul(100) / periods;
        u64::try_from(of_time).map_or(of_periods, |of_time| of_time.min(of_periods))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lower_share_counts_in_both_versions_of_cgroups() {
        let percent =
            |text| Throttling::parse(text).percent_since(Throttling::default(), Duration::from_secs(10));

        assert_eq!(percent("usage_usec 5\nnr_periods 100\nnr_throttled 90\nthrottled_usec 7000000\n"), 70);
        assert_eq!(percent("nr_periods 100\nnr_throttled 5\nthrottled_time 9000000000\n"), 5);
        assert_eq!(percent("usage_usec 5\n"), 0);
    }
}
