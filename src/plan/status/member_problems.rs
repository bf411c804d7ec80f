//! Finds the problems of one member. A member has at most one problem about its state, such as "does not run" or "has wrong
//! data". Beside that, it can have retained data that needs a decision, and a failed resync.
//!
//! Each reason is documented at [`Reason`].

use zk_crd::{Reason, ResyncPolicy};
use zk_member_api::MemberData;

use super::finding::Finding;
use super::kinds::MOMENT;
use super::wording::shortened;
use crate::membership::MemberId;
use crate::observation::loss::Loss;
use crate::observation::memory_limit::below_any_process;
use crate::observation::observed::Process;
use crate::observation::server_status::ServerStatus;
use crate::observation::view::{EnsembleView, MemberHealth, MemberView};
use crate::reconcilers::context::ReconcileContext;
use crate::reconcilers::gate::{self, GateClosed};
use crate::reconcilers::resync;

/// The most characters of a member's own words.
pub(super) const CAUSE_MAX: usize = 600;

/// What is wrong with a member.
struct BadState {
    reason: Reason,
    /// The rest of a sentence that begins with the member's name.
    predicate: String,
}

impl BadState {
    fn new(reason: Reason, predicate: impl Into<String>) -> Self {
        Self { reason, predicate: predicate.into() }
    }
}

