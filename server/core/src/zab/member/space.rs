//! Keeps the log within its budget on the disk, and tells the leader how much [space for writes](WriteSpace) is left.
//!
//! A purge can remove a log only after a snapshot covers it, and the writes under way can be larger than a small volume. So when
//! the log outruns the snapshots, the member holds further appends: they are in the journal, but do not go
//! to the disk until a snapshot has freed space. A held append is not acknowledged, so its wait has a
//! [deadline](MemberState::held_append_deadline).
//!
//! The budget follows the free space. `log_max` is the most bytes that the log should have after the newest complete snapshot.

use std::sync::atomic::Ordering;

use zk_jute::quorum::QuorumPacket;
use zk_jute::{ServerId, Zxid};

use super::{Ctx, MemberState};
use crate::effect::PersistOp;
use crate::mutants::{mutant, mutate};
use crate::space::{DiskHeadroom, DiskReport, DiskSpace};
use crate::time::Instant;
use crate::zab::write_space::WriteSpace;

/// Btrfs has the rarest commits, every 30 s.
const UNSETTLED_MAX_MS: u64 = 40_000;

impl MemberState {
    /// The volumes were measured.
    pub(crate) fn space_measured(&mut self, space: &DiskSpace, now: Instant) -> DiskReport {
        // Space that does not come back may belong to a snapshot of the volume.
        let before = self.disk.map(|disk| disk.space);
        if before.is_none_or(|before| before.unsettled_bytes == 0) {
            self.unsettled_until = now.plus_ms(UNSETTLED_MAX_MS);
        }
        let unsettled_bytes =
            before.filter(|_| now < self.unsettled_until).map_or(0, |before| space.unsettled_since(&before));
        let space = DiskSpace { unsettled_bytes, ..*space };

        let report = space.judge(self.snapshot_bytes(), self.disk.as_ref());
        self.disk = Some(report);
        self.snapshots.set_budget(space.budget(report.data_bytes));
        self.snapshots.set_last_bytes(space.newest_snapshot_bytes);
        // The measurement has not seen the appends that are under way.
        self.space_for_data =
            space.for_data(report.data_bytes).saturating_sub(self.journal.unlogged_bytes() as u64);
        // The tree may have shrunk since the snapshot began that is being written.
        let coming =
            report.data_bytes.max(if self.snapshots.is_in_flight() { self.begun_snapshot_bytes } else { 0 });
        self.space_beside_snapshot = space.beside_snapshot(coming).saturating_sub(self.bytes_in_disk_queue());
        self.publish_disk_full();
        report
    }

    pub(crate) fn disk_headroom(&self) -> DiskHeadroom {
        self.disk.as_ref().map(DiskReport::headroom).unwrap_or_default()
    }

    fn bytes_in_disk_queue(&self) -> u64 {
        self.journal.unlogged_bytes().saturating_sub(self.io.held_bytes()) as u64
    }

    /// The tree may have grown or been loaded since the last measurement, and the appends in the queue come first.
    pub(super) fn has_room_for_snapshot(&self) -> bool {
        let Some(mut space) = self.disk.map(|disk| disk.space).filter(|space| !space.is_ignored()) else {
            return true;
        };
        if space.is_one_volume {
            space.snapshots.free = space.snapshots.free.saturating_sub(self.bytes_in_disk_queue());
        }
        space.budget(self.snapshot_bytes()).fits
    }

    /// What this member's disk still takes. With little space, a write may carry only as many bytes as the log has room for.
    fn own_space(&self) -> WriteSpace {
        let Some(disk) = &self.disk else { return WriteSpace::AMPLE };
        WriteSpace {
            is_full: disk.headroom() == DiskHeadroom::Critical,
            for_data: if disk.headroom() == DiskHeadroom::Enough { u64::MAX } else { self.space_for_data },
            data_max: disk.space.data_max(),
        }
    }

    /// What the member that orders the writes may admit: what fits on its own disk, and on those of a quorum.
    pub(crate) fn write_space(&self) -> WriteSpace {
        self.own_space().and(self.follower_space.of_quorum())
    }

