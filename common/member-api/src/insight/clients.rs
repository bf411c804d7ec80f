//! The answers about a member and its clients. Times are ages, because the clocks of two machines differ.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::chroot::{ApplicationLimits, Share};
use crate::elections::Absence;
use crate::latency::Latency;
use crate::states::Role;
use crate::zxid::Zxid;

/// The id of a session. It is written in hexadecimal, as a zxid is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "Zxid", into = "Zxid")]
pub struct HexSessionId(pub i64);

impl From<Zxid> for HexSessionId {
    fn from(number: Zxid) -> Self {
        Self(number.0)
    }
}

impl From<HexSessionId> for Zxid {
    fn from(session: HexSessionId) -> Self {
        Self(session.0)
    }
}

impl std::fmt::Display for HexSessionId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

/// What any caller may know of a member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PublicState {
    pub id: i64,
    pub role: Role,
    /// It has a leader, and its disk keeps up.
    pub synced: bool,
    /// False for a leader with `leaderServes=no`.
    pub takes_clients: bool,
    /// What keeps this member from serving, as the rest of a sentence that begins with its name. None if it serves, or if it
    /// only lacks a quorum.
    pub obstacle: Option<String>,
    /// That its disk is short of space, or that writes are refused for lack of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_warning: Option<String>,
    /// The ids of all members.
    pub members: Vec<i64>,
    /// Connections with a session.
    pub connections: u64,
    /// As in [`crate::ServerStatus`].
    pub secret_session_passwords: bool,
    /// Its wall clock, in milliseconds since 1970.
    pub clock_ms: i64,
    pub uptime_ms: u64,
    pub absences: Vec<Absence>,
    /// As in [`crate::ServerStatus`].
    pub latency: Latency,
}

/// Who is at the other end of a connection.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Client {
    /// Without the port.
    pub address: String,
    /// `SCHEME:NAME` of each login, with commas between them. It never has the hash of a password.
    pub identity: String,
}

/// Whether a connection has TLS, and how its client has authenticated.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Protection {
    pub tls: bool,
    /// Empty for an anonymous client.
    pub auth: BTreeSet<AuthMethod>,
    /// Whose passwords it has, with [`AuthMethod::ZkNode`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub zk_nodes: BTreeSet<ZkNodeLogin>,
}

/// A password of a chroot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ZkNodeLogin {
    /// `NAMESPACE/NAME` of the `ZkNode`, or the chroot if its record names none.
    pub name: String,
    /// The Secret has a newer password.
    pub is_previous: bool,
}

/// A way in which a client has authenticated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AuthMethod {
    /// The password of `DigestAuthenticationProvider.superPasswordFile`.
    Administrator,
    Sasl,
    /// A `digest` login with a password that a chroot has at present.
    ZkNode,
    Certificate,
    /// Only other `digest` logins. They succeed with any password, so they admit no client where authentication is required.
    Unverified,
    #[serde(other)]
    Other,
}

/// A connection with a session, or one that asked to resume a session.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Connection {
    pub session: HexSessionId,
    pub client: Client,
    pub port: u16,
    pub timeout_ms: u64,
    /// False if it never got the session.
    pub accepted: bool,
    pub opened_ms_ago: u64,
    pub heard_ms_ago: u64,
    /// None while it is open.
    pub end: Option<ConnectionEnd>,
}

/// The end of a connection.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConnectionEnd {
    pub ms_ago: u64,
    pub kind: EndKind,
    /// In the words of the log.
    pub reason: String,
}

/// The reasons for the end of a connection that need different explanations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EndKind {
    SessionClosed,
    /// The socket was closed or reset from the other side.
    ClientGone,
    /// The client sent nothing for its timeout.
    Silent,
    /// The session has ended or moved, or the member stopped serving.
    ByServer,
    /// The member had no leader that a quorum confirmed.
    NoLeader,
    /// The client had no login, or a wrong one.
    LoginRefused,
    #[serde(other)]
    Other,
}

/// A session that this member has expired.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Expiry {
    pub session: HexSessionId,
    pub ms_ago: u64,
    pub ephemerals: u64,
}

/// A time in which a member was slow.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SlowPeriod {
    pub kind: SlowPeriodKind,
    /// The age of its end.
    pub ms_ago: u64,
    pub lasted_ms: u64,
    /// With [`SlowPeriodKind::StoodStill`]: the work of one long step. Earlier commands could not read another kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub busy_with: Option<String>,
}

