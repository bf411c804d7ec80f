//! Pauses between the attempts at something that keeps failing.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};

/// After this many doublings, a pause of a millisecond is longer than a month.
const DOUBLINGS_MAX: u32 = 32;

/// Pauses that double from `first` to `longest`.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    pub first: Duration,
    pub longest: Duration,
}

impl Backoff {
    /// The pause after a failure that follows `earlier` failures in a row.
    pub fn pause(self, earlier: u32) -> Duration {
        let pauses = ExponentialBuilder::new().with_min_delay(self.first).with_max_delay(self.longest);
        pauses.without_max_times().build().nth(earlier.min(DOUBLINGS_MAX) as usize).unwrap_or(self.longest)
    }
}