    /// Adds the space on this member's disk to a packet for its leader.
    pub(crate) fn reporting_space(&self, packet: QuorumPacket) -> QuorumPacket {
        // If snapshots fit, this learner holds appends until a purge has freed space. A limit for them would only make the
        // leader refuse writes that fit.
        let is_low_for_now =
            |disk: &DiskReport| disk.headroom() == DiskHeadroom::Low && disk.for_data == DiskHeadroom::Enough;
        let frees_space = self.disk.as_ref().is_some_and(is_low_for_now) && self.snapshots.fits();
        let own = self.own_space();
        WriteSpace { for_data: if frees_space { u64::MAX } else { own.for_data }, ..own }.add_to(packet)
    }

    /// Reads the space on a learner's disk from its FOLLOWERINFO or PING.
    pub(crate) fn heard_of_space(&mut self, from: ServerId, packet: &QuorumPacket) {
        // The report may not have seen the proposals that are under way.
        let space = WriteSpace::read(packet).after(self.journal.unapplied_bytes() as u64);
        self.set_space_of(from, Some(space));
    }

    /// `None` for a learner that has lost its link.
    pub(super) fn set_space_of(&mut self, learner: ServerId, space: Option<WriteSpace>) {
        self.follower_space.update(learner, space, self.my_id(), &self.quorum);
        self.publish_disk_full();
    }

    /// Tells the connections whether a full disk is the reason for refusals. They then slow down clients that retry.
    fn publish_disk_full(&self) {
        self.shared.disk_full.store(self.write_space().is_full, Ordering::Relaxed);
    }

    pub(crate) fn snapshot_bytes(&self) -> u64 {
        self.applied_tree().snapshot_bytes()
    }

    /// The most bytes of transactions that a DIFF should have, from memory or from the logs. A learner writes no snapshot during a
    /// synchronization. Its volume is taken to be like this member's, unless it has reported less `space`.
    pub(super) fn diff_bytes_max(&self, space: WriteSpace) -> u64 {
        // A snapshot in place of the DIFF helps only if it is smaller, or goes to another volume.
        let has_log_volume = self.disk.as_ref().is_some_and(|disk| !disk.space.is_one_volume);
        self.snapshots.log_max().min(space.for_data).max(if has_log_volume {
            0
        } else {
            self.snapshot_bytes()
        })
    }

    /// True if the transactions in memory after `after` are too large for a DIFF to `learner`.
    pub(crate) fn overfills(&self, learner: ServerId, after: Zxid, until: Zxid) -> bool {
        let bytes: u64 = self.journal.history(after, until).map(|txn| txn.bytes.len() as u64).sum();
        bytes > self.diff_bytes_max(self.follower_space.of(learner))
    }

    /// True if old files can go only after another snapshot, and no transaction has come since the last one.
    pub(crate) fn needs_transaction_for_space(&self) -> bool {
        // Each snapshot needs a zxid of its own, so the caller then makes a transaction that changes nothing. That is not needed
        // while one waits to be applied (`backlog`).
        self.snapshots.lacks_transaction() && !self.journal.has_unapplied()
    }

    /// True if this member may take more writes of its clients. Without this limit, clients could pile up more than the
    /// snapshots free while an append may wait.
    pub(crate) const fn has_headroom_for_requests(&self) -> bool {
        self.clients.outstanding_bytes() as u64 <= self.snapshots.log_max() / 2
    }

    /// When the oldest held append goes to the disk in any case. `None` while the disk has other work, behind which the append would
    /// be acknowledged no sooner.
    pub(crate) fn held_append_deadline(&self) -> Option<Instant> {
        self.end_of_hold().filter(|_| self.io.depth() == 0)
    }

    /// A missing acknowledgement ends the role after syncLimit, so the oldest held append waits only for half of that.
    fn end_of_hold(&self) -> Option<Instant> {
        let since = self.io.held_since()?;
        Some(since.plus_ms(self.ticks_ms(self.config.sync_limit.max(1)) / 2))
    }

