//! The gates: what must be true before a step stops a live member, discards its data or changes the membership.
//!
//! A gate opens only if the ensemble can do without the member *and* every earlier step has demonstrably ended. So only one such
//! step is in progress at any time, whichever sub-reconciler began it. The exceptions are commented where they apply: a single
//! voter may stop, and `may_stop` does not wait for a member on a lost node or for some stuck resyncs. Some steps for members
//! that take no part have a weaker gate, or none.
//!
//! - [`may_stop`] and its variants say whether a member may stop now.
//! - [`may_discard_data`] and [`may_discard_idle_data`] say whether a member may give up its data now.
//! - [`all_joined`], [`quorum_remains`] and [`consistent`] are the parts from which other steps build their gates.
//!
//! A closed gate returns the first condition that fails, so that the user sees what the operator waits for.

use std::collections::BTreeSet;

use k8s_openapi::jiff::Timestamp;
use zk_crd::ZkEnsemble;
use zk_member_api::Zxid;

use super::context::ReconcileContext;
use super::outcome::ReconcileOutcome;
use crate::layout::Names;
use crate::membership::MemberId;
use crate::observation::consistency::Consistency;
use crate::observation::observed::{AdmissionRefusal, Observed};
use crate::observation::view::{EnsembleView, Leadership, MemberHealth, MemberView};

/// Why a member that joined a moment ago does not count yet.
const SETTLING: &str = "it is settling";

/// Why a *gate*, the check that the ensemble can afford a step now, is closed. The texts contain no zxid, time or size of the
/// data, so that the same situation has the same text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GateClosed {
    /// No member that answers leads.
    NoLeader,
    /// Each of these members says that it leads.
    ManyLeaders(Vec<MemberId>),
    /// The leader has other voters than this ensemble.
    ForeignLeader(MemberId),
    /// The member is still stopping.
    Terminating(MemberId),
    /// A member at the target revision has not joined or settled.
    NotBack { member: MemberId, what: &'static str },
    /// A member at the target revision has joined, but the platform sends it no clients.
    NotReady { member: MemberId, why: String },
    /// The member is fenced or resyncs.
    FencedOrResyncing(MemberId),
    /// A member that the step needs has not joined or settled.
    Away { member: MemberId, what: &'static str },
    /// The members that have joined report different configurations.
    ConfigVersions,
    /// Without `member`, too few voters are synced and settled.
    Quorum { member: MemberId, synced: usize, quorum: usize },
    /// The data of these members differs from the majority's.
    Divergent(Vec<MemberId>),
    /// Members differ, and no majority can show which of them are right.
    Undecided,
    /// The digests that would show a majority for the leader's data are still missing.
    Unconfirmed,
    /// These members computed other digests than the leader sent.
    MismatchSeen(Vec<MemberId>),
    /// The disk of this other voter is nearly full.
    DiskPressure(MemberId),
    /// The member could not start again, because its volume is on a node that takes no new pod.
    Tied,
    /// The platform would refuse the new pod.
    Refused(AdmissionRefusal),
    /// The data does not fit into the memory limit of the target revision.
    TooSmall(String),
    /// The new pod could not start with the users in the Secret of `spec.auth`.
    InvalidUsers(String),
    /// The member's PVC is deleted, so its data would end with its pod.
    ClaimDeleted,
}

impl GateClosed {
    /// Why `waiting` has to wait, in words.
    pub(crate) fn describe(&self, names: &Names, waiting: MemberId) -> String {
        let pod = match self.member() {
            Some(other) if other != waiting => names.of(other),
            _ => "it".to_owned(),
        };
        match self {
            Self::NoLeader => "no member that answers leads".to_owned(),
            Self::ManyLeaders(ids) => format!("{} each say they lead", names.list(ids)),
            Self::ForeignLeader(_) => format!("{pod} leads other voters than this ensemble's"),
            Self::Terminating(_) => format!("{pod} is still stopping"),
            Self::NotBack { what, .. } => format!("{pod} was restarted and is not back yet: {what}"),
            Self::NotReady { why, .. } => format!("{pod} was restarted and is not ready yet: {why}"),
            Self::FencedOrResyncing(_) => format!("{pod} is fenced or takes over the leader's data"),
            Self::Away { what, .. } => format!("{pod} takes no full part: {what}"),
            Self::ConfigVersions => "members hold different configuration versions".to_owned(),
            Self::Quorum { member, synced, quorum } => format!(
                "without {} only {synced} voters are synced and settled, and a quorum is {quorum}",
                names.of(*member)
            ),
            Self::Divergent(ids) => names.with(ids, "holds", "hold") + " other data than the majority",
            Self::Undecided => "members differ and no majority agrees: a person must decide".to_owned(),
            Self::Unconfirmed => "no majority was seen to hold the leader's data yet".to_owned(),
            Self::MismatchSeen(ids) => names.list(ids) + " computed other digests than the leader sent",
            Self::DiskPressure(id) => {
                format!("the disk of {}, which the quorum needs, is nearly full", names.of(*id))
            }
            Self::Tied => {
                "its volume is on a node that takes no new pod: uncordon that node, or remove its taint"
                    .into()
            }
            Self::Refused(refusal) => refusal.describe(names),
            Self::TooSmall(why) | Self::InvalidUsers(why) => why.clone(),
            Self::ClaimDeleted => {
                "its PVC is deleted, so a restart would delete data that no quorum of the others has".into()
            }
        }
    }

    /// The member that the gate waits for, if it waits for one.
    pub(crate) fn member(&self) -> Option<MemberId> {
        match self {
            Self::ForeignLeader(id)
            | Self::Terminating(id)
            | Self::FencedOrResyncing(id)
            | Self::Away { member: id, .. }
            | Self::NotBack { member: id, .. }
            | Self::NotReady { member: id, .. }
            | Self::DiskPressure(id) => Some(*id),
            Self::NoLeader
            | Self::ManyLeaders(_)
            | Self::ConfigVersions
            | Self::Quorum { .. }
            | Self::Divergent(_)
            | Self::Undecided
            | Self::Tied
            | Self::Refused(_)
            | Self::TooSmall(_)
            | Self::InvalidUsers(_)
            | Self::ClaimDeleted
            | Self::Unconfirmed
            | Self::MismatchSeen(_) => None,
        }
    }
}

impl ReconcileContext<'_> {
    /// The outcome when `member` must wait because a gate is closed. `what` completes "zoo-1 must wait", as in "to be moved".
    pub(crate) fn closed(&self, member: MemberId, what: &str, closed: &GateClosed) -> ReconcileOutcome {
        self.wait(member, what, &closed.describe(&self.view.names, member))
    }

    /// The outcome when `member` must wait for any other reason.
    pub(crate) fn wait(&self, member: MemberId, what: &str, why: &str) -> ReconcileOutcome {
        ReconcileOutcome::Blocked(format!("{} must wait {what}: {why}", self.pod(member)))
    }
}

