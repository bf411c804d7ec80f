//! What is counted of a connection: for `cons`, `stat` and the admin server (upstream
//! `ServerCnxn.updateStatsForResponse`, `dumpConnectionInfo`), and, apart from that, for the server's own
//! counters.

use std::collections::HashMap;
use std::net::IpAddr;

use foldhash::fast::FixedState;
use zk_jute::{OpCode, SessionId};

use super::operation_counts::OperationCounts;
use crate::config::Rules;
use crate::input::ConnId;
use crate::time::{Instant, Now};
use crate::znode::path;

/// The state of one connection. Latencies are whole milliseconds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ConnInfo {
    pub conn: ConnId,
    pub peer_ip: IpAddr,
    /// 0 until a session is established.
    pub session: SessionId,
    pub timeout_ms: i32,
    /// Milliseconds since 1970.
    pub established_ms: i64,
    pub opened: Instant,
    /// The last sign of life of the client.
    pub heard: Instant,
    /// Requests not answered yet.
    pub queued: usize,
    pub packets_received: u64,
    pub packets_sent: u64,
    /// Upstream's short name, "NA" before the first request.
    pub last_op: &'static str,
    /// xid of the last request with an xid of its own, -1 before.
    pub last_cxid: i32,
    /// zxid in the last reply, -1 before.
    pub last_zxid: i64,
    /// Milliseconds since 1970, 0 before the first reply.
    pub last_response_ms: i64,
    pub last_latency_ms: u64,
    pub min_latency_ms: u64,
    pub avg_latency_ms: u64,
    pub max_latency_ms: u64,
}

impl ConnInfo {
    /// The same connection with reset counters (`crst`).
    #[must_use]
    pub fn reset(self) -> Self {
        Self {
            packets_received: 0,
            packets_sent: 0,
            last_op: ResettableStats::NONE.last_op,
            last_cxid: ResettableStats::NONE.last_cxid,
            last_zxid: ResettableStats::NONE.last_zxid,
            last_response_ms: 0,
            last_latency_ms: 0,
            min_latency_ms: 0,
            avg_latency_ms: 0,
            max_latency_ms: 0,
            ..self
        }
    }
}

/// How long answers took, milliseconds; zeros if there were none.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Latencies {
    pub count: u64,
    pub total: u64,
    pub min: u64,
    pub max: u64,
}

/// How many top nodes a connection keeps between two calls of `take_reads`, so that it seldom allocates.
const KEPT_NAMESPACES: usize = 8;

impl Latencies {
    const fn add(&mut self, latency: u64) {
        if self.count == 0 || latency < self.min {
            self.min = latency;
        }
        if latency > self.max {
            self.max = latency;
        }
        self.count += 1;
        self.total = self.total.saturating_add(latency);
    }
}

/// Sizes of packets to a client, without their lengths, bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PacketSizes {
    pub last: usize,
    pub min: usize,
    pub max: usize,
}

/// What happened on a connection since the last call, for the server's own counters (upstream `ServerStats`,
/// `ServerMetrics`), which `crst` does not reset.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct ConnectionCounts {
    /// Requests to connect, and those among them that resume a session.
    pub connects: u64,
    pub revalidations: u64,
    pub packets_received: u64,
    pub packets_sent: u64,
    /// Bytes of replies and of watch events, without their lengths; pings are not counted.
    pub response_bytes: u64,
    pub watch_bytes: u64,
    /// Replies and events; `None` without any.
    pub sizes: Option<PacketSizes>,
    /// Answers to requests without a transaction, and with one.
    pub reads: Latencies,
    pub updates: Latencies,
    pub operations: OperationCounts,
    pub ensembles: EnsembleClaims,
    /// How long requests waited for a place at the core, milliseconds; those that waited too long among them.
    pub queued: Latencies,
    pub throttled: u64,
    /// How often one had to wait.
    pub waits: u64,
    /// Tokens that were missing when sessions were opened or resumed.
    pub token_deficit: Latencies,
}

/// `auth` packets of the scheme `ensemble`.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct EnsembleClaims {
    pub right: u64,
    pub wrong: u64,
    /// Without a name, or where any name will do.
    pub skipped: u64,
}

impl ConnectionCounts {
    fn size(&mut self, bytes: usize) {
        let (min, max) = self.sizes.map_or((bytes, bytes), |sizes| (sizes.min, sizes.max));
        self.sizes = Some(PacketSizes { last: bytes, min: min.min(bytes), max: max.max(bytes) });
    }
}

