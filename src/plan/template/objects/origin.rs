//! The ConfigMap `NAME.origin`, with the [`Origin`] that the backup agent stores. If that were a part of the agent's task, each
//! change of the spec would restart the agent.

use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;

use super::{DesiredState, Manifest};
use crate::agent::ORIGIN;
use crate::restore::Origin;

/// Name of the ConfigMap with the record of the [`Origin`].
#[must_use]
pub fn origin_name(ensemble: &str) -> String {
    format!("{ensemble}.origin")
}

/// That ConfigMap, if the ensemble has backups.
pub(super) fn manifest(desired_state: &DesiredState<'_>) -> Option<Manifest> {
    let ensemble = desired_state.ensemble;
    ensemble.spec.backup.as_ref()?;
    let body = json!({ "data": { ORIGIN: Origin::of(ensemble, ensemble.memory.network_policy).record().to_string() } });
    Some(desired_state.manifest::<ConfigMap>(&origin_name(ensemble.name()), body))
}
