//! Recovers an ensemble in which a majority of the voters lost its data. A user chooses the member whose data to keep.
//!
//! A member without data has no history, not even an empty one. Such members have no vote, so no member can lead. The operator
//! lets some of them vote as if their history were empty, until there is a quorum again. They are always fewer than a quorum, so
//! a member that elects a leader with them has real data. The longest log wins the election, and the others copy it.
//!
//! Voters whose volumes no node can use get new ones: first those that a quorum needs, and the others when it serves.
//! Pods on nodes that do not answer may still run, and may be a quorum of their own when those nodes return. So those that are
//! cut off all go first. If the deleted pods could be a quorum, no member is told to begin empty while DNS may still lead clients
//! to them. A pod on a node that is declared to be off does not count for that quorum. An unusable voter gets no new volume: it
//! moves its files aside, and keeps them.
//!
//! Each refusal names what is missing. Data that only the lost members had is lost for good.
//!
//! # Terms
//!
//! - The *survivor* is the member that the user chose. To *begin empty* is to vote as if one's history were empty.
//! - A voter without data is *covered* if another voter has all that it acknowledged. It can then vote without a recovery.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use zk_member_api::{LogPosition, MemberData, Zxid};

use super::context::ReconcileContext;
use super::outcome::ReconcileOutcome;
use super::resync::is_covered;
use super::{requests, vote_bound};
use crate::membership::MemberId;
use crate::observation::history::NO_LEADER_GRACE_SECONDS;
use crate::observation::loss::Loss;
use crate::observation::observed::Process;
use crate::observation::view::{EnsembleView, Leadership, MemberHealth, MemberView};
use crate::step::Step;
use crate::template::objects::{CONFIG_DIR, CONTAINER, SETTINGS};

/// Seconds for which DNS may keep the address of a deleted pod, as on GKE and AKS.
const DNS_SECONDS: i64 = 30;

/// Lets the next member begin without data, if a user asked for a recovery and it is safe.
pub(crate) fn decide(context: &ReconcileContext<'_>) -> ReconcileOutcome {
    match requests::recover(context.ensemble, context.observed, context.now) {
        None => ReconcileOutcome::Idle,
        // A leader exists, so the recovery is done.
        Some(_) if matches!(context.view.leadership, Leadership::One(_)) => ReconcileOutcome::Idle,
        Some(Err(why)) => ReconcileOutcome::Blocked(why),
        Some(Ok(request)) => recover(context, request.survivor).unwrap_or_else(ReconcileOutcome::Blocked),
    }
}

/// The next step of a recovery from the data of `survivor`, or why there is none.
fn recover(context: &ReconcileContext<'_>, survivor: MemberId) -> Result<ReconcileOutcome, String> {
    let voters: Vec<&MemberView<'_>> = context.view.voters().collect();
    check_survivor(&voters, survivor)?;
    check_majority_is_lost(context, &voters)?;

    let steps = new_volumes(context, &voters);
    if !steps.is_empty() {
        return Ok(ReconcileOutcome::Action(steps));
    }

    let outcome = match end_wait(context, &voters, survivor) {
        Some(step) => step.into(),
        None => begin_empty(context, &voters, survivor)?,
    };
    if may_reach_old_quorum(context, &voters) {
        return Ok(ReconcileOutcome::InProgress(format!(
            "the operator waits {DNS_SECONDS} s, until DNS leads no client to the deleted pods"
        )));
    }
    Ok(outcome)
}

