//! Finds problems of the whole ensemble. One short sentence says what is wrong, and for most a *detail* says why, or what happens
//! next. `member_problems.rs` does the same for each member.
//!
//! Each reason is documented at [`Reason`]. A member's `absences` are the last periods in which it had no leader.

use zk_crd::{Phase, Reason};
use zk_member_api::DiskState;
use zk_member_api::elections::FailedHandshake;

use super::availability;
use super::finding::Finding;
use super::member_problems::{self, CAUSE_MAX};
use super::wording::shortened;
use crate::membership::MemberId;
use crate::observation::view::{EnsembleView, Leadership, MemberHealth, MemberView};
use crate::reconcilers::context::ReconcileContext;
use crate::reconcilers::recovery::VoteWait;
use crate::reconcilers::{deleted_pvcs, recovery, resync, storage, storage_class};
use crate::template::secrets::users_secret;

/// The detailed problems of the ensemble, and then those of each member.
pub(super) fn find(context: &ReconcileContext<'_>) -> Vec<Finding> {
    let of_ensemble = [
        no_leader(context),
        no_majority(context),
        deleted_pvcs(context),
        full_disks(context),
        unusable_secret(context),
        failed_handshake(context.view),
    ];
    let of_members = context.view.members.iter().flat_map(|member| member_problems::find(context, member));
    of_ensemble.into_iter().flatten().chain(of_members).collect()
}

/// An outage that is certain. Neither a new ensemble, nor a short election, nor a leader that the operator cannot reach is one.
fn no_leader(context: &ReconcileContext<'_>) -> Option<Finding> {
    let view = context.view;
    // The operator records the `membership` once the members have data.
    let has_begun = context.observed.membership.is_some();
    // `may_serve`: a member follows a leader, or a voter that does not answer is ready for Kubernetes and so may have a leader.
    let is_leaderless = matches!(view.leadership, Leadership::None) && !view.may_serve();
    // `is_electing`: a quorum has only just lost its leader, and still has its clients.
    if !has_begun || !is_leaderless || availability::is_electing(view) {
        return None;
    }

    let detail = format!(
        "A quorum is {} of {} voters{}.",
        view.membership.quorum(),
        view.membership.voters.len(),
        missing_data(context)
    );
    Some(Finding::new(Reason::NoLeader, "No member leads, so no client is served").with_detail(detail))
}

/// Whose data an election lacks, as the end of the detail of `NoLeader`. It may be empty.
fn missing_data(context: &ReconcileContext<'_>) -> String {
    let wait = VoteWait::find(context).map(|wait| format!(". {}", wait.describe(context)));

    // These voters have lost their data, and the others are no quorum.
    if let Some(lost) = recovery::lost_majority(context) {
        let mut text = format!(", and the data of {} is not available", context.pods(lost));
        if recovery::backups_are_newer(context) {
            text.push_str(". The backups have later writes than the other voters");
        }
        if let Some(observer) = recovery::observer_with_only_copy(context.view) {
            text = format!("{text}, but {}", recovery::advice_on_observer(observer));
        }
        return text + &wait.unwrap_or_default();
    }
    if let Some(wait) = wait {
        return wait;
    }

    let view = context.view;
    let silent = view.ids(|member| member.voter && member.server_status().is_none());
    let may_lack_writes = view
        .members
        .iter()
        .any(|member| member.voter && member.unusable() && !resync::is_covered(context, member));
    if silent.is_empty() || !may_lack_writes {
        return String::new();
    }
    format!(". Bring back {}, which may have the only intact copy of the last writes", context.pods(silent))
}

/// The members have different data, and no majority shows which is right.
fn no_majority(context: &ReconcileContext<'_>) -> Option<Finding> {
    let message = format!("The members have different data at {}", context.consistency.undecided?);
    let detail = "No majority agrees. Run `lead` for the member with the right data, and `resync` for each of the others.";
    Some(Finding::new(Reason::NoMajority, message).with_detail(detail))
}

/// The data on a deleted PVC lasts only as long as the pod that uses it.
fn deleted_pvcs(context: &ReconcileContext<'_>) -> Option<Finding> {
    let message = deleted_pvcs::describe(context)?;

    // `needs_voters`: the PVC is that of the only voter, and `spec.replicas` is still 1. Its data survives only if further voters
    // copy it. Otherwise the operator gives one member after the other a new PVC, usually after the rollout is complete.
    let outlook = if deleted_pvcs::needs_voters(context) {
        "Only with more voters can the operator save the data.".to_owned()
    } else if context.rollout.phase == Phase::Paused {
        "The operator saves the data when the pause ends.".to_owned()
    } else if context.rollout.phase == Phase::Stalled {
        "The operator saves the data when the rollout can go on.".to_owned()
    } else if context.rollout.phase == Phase::AwaitingApproval {
        "The operator saves the data when you approve the rest of the rollout.".to_owned()
    } else if let Some((member, history)) = deleted_pvcs::blocked_member(context) {
        format!(
            "{member} gets no new PVC until you discard {history}, which may have the only copy of acknowledged writes."
        )
    } else {
        format!("The operator gives the members new PVCs one at a time.{}", next_restart_waits(context))
    };
    let hibernation = if context.ensemble.spec.hibernate { " The hibernation waits for that." } else { "" };

    let detail = format!("Delete no pod, and drain no node. {outlook}{hibernation}");
    Some(Finding::new(Reason::ClaimDeleted, message).with_detail(detail))
}

