//! The admin action that is under way. A member carries out one at a time.
//!
//! An action that must outlive the process is first written to disk, as a marker file.

use zk_jute::Zxid;

use crate::admin_actions::{ActionId, AdminAction};
use crate::ids::IoId;
use crate::time::Instant;

/// A request under way.
#[derive(Debug)]
pub(super) struct PendingAction {
    /// The id for the answer. `None` if the member has begun a resync or a yield by itself, and so sends no answer.
    pub id: Option<ActionId>,
    pub action: AdminAction,
    pub step: ActionStep,
}

impl PendingAction {
    /// Whether the member may lose its vote by this request. A resync replaces its data, and a fence makes it take part in
    /// nothing. Its answers to polls then say that the asker must not give up its own data in reliance on this member.
    pub(super) const fn withdraws(&self) -> bool {
        matches!(
            self.action,
            AdminAction::Resync { .. } | AdminAction::Yield { .. } | AdminAction::Fence { .. }
        )
    }
}

/// The steps of a request.
#[derive(Debug)]
pub(super) enum ActionStep {
    /// The first step. It lasts while the disk is being read, or the member backs off after a failed write. A request returns
    /// here if an earlier write has failed before its marker was tried.
    Waiting,
    /// The member polls the other voters, to find out whether the action is safe.
    Polling {
        /// When it asks the silent voters again.
        asks_again_at: Instant,
        /// When it decides without them.
        timeout_at: Instant,
    },
    /// Its marker file is being written.
    Marking(IoId),
    /// The marker of a fence is durable, and the present role ends because of it. The answer waits until it has ended.
    Leaving,
    /// Leadership was given up; another leader should be elected by this time.
    Electing(Instant),
    /// A change of the members is proposed; its version.
    Reconfiguring(Zxid),
    /// A snapshot is being restored.
    Restoring(IoId),
    /// A snapshot is being written.
    Snapshotting(Zxid),
}
