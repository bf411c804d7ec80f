//! The ConfigMaps for members and clients. There are three kinds:
//!
//! - `NAME-REVISION` has the `zoo.cfg` of one revision. So a pod from an old template finds settings that fit it. Only the
//!   settings that running members reload change in it.
//! - `NAME-members` has the list of members, which pods read. It also has what the operator must not forget: the
//!   [`MembershipRecord`], and the [hints](crate::PlannerMemory::hints).
//! - `NAME.ca` has the operator's CA, for the pods of clients.

use std::fmt::Write as _;

use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};
use zk_crd::ZkEnsembleStatus;

use super::{CONFIG_DIR, DesiredState, Manifest, MembershipRecord};
use crate::revision::Revision;
use crate::template::reloaded::Reloaded;
use crate::template::secrets::AUTHORITY;
use crate::template::transition::TransitionStage;
use crate::template::zoo_cfg::{pod_settings, server_lines};

/// Label with the revision whose settings the ConfigMap has.
pub(super) const REVISION_LABEL: &str = "zkensemble.dev/revision";
/// Key and file name of the settings.
pub const SETTINGS: &str = "zoo.cfg";
/// Key and file name of the list of members, as upstream names it.
pub(super) const MEMBERS: &str = "zoo.cfg.dynamic";
/// Key of the [`MembershipRecord`].
const RECORD: &str = "record.json";
/// Key of the hints.
const HINTS: &str = "hints.json";

/// Name of the ConfigMap with the settings of `revision`.
pub(super) fn template_name(ensemble: &str, revision: &Revision) -> String {
    format!("{ensemble}-{revision}")
}

/// Name of the ConfigMap with the members.
#[must_use]
pub fn members_name(ensemble: &str) -> String {
    format!("{ensemble}-members")
}

/// Name of the ConfigMap with the operator's CA. Users often have an object `NAME-ca` of their own.
#[must_use]
pub fn client_ca_name(ensemble: &str) -> String {
    format!("{ensemble}.ca")
}

/// The ConfigMap with the operator's CA, if clients need it.
pub(super) fn client_ca(desired_state: &DesiredState<'_>) -> Option<Manifest> {
    let body = json!({ "data": { AUTHORITY: desired_state.client_ca.as_ref()? } });
    Some(desired_state.manifest::<ConfigMap>(&client_ca_name(desired_state.ensemble.name()), body))
}

/// The ConfigMap with the settings of the present revision.
pub(super) fn template(desired_state: &DesiredState<'_>) -> Manifest {
    let revision = &desired_state.revision;
    let body = json!({
        "metadata": { "labels": { REVISION_LABEL: revision.as_str() } },
        "data": { SETTINGS: pod_settings(desired_state.ensemble, TransitionStage::of(revision), CONFIG_DIR) },
    });
    desired_state.manifest::<ConfigMap>(&template_name(desired_state.ensemble.name(), revision), body)
}

/// Puts `settings`, which members reload, into `manifest`. Does nothing unless that is the ConfigMap of a revision.
///
/// `kept` is the existing ConfigMap, if the operator made it before its upgrade. This operator may render other
/// lines, so those of `kept` take the place of the rendered ones.
pub fn put_settings(manifest: &mut Manifest, settings: &Reloaded, kept: Option<&ConfigMap>) {
    let Some(rendered) = manifest.body["data"][SETTINGS].as_str() else { return };
    let kept_text = kept.and_then(|kept| kept.data.as_ref()?.get(SETTINGS));
    let text = kept_text.map_or(rendered, String::as_str);
    manifest.body["data"][SETTINGS] = settings.put_into(text).unwrap_or_else(|| text.to_owned()).into();
}

/// The ConfigMap with the members, and with the record once there is one.
///
/// A member uses the newest configuration that it finds, either here or on its disk, where a reconfiguration writes it.
/// A volume from before the ensemble was created again has an older version than this ConfigMap, so its list of members
/// does not count.
pub(super) fn members(desired_state: &DesiredState<'_>) -> Manifest {
    let mut lines =
        server_lines(desired_state.ensemble.name(), &desired_state.members, &desired_state.layout);
    if let Some(record) = &desired_state.record {
        // The list also has servers that are about to join or have just been removed, so that they find the members. No leader has
        // committed such a list. So its version is one below the committed one, and members prefer the list on their disks.
        let lists_non_members = !record.members.agrees_with(&desired_state.members);
        let version = record.members.version.0 - i64::from(lists_non_members);
        let _ = writeln!(lines, "version={:x}", version.max(0));
    }

    let mut data = json!({ MEMBERS: lines });
    if let Some(record) = &desired_state.record {
        // Serialising plain numbers cannot fail.
        data[RECORD] = serde_json::to_string(record).unwrap_or_default().into();
    }
    if let Some(hints) = &desired_state.hints {
        data[HINTS] = json!(hints).to_string().into();
    }
    desired_state.manifest::<ConfigMap>(&members_name(desired_state.ensemble.name()), json!({ "data": data }))
}

/// Reads the record back from the ConfigMap with the members.
///
/// # Errors
/// The record exists and cannot be read. The ensemble must not be treated as a new one then.
pub fn recorded(members: &ConfigMap) -> Result<Option<MembershipRecord>, serde_json::Error> {
    let text = members.data.as_ref().and_then(|data| data.get(RECORD));
    text.map(|text| serde_json::from_str(text)).transpose()
}

/// Reads the hints back. None if the ConfigMap has none.
///
/// # Errors
/// The hints cannot be read.
pub fn saved_hints(members: &ConfigMap) -> Result<Option<ZkEnsembleStatus>, serde_json::Error> {
    let text = members.data.as_ref().and_then(|data| data.get(HINTS));
    text.map(|text| serde_json::from_str(text)).transpose()
}

/// The revision whose settings the ConfigMap has. None for the other kinds.
#[must_use]
pub fn revision_of_config(config: &ConfigMap) -> Option<Revision> {
    config.metadata.labels.as_ref()?.get(REVISION_LABEL).map(|text| Revision::recorded(text))
}

/// The volume with both files for a pod.
pub(super) fn volume(ensemble: &str, revision: &Revision) -> Value {
    json!({ "name": "config", "projected": { "sources": [
        projected_file(&template_name(ensemble, revision), SETTINGS),
        projected_file(&members_name(ensemble), MEMBERS),
    ]}})
}

/// The value of `key` in `config_map`, as a file of the same name.
fn projected_file(config_map: &str, key: &str) -> Value {
    json!({ "configMap": { "name": config_map, "items": [{ "key": key, "path": key }] } })
}
