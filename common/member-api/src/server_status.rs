//! The answer to `/commands/member`.

use serde::{Deserialize, Serialize};

use crate::elections::Absence;
use crate::latency::Latency;
use crate::reload::ReloadStatus;
use crate::states::{DataState, DiskState, FaultKind, ResyncPhase, Role};
use crate::zxid::Zxid;

/// What one member reports about itself. `Id` is the type of member ids, which are numbers in JSON.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ServerStatus<Id = i64> {
    /// Why the member could not confirm this status. None if it did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Version of the server.
    pub version: String,
    /// A value that is different for each run of the process.
    pub boot_id: String,
    /// The member's id.
    pub my_id: Id,
    /// What it is doing.
    pub role: Role,
    /// The leader it follows, or itself when it leads.
    pub leader_id: Option<Id>,
    /// `acceptedEpoch` in memory.
    pub accepted_epoch: i64,
    /// `currentEpoch` in memory.
    pub current_epoch: i64,
    /// `acceptedEpoch` in its file. None if the file cannot be read.
    pub accepted_epoch_disk: Option<i64>,
    /// `currentEpoch` in its file. None if the file cannot be read.
    pub current_epoch_disk: Option<i64>,
    /// What is wrong with the epoch files.
    pub epoch_files_error: Option<String>,
    /// The last transaction that it gave to its log. A leader has proposed no later one.
    pub zxid_appended: Zxid,
    /// The last transaction that is durable in the log.
    pub zxid_logged: Zxid,
    /// The last transaction that it knows to be committed.
    pub zxid_committed: Zxid,
    /// The last transaction that it applied to the tree.
    pub zxid_applied: Zxid,
    /// Whether it has caught up with the leader and serves.
    pub synced: bool,
    /// Whether it has no leader, and serves clients that accept read-only mode.
    pub read_only: bool,
    /// Voters in the configuration that it has.
    pub voters: Vec<Id>,
    /// Observers in the configuration that it has.
    pub observers: Vec<Id>,
    /// Voters that are synced with it, itself included. Only the leader reports them.
    pub synced_voters: Vec<Id>,
    /// Observers that are synced with it. Only the leader reports them.
    pub synced_observers: Vec<Id>,
    /// Requests waiting for their fsync.
    pub sync_queue_depth: u64,
    /// Version of the configuration that it has.
    pub config_version: Zxid,
    /// Digests of its latest transactions.
    pub digests: Vec<Digest>,
    /// How many digests have differed from those that the leader sent, since the process started.
    pub digest_mismatches: u64,
    /// Free bytes of the data disk.
    pub disk_free_bytes: u64,
    /// Size of the data disk in bytes.
    pub disk_total_bytes: u64,
    /// Free inodes of the data disk.
    pub inodes_free: u64,
    /// Whether the disk does not answer. The fields about the disk and its files are old then.
    pub disk_stale: bool,
    /// Whether it takes no clients because its disk is far behind those of the others.
    pub disk_slow: bool,
    /// Whether writes fail because the disk is full.
    pub disk_full: bool,
    /// How full the data disk is.
    pub disk_state: DiskState,
    /// What takes the space, while it is low or critical.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_shortage: Option<crate::DiskShortage>,
    /// Whether it keeps reserved space, so that it can write epoch files on a full disk.
    pub disk_reserve: bool,
    /// Whether it leads, and each quorum needs a follower whose disk is full.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub quorum_disk_full: bool,
    /// How much of its memory the data takes.
    pub memory: MemoryStatus,
    /// Whether it is draining.
    pub draining: bool,
    /// Whether a fence keeps it from taking part.
    pub fenced: bool,
    /// The reason of the fence.
    pub fence_reason: Option<String>,
    /// Why it takes no part with the data on its disk. A server of 0.5.0 sends only the next two fields.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_problem: Option<DataProblem>,
    /// The cause and the advice of `data_problem`, as one text for a person.
    pub data_error: Option<String>,
    /// Whether other members have shown its data to be wrong.
    pub diverged: bool,
    /// Why it is suspected of divergence. It takes no clients until it has compared its data with that of other members.
    pub doubt: Option<String>,
    /// Whether a person has said that its data counts in spite of a suspected divergence.
    pub trusted: bool,
    /// The last position that it had acknowledged. Set from the damage of its data until it has a leader's data. After a
    /// resync it votes for a candidate whose log reaches this position. None if it lacks no data, or cannot know.
    pub promised: Option<LogPosition>,
    /// All old data that it has retained, including [`Self::kept_histories`].
    pub set_aside: Vec<RetainedDataStatus>,
    /// The last transaction of each epoch of its log, oldest first. No epoch after the first row is left out.
    pub epochs: Vec<EpochEnd>,
    /// Whether it has no history, not even an empty one. Without a history it has no vote.
    pub no_history: bool,
    /// The absent voters or observers for which it withholds its vote, because its history is empty, restored or copied. The wait ends when they
    /// run, or with `zk-server trust`. A member can also wait without naming one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub awaited_members: Vec<i64>,
    /// Whether it runs with its `follow.*` settings, as an observer of another ensemble.
    pub following: bool,
    /// Its latest resync.
    pub resync: Option<ResyncReport>,
    /// The latest fault of its data, even if it has been repaired.
    pub last_fault: Option<LastFault>,
    /// What it gets from a leader while it synchronizes, as the rest of a sentence that begins with its name.
    pub synchronization: Option<String>,
    /// The result of the last check of its own files.
    pub self_check: SelfCheck,
    /// Text of the configuration that it has: the lines `server.N=...`.
    pub config: Option<String>,
    /// The settings that it has reloaded.
    pub reload: ReloadStatus,
    /// The file and line of the first error, while it refuses its JAAS file and keeps the last good users. Only the log has the
    /// cause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users_refused_at: Option<String>,
    /// What the admin action `heal` has set.
    pub heals_alone: bool,
    /// The availability zone that it gives to clients, or empty. None for a server that gives none.
    pub zone: Option<String>,
    /// Why it serves without the flags of ClickHouse Keeper.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keeper_flags_off: Option<String>,
    /// The zxid of the last clean stop, if nothing was written since.
    pub clean_marker: Option<String>,
    /// Milliseconds since the process started.
    pub uptime_ms: u64,
    /// Port on which it serves clients.
    pub client_port: u16,
    /// Sessions of the ensemble that it knows.
    pub sessions: u64,
    /// Whether a new session gets a secret password, and cannot be resumed with Java's.
    pub secret_session_passwords: bool,
    /// Whether its tree has records of chroots, which `/operator/chroots` lists.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_chroots: bool,
    /// Whether its tree has the shares of tenants.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_shares: bool,
    /// How long its writes have recently taken, and what may explain that.
    pub latency: Latency,
    /// Client connections.
    pub connections: u64,
    /// Client requests in progress.
    pub outstanding: u64,
    /// The last times in which it had no leader, oldest first.
    pub absences: Vec<Absence>,
}

