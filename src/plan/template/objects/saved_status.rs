//! The part of a status that is saved outside of the resource, so that it outlasts the resource.
//!
//! The operator derives most of a status anew from what it observes. A *hint* is a field that it cannot derive, such as the last
//! template with which the members worked. Velero and `kubectl apply` create a resource without its status. So the ConfigMap with
//! the members has a copy of the hints, and the operator reads it when a new resource takes over that ConfigMap.

use k8s_openapi::api::core::v1::ConfigMap;
use zk_crd::{MemberStatus, RolloutStatus, ZkEnsembleStatus};

/// The key of the copy in the ConfigMap.
pub(super) const HINTS: &str = "hints.json";

/// The hints of `status` that the operator cannot find again. They change seldom. The last zxid is not among them, because
/// restored volumes may be older on purpose.
#[must_use]
pub fn lasting_hints(status: &ZkEnsembleStatus) -> ZkEnsembleStatus {
    // The progress of a rollout is left out.
    let rollout = RolloutStatus {
        phase: Default::default(),
        updated: String::new(),
        current: None,
        progressed_at: None,
        last_step: None,
        hold: None,
        blocked_by: None,
        refused: false,
        ..status.rollout.clone()
    };
    let members = status
        .members
        .iter()
        .map(|member| MemberStatus { id: member.id, file_system: member.file_system, ..Default::default() })
        .collect();

    ZkEnsembleStatus {
        rollout,
        members,
        lost_writes: status.lost_writes.clone(),
        storage_classes: status.storage_classes.clone(),
        quorum_secret: status.quorum_secret.clone(),
        begun_empty: status.begun_empty.clone(),
        last_requests: status.last_requests.clone(),
        restore: status.restore.clone(),
        ..ZkEnsembleStatus::default()
    }
}

/// Reads the copy back. None if the ConfigMap has none.
///
/// # Errors
/// The copy cannot be read.
pub fn saved_hints(members: &ConfigMap) -> Result<Option<ZkEnsembleStatus>, serde_json::Error> {
    let text = members.data.as_ref().and_then(|data| data.get(HINTS));
    text.map(|text| serde_json::from_str(text)).transpose()
}
