//! Decides when an ensemble gets the template of a new operator.
//!
//! A new operator may render another template for the same resource. An ensemble keeps the last template that all its
//! members ran until the adapter lets it continue, because the operator changes only a few ensembles at a time. If the
//! resource changes, the new template is used at once.

use zk_crd::ZkEnsemble;

use super::observed::Observed;
use super::stage_progress;
use crate::template::release::Release;
use crate::template::revision::Revision;
use crate::template::stage::Stage;

/// How far an ensemble is on the way to the template of this operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Upgrade {
    /// All members ran the template, or a change of the resource brings it.
    None,
    /// The operator's part of the template is the only difference, and no member has it yet.
    Due,
    /// Some members have it.
    Begun,
}

/// How far `ensemble` is.
#[must_use]
pub fn upgrade(ensemble: &ZkEnsemble, observed: &Observed) -> Upgrade {
    let stage = stage_progress::next(ensemble, observed);
    let new = Revision::at(ensemble, stage);
    if kept(ensemble, stage).is_none_or(|kept| kept == new) {
        Upgrade::None
    } else if observed.members.values().any(|member| member.revision == new) {
        Upgrade::Begun
    } else {
        Upgrade::Due
    }
}

/// Whether the last status shows an upgrade that began and is not complete.
#[must_use]
pub fn was_upgrading(ensemble: &ZkEnsemble) -> bool {
    let Some(rollout) = ensemble.status.as_ref().map(|status| &status.rollout) else { return false };
    let stage = Stage::of(&Revision::recorded(&rollout.revision));
    kept(ensemble, stage).is_some_and(|kept| kept.as_str() != rollout.revision)
}

/// The revision that members should have at `stage`.
pub(crate) fn target(ensemble: &ZkEnsemble, observed: &Observed, stage: Stage) -> Revision {
    let held = observed.hold.as_ref().and_then(|_| kept(ensemble, stage));
    held.unwrap_or_else(|| Revision::at(ensemble, stage))
}

/// The last revision that all members ran, if the resource still asks for that template.
fn kept(ensemble: &ZkEnsemble, stage: Stage) -> Option<Revision> {
    let rollout = &ensemble.status.as_ref()?.rollout;
    let release = Release::recorded(rollout.last_completed_release.as_deref());
    let kept = Revision::by(&release, ensemble, stage);
    (rollout.last_completed.as_deref() == Some(kept.as_str())).then_some(kept)
}

/// The operator's release for `revision`, for the status. `before` is the release in the last status.
pub(crate) fn release_of(ensemble: &ZkEnsemble, revision: &Revision, before: Option<&str>) -> Option<String> {
    let own = *revision == Revision::at(ensemble, Stage::of(revision));
    if own { Some(Release::own().to_string()) } else { before.map(str::to_owned) }
}
