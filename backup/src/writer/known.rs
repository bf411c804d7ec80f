//! What the two tasks of a writer know about the backups, and the status that follows from it. All of it is only in memory.

use std::time::Duration;

use zk_member_api::Zxid;

use crate::catalog::BackupOrder;
use crate::coverage::Coverage;
use crate::format::{BackupRank, FolderName, TreeSummary};
use crate::ports::BackupError;
use crate::time::Time;

/// The last check that compared a backup with the members.
#[derive(Clone, Copy)]
pub(super) struct LastComparison {
    pub(super) name: FolderName,
    /// When it ended, by the monotonic clock.
    pub(super) at: Duration,
    /// The time of the check, for the status.
    pub(super) time: Time,
    pub(super) tree: TreeSummary,
}

/// What the tasks of a writer tell each other. One task copies. The other takes snapshots, checks and deletes backups.
#[derive(Default)]
pub(super) struct WriterKnowledge {
    /// Whether a copy has read the store. Until then, an empty catalog does not mean that there are no backups.
    pub(super) has_scanned: bool,
    /// The last error of each kind of work (`WriterTask`): the copy, the snapshot and the check.
    pub(super) problems: [Option<BackupError>; 3],
    /// Why expired backups are not deleted.
    pub(super) retention_error: Option<String>,
    /// Set while the agent's wall clock is too far from the leader's.
    pub(super) clock_error: Option<String>,
    /// The member that led at the last poll.
    pub(super) leader: Option<usize>,
    /// The leader's clock, and the monotonic clock at that moment. Transactions have the leader's times, so the writer derives
    /// the present time from these two, and not from the agent's wall clock.
    pub(super) clock: Option<(Time, Duration)>,
    /// When the copy last had all transactions, by the monotonic clock.
    pub(super) copied_at: Option<Duration>,
    /// The last copy found no backup that it can continue. So a snapshot is due.
    pub(super) has_head_ended: bool,
    /// The rank of a newest backup that has vanished, perhaps without a trace in the store. The next backup ranks after it, and
    /// until then the status promises no range.
    pub(super) lost_rank: Option<BackupRank>,
    /// A head that has lost an object since it was last listed, or claims more than its log files have. Its check is due.
    pub(super) suspect: Option<FolderName>,
    /// Retention deletes the backups before this one.
    pub(super) oldest_kept: Option<BackupOrder>,
    /// Whether the snapshot that the settings request was taken. Another agent may have another request.
    pub(super) is_request_done: bool,
    /// Whether the drill that the settings request has checked every backup.
    pub(super) is_drill_done: bool,
    pub(super) last_comparison: Option<LastComparison>,
    pub(super) status: WriterStatus,
    /// The number of a history, and from when on it can be restored. While a check is due that may change the answer, this keeps
    /// the previous one.
    pub(super) coverage: Option<(u64, Coverage)>,
}

/// The state of the backups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriterStatus {
    /// False until the writer knows what can be restored.
    pub settled: bool,
    /// A restore gives every time from `first` to `last`. Both are whole seconds.
    pub first: Option<Time>,
    pub last: Option<Time>,
    pub last_zxid: Option<Zxid>,
    /// Why the range does not begin earlier.
    pub gap: Option<String>,
    /// The time up to which the store has all transactions, and how long ago a copy last had all.
    pub archived: Option<Time>,
    pub copy_age: Option<Duration>,
    /// The time of the newest verified snapshot, and of the next one.
    pub snapshot: Option<Time>,
    pub next_snapshot: Option<Time>,
    /// The user's last requests for a snapshot and for a drill that were carried out.
    pub request: Option<String>,
    pub drill: Option<String>,
    /// The last replay that gave the digest of the members.
    pub verification: Option<(Time, TreeSummary)>,
    /// What is wrong with each backup that is damaged or deleted, the newest first.
    pub damaged: Vec<String>,
    /// Backups of the earlier format 1 that have yet to be verified. The range leaves them out.
    pub unverified: usize,
    /// Why backups are not written or verified.
    pub problem: Option<String>,
    /// Whether that problem is only that the writer reaches no member, or not the leader.
    pub is_unreachable: bool,
    /// Why expired backups are not deleted.
    pub retention_error: Option<String>,
    /// Set while the agent's wall clock is too far from the leader's.
    pub clock_error: Option<String>,
}
