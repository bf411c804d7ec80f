//! The ordered stream of disk operations (invariant 1), and which role may act when one completes (invariant 5).
//!
//! The disk carries out operations in the order of their numbers, so the completion of one implies all earlier ones. A role
//! makes one thing durable before another just by submitting them in that order.
//!
//! Every operation carries the *incarnation* of the role that asked for it. When a role ends, the incarnation is
//! incremented. An operation of the old role still changes the durable state when it completes, but no role is told, so
//! nothing is sent for it.
//!
//! While the disk lacks space, appends are *held* in front of the stream. `zab/member/space.rs` decides for how long. They get
//! their numbers only when they are released, so a few operations can overtake them: see [`IoStream::submit`].

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use zk_jute::{Epoch, Zxid};

use crate::admin_actions::Marker;
use crate::config::Membership;
use crate::effect::{Effect, IoId, PersistOp, Sink};
use crate::mutants::{mutant, mutate};
use crate::time::Instant;
use crate::tree::DataTree;

/// What an operation did, as far as that matters when it completes.
#[derive(Clone, Debug)]
pub(crate) enum IoKind {
    Load,
    Append(Zxid),
    AcceptedEpoch(Epoch),
    CurrentEpoch(Epoch),
    /// What the next truncation or snapshot removes, and the leader lacks, was saved for a user.
    Keep,
    /// Transactions from other members were put into a gap of a damaged log.
    RepairLog,
    Truncate,
    /// The snapshot that becomes the tree, where the log that came with it ends, and the current epoch.
    Install {
        tree_snapshot: Box<DataTree>,
        end: Zxid,
        current: Epoch,
    },
    RollLog,
    /// A configuration is committed.
    Members(Arc<Membership>),
    /// A proposed configuration was stored, or removed.
    SeenMembers,
    Marker(Marker),
    /// The file that records an orderly stop, with the end of the log.
    CleanMarker(Zxid),
}

#[derive(Debug)]
struct PendingIo {
    io: IoId,
    kind: IoKind,
    incarnation: u64,
}

/// An append that waits for free space on the disk. It has no number yet.
#[derive(Debug)]
struct HeldAppend {
    op: PersistOp,
    bytes: usize,
    since: Instant,
}

/// A completed operation.
#[derive(Debug)]
pub(crate) struct CompletedIo {
    pub kind: IoKind,
    /// True if the role that asked for it still exists.
    pub current: bool,
}

/// Numbers operations and remembers them until they complete.
///
/// Bound: one entry per outstanding operation; appends are bounded by the proposals a leader lets be outstanding.
#[derive(Debug, Default)]
pub(crate) struct IoStream {
    last: u64,
    pending: VecDeque<PendingIo>,
    incarnation: u64,
    held: VecDeque<HeldAppend>,
    held_bytes: usize,
}

impl IoStream {
    /// Emits `op`. To keep the order, it normally releases all held appends first, even if the disk still lacks space.
    pub(crate) fn submit(&mut self, op: PersistOp, out: &mut dyn Sink) -> IoId {
        // The start of a new log file overtakes them, so that they go into that file. A configuration and a
        // marker file may be ahead of the log. If they released the appends, a reconfiguration or
        // an admin action behind a long backlog would fill the volume.
        let is_configuration = matches!(op, PersistOp::WriteMembers(_) | PersistOp::WriteSeenMembers(_));
        mutate!(mutant!("configuration_releases_backlog") => is_configuration = false);
        let overtakes = is_configuration || matches!(op, PersistOp::RollLog | PersistOp::Marker(_));

        if !overtakes {
            while !self.held.is_empty() {
                self.release_one(out);
            }
        }
        self.emit(op, out)
    }

    /// Queues an append without emitting it. `committed` is stored with it, so that a later start can tell a lost write from one
    /// that no client saw succeed.
    pub(crate) fn hold(&mut self, zxid: Zxid, bytes: Bytes, committed: Zxid, now: Instant) {
        let len = bytes.len();
        self.held_bytes += len;
        let op = PersistOp::Append { zxid, bytes, committed };
        self.held.push_back(HeldAppend { op, bytes: len, since: now });
    }