// May this member stop now?

/// Whether the live member `id` may restart with the volumes that it has.
pub(crate) fn may_restart_in_place(
    ensemble: &ZkEnsemble,
    view: &EnsembleView<'_>,
    observed: &Observed,
    id: MemberId,
    now: Timestamp,
) -> Result<(), GateClosed> {
    may_stop(ensemble, view, observed, id, now)?;

    // A member that takes part must be able to come back. A `tied` one cannot: only its node can use its volume, and a taint
    // keeps new pods away from that node.
    if observed.volume_limits.tied.contains(&id) && view.counted(id) {
        return Err(GateClosed::Tied);
    }
    Ok(())
}

/// Whether the live member `id` may stop now.
pub(crate) fn may_stop(
    ensemble: &ZkEnsemble,
    view: &EnsembleView<'_>,
    observed: &Observed,
    id: MemberId,
    now: Timestamp,
) -> Result<(), GateClosed> {
    may_stop_despite_full_disks(ensemble, view, observed, id, now)?;
    others_have_free_space(view, observed, id)
}

/// [`may_stop`] for a step that gives the member more disk space.
pub(crate) fn may_stop_despite_full_disks(
    ensemble: &ZkEnsemble,
    view: &EnsembleView<'_>,
    observed: &Observed,
    id: MemberId,
    now: Timestamp,
) -> Result<(), GateClosed> {
    one_leader(view)?;
    // This check comes before those below, because it limits the members that are down because of the operator to one.
    earlier_steps_ended(ensemble, view, observed, id, now)?;
    target_can_start(ensemble, view, observed)?;
    consistent(&Consistency::of(view, &observed.history))?;
    same_config_version(view)?;
    settled_quorum_without(ensemble, view, observed, id, now)
}

