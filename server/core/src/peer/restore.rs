//! Restoring a snapshot: it becomes the whole history (upstream `ZooKeeperServer.restoreFromSnapshot`, which replaces
//! the memory of one server and leaves its disk as it is).
//!
//! This server writes the snapshot to disk like one from a leader, and starts again from there. It refuses that in an ensemble:
//! the other members may acknowledge writes while this one restores the snapshot, and one of the two histories would be lost. The
//! exception is a member without any data, not even moved away for a resync, that looks for a leader: a new ensemble begins so.
//!
//! All sessions end, those in the snapshot too. A client that went on would be wrong about its locks and about the
//! nodes that it watches. When its session has expired, it starts again. With `keep_sessions`, as upstream, the
//! sessions of the snapshot go on.

use zk_jute::{Epoch, Zxid};

use super::{CtxParts, Peer, RoleState};
use crate::admin_actions::NOT_IN_ENSEMBLE;
use crate::effect::{IoId, PersistOp};
use crate::role::EndCause;
use crate::tree::DataTree;

/// There must be epochs left after the restored one.
const EPOCH_MAX: Epoch = Epoch::new(Epoch::MAX.get() / 2);

impl Peer {
    /// Ends the role and begins to install the snapshot. Returns the last disk operation of that.
    ///
    /// # Errors
    /// Why the snapshot cannot be restored.
    pub(super) fn restore(
        &mut self,
        parts: &mut CtxParts<'_>,
        tree_snapshot: &DataTree,
        keep_sessions: bool,
    ) -> Result<IoId, String> {
        let is_new = self.member.data_state.no_history()
            && self.member.resync.is_none()
            && matches!(self.role, RoleState::Looking(_));
        // A standalone server has no `membership`.
        if self.member.config.membership.is_some() && !is_new {
            return Err(NOT_IN_ENSEMBLE.to_owned());
        }
        // The new zxid must not be below what clients have seen: they would take this server for one that is behind,
        // and never connect again.
        let newest = tree_snapshot.last_processed().max(self.member.journal.appended());
        let Some(next_epoch) = newest.epoch().next().filter(|epoch| *epoch <= EPOCH_MAX) else {
            return Err(format!("the snapshot ends at {newest}, after which too few epoch numbers are left"));
        };
        // The restored tree gets the next zxid, which is in the next epoch if the counter is used up.
        let zxid = newest.next_in_epoch().unwrap_or(Zxid::new(next_epoch, 1));
        self.end_role(parts, EndCause::Other, "a snapshot is restored");
        // The member forgets the transactions that it has in memory, and its history ends at `zxid`.
        self.member.journal.replace_history(zxid, &Default::default());
        self.member.data_state.forget_tree();
        // The accepted epoch is written first: neither the log nor the current epoch may ever be ahead of it.
        let epochs =
            (self.member.epochs().accepted.max(zxid.epoch()), self.member.epochs().current.max(zxid.epoch()));
        self.member.io.submit(PersistOp::WriteAcceptedEpoch(epochs.0), parts.out);
        let mut tree_snapshot = Box::new(tree_snapshot.clone());
        if !keep_sessions {
            tree_snapshot.end_sessions(zxid);
        }
        tree_snapshot.advance_to(zxid);
        // No leader's link has brought this snapshot, and no transactions follow it (`tail`). It begins a new history, so the
        // record of the earlier epochs (`lineage`) is empty.
        let install = PersistOp::InstallSnapshot {
            link: None,
            tree_snapshot,
            current: epochs.1,
            tail: Vec::new(),
            lineage: Default::default(),
        };
        Ok(self.member.io.submit(install, parts.out))
    }
}
