//! `/commands/member`: all that the operator of Kubernetes needs to know about a member, as one JSON object. Upstream
//! has no such command.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use serde_json::{Value, json};
use zk_core::client::why_no_keeper_features;
use zk_core::input::{Diagnosis, DiskHeadroom, LogPosition};
use zk_core::peer_status::{DataProblem, PeerStatus, Resync, ResyncPhase, Role};
use zk_member_api::{self as api, Digest, DiskState, ResyncReport, SelfCheck, ServerStatus, Zxid};

use super::context::Admin;
use super::disk_shortage::disk_shortage;
use super::operator::chroot_record::records;
use crate::disk::status;

/// Digests in the answer, apart from the present one: the newest at round zxids.
const DIGESTS_SHOWN: usize = 16;
/// The operator asks often, and keeps earlier elections in the status.
const ABSENCES_SHOWN: usize = 3;

fn self_check(check: status::SelfCheck) -> SelfCheck {
    SelfCheck { checked_ms_ago: u64::try_from(check.at.elapsed().as_millis()).ok(), faults: check.faults }
}

pub(crate) fn api_position((epoch, zxid): LogPosition) -> api::LogPosition {
    api::LogPosition { epoch: epoch.get().into(), zxid: Zxid(zxid.0) }
}

const fn epoch_end(row: &zk_jute::epochs::HistoryPoint) -> api::EpochEnd {
    api::EpochEnd { zxid: Zxid(row.zxid.0), began_ms: row.began_ms }
}

fn resync_status(resync: &Resync, wall_ms: i64) -> ResyncReport {
    let text = |text: &Option<Arc<str>>| text.as_deref().map(str::to_owned);
    ResyncReport {
        phase: match resync.phase {
            ResyncPhase::Quarantining => api::ResyncPhase::MovingAside,
            ResyncPhase::Syncing => api::ResyncPhase::Syncing,
            ResyncPhase::Comparing => api::ResyncPhase::Comparing,
            ResyncPhase::Done => api::ResyncPhase::Done,
            ResyncPhase::Failed => api::ResyncPhase::Failed,
        },
        decided_ms_ago: wall_ms.saturating_sub(resync.since_ms).max(0).unsigned_abs(),
        quarantine: text(&resync.quarantine),
        error: text(&resync.error),
    }
}

fn data_problem(problem: &DataProblem) -> api::DataProblem {
    let (state, Diagnosis { cause, advice, .. }) = match problem {
        DataProblem::Unverified(wait) => (api::DataState::Unverified, Diagnosis::from(&**wait)),
        DataProblem::Damaged(why) => (api::DataState::Damaged, why.clone()),
        DataProblem::Diverged(why) => (api::DataState::Diverged, why.clone()),
    };
    api::DataProblem { state, cause, advice }
}

/// The answer, from data that [`Admin::status_with_disk`] has just read.
pub(super) fn member(admin: &Admin, peer_status: &PeerStatus) -> Value {
    serde_json::to_value(server_status(admin, peer_status))
        .unwrap_or_else(|failure| json!({ "error": failure.to_string() }))
}

