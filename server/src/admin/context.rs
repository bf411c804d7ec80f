//! The data that all reports and commands read.

use std::hash::RandomState;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use zk_core::Shared;
use zk_core::client::ClientLimits;
use zk_core::peer_status::{PeerStatus, Role};
use zk_core::tree::DataTree;
use zk_insight::JobSlot;
use zk_member_api::latency::Latency;

use super::disk_view::{DiskSample, DiskView};
use super::last_ready::LastReady;
use super::report_memory::{ReportMemory, ReportReservation};
use crate::admin_actions::ActionHandler;
use crate::clock::Clock;
use crate::config::Config;
use crate::disk::status::StorageStatus;
use crate::handle::Handle;
use crate::load::Viewers;
use crate::members::Members;
use crate::metrics::Metrics;
use crate::net::connections::Connections;
use crate::record::Record;
use crate::tls::Tls;

/// How long a report waits for the peer's status before it uses the last known one.
pub(super) const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

/// The peer's status, and whether it is fresh.
#[derive(Debug)]
pub struct StatusSample {
    pub peer_status: PeerStatus,
    /// The driver did not answer within a second, so the status may be of any age.
    pub stale: bool,
}

/// The data that all reports and commands read. One for the process.
#[derive(Debug)]
pub struct Admin {
    pub config: Arc<Config>,
    pub driver: Handle,
    /// The last known status, used when the driver does not answer in time.
    pub published: Arc<Mutex<PeerStatus>>,
    pub shared: Arc<Shared>,
    pub metrics: Arc<Metrics>,
    pub connections: Arc<Connections>,
    pub limits: Arc<ClientLimits>,
    pub storage: Arc<StorageStatus>,
    pub disk: Arc<DiskView>,
    pub members: Arc<Members>,
    pub admin_actions: Arc<ActionHandler>,
    pub clock: Clock,
    /// Random, different for each start.
    pub boot_id: String,
    /// The secret behind the session names that unauthenticated callers see.
    pub names_secret: RandomState,
    pub transfers: Transfers,
    pub last_ready: Mutex<LastReady>,
    pub(crate) record: Arc<Record>,
    pub(crate) viewers: Viewers,
    pub(crate) report_memory: ReportMemory,
    pub(crate) recent_latency: Mutex<Latency>,
    /// Held by the request that changes the shares of tenants.
    pub(crate) shares_turn: tokio::sync::Mutex<()>,
    pub(crate) job_slot: Arc<JobSlot>,
    /// The certificates of each port with TLS: `client`, `quorum`, `admin`, `metrics`.
    pub tls: Vec<(&'static str, Arc<Tls>)>,
}

impl Admin {
    /// The peer's status, fresh if the driver answers in time.
    pub async fn status_sample(&self) -> StatusSample {
        match self.driver.peer_status(STATUS_TIMEOUT).await {
            Some(peer_status) => StatusSample { peer_status, stale: false },
            None => StatusSample { peer_status: self.published.lock().clone(), stale: true },
        }
    }

    /// As [`Self::status_sample`], and reads the disk for [`Self::disk`] at the same time. Takes a second at most.
    pub(super) async fn status_with_disk(&self) -> StatusSample {
        let config = self.config.clone();
        let disk_poll = self.disk.look(move || DiskSample::read(&config.storage));
        tokio::join!(self.status_sample(), disk_poll).0
    }

    /// The certificates of the client ports, if one of them has TLS.
    pub(super) fn client_tls(&self) -> Option<&Arc<Tls>> {
        self.tls.iter().find(|(port, _)| *port == "client").map(|(_, tls)| tls)
    }

    /// Whether Java's password resumes neither a new session nor an open one.
    pub(super) fn has_secret_session_passwords(&self) -> bool {
        if self.config.live.get().session_passwords.refuse_upstream() {
            return true;
        }

        let keyring = self.shared.session_secret.read().keyring().clone();
        keyring.is_in_use() && self.tree().sessions().all(|(session, _)| keyring.protects(session))
    }

    /// See [`ReportMemory::reserve`].
    pub(super) fn reserve_for_report(&self, word: &str) -> Result<ReportReservation, String> {
        self.report_memory.reserve(word, &self.shared, self.connections.count())
    }

    /// The figures of the last periods, with the present number of clients.
    pub(super) fn latency(&self) -> Latency {
        let clients = self.connections.with_session();
        Latency { clients, ..self.recent_latency.lock().clone() }
    }

    /// A copy of the tree, which shares its nodes, so that a long report delays no write.
    pub(super) fn tree(&self) -> DataTree {
        self.shared.tree.read().clone()
    }

    /// Resets what upstream's `srst` resets.
    pub(super) fn reset_server_stats(&self) {
        self.metrics.reset_server_stats(self.config.metrics.is_some());
    }

    /// The name that upstream has for the state of this server (`getState`).
    pub fn server_state(&self, peer_status: &PeerStatus) -> &'static str {
        match peer_status.role {
            _ if peer_status.read_only => "read-only",
            Role::Leading => "leader",
            Role::Following => "follower",
            Role::Observing => "observer",
            Role::Standalone => "standalone",
            Role::Draining if self.config.ensemble.is_none() => "standalone",
            Role::Loading | Role::Looking | Role::Fenced | Role::Unusable | Role::Draining | Role::Halted => {
                "looking"
            }
        }
    }

    /// Directory of snapshots and epoch files.
    pub fn snap_dir(&self) -> PathBuf {
        files_in(&self.config.storage.data_dir)
    }

    /// Directory of transaction logs.
    pub fn log_dir(&self) -> PathBuf {
        files_in(&self.config.storage.data_log_dir)
    }
}

/// As upstream, reports show the absolute path.
fn files_in(directory: &Path) -> PathBuf {
    let files = directory.join("version-2");
    std::path::absolute(&files).unwrap_or(files)
}

/// Limits the snapshots and logs that pass through the admin port.
#[derive(Debug)]
pub struct Transfers {
    /// When the command `snapshot` was last carried out: `admin.rateLimiterIntervalInMS` must pass between two.
    pub(super) snapshot: Mutex<Option<Instant>>,
    /// The same for the command `restore`.
    pub(super) restore: Mutex<Option<Instant>>,
    /// The snapshots on their way out, each with its chunks and old versions of nodes. With the token, no rate limit bounds them.
    pub(super) downloads: Arc<Semaphore>,
    /// The segments of the log that callers have not taken yet.
    pub(super) unsent_segments: Arc<Semaphore>,
    /// Each upload may take all free memory, so it holds this lock until its tree is installed or dropped.
    pub(super) upload: tokio::sync::Mutex<()>,
}

impl Default for Transfers {
    fn default() -> Self {
        const DOWNLOADS_MAX: usize = 4;
        /// The second place is for the retry of a caller whose connection has stalled.
        const UNSENT_SEGMENTS_MAX: usize = 2;

        Self {
            snapshot: Mutex::default(),
            restore: Mutex::default(),
            downloads: Arc::new(Semaphore::new(DOWNLOADS_MAX)),
            unsent_segments: Arc::new(Semaphore::new(UNSENT_SEGMENTS_MAX)),
            upload: tokio::sync::Mutex::default(),
        }
    }
}