/// What was slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SlowPeriodKind {
    StoodStill,
    SlowFsync,
    /// The disk was so far behind those of the others that the member sent its clients away.
    SlowDisk,
}

/// What a member knows of some sessions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sessions {
    /// Those that the ensemble has.
    pub alive: Vec<HexSessionId>,
    pub connections: Vec<Connection>,
    pub expiries: Vec<Expiry>,
    pub troubles: Vec<SlowPeriod>,
    /// How far back it remembers the ends of connections.
    pub reach_ms: u64,
}

/// Counts of requests. Pings are left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestCounts {
    pub reads: u64,
    pub writes: u64,
    pub bytes_in: u64,
    pub bytes_out: u64,
}

impl std::ops::AddAssign for RequestCounts {
    fn add_assign(&mut self, more: Self) {
        self.reads = self.reads.saturating_add(more.reads);
        self.writes = self.writes.saturating_add(more.writes);
        self.bytes_in = self.bytes_in.saturating_add(more.bytes_in);
        self.bytes_out = self.bytes_out.saturating_add(more.bytes_out);
    }
}

/// What the clients of a member did in some time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Load {
    pub millis: u64,
    pub clients: Vec<ClientLoad>,
    pub paths: Vec<PathLoad>,
    #[serde(rename = "tenants")]
    pub applications: Vec<ApplicationLoad>,
    pub shares: Vec<ShareLoad>,
    pub coverage: Coverage,
}

impl Load {
    /// The client that *floods* the member: it causes three quarters of the bytes or of the requests, and these are many.
    #[must_use]
    pub fn flooding_client(&self) -> Option<&ClientLoad> {
        const REQUESTS_PER_SECOND: u64 = 10_000;

        let dominant = |measure: fn(&RequestCounts) -> u64, least_per_second: u64| {
            let total = self.clients.iter().map(|one| measure(&one.usage)).fold(0, u64::saturating_add);
            let least = (least_per_second.saturating_mul(self.millis) / 1000).max(total - total / 4).max(1);
            self.clients.iter().find(|one| measure(&one.usage) >= least)
        };
        dominant(
            |usage| usage.bytes_in.saturating_add(usage.bytes_out),
            crate::latency::HEAVY_BYTES_PER_SECOND,
        )
        .or_else(|| dominant(|usage| usage.reads.saturating_add(usage.writes), REQUESTS_PER_SECOND))
    }
}

/// For which of the connections of its time a [`Load`] has the [`Protection`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Coverage {
    All,
    /// So many clients have closed a connection that the member has left some of them out.
    Cut,
    /// A value of a newer server.
    #[serde(other)]
    Unknown,
}

/// The connections of one client.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ClientLoad {
    pub client: Client,
    /// None for the clients that are counted together.
    pub protection: Option<Protection>,
    /// Those that are open at the end.
    pub connections: u64,
    /// The connections that ended during the measurement.
    pub closed: u64,
    pub watches: u64,
    pub usage: RequestCounts,
}

/// One kind of request of one client. The number is an estimate from samples.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PathLoad {
    pub client: Client,
    /// As in [`ClientLoad`].
    pub protection: Option<Protection>,
    pub operation: String,
    /// With `*` for the numbers in it.
    pub path: String,
    pub requests: u64,
}

/// One application with limits, or of a tenant with limits.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ApplicationLoad {
    /// Its chroot.
    pub path: String,
    /// `NAMESPACE/NAME`.
    pub zk_node: Option<String>,
    #[serde(flatten)]
    pub account: AccountLoad,
}

/// All applications of one tenant together.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ShareLoad {
    pub share: Share,
    /// The znodes of its chroots, and the bytes of their data. They are counted only if it has a quota.
    pub nodes: u64,
    pub data_bytes: u64,
    /// None without limits, or without chroots.
    pub account: Option<AccountLoad>,
}

/// Limits, and what was used of them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AccountLoad {
    pub limits: ApplicationLimits,
    pub requests: u64,
    pub bytes: u64,
    /// Requests after which their connection had to wait.
    pub delayed: u64,
    pub watches: u64,
    pub sessions: u64,
}