/// The counters that `crst` resets.
#[derive(Clone, Debug)]
struct ResettableStats {
    received: u64,
    sent: u64,
    last_op: &'static str,
    last_cxid: i32,
    last_zxid: i64,
    last_response_ms: i64,
    last_latency: u64,
    latency: Latencies,
}

impl ResettableStats {
    const NONE: Self = Self {
        received: 0,
        sent: 0,
        last_op: "NA",
        last_cxid: -1,
        last_zxid: -1,
        last_response_ms: 0,
        last_latency: 0,
        latency: Latencies { count: 0, total: 0, min: 0, max: 0 },
    };
}

/// Counters of one connection.
#[derive(Clone, Debug)]
pub(super) struct ConnStats {
    established_ms: i64,
    opened: Instant,
    resettable: ResettableStats,
    tally: ConnectionCounts,
    /// Bytes of paths and answers, by top node. Bound: [`KEPT_NAMESPACES`], and the requests of a round.
    below: HashMap<Box<str>, Latencies, FixedState>,
}

impl ConnStats {
    pub(super) fn new(now: Now) -> Self {
        Self {
            established_ms: now.wall_ms,
            opened: now.mono,
            resettable: ResettableStats::NONE,
            tally: ConnectionCounts::default(),
            below: HashMap::default(),
        }
    }

    /// Resets the counters (`crst`).
    pub(super) fn reset(&mut self) {
        self.resettable = ResettableStats::NONE;
    }

    pub(super) fn take_tally(&mut self) -> ConnectionCounts {
        std::mem::take(&mut self.tally)
    }

    /// Calls `each` for every top node below which something was read since the last call.
    pub(super) fn take_reads(&mut self, mut each: impl FnMut(&str, Latencies)) {
        for (namespace, sizes) in self.below.iter_mut().filter(|(_, sizes)| sizes.count > 0) {
            each(namespace, std::mem::take(sizes));
        }
        if self.below.len() > KEPT_NAMESPACES {
            self.below = HashMap::default();
        }
    }

    /// `bytes` answer a request about `path` (upstream `DataTree.updateReadStat`).
    pub(super) fn read(&mut self, path: &str, bytes: usize) {
        let Some(namespace) = path::top(path) else { return };
        let size = (path.len() + bytes) as u64;
        if let Some(sizes) = self.below.get_mut(namespace) {
            sizes.add(size);
        } else {
            self.below.entry(namespace.into()).or_default().add(size);
        }
    }

    pub(super) const fn received(&mut self) {
        self.resettable.received += 1;
        self.tally.packets_received += 1;
    }

    /// A request to connect; it `resumes` a session or wants a new one.
    pub(super) fn connect_requested(&mut self, resumes: bool) {
        self.tally.connects += 1;
        self.tally.revalidations += u64::from(resumes);
    }

    /// The client said which ensemble it looks for.
    pub(super) fn asked_for_ensemble(&mut self, name: &[u8], rules: &Rules, accepted: bool) {
        let reservations = &mut self.tally.ensembles;
        match &rules.ensemble_names {
            Some(names) if name.is_empty() || names.is_empty() => reservations.skipped += 1,
            Some(_) if accepted => reservations.right += 1,
            Some(_) => reservations.wrong += 1,
            None => {}
        }
    }

    /// A request left the queue after `waited` milliseconds, and is `refused` for that.
    pub(super) fn queued(&mut self, waited: u64, refused: bool) {
        self.tally.queued.add(waited);
        self.tally.throttled += u64::from(refused);
    }

    pub(super) const fn had_to_wait(&mut self, times: u64) {
        self.tally.waits += times;
    }

    pub(super) const fn tokens_missing(&mut self, missing: u64) {
        self.tally.token_deficit.add(missing);
    }

    /// The answer to a request to connect left.
    pub(super) const fn sent(&mut self) {
        self.resettable.sent += 1;
        self.tally.packets_sent += 1;
    }

    /// A watch event of `bytes` left.
    pub(super) fn event_sent(&mut self, bytes: usize) {
        self.sent();
        self.tally.size(bytes);
        self.tally.watch_bytes += bytes as u64;
    }

    /// A reply of `bytes` left.
    pub(super) fn reply_sent(&mut self, op: i32, bytes: usize) {
        self.sent();
        self.tally.size(bytes);
        if op != OpCode::Ping as i32 {
            self.tally.response_bytes += bytes as u64;
        }
    }

