//! Delays the last step of a change of session passwords.
//!
//! Such a change takes several rollouts, so that members accept both kinds of password for a while. The last one leads to the
//! level `Required`, or back to `Off`, at which members accept only one kind.
//!
//! A client gets a new password when it connects. A client that is between two connections still has the old one. So the first
//! running member restarts into the last level only after all joined members have been in sync for the longest session timeout.
//! By then such a session has been resumed or has expired.

use k8s_openapi::jiff::Timestamp;
use zk_crd::ZkEnsemble;

use super::rollout_state::Rollout;
use crate::observation::observed::Observed;
use crate::observation::view::{EnsembleView, MemberHealth, MemberView};
use crate::template::transition::{TransitionLevel, TransitionStage};
use crate::template::zoo_cfg::first_settings;

/// The state of the rollout while it has to wait. None if it may go on.
pub(super) fn wait(
    ensemble: &ZkEnsemble,
    view: &EnsembleView<'_>,
    observed: &Observed,
    now: Timestamp,
) -> Option<Rollout> {
    let target = TransitionStage::of(&view.target).sessions;
    let is_last_step = matches!(target, TransitionLevel::Off | TransitionLevel::Required);
    if !is_last_step {
        return None;
    }

    // Only the first member waits. If a joined member runs the target level already, the wait is over, or no change is under way.
    let joined: Vec<&MemberView<'_>> =
        view.members.iter().filter(|member| member.health == MemberHealth::Joined).collect();
    let mut revisions = joined.iter().filter_map(|member| member.revision());
    if revisions.any(|revision| TransitionStage::of(revision).sessions == target) {
        return None;
    }

    let seconds = longest_session_seconds(ensemble);
    // `settled`: the operator has seen the member joined for that long.
    if joined.iter().all(|member| observed.history.settled(member.id, seconds, now)) {
        return None;
    }
    Some(Rollout::waiting(None, format!("clients get {seconds} s to fetch their new session passwords")))
}

/// The longest session timeout, rounded up. As in ZooKeeper, the default is 20 ticks.
fn longest_session_seconds(ensemble: &ZkEnsemble) -> i64 {
    // These are `spec.config` over the operator's defaults, which include a `tickTime`.
    let settings = first_settings(ensemble);
    let millis = |key: &str| settings.get(key)?.trim().parse::<i64>().ok().filter(|millis| *millis > 0);
    let longest = millis("maxSessionTimeout").or_else(|| Some(millis("tickTime")?.saturating_mul(20)));
    longest.unwrap_or_default().saturating_add(999) / 1000
}