/// The member that the user named must be a voter with the newest data, and able to vote.
fn check_survivor(voters: &[&MemberView<'_>], id: MemberId) -> Result<(), String> {
    let survivor = voters.iter().find(|member| member.id == id);
    let survivor = survivor.ok_or_else(|| format!("member {id} is no voter of this ensemble"))?;
    survivor.server_status().ok_or_else(|| format!("{survivor} does not answer"))?;
    let log_end = survivor.log_end().ok_or_else(|| format!("{survivor} has no data either"))?;

    if let Some(newer) = voters.iter().find(|member| lasting_history(member) > Some(log_end)) {
        return Err(format!("{newer} has newer data than {survivor}: name that one"));
    }
    if survivor.fence.is_some() || survivor.unusable() {
        return Err(format!("{survivor} is fenced"));
    }
    Ok(())
}

/// The member's [`MemberView::log_end`], unless it is about to discard that. Such data does not count, however new it is.
fn lasting_history(member: &MemberView<'_>) -> Option<LogPosition> {
    if member.in_resync() { None } else { member.log_end() }
}

/// Whether the member votes and has at least one transaction.
fn is_candidate(member: &MemberView<'_>) -> bool {
    member.can_vote() && member.log_end().is_some()
}

/// A recovery gives up writes, so it must be clear that no election can succeed without it.
fn check_majority_is_lost(context: &ReconcileContext<'_>, voters: &[&MemberView<'_>]) -> Result<(), String> {
    let holders = voters.iter().filter(|member| is_candidate(member)).count();
    if holders >= context.view.membership.quorum() {
        return Err(format!("{holders} voters have their data, which is a quorum: no recovery is needed"));
    }

    // A member that runs and does not answer may have newer data, or follow a leader that the operator cannot reach.
    if let Some(member) = voters.iter().find(|member| member.is_awaited()) {
        return Err(format!("{member} runs and does not answer: it may have newer data"));
    }

    // Any other voter may still start, or get its logs back from the others. So unless each voter is accounted for, the operator
    // waits longer than any election takes.
    let lost = voters.iter().filter(|member| has_certainly_no_data(context, member)).count();
    let is_each_voter_known = holders + lost >= voters.len();
    let leaderless_seconds = context.observed.history.leaderless_seconds(context.now);
    if !leaderless_seconds.is_some_and(|seconds| is_each_voter_known || seconds >= NO_LEADER_GRACE_SECONDS) {
        return Err(format!(
            "an election may still succeed: the operator waits until there has been no leader for {NO_LEADER_GRACE_SECONDS} s"
        ));
    }
    Ok(())
}

fn has_certainly_no_data(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    let is_empty = member.data == MemberData::Blank && !member.in_resync();
    // A PVC without capacity has never had a volume.
    let has_unbound_pvc = context.observed.volumes.get(&member.id).is_some_and(|volume| volume.capacity == 0);
    member.lacks_volume() || is_empty || has_unbound_pvc
}

/// The steps that replace lost volumes before there is a leader.
fn new_volumes(context: &ReconcileContext<'_>, voters: &[&MemberView<'_>]) -> Vec<Step> {
    // Pods on nodes that do not answer all go at once, because they could be a quorum of their own.
    let cut_off = voters.iter().filter(|member| matches!(member.loss, Some(Loss::CutOff(_))));
    let mut steps: Vec<Step> = cut_off.filter_map(|member| new_volume(context, member)).collect();

    // Until a leader serves, any other lost volume may still be the better copy. So only as many go as a quorum needs.
    let available =
        voters.iter().filter(|member| !member.lacks_volume() && !member.is_fenced_for_resync()).count();
    if steps.is_empty() && available < context.view.membership.quorum() {
        steps.extend(voters.iter().find_map(|member| new_volume(context, member)));
    }
    steps
}

/// Whether the earlier pods of a quorum may still run, and DNS may have the address of one.
fn may_reach_old_quorum(context: &ReconcileContext<'_>, voters: &[&MemberView<'_>]) -> bool {
    let doubles: Vec<_> = voters
        .iter()
        .filter(|member| has_left_its_volume(member) && earlier_pod_may_run(context, member))
        .collect();
    doubles.len() >= context.view.membership.quorum()
        && doubles.iter().any(|member| dns_may_be_stale(context, member))
}

/// Whether the voter may have been given a new volume, so that an earlier pod may still run on the old one. A voter that shows
/// old data, or whose volume fails to mount, still has its volume, so its earlier pod has ended.
fn has_left_its_volume(member: &MemberView<'_>) -> bool {
    if member.data == MemberData::Unknown {
        return !matches!(member.loss, Some(Loss::Unmounted(_)));
    }
    member.log_end().is_none() && !member.unusable() && !member.in_resync()
}