    /// A request that came at `since` is answered.
    pub(super) fn answered(&mut self, op: i32, xid: i32, zxid: i64, since: Instant, now: Now) {
        let (latency, resettable) = (now.mono.ms_since(since), &mut self.resettable);
        // The client's own numbers are of interest, not -2 for its pings.
        if xid >= 0 {
            resettable.last_cxid = xid;
        }
        resettable.last_op = short_name(op);
        resettable.last_zxid = zxid;
        resettable.last_response_ms = now.wall_ms;
        resettable.last_latency = latency;
        resettable.latency.add(latency);
        self.tally.operations.add(op);
        if has_transaction(op) { &mut self.tally.updates } else { &mut self.tally.reads }.add(latency);
    }

    pub(super) fn info(
        &self,
        conn: ConnId,
        peer_ip: IpAddr,
        session: SessionId,
        timeout_ms: i32,
        queued: usize,
        heard: Instant,
    ) -> ConnInfo {
        let resettable = &self.resettable;
        ConnInfo {
            conn,
            peer_ip,
            session,
            timeout_ms,
            established_ms: self.established_ms,
            opened: self.opened,
            heard,
            queued,
            packets_received: resettable.received,
            packets_sent: resettable.sent,
            last_op: resettable.last_op,
            last_cxid: resettable.last_cxid,
            last_zxid: resettable.last_zxid,
            last_response_ms: resettable.last_response_ms,
            last_latency_ms: resettable.last_latency,
            min_latency_ms: resettable.latency.min,
            avg_latency_ms: resettable.latency.total.checked_div(resettable.latency.count).unwrap_or(0),
            max_latency_ms: resettable.latency.max,
        }
    }
}

/// True for what becomes a transaction, even one that fails: upstream's `ServerStats.updateLatency` tells the
/// two kinds apart by the header that only those have. `sync` and the watches of a client are not among them.
pub(super) const fn has_transaction(op: i32) -> bool {
    matches!(
        OpCode::from_i32(op),
        Some(
            OpCode::CreateSession
                | OpCode::Multi
                | OpCode::Create
                | OpCode::Create2
                | OpCode::CreateTtl
                | OpCode::CreateContainer
                | OpCode::Delete
                | OpCode::DeleteContainer
                | OpCode::SetData
                | OpCode::Reconfig
                | OpCode::SetAcl
                | OpCode::CloseSession
                | OpCode::Check
                | OpCode::KeeperMulti
                | OpCode::CreateIfNotExists
                | OpCode::CheckNotExists
                | OpCode::CheckStat
                | OpCode::TryRemove
                | OpCode::RemoveRecursive
        )
    )
}

/// Names as upstream's `FinalRequestProcessor` has them.
const fn short_name(op: i32) -> &'static str {
    match OpCode::from_i32(op) {
        Some(OpCode::Ping) => "PING",
        Some(OpCode::CreateSession) => "SESS",
        Some(OpCode::Multi | OpCode::KeeperMulti) => "MULT",
        Some(OpCode::MultiRead | OpCode::KeeperMultiRead) => "MLTR",
        Some(
            OpCode::Create
            | OpCode::Create2
            | OpCode::CreateTtl
            | OpCode::CreateContainer
            | OpCode::CreateIfNotExists,
        ) => "CREA",
        Some(OpCode::Delete | OpCode::DeleteContainer | OpCode::TryRemove | OpCode::RemoveRecursive) => {
            "DELE"
        }
        Some(OpCode::SetData) => "SETD",
        Some(OpCode::Reconfig) => "RECO",
        Some(OpCode::SetAcl) => "SETA",
        Some(OpCode::CloseSession) => "CLOS",
        Some(OpCode::Sync) => "SYNC",
        Some(OpCode::Check | OpCode::CheckNotExists | OpCode::CheckStat) => "CHEC",
        Some(OpCode::Exists) => "EXIS",
        Some(OpCode::GetData) => "GETD",
        Some(OpCode::SetWatches) => "SETW",
        Some(OpCode::SetWatches2) => "STW2",
        Some(OpCode::AddWatch) => "ADDW",
        Some(OpCode::GetAcl) => "GETA",
        Some(
            OpCode::GetChildren
            | OpCode::GetChildren2
            | OpCode::FilteredList
            | OpCode::ListWithData
            | OpCode::ListRecursive,
        ) => "GETC",
        Some(OpCode::GetAllChildrenNumber) => "GETACN",
        Some(OpCode::CheckWatches) => "CHKW",
        Some(OpCode::RemoveWatches) => "REMW",
        Some(OpCode::WhoAmI) => "HOMI",
        Some(OpCode::GetEphemerals) => "GETE",
        Some(OpCode::Notification | OpCode::Auth | OpCode::Sasl | OpCode::Error) | None => "NA",
    }
}
