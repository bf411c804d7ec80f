//! The truth about how the fake ensemble begins.

use crate::planned::Plan;
use zk_crd::ZkEnsemble;
use zk_plan::{Membership, Observed, Timestamp};

/// A planner that decides wrongly.
pub(crate) type Mutant = fn(&ZkEnsemble, &Observed, Timestamp) -> Plan;

/// The voters of the old ensemble of a migration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum OldVoters {
    /// They are stopped for good, or there is no migration.
    #[default]
    Stopped,
    /// They do not answer, and Kubernetes will start them again.
    Crashed,
    /// They are stopped for good one after another, and the last one still answers.
    LastLingers,
    /// The same, but two are left. No member reaches them.
    TwoLinger,
    Running,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Origin {
    /// The members that the adapter recorded before they began.
    pub(crate) first_members: Option<Membership>,
    /// The last zxid that the first leader must have. Zero if it may be empty.
    pub(crate) needed: i64,
    /// The last zxids of the backup, or of each old volume. Empty if there is nothing to restore.
    pub(crate) sources: Vec<i64>,
    /// Whether the first voter got one of them.
    pub(crate) restored: bool,
    pub(crate) old_voters: OldVoters,
    /// Whether a member has ever led.
    pub(crate) led: bool,
    /// What decides in place of the planner.
    pub(crate) mutant: Option<Mutant>,
}