/// Whether no member is stopping, none but `id` is fenced or resyncs, and each member at the target revision is back. The loop
/// has the exceptions.
fn earlier_steps_ended(
    ensemble: &ZkEnsemble,
    view: &EnsembleView<'_>,
    observed: &Observed,
    id: MemberId,
    now: Timestamp,
) -> Result<(), GateClosed> {
    let settle_seconds = i64::from(ensemble.spec.rollout.settle_seconds);
    let deadline = i64::from(ensemble.spec.rollout.progress_deadline_seconds);
    let is_fenced_or_resyncing = view.member(id).is_some_and(MemberView::is_fenced_or_resyncing);
    let bypasses_stuck_resyncs = may_bypass_stuck_resyncs(view, id, deadline);

    for member in &view.members {
        if member.health == MemberHealth::Terminating {
            return Err(GateClosed::Terminating(member.id));
        }
        // The member's node or volume is lost, so it counts as down. A rollout that waited for it would not continue until the
        // node is back or deleted.
        if member.health == MemberHealth::Lost {
            continue;
        }

        if bypasses_stuck_resyncs && is_stuck_at_old_revision(member, deadline) {
            continue;
        }
        if member.is_fenced_or_resyncing() && member.id != id {
            return Err(GateClosed::FencedOrResyncing(member.id));
        }

        // The rollout has not restarted this member yet.
        if member.outdated {
            continue;
        }
        // A member with `unusable` data, such as damaged files, is back only after a resync. Only one member resyncs at a time,
        // so this one cannot be back before `id` has restarted.
        if member.unusable() && (is_fenced_or_resyncing || bypasses_stuck_resyncs) {
            continue;
        }
        is_back(member, observed, settle_seconds, now)?;
    }
    Ok(())
}

/// Whether an outdated member is [stuck](MemberView::stuck), and `id` need not wait for it, because `id` is stuck too, or is an
/// orphan. Neither member takes part, so the restart costs the quorum nothing.
fn may_bypass_stuck_resyncs(view: &EnsembleView<'_>, id: MemberId, deadline: i64) -> bool {
    let Some(member) = view.member(id) else { return false };
    let is_broken =
        if member.is_fenced_or_resyncing() { member.stuck(deadline) } else { view.is_orphan(member) };
    is_broken && view.members.iter().any(|other| is_stuck_at_old_revision(other, deadline))
}

fn is_stuck_at_old_revision(member: &MemberView<'_>, deadline: i64) -> bool {
    member.outdated && member.stuck(deadline)
}

/// Whether a member has been joined and ready for clients for `settle_seconds`.
fn is_back(
    member: &MemberView<'_>,
    observed: &Observed,
    settle_seconds: i64,
    now: Timestamp,
) -> Result<(), GateClosed> {
    if let Some(what) = member.why_not_joined() {
        return Err(GateClosed::NotBack { member: member.id, what });
    }
    if !observed.history.settled(member.id, settle_seconds, now) {
        return Err(GateClosed::NotBack { member: member.id, what: SETTLING });
    }

    if let Some(why) = member.unready() {
        return Err(GateClosed::NotReady { member: member.id, why: why.to_owned() });
    }
    // A sidecar that keeps failing is ready for a moment after each start.
    if !observed.history.served(member.id, settle_seconds, now) {
        return Err(GateClosed::NotBack { member: member.id, what: SETTLING });
    }
    Ok(())
}

/// Whether a member that stops can be expected to come back at the target revision.
fn target_can_start(
    ensemble: &ZkEnsemble,
    view: &EnsembleView<'_>,
    observed: &Observed,
) -> Result<(), GateClosed> {
    if let Some(why) = observed.invalid_users(ensemble) {
        return Err(GateClosed::InvalidUsers(why));
    }
    if let Some(refusal) = observed.refusals.get(&view.target) {
        return Err(GateClosed::Refused(refusal.clone()));
    }
    if let Some(too_small) = &view.too_small {
        return Err(GateClosed::TooSmall(too_small.message.clone()));
    }
    Ok(())
}