impl<Id> ServerStatus<Id> {
    /// The names of its *kept histories*: the directories in `dataDir` with transactions that its leader never had. They may hold
    /// lost writes.
    pub fn kept_histories(&self) -> impl Iterator<Item = &str> {
        self.set_aside.iter().map(|item| item.name.as_str()).filter(|name| name.starts_with("kept-"))
    }
}

/// Why a member that has files takes no part with them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataProblem {
    /// What the member knows of its files. Only this field may decide anything.
    pub state: DataState,
    /// What it has found, for a person. The text of a wait also says what ends it.
    pub cause: String,
    /// What a person can do about it on a host, without the operator.
    pub advice: Option<String>,
}

/// The end of a history, in the order in which elections compare histories.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogPosition {
    /// The current epoch.
    pub epoch: i64,
    /// The last transaction.
    pub zxid: Zxid,
}

/// A row of the table of epochs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochEnd {
    /// The last transaction of the epoch.
    pub zxid: Zxid,
    /// The time in its first transaction, if the member knows it. It tells two epochs with the same number apart.
    pub began_ms: Option<i64>,
}

/// Retained data: a file or directory with old data that the member no longer uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetainedDataStatus {
    /// The name that the admin action `discard` takes.
    pub name: String,
    /// Why the member has retained it.
    pub reason: String,
    /// Whether it may be the only copy of a write. Then only a person deletes it.
    pub only_copy: bool,
}

/// The digest of the data tree after one transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest {
    /// The transaction.
    pub zxid: Zxid,
    /// The digest as the member prints it.
    pub digest: String,
    /// Version of the digest's definition. Only digests of the same version can be compared.
    pub version: i64,
}

/// The memory of a member, as its guard counts it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryStatus {
    /// Bytes that the process may use.
    pub limit_bytes: u64,
    /// Counted bytes of the znodes and sessions.
    pub data_bytes: u64,
    /// Writes that would take `data_bytes` above this are refused. A leader reports the figure of the smallest voter.
    pub data_max_bytes: u64,
    /// Whether it leads and refuses writes that add data.
    pub full: bool,
}

/// The latest resync of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResyncReport {
    /// How far it is.
    pub phase: ResyncPhase,
    /// Milliseconds since the resync was decided. An age, because the clocks of two machines differ.
    pub decided_ms_ago: u64,
    /// Where the old data is, relative to the data directory.
    pub quarantine: Option<String>,
    /// Why it failed, if it did.
    pub error: Option<String>,
}

/// The latest fault of a member's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastFault {
    /// What was wrong.
    pub kind: FaultKind,
    /// Milliseconds since the member found it.
    pub ms_ago: u64,
}

/// The result of a member's last check of its own files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SelfCheck {
    /// Milliseconds since the check. None before the first one.
    pub checked_ms_ago: Option<u64>,
    /// The faults, each with its file.
    pub faults: Vec<String>,
}
