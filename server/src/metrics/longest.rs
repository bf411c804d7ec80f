//! The longest of some times, over the last one to two minutes.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

const MINUTE_MS: u64 = 60_000;

/// Only one thread records. The maximum since the start would hide each later step.
#[derive(Debug, Default)]
pub struct Longest {
    minute: AtomicU64,
    /// Microseconds, in that minute and in the one before it.
    present: AtomicU64,
    before: AtomicU64,
}

impl Longest {
    pub fn record(&self, micros: u64, uptime_ms: u64) {
        if self.minute.load(Relaxed) != uptime_ms / MINUTE_MS {
            self.minute.store(uptime_ms / MINUTE_MS, Relaxed);
            self.before.store(self.present.swap(0, Relaxed), Relaxed);
        }
        if micros > self.present.load(Relaxed) {
            self.present.store(micros, Relaxed);
        }
    }

    pub fn seconds(&self) -> f64 {
        self.present.load(Relaxed).max(self.before.load(Relaxed)) as f64 / 1e6
    }

    pub fn reset(&self) {
        [&self.present, &self.before].into_iter().for_each(|micros| micros.store(0, Relaxed));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_counts_in_its_minute_and_in_the_next() {
        let longest = Longest::default();
        let after = |micros, uptime_ms| {
            longest.record(micros, uptime_ms);
            longest.seconds()
        };
        assert_eq!([after(500_000, 59_000), after(1, 119_000), after(250_000, 120_000)], [0.5, 0.5, 0.25]);
    }
}
