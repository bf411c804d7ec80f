//! The validated configuration: plain values with units, no strings left to parse.

use std::path::PathBuf;
use std::time::Duration;

use zk_core::config::{ClientPorts, HostPort, Membership, PeerConfig, ServerLine};
use zk_jute::ServerId;
use zk_store::{Compression, FileDisk, MemberFiles};

use super::home::Home;
use super::metrics::MetricsConfig;
use super::pauses::PauseConfig;
use super::reloadable::Live;
use super::sasl::SaslConfig;
use super::throttle::ThrottleConfig;
use super::tls::Protection;
use super::written_list::{Overruled, WrittenList};

/// The configuration of one server.
#[derive(Clone, Debug)]
pub struct Config {
    /// Path of `zoo.cfg`, if there was one.
    pub file: Option<PathBuf>,
    /// `myid`. For a standalone server without that file it is 1, as in the session ids of upstream.
    pub my_id: ServerId,
    /// The members at the start. Present with more than one voter, or with `standaloneEnabled=false`.
    pub ensemble: Option<Membership>,
    /// The line of this member among them, or the line of `zoo.cfg` if a reconfiguration is yet to add the member.
    pub own_line: Option<ServerLine>,
    /// Present if `zoo.cfg` lists the pods of one ensemble on Kubernetes.
    pub home: Option<Home>,
    /// Present if the members are not those of the configuration file.
    pub overruled: Option<Overruled>,
    /// `autoSessionSecret`.
    pub auto_session_secret: bool,
    /// Present while the `follow.*` settings apply.
    pub following: Option<Following>,
    /// The settings of the core.
    pub peer: PeerConfig,
    /// `peer` has the budget at the start.
    pub memory: super::memory::MemorySettings,
    pub storage: StorageConfig,
    pub client: ClientPortConfig,
    pub net: NetConfig,
    pub protection: Protection,
    pub sasl: SaslConfig,
    /// `DigestAuthenticationProvider.superPasswordFile`.
    pub super_password_file: Option<PathBuf>,
    pub admin: AdminConfig,
    pub metrics: Option<MetricsConfig>,
    pub pauses: Option<PauseConfig>,
    /// The settings that change without a restart.
    pub live: Live,
    /// The file's text as read at the start, for `/commands/initial_configuration`.
    pub initial_text: String,
}

/// The state of a member that observes another ensemble until it is promoted.
#[derive(Clone, Debug)]
pub struct Following {
    /// The servers of that ensemble, with their client addresses.
    pub source: Membership,
    /// Where the promotion writes the members.
    pub member_files: MemberFiles<FileDisk>,
}

/// The directories and the settings of the storage.
#[derive(Clone, Debug)]
pub struct StorageConfig {
    /// `dataDir`: `myid`, snapshots and epoch files.
    pub data_dir: PathBuf,
    /// `dataLogDir`, `dataDir` by default: transaction logs.
    pub data_log_dir: PathBuf,
    /// `datadir.autocreate`: create missing directories.
    pub create_dirs: bool,
    /// `db.autocreate`: an empty directory may vote as an empty database.
    pub db_autocreate: bool,
    /// `snapshot.trust.empty`: logs without a snapshot are accepted.
    pub trust_empty_snapshot: bool,
    /// `preAllocSize` x 1024, bytes by which log files grow.
    pub prealloc_bytes: u64,
    /// `txnLogSizeLimitInKb` x 1024: the size at which a new log file begins. `None`: no limit.
    pub log_size_limit: Option<u64>,
    /// `forceSync=no` skips fsync. Acknowledged writes can then be lost.
    pub force_sync: bool,
    /// `fsync.warningthresholdms`.
    pub fsync_warning: Duration,
    /// Limit for one transaction or snapshot record read from disk or from another member, in bytes:
    /// `jute.maxbuffer` + `jute.maxbuffer.extrasize`.
    pub max_record: usize,
    /// `disk.lowBytes`: with less free space, the server warns. It removes old files before that. `None`: a tenth of the disk, at most 2
    /// GiB.
    pub disk_low: Option<u64>,
    /// `disk.criticalBytes`: with less free space, the server refuses requests that add data, and a leader hands
    /// over. `None`: a fortieth of the disk, at most 256 MiB.
    pub disk_critical: Option<u64>,
    /// `selfCheck.intervalMs`, a minute by default: interval of the checks that the disk holds what the member relies
    /// on. `None`: never.
    pub self_check_interval: Option<Duration>,
    /// `data.restoreId`: at its first start with this value, the member retains its data and begins without any.
    pub restore_id: Option<String>,
    /// `digest.enabled`: a snapshot whose nodes do not match its digest is not loaded.
    pub digest_enabled: bool,
    /// `snapshot.compression.method`.
    pub compression: Compression,
    /// `serializeLastProcessedZxid.enabled`.
    pub last_processed: bool,
    /// The id of this server. The store checks that the data belongs to it. The line with this id decides which
    /// client port `zoo.cfg` keeps. `None` for a standalone server without an id.
    pub my_id: Option<ServerId>,
    /// See [`zk_store::StoreConfig::asks_voters`].
    pub asks_voters: bool,
    /// The member also stays up with damaged files, so that those voters can repair them.
    pub heals: bool,
    /// Present with `reconfigEnabled`.
    pub member_files: Option<MemberFiles<FileDisk>>,
    /// The version of the committed configuration in those files.
    pub members_version: i64,
    /// This member's server line at the start. The storage thread keeps the newest one that has a client port.
    pub line_with_ports: Option<ServerLine>,
    /// Present with `reconfigEnabled`, unless the operator writes the configuration file.
    pub written_list: Option<WrittenList>,
}

