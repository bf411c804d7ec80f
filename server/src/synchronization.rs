//! What a learner gets from its leader, for the log and for reports.

use std::fmt;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tracing::info;
use zk_core::effect::SyncMode;

use crate::net::link::Link;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Its text is the rest of a sentence that begins with the name of the member.
#[derive(Debug)]
pub(crate) struct Synchronization {
    mode: SyncMode,
    why: &'static str,
    link: Weak<Link>,
}

impl Synchronization {
    /// Logs the synchronization now, and its progress until the caller drops the result.
    pub(crate) fn begin(
        mode: SyncMode,
        why: &'static str,
        link: &Arc<Link>,
        after_epoch: Option<i64>,
    ) -> Arc<Self> {
        let this = Arc::new(Self { mode, why, link: Arc::downgrade(link) });
        info!(%mode, state = this.to_string(), after_epoch, "synchronizing with the leader");
        let ongoing = Arc::downgrade(&this);
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(PROGRESS_INTERVAL).await;
                let Some(this) = ongoing.upgrade() else { return };
                info!(%mode, state = this.to_string(), after_epoch, "still synchronizing with the leader");
            }
        });
        this
    }
}

impl fmt::Display for Synchronization {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.mode {
            SyncMode::Diff | SyncMode::DiffFromLogs => "receives the transactions that it lacks",
            SyncMode::Trunc => "cuts its log and receives transactions",
            SyncMode::Snap => "receives a snapshot",
        };
        write!(f, "{what}, because {}", self.why)?;
        match self.link.upgrade().map_or(0, |link| link.received_bytes() >> 20) {
            0 => Ok(()),
            mib => write!(f, ": {mib} MiB so far"),
        }
    }
}
