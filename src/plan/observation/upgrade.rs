//! Decides when an ensemble gets the template of a new operator.
//!
//! A new operator may render another template for the same resource. An ensemble keeps the last template that all its members ran
//! until the adapter, which calls the planner, clears `Observed::upgrade_delay`, because the operator changes only a few
//! ensembles at a time. If the resource's part of the template changes, the members restart anyway, and the new template is used
//! at once. An operator with another `--server-image` counts as a new one.

use super::observed::Observed;
use super::stage_progress;
use crate::planner_memory::Ensemble;
use crate::revision::Revision;
use crate::template::release::Release;
use crate::template::transition::TransitionStage;

/// How far an ensemble is on the way to the template of this operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Upgrade {
    /// Nothing is held back: all members ran the template, a change of the resource brings it, or no rollout has completed yet.
    None,
    /// The operator's part of the template is the only difference, and no member has it yet. The adapter decides when it begins.
    Due,
    /// The same, but the resource pins the image that its members run. The adapter keeps the delay, so they get the template only
    /// with a rollout that has another cause, such as `kubectl rollout restart`.
    Pinned,
    /// Some members have it. The adapter no longer delays the others.
    Begun,
}

/// How far `ensemble` is.
#[must_use]
pub fn upgrade(ensemble: &Ensemble, observed: &Observed) -> Upgrade {
    // The revisions differ only by what the release brings.
    // `observed.release` is that of this operator.
    let stage = stage_progress::next(ensemble, observed);
    let new = Revision::by(&observed.release, ensemble, stage);
    if kept(ensemble, stage).is_none_or(|kept| kept == new) {
        Upgrade::None
    } else if observed.members.values().any(|member| member.revision == new) {
        Upgrade::Begun
    } else if is_pinned(ensemble, &observed.release) {
        Upgrade::Pinned
    } else {
        Upgrade::Due
    }
}

/// Whether `spec.image` or `spec.version` keeps the members on their image under the `new` release. `spec.version` pins only the
/// tag. If the repository changes, the members move, because the old one may go away.
fn is_pinned(ensemble: &Ensemble, new: &Release) -> bool {
    let spec = &ensemble.spec;
    spec.is_pinned()
        && completed_release(ensemble).is_some_and(|old| old.image.of(spec) == new.image.of(spec))
}

/// The release of the last template that all members ran.
fn completed_release(ensemble: &Ensemble) -> Option<Release> {
    ensemble.memory.rollout.completed_release.as_deref().map(Release::recorded)
}

/// Whether the last status shows an upgrade that began and is not complete.
#[must_use]
pub fn was_upgrading(ensemble: &Ensemble) -> bool {
    let rollout = &ensemble.memory.rollout;
    // `rollout.revision` was the target of the last reconcile. If the resource still asks for the kept template and the target
    // was another one, only a new release can be the cause.
    let stage = TransitionStage::of(&rollout.revision);
    kept(ensemble, stage).is_some_and(|kept| kept != rollout.revision)
}

/// The revision that members should have at `stage`.
pub(crate) fn target(ensemble: &Ensemble, observed: &Observed, stage: TransitionStage) -> Revision {
    let held = observed.upgrade_delay.as_ref().and_then(|_| kept(ensemble, stage));
    held.unwrap_or_else(|| Revision::by(&observed.release, ensemble, stage))
}

/// The last revision that all members ran, if the resource still asks for that template.
fn kept(ensemble: &Ensemble, stage: TransitionStage) -> Option<Revision> {
    let completed = ensemble.memory.rollout.completed.as_ref()?;
    let release = completed_release(ensemble)?;

    // The revision that the old release gives the present resource. It equals the recorded one only if neither the resource's
    // part of the template nor the stage has changed.
    let kept = Revision::by(&release, ensemble, stage);
    (*completed == kept).then_some(kept)
}

/// The operator's release for `revision`, which all members run. If this operator would render another revision, the members have
/// kept the template from before its upgrade, and the remembered release still applies.
pub(crate) fn release_of(ensemble: &Ensemble, observed: &Observed, revision: &Revision) -> Option<Release> {
    let own = *revision == Revision::by(&observed.release, ensemble, TransitionStage::of(revision));
    if own { Some(observed.release.clone()) } else { completed_release(ensemble) }
}
