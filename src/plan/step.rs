//! The steps that a plan may contain. The planner only names a step. An adapter carries it out, through the platform or through
//! an admin action of a member, and the next reconcile observes the result. Most steps carry a reason for the user.
//!
//! An *admin action* is a request to a member's admin port. An *instance* is one pod or process of a member, identified by its
//! `uid`. To *drain* is to shut down in an orderly way.

use zk_member_api::{LogPosition, Zxid};

use crate::layout::Names;
use crate::membership::{MemberId, Membership};
use crate::revision::Revision;

/// One step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Record the first members. Without `begun`, none of them has data and they may begin empty: a platform that has not started
    /// them yet writes their `initialize` marker files, which let them vote with an empty history. With `begun`, members have a
    /// history. From then on, a member that lost its data must not vote as if it had never had any.
    Record { members: Membership, begun: bool, reason: String },
    /// Create a member that does not exist, without the marker file, from the template `revision`. That is the current template,
    /// or an earlier one while the current one is not known to work or its rollout is held back.
    Start { member: MemberId, revision: Revision, reason: String },
    /// Drain and stop the instance `uid` of a member, and create the member again from the current template. Until then the
    /// adapter reports it as [`super::Process::Terminating`], never as absent, because the planner would start an absent member,
    /// perhaps from an earlier template. A leader resigns while it drains, to `successor` if the server accepts one. `successor`
    /// is set only if [`Self::Resign`] did not work.
    Restart { member: MemberId, uid: String, successor: Option<MemberId>, reason: String },
    /// Drain and stop the instance `uid` of a server that is no longer a member, and do not create it again. Its data
    /// stays.
    Remove { member: MemberId, uid: String, reason: String },
    /// A *handover*: ask the leader to resign in favour of `successor`, and to stay in the ensemble.
    Resign { member: MemberId, successor: MemberId, reason: String },
    /// Change the membership through the leader, if the configuration still has the version `version`.
    Reconfigure { leader: MemberId, change: MembershipChange, version: Zxid, reason: String },
    /// Keep a member from taking part, also after a restart. The planner finds its own fences by their reason.
    Fence { member: MemberId, reason: String },
    /// Let a fenced member take part again.
    Unfence { member: MemberId, reason: String },
    /// Let the data of a member count, although it is suspected of divergence and no majority agrees.
    Trust { member: MemberId, reason: String },
    /// A *resync*: ask a member to move its data into a quarantine directory, and to copy the leader's.
    Resync { member: MemberId, reason: String },
    /// Let a member without a history vote as if its history were empty. `beside` is the member whose data to keep, if
    /// any member has data. It need not hear the voters in `without`, which have never had a volume.
    ///
    /// The member first asks the other voters for their histories, so that empty members do not outvote one with data.
    Initialize { member: MemberId, beside: Option<MemberId>, without: Vec<MemberId>, reason: String },
    /// Let a member with a new volume vote for each candidate whose log reaches `bound`, an epoch and a zxid beyond which the
    /// member has acknowledged nothing.
    ///
    /// Without a history, the member has no vote and cannot help an ensemble without a leader. Such a candidate has each write
    /// that the member may have lost, so a vote for it is safe.
    BoundVote { member: MemberId, bound: LogPosition },
    /// In a migration, turn a fenced observer of the old ensemble into one of `members`, the `server.N` lines of configuration
    /// `version`.
    Promote { member: MemberId, members: String, version: Zxid },
    /// Delete the volumes of a member and its instance `uid`, so that the platform creates both again.
    /// This is for a volume that is lost or unusable. `Move` is for a member that gives up a good copy of the data.
    Replace { member: MemberId, uid: String, reason: String },
    /// Drain and stop the instance `uid` of a healthy member, and delete its volumes.
    /// The member starts again on new volumes, on another node or in another storage class, and copies the leader's data.
    Move { member: MemberId, uid: String, reason: String },
    /// Let the scheduler choose another node than `node` for the member's PVCs that have no volume yet. Its pod stays.
    Reschedule { member: MemberId, node: String },
    /// Tell a member whether it may replace damaged data without a [`Self::Resync`].
    /// With `alone`, it may do so if no such step comes, because the operator may be away when the damage shows.
    AllowSelfRepair { member: MemberId, alone: bool },
    /// Tell a member the zone of its node, for clients that prefer their own zone.
    Zone { member: MemberId, zone: String },
    /// Grow a member's volume to `bytes`.
    Expand { member: MemberId, bytes: u64, reason: String },
}

/// A change of one member in the configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipChange {
    /// Add the member, or change whether it votes. `server` is its line `server.N=...`.
    Join { member: MemberId, voter: bool, server: String },
    /// Remove the member.
    Leave { member: MemberId },
}

impl MembershipChange {
    /// The member that changes.
    #[must_use]
    pub fn member(&self) -> MemberId {
        match self {
            Self::Join { member, .. } | Self::Leave { member } => *member,
        }
    }
}