pub(super) fn find(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Vec<Finding> {
    let findings = [state_problem(context, member), kept_history(member), failed_resync(member)];
    findings
        .into_iter()
        .flatten()
        .map(|finding| Finding { member: Some(member.to_string()), ..finding })
        .collect()
}

/// The directory is the only evidence of a loss, so the problem lasts until a person discards it.
fn kept_history(member: &MemberView<'_>) -> Option<Finding> {
    let directories: Vec<&str> = member.server_status()?.kept_histories().collect();
    if directories.is_empty() {
        return None;
    }
    let message = format!("{member} keeps data that its leader never had");
    let detail =
        format!("Acknowledged writes may be lost. Restore what you need from {}.", directories.join(", "));
    Some(Finding::new(Reason::HistoryKept, message).with_detail(detail))
}

fn failed_resync(member: &MemberView<'_>) -> Option<Finding> {
    let message = resync::failure(member, member.server_status()?)?;
    Some(Finding::new(Reason::ResyncFailed, message))
}

fn state_problem(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Option<Finding> {
    // `ServerTooOld` names such members, and nothing else is known of them.
    if member.too_old.is_some() {
        return None;
    }

    // No member of a new ensemble has joined yet, so only a failure is a problem. The operator records the `membership` once
    // the members have data.
    let is_new_ensemble = context.observed.membership.is_none();
    if is_new_ensemble && !has_failed(context, member) {
        return None;
    }

    let BadState { reason, predicate } = bad_state(context, member)?;
    let mut detail = explain(context, member, reason);
    // A hibernation stops all members. It waits while a voter copies the leader's data to a new volume (`fills_volume`).
    if context.ensemble.spec.hibernate && member.voter && context.observed.history.fills_volume() {
        detail.push_str(" The hibernation waits up to five minutes until new volumes have the data.");
    }
    Some(Finding::new(reason, format!("{} {predicate}", context.pod(member.id))).with_detail(detail.trim()))
}

fn has_failed(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    member.health == MemberHealth::Dead
        || member.loss.is_some()
        || member.unusable()
        || awaits_volume(context, member)
        || too_little_memory(context, member).is_some()
}

/// The member's name and what is wrong with it, as in `zoo-1, which does not run`. None if it has no problem of its own. Being
/// out of sync while there is no leader is none.
pub(super) fn name_with_state(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Option<String> {
    let state = bad_state(context, member)?;
    Some(format!("{}, which {}", context.pod(member.id), state.predicate))
}

fn bad_state(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Option<BadState> {
    // A `loss` keeps the member from its node or its volume. With `Node`, another node could use the volume, and with `CutOff`,
    // none can. With `Stranded`, no node of the cluster matches the volume's node affinity.
    if let Some(loss) = member.loss {
        let predicate = match loss {
            Loss::Node(node) => format!("is on node {node}, which does not answer"),
            Loss::CutOff(node) => format!("has its volume on node {node}, which does not answer"),
            Loss::Stranded(_) => "has lost its volume".to_owned(),
            Loss::Unmounted(_) => "cannot start, because its volume cannot be mounted".to_owned(),
        };
        return Some(BadState::new(Reason::NodeLost, predicate));
    }
    if let Some(server) = member.server_status() {
        return reported_state(context, member, server);
    }

    // A `Silent` member runs and does not answer. But a pod that still waits for its volume cannot have started a process.
    let predicate = match member.health {
        MemberHealth::Missing => "has no pod",
        MemberHealth::Dead | MemberHealth::Lost => "does not run",
        MemberHealth::Silent if awaits_volume(context, member) => "does not run",
        MemberHealth::Terminating => "is stopping",
        MemberHealth::Silent | MemberHealth::NotJoined | MemberHealth::Joined => "does not answer",
    };
    Some(BadState::new(Reason::MemberDown, predicate))
}

/// What is wrong with a member that answers. A cause comes before what follows from it: a member is also fenced for its resync,
/// or for its wrong data. The row in `status.members` says what the member does, so there the fence comes first.
fn reported_state(
    context: &ReconcileContext<'_>,
    member: &MemberView<'_>,
    server: &ServerStatus,
) -> Option<BadState> {
    // Such files are not damaged, so the member only counts as away.
    if member.waits_for_no_member() {
        return Some(BadState::new(Reason::VotersNotSynced, "does not vote, although its files are intact"));
    }
    if member.data == MemberData::Unverified {
        let awaited = context.pods(member.awaited_members());
        let predicate = format!("waits for {awaited}, because its files may be an older copy");
        return Some(BadState::new(Reason::VotersNotSynced, predicate));
    }
    if member.in_resync() {
        return Some(BadState::new(Reason::Resyncing, "replaces its data with the leader's"));
    }
    if context.consistency.wrong().contains(&member.id) {
        return Some(BadState::new(Reason::MembersDivergent, "has wrong data"));
    }

    let (reason, predicate) = match (member.data, member.fence) {
        (MemberData::Damaged | MemberData::Diverged, _) => (Reason::DataUnusable, "cannot use its data"),
        (_, Some(_)) => (Reason::VotersNotSynced, "is fenced"),
        (MemberData::Suspected, None) => {
            (Reason::DataInDoubt, "takes no clients until other members confirm their data")
        }
        (MemberData::Blank, None) => (Reason::VotersNotSynced, "has no data"),
        (
            MemberData::Unknown
            | MemberData::Loading
            | MemberData::Empty
            | MemberData::Intact
            | MemberData::Unverified,
            None,
        ) => {
            return out_of_sync(context, member, server);
        }
    };
    Some(BadState::new(reason, predicate))
}

/// What is wrong with a member whose data gives no reason to stay away.
fn out_of_sync(
    context: &ReconcileContext<'_>,
    member: &MemberView<'_>,
    server: &ServerStatus,
) -> Option<BadState> {
    if member.health == MemberHealth::Joined {
        member.unready()?;
        return Some(BadState::new(Reason::MemberNotReady, "is in sync, and not ready for clients yet"));
    }

    // Without a leader, no member can be in sync. That is one problem of the ensemble.
    context.view.leader()?;
    let predicate = if server.disk_slow {
        "has a disk that is far behind those of the others"
    } else {
        "is not in sync with the leader"
    };
    Some(BadState::new(Reason::VotersNotSynced, predicate))
}

/// The detail of the problem with `reason`. It may be empty.
fn explain(context: &ReconcileContext<'_>, member: &MemberView<'_>, reason: Reason) -> String {
    if let Some(cause) = too_little_memory(context, member).or_else(|| platform_cause(context, member)) {
        return cause;
    }

    match reason {
        Reason::MemberDown if awaits_volume(context, member) => {
            unbound_pvc(context, member.id).unwrap_or_default()
        }
        Reason::MemberNotReady => format!("Kubernetes reports: {}.", member.unready().unwrap_or_default()),
        // Only the member knows what ends such a wait.
        Reason::VotersNotSynced if member.waits_for_no_member() => {
            let cause = shortened(member.cause_of_data_problem().unwrap_or_default(), CAUSE_MAX, "..");
            format!("Cause: {cause}.")
        }
        Reason::Resyncing | Reason::VotersNotSynced => {
            let progress = member.server_status().and_then(|server| server.synchronization.as_ref());
            progress.map(|what| format!("It {}.", shortened(what, CAUSE_MAX, ".."))).unwrap_or_default()
        }
        Reason::MembersDivergent => repair_outlook(context, member),
        Reason::DataUnusable => {
            let cause = shortened(member.why_unusable().unwrap_or_default(), CAUSE_MAX, "..");
            format!("Cause: {cause}. {}", repair_outlook(context, member))
        }
        _ => String::new(),
    }
}

/// Why Kubernetes, or the runner of local processes, does not run the member's process.
fn platform_cause(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Option<String> {
    match &member.observed?.process {
        Process::Stranded { needs } => Some(format!("No node has {needs}.")),
        // If the member's node is lost, its state names that cause already. A volume that cannot be mounted needs the detail.
        Process::Failed { detail } if matches!(member.loss, None | Some(Loss::Unmounted(_))) => {
            // If the scheduler refuses the pod for another reason, the PVC only waits for that pod. Kubernetes gives that
            // reason only as text.
            let has_other_cause =
                detail.contains("nodes are available") && !detail.to_lowercase().contains("volume");
            let advice = if has_other_cause { None } else { unbound_pvc(context, member.id) };
            Some(format!("{}Cause: {detail}.", advice.unwrap_or_default()))
        }
        _ => None,
    }
}

/// A sentence and a space, if a PVC of the member has no volume yet. The scheduler does not name its class.
fn unbound_pvc(context: &ReconcileContext<'_>, id: MemberId) -> Option<String> {
    // The `capacity` of a PVC is zero until it has a volume.
    let pvc = context.observed.volumes_of(id).find(|volume| volume.capacity == 0)?;
    let size = zk_crd::in_words(pvc.requested);
    Some(match &pvc.class {
        Some(class) if context.observed.volume_limits.missing_classes.contains(class) => {
            // The API server refuses another class for a single voter, because it cannot know that the voter has no data yet.
            let other_remedy = if context.ensemble.spec.replicas > 1 {
                "correct spec.storage, or "
            } else if context.ensemble.has_begun() {
                ""
            } else {
                "delete the ZkEnsemble and this PVC and apply it with another class, or "
            };
            format!("The cluster has no storage class {class}: {other_remedy}create that class. ")
        }
        Some(class) => format!(
            "Its PVC has no volume of the storage class {class} yet: check that the class exists and can give {size}. "
        ),
        None => "Its PVC has no volume and no storage class: set spec.storage.storageClassName. ".to_owned(),
    })
}

/// Whether a PVC has had no volume for `MOMENT`, which is 20 s. As long as a class provides none, the scheduler reports nothing
/// for ten minutes.
fn awaits_volume(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    let mut volumes = context.observed.volumes_of(member.id);
    volumes.any(|volume| {
        volume.capacity == 0 && context.now.duration_since(volume.created_at).as_secs() >= MOMENT
    })
}

/// Why a scheduled pod cannot start within its memory limit. This covers only a new ensemble. Later, the rollout refuses a limit
/// into which the members' data does not fit, with its own message.
fn too_little_memory(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Option<String> {
    let is_silent_pod = member.observed.is_some_and(|pod| pod.node.is_some() && pod.server_status.is_none());
    if !is_silent_pod || context.observed.membership.is_some() {
        return None;
    }
    below_any_process(context.ensemble)
}

/// What the resync of the member waits for.
fn repair_outlook(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> String {
    if let Some(remedy) = migrated_volumes(context.view) {
        return format!("{remedy}.");
    }
    if context.ensemble.reconciliation_paused() {
        return "Its repair waits while the ensemble is paused.".to_owned();
    }

    let is_fenced = member.fence.is_some();
    // `keeps_its_vote`: there is no leader, and in its resync the member can vote for another one that has all it acknowledged.
    // The resync then brings a leader about, so it must not wait for one at the gate. A fenced member takes no part already, so
    // its gate lets other members be down. For a member that takes part, all others must have joined.
    let gate = if resync::keeps_its_vote(context, member) {
        Ok(())
    } else if is_fenced {
        gate::may_discard_idle_data(context, member.id)
    } else {
        gate::may_discard_data(context, member.id)
    };
    if let Err(closed) = gate
        && let Some(awaited) = awaited_at_gate(context, member, &closed)
    {
        return format!("Its repair waits for {awaited}.");
    }

    let is_requested = resync::requested(context) == Some(member.id);
    let is_manual = context.ensemble.spec.resync.policy == ResyncPolicy::Manual;
    // A member that a user has fenced resyncs only on request.
    let outlook = if is_fenced && !is_requested {
        "Its repair waits for you, because it is fenced."
    } else if is_manual && !is_requested {
        "Its repair waits for you, because spec.resync.policy is Manual."
    } else {
        "The operator repairs it. If that does not begin within a minute, check that the operator runs."
    };
    outlook.to_owned()
}

/// Who keeps the gate closed for `member`. None if nobody can be named, or if the awaited member has no problem, as while it only
/// settles.
fn awaited_at_gate(
    context: &ReconcileContext<'_>,
    member: &MemberView<'_>,
    closed: &GateClosed,
) -> Option<String> {
    if matches!(closed, GateClosed::NoLeader) {
        return Some("a leader".to_owned());
    }

    let view = context.view;
    let awaited = match closed.member() {
        Some(id) => view.member(id),
        // The gate names no member, as when it lacks a quorum. The first voter that is away stands for the cause.
        None => view
            .members
            .iter()
            .find(|other| other.id != member.id && other.voter && other.health != MemberHealth::Joined),
    };
    name_with_state(context, awaited?)
}

/// A warning if each member that answers, and at least one, cannot use its data, and 1 is among the voters. A migration from
/// another ensemble gives the members higher ids, and only `spec.bootstrap.ensemble` records that. A resource that is created
/// again without that field has the ids from 1, which do not fit the volumes.
pub(super) fn migrated_volumes(view: &EnsembleView<'_>) -> Option<&'static str> {
    let members = &view.members;
    let has_first_ids = view.membership.voters.contains(&MemberId(1));
    let none_is_usable = members.iter().all(|member| member.unusable() || member.server_status().is_none());
    if !has_first_ids || !none_is_usable || !members.iter().any(MemberView::unusable) {
        return None;
    }
    Some(
        "If the volumes are those of a migrated ensemble, do not resync: set storage.reclaimPolicy to Retain, delete this \
         resource, and create it again with its spec.bootstrap.ensemble",
    )
}
