//! The settings of a peer, the configurations of its ensemble, and what `reconfig` makes of them. It imports no role.

mod digest_algorithm;
mod line_ports;
pub mod membership;
mod memory;
pub mod properties;
mod quorum_verifier;
pub mod reconfig;
pub mod server_line;
pub mod static_file;
mod super_password;
mod timing;

use std::sync::Arc;

use zk_jute::ServerId;

pub use digest_algorithm::DigestAlgorithm;
pub use line_ports::ClientPorts;
pub use membership::{Member, Membership};
pub use memory::{MemoryBudget, TreeAge};
pub use quorum_verifier::QuorumVerifier;
pub use server_line::{HostPort, ServerLine};
pub use super_password::{SUPER_USER, SuperPassword};
pub use timing::Timing;

/// The configurations of the ensemble that a member knows.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Configurations {
    /// The last one that is known to be committed, as durable here.
    pub committed: Arc<Membership>,
    /// A newer one that was proposed (upstream `lastSeenQuorumVerifier`). Until it is committed or dropped, every
    /// quorum is one of both configurations.
    pub seen: Option<Arc<Membership>>,
}

impl Configurations {
    /// A committed configuration, without a proposed one.
    pub fn only(committed: Membership) -> Self {
        Self { committed: Arc::new(committed), seen: None }
    }

    /// A member's line: the committed one, or else the one that was proposed.
    pub fn line(&self, id: ServerId) -> Option<&ServerLine> {
        self.committed.line(id).or_else(|| self.seen.as_ref()?.line(id))
    }
}

/// `data.unusable`: what a member of an ensemble does if it cannot use its data. A standalone server always exits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OnUnusable {
    /// If the data is damaged, the member quarantines it and takes a leader's. If a setting may be wrong, it exits.
    Resync,
    /// The member takes part in nothing until an operator asks for a resync, or lets it resync by itself.
    Wait,
    Exit,
}

/// Settings of one peer. Names and defaults are upstream's.
#[derive(Clone, Debug)]
pub struct PeerConfig {
    pub my_id: ServerId,
    /// As found on disk. `None`: a standalone server without election or quorum.
    pub membership: Option<Configurations>,
    /// The values of `ensemble.id`.
    pub ensemble_ids: Vec<String>,
    /// Milliseconds; upstream requires it in the file, 2000 is usual.
    pub tick_ms: u64,
    /// Ticks.
    pub init_limit: u64,
    /// Ticks.
    pub sync_limit: u64,
    pub timing: Timing,
    /// Transactions kept in memory for DIFF synchronization (`commitLogCount`, 500).
    pub commit_log_count: usize,
    /// `snapshotSizeFactor`: a learner whose history begins before those transactions gets the transactions from the
    /// logs, if they are no larger than this part of a snapshot. Below 0 it gets a snapshot in any case.
    pub log_sync_factor: f64,
    pub sync_limits: SyncLimits,
    /// Transactions between snapshots (`snapCount`, 100000).
    pub snap_count: u64,
    /// Bytes of log between snapshots (`snapSizeLimitInKb` x 1024, 4 GiB).
    pub snap_size_limit: u64,
    /// True if the user has set neither of the two.
    pub snapshots_by_cost: bool,
    /// Milliseconds; `fastleader.minNotificationInterval` 200, `maxNotificationInterval` 500, finalizeWait 200.
    pub election_min_ms: u64,
    pub election_max_ms: u64,
    pub election_finalize_ms: u64,
    /// `leader.maxTimeToWaitForEpoch`, milliseconds: how long a leader waits for a quorum to introduce itself; initLimit if that
    /// is less, and a tick with `None`.
    pub epoch_wait_ms: Option<u64>,
    /// `leaderServes`: a member that leads takes in clients.
    pub leader_serves: bool,
    /// `holdConnections`: a member keeps its connections while the leader changes, and a leader logs resumed sessions.
    pub hold_connections: bool,
    /// True if followers serve observers on `observerMasterPort`, and observers dial it.
    pub observer_master: bool,
    pub on_unusable: OnUnusable,
    /// Shorter for tests only.
    pub epoch_span: EpochSpan,
    pub memory: MemoryBudget,
    /// Smaller for tests only.
    pub intake: IntakeLimits,
    /// Seed for the jitter of snapshots, so that members do not all snapshot at once, and for the ids of branches.
    pub seed: u64,
    /// Rules that the request pipeline needs.
    pub rules: Rules,
}