/// A step's kind and the member that it is for, if any. The step's reason is not part of the key, because its text may
/// differ from one reconcile to the next.
pub type StepKey = (&'static str, Option<MemberId>);

impl Step {
    /// The key under which an adapter keeps the step's last result.
    #[must_use]
    pub fn key(&self) -> StepKey {
        (self.kind(), self.member())
    }

    /// The kind of the step, in one word.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Record { .. } => "bootstrap",
            Self::Start { .. } => "start",
            Self::Restart { .. } => "restart",
            Self::Remove { .. } => "remove",
            Self::Resign { .. } => "resign",
            Self::Reconfigure { .. } => "reconfigure",
            Self::Fence { .. } => "fence",
            Self::Unfence { .. } => "unfence",
            Self::Trust { .. } => "trust",
            Self::Resync { .. } => "resync",
            Self::Initialize { .. } => "initialize",
            Self::BoundVote { .. } => "bound_vote",
            Self::Promote { .. } => "promote",
            Self::Replace { .. } => "replace",
            Self::Move { .. } => "move",
            Self::Reschedule { .. } => "reschedule",
            Self::AllowSelfRepair { .. } => "heal",
            Self::Zone { .. } => "zone",
            Self::Expand { .. } => "expand",
        }
    }

    /// The member that the step is for. None for a record.
    #[must_use]
    pub fn member(&self) -> Option<MemberId> {
        match self {
            Self::Record { .. } => None,
            Self::Reconfigure { change, .. } => Some(change.member()),
            Self::Start { member, .. }
            | Self::Restart { member, .. }
            | Self::Remove { member, .. }
            | Self::Resign { member, .. }
            | Self::Fence { member, .. }
            | Self::Unfence { member, .. }
            | Self::Trust { member, .. }
            | Self::Resync { member, .. }
            | Self::Initialize { member, .. }
            | Self::BoundVote { member, .. }
            | Self::Promote { member, .. }
            | Self::Replace { member, .. }
            | Self::Move { member, .. }
            | Self::Reschedule { member, .. }
            | Self::AllowSelfRepair { member, .. }
            | Self::Zone { member, .. }
            | Self::Expand { member, .. } => Some(*member),
        }
    }

    /// The step in words, with its reason.
    #[must_use]
    pub fn describe(&self, names: &Names) -> String {
        let pod = self.member().map(|id| names.of(id)).unwrap_or_default();
        match self {
            Self::Record { reason, .. } => format!("bootstrap: {reason}"),
            Self::Start { revision, reason, .. } => format!("start {pod} at revision {revision}: {reason}"),
            Self::Restart { reason, .. }
            | Self::Remove { reason, .. }
            | Self::Fence { reason, .. }
            | Self::Unfence { reason, .. }
            | Self::Trust { reason, .. }
            | Self::Resync { reason, .. } => format!("{} {pod}: {reason}", self.kind()),
            Self::Resign { successor, reason, .. } => {
                format!("hand over from {pod} to {}: {reason}", names.of(*successor))
            }
            Self::Reconfigure { change: MembershipChange::Join { voter, .. }, reason, .. } => {
                format!("make {pod} {}: {reason}", if *voter { "a voter" } else { "an observer" })
            }
            Self::Reconfigure { reason, .. } => format!("take {pod} out of the configuration: {reason}"),
            Self::Initialize { beside: None, reason, .. } => format!("let {pod} begin empty: {reason}"),
            Self::Initialize { beside: Some(beside), reason, .. } => {
                format!("let {pod} begin empty beside {}: {reason}", names.of(*beside))
            }
            Self::BoundVote { bound, .. } => {
                format!("let {pod} vote without data: it has acknowledged nothing after {}", bound.zxid)
            }
            Self::Promote { .. } => format!("promote {pod}: no old voter runs"),
            Self::Replace { reason, .. } => format!("give {pod} a new volume: {reason}"),
            Self::Move { reason, .. } => format!("move {pod} to a new volume: {reason}"),
            Self::Reschedule { node, .. } => {
                format!("find another node for {pod}: {node} failed before it had made the volume")
            }
            Self::AllowSelfRepair { alone: true, .. } => format!("let {pod} heal alone if it gets no turn"),
            Self::AllowSelfRepair { alone: false, .. } => format!("let {pod} heal only on request"),
            Self::Zone { zone, .. } => format!("tell {pod} that it runs in zone {zone}"),
            Self::Expand { bytes, reason, .. } => {
                format!("grow the volume of {pod} to {} MiB: {reason}", bytes >> 20)
            }
        }
    }

    /// Several steps in words.
    pub(crate) fn describe_all(steps: &[Self], names: &Names) -> String {
        steps.iter().map(|step| step.describe(names)).collect::<Vec<_>>().join("; ")
    }
}
