//! Watches the disk on a thread of its own: the free space, and at intervals whether the disk still holds what the
//! member relies on. A disk that hangs blocks only this thread.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::{error, info};
use zk_core::space::{DiskHeadroom, DiskSpace};
use zk_core::{Input, Shared};
use zk_executor::goal_for_data;
use zk_store::FileDisk;

use super::handle::{Message, StorageHandle};
use super::scrub::{Scrub, check_fallback};
use super::status::{SelfCheck, StorageStatus};
use super::store_config::store_config;
use crate::config::{Live, StorageConfig};
use crate::handle::Handle;

/// Pause between two checks of the free space, unless the log is extended. While space is short, the pause is shorter,
/// to notice sooner that there is enough again.
const PAUSE: Duration = Duration::from_secs(5);
const PAUSE_SHORT: Duration = Duration::from_millis(200);
/// The least pause: with a small `preAllocSize`, nearly every write extends the log.
const PAUSE_LEAST: Duration = Duration::from_millis(20);
/// Attempts of one self-check while the data changes. After that, the next self-check tries again.
const CHECK_ATTEMPTS: usize = 3;

/// The thread's state. The storage thread shares it.
pub(super) struct DiskMonitor {
    config: StorageConfig,
    live: Live,
    shared: Arc<Shared>,
    storage: StorageHandle,
    driver: Handle,
    status: Arc<StorageStatus>,
    thread: OnceLock<Thread>,
    /// Held from a measurement to its report, so that the core gets the newest one last.
    reporting: Mutex<()>,
    tight: AtomicBool,
    /// The queue of the storage thread has a [`Message::MakeRoom`], and needs no second one.
    asks_for_room: AtomicBool,
    is_purging: AtomicBool,
    /// Files were written anew since the last self-check began.
    repaired: AtomicBool,
    scrub: Scrub,
}

impl DiskMonitor {
    pub(super) fn new(
        config: StorageConfig,
        live: Live,
        shared: Arc<Shared>,
        storage: StorageHandle,
        driver: Handle,
        status: Arc<StorageStatus>,
    ) -> Arc<Self> {
        let (thread, reporting, tight, asks_for_room, is_purging, repaired, scrub) = Default::default();
        Arc::new(Self {
            config,
            live,
            shared,
            storage,
            driver,
            status,
            thread,
            reporting,
            tight,
            asks_for_room,
            is_purging,
            repaired,
            scrub,
        })
    }

    /// Starts this thread and that of the scrub. They end with the process.
    pub(super) fn start(self: &Arc<Self>) {
        let monitor = Arc::clone(self);
        match thread::Builder::new().name("disk-watch".to_owned()).spawn(move || monitor.run()) {
            Ok(started) => drop(self.thread.set(started.thread().clone())),
            Err(failure) => error!(error = %failure, "no thread to watch the disk"),
        }
        let (monitor, Some(interval)) = (Arc::clone(self), self.config.self_check_interval) else { return };
        let scrub =
            move || monitor.scrub.run(interval, &monitor.storage, &monitor.status, || monitor.check_again());
        if let Err(failure) = thread::Builder::new().name("scrub".to_owned()).spawn(scrub) {
            error!(error = %failure, "no thread for the scrub");
        }
    }

    /// Makes the thread measure now.
    pub(super) fn wake(&self) {
        self.thread.get().into_iter().for_each(Thread::unpark);
    }

    /// The member has written files anew. If the last self-check failed, the next one runs now: the operator must not
    /// repair a fault that is gone.
    pub(super) fn check_again(&self) {
        self.repaired.store(true, Ordering::Relaxed);
        self.wake();
    }

    /// True if writes may soon have to wait for a snapshot, by the last report.
    pub(super) fn is_tight(&self) -> bool {
        self.tight.load(Ordering::Relaxed)
    }

    pub(super) fn has_made_room(&self) {
        self.asks_for_room.store(false, Ordering::Relaxed);
    }

    pub(super) fn set_purging(&self, is_purging: bool) {
        self.is_purging.store(is_purging, Ordering::Relaxed);
    }

    pub(super) fn measure(&self) -> DiskSpace {
        DiskSpace {
            is_purging: self.is_purging.load(Ordering::Relaxed),
            low: self.config.disk_low,
            critical: self.config.disk_critical,
            retain: self.live.get().snap_retain_count as u64,
            damaged_periods: self.scrub.damaged_periods(),
            ..zk_executor::measure(&FileDisk, &store_config(&self.config))
        }
    }

    /// Measures the space, tells the core, and asks for a purge if it is short. Returns true if the headroom is enough.
    pub(super) fn report(&self) -> bool {
        let _guard = self.reporting.lock();
        let space = self.measure();
        self.driver.input(Input::Space(Box::new(space)));

        let data_bytes = self.shared.snapshot_bytes().unwrap_or(space.newest_snapshot_bytes);
        let wants_purge = !goal_for_data(&space, data_bytes).is_reached();
        self.tight.store(wants_purge || space.has_little_for_logs(), Ordering::Relaxed);
        if wants_purge && !self.asks_for_room.swap(true, Ordering::Relaxed) {
            self.storage.send(Message::MakeRoom);
        }
        space.judge(data_bytes, None).headroom() == DiskHeadroom::Enough
    }

    fn run(&self) {
        let (mut has_headroom, mut checked) = (true, None::<Instant>);
        let mut fallback = zk_store::Fallback::default();
        loop {
            let had_headroom = std::mem::replace(&mut has_headroom, self.report());
            if has_headroom && !had_headroom {
                self.storage.send(Message::Reserve);
            }

            let interval = self.config.self_check_interval;
            if self.repaired.swap(false, Ordering::Relaxed)
                && self.status.self_check().is_some_and(|check| !check.faults.is_empty())
            {
                checked = None;
            }
            if interval.is_some_and(|interval| checked.is_none_or(|at| at.elapsed() >= interval))
                && let Some(faults) = self.self_check()
            {
                checked = Some(Instant::now());
                self.conclude(faults);
                fallback = check_fallback(fallback, &self.storage, &self.status);
            }
            let calm = has_headroom && had_headroom && checked.is_some() == interval.is_some();
            let pause = if calm { PAUSE } else { PAUSE_SHORT };
            thread::sleep(PAUSE_LEAST);
            thread::park_timeout(interval.map_or(pause, |interval| pause.min(interval)));
        }
    }

    /// The faults, or `None` if the storage thread loads the data or hangs, or the data changes too fast to be
    /// checked.
    fn self_check(&self) -> Option<Vec<String>> {
        let mut expected = self.storage.claims()?;
        for _ in 0..CHECK_ATTEMPTS {
            let mut faults = expected.faults(&FileDisk);
            faults.extend(self.scrub.fault(&expected));
            if faults.is_empty() {
                return Some(faults);
            }
            // The member may have replaced these files during the check.
            let now = self.storage.claims()?;
            if now == expected || self.scrub.fault(&now).is_some() {
                return Some(faults);
            }
            expected = now;
        }
        None
    }

    /// Publishes the result. Logs it only if it differs from the last one.
    fn conclude(&self, faults: Vec<String>) {
        let mut last = self.status.self_check.lock();
        let before = last.as_ref().map_or(&[][..], |check| &check.faults);
        if before != faults {
            match &faults[..] {
                [] => info!("self-check: the disk holds all data again"),
                faults => error!(faults = faults.join("; "), "self-check failed"),
            }
        }
        *last = Some(SelfCheck { at: Instant::now(), faults });
    }
}