    /// Emits the oldest held append.
    pub(crate) fn release_one(&mut self, out: &mut dyn Sink) {
        let Some(append) = self.held.pop_front() else { return };
        self.held_bytes -= append.bytes;
        self.emit(append.op, out);
    }

    /// Forgets the held appends. The journal still has their transactions, so a member that goes on must read its disk again.
    pub(crate) fn drop_held(&mut self) {
        self.held.clear();
        self.held_bytes = 0;
    }

    /// Since when the oldest held append waits.
    pub(crate) fn held_since(&self) -> Option<Instant> {
        self.held.front().map(|oldest| oldest.since)
    }

    /// The bytes of the appends that wait for disk space.
    pub(crate) const fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    fn emit(&mut self, op: PersistOp, out: &mut dyn Sink) -> IoId {
        self.last += 1;
        let io = IoId(self.last);
        let kind = match &op {
            PersistOp::Load { .. } => IoKind::Load,
            PersistOp::Keep(_) => IoKind::Keep,
            PersistOp::RepairLog(_) => IoKind::RepairLog,
            PersistOp::Append { zxid, .. } => IoKind::Append(*zxid),
            PersistOp::WriteAcceptedEpoch(epoch) => IoKind::AcceptedEpoch(*epoch),
            PersistOp::WriteCurrentEpoch(epoch) => IoKind::CurrentEpoch(*epoch),
            PersistOp::Truncate { .. } => IoKind::Truncate,
            PersistOp::InstallSnapshot { tree_snapshot, tail, current, .. } => {
                let end = tail.last().map_or(tree_snapshot.last_processed(), |(zxid, _)| *zxid);
                IoKind::Install { tree_snapshot: tree_snapshot.clone(), end, current: *current }
            }
            PersistOp::RollLog => IoKind::RollLog,
            PersistOp::WriteMembers(members) => IoKind::Members(Arc::clone(members)),
            PersistOp::WriteSeenMembers(_) => IoKind::SeenMembers,
            PersistOp::Marker(marker) => IoKind::Marker(marker.clone()),
            PersistOp::WriteCleanMarker { zxid, .. } => IoKind::CleanMarker(*zxid),
        };

        self.pending.push_back(PendingIo { io, kind, incarnation: self.incarnation });
        out.emit(Effect::Persist { io, op });
        io
    }

    /// Takes everything up to and including `io` off the stream.
    pub(crate) fn complete(&mut self, io: IoId) -> Vec<CompletedIo> {
        let mut done = Vec::new();
        while let Some(pending) = self.pending.pop_front_if(|oldest| oldest.io <= io) {
            done.push(CompletedIo { kind: pending.kind, current: pending.incarnation == self.incarnation });
        }
        done
    }

    /// Drops everything outstanding, because the disk carries out nothing from the failed `io` on. Returns whether that was a
    /// truncation, or `None` if `io` is not outstanding, as in a second report of the same failure. Nothing is dropped then. A
    /// log that cannot be truncated is a special case for the caller, because a snapshot from the leader cures it.
    pub(crate) fn fail(&mut self, io: IoId) -> Option<bool> {
        let failed = self.pending.iter().find(|pending| pending.io == io)?;
        let truncation = matches!(failed.kind, IoKind::Truncate);
        self.pending.clear();
        self.drop_held();
        Some(truncation)
    }

    /// The role ended: its operations must not cause any packet when they complete.
    pub(crate) fn begin_incarnation(&mut self) {
        self.incarnation += 1;
    }

    /// The newest configuration that is committed and being written.
    pub(crate) fn members_on_their_way(&self) -> Option<&Arc<Membership>> {
        self.pending.iter().rev().find_map(|pending| match &pending.kind {
            IoKind::Members(members) => Some(members),
            _ => None,
        })
    }

    /// True if nothing is outstanding.
    pub(crate) fn is_drained(&self) -> bool {
        self.pending.is_empty() && self.held.is_empty()
    }

    /// Number of operations that the disk has. Held appends are not among them.
    pub(crate) fn depth(&self) -> u64 {
        self.pending.len() as u64
    }
}