/// Whether the other voters are a quorum. Only settled voters count: a voter that joined a moment ago, or that a restarted
/// operator has seen once, may fail again.
fn settled_quorum_without(
    ensemble: &ZkEnsemble,
    view: &EnsembleView<'_>,
    observed: &Observed,
    id: MemberId,
    now: Timestamp,
) -> Result<(), GateClosed> {
    // A single voter has no quorum to protect. It is restarted all the same, and the ensemble is unavailable for that time.
    let voters = &view.membership.voters;
    if voters.len() == 1 && voters.contains(&id) {
        return Ok(());
    }

    let settle_seconds = i64::from(ensemble.spec.rollout.settle_seconds);
    let synced = view
        .synced_voters()
        .into_iter()
        .filter(|other| *other != id && observed.history.settled(*other, settle_seconds, now))
        .count();
    let quorum = view.membership.quorum();
    if synced < quorum {
        return Err(GateClosed::Quorum { member: id, synced, quorum });
    }
    Ok(())
}

/// Whether each other voter that has joined has space on its disk, even if the rest would be a quorum without it.
fn others_have_free_space(
    view: &EnsembleView<'_>,
    observed: &Observed,
    id: MemberId,
) -> Result<(), GateClosed> {
    // Members have the same data, so their disks fill together. If full disks held up the restart that grows one, none would grow.
    let is_short_of_disk = view.member(id).is_some_and(MemberView::is_short_of_disk);
    if is_short_of_disk && observed.grows_in_new_pod(id) {
        return Ok(());
    }

    // The stop of an observer, or of a voter that the leader does not count, leaves the quorum to the same disks as before.
    let adds_to_quorum = view.counted(id) && view.membership.voters.contains(&id);
    if !adds_to_quorum {
        return Ok(());
    }

    for other in &view.members {
        let is_needed = other.id != id && other.voter && other.health == MemberHealth::Joined;
        if is_needed && other.is_short_of_disk() {
            return Err(GateClosed::DiskPressure(other.id));
        }
    }
    Ok(())
}

/// Whether the ensemble keeps its data when the member's pod ends. Each restart needs that, also that of a member which is down.
/// `may_stop` does not include this check: whoever plans a restart must call it.
///
/// Kubernetes keeps a deleted PVC only for as long as its pod exists. So the restart of such a member deletes its copy of the
/// data. That is allowed if a quorum of the others has joined, and the member reports no old data that may be the only copy of a
/// write. A member that does not answer reports none.
pub(crate) fn keeps_data(
    view: &EnsembleView<'_>,
    observed: &Observed,
    member: &MemberView<'_>,
) -> Result<(), GateClosed> {
    if !observed.has_deleted_claim(member.id) {
        return Ok(());
    }

    let other_copies = view.synced_voters().into_iter().filter(|id| *id != member.id).count();
    let retains_only_copy =
        member.server_status().is_some_and(|status| status.set_aside.iter().any(|item| item.only_copy));
    if other_copies < view.membership.quorum() || retains_only_copy {
        return Err(GateClosed::ClaimDeleted);
    }
    Ok(())
}

// May this member give up its data now?

/// Whether the ensemble can spare the data of `id`: all others have joined and settled, and `quorum_remains`.
pub(crate) fn may_discard_data(context: &ReconcileContext<'_>, id: MemberId) -> Result<(), GateClosed> {
    // A member that cannot use its data takes no part already.
    if context.view.member(id).is_some_and(MemberView::unusable) {
        return may_discard_idle_data(context, id);
    }

    let must_have_settled = true;
    all_joined(context, |other| other == id, must_have_settled)?;
    quorum_remains(context, id, context.view.membership.quorum())
}

/// `may_discard_data` for a member that takes no part already. Other members may be down, so the leader's data must be confirmed.
/// No other may resync. For a member that takes part, the caller must add a gate for its stop.
pub(crate) fn may_discard_idle_data(context: &ReconcileContext<'_>, id: MemberId) -> Result<(), GateClosed> {
    for other in &context.view.members {
        if other.id != id && other.in_resync() {
            return Err(GateClosed::FencedOrResyncing(other.id));
        }
    }

    leader_confirmed(context)?;
    quorum_remains(context, id, context.view.membership.quorum())
}