/// While this many learners are being synchronized in the same way, an observer waits. A voter never waits, because the
/// quorum may need it.
#[derive(Clone, Copy, Debug)]
pub struct SyncLimits {
    /// `leader.maxConcurrentSnapSyncs`.
    pub snapshots: usize,
    /// `leader.maxConcurrentDiffSyncs`.
    pub diffs: usize,
}

/// The longest time that a voter gets for a restart, in ticks. It is the usual `initLimit`.
const RESTART_TICKS_MAX: u64 = 10;

impl PeerConfig {
    /// How long a member waits for a voter that may only be restarting, before it tries a way that needs no such voter.
    ///
    /// Users raise `initLimit` to hours, so that no transfer is ever cut. That must not lengthen an outage.
    pub(crate) fn restart_allowance_ms(&self) -> u64 {
        self.init_limit.min(RESTART_TICKS_MAX) * self.tick_ms
    }
}

impl Default for SyncLimits {
    fn default() -> Self {
        Self { snapshots: 10, diffs: 100 }
    }
}

/// How many transactions an epoch may have: long before its 32-bit counter runs out, another one begins (ZOOKEEPER-1277, 2789).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct EpochSpan {
    /// A leader hands over after this many. Outstanding transactions are still committed.
    pub resign_after: u32,
    /// No more are accepted after this many.
    pub last: u32,
}

impl Default for EpochSpan {
    fn default() -> Self {
        Self { resign_after: u32::MAX - 0x2_0000, last: u32::MAX - 0x1_0000 }
    }
}

/// Bounds for inputs that were accepted and are not complete. [`MemoryBudget`] can make them lower.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct IntakeLimits {
    /// Requests of this member's clients that are not answered.
    pub requests: u64,
    /// Bytes of transactions that a leader has proposed and not applied.
    pub unapplied_bytes: usize,
    /// Transactions that this member's disk has not logged.
    pub unlogged: usize,
    /// Bytes of those.
    pub unlogged_bytes: usize,
}

impl Default for IntakeLimits {
    fn default() -> Self {
        Self { requests: 16_384, unapplied_bytes: 256 << 20, unlogged: 65_536, unlogged_bytes: 256 << 20 }
    }
}

