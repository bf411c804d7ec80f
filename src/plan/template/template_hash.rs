//! Computes the [`Revision`] of a template.
//!
//! Members restart when the revision changes. So the fields of the hash, their order and their notation must stay as they are
//! for each release: any change would restart all ensembles.
//!
//! There are three inputs:
//!
//! - The resource, with its memory.
//! - A [`Release`], which stands for what one version of the operator adds to each template.
//! - A [`TransitionStage`], which says how far a switch of TLS between members, of its CA or of session passwords has come.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity as K8sQuantity;
use k8s_openapi::jiff::Timestamp;
use zk_crd::{ConfigKey, KUBECTL_RESTARTED_AT, PodTemplate, RESTARTED_AT, canonical};

use super::fnv::Fnv;
use super::objects::normal_form;
use super::release::Release;
use super::secrets;
use super::transition::TransitionStage;
use super::zoo_cfg::{first_settings, restored_defaults};
use crate::planner_memory::Ensemble;
use crate::revision::Revision;

/// Seconds by which the user's clock may be ahead of the operator's.
pub(crate) const CLOCK_SECONDS: i64 = 300;

/// Which settings of `zoo.cfg` a hash covers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum HashedSettings {
    All,
    /// Only those that a running member cannot reload.
    NeedingRestart,
}

impl HashedSettings {
    fn has(self, key: &str) -> bool {
        self == Self::All || !ConfigKey::reloads(key)
    }
}

impl Revision {
    /// The revision of the template that `ensemble` asks for with the default image, after the last stage of [`TransitionStage`].
    #[must_use]
    pub fn of(ensemble: &Ensemble) -> Self {
        Self::at(ensemble, TransitionStage::wanted(ensemble))
    }

    /// The revision at `stage` with the default image. Where `--server-image` applies, use [`Self::by`] with the release of
    /// the operator.
    #[must_use]
    pub fn at(ensemble: &Ensemble, stage: TransitionStage) -> Self {
        Self::by(Release::own(), ensemble, stage)
    }

    /// The revision that an operator of `release` gives to the template.
    #[must_use]
    pub fn by(release: &Release, ensemble: &Ensemble, stage: TransitionStage) -> Self {
        // The revision of the last completed rollout stays if at most settings have changed that its members reload. The memory
        // has a base only if they can reload: see `reconcilers/reload.rs`.
        let rollout = &ensemble.memory.rollout;
        if let Some(completed) = &rollout.completed
            && let Some(base) = &rollout.completed_base
            && *base == completed.base(release, ensemble, stage)
        {
            return completed.clone();
        }

        Self::hash(release, ensemble, stage, HashedSettings::All)
    }

    /// The *base* of this revision: `REVISION/HASH`, where `HASH` covers the template without the settings that members reload.
    /// It stays the same while only those settings change.
    pub(crate) fn base(&self, release: &Release, ensemble: &Ensemble, stage: TransitionStage) -> String {
        format!("{self}/{}", Self::hash(release, ensemble, stage, HashedSettings::NeedingRestart))
    }

    fn hash(
        release: &Release,
        ensemble: &Ensemble,
        stage: TransitionStage,
        settings: HashedSettings,
    ) -> Self {
        let mut hash = Fnv::default();
        hash.field(&release.image.of(&ensemble.spec));
        for (key, value) in first_settings(ensemble) {
            if settings.has(key) {
                hash.field(key);
                hash.field(value);
            }
        }
        // Only the names of the Secrets count, because the paths of their files differ between pods and local processes.
        for (key, value) in secrets::settings(ensemble, stage, |_, secret| secret.to_owned()) {
            hash.field(&key);
            hash.field(&value);
        }

        if let Some(resources) = &ensemble.spec.resources {
            hash_amounts(&mut hash, "limit", resources.limits.as_ref());
            hash_amounts(&mut hash, "request", resources.requests.as_ref());
        }

        // A change of notation is no change of the template.
        let pod_template = normal_form(&ensemble.spec.pod_template);
        if pod_template != PodTemplate::default() {
            // Serialising plain data with string keys cannot fail. If it did, all such templates would have the same
            // revision.
            hash.field(&serde_json::to_string(&pod_template).unwrap_or_default());
        }
        if let Some(old) = ensemble.spec.old_ensemble() {
            hash.value(&serde_json::json!(old));
        }

        // A user asks for a restart with an annotation of the resource, or with `kubectl rollout restart` on a StatefulSet, whose
        // time the status records. Either changes the revision, and so starts an ordinary rollout.
        for key in [RESTARTED_AT, KUBECTL_RESTARTED_AT] {
            hash.field(restart_request(ensemble, key).unwrap_or_default());
        }
        if let Some(time) = ensemble.memory.rollout.restarted_at {
            hash.field(&time.as_second().to_string());
        }

        hash.field(&release.template);
        for key in restored_defaults(ensemble) {
            if settings.has(key) {
                hash.field(key);
            }
        }
        hash.field(&ensemble.spec.rollout.drain_seconds.to_string());
        // `resources: {}` means no requests. Without that field, the operator's default requests apply.
        hash.field(if ensemble.spec.resources.is_some() { "resources" } else { "" });
        if ensemble.spec.service.is_external() {
            hash.field("external");
        }

        Self::recorded(&(hash.text() + &stage.suffix()))
    }
}

/// The value that counts for the annotation `key`, with which a user asks for a restart.
///
/// A tool that removes the annotation, or applies an earlier time again, asks for nothing. The result is then the last value that
/// the operator has acted on, so the revision stays the same.
pub(crate) fn restart_request<'a>(ensemble: &'a Ensemble, key: &str) -> Option<&'a str> {
    let asked = ensemble.annotation(key);
    let Some(last) = ensemble.memory.last_requests.get(key) else { return asked };
    let Some(asked) = asked else { return Some(last) };

    if let Ok(asked_at) = asked.parse::<Timestamp>()
        && let Ok(last_at) = last.parse::<Timestamp>()
        && let Some(started_at) = ensemble.memory.rollout.started_at
    {
        // A time in the future must not block the requests that follow.
        let was_in_future = last_at.duration_since(started_at).as_secs() > CLOCK_SECONDS;
        if asked_at < last_at && !was_in_future {
            return Some(last);
        }
    }
    Some(asked)
}

/// Hashes the limits or the requests of the members. The same amount in another notation is not a change.
fn hash_amounts(hash: &mut Fnv, kind: &str, amounts: Option<&BTreeMap<String, K8sQuantity>>) {
    for (name, amount) in amounts.into_iter().flatten() {
        hash.field(&format!("{kind} {name}"));
        hash.field(&canonical(&amount.0));
    }
}