fn earlier_pod_may_run(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    let mut lost_pods = context.ensemble.memory.lost_pods.iter();
    // `lost_pods` are those that were deleted on nodes that did not answer. One may run unless its node is declared to be off.
    if lost_pods.any(|pod| pod.member == member.id.0) {
        return vote_bound::may_run_twice(context, member);
    }

    // The operator may have missed the loss of a node. So only a record in the status that all earlier pods have ended rules it
    // out.
    !vote_bound::has_outlived_earlier_pods(context, member)
}

/// Whether DNS may still have the address of the member's earlier pod. A new PVC or pod is younger than the deletion of that pod.
fn dns_may_be_stale(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    let created_at = match context.observed.volumes.get(&member.id) {
        Some(volume) if !member.lacks_volume() => Some(volume.created_at),
        _ => member.observed.map(|pod| pod.created_at),
    };
    created_at.is_none_or(|created_at| context.now.duration_since(created_at).as_secs() <= DNS_SECONDS)
}

const REASON: &str = "a majority lost its data, and a user chose the member whose data to keep";

fn new_volume(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> Option<Step> {
    // Without a PVC there is nothing to delete.
    if !member.lacks_volume() || !context.observed.volumes.contains_key(&member.id) {
        return None;
    }
    Some(Step::Replace { member: member.id, uid: member.observed?.uid.clone(), reason: REASON.to_owned() })
}

/// Lets one more voter with unverified files vote with them. The user has given up what only the absent voters have.
fn end_wait(context: &ReconcileContext<'_>, voters: &[&MemberView<'_>], survivor: MemberId) -> Option<Step> {
    // The survivor comes first, or the others could elect a leader without its data.
    let next = voters
        .iter()
        .filter(|member| member.data == MemberData::Unverified)
        .min_by_key(|member| member.id != survivor)?;

    let votes = voters.iter().filter(|member| member.can_vote()).count();
    if next.id != survivor && votes >= context.view.membership.quorum() {
        return None;
    }
    Some(Step::Trust {
        member: next.id,
        reason: "a user has given up the writes of the absent voters".to_owned(),
    })
}

/// Lets one more voter vote without a history, unless there are enough.
fn begin_empty(
    context: &ReconcileContext<'_>,
    voters: &[&MemberView<'_>],
    survivor: MemberId,
) -> Result<ReconcileOutcome, String> {
    let quorum = context.view.membership.quorum();
    let votes = voters.iter().filter(|member| member.can_vote()).count();
    if votes >= quorum {
        return Ok(ReconcileOutcome::InProgress(format!("{} is about to lead", context.pod(survivor))));
    }

    // A member that was asked before comes first. It may have refused the step, or lost its volume again, and asking it once
    // more adds no empty voter. A member that has files to keep comes last.
    let empty = begun_empty(context);
    let next = voters
        .iter()
        .filter(|member| member.unusable() || (member.data == MemberData::Blank && member.fence.is_none()))
        .min_by_key(|member| {
            (!empty.contains(&member.id), member.unusable() || member.is_fenced_or_resyncing())
        });

    let was_asked_before = next.is_some_and(|member| empty.contains(&member.id));
    // The voters that began empty must stay fewer than a quorum.
    if empty.len() + 1 >= quorum && !was_asked_before {
        let pods = context.pods(empty);
        return Err(format!(
            "{pods} began without data and must run first: with one more such member, a quorum could form without any data"
        ));
    }

    let Some(next) = next else { return Err(why_no_empty_voter(context, voters)) };
    // `beside` names the member whose data to keep. `without` would excuse voters that have never had a volume from being heard,
    // and a recovery excuses none.
    Ok(Step::Initialize {
        member: next.id,
        beside: Some(survivor),
        without: Vec::new(),
        reason: REASON.to_owned(),
    }
    .into())
}

fn why_no_empty_voter(context: &ReconcileContext<'_>, voters: &[&MemberView<'_>]) -> String {
    const NEED: &str = "one more voter has to run, with an empty volume, to make up a quorum";

    for member in voters.iter().filter(|member| !member.lacks_volume()) {
        if let Some(Process::Failed { detail }) = member.observed.map(|pod| &pod.process) {
            return format!("{NEED}; {member} does not: {detail}");
        }
    }
    match context.view.lost(context.ensemble) {
        Some(lost) => format!("{NEED}; {lost}"),
        None => NEED.to_owned(),
    }
}

