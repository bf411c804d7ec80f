//! Reads the members' PVCs.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, PersistentVolumeClaimCondition};
use zk_crd::Quantity;
use zk_plan::template::objects::{DATA_CLAIM, LOG_CLAIM, member_of_pod};
use zk_plan::{MemberId, Timestamp, Volume};

/// How long the operator assumes that a class still refuses. The class may have been changed after that.
const REFUSED: Duration = Duration::from_secs(600);

/// PVCs whose class did not allow them to grow, and when it refused. At most one entry for each PVC of the
/// ensemble.
#[derive(Debug, Default)]
pub(super) struct RefusedExpansions(BTreeMap<String, Instant>);

impl RefusedExpansions {
    /// Records that the class of `pvc` has refused now.
    pub(super) fn record(&mut self, pvc: &str) {
        self.0.insert(pvc.to_owned(), Instant::now());
    }

    pub(super) fn refuses(&self, pvc: &str) -> bool {
        self.0.get(pvc).is_some_and(|since| since.elapsed() < REFUSED)
    }

    /// The members' volumes that were created from the claim template `template`.
    pub(super) fn volumes(
        &self,
        ensemble: (&str, u64),
        template: &str,
        pvcs: &[PersistentVolumeClaim],
    ) -> BTreeMap<MemberId, Volume> {
        let volume = |pvc: &PersistentVolumeClaim| {
            let name = pvc.metadata.name.as_deref()?;
            let id = member_of_pod(ensemble, name.strip_prefix(template)?.strip_prefix('-')?)?;
            let capacity = pvc.status.as_ref().and_then(|status| status.capacity.as_ref()?.get("storage"));
            let volume = Volume {
                requested: bytes(requested(pvc)?),
                capacity: capacity.and_then(|capacity| size(&capacity.0)).map_or(0, bytes),
                expandable: self.refuses(name).then_some(false),
                class: class(pvc).map(str::to_owned),
                created_at: pvc
                    .metadata
                    .creation_timestamp
                    .as_ref()
                    .map_or(Timestamp::UNIX_EPOCH, |time| time.0),
                fault: ["ControllerResizeError", "NodeResizeError"]
                    .into_iter()
                    .find_map(|kind| holds(pvc, kind)?.message.clone()),
                awaits_pod: holds(pvc, "FileSystemResizePending")
                    .and_then(|condition| Some(condition.last_transition_time.as_ref()?.0)),
                is_deleted: pvc.metadata.deletion_timestamp.is_some(),
                names_source: names_source(pvc),
            };
            Some((id, volume))
        };
        pvcs.iter().filter_map(volume).collect()
    }
}

fn names_source(pvc: &PersistentVolumeClaim) -> bool {
    let Some(spec) = &pvc.spec else { return false };
    let names_volume = spec.volume_name.as_ref().is_some_and(|name| !name.is_empty());
    names_volume || spec.selector.is_some() || spec.data_source.is_some() || spec.data_source_ref.is_some()
}

/// The PVCs that a StatefulSet created for the pod called `pod`.
pub(super) fn pvcs_of<'a>(
    pod: &str,
    pvcs: &'a [PersistentVolumeClaim],
) -> impl Iterator<Item = &'a PersistentVolumeClaim> + use<'a> {
    let names = [DATA_CLAIM, LOG_CLAIM].map(|template| format!("{template}-{pod}"));
    pvcs.iter().filter(move |pvc| pvc.metadata.name.as_ref().is_some_and(|name| names.contains(name)))
}

/// The member of `ensemble` that uses the PVC. None if it belongs to no member.
pub(super) fn member_of_pvc(ensemble: (&str, u64), pvc: &str) -> Option<MemberId> {
    let (_, pod) = pvc.split_once('-').filter(|(template, _)| [DATA_CLAIM, LOG_CLAIM].contains(template))?;
    member_of_pod(ensemble, pod)
}

/// The template from which a PVC was created. For a claim template, its own name.
pub(super) fn template_of(pvc: &str) -> &str {
    pvc.split('-').next().unwrap_or_default()
}

pub(super) fn size(text: &str) -> Option<Quantity> {
    text.parse().ok()
}

/// The condition `kind` of a PVC, if it is true.
fn holds<'a>(pvc: &'a PersistentVolumeClaim, kind: &str) -> Option<&'a PersistentVolumeClaimCondition> {
    let mut conditions = pvc.status.as_ref()?.conditions.iter().flatten();
    conditions.find(|condition| condition.type_ == kind && condition.status == "True")
}

/// The size that a PVC asks for.
pub(super) fn requested(pvc: &PersistentVolumeClaim) -> Option<Quantity> {
    size(&pvc.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?.get("storage")?.0)
}

pub(super) fn class(pvc: &PersistentVolumeClaim) -> Option<&str> {
    pvc.spec.as_ref()?.storage_class_name.as_deref()
}

pub(super) fn bytes(size: Quantity) -> u64 {
    u64::try_from(size.bytes()).unwrap_or(u64::MAX)
}
