//! What the server status of a member says about its problems, its disk and its epoch files.

use crate::member_data::MemberData;
use crate::server_status::ServerStatus;
use crate::states::{DiskState, ResyncPhase, Role};

impl<Id> ServerStatus<Id> {
    /// Whether it says that it leads. A standalone server counts as a leader.
    #[must_use]
    pub fn leads(&self) -> bool {
        matches!(self.role, Role::Leader | Role::Standalone)
    }

    /// The used share of the data disk, from 0 to 100, or the share that the znodes have of their limit, if that is nearer. None
    /// until the member has measured its disk.
    #[must_use]
    pub fn disk_used_percent(&self) -> Option<u64> {
        let (free, total) = (self.disk_free_bytes, self.disk_total_bytes);
        let of_data = self.disk_shortage.as_ref().and_then(|shortage| shortage.data_percent).unwrap_or(0);
        (total > 0).then(|| (100 - (free.min(total) / (total / 100).max(1)).min(100)).max(of_data.min(100)))
    }

    /// How full the data disk is. If the state is unknown, less than a twentieth and less than 1 GiB of
    /// free space counts as low.
    #[must_use]
    pub fn disk(&self) -> DiskState {
        const SMALL: u64 = 1 << 30;

        if self.disk_full {
            return DiskState::Critical;
        }

        let is_nearly_full = self.disk_free_bytes < SMALL.min(self.disk_total_bytes / 20);
        match self.disk_state {
            DiskState::Unknown if is_nearly_full => DiskState::Low,
            reported => reported,
        }
    }

    /// Whether the data disk is full or nearly so.
    #[must_use]
    pub fn disk_pressure(&self) -> bool {
        matches!(self.disk(), DiskState::Low | DiskState::Critical)
    }

    /// Whether it leads, and refuses writes that add data because its disk is full, or one that each quorum needs. The alert
    /// and the operator's status both take `DiskFull` from here.
    #[must_use]
    pub fn refuses_for_full_disk(&self) -> bool {
        self.leads() && (self.disk() == DiskState::Critical || self.quorum_disk_full)
    }

    /// Whether it is replacing its data with the leader's now.
    #[must_use]
    pub fn resyncing(&self) -> bool {
        let phase = self.resync.as_ref().map(|resync| resync.phase);
        phase.is_some_and(|phase| !matches!(phase, ResyncPhase::Done | ResyncPhase::Failed))
    }

    /// Whether a resync has begun long ago, and no data arrives. A full disk is a problem of its own.
    #[must_use]
    pub fn resync_hangs(&self) -> bool {
        const LIMIT_MS: u64 = 30_000;

        let is_late = self.resync.as_ref().is_some_and(|resync| resync.decided_ms_ago > LIMIT_MS);
        self.resyncing() && is_late && self.synchronization.is_none() && !self.disk_pressure()
    }

    /// The problems that a member knows by itself, by their reasons in the operator's status, and whether it has each. The server
    /// and the operator both export them for the alerts. One cause gives one problem, besides `NoLeader`.
    #[must_use]
    pub fn problems(&self) -> [(&'static str, bool); 11] {
        let has_failed = self.resync.as_ref().is_some_and(|resync| resync.phase == ResyncPhase::Failed);
        // Once a resync has begun, the fault that caused it no longer counts.
        let awaits_repair = !self.resyncing() && !has_failed;
        let data = self.data();
        let is_alone = self.role == Role::Standalone;
        let knows_epochs = self.data_error.is_none() && !is_alone && !self.disk_stale;

        [
            ("NoLeader", !self.synced || self.leader_id.is_none() && !is_alone),
            ("MembersDivergent", awaits_repair && data == MemberData::Diverged),
            ("DataUnusable", awaits_repair && data == MemberData::Damaged),
            ("DataInDoubt", awaits_repair && data == MemberData::Suspected),
            ("EpochFileUnhealthy", awaits_repair && knows_epochs && self.epoch_fault().is_some()),
            ("ResyncFailed", has_failed || self.resync_hangs()),
            ("HistoryKept", self.kept_histories().next().is_some()),
            ("DiskPressure", self.disk_pressure()),
            ("DiskFull", self.refuses_for_full_disk()),
            ("MemoryFull", self.leads() && self.memory.full),
            ("WritesSlow", self.latency.is_slow),
        ]
    }

    /// The fault of the epoch files: they cannot be read, or they differ from the values in memory (invariants 3 and
    /// 8).
    #[must_use]
    pub fn epoch_fault(&self) -> Option<String> {
        if let Some(error) = &self.epoch_files_error {
            return Some(error.clone());
        }

        let (accepted, current) = (self.accepted_epoch_disk, self.current_epoch_disk);
        if self.synced && (accepted, current) != (Some(self.accepted_epoch), Some(self.current_epoch)) {
            return Some(format!(
                "acceptedEpoch and currentEpoch are {} and {} in memory, {} and {} on disk",
                self.accepted_epoch,
                self.current_epoch,
                shown(accepted),
                shown(current)
            ));
        }

        match (accepted, current) {
            (Some(accepted), Some(current)) if accepted < current => {
                Some(format!("acceptedEpoch {accepted} is below currentEpoch {current}"))
            }
            _ => None,
        }
    }
}

fn shown(epoch: Option<i64>) -> String {
    epoch.map_or_else(|| "missing".to_owned(), |epoch| epoch.to_string())
}