/// Voters that vote with an empty history since there last was a leader, according to their answers or the last status.
fn begun_empty(context: &ReconcileContext<'_>) -> BTreeSet<MemberId> {
    let mut ids = context.ensemble.memory.begun_empty.clone();

    for member in context.view.voters() {
        let may_vote_empty = match member.data {
            MemberData::Loading | MemberData::Empty => true,
            MemberData::Suspected | MemberData::Unverified => member.log_end().is_none(),
            MemberData::Unknown
            | MemberData::Blank
            | MemberData::Intact
            | MemberData::Damaged
            | MemberData::Diverged => false,
        };
        if may_vote_empty {
            ids.insert(member.id);
        }
    }
    ids
}

/// The voters that the status records as having begun empty, after `steps`. Such a voter may stop answering, and must still count
/// against the limit in `begin_empty`. A leader ends the recovery, and with it the record.
pub(crate) fn remember(context: &ReconcileContext<'_>, steps: &[Step]) -> BTreeSet<MemberId> {
    if context.view.leader().is_some() || context.observed.membership.is_none() {
        return BTreeSet::new();
    }
    let told = steps.iter().filter_map(|step| match step {
        Step::Initialize { member, .. } => Some(*member),
        _ => None,
    });
    context.ensemble.memory.begun_empty.iter().copied().chain(told).collect()
}

/// The voters whose lost volumes a user has given up with a recovery, and that have no new one yet. `replace.rs` gives them one
/// when there is a leader.
pub(crate) fn given_up(context: &ReconcileContext<'_>) -> BTreeSet<MemberId> {
    let lost = context.view.voters().filter(|member| member.lacks_volume()).map(|member| member.id);
    let is_requested = requests::survivor(context.ensemble, context.observed, context.now).is_some();
    if is_requested && context.view.leader().is_none() {
        return lost.collect();
    }

    // A request that expired or was withdrawn gives up nothing. One that was carried out (`is_recovered`) still counts.
    if !is_requested && !requests::is_recovered(context.ensemble) {
        return BTreeSet::new();
    }

    // A volume that is lost after the recovery is not part of it.
    lost.filter(|id| context.ensemble.memory.given_up.contains(id)).collect()
}

/// The voters that have lost their data, if the others are no quorum.
pub(crate) fn lost_majority(context: &ReconcileContext<'_>) -> Option<Vec<MemberId>> {
    context.observed.membership.as_ref()?;

    let lost = context.view.ids(|member| member.voter && has_lost_its_vote(context, member));
    let remaining = context.view.voters().count() - lost.len();
    (remaining < context.view.membership.quorum()).then_some(lost)
}

/// A voter without data can still vote if another voter has all that it acknowledged.
fn has_lost_its_vote(context: &ReconcileContext<'_>, member: &MemberView<'_>) -> bool {
    let lacks_data = member.data == MemberData::Blank || member.unusable() || member.is_fenced_for_resync();
    member.lacks_volume() || (lacks_data && !is_covered(context, member))
}

/// An outage in which the voters that run would be a quorum, if some of them did not wait for the absent ones.
///
/// A has a new volume or copied files, B has data, and C is down. A waits, because A and C may have committed a write that B lacks.
/// No timer ends that wait.
pub(crate) struct VoteWait<'a> {
    /// The voters that withhold their votes, those with the newest files first.
    waiting: Vec<&'a MemberView<'a>>,
    /// The voters that do not answer, and the awaited members that have not told how much they have, or have more.
    pub(crate) absent: Vec<MemberId>,
    /// The one of `absent` that runs, and has writes that no voter has.
    newer_observer: Option<MemberId>,
    /// How many of `waiting` a quorum needs.
    missing_votes: usize,
}

