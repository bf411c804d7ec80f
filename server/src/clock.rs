//! The clocks of the process. The core reads no clock: its callers pass it the time.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use jiff::Timestamp;
use jiff::tz::TimeZone;
use rustix::time::{ClockId, clock_gettime};
use zk_core::time::Now;

/// A monotonic clock that starts with the process, and the wall clock.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Instant,
}

impl Clock {
    /// A clock that starts now.
    pub fn start() -> Self {
        Self { start: Instant::now() }
    }

    /// The present time of both clocks.
    pub fn now(&self) -> Now {
        Now { mono: self.mono(), wall_ms: wall_ms() }
    }

    pub fn mono(&self) -> zk_core::time::Instant {
        zk_core::time::Instant(u64::try_from(self.start.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    /// The wall clock's time at `then`, milliseconds since 1970.
    pub fn wall_at(&self, then: zk_core::time::Instant) -> i64 {
        let Now { mono, wall_ms } = self.now();
        let ms = |nanos: u64| i64::try_from(nanos / 1_000_000).unwrap_or(i64::MAX);
        wall_ms.saturating_add(ms(then.0)).saturating_sub(ms(mono.0))
    }

    /// Milliseconds since the process started.
    pub fn uptime_ms(&self) -> u64 {
        millis(self.start.elapsed())
    }
}

/// The processor time that this thread has used.
pub(crate) fn processor_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

/// Whole milliseconds.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// Milliseconds since 1970 as Java's `Date` prints them, in this machine's zone.
pub fn java_date(wall_ms: i64) -> String {
    let Ok(time) = Timestamp::from_millisecond(wall_ms) else { return format!("{wall_ms} ms since 1970") };
    time.to_zoned_datetime(TimeZone::system()).strftime("%a %b %d %H:%M:%S %Z %Y").to_string()
}

/// Milliseconds since 1970.
pub fn wall_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}
