//! Brings a status that any build has stored into today's form. An adapter calls [`update`] when it reads one.

use zk_crd::{LastCommit, RolloutStatus, ZkEnsembleStatus};

/// The hashes of the templates for which this operator cannot compute revisions. The oldest builds recorded no hash.
const UNKNOWN_TEMPLATES: [&str; 2] = ["287d86daca", "8636129579"];

/// Changes nothing in a status of 0.4.0 or later.
pub fn update(status: &mut ZkEnsembleStatus) {
    // Without `lastCommit`, the last commit is in `awaitedZxid` during an outage, and otherwise in `zxid`.
    let zxid = status.awaited_zxid.take().or_else(|| status.zxid.clone());
    if status.last_commit.is_none() {
        status.last_commit = zxid.map(|zxid| LastCommit { zxid, began_ms: None });
    }

    // The members then get this operator's template, and no missing member is created from the old one.
    let rollout = &mut status.rollout;
    if has_unknown_template(rollout) {
        rollout.last_completed = None;
        rollout.last_completed_release = None;
        rollout.last_completed_base = None;
        rollout.completed_at = None;
        rollout.joined_revisions.clear();
    }
}

fn has_unknown_template(rollout: &RolloutStatus) -> bool {
    match &rollout.last_completed_release {
        Some(release) => UNKNOWN_TEMPLATES.iter().any(|hash| release.ends_with(hash)),
        // An ensemble in its first rollout has no release either.
        None => rollout.last_completed.is_some() || rollout.completed_at.is_some(),
    }
}
