//! Converts a [`PlannerMemory`] to and from its stored form, the fields of a status. No other code of the planner reads a status.
//!
//! What any build has stored must be readable. So this file also brings the older forms into today's.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use zk_crd::{
    ConditionExt as _, ConditionType, ConfigurationStatus, LastCommit, MemberStatus, NetworkPolicyStatus,
    Phase, Reason, RolloutStatus, Word, ZkEnsemble, ZkEnsembleStatus,
};
use zk_member_api::is_too_old;

use super::{Ensemble, LastCopy, MemberMemory, PlannerMemory, Reported, RolloutMemory};
use crate::membership::{MemberId, Membership};
use crate::revision::Revision;

/// The hashes of the templates that this operator cannot keep, whatever the tag of their image. The oldest builds recorded no hash.
const UNKNOWN_TEMPLATES: [&str; 3] = ["287d86daca", "8636129579", "391768c4b9"];

impl From<&ZkEnsemble> for Ensemble {
    fn from(stored: &ZkEnsemble) -> Self {
        let resource = Box::new(ZkEnsemble {
            metadata: stored.metadata.clone(),
            spec: stored.spec.clone(),
            status: None,
        });
        Self { resource, memory: stored.status.as_ref().map(PlannerMemory::read).unwrap_or_default() }
    }
}

impl PlannerMemory {
    /// The memory in `status`.
    #[must_use]
    pub fn read(status: &ZkEnsembleStatus) -> Self {
        // Without `lastCommit`, the last commit is in `awaitedZxid` during an outage, and otherwise in `zxid`.
        let zxid = status.awaited_zxid.as_ref().or(status.zxid.as_ref());
        let commit_without_time = zxid.map(|zxid| LastCommit { zxid: zxid.clone(), began_ms: None });
        // A status that names old data and has no `restoreSkipped` is that of an ensemble which was ready with this data. Its
        // restore may well have run, for an earlier resource, so it stays ready.
        let stays_ready = status.is_false(ConditionType::Restored).then_some(false);
        // A status with a revision and without `networkPolicy` is that of an ensemble whose client ports were open by default.
        let has_run = !status.rollout.revision.is_empty();
        let stays_open = has_run.then_some(NetworkPolicyStatus { open_by_default: true, written: false });

        Self {
            configuration: status.configuration.as_ref().map(read_configuration),
            rollout: read_rollout(&status.rollout),
            members: status.members.iter().map(|row| (MemberId(row.id), read_member(row))).collect(),
            handover: status.handover.clone(),
            quorum_secret: status.quorum_secret.clone(),
            storage_classes: status.storage_classes.clone(),
            network_policy: status.network_policy.or(stays_open),
            begun_empty: read_ids(&status.begun_empty),
            given_up: read_ids(&status.given_up),
            vote_bounds: status.vote_bounds.clone(),
            lost_pods: status.lost_pods.clone(),
            last_commit: status.last_commit.clone().or(commit_without_time),
            lost_writes: status.lost_writes.clone(),
            requests: status.requests.clone(),
            last_requests: status.last_requests.clone(),
            backup: status.backup.clone(),
            restore: status.restore.clone(),
            restore_skipped: status.restore_skipped.or(stays_ready),
            source_zxid: status
                .migration
                .as_ref()
                .and_then(|migration| migration.source_zxid.as_ref()?.parse().ok()),
            last_repair: status.last_repair.clone(),
            elections: status.elections.clone(),
            reported: read_reported(status),
        }
    }

    /// The memory in the fields of `figures`, which has a row for each member, and has `migration` during one.
    pub(crate) fn stored_in(&self, mut figures: ZkEnsembleStatus) -> ZkEnsembleStatus {
        for row in &mut figures.members {
            let MemberMemory { disk_percent, file_system, diverged_at } = self.member(MemberId(row.id));
            row.disk = disk_percent.map(|share| format!("{share}%"));
            row.file_system = file_system;
            row.diverged_at = diverged_at.map(Time);
        }
        if let Some(migration) = &mut figures.migration {
            migration.source_zxid = self.source_zxid.map(|zxid| zxid.to_string());
        }

        ZkEnsembleStatus {
            configuration: self.configuration.as_ref().map(stored_configuration),
            rollout: stored_rollout(&self.rollout, figures.rollout),
            handover: self.handover.clone(),
            quorum_secret: self.quorum_secret.clone(),
            storage_classes: self.storage_classes.clone(),
            network_policy: self.network_policy,
            begun_empty: stored_ids(&self.begun_empty),
            given_up: stored_ids(&self.given_up),
            vote_bounds: self.vote_bounds.clone(),
            lost_pods: self.lost_pods.clone(),
            last_commit: self.last_commit.clone(),
            lost_writes: self.lost_writes.clone(),
            requests: self.requests.clone(),
            last_requests: self.last_requests.clone(),
            backup: self.backup.clone(),
            restore: self.restore.clone(),
            restore_skipped: self.restore_skipped,
            last_repair: self.last_repair.clone(),
            elections: self.elections.clone(),
            ..figures
        }
    }