pub(super) fn server_status(admin: &Admin, peer_status: &PeerStatus) -> ServerStatus {
    let my_id = admin.config.my_id;
    let members = admin.members.committed();
    let disk = admin.disk.last();
    let (epochs, usage) = (disk.epochs, disk.usage);
    let flags_off =
        why_no_keeper_features(&admin.shared, &admin.config.peer.rules).filter(|_| peer_status.serving);
    ServerStatus {
        error: None,
        version: env!("CARGO_PKG_VERSION").to_owned(),
        boot_id: admin.boot_id.clone(),
        my_id: my_id.0,
        role: role(peer_status),
        leader_id: peer_status.leader.map(|id| id.0),
        accepted_epoch: peer_status.accepted_epoch.get().into(),
        current_epoch: peer_status.current_epoch.get().into(),
        accepted_epoch_disk: epochs.accepted.map(i64::from),
        current_epoch_disk: epochs.current.map(i64::from),
        epoch_files_error: epochs.error,
        zxid_appended: Zxid(peer_status.zxid_appended.0),
        zxid_logged: Zxid(peer_status.zxid_logged.0),
        zxid_committed: Zxid(peer_status.zxid_committed.0),
        zxid_applied: Zxid(peer_status.zxid_applied.0),
        synced: peer_status.serving,
        voters: members.as_ref().map_or(vec![my_id.0], |members| ids(members.voters())),
        observers: ids(members.iter().flat_map(|members| members.observers())),
        synced_voters: synced(peer_status, my_id.0, true),
        synced_observers: synced(peer_status, my_id.0, false),
        sync_queue_depth: peer_status.sync_queue_depth,
        config_version: Zxid(members.as_ref().map_or(0, |members| members.version)),
        config: members.map(|members| members.to_text()),
        digests: digests(admin),
        digest_mismatches: peer_status.digest_mismatches,
        disk_free_bytes: usage.free,
        disk_total_bytes: usage.total,
        inodes_free: usage.inodes_free,
        disk_full: admin.storage.is_full(&usage),
        disk_stale: disk.stale,
        disk_slow: peer_status.disk_slow,
        read_only: peer_status.read_only,
        disk_state: disk_state(peer_status.disk_headroom()),
        disk_shortage: disk_shortage(admin, peer_status),
        disk_reserve: disk.reserve,
        quorum_disk_full: peer_status.quorum_disk_full,
        memory: memory(admin, peer_status),
        self_check: admin.storage.self_check().map(self_check).unwrap_or_default(),
        draining: peer_status.draining,
        fenced: peer_status.fence.is_some(),
        fence_reason: peer_status.fence.as_deref().map(str::to_owned),
        data_problem: peer_status.unusable.as_ref().map(data_problem),
        data_error: peer_status.unusable.as_ref().map(ToString::to_string),
        diverged: matches!(peer_status.unusable, Some(DataProblem::Diverged(_))),
        doubt: peer_status.suspected_divergence.map(|suspicion| suspicion.to_string()),
        trusted: peer_status.trusted,
        promised: peer_status.last_acked.map(api_position),
        set_aside: disk.set_aside,
        epochs: peer_status.epochs.rows().iter().map(epoch_end).collect(),
        no_history: peer_status.no_history,
        awaited_members: ids(peer_status.awaited_members.iter().copied()),
        following: admin.config.following.is_some(),
        resync: peer_status.resync.as_ref().map(|resync| resync_status(resync, admin.clock.now().wall_ms)),
        last_fault: admin.storage.faults.last(),
        synchronization: admin.record.synchronization(),
        reload: admin.config.live.get().reload_status.clone(),
        users_refused_at: admin.config.sasl.refused_at.read().clone(),
        secret_session_passwords: admin.has_secret_session_passwords(),
        has_chroots: records(&admin.tree()).next().is_some(),
        has_shares: admin.tree().shares().next().is_some(),
        latency: admin.latency(),
        heals_alone: admin.shared.heals_alone.load(Ordering::Relaxed),
        zone: admin.config.peer.rules.keeper_extensions.then(|| admin.shared.zone.read().to_string()),
        keeper_flags_off: flags_off.map(str::to_owned),
        clean_marker: disk.clean_marker,
        uptime_ms: admin.clock.uptime_ms(),
        client_port: admin.members.client_address().map_or(0, |address| address.port),
        sessions: peer_status.sessions,
        connections: admin.connections.count() as u64,
        outstanding: peer_status.outstanding,
        absences: admin.record.absences(ABSENCES_SHOWN),
    }
}

fn ids(servers: impl Iterator<Item = zk_jute::ServerId>) -> Vec<i64> {
    servers.map(|id| id.0).collect()
}

const fn disk_state(headroom: DiskHeadroom) -> DiskState {
    match headroom {
        DiskHeadroom::Enough => DiskState::Ok,
        DiskHeadroom::Low => DiskState::Low,
        DiskHeadroom::Critical => DiskState::Critical,
    }
}

pub(super) fn memory(admin: &Admin, peer_status: &PeerStatus) -> api::MemoryStatus {
    api::MemoryStatus {
        limit_bytes: admin.shared.memory.read().limit as u64,
        data_bytes: admin.shared.tree.read().footprint() as u64,
        data_max_bytes: peer_status.data_max as u64,
        full: peer_status.memory_full,
    }
}

pub(super) const fn role(peer_status: &PeerStatus) -> api::Role {
    if peer_status.draining {
        return api::Role::Draining;
    }
    match peer_status.role {
        // It may stay in that role for as long as it is suspected of divergence, and serves no client.
        Role::Leading | Role::Following | Role::Observing if peer_status.suspected_divergence.is_some() => {
            api::Role::Looking
        }
        Role::Leading => api::Role::Leader,
        Role::Following => api::Role::Follower,
        Role::Observing => api::Role::Observer,
        Role::Standalone => api::Role::Standalone,
        Role::Loading | Role::Looking => api::Role::Looking,
        Role::Fenced => api::Role::Fenced,
        Role::Unusable => api::Role::Unusable,
        Role::Draining | Role::Halted => api::Role::Draining,
    }
}

/// Ids of the synced learners; the leader counts itself among the voters once it serves.
fn synced(peer_status: &PeerStatus, my_id: i64, voters: bool) -> Vec<i64> {
    if peer_status.role != Role::Leading {
        return Vec::new();
    }
    let learners = peer_status.learners.iter().filter(|learner| learner.synced && learner.voter == voters);
    let mut ids: Vec<i64> = learners.map(|learner| learner.sid.0).collect();
    if voters && peer_status.serving && !ids.contains(&my_id) {
        ids.push(my_id);
    }
    ids.sort_unstable();
    ids
}

fn digests(admin: &Admin) -> Vec<Digest> {
    let tree = admin.shared.tree.read();
    let log = tree.digest_log();
    let skip = log.iter().len().saturating_sub(DIGESTS_SHOWN);
    let mut shown: Vec<_> = log.iter().skip(skip).collect();
    let present = (tree.last_processed(), tree.digest());
    if shown.last() != Some(&present) {
        shown.push(present);
    }
    let digest = |(zxid, digest): (zk_jute::Zxid, i64)| Digest {
        zxid: Zxid(zxid.0),
        digest: format!("{digest:#x}"),
        version: zk_core::tree::DIGEST_VERSION.into(),
    };
    shown.into_iter().map(digest).collect()
}
