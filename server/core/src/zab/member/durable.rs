//! The state in memory that follows the disk (invariant 3): the epochs, the durable zxid, the [`Marker`]s,
//! and an installed snapshot. It advances here, when an operation has become durable or the disk
//! was read. So a member never votes or acknowledges with something that a crash could take back. If the data on the disk is
//! unusable, `peer/unusable.rs` takes what was read instead.

use std::sync::Arc;

use zk_jute::Zxid;

use super::Ctx;
use super::load_state::LoadState;
use crate::admin_actions::Marker;
use crate::effect::{Effect, Observation, PersistOp};
use crate::input::LoadedData;
use crate::mutants::{mutant, mutate};
use crate::recovery::resync::Resync;
use crate::tree::DataTree;
use crate::zab::io_stream::{CompletedIo, IoKind};

impl Ctx<'_> {
    /// Updates the state in memory after the operation `done`, whichever role asked for it.
    pub(crate) fn advance(&mut self, done: &CompletedIo) {
        let member = &mut *self.member;
        match &done.kind {
            IoKind::Append(zxid) => {
                member.journal.logged(*zxid);
                member.last_logged_at = self.now.mono;
            }
            IoKind::AcceptedEpoch(epoch) => {
                member.epochs.accepted = *epoch;
                self.out.emit(Effect::Observe(Observation::EpochAccepted(*epoch)));
            }
            IoKind::CurrentEpoch(epoch) | IoKind::Install { current: epoch, .. } => {
                member.epochs.current = *epoch;
                member.data_state.epoch_entered();
                self.out.emit(Effect::Observe(Observation::EpochCurrent(*epoch)));
            }
            IoKind::Marker(Marker::Fence { reason }) => {
                member.data_state.found_fence(Some(Arc::clone(reason)))
            }
            IoKind::Marker(Marker::Unfence) => member.data_state.found_fence(None),
            // The member has heard that no voter has more than its files, so those count as intact again.
            IoKind::Marker(Marker::Confirmed(current)) => {
                member.epochs.current = *current;
                member.data_state.become_intact();
            }
            IoKind::Marker(Marker::Resync { since_ms, .. }) => member.resync = Some(Resync::begun(*since_ms)),
            IoKind::Marker(Marker::TakeBack) => member.resync = None,
            IoKind::Marker(Marker::Resynced) => {
                if let Some(resync) = &mut member.resync {
                    resync.done();
                }
            }
            IoKind::Members(members) => member.configured(Arc::clone(members), self.out),
            // These change nothing here. Some take effect when the disk is read next, such as `GiveUp` and `Trust`.
            IoKind::Load
            | IoKind::Marker(
                Marker::GiveUp { .. } | Marker::Trust { .. } | Marker::Lineage(_) | Marker::DurableLineage(_),
            )
            | IoKind::Keep
            | IoKind::RepairLog
            | IoKind::Truncate
            | IoKind::RollLog
            | IoKind::SeenMembers
            | IoKind::Marker(
                Marker::Initialize | Marker::Diverged | Marker::Copy(_) | Marker::Committed(_),
            )
            | IoKind::CleanMarker(_) => {}
        }

        if let IoKind::Install { tree_snapshot, end, .. } = &done.kind {
            // The old history is gone from the disk. So the member forgets how far that was committed, its wish for a snapshot,
            // and the fingerprints of its old snapshots.
            member.committed_before = Zxid::ZERO;
            member.data_state.need_no_snapshot();
            member.lineage_tracker.forget_history();

            // If the role that asked for the installation has ended, the member
            // reads its disk again instead (invariant 10).
            if done.current {
                self.adopt_installed(tree_snapshot, *end);
            }
        }

        let epochs_are_ordered = self.member.epochs.accepted >= self.member.epochs.current;
        mutate!(mutant!("current_epoch_first") || mutant!("epoch_memory_first") => epochs_are_ordered = true);
        assert!(epochs_are_ordered, "accepted epoch fell behind current");
    }

    /// Makes an installed snapshot the tree. The log that came with it is durable up to `log_end`.
    fn adopt_installed(&mut self, snapshot: &DataTree, log_end: Zxid) {
        let member = &mut *self.member;
        member.load = LoadState::default();
        // A suspicion against the old tree, or a person's trust in it, does not hold for the new one.
        member.data_state.forget_tree();
        member.lineage_tracker.record_snapshot(snapshot);

        member.adopt_tree(snapshot.clone(), self.now);
        member.journal.installed(snapshot.last_processed(), log_end);

        // A start that finds transactions only in the log asks for a snapshot. The installed one makes that unnecessary.
        member.snapshots.lacks(false);
        member.data_state.become_intact();
        if let Some(resync) = &mut member.resync {
            resync.installed();
        }
    }

    /// Tells the disk what is committed, so that the member still knows it after a restart. Each append does that too, but none
    /// follows the last write. So a role calls this with each heartbeat, and the commit is written only if no disk operation is
    /// under way. The file `lineage` does not wait for that.
    pub(crate) fn record_commit(&mut self) {
        let committed = self.member.known_committed();
        if committed != self.member.recorded_commit && self.member.io.is_drained() {
            self.member.recorded_commit = committed;
            self.member.io.submit(PersistOp::Marker(Marker::Committed(committed)), self.out);
        }
        self.record_lineage();
    }

    /// Writes the file `lineage` if that is due. It has the ends of the epochs, and the evidence that reveals a restored disk.
    pub(crate) fn record_lineage(&mut self) {
        // A snapshot may have commits that the own log does not have yet.
        // `known_committed` ends with the durable log, and `journal.committed()` does not.
        let committed = self.member.known_committed().max(self.member.journal.committed());
        let epochs = self.member.journal.epochs().at(committed);
        let marker = if self.member.lineage_tracker.has_unwritten_record() {
            Marker::DurableLineage
        } else {
            Marker::Lineage
        };
        if let Some(lineage) =
            self.member.lineage_tracker.take_due(epochs, self.now.mono, self.member.config.tick_ms)
        {
            self.member.io.submit(PersistOp::Marker(marker(lineage)), self.out);
        }
    }

    /// Starts again from what was read from disk.
    pub(crate) fn recover(&mut self, mut loaded: Box<LoadedData>) {
        let member = &mut *self.member;
        member.epochs.accepted = loaded.accepted;
        member.epochs.current = loaded.current;
        member.data_state.loaded(&mut loaded);
        member.lineage_tracker.loaded(&loaded.lineage, member.members.committed.voter_set());
        member.renew_quorum();
        member.resync =
            Resync::found(loaded.resync.take(), member.data_state.no_history(), member.resync.take());
        // If the log has transactions that no snapshot has, the member writes one when it serves, as upstream does at a start.
        member.snapshots.lacks(!loaded.tail.is_empty());

        // The journal starts again at the snapshot, so `committed_before` keeps what is known to be committed: from memory
        // or from the disk, but no more than the log still has.
        member.committed_before = member.committed_before.max(loaded.committed).min(loaded.last_logged);
        member.journal.reset(&mut loaded);

        let snapshot_zxid = loaded.replayed.from;
        let snapshot_fingerprint = loaded.replayed.fingerprint;
        self.take_loaded(loaded.tree, loaded.replayed);
        self.member.load_stored_members(loaded.last_logged, self.out);
        self.examine_tree(snapshot_zxid, snapshot_fingerprint);
    }
}
