//! Decides which client connections run on the [loop](crate::driver). Only those with a `LoopPermit` do.
//!
//! That saves each write two changes of thread, but only a client that waits for each write gains from it.
//! The loop also sends the heartbeats, so the permits are few, and a connection gives its permit up before
//! long work. If the loop fills a whole core, some connections go back to the other cores.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use zk_core::time::Instant;

use crate::clock::processor_time;

const PERMITS_MOST: usize = 128;
/// Connections on the loop measure it, so some always stay.
const PERMITS_LEAST: usize = 4;
/// Percent of a core. Above the first share, the loop loses a quarter of its permits. Below the second, it
/// gains some.
const BUSY_PERCENT: u128 = 92;
const SPARE_PERCENT: u128 = 80;
/// A connection is judged by its requests in this time, so it moves at most twice in it.
const WINDOW_MS: u64 = 100;
/// The writes in one window that earn a permit, and the reads for each write that still allow that. Twice as
/// many end the permit.
const WRITES_LEAST: u64 = 4;
const READS_MOST: u64 = 4;
/// The writes that a connection may hand over at once, on average, to earn a permit. Twice as many end the
/// permit.
const BATCH_MOST: u64 = 2;
/// A connection gives its permit up at its first time slice after this time without a write. A ping causes
/// such a slice.
const IDLE_MS: u64 = 1_000;
/// Requests on the fast path can take long too, such as reads under an ACL with thousands of entries.
const LONG_TIME_SLICE_MS: u64 = 5;

#[derive(Debug)]
struct PermitBudget {
    taken: usize,
    most: usize,
    /// The last measurement: its time, and the processor time of the loop.
    measured: (Instant, Duration),
}

impl PermitBudget {
    /// Adapts the number of permits to the load of the loop, at most once in a window.
    fn measure(&mut self, now: Instant, processor_time: impl FnOnce() -> Duration) {
        if now.ms_since(self.measured.0) < WINDOW_MS {
            return;
        }

        let (then, before) = std::mem::replace(&mut self.measured, (now, processor_time()));
        let percent = 100 * self.measured.1.saturating_sub(before).as_nanos() / now.until(then).as_nanos();
        if percent > BUSY_PERCENT {
            self.most = (self.taken.min(self.most) * 3 / 4).max(PERMITS_LEAST);
        } else if percent < SPARE_PERCENT {
            self.most = (self.most + 2 * PERMITS_LEAST).min(PERMITS_MOST);
        }
    }
}

/// The right of one connection to run on the loop. It is free again when this is dropped.
pub(super) struct LoopPermit(Arc<Mutex<PermitBudget>>);

impl LoopPermit {
    /// True if the loop has too many connections. Call this only on the loop.
    pub(super) fn is_one_too_many(&self, now: Instant) -> bool {
        let mut budget = self.0.lock();
        budget.measure(now, processor_time);
        budget.taken > budget.most
    }
}

impl Drop for LoopPermit {
    fn drop(&mut self) {
        self.0.lock().taken -= 1;
    }
}

#[derive(Debug)]
pub struct LoopPermits {
    budget: Arc<Mutex<PermitBudget>>,
    the_loop: Handle,
    others: Handle,
}

impl LoopPermits {
    /// `others` has the threads for all connections without a permit.
    pub fn new(the_loop: Handle, others: Handle) -> Self {
        let budget = PermitBudget { taken: 0, most: PERMITS_MOST, measured: (Instant(0), Duration::ZERO) };
        Self { budget: Arc::new(budget.into()), the_loop, others }
    }

    pub(super) fn take(&self) -> Option<LoopPermit> {
        let mut budget = self.budget.lock();
        if budget.taken >= budget.most {
            return None;
        }
        budget.taken += 1;
        Some(LoopPermit(self.budget.clone()))
    }

    pub(super) const fn runtime(&self, permit: Option<&LoopPermit>) -> &Handle {
        if permit.is_some() { &self.the_loop } else { &self.others }
    }
}

/// What one connection has done in the present window.
#[derive(Debug)]
pub(super) struct ConnectionActivity {
    since: Instant,
    requests: u64,
    writes: u64,
    batches: u64,
    had_long_work: bool,
    /// The end of the last window with a write.
    last_write: Instant,
}

impl ConnectionActivity {
    pub(super) const fn new(now: Instant) -> Self {
        Self { since: now, requests: 0, writes: 0, batches: 0, had_long_work: false, last_write: now }
    }

    pub(super) const fn received(&mut self, requests: u64) {
        self.requests += requests;
    }