impl<'a> VoteWait<'a> {
    pub(crate) fn find(context: &ReconcileContext<'a>) -> Option<Self> {
        let view = context.view;
        let has_some_data =
            view.voters().any(|member| is_candidate(member) || member.data == MemberData::Unverified);
        if context.observed.membership.is_none() || !has_some_data {
            return None;
        }

        let awaited: BTreeSet<MemberId> = view.voters().flat_map(MemberView::awaited_members).collect();
        let mut absent = Vec::new();
        let mut votes = 0;
        let mut waiting = Vec::new();
        for member in view.voters() {
            if member.data == MemberData::Unknown {
                absent.push(member.id);
                continue;
            }

            let is_empty = member.data == MemberData::Blank && member.fence.is_none();
            let withholds_vote = is_empty || member.data == MemberData::Unverified;
            if member.can_vote() || (withholds_vote && is_covered(context, member)) {
                votes += 1;
            } else if withholds_vote {
                waiting.push(member);
            } else if awaited.contains(&member.id) {
                absent.push(member.id);
            }
        }

        // An observer that answers the operator may still be out of the voters' reach.
        let observers: Vec<&MemberView<'_>> =
            view.all().filter(|member| !member.voter && awaited.contains(&member.id)).collect();
        absent.extend(observers.iter().map(|observer| observer.id));
        let voters_end = view.voters().filter_map(MemberView::log_end).max();
        let is_newer = |observer: &&MemberView<'_>| !observer.unusable() && observer.log_end() > voters_end;
        let newer_observer = observers.into_iter().find(is_newer).map(|observer| observer.id);

        let missing_votes = view.membership.quorum().saturating_sub(votes);
        if absent.is_empty() || missing_votes == 0 || waiting.len() < missing_votes {
            return None;
        }

        waiting.sort_by_key(|member| Reverse(lasting_history(member)));
        Some(Self { waiting, absent, newer_observer, missing_votes })
    }

    /// Names the voters that wait, the absent ones, and the writes that those may have.
    pub(crate) fn describe(&self, context: &ReconcileContext<'_>) -> String {
        let names = &context.view.names;
        let waiting: BTreeSet<MemberId> = self.waiting.iter().map(|member| member.id).collect();
        if let Some(observer) = self.newer_observer {
            return format!(
                "{} not vote, because the observer {} has writes that no voter has. To keep them, follow {OBSERVER_SECTION}",
                names.with(waiting, "does", "do"),
                context.pod(observer)
            );
        }
        format!(
            "{} not vote until {} back, which may have the only copy of the last writes",
            names.with(waiting, "does", "do"),
            names.with(&self.absent, "is", "are")
        )
    }

    /// Whether a user has fenced an absent voter. To take that back ends the wait without a loss.
    fn awaits_fenced_voter(&self, context: &ReconcileContext<'_>) -> bool {
        let fenced = requests::fence(context.ensemble).unwrap_or_default();
        self.absent.iter().any(|id| fenced.contains(id))
    }

    /// Whether a restart of the absent voters no longer explains the wait.
    fn is_overdue(&self, context: &ReconcileContext<'_>) -> bool {
        // A voter that is about to answer has a pod that is yet to be created, or that runs or stops on a node that works.
        let is_about_to_answer =
            |member: &MemberView<'_>| member.health == MemberHealth::Missing || member.is_awaited();
        if context.view.voters().any(MemberView::lacks_volume)
            && !context.view.voters().any(is_about_to_answer)
        {
            return true;
        }

        // The operator also counts a hibernation as time without a leader. So the members' own count must agree.
        let has_waited = |member: &&MemberView<'_>| {
            let absence = member.server_status().and_then(|status| status.absences.last());
            absence
                .is_some_and(|absence| absence.lasted_ms() / 1000 >= NO_LEADER_GRACE_SECONDS.unsigned_abs())
        };
        let leaderless_seconds = context.observed.history.leaderless_seconds(context.now);
        leaderless_seconds >= Some(NO_LEADER_GRACE_SECONDS) && self.waiting.iter().any(has_waited)
    }
}

/// The command that ends a [`VoteWait`] without the deletion of a volume.
///
/// With `zk-server trust`, a user tells a member to stop waiting, and gives up the writes that only the absent voters have. Those
/// keep their volumes, and retain such writes separately when they return.
pub(crate) fn trust_command(context: &ReconcileContext<'_>) -> Option<String> {
    let is_requested = requests::survivor(context.ensemble, context.observed, context.now).is_some();
    let wait = VoteWait::find(context)?;
    if is_requested || !wait.is_overdue(context) {
        return None;
    }

    // The newest files come first, so they take part in the election. A further member would refuse, because it has a leader.
    let trusted = &wait.waiting[..wait.missing_votes];

    // A member that waits for a running voter cannot reach that voter, so `trust` would give up writes and still form no quorum.
    // A member without a node is a local process, in which `kubectl exec` cannot run the command.
    let misses_running_voter =
        |member: &&MemberView<'_>| member.awaited_members().any(|id| !wait.absent.contains(&id));
    if trusted.iter().any(|member| misses_running_voter(member) || member.node().is_none()) {
        return None;
    }

    let kubectl = context.ensemble.in_namespace("kubectl");
    let command =
        |pod| format!("{kubectl} exec {pod} -c {CONTAINER} -- zk-server trust {CONFIG_DIR}/{SETTINGS}");
    Some(trusted.iter().map(command).collect::<Vec<_>>().join(" && "))
}

