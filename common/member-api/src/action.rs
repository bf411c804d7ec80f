//! Admin actions: the requests that change a member. Paths and JSON call one an `act`.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::reconfig::{TextOrList, Version};
use crate::zxid::Zxid;

/// One admin action, such as `{"act": "fence", "reason": "..."}`. Over HTTP the name is in the path, and the other fields
/// are in the body.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "act", rename_all = "snake_case", deny_unknown_fields)]
pub enum AdminAction {
    /// Stop after a clean end of the role.
    Drain {},
    /// Take part in nothing until unfenced, also after restarts.
    Fence {
        #[serde(default)]
        reason: String,
    },
    Unfence {
        #[serde(default)]
        reason: String,
    },
    /// Let the data of this member count, if it is suspected of divergence and no quorum confirms it. Members that differ
    /// copy it.
    Trust {},
    /// Begin with an empty history. This is for a new ensemble, once for each member; or, with `beside`, for members
    /// that lost their data when a majority has. `beside` then names the one member whose data counts.
    Initialize {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        beside: Option<i64>,
        /// Voters of a new ensemble that need not answer, because they have never had a disk. The others must be a quorum.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        without: Vec<i64>,
        /// A person says that the ensemble is new, so voters that stay silent need not answer either.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        assume_new: bool,
    },
    /// Let a member with a new disk vote for each candidate whose log reaches this epoch and zxid, until the process ends.
    /// The caller must know that the member has acknowledged nothing later.
    BoundVote { epoch: u32, zxid: Zxid },
    /// Stop following another ensemble for good, and start again as one of these members. The member must be fenced.
    Promote {
        /// The `server.N=...` lines.
        members: String,
        /// The version of this configuration. It must be above every logged zxid, so that no logged reconfiguration of
        /// the other ensemble counts.
        version: Zxid,
    },
    /// Hand the leadership over to this member, or to the best candidate.
    Resign {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        successor: Option<i64>,
    },
    /// Quarantine all data and copy the data of the leader.
    Resync {
        #[serde(default)]
        reason: String,
    },
    /// Delete old data that the member has retained.
    Discard { name: String },
    /// Remove old logs and snapshots now.
    Purge {},
    /// Call these members once at these addresses, unless they are connected. DNS may not have the addresses yet.
    Connect { addresses: Vec<(i64, IpAddr)> },
    /// With `data.unusable=wait`: whether to replace damaged data if no `resync` comes for 30 s. It outlasts a restart.
    Heal { alone: bool },
    /// Give this availability zone to clients that ask, until the process ends.
    Zone { name: String },
    /// Change the members. Only the leader accepts this, and it answers when the change is in force there. The fields
    /// are those of the `reconfig` request of a client.
    Reconfig {
        /// `server.N=...` lines of members to add or change.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        joining: Option<TextOrList>,
        /// Ids of members to remove.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        leaving: Option<TextOrList>,
        /// All lines of a configuration that replaces the present one.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        members: Option<TextOrList>,
        /// The change applies only if the configuration has this version, as `config_version` shows it. Any version
        /// by default.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        version: Option<Version>,
    },
}

impl AdminAction {
    /// The name in `POST /acts/NAME`.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Drain { .. } => "drain",
            Self::Fence { .. } => "fence",
            Self::Unfence { .. } => "unfence",
            Self::Trust { .. } => "trust",
            Self::Initialize { .. } => "initialize",
            Self::BoundVote { .. } => "bound_vote",
            Self::Promote { .. } => "promote",
            Self::Resign { .. } => "resign",
            Self::Resync { .. } => "resync",
            Self::Discard { .. } => "discard",
            Self::Purge { .. } => "purge",
            Self::Connect { .. } => "connect",
            Self::Heal { .. } => "heal",
            Self::Zone { .. } => "zone",
            Self::Reconfig { .. } => "reconfig",
        }
    }
}

/// The outcome of a drain.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DrainReport {
    /// False if the server ended for another reason.
    pub drained: bool,
    /// The last durable transaction, in hexadecimal.
    pub zxid: String,
    /// True if the member was the leader and handed over.
    pub resigned: bool,
    /// Why the server ended, if not because of the drain.
    pub error: Option<String>,
}
