//! The sub-reconcilers, which are the operator's reasons to act, and the outcome with which each answers in a reconcile.
//!
//! `priority.rs` has their order.

use crate::step::Step;

/// A reason for the operator to act.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SubReconciler {
    /// The ensemble starts for the first time: empty, on restored data, or by a migration.
    Bootstrap,
    /// A user asked to stop all members.
    Hibernation,
    /// Members that are down are started again. That cannot reduce the number of members that serve.
    DownMembers,
    /// There is no leader, and a voter with a new volume can safely help to elect one. The operator gives it a bound on what it
    /// may have acknowledged, and it votes only for a candidate that has that much.
    VoteBound,
    /// A majority lost its data, and a user chose the member whose data to keep.
    Recovery,
    /// Members are fenced and unfenced on request.
    Fencing,
    /// A resync that has begun is continued.
    Resync,
    /// The leader's disk is so full that it refuses writes. It hands over to a voter with free space.
    FullLeader,
    /// A member whose data differs, or that a user named in a request, takes over the leader's data.
    Divergence,
    /// A member whose volume is gone gets a new one.
    Replacement,
    /// A member's files are faulty. A resync repairs them, or for epoch files a change of leader.
    Files,
    /// Members are restarted with the current template.
    Rollout,
    /// A member whose volume grew is restarted, because its file system grows only then.
    Volumes,
    /// Members whose PVCs are deleted get new ones.
    DeletedClaims,
    /// Members are added and removed.
    Scaling,
    /// A user asked to move a member to another node.
    Move,
    /// Members get volumes of a new storage class.
    StorageClass,
    /// A user asked for another leader.
    Lead,
    /// Members may soon have to leave the leader's node, so the leader hands over to a voter on a healthy node.
    LeadersNode,
}

impl SubReconciler {
    /// What the operator handles, for a sentence.
    pub(crate) const fn subject(self) -> &'static str {
        match self {
            Self::Bootstrap => "the first start",
            Self::Hibernation => "the hibernation",
            Self::DownMembers => "the members that are down",
            Self::VoteBound => "the vote of a member with a new volume",
            Self::Recovery => "the recovery",
            Self::Fencing => "a fence",
            Self::Resync | Self::Divergence => "a resync",
            Self::FullLeader | Self::Lead | Self::LeadersNode => "a change of leader",
            Self::Replacement => "a lost volume",
            Self::Files => "the faulty files of a member",
            Self::Rollout => "the rollout",
            Self::Volumes => "the growth of a volume",
            Self::DeletedClaims => "the deleted PVCs",
            Self::Scaling => "the change of members",
            Self::Move => "the move of a member",
            Self::StorageClass => "the change of storage class",
        }
    }
}

/// The answer of a sub-reconciler. Only an action ends the search for a step. In that search, `InProgress` and `Blocked` count
/// alike, as a reason to wait. Some callers tell them apart: blocked scaling, for example, makes the condition `ScaleAllowed`
/// false.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReconcileOutcome {
    /// There is nothing to do.
    Idle,
    /// In progress: an earlier step has yet to take effect. The text tells the user which.
    InProgress(String),
    /// Blocked: something prevents the next step. The text tells the user what.
    Blocked(String),
    /// The steps to take now.
    Action(Vec<Step>),
}

impl ReconcileOutcome {
    pub(crate) fn is_action(&self) -> bool {
        matches!(self, Self::Action(_))
    }

    /// The first action among `outcomes`. Without one, it is the first reason to wait. So a member that waits holds up no other.
    pub(crate) fn first_action(outcomes: impl IntoIterator<Item = Self>) -> Self {
        let mut first_wait = Self::Idle;
        for outcome in outcomes {
            if outcome.is_action() {
                return outcome;
            }
            if first_wait == Self::Idle {
                first_wait = outcome;
            }
        }
        first_wait
    }
}

impl From<Step> for ReconcileOutcome {
    fn from(step: Step) -> Self {
        Self::Action(vec![step])
    }
}

impl std::fmt::Display for SubReconciler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // `status.activity` shows these words, so they must not change with the name of a variant.
        match self {
            Self::DownMembers => f.write_str("LostMembers"),
            other => write!(f, "{other:?}"),
        }
    }
}
