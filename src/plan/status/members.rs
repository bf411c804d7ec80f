//! The rows of `status.members`: what each member reports, and its state in a few words.
//!
//! A member that has joined is *settling* until it has settled.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use zk_crd::{MemberState, MemberStatus, Word};
use zk_member_api::MemberData;

use super::repairs;
use crate::observation::fence::Fence;
use crate::observation::loss::Loss;
use crate::observation::observed::Process;
use crate::observation::server_status::ServerStatus;
use crate::observation::view::{EnsembleView, MemberHealth, MemberView};
use crate::planner_memory::MemberMemory;
use crate::reconcilers::context::ReconcileContext;
use crate::reconcilers::storage;

/// What to remember of `member`.
pub(super) fn remember(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> MemberMemory {
    let before = context.ensemble.memory.member(member.id);
    MemberMemory {
        disk_percent: member.server_status().map_or(before.disk_percent, ServerStatus::disk_used_percent),
        file_system: storage::file_system(context, member),
        diverged_at: repairs::diverged_at(context, member, before.diverged_at),
    }
}

/// The row of `member`, without the fields that are memory.
pub(super) fn row(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> MemberStatus {
    let mut row = MemberStatus {
        id: member.id.0,
        name: context.pod(member.id),
        state: state(context, member).into(),
        joined: member.health == MemberHealth::Joined,
        revision: member.observed.map(|pod| pod.revision.to_string()).unwrap_or_default(),
        version: member.too_old.map(str::to_owned),
        lag: member.lag,
        voter: member.voter,
        restarts: i32::try_from(member.restarts()).unwrap_or(i32::MAX),
        oom_killed_at: member.observed.and_then(|pod| pod.oom_killed_at).map(Time),
        last_end: member.observed.and_then(|pod| pod.last_end.clone()),
        node: member.node().map(|node| node.name.clone()),
        ..MemberStatus::default()
    };

    // The rest is known only while the member answers.
    let Some(server) = member.server_status() else { return row };
    row.role = Word::Known(server.role);
    row.version = Some(server.version.clone());
    row.epoch = Some(server.current_epoch);
    // A member reports `promised` only from the damage of its data until it has a leader's: it is what it had acknowledged.
    row.acknowledged = server.promised.map(|position| position.zxid.to_string());
    row.resync = server.resync.as_ref().map(|resync| format!("{:?}", resync.phase));
    row.write_latency_ms = server.latency.write_ms;
    row.fsync_ms = server.latency.fsync_ms;
    row.connections = Some(server.latency.clients);
    // A member without a history reports a negative zxid.
    if server.zxid_logged.0 >= 0 {
        row.zxid = Some(server.zxid_logged.to_string());
    }
    if member.fence.is_some() {
        row.fenced = Some(server.fence_reason.clone().unwrap_or_default());
    }
    row
}

fn state(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> String {
    if let Some(state) = member.server_status().and_then(|server| unusual_state(context, member, server)) {
        return state;
    }
    // With `Node` and `CutOff`, the member's node does not answer. With `Stranded`, no node matches the affinity of its volume.
    // A pod whose volume is `Unmounted` has failed, so the platform's own words below give the cause.
    match member.loss {
        Some(Loss::Node(node) | Loss::CutOff(node)) => return format!("node {node} is lost"),
        Some(Loss::Stranded(needs)) => return format!("its volume is lost: no node has {needs}"),
        Some(Loss::Unmounted(_)) | None => {}
    }
    if let Some(Process::Failed { detail }) = member.observed.map(|pod| &pod.process) {
        return detail.clone();
    }

    let is_non_member = context.view.member(member.id).is_none();
    let state = match member.health {
        MemberHealth::Missing if context.observed.hibernates(context.ensemble) => "stopped",
        MemberHealth::Missing | MemberHealth::Lost | MemberHealth::Dead => "missing",
        MemberHealth::Terminating => "draining",
        MemberHealth::Silent if member.too_old.is_some() => "too old for this operator",
        MemberHealth::Silent if member.impostor().is_some() => "another server answers",
        MemberHealth::Silent => "not answering",
        MemberHealth::NotJoined | MemberHealth::Joined if is_non_member => "no member",
        MemberHealth::NotJoined => "joining",
        MemberHealth::Joined => return joined_state(context, member),
    };
    state.to_owned()
}

fn joined_state(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> String {
    if let Some(why) = member.unready() {
        return format!("in sync, not ready: {why}");
    }

    let state =
        if context.settled(member.id) { MemberState::InSync.to_string() } else { "settling".to_owned() };
    if let Some(node) = member.observed.and_then(|pod| pod.node.as_ref())
        && let Some(fault) = node.fault
    {
        return format!("{state}, node {} {fault}", node.name);
    }
    state
}

/// The unusual state of a member that answers, if any.
fn unusual_state(
    context: &ReconcileContext<'_>,
    member: &MemberView<'_>,
    server: &ServerStatus,
) -> Option<String> {
    if member.is_resyncing() {
        return Some("taking over the leader's data".to_owned());
    }
    match member.fence {
        Some(Fence::Resync { .. }) => return Some("fenced, waits for its resync".to_owned()),
        Some(Fence::Requested | Fence::Migration | Fence::Foreign) => return Some("fenced".to_owned()),
        None => {}
    }

    let is_divergent = context.consistency.wrong().contains(&member.id);
    match member.data {
        MemberData::Unverified if member.waits_for_no_member() => Some("waits with intact files".to_owned()),
        MemberData::Unverified => Some(format!("waits for {}", context.pods(member.awaited_members()))),
        MemberData::Damaged => Some(format!("data cannot be used: {}", member.why_unusable()?)),
        MemberData::Suspected => Some(MemberState::InDoubt.to_string()),
        MemberData::Blank if !is_divergent => Some("without data".to_owned()),
        MemberData::Unknown
        | MemberData::Loading
        | MemberData::Blank
        | MemberData::Empty
        | MemberData::Intact
        | MemberData::Diverged => {
            if is_divergent {
                Some(MemberState::Divergent.to_string())
            } else if context.consistency.reporters.contains(&member.id) {
                Some("saw a digest mismatch".to_owned())
            } else {
                server.epoch_fault().map(|fault| format!("epoch files: {fault}"))
            }
        }
    }
}

/// How many members of the configuration meet `is_counted`, as a number of the status.
pub(super) fn count(view: &EnsembleView<'_>, is_counted: impl Fn(&MemberView<'_>) -> bool) -> i32 {
    let count = view.members.iter().filter(|member| is_counted(member)).count();
    i32::try_from(count).unwrap_or(i32::MAX)
}
