//! The settings of a [`Writer`], and the state that its two tasks share.

use std::time::Duration;

use futures::lock::Mutex as AsyncMutex;
use parking_lot::Mutex;

use super::known::WriterKnowledge;
use super::tail::CopyProgress;
use crate::archive::Archive;
use crate::retention::Retention;
use crate::schedule::Schedule;

/// The longest pause after a failure, so that work goes on within a minute after the cause is gone. `maintenance.rs` pauses
/// longer for a backup that cannot be read, and after several wrong snapshots in a row.
pub(super) const RETRY_MAX: Duration = Duration::from_secs(20);

/// What the `ZkEnsemble` resource asks for.
#[derive(Clone, Debug)]
pub struct WriterSettings {
    pub schedule: Schedule,
    pub retention: Option<Retention>,
    /// Bytes of the log after which a snapshot is due. If the last snapshot is larger, its size is the limit instead. So a large
    /// ensemble does not store all its data again for a small log.
    pub log_bytes_max: u64,
    /// A user's request for a snapshot. Each new value causes one.
    pub request: Option<String>,
    /// A user's request for a check of every backup. Each new value causes one.
    pub drill: Option<String>,
    pub pace: TaskIntervals,
}

/// How often the tasks run.
#[derive(Clone, Copy, Debug)]
pub struct TaskIntervals {
    /// The time between two copies.
    pub copy: Duration,
    /// The time between two polls for maintenance that is due.
    pub maintenance: Duration,
    /// The length of a round of verification. Each round scans all folders, and checks the newest backup and the older one
    /// whose last check is longest ago.
    pub verify: Duration,
}

impl TaskIntervals {
    #[must_use]
    pub const fn new(copy: Duration) -> Self {
        Self { copy, maintenance: Duration::from_secs(1), verify: Duration::from_secs(3600) }
    }
}

/// The kinds of work that each have a problem of their own. The status shows the problem of the first that has one.
#[derive(Clone, Copy)]
pub(super) enum WriterTask {
    Copy,
    Snapshot,
    Check,
}

/// Writes the backups of one ensemble to the store `S`, from the members `M`, by the clocks `C`.
pub struct Writer<S, M, C> {
    /// Reads and writes this ensemble's objects in the store.
    pub(super) archive: Archive<S, C>,
    pub(super) members: M,
    pub(super) settings: WriterSettings,
    /// Locked during a copy. The maintenance task copies too, and only one copy runs at a time.
    pub(super) progress: AsyncMutex<CopyProgress>,
    /// Locked while a data tree is in memory, so that there is only one: each is as large as the ensemble's data. A copy may wait
    /// for it, so its holder must never wait for `progress`.
    pub(super) tree_lock: AsyncMutex<()>,
    pub(super) known: Mutex<WriterKnowledge>,
}

/// Returns the pause after a failure. It begins at `first`, and doubles with each earlier failure, up to `longest`.
pub(super) fn backoff(earlier_failures: u32, first: Duration, longest: Duration) -> Duration {
    first.saturating_mul(2_u32.saturating_pow(earlier_failures)).min(longest)
}
