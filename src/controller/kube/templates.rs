//! Finds old pod templates. A StatefulSet keeps them in its ControllerRevisions. The operator needs the last completed
//! one until a newer one is proven.

use k8s_openapi::api::apps::v1::{ControllerRevision, StatefulSet};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{Api, ListParams};
use serde_json::Value;
use zk_crd::{KUBECTL_RESTARTED_AT, ZkEnsemble};
use zk_plan::template::objects::{Component, REVISION, selector_text};
use zk_plan::{Revision, Timestamp};

use super::apply::controller;
use super::{Cluster, Error};

/// The revision of the set's template.
pub(super) fn held(set: &StatefulSet) -> Option<Revision> {
    let annotations = set.spec.as_ref()?.template.metadata.as_ref()?.annotations.as_ref()?;
    annotations.get(REVISION).map(|text| Revision::recorded(text))
}

/// Records in the status that `kubectl rollout restart` has marked the template of one of the `sets`. That changes the
/// revision. An annotation that is older than an hour does not count: a restored StatefulSet must not restart the members.
pub(super) fn record_restart(ensemble: &mut ZkEnsemble, sets: &[StatefulSet], now: Timestamp) {
    let marked = |set: &StatefulSet| {
        controller(&set.metadata).filter(|owner| Some(&owner.uid) == ensemble.metadata.uid.as_ref())?;
        let annotations = set.spec.as_ref()?.template.metadata.as_ref()?.annotations.as_ref()?;
        let text = annotations.get(KUBECTL_RESTARTED_AT)?;
        // The same annotation in `spec.podTemplate` has changed the revision already.
        let asked = ensemble.spec.pod_template.annotations.get(KUBECTL_RESTARTED_AT) == Some(text);
        Timestamp::from_second(text.parse::<Timestamp>().ok()?.as_second()).ok().filter(|_| !asked)
    };
    let Some(time) = sets.iter().filter_map(marked).max() else { return };
    let Some(status) = &mut ensemble.status else { return };

    let is_new = status.rollout.restarted_at.as_ref().is_none_or(|before| before.0 < time);
    if is_new && now.duration_since(time).as_secs().abs() < 3600 {
        status.rollout.restarted_at = Some(Time(time));
    }
}

/// The template that a set holds.
pub(super) fn present(set: &StatefulSet) -> Option<Value> {
    serde_json::to_value(&set.spec.as_ref()?.template).ok()
}

impl Cluster {
    /// The template of `revision`, from `set` or its history. None if the history no longer has it.
    ///
    /// # Errors
    /// The history cannot be read.
    pub(super) async fn template_of(
        &self,
        ensemble: &str,
        component: Component,
        set: &StatefulSet,
        revision: &Revision,
    ) -> Result<Option<Value>, Error> {
        if held(set).as_ref() == Some(revision) {
            return Ok(present(set));
        }
        let namespace = set.metadata.namespace.as_deref().unwrap_or_default();
        let api: Api<ControllerRevision> = Api::namespaced(self.client.clone(), namespace);
        let params = ListParams::default().labels(&selector_text(ensemble, Some(component)));
        let mut history = api.list(&params).await?.items;
        history
            .retain(|entry| controller(&entry.metadata).map(|owner| &owner.uid) == set.metadata.uid.as_ref());
        history.sort_by_key(|entry| std::cmp::Reverse(entry.revision));
        Ok(history.into_iter().filter_map(template).find(|template| {
            template["metadata"]["annotations"][REVISION].as_str() == Some(revision.as_str())
        }))
    }
}

/// The template in one entry of the history, which is a patch that replaces the whole template.
fn template(entry: ControllerRevision) -> Option<Value> {
    let mut patch = entry.data?.0;
    let template = patch.get_mut("spec")?.get_mut("template")?;
    template.as_object_mut()?.remove("$patch");
    Some(template.take())
}