    pub(super) const fn wrote(&mut self, writes: usize) {
        self.writes += writes as u64;
        self.batches += 1;
    }

    pub(super) const fn note_long_work(&mut self) {
        self.had_long_work = true;
    }

    /// Whether the connection should have a permit after its time slice from `began` until `now`.
    pub(super) fn wants_permit(&mut self, began: Instant, now: Instant, is_on_loop: bool) -> bool {
        self.had_long_work |= now.ms_since(began) >= LONG_TIME_SLICE_MS;
        let window_ms = now.ms_since(self.since);
        if window_ms < WINDOW_MS {
            return is_on_loop && !self.had_long_work;
        }

        let Self { requests, writes, batches, had_long_work, last_write, .. } =
            std::mem::replace(self, Self::new(now));
        if writes == 0 {
            self.last_write = last_write;
        }

        // It takes more to earn a permit than to keep one, so that a connection near a limit does not move
        // back and forth.
        let reads = requests.saturating_sub(writes);
        let writes_enough = if is_on_loop {
            reads <= 2 * READS_MOST * (writes + 1) && now.ms_since(self.last_write) < IDLE_MS
        } else {
            reads <= READS_MOST * writes && writes >= WRITES_LEAST * (window_ms / WINDOW_MS)
        };
        let batch_most = if is_on_loop { 2 * BATCH_MOST } else { BATCH_MOST };
        let waits_for_each_write = writes <= batches * batch_most;
        writes_enough && waits_for_each_write && !had_long_work
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a connection has a permit after each of these time slices: its end and its length in
    /// milliseconds, its writes and its reads.
    fn on_loop<const N: usize>(time_slices: [(u64, u64, usize, u64); N]) -> [bool; N] {
        let (mut activity, mut is_on_loop) = (ConnectionActivity::new(Instant(0)), false);
        time_slices.map(|(end, took, writes, reads)| {
            (0..writes).for_each(|_| activity.wrote(1));
            activity.received(writes as u64 + reads);
            is_on_loop =
                activity.wants_permit(Instant(0).plus_ms(end - took), Instant(0).plus_ms(end), is_on_loop);
            is_on_loop
        })
    }

    #[test]
    fn only_frequent_writes_with_few_reads_earn_a_permit() {
        assert_eq!(on_loop([(99, 0, 50, 0), (100, 0, 0, 0)]), [false, true]);
        assert_eq!(on_loop([(100, 0, 3, 0), (200, 0, 4, 17), (1_200, 0, 39, 0)]), [false; 3]);
        assert_eq!(on_loop([(100, 0, 4, 16)]), [true]);
    }

    #[test]
    fn a_connection_that_only_reads_or_pings_gives_its_permit_up() {
        assert_eq!(on_loop([(100, 0, 4, 0), (200, 0, 4, 40), (300, 0, 4, 41)]), [true, true, false]);
        assert_eq!(on_loop([(100, 0, 4, 0), (1_099, 0, 0, 1), (1_200, 0, 0, 1)]), [true, true, false]);
    }

    #[test]
    fn a_client_that_pipelines_its_writes_has_no_permit() {
        let wants_permit = |batch, is_on_loop| {
            let mut activity = ConnectionActivity::new(Instant(0));
            (0..10).for_each(|_| activity.wrote(batch));
            let now = Instant(0).plus_ms(WINDOW_MS);
            activity.wants_permit(now, now, is_on_loop)
        };
        assert_eq!(
            [(2, false), (3, false), (4, true), (5, true)]
                .map(|(batch, is_on_loop)| wants_permit(batch, is_on_loop)),
            [true, false, true, false]
        );
    }

    #[test]
    fn a_loop_that_fills_a_core_loses_permits_until_it_has_time_again() {
        let mut budget =
            PermitBudget { taken: 8, most: PERMITS_MOST, measured: (Instant(0), Duration::ZERO) };
        let most = [80, 93, 100, 100, 92, 79].map(|percent| {
            let (then, before) = budget.measured;
            budget.measure(then.plus_ms(100), || before + Duration::from_millis(percent));
            budget.most
        });
        assert_eq!(most, [PERMITS_MOST, 6, 4, 4, 4, 12]);
    }

    #[test]
    fn a_long_time_slice_ends_the_permit_at_once_and_for_the_whole_window() {
        let time_slices = [(100, 0, 4, 0), (110, 4, 4, 0), (120, 5, 4, 0), (200, 0, 4, 0), (300, 0, 4, 0)];
        assert_eq!(on_loop(time_slices), [true, true, false, false, true]);
    }
}
