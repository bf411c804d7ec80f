//! Watches the disk on a thread of its own: the free space, and at intervals whether the disk still holds what the
//! member relies on. A disk that hangs blocks only this thread.

use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::thread;
use std::time::{Duration, Instant};

use tracing::{error, info, warn};
use zk_core::Input;
use zk_core::input::Room;
use zk_store::{Claims, FileDisk};

use super::handle::{Message, StorageHandle};
use super::status::{SelfCheck, StorageStatus, Usage};
use crate::config::StorageConfig;
use crate::driver::handle::Handle;

/// Pause between two checks of the free space. While space is short, the pause is shorter, to notice sooner that
/// there is enough again.
const PAUSE: Duration = Duration::from_secs(5);
const PAUSE_SHORT: Duration = Duration::from_millis(200);
/// Pause between two purges while space is short.
const PURGE_PAUSE: Duration = Duration::from_secs(60);
/// How long the storage thread may take to answer which data should be on disk.
const CLAIMS_LIMIT: Duration = Duration::from_secs(30);
/// Attempts of one self-check while the data changes. After that, the next self-check tries again.
const LOOKS: usize = 3;

/// The thread's state.
pub(super) struct DiskMonitor {
    pub(super) config: StorageConfig,
    pub(super) storage: StorageHandle,
    pub(super) driver: Handle,
    pub(super) status: Arc<StorageStatus>,
}

impl DiskMonitor {
    /// Starts the thread, which ends with the process.
    pub(super) fn start(self) {
        if let Err(failure) = thread::Builder::new().name("disk-watch".to_owned()).spawn(move || self.run()) {
            error!(error = %failure, "no thread to watch the disk");
        }
    }

    fn run(self) {
        let (mut room, mut purged, mut checked) = (Room::Enough, None::<Instant>, None::<Instant>);
        loop {
            let usage = StorageStatus::usage(&self.config);
            let now = judge(&self.config, &usage, room);
            if now != room {
                room = now;
                self.announce(room, &usage);
            }
            if room != Room::Enough && purged.is_none_or(|at| at.elapsed() >= PURGE_PAUSE) {
                purged = Some(Instant::now());
                self.storage.send(Message::Purge(None));
            }
            let interval = self.config.self_check_interval;
            if interval.is_some_and(|interval| checked.is_none_or(|at| at.elapsed() >= interval))
                && let Some(faults) = self.self_check()
            {
                checked = Some(Instant::now());
                self.conclude(faults);
            }
            let calm = room == Room::Enough && checked.is_some() == interval.is_some();
            let pause = if calm { PAUSE } else { PAUSE_SHORT };
            thread::sleep(interval.map_or(pause, |interval| pause.min(interval)));
        }
    }

    fn announce(&self, room: Room, usage: &Usage) {
        let Usage { free, total, .. } = usage;
        match room {
            Room::Enough => info!(free_bytes = free, total_bytes = total, "the disk has enough space again"),
            Room::Low => {
                warn!(
                    free_bytes = free,
                    total_bytes = total,
                    "disk space is below disk.lowBytes: removing old files"
                )
            }
            Room::Critical => {
                error!(
                    free_bytes = free,
                    total_bytes = total,
                    "disk space is below disk.criticalBytes: refusing requests that add data"
                );
            }
        }
        self.status.set_room(room);
        self.driver.input(Input::Room(room));
        if room == Room::Enough {
            self.storage.send(Message::Reserve);
        }
    }

    /// The faults, or `None` if the storage thread loads the data or hangs, or the data changes too fast to be
    /// checked.
    fn self_check(&self) -> Option<Vec<String>> {
        let mut claims = self.claims()??;
        for _ in 0..LOOKS {
            let faults = claims.faults(&FileDisk);
            if faults.is_empty() {
                return Some(faults);
            }
            // The member may have replaced these files during the check.
            let now = self.claims()??;
            if now == claims {
                return Some(faults);
            }
            claims = now;
        }
        None
    }

    /// What should be on disk, or `None` if the storage thread does not answer.
    fn claims(&self) -> Option<Option<Claims>> {
        let (sender, receiver) = sync_channel(1);
        self.storage.send(Message::Claims(sender));
        receiver.recv_timeout(CLAIMS_LIMIT).ok()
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

/// Judges the free space. A state improves only when the free space is a quarter above its limit, so that the state
/// does not change with every write.
fn judge(config: &StorageConfig, usage: &Usage, before: Room) -> Room {
    if usage.total == 0 {
        // The system does not report the size.
        return Room::Enough;
    }
    let limit = |configured: Option<u64>, share: u64, most: u64| {
        configured.unwrap_or_else(|| (usage.total / share).min(most))
    };
    let within = |limit: u64, room: Room| {
        let limit = if before >= room { limit.saturating_add(limit / 4) } else { limit };
        usage.free < limit
    };
    if within(limit(config.disk_critical, CRITICAL_SHARE, CRITICAL_MOST), Room::Critical) {
        Room::Critical
    } else if within(limit(config.disk_low, LOW_SHARE, LOW_MOST), Room::Low) {
        Room::Low
    } else {
        Room::Enough
    }
}

/// The default limit for low space: a tenth of the disk, and at most 2 GiB.
const LOW_SHARE: u64 = 10;
const LOW_MOST: u64 = 2 << 30;
/// The default limit for critical space: a fortieth of the disk, and at most 256 MiB, which is several extensions of
/// the log.
const CRITICAL_SHARE: u64 = 40;
const CRITICAL_MOST: u64 = 256 << 20;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Sources, load};

    #[test]
    fn room_is_judged_by_share_or_by_setting_and_not_given_back_at_once() {
        let dir = tempfile::tempdir().expect("directory");
        let config = |extra: &str| {
            let file = dir.path().join("zoo.cfg");
            let text = format!("dataDir={}\nclientPort=1\n{extra}", dir.path().display());
            std::fs::write(&file, text).expect("write");
            load(&Sources { file: Some(file), ..Sources::default() }).expect("valid").config.storage
        };
        let judged = |config: &StorageConfig, free: u64, total: u64, before| {
            judge(config, &Usage { total, free, inodes_free: 1 }, before)
        };
        let default = config("");
        for (free, room) in [(99, Room::Low), (100, Room::Enough), (24, Room::Critical), (25, Room::Low)] {
            assert_eq!(judged(&default, free, 1000, Room::Enough), room, "{free} of 1000");
        }
        assert_eq!(judged(&default, 30, 1000, Room::Critical), Room::Critical, "just above the limit");
        assert_eq!(judged(&default, 32, 1000, Room::Critical), Room::Low);
        assert_eq!(
            judged(&default, 3 << 30, 1 << 50, Room::Enough),
            Room::Enough,
            "much is enough on any disk"
        );
        assert_eq!(judged(&default, 0, 0, Room::Enough), Room::Enough, "the system does not tell");
        let set = config("disk.lowBytes=500\ndisk.criticalBytes=300");
        assert_eq!(judged(&set, 400, 1000, Room::Enough), Room::Low);
        assert_eq!(judged(&set, 299, 1000, Room::Enough), Room::Critical);
    }
}