/// The voter with the newest data, of those that answer and are neither unusable nor in a resync.
pub(crate) fn newest(context: &ReconcileContext<'_>) -> Option<MemberId> {
    let usable = context.view.voters().filter(|member| !member.unusable());
    let (_, id) = usable.filter_map(|member| Some((lasting_history(member)?, member.id))).max()?;
    Some(id)
}

/// The observer with the newest data, if no voter that answers has any.
pub(crate) fn observer_with_only_copy<'a>(view: &'a EnsembleView<'a>) -> Option<&'a MemberView<'a>> {
    if view.voters().any(|voter| voter.log_end().is_some()) {
        return None;
    }
    let usable = view.all().filter(|member| !member.unusable() && lasting_history(member).is_some());
    usable.max_by_key(|observer| observer.log_end())
}

const OBSERVER_SECTION: &str = "\"Only an observer has the data\" in the runbook";

/// An observer cannot lead, and without a leader no reconfiguration can give it a vote.
pub(crate) fn advice_on_observer(observer: &MemberView<'_>) -> String {
    format!(
        "the observer {observer} has the only data that is left, so keep its PVC: copy its files to a voter, as \
         {OBSERVER_SECTION} describes"
    )
}

/// Whether the backups have a transaction that the voter with the newest data lacks.
pub(crate) fn backups_are_newer(context: &ReconcileContext<'_>) -> bool {
    let backup = context.ensemble.memory.backup.as_ref();
    let backed_up = backup.and_then(|backup| backup.last_zxid.as_ref()?.parse::<Zxid>().ok());
    let newest = newest(context).and_then(|id| context.view.member(id)?.server_status());
    newest.is_some_and(|status| backed_up > Some(status.zxid_logged))
}

/// Describes the [`VoteWait`], and adds the command that ends it once it is overdue.
fn advice_on_wait(context: &ReconcileContext<'_>) -> Option<String> {
    let wait = VoteWait::find(context)?;
    let awaits_fenced_voter = wait.awaits_fenced_voter(context);
    let wait = wait.describe(context);
    if awaits_fenced_voter {
        let (zk, name) = (context.ensemble.plugin(), context.ensemble.name());
        return Some(format!(
            "{wait}: if the data of the fenced members is right, run `{zk} unfence {name}`"
        ));
    }

    Some(match trust_command(context) {
        Some(trust) => format!("{wait}: to go on without those writes and keep all volumes, run `{trust}`"),
        None => wait,
    })
}

/// The way out, if so many voters have lost their data, or wait for absent ones, that the others are no quorum.
pub(crate) fn advice(context: &ReconcileContext<'_>) -> Option<String> {
    let Some(lost) = lost_majority(context) else { return advice_on_wait(context) };
    let (zk, name) = (context.ensemble.plugin(), context.ensemble.name());
    let way = match newest(context) {
        Some(id) => {
            let recover =
                format!("if their volumes are gone for good, run `{}`", context.command("recover", id));
            match trust_command(context) {
                Some(trust) => format!(
                    "to go on without their last writes and keep all volumes, run `{trust}`; {recover}"
                ),
                None => recover,
            }
        }
        None if lost.len() < context.view.membership.voters.len() => {
            "bring back the other voters, which may still have theirs".to_owned()
        }
        None => match observer_with_only_copy(context.view) {
            Some(observer) => advice_on_observer(observer),
            None => format!(
                "if it is gone for good, restore a backup into a new ensemble: see `{zk} backups {name}`"
            ),
        },
    };
    Some(format!("the data of {} is not available: {way}", context.pods(lost)))
}
