//! `POST /insight`: the questions behind the commands for incidents, and their answers.
//!
//! A member also takes them on its control socket. A backup agent takes those about the past.

mod clients;
mod scan;
mod tree;

pub use clients::{
    AccountLoad, ApplicationLoad, AuthMethod, Client, ClientLoad, Connection, ConnectionEnd, Coverage,
    EndKind, Expiry, HexSessionId, Load, PathLoad, Protection, PublicState, RequestCounts, Sessions,
    ShareLoad, SlowPeriod, SlowPeriodKind, ZkNodeLogin,
};
pub use scan::{Bucket, NODES_MAX, NodeSums, Scan, ScanAsked};
use serde::{Deserialize, Serialize};
pub use tree::{
    AclItem, At, Change, ChangeKind, Changes, ChangesAsked, Data, Deletion, LargestSubtree, Lifetime,
    LockNode, Locks, NodeAt, Page, PastAnswer, PastAsked, PastNode, Point, PruneAsked, Pruned, PutBack,
    PutBackAsked, Size, SizeOrder, SizesAsked, SubtreeSizes,
};

/// The path on the admin port.
pub const PATH: &str = "/insight";
/// The line that begins a question on the control socket. The question follows, up to the end of the stream.
pub const SOCKET_WORD: &str = "insight\n";

/// A question. All but [`Self::State`] need the token.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Question {
    /// Gives [`PublicState`].
    State,
    /// Gives [`Sessions`]. Without ids, it gives the last expiries.
    Sessions(Vec<HexSessionId>),
    /// Gives [`Load`] after this time.
    Load { millis: u64 },
    /// Closes so many connections, and gives their number.
    Shed { count: u64 },
    /// Gives [`PutBack`].
    PutBack(PutBackAsked),
    /// As [`Self::PutBack`], and existing nodes get their earlier data and ACL.
    Overwrite(PutBackAsked),
    /// Gives [`Pruned`].
    Prune(PruneAsked),
    /// Gives an optional [`LargestSubtree`].
    LargestSubtree,
    /// Work that may take long. The caller repeats the question until it is done. The caller chooses `ticket` at random.
    Job { ticket: u64, job: InsightJob },
    /// Gives the next [`Page`] of a deep [`InsightJob::Past`].
    Page { ticket: u64, after: Option<String> },
}

/// A member does one of these at a time.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InsightJob {
    /// Gives [`SubtreeSizes`].
    Sizes(SizesAsked),
    /// Gives [`Locks`].
    Locks { path: String },
    /// Gives [`Changes`].
    Changes(ChangesAsked),
    /// Gives [`PastAnswer`].
    Past(PastAsked),
    /// Gives [`Scan`].
    Scan(ScanAsked),
    /// Only a backup agent takes this. It restores its backups in memory, or those of the earlier ensemble `uid`, and gives the
    /// tree as `status.restore` has it. Without `at`, it restores all.
    Restore { uid: Option<String>, at: Option<At> },
}

impl InsightJob {
    /// The path that it is about.
    #[must_use]
    pub fn path(&self) -> &str {
        match self {
            Self::Sizes(SizesAsked { path, .. })
            | Self::Locks { path }
            | Self::Scan(ScanAsked { path, .. })
            | Self::Changes(ChangesAsked { path, .. })
            | Self::Past(PastAsked { path, .. }) => path,
            Self::Restore { .. } => "/",
        }
    }
}

/// Why there is no answer, or none yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Unanswered {
    /// How far the job is.
    Working(String),
    /// Another member or the backups may be able to answer.
    NotHere(String),
    /// The member does not have the kept directory that a scan names.
    NotKept(String),
    Refused(String),
}

/// The body of an answer.
pub type Reply<T> = Result<T, Unanswered>;
