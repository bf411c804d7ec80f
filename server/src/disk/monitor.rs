//! Watches the disk on a thread of its own: the free space, and at intervals whether the disk still holds what the
//! member relies on. A disk that hangs blocks only this thread.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::{error, info, warn};
use zk_core::Input;
use zk_core::space::{DiskHeadroom, DiskSpace, Volume};
use zk_store::{Disk, FileDisk, footprint};

use super::handle::{Message, StorageHandle};
use super::scrub::{Scrub, check_fallback};
use super::status::{SelfCheck, StorageStatus};
use super::store_config::{store_config, volume_of};
use crate::config::{Live, StorageConfig};
use crate::handle::Handle;

/// Pause between two checks of the free space, unless the log is extended. While space is short, the pause is shorter,
/// to notice sooner that there is enough again.
const PAUSE: Duration = Duration::from_secs(5);
const PAUSE_SHORT: Duration = Duration::from_millis(200);
/// The least pause: with a small `preAllocSize`, nearly every write extends the log.
const PAUSE_LEAST: Duration = Duration::from_millis(20);
/// Pause between two purges for space while no write is at risk. It can be long, because each snapshot starts a purge too.
const PURGE_PAUSE: Duration = Duration::from_secs(60);
/// Pause between two purges below `disk.lowBytes`, where writes may be refused until one succeeds. A purge that has removed nothing
/// can succeed a moment later, because what it may remove depends on the size of the tree and on the free space.
const PURGE_PAUSE_SHORT: Duration = Duration::from_secs(2);
/// Attempts of one self-check while the data changes. After that, the next self-check tries again.
const CHECK_ATTEMPTS: usize = 3;

/// The thread's state. The storage thread shares it.
pub(super) struct DiskMonitor {
    config: StorageConfig,
    live: Live,
    storage: StorageHandle,
    driver: Handle,
    status: Arc<StorageStatus>,
    thread: OnceLock<Thread>,
    /// Held from a measurement to its report, so that the core gets the newest one last.
    reporting: Mutex<()>,
    tight: AtomicBool,
    /// Files were written anew since the last self-check began.
    repaired: AtomicBool,
    scrub: Scrub,
}

impl DiskMonitor {
    pub(super) fn new(
        config: StorageConfig,
        live: Live,
        storage: StorageHandle,
        driver: Handle,
        status: Arc<StorageStatus>,
    ) -> Arc<Self> {
        let (thread, reporting, tight, repaired, scrub) = Default::default();
        Arc::new(Self { config, live, storage, driver, status, thread, reporting, tight, repaired, scrub })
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

    /// [`DiskSpace::is_tight`] of the last report.
    pub(super) fn is_tight(&self) -> bool {
        self.tight.load(Ordering::Relaxed)
    }

    pub(super) fn measure(&self) -> DiskSpace {
        let volume = |dir: &Path| match FileDisk.usage(&volume_of(dir)) {
            Ok(usage) if usage.total > 0 => Volume { total: usage.total, free: usage.free },
            _ => Volume::UNKNOWN,
        };
        let files = footprint(&FileDisk, &store_config(&self.config));
        DiskSpace {
            logs: volume(&self.config.data_log_dir),
            snapshots: volume(&self.config.data_dir),
            log_bytes: files.logs,
            snapshot_bytes: files.snapshots,
            newest_snapshot_bytes: files.newest_snapshot,
            snapshot_count: files.snapshot_count,
            low: self.config.disk_low,
            critical: self.config.disk_critical,
            retain: self.live.get().snap_retain_count as u64,
            damaged_periods: self.scrub.damaged_periods(),
        }
    }

    /// Measures the space, and tells the core.
    pub(super) fn report(&self) -> DiskSpace {
        let _guard = self.reporting.lock();
        let (space, before) = (self.measure(), self.status.headroom());
        self.tight.store(space.is_tight(), Ordering::Relaxed);
        self.driver.input(Input::Space(Box::new(space)));
        let headroom = space.headroom(before);
        if headroom != before {
            self.announce(headroom, &space);
        }
        space
    }

    fn run(&self) {
        let (mut purged, mut checked) = (None::<Instant>, None::<Instant>);
        let mut fallback = zk_store::Fallback::default();
        loop {
            let wants_purge = self.report().wants_purge();
            let has_headroom = self.status.headroom() == DiskHeadroom::Enough;
            let purge_pause = if has_headroom { PURGE_PAUSE } else { PURGE_PAUSE_SHORT };
            if !wants_purge {
                purged = None;
            } else if purged.is_none_or(|at| at.elapsed() >= purge_pause) {
                purged = Some(Instant::now());
                self.storage.send(Message::MakeRoom);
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
            let calm =
                self.status.headroom() == DiskHeadroom::Enough && checked.is_some() == interval.is_some();
            let pause = if calm { PAUSE } else { PAUSE_SHORT };
            thread::sleep(PAUSE_LEAST);
            thread::park_timeout(interval.map_or(pause, |interval| pause.min(interval)));
        }
    }

    fn announce(&self, headroom: DiskHeadroom, space: &DiskSpace) {
        let logs_alone = DiskSpace { snapshots: Volume::UNKNOWN, ..*space };
        let Volume { free, total } =
            if logs_alone.headroom(DiskHeadroom::Enough) == headroom { space.logs } else { space.snapshots };
        match headroom {
            DiskHeadroom::Enough => {
                info!(free_bytes = free, total_bytes = total, "the disk has enough space again")
            }
            DiskHeadroom::Low => {
                warn!(
                    free_bytes = free,
                    total_bytes = total,
                    "disk space is below disk.lowBytes: removing old files"
                )
            }
            DiskHeadroom::Critical => {
                error!(
                    free_bytes = free,
                    total_bytes = total,
                    "disk space is below disk.criticalBytes: writes that add data fail if they need this member"
                );
            }
        }
        self.status.set_headroom(headroom);
        self.driver.input(Input::Headroom(headroom));
        if headroom == DiskHeadroom::Enough {
            self.storage.send(Message::Reserve);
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