/// Whether the leader's data may be copied: it is not known to differ from the majority's.
pub(crate) fn leader_not_divergent(context: &ReconcileContext<'_>) -> Result<(), GateClosed> {
    let leader = one_leader(context.view)?;
    if context.consistency.divergent.contains(&leader) {
        return Err(GateClosed::Divergent(vec![leader]));
    }
    Ok(())
}

/// Whether a majority is known to have the leader's data. [`leader_not_divergent`] is enough while all members take part, because
/// a difference would show. While members are missing, a difference may go unseen.
pub(crate) fn leader_confirmed(context: &ReconcileContext<'_>) -> Result<(), GateClosed> {
    let leader = one_leader(context.view)?;
    if !context.consistency.agrees(leader) {
        return Err(GateClosed::Unconfirmed);
    }
    Ok(())
}

// Conditions that several kinds of step share.

/// Whether all members that are not `excused` have joined, and all that have joined have the same configuration. With
/// `must_have_settled`, they must have joined some time ago.
pub(crate) fn all_joined(
    context: &ReconcileContext<'_>,
    excused: impl Fn(MemberId) -> bool,
    must_have_settled: bool,
) -> Result<(), GateClosed> {
    one_leader(context.view)?;

    for member in context.view.members.iter().filter(|member| !excused(member.id)) {
        if member.is_fenced_or_resyncing() {
            return Err(GateClosed::FencedOrResyncing(member.id));
        }
        if let Some(what) = member.why_not_joined() {
            return Err(GateClosed::Away { member: member.id, what });
        }
        if must_have_settled && !context.settled(member.id) {
            return Err(GateClosed::Away { member: member.id, what: SETTLING });
        }
    }

    same_config_version(context.view)
}

/// Whether at least `quorum` settled voters other than `id` are *healthy*.
pub(crate) fn quorum_remains(
    context: &ReconcileContext<'_>,
    id: MemberId,
    quorum: usize,
) -> Result<(), GateClosed> {
    one_leader(context.view)?;

    // For a healthy voter, it is enough that its data is not known to differ from the majority's.
    let synced = context.healthy_voters().into_iter().filter(|other| *other != id).count();
    if synced < quorum {
        return Err(GateClosed::Quorum { member: id, synced, quorum });
    }
    Ok(())
}

/// Whether no difference between the members' data is known.
///
/// The operator compares the digests that members report for the same zxid. `GateClosed` explains the four findings.
pub(crate) fn consistent(consistency: &Consistency) -> Result<(), GateClosed> {
    if consistency.undecided.is_some() {
        return Err(GateClosed::Undecided);
    }
    if consistency.unconfirmed.is_some() {
        return Err(GateClosed::Unconfirmed);
    }
    if !consistency.divergent.is_empty() {
        return Err(GateClosed::Divergent(consistency.divergent.iter().copied().collect()));
    }
    if !consistency.reporters.is_empty() {
        return Err(GateClosed::MismatchSeen(consistency.reporters.iter().copied().collect()));
    }
    Ok(())
}

/// The id of the leader, if exactly one member leads the voters of this ensemble.
fn one_leader(view: &EnsembleView<'_>) -> Result<MemberId, GateClosed> {
    match &view.leadership {
        Leadership::One(leader) => Ok(leader.my_id),
        Leadership::None => Err(GateClosed::NoLeader),
        Leadership::Foreign(id) => Err(GateClosed::ForeignLeader(*id)),
        Leadership::Many(ids) => Err(GateClosed::ManyLeaders(ids.clone())),
    }
}

/// Whether the last change of the membership has reached all members that have joined.
fn same_config_version(view: &EnsembleView<'_>) -> Result<(), GateClosed> {
    let joined = view.members.iter().filter(|member| member.health == MemberHealth::Joined);
    let versions: BTreeSet<Zxid> =
        joined.filter_map(MemberView::server_status).map(|status| status.config_version).collect();
    if versions.len() > 1 {
        return Err(GateClosed::ConfigVersions);
    }
    Ok(())
}

/// The reason why the member must keep its data, if it is the only voter.
pub(super) fn only_voter(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Option<String> {
    let alone = member.voter && context.view.membership.voters.len() == 1;
    alone.then(|| format!("{member} is the only voter: no other member has its data"))
}
