//! Refuses servers that are older than [`OLDEST_SERVER`].
//!
//! The operator cannot read the status of such a server. If it took that for silence, a healthy ensemble would look unreachable,
//! and would be restarted without a gate. So the ensemble is *on hold*: the operator takes no step and applies no object, and the
//! members go on as they are. Unlike a pause, a hold still makes it safe to delete the StatefulSets, which is how a user gets
//! from any version to this one without the operator in between.

use zk_crd::ZkEnsemble;
use zk_member_api::{OLDEST_SERVER, is_too_old};
use zk_text::Plain;

use super::observed::Observed;

/// The members run, or the spec asks for, a server that is too old.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TooOld {
    /// What is too old, and the remedy.
    pub message: String,
    /// Whether the ensemble is on hold for it.
    pub holds_ensemble: bool,
}

impl TooOld {
    /// `has_newer_quorum` says whether a quorum of the voters has joined, which only newer servers can.
    pub(super) fn find(ensemble: &ZkEnsemble, observed: &Observed, has_newer_quorum: bool) -> Option<Self> {
        // `spec.image` overrides the version. The CRD accepts any version, so that stored resources stay valid.
        let spec = &ensemble.spec;
        let wanted = spec.version.as_deref().filter(|version| spec.image.is_none() && is_too_old(version));

        let old_members =
            || observed.members.iter().filter_map(|(id, member)| Some((id, member.too_old.as_ref()?)));
        let Some((_, running)) = old_members().next() else {
            let message = format!(
                "spec.version is {}, and this operator needs {OLDEST_SERVER} or later: raise or remove that field",
                wanted?
            );
            return Some(Self { message, holds_ensemble: true });
        };

        // A quorum of newer servers keeps every gate meaningful. So after a wrong `spec.image` has reached one member, the
        // rollout can take it back.
        let holds_ensemble = wanted.is_some() || !has_newer_quorum;
        let remedy = if holds_ensemble {
            let is_pinned = spec.version.is_some() || spec.image.is_some();
            let unpin = if is_pinned { "raise or remove spec.version and spec.image, " } else { "" };
            format!(
                "upgrade to {OLDEST_SERVER} first: {unpin}install operator {OLDEST_SERVER}, and let its rollout finish. The members \
                 keep running, but this operator cannot see whether they serve"
            )
        } else {
            format!("it needs an image of {OLDEST_SERVER} or later")
        };
        let members_run =
            observed.layout.names(ensemble.name()).with(old_members().map(|(id, _)| id), "runs", "run");
        let message = format!(
            "{members_run} zk-server {}, which is too old for this operator: {remedy}",
            Plain(running)
        );
        Some(Self { message, holds_ensemble })
    }
}