    /// The *hints*: the lasting part of the memory, as a status. Velero and `kubectl apply` create a resource without its status.
    /// So the ConfigMap with the members has the hints, and a new resource that takes it over begins with them.
    #[must_use]
    pub fn hints(&self) -> ZkEnsembleStatus {
        let members =
            self.members.keys().map(|id| MemberStatus { id: id.0, ..MemberStatus::default() }).collect();
        self.lasting().stored_in(ZkEnsembleStatus { members, ..ZkEnsembleStatus::default() })
    }
}

fn read_rollout(stored: &RolloutStatus) -> RolloutMemory {
    let progress = RolloutMemory {
        phase: Phase::ALL.into_iter().find(|phase| stored.phase == *phase),
        revision: Revision::recorded(&stored.revision),
        updated: stored.updated.clone(),
        started_at: read_time(stored.started_at.as_ref()),
        progressed_at: read_time(stored.progressed_at.as_ref()),
        last_step: stored.last_step.clone(),
        restarted_at: read_time(stored.restarted_at.as_ref()),
        ..RolloutMemory::default()
    };
    // The members then get this operator's template, and no missing member is created from the old one.
    if has_unusable_template(stored) {
        return progress;
    }

    RolloutMemory {
        completed_at: read_time(stored.completed_at.as_ref()),
        completed: stored.last_completed.as_deref().map(Revision::recorded),
        completed_release: stored.last_completed_release.clone(),
        completed_base: stored.last_completed_base.clone(),
        joined: stored.joined_revisions.iter().map(|text| Revision::recorded(text)).collect(),
        ..progress
    }
}

/// True if this operator cannot compute the last completed template, or cannot manage its server. An ensemble that is not ready
/// would otherwise keep that server for good.
fn has_unusable_template(stored: &RolloutStatus) -> bool {
    match &stored.last_completed_release {
        Some(release) => {
            // The text is `[REPOSITORY:]TAG-HASH`.
            let from_tag = release.rsplit(':').next().unwrap_or_default();
            is_too_old(from_tag) || UNKNOWN_TEMPLATES.iter().any(|hash| release.ends_with(hash))
        }
        // An ensemble in its first rollout has no release either.
        None => stored.last_completed.is_some() || stored.completed_at.is_some(),
    }
}

fn stored_rollout(memory: &RolloutMemory, figures: RolloutStatus) -> RolloutStatus {
    RolloutStatus {
        phase: memory.phase.map(Word::Known).unwrap_or_default(),
        revision: memory.revision.to_string(),
        updated: memory.updated.clone(),
        started_at: memory.started_at.map(Time),
        progressed_at: memory.progressed_at.map(Time),
        completed_at: memory.completed_at.map(Time),
        last_step: memory.last_step.clone(),
        last_completed: memory.completed.as_ref().map(ToString::to_string),
        last_completed_release: memory.completed_release.clone(),
        last_completed_base: memory.completed_base.clone(),
        joined_revisions: memory.joined.iter().map(ToString::to_string).collect(),
        restarted_at: memory.restarted_at.map(Time),
        ..figures
    }
}

fn read_member(row: &MemberStatus) -> MemberMemory {
    MemberMemory {
        disk_percent: row.disk.as_ref().and_then(|text| text.strip_suffix('%')?.parse().ok()),
        file_system: row.file_system,
        diverged_at: read_time(row.diverged_at.as_ref()),
    }
}

fn read_reported(status: &ZkEnsembleStatus) -> Reported {
    let outage =
        status.condition(ConditionType::Available).filter(|available| available.holds() == Some(false));
    // The condition is absent once the store has the last writes.
    let last_copy = match status.condition(ConditionType::BackupHealthy) {
        None => LastCopy::NotNeeded,
        Some(backup) if backup.because(Reason::LastCopyMissed) => LastCopy::Missed,
        Some(_) => LastCopy::Open,
    };
    Reported {
        unavailable_since: outage.map(|outage| outage.last_transition_time.0),
        problems: status.problems.clone(),
        last_copy,
    }
}

fn read_configuration(stored: &ConfigurationStatus) -> Membership {
    Membership {
        voters: read_ids(&stored.voters),
        observers: read_ids(&stored.observers),
        version: stored.version.parse().unwrap_or_default(),
    }
}

fn stored_configuration(membership: &Membership) -> ConfigurationStatus {
    ConfigurationStatus {
        version: membership.version.to_string(),
        voters: stored_ids(&membership.voters),
        observers: stored_ids(&membership.observers),
    }
}

fn read_ids(ids: &[u64]) -> BTreeSet<MemberId> {
    ids.iter().copied().map(MemberId).collect()
}

fn stored_ids(ids: &BTreeSet<MemberId>) -> Vec<u64> {
    ids.iter().map(|id| id.0).collect()
}

fn read_time(time: Option<&Time>) -> Option<Timestamp> {
    time.map(|time| time.0)
}