impl StorageConfig {
    /// The client ports of [`Self::line_with_ports`].
    pub fn ports_from_line(&self) -> ClientPorts {
        self.line_with_ports.as_ref().map(ClientPorts::in_line).unwrap_or_default()
    }
}

/// The port for clients.
#[derive(Clone, Debug)]
pub struct ClientPortConfig {
    /// `None`: no client port (`clientPort` is not set).
    pub address: Option<HostPort>,
    /// `clientPortListenBacklog`; `None`: the system's default.
    pub backlog: Option<u32>,
    /// `jute.maxbuffer`, bytes.
    pub max_buffer: usize,
    /// `keeper.availabilityZone`; empty if it is not set.
    pub zone: String,
    /// `globalOutstandingLimit`: requests in flight at which connections stop reading.
    pub outstanding_limit: usize,
    /// `nio.sessionlessCnxnTimeout`, 10,000 by default: milliseconds after which a connection without a session is
    /// closed.
    pub sessionless_timeout: u64,
    pub throttle: ThrottleConfig,
    /// `clientTcpKeepAlive`, on accepted sockets.
    pub keep_alive: bool,
}

/// Ports between members.
#[derive(Clone, Debug)]
pub struct NetConfig {
    pub listen_on_all_ips: bool,
    /// `electionPortBindRetry`; `None`: no limit.
    pub bind_retries: Option<u32>,
    /// `cnxTimeout`.
    pub election_connect_timeout: Duration,
    /// How long a learner tries to connect: `connectToLearnerMasterLimit` ticks, or `initLimit` ticks if that is not
    /// set.
    pub learner_connect_limit: Duration,
    /// `observerMasterPort`.
    pub observer_master_port: Option<u16>,
    /// `multiAddress.enabled`: members send the newer of the two initial messages.
    pub multi_address: bool,
    /// `tcpKeepAlive`, on accepted and on opened sockets between members.
    pub keep_alive: bool,
}

/// The HTTP port for operators.
#[derive(Clone, Debug)]
pub struct AdminConfig {
    pub enabled: bool,
    /// False if only the default turns the port on. Upstream's default is off since 3.10, so such a user may not expect it.
    pub is_asked_for: bool,
    pub address: HostPort,
    /// `IPAuthenticationProvider.usexforwardedfor`: the scheme `ip` takes the address from `X-Forwarded-For`.
    pub forwarded_for: bool,
    /// `admin.commandURL`, `/commands`.
    pub command_url: String,
    /// `admin.actsTokenFile`: the file with the token that admin actions over HTTP must show. `None`: the server refuses them.
    pub acts_token_file: Option<PathBuf>,
    /// `admin.idleTimeout`, 30 s by default: how long a connection may wait before it sends a request.
    pub idle_timeout: Duration,
    /// `admin.snapshot.enabled` and `admin.restore.enabled`. `None`: the command is on, and the ACL of each node counts.
    pub snapshot_enabled: Option<bool>,
    pub restore_enabled: Option<bool>,
    /// `admin.restore.sessions`: `keep` keeps the sessions of a restored snapshot, as upstream does; `end` ends them.
    pub restore_keeps_sessions: bool,
    /// `admin.rateLimiterIntervalInMS`, 5 minutes by default: how long after one of these commands the server refuses
    /// the same command.
    pub transfer_interval: Duration,
}