/// One problem for all disks that are full or nearly so. The leader says whether it refuses writes for them.
fn full_disks(context: &ReconcileContext<'_>) -> Option<Finding> {
    let short: Vec<&MemberView<'_>> = context.view.all().filter(|member| member.is_short_of_disk()).collect();
    let pods = context.pods(short.iter().map(|member| member.id));
    let refuses_data = context.view.leader().is_some_and(|leader| leader.refuses_for_full_disk());

    let message = match (refuses_data, short.len()) {
        (_, 0) => return None,
        (true, 1) => format!("The disk of {pods} is full, so the leader refuses new data"),
        (true, _) => format!("The disks of {pods} are full, so the leader refuses new data"),
        (false, 1) => format!("The disk of {pods} is nearly full"),
        (false, _) => format!("The disks of {pods} are nearly full"),
    };
    let reason = if refuses_data { Reason::DiskFull } else { Reason::DiskPressure };

    // The members have the same data, so one stands for all.
    let shortages = short.iter().filter_map(|member| Some((member.id, member.server_status()?)));
    let fullest = shortages.rev().max_by_key(|(_, status)| status.disk() == DiskState::Critical);
    let cause = fullest.and_then(|(id, status)| {
        Some(format!("On {}, {}. ", context.pods([id]), status.disk_shortage.as_ref()?))
    });
    Some(Finding::new(reason, message).with_detail(cause.unwrap_or_default() + &disk_remedy(context, &short)))
}

/// How the members in `short` get more space: what the operator does, or else what the user must do.
fn disk_remedy(context: &ReconcileContext<'_>, short: &[&MemberView<'_>]) -> String {
    let observed = context.observed;

    let of_old_class = storage_class::outdated(context);
    if short.iter().any(|member| of_old_class.iter().any(|old| old.id == member.id)) {
        return format!(
            "The members get volumes of the new storage class in turn.{}",
            next_restart_waits(context)
        );
    }

    let mut volumes = short.iter().filter_map(|member| observed.volumes.get(&member.id));
    if volumes.any(|volume| volume.expandable == Some(false)) {
        return "The storage class lets no volume grow. Delete znodes, or name another class and a larger size."
            .to_owned();
    }
    if short.iter().any(|member| observed.grows_in_new_pod(member.id)) {
        return format!(
            "A file system grows only in a new pod, so the operator restarts the members in turn.{}",
            next_restart_waits(context)
        );
    }
    // Volumes were asked to grow, and have not.
    if let Some(late) = storage::late(context) {
        return format!("Growth is late: {late}.");
    }
    if short.iter().any(|member| !storage::will_grow(context, member)) {
        return "Delete znodes, or raise the size of the volumes.".to_owned();
    }
    "The operator has asked for more space.".to_owned()
}

/// A sentence, after a space, about the first member that has not joined and has a known fault: the next restart waits for it.
/// Empty if there is none.
fn next_restart_waits(context: &ReconcileContext<'_>) -> String {
    let mut away = context.view.members.iter().filter(|member| member.health != MemberHealth::Joined);
    let awaited = away.find_map(|member| member_problems::name_with_state(context, member));
    awaited.map(|member| format!(" The next one waits for {member}.")).unwrap_or_default()
}

fn unusable_secret(context: &ReconcileContext<'_>) -> Option<Finding> {
    let observed = context.observed;
    let (reason, message) = observed
        .any_unusable_secret(context.ensemble)
        .or_else(|| refused_users(context))
        .or_else(|| observed.certificate_fault())?;
    Some(Finding::new(reason, message))
}

/// The first member that refuses its users. It finds faults that the operator's own check of the Secret does not.
pub(super) fn refused_users(context: &ReconcileContext<'_>) -> Option<(Reason, String)> {
    let secret = users_secret(context.ensemble)?;
    let member = context
        .view
        .members
        .iter()
        .find(|member| member.server_status().is_some_and(|status| status.users_refused_at.is_some()))?;

    let message = format!(
        "{member} refuses the users that it has from Secret {secret}, and keeps the last good ones: its log says why. A member \
         cannot start with that file"
    );
    Some((Reason::SecretInvalid, message))
}

/// The first member that has no leader, and whose handshake of TLS or SASL with another member fails.
fn failed_handshake(view: &EnsembleView<'_>) -> Option<Finding> {
    let mut away = view.members.iter().filter(|member| member.health != MemberHealth::Joined);
    away.find_map(|member| {
        let absence = member.server_status()?.absences.last()?;
        if absence.end.is_some() {
            return None;
        }

        let FailedHandshake { peer, error, .. } = absence.handshake.as_ref()?;
        // The server reports the peer's id as a signed number, as ZooKeeper has it.
        let peer = match view.member(MemberId(peer.cast_unsigned())) {
            Some(known) => known.to_string(),
            None => format!("server.{peer}"),
        };
        let cause = shortened(error, CAUSE_MAX, "..");
        let detail = format!("Check the Secrets of spec.tls.quorum and spec.auth. Cause: {cause}.");
        Some(
            Finding::new(Reason::HandshakeFailed, format!("{member} cannot connect to {peer}"))
                .with_detail(detail),
        )
    })
}
