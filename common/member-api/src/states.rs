//! The words for the states of a member.

use serde::{Deserialize, Serialize};

/// The state of a member: upstream's `ServerState`, and some more.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    Leader,
    Follower,
    Observer,
    Standalone,
    Looking,
    /// A fence keeps it from taking part.
    Fenced,
    /// It takes no part, because its data cannot be used.
    Unusable,
    Draining,
    /// A value of a newer server.
    #[default]
    #[serde(other)]
    Unknown,
}

impl std::fmt::Display for Role {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Observer => "observer",
            Self::Standalone => "standalone",
            Self::Looking => "looking",
            Self::Fenced => "fenced",
            Self::Unusable => "unusable",
            Self::Draining => "draining",
            Self::Unknown => "unknown",
        })
    }
}

/// The kind of a [`crate::DataProblem`]. [`crate::MemberData`] describes each.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DataState {
    Damaged,
    Diverged,
    /// It also stands for a value of a newer server, because no repair may replace files that are not known to be bad.
    #[serde(other)]
    Unverified,
}

/// How full the data disk is, according to the member's thresholds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskState {
    Ok,
    Low,
    /// So little space is left that it refuses writes.
    Critical,
    /// A value of a newer server.
    #[default]
    #[serde(other)]
    Unknown,
}

/// The progress of a resync.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum ResyncPhase {
    MovingAside,
    Syncing,
    Comparing,
    Done,
    Failed,
    /// A value of a newer server. It counts as a resync in progress.
    #[default]
    #[serde(other)]
    Unknown,
}

/// What was wrong with the data of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    /// Other members have shown its data to be wrong.
    Diverged,
    /// Its files were not what it wrote.
    DamagedFiles,
    /// A process exited because its memory was damaged.
    DamagedMemory,
    /// A value of a newer server.
    #[serde(other)]
    Unknown,
}
