//! Writes the backups of one ensemble.
//!
//! A writer runs two tasks, so that slow work does not delay the log. A copy waits only for another copy, or if it needs a data
//! tree while another one is in memory (`tree_lock`).
//!
//! - The copy task appends new transactions to the head at intervals. Each such run is a copy (`copy`).
//!   Between two copies, the task collects transactions in memory (`listen`).
//! - The maintenance task deletes expired backups, begins new ones (`draft`), and verifies them (`maintenance`).
//!
//! A writer needs no state but the store. It may be stopped at any moment, and several may run at once.

mod copy;
mod draft;
mod known;
mod listen;
mod maintenance;
mod past;
mod source;
mod state;
mod status;
mod tail;

use std::time::Duration;

use futures::lock::Mutex as AsyncMutex;
use parking_lot::Mutex;
use tracing::warn;

use self::copy::CopyOutcome;
pub use self::known::WriterStatus;
use self::maintenance::Maintenance;
pub use self::past::LogEntry;
use self::state::{RETRY_MAX, WriterTask, backoff};
pub use self::state::{TaskIntervals, Writer, WriterSettings};
use crate::archive::Archive;
use crate::listing::BackupListing;
use crate::ports::{BackupError, Clock, Members, Store};

impl<S: Store, M: Members, C: Clock> Writer<S, M, C> {
    pub fn new(archive: Archive<S, C>, members: M, settings: WriterSettings) -> Self {
        Self {
            archive,
            members,
            settings,
            progress: AsyncMutex::default(),
            tree_lock: AsyncMutex::default(),
            known: Mutex::default(),
        }
    }

    /// Runs the copy task. Never returns.
    pub async fn run_copies(&self) {
        let mut failures = 0_u32;
        loop {
            let next_copy = self.elapsed() + self.settings.pace.copy;
            if self.copy().await.is_ok() {
                failures = 0;
                self.listen(next_copy).await;
            } else {
                self.archive.clock.sleep(backoff(failures, Duration::from_secs(1), RETRY_MAX)).await;
                failures = failures.saturating_add(1);
            }
        }
    }

    /// Runs the maintenance task. Never returns.
    pub async fn run_maintenance(&self) {
        let mut maintenance = Maintenance::default();
        loop {
            let may_have_more = self.maintain(&mut maintenance).await;
            if !may_have_more {
                self.archive.clock.sleep(self.settings.pace.maintenance).await;
            }
        }
    }

    /// Stores the transactions that this writer has in memory, and those that members still give.
    /// The agent calls it when it is told to stop.
    ///
    /// # Errors
    /// Some may not be in the store.
    pub async fn last_copy(&self) -> Result<(), BackupError> {
        match self.copy().await? {
            CopyOutcome::CaughtUp(..) => Ok(()),
            // There is no head that the transactions could continue.
            CopyOutcome::Ended(why) => {
                Err(BackupError::Broken(why.unwrap_or_else(|| "there is no backup yet".to_owned())))
            }
        }
    }

    /// Returns the backups, as this writer has last seen them. None before it has read the store.
    pub fn listing(&self) -> Option<BackupListing> {
        if !self.known.lock().has_scanned {
            return None;
        }
        Some(self.archive.listing(&self.archive.catalog()))
    }

    /// Reads the monotonic clock.
    fn elapsed(&self) -> Duration {
        self.archive.clock.elapsed()
    }

    /// Records the result of `task` for the status. It logs a fault only once while that stays the same.
    fn record_result(&self, task: WriterTask, fault: Option<&BackupError>) {
        let before = std::mem::replace(&mut self.known.lock().problems[task as usize], fault.cloned());
        if fault != before.as_ref()
            && let Some(fault) = fault
        {
            warn!(error = fault.to_string(), "backup failed");
        }
    }
}