/// Switches of the request pipeline; names are upstream's.
#[derive(Clone, Debug)]
pub struct Rules {
    /// `skipACL`.
    pub skip_acl: bool,
    /// `enableEagerACLCheck`: a member refuses writes that the ACLs in its tree forbid, without asking the leader.
    pub eager_acl_check: bool,
    /// `zookeeper.extendedTypesEnabled`: TTL nodes.
    pub extended_types: bool,
    /// `zookeeper.emulate353TTLNodes`: TTL nodes of a server of release 3.5.3 are recognized. For
    /// [`understand_old_ttls`].
    ///
    /// [`understand_old_ttls`]: crate::tree::understand_old_ttls
    pub old_ttls: bool,
    /// `announceClientAddresses`: whether clients find them in `/zookeeper/config`.
    pub announce_client_addresses: bool,
    /// `keeper.extensions`: clients may use what ClickHouse Keeper adds to the protocol.
    pub keeper_extensions: bool,
    /// `zookeeper.enforceQuota`.
    pub enforce_quota: bool,
    /// `reconfigEnabled`. Without it this member keeps the configuration that it was started with, whatever other
    /// members send.
    pub reconfig_enabled: bool,
    /// `standaloneEnabled`: `reconfig` leaves no fewer than two voters.
    pub standalone_enabled: bool,
    /// `multiAddress.enabled`.
    pub multi_address: bool,
    /// `readonlymode.enabled`: reads are served without a leader.
    pub read_only_mode: bool,
    /// `localSessionsEnabled`: only its own member knows a new session. Has no effect on a standalone server.
    pub local_sessions: bool,
    /// `localSessionsUpgradingEnabled`: such a session becomes one of the ensemble with its first ephemeral node.
    pub local_sessions_upgrading: bool,
    /// `audit.enable`: the core reports each change for the audit log.
    pub audit: bool,
    /// `zookeeper.digest.enabled`.
    pub digest_enabled: bool,
    /// `zookeeper.closeSessionTxn.enabled`.
    pub close_session_txn: bool,
    /// The nodes after which the core ends a chunk of long work, such as the close of a session; at least 1.
    pub step_nodes: usize,
    /// For tests: the most ephemeral nodes that end in one transaction.
    pub close_nodes: Option<usize>,
    /// `enforceChroots`.
    pub enforce_chroots: bool,
    /// `DigestAuthenticationProvider.digestAlg`; `None` if `DigestAuthenticationProvider.enabled=false`.
    pub digest_algorithm: Option<DigestAlgorithm>,
    /// `zookeeper.DigestAuthenticationProvider.superDigest`, as `user:base64`.
    pub super_digest: Option<Arc<str>>,
    /// The content of `DigestAuthenticationProvider.superPasswordFile`.
    pub super_password: SuperPassword,
    /// The scheme `x509` is registered: TLS is on for clients, or `authProvider.x509` says so.
    pub x509: bool,
    /// The scheme `key` is registered (`authProvider.1=...KeyAuthenticationProvider`).
    pub key: bool,
    /// `X509AuthenticationProvider.superUser`: the subject of a certificate.
    pub x509_super_user: Option<Arc<str>>,
    /// The scheme `sasl` is registered (`authProvider.1=...SASLAuthenticationProvider`).
    pub sasl: bool,
    /// `superUser`, `superUser.1` and so on: names of SASL.
    pub sasl_super_users: Vec<Arc<str>>,
    /// `letAnySaslUserDoX`: the id in ACLs that stands for every client that logged in with SASL.
    pub any_sasl_user: Option<Arc<str>>,
    /// `allowSaslFailedClients`: a client whose SASL login fails stays connected without that identity.
    pub allow_sasl_failed: bool,
    /// `enforce.auth.schemes` with `enforce.auth.enabled`: a client without an identity of one of these schemes gets no
    /// answers. Empty: no identity is required.
    pub required_schemes: Vec<Arc<str>>,
    /// `ensembleAuthName`, where the scheme `ensemble` is registered: what clients may call this ensemble; empty: anything.
    pub ensemble_names: Option<Vec<Arc<str>>>,
    /// `jute.maxbuffer`, bytes: no transaction larger than what every reader accepts is ever proposed (invariant 11).
    pub max_buffer: usize,
    /// `znode.container.checkIntervalMs`, `maxPerMinute`, `maxNeverUsedIntervalMs`.
    pub container_check_ms: u64,
    pub container_max_per_minute: u64,
    pub container_max_never_used_ms: u64,
}

impl Rules {
    /// A request or transaction that changes more nodes goes to a [job](crate::job). Each chunk of long work stays below.
    pub const fn atomic_nodes(&self) -> usize {
        2 * self.step_nodes
    }
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            skip_acl: false,
            eager_acl_check: false,
            extended_types: false,
            old_ttls: false,
            announce_client_addresses: true,
            keeper_extensions: true,
            enforce_quota: false,
            reconfig_enabled: false,
            standalone_enabled: true,
            multi_address: false,
            read_only_mode: false,
            local_sessions: false,
            local_sessions_upgrading: true,
            audit: false,
            digest_enabled: true,
            close_session_txn: true,
            step_nodes: 1_000,
            close_nodes: None,
            enforce_chroots: false,
            digest_algorithm: Some(DigestAlgorithm::default()),
            super_digest: None,
            super_password: SuperPassword::default(),
            x509: false,
            key: false,
            x509_super_user: None,
            sasl: false,
            sasl_super_users: Vec::new(),
            any_sasl_user: None,
            allow_sasl_failed: false,
            required_schemes: Vec::new(),
            ensemble_names: None,
            max_buffer: zk_jute::consts::JUTE_MAX_BUFFER,
            container_check_ms: 60_000,
            container_max_per_minute: 10_000,
            container_max_never_used_ms: 0,
        }
    }
}
