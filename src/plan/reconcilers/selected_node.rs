//! Lets the scheduler choose again for a new PVC whose node has failed before the volume was made. Otherwise its pod would wait for
//! that node for good. Such a PVC has no data, so a false alarm costs only another round of the scheduler.

use super::context::ReconcileContext;
use crate::observation::view::{Leadership, MemberView};
use crate::step::Step;

pub(crate) fn reschedule(context: &ReconcileContext<'_>) -> Vec<Step> {
    if context.ensemble.reconciliation_paused() {
        return Vec::new();
    }

    let selected = context.observed.volume_limits.selected_nodes.iter();
    selected
        .filter(|(_, node)| node.is_down || has_fallen_silent(context, &node.name))
        .map(|(member, node)| Step::Reschedule { member: *member, node: node.name.clone() })
        .collect()
}

/// Kubernetes needs about 50 s to find a node not ready. An ensemble without a leader does not wait for that.
fn has_fallen_silent(context: &ReconcileContext<'_>, node: &str) -> bool {
    // If no member answers, the fault may be in the operator's own network.
    let members = &context.view.members;
    let reaches_members = members.iter().any(|member| member.server_status().is_some());
    if !reaches_members || !matches!(context.view.leadership, Leadership::None) {
        return false;
    }

    let runs_there = |member: &&MemberView<'_>| member.node().is_some_and(|own| own.name == node);
    members.iter().filter(runs_there).any(is_ready_and_silent)
}

/// A kubelet that works reports a server that does not answer as not ready.
fn is_ready_and_silent(member: &MemberView<'_>) -> bool {
    member.observed.is_some_and(|pod| pod.server_ready && pod.server_status.is_none() && !pod.process.stops())
}