    /// True if the held appends exceed a whole log.
    pub(crate) const fn has_long_backlog(&self) -> bool {
        self.io.held_bytes() as u64 > self.snapshots.log_max()
    }

    /// After the end of a role: forgets the held appends if they exceed a whole log, and returns true if it did. This member has
    /// acknowledged none of them, and no snapshot could free enough space for them.
    pub(crate) fn drop_long_backlog(&mut self, stops: bool) -> bool {
        let is_long = self.has_long_backlog();
        mutate!(mutant!("end_of_role_releases_backlog") => is_long = false);
        if !is_long {
            return false;
        }

        // The journal still has them, so the member must read its disk again, unless its process `stops`.
        self.io.drop_held();
        if !stops {
            self.journal.mark_dirty();
        }
        true
    }

    /// True if the next transaction to apply is committed, and is not held.
    fn applies_without_links(&self) -> bool {
        let is_committed = self.journal.committed() > self.journal.applied();
        is_committed && self.journal.unapplied_bytes() > self.io.held_bytes()
    }

    /// True if the log may grow. `coming` is the bytes in the journal that are neither held nor handed to the disk.
    fn log_may_grow(&self, coming: usize) -> bool {
        // The snapshot policy counts only applied transactions. So it must be told of those that the disk has got beyond them.
        let unapplied = self.journal.unapplied_bytes().saturating_sub(self.io.held_bytes() + coming);
        let is_purging = self.disk.as_ref().is_some_and(|disk| disk.space.is_purging);
        let frees_space = is_purging || self.snapshots.is_in_flight();
        mutate!(mutant!("log_takes_the_room_of_a_snapshot") => frees_space = false);

        // A wait needs a snapshot or a purge that ends it.
        let is_within_budget = self.snapshots.allows(unapplied as u64);
        if frees_space {
            is_within_budget && self.space_beside_snapshot > 0
        } else {
            is_within_budget || !self.snapshots.fits()
        }
    }
}

impl Ctx<'_> {
    /// Hands the newest transaction of the journal to the disk, or holds it until a snapshot has freed space.
    pub(super) fn append_or_hold(&mut self, zxid: Zxid, bytes: bytes::Bytes) {
        self.member.space_for_data = self.member.space_for_data.saturating_sub(bytes.len() as u64);
        self.member.follower_space.count(bytes.len() as u64);
        let committed = self.member.journal.committed();
        // The log must stay in order, so an append never passes a held one.
        if self.member.io.held_since().is_none() && self.member.log_may_grow(bytes.len()) {
            self.member.space_beside_snapshot =
                self.member.space_beside_snapshot.saturating_sub(bytes.len() as u64);
            self.member.io.submit(PersistOp::Append { zxid, bytes, committed }, self.out);
        } else {
            self.member.io.hold(zxid, bytes, committed, self.now.mono);
        }
    }

    /// Hands held appends to the disk as far as the budget allows, and those that cannot wait any longer.
    pub(crate) fn release_appends(&mut self, will_serve: bool, reads_links: bool) {
        // A wait needs a snapshot that ends it. Another one begins only if the role will serve and applies more: transactions that
        // the disk has got, or those for which its links bring commits and acknowledgements.
        let waiting_helps = |member: &MemberState| {
            will_serve && (reads_links || member.snapshots.is_in_flight() || member.applies_without_links())
        };

        // All overdue appends go together, so that they share an fsync.
        let is_disk_idle = self.member.io.depth() == 0;
        while let Some(end) = self.member.end_of_hold() {
            let is_overdue = is_disk_idle && end <= self.now.mono;
            if waiting_helps(self.member) && !is_overdue && !self.member.log_may_grow(0) {
                return;
            }

            let held_bytes = self.member.io.held_bytes();
            self.member.io.release_one(self.out);
            let released = (held_bytes - self.member.io.held_bytes()) as u64;
            self.member.space_beside_snapshot = self.member.space_beside_snapshot.saturating_sub(released);
        }
    }
}
