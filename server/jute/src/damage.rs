//! What the store tells the core about damaged files, and what members ask each other to repair their logs.

use std::sync::Arc;

use crate::epochs::HistoryPoint;
use crate::txn::LoggedTxn;
use crate::{Epoch, Zxid};

/// The end of a history: the current epoch and the last zxid, in the order in which elections compare them.
pub type LogPosition = (Epoch, Zxid);

/// True if a candidate that `has` this epoch and zxid has all that another member `requires`. The same zxid ends the same history,
/// so a later epoch without a transaction makes no difference.
///
/// The simulator's scenario `same_zxid_covers_a_later_epoch` shows why the same zxid must be enough.
pub fn covers<E: Ord>(has: (E, Zxid), requires: (E, Zxid)) -> bool {
    has.1 == requires.1 || has >= requires
}

/// What a member with damaged files knows about its acknowledgements.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum LastAcked {
    /// Intact records may be beyond all that the member can see, as on a volume that is not mounted.
    #[default]
    Unknown,
    /// The end of the log is lost, and a power cut may have set the hard state back.
    AtLeast(LogPosition),
    Exactly(LogPosition),
}

impl LastAcked {
    pub const fn exact(self) -> Option<LogPosition> {
        match self {
            Self::Exactly(position) => Some(position),
            Self::AtLeast(_) | Self::Unknown => None,
        }
    }

    /// No intact record of the member is beyond this.
    pub const fn known(self) -> Option<LogPosition> {
        match self {
            Self::Exactly(position) | Self::AtLeast(position) => Some(position),
            Self::Unknown => None,
        }
    }
}

/// Damage to a directory that was in order when this server last used it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Damage {
    pub last_acked: LastAcked,
    /// The member knew that all up to here is committed.
    pub committed: Zxid,
    /// Why an operator wants this member to take part in nothing, if so.
    pub fence: Option<Arc<str>>,
    /// The files are intact, and other members have shown their tree to be wrong.
    pub diverged: bool,
    /// The logs are from before the last resync or `zk-server trust`, so they are of another history than the snapshots.
    pub has_old_logs: bool,
}

/// What a person has allowed a member that may lack acknowledged writes. It holds until the member enters an epoch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Consent {
    /// To vote with an empty history, as a new member.
    Initialize,
    /// To give up the writes that it lacks.
    Trust,
}

/// What the files of a member allow it in an election.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum HistoryState {
    /// The files have all that the member has acknowledged.
    #[default]
    Intact,
    /// The files load, and the member may have acknowledged more. It votes only when it knows what the other voters have.
    Unverified(UnverifiedHistory),
    /// The member has quarantined its files, and votes only for a candidate that has this much (invariant 26).
    AwaitsResync(LogPosition),
    /// The member has no files, and no permission to begin with an empty history. So it has no vote (invariant 9).
    Blank,
}

impl HistoryState {
    /// True if the member has no files to vote with, not even an empty history.
    pub const fn is_missing(self) -> bool {
        matches!(self, Self::AwaitsResync(_) | Self::Blank)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct UnverifiedHistory {
    /// The files are a copy, or look like a restored backup. Otherwise the hard state is damaged.
    pub is_restored: bool,
    /// A candidate that has this much has all that the member has acknowledged.
    pub at_most: Option<LogPosition>,
}

/// The files that a resync has quarantined.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct QuarantinedData {
    /// The member knew that all up to here is committed.
    pub committed: HistoryPoint,
    pub last: HistoryPoint,
    /// Only records of the logs may be missing, which other members can give.
    pub may_repair_log: bool,
}

/// What has become of the data of a member that a person has trusted.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TrustedHistory {
    /// Its history now ends here.
    pub last: Zxid,
    /// The last transaction that it had logged, as far as its files show that.
    pub logged: Zxid,
    /// The directory with a copy of the files that it has cut.
    pub kept: Option<String>,
}

/// A *gap*: the transactions after `after`, up to and including `until`. Both are zxids of a member's
/// history, and its logs lack what comes right after the first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LogGap {
    pub after: Zxid,
    pub until: Zxid,
}

/// An *offer*: the first consecutive transactions that another member has of a [`LogGap`]. It may end before
/// the gap does.
#[derive(Clone, Debug)]
pub struct RepairOffer {
    pub gap: LogGap,
    pub txns: Vec<LoggedTxn>,
    /// The files of that member prove that no transaction of the gap comes before them. Zxids alone cannot
    /// show that, because the first transaction of an epoch can follow any other.
    pub is_next: bool,
}

impl RepairOffer {
    pub const fn empty(gap: LogGap) -> Self {
        Self { gap, txns: Vec::new(), is_next: false }
    }
}

/// How far the store has come with a *log repair*, in which a damaged member fetches the transactions that
/// its logs lack from other members.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum RepairProgress {
    Lacks(LogGap),
    /// The logs are complete, so a load may succeed now.
    Done,
    /// The repair has ended for this reason. The next one begins anew.
    Failed(String),
}
