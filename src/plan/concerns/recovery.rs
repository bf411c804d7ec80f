//! Recovers an ensemble in which a majority of the voters lost its data. A user chooses the member whose data to keep.
//!
//! Members without a history have no vote, so no member can lead. The operator lets some of them vote as if their
//! history were empty, until there is a quorum again. They are always fewer than a quorum, so a member that elects a
//! leader with them has real data. The longest log wins the election, and the others copy it.
//!
//! Voters whose volumes no node can use get new ones: first those that a quorum needs, and the others when it serves.
//! Pods on nodes that do not answer may still run, and may be a quorum of their own when those nodes return. So they all go first, and
//! no empty member votes while DNS may still lead clients to them. A pod on a node that is declared to be off does not count.
//! A voter whose data cannot be used keeps its files.
//!
//! Each refusal names what is missing. Data that only the lost members had is lost for good.

use std::collections::BTreeSet;

use zk_member_api::Zxid;

use super::resync::{has_data as votes, is_covered};
use super::scene::Scene;
use super::turn::Turn;
use super::{requests, vote_bound};
use crate::membership::MemberId;
use crate::observation::facts::{MemberFacts, fenced_for_resync, in_resync};
use crate::observation::history::NO_LEADER_GRACE_SECONDS;
use crate::observation::loss::Loss;
use crate::observation::observed::Process;
use crate::observation::view::{Leadership, Seat};
use crate::step::Step;
use crate::template::objects::{CONFIG_DIR, CONTAINER};

/// Seconds for which DNS may keep the address of a deleted pod, as on GKE and AKS.
const DNS_SECONDS: i64 = 30;

/// Epoch and last transaction of a member with a history.
fn history(facts: &MemberFacts) -> Option<(i64, Zxid)> {
    (!facts.no_history && facts.zxid_logged > Zxid(0)).then_some((facts.current_epoch, facts.zxid_logged))
}

/// Lets the next member begin without data, if a user asked for a recovery and it is safe.
pub(crate) fn decide(scene: &Scene<'_>) -> Turn {
    match requests::recover(scene.ensemble, scene.now) {
        None => Turn::Idle,
        // The age of a request is unknown. One that came with a resource for existing members is from an earlier resource.
        Some(_) if is_inherited(scene) => Turn::Idle,
        // A leader exists, so the recovery is done.
        Some(_) if matches!(scene.view.leadership, Leadership::One(_)) => Turn::Idle,
        Some(Err(why)) => Turn::Wait(why),
        Some(Ok(request)) => recover(scene, request.survivor).unwrap_or_else(Turn::Wait),
    }
}

/// Whether the resource was created again for members that have begun, and this is its first pass.
pub(crate) fn is_inherited(scene: &Scene<'_>) -> bool {
    // A resource that could not be read has conditions, but no members.
    let is_first_pass = scene.ensemble.status.as_ref().is_none_or(|status| status.members.is_empty());
    is_first_pass && scene.observed.membership.is_some()
}

fn recover(scene: &Scene<'_>, survivor: MemberId) -> Result<Turn, String> {
    let voters: Vec<&Seat<'_>> = scene.view.seats.iter().filter(|seat| seat.voter).collect();
    let own = voters.iter().find(|seat| seat.id == survivor);
    let own = own.ok_or_else(|| format!("member {survivor} is no voter of this ensemble"))?;
    let kept = own.facts().ok_or_else(|| format!("{own} does not answer"))?;
    let kept = history(kept).ok_or_else(|| format!("{own} has no data either"))?;
    // Data that a member is about to discard does not count, however new it is.
    let counts = |seat: &&&Seat<'_>| seat.facts().is_some_and(|facts| !in_resync(facts));
    let newer = voters.iter().filter(counts).find(|seat| seat.facts().and_then(history) > Some(kept));
    if let Some(newer) = newer {
        return Err(format!("{newer} has newer data than {own}: name that one"));
    }
    if !own.facts().is_some_and(votes) {
        return Err(format!("{own} is fenced"));
    }
    let holds = |facts: &MemberFacts| votes(facts) && history(facts).is_some();
    let holders = voters.iter().filter(|seat| seat.facts().is_some_and(holds)).count();
    let quorum = scene.view.membership.quorum();
    if holders >= quorum {
        return Err(format!("{holders} voters have their data, which is a quorum: no recovery is needed"));
    }
    // A member that runs and does not answer may have newer data, or follow a leader that the operator cannot reach.
    if let Some(seat) = voters.iter().find(|seat| seat.is_awaited()) {
        return Err(format!("{seat} runs and does not answer: it may have newer data"));
    }
    let leaderless = scene.observed.history.leaderless_seconds(scene.now);
    // Any other voter may still start, or get its logs back from the others.
    let is_lost = |seat: &&&Seat<'_>| {
        seat.lacks_volume()
            || seat.facts().is_some_and(|facts| facts.no_history && !in_resync(facts))
            || scene.observed.volumes.get(&seat.id).is_some_and(|volume| volume.capacity == 0)
    };
    let lost = voters.iter().filter(is_lost).count();
    if leaderless.is_none_or(|seconds| seconds < NO_LEADER_GRACE_SECONDS && holders + lost < voters.len()) {
        return Err(format!(
            "an election may still succeed: the operator waits until there has been no leader for {NO_LEADER_GRACE_SECONDS} s"
        ));
    }
    let cut_off = voters.iter().filter(|seat| matches!(seat.loss, Some(Loss::CutOff(_))));
    let mut steps: Vec<Step> = cut_off.filter_map(|seat| new_volume(scene, seat)).collect();
    // Until a leader serves, any other lost volume may still be the better copy. So only as many go as a quorum needs.
    let is_short = voters.iter().filter(|seat| !seat.lacks_volume() && !awaits_resync(seat)).count() < quorum;
    if steps.is_empty() && is_short {
        steps.extend(voters.iter().find_map(|seat| new_volume(scene, seat)));
    }
    if !steps.is_empty() {
        return Ok(Turn::Act(steps));
    }
    let turn = begin_empty(scene, &voters, survivor)?;
    let waits = format!("the operator waits {DNS_SECONDS} s, until DNS leads no client to the deleted pods");
    Ok(if may_reach_old_quorum(scene, &voters) { Turn::Await(waits) } else { turn })
}

/// Whether the earlier pods of a quorum may still run, and DNS may have the address of one. A new claim or pod is younger
/// than the deletion of the earlier pod.
fn may_reach_old_quorum(scene: &Scene<'_>, voters: &[&Seat<'_>]) -> bool {
    // The volume of any other voter is here, so its earlier pod has ended.
    let has_moved = |seat: &&&Seat<'_>| match seat.facts() {
        Some(facts) => history(facts).is_none() && !seat.unusable() && !in_resync(facts),
        None => !matches!(seat.loss, Some(Loss::Unmounted(_))),
    };
    let is_new = |seat: &&Seat<'_>| {
        let claim = scene.observed.volumes.get(&seat.id).filter(|_| !seat.lacks_volume());
        let since = claim.map(|claim| claim.created_at).or(seat.observed.map(|pod| pod.created_at));
        since.is_none_or(|since| scene.now.duration_since(since).as_secs() <= DNS_SECONDS)
    };
    let may_run = |seat: &&Seat<'_>| {
        let mut lost = scene.ensemble.status.iter().flat_map(|status| &status.lost_pods);
        if lost.any(|pod| pod.member == seat.id.0) {
            return vote_bound::may_run_twice(scene, seat);
        }
        // The operator may have missed the loss of a node.
        !vote_bound::has_outlived_earlier_pods(scene, seat)
    };
    let moved = || voters.iter().filter(has_moved).filter(|seat| may_run(seat));
    moved().count() >= scene.view.membership.quorum() && moved().any(is_new)
}

/// Whether the member was fenced to give up its data. It gets no vote before there is a leader.
fn awaits_resync(seat: &Seat<'_>) -> bool {
    seat.facts().and_then(fenced_for_resync).is_some()
}

const REASON: &str = "a majority lost its data, and a user chose the member whose data to keep";

fn new_volume(scene: &Scene<'_>, seat: &Seat<'_>) -> Option<Step> {
    let member =
        seat.observed.filter(|_| seat.lacks_volume() && scene.observed.volumes.contains_key(&seat.id))?;
    Some(Step::Replace { member: seat.id, uid: member.uid.clone(), reason: REASON.to_owned() })
}

/// Lets one more voter vote without a history, unless there are enough.
fn begin_empty(scene: &Scene<'_>, voters: &[&Seat<'_>], survivor: MemberId) -> Result<Turn, String> {
    let (empty, quorum) = (begun_empty(scene), scene.view.membership.quorum());
    if voters.iter().filter(|seat| seat.facts().is_some_and(votes)).count() >= quorum {
        return Ok(Turn::Await(format!("{} is about to lead", scene.pod(survivor))));
    }
    // A member may have refused the step, or lost its volume again. Asking it once more adds no empty voter.
    let waiting = voters.iter().filter(|seat| {
        seat.facts().is_some_and(|facts| facts.no_history && !facts.fenced) || seat.unusable()
    });
    let lost = waiting
        .min_by_key(|seat| (!empty.contains(&seat.id), seat.unusable() || seat.is_fenced_or_resyncing()));
    if empty.len() + 1 >= quorum && !lost.is_some_and(|seat| empty.contains(&seat.id)) {
        let pods = scene.pods(empty);
        return Err(format!(
            "{pods} began without data and must run first: with one more such member, a quorum could form without any data"
        ));
    }
    let lost = lost.ok_or_else(|| {
        let more = "one more voter has to run, with an empty volume, to make up a quorum";
        let failed = voters.iter().filter(|seat| !seat.lacks_volume()).find_map(|seat| {
            match &seat.observed?.process {
                Process::Failed { detail } => Some(format!("{seat} does not: {detail}")),
                _ => None,
            }
        });
        failed
            .or_else(|| scene.view.lost(scene.ensemble))
            .map_or_else(|| more.to_owned(), |lost| format!("{more}; {lost}"))
    })?;
    Ok(Step::Initialize {
        member: lost.id,
        beside: Some(survivor),
        without: Vec::new(),
        reason: REASON.to_owned(),
    }
    .into())
}

/// Voters that vote with an empty history since there last was a leader, according to their answers or the last status.
fn begun_empty(scene: &Scene<'_>) -> BTreeSet<MemberId> {
    let remembered = scene.ensemble.status.iter().flat_map(|status| &status.begun_empty);
    let empty = |seat: &&Seat<'_>| {
        let began = |facts: &MemberFacts| !facts.no_history && history(facts).is_none();
        seat.voter && !seat.unusable() && seat.facts().is_some_and(began)
    };
    let seen = scene.view.seats.iter().filter(empty).map(|seat| seat.id);
    remembered.copied().map(MemberId).chain(seen).collect()
}

/// The members to record as such after `steps`.
pub(crate) fn remember(scene: &Scene<'_>, steps: &[Step]) -> Vec<u64> {
    if scene.view.leader().is_some() || scene.observed.membership.is_none() {
        return Vec::new();
    }
    let remembered = scene.ensemble.status.iter().flat_map(|status| status.begun_empty.iter().copied());
    let told = steps.iter().filter_map(|step| match step {
        Step::Initialize { member, .. } => Some(member.0),
        _ => None,
    });
    remembered.chain(told).collect::<BTreeSet<u64>>().into_iter().collect()
}

/// The voters whose lost volumes a user has given up with a recovery, and that have no new one yet.
pub(crate) fn given_up(scene: &Scene<'_>) -> Vec<u64> {
    let before = scene.ensemble.status.as_ref().map(|status| status.given_up.as_slice()).unwrap_or_default();
    let recovers = scene.view.leader().is_none()
        && requests::survivor(scene.ensemble, scene.now).is_some()
        && !is_inherited(scene);
    // A request that expired or was withdrawn gives up nothing.
    let holds = matches!(requests::recover(scene.ensemble, scene.now), Some(Ok(_)))
        || requests::is_recovered(scene.ensemble);
    let lost = scene.view.seats.iter().filter(|seat| seat.voter && seat.lacks_volume()).map(|seat| seat.id.0);
    lost.filter(|id| recovers || before.contains(id) && holds).collect()
}

/// The voters that have lost their data, if the others are no quorum.
pub(crate) fn lost_majority(scene: &Scene<'_>) -> Option<Vec<MemberId>> {
    let voters = || scene.view.seats.iter().filter(|seat| seat.voter);
    let is_lost = |seat: &&Seat<'_>| {
        let lacks_data = seat.unusable() || seat.facts().is_some_and(|facts| facts.no_history);
        seat.lacks_volume() || (lacks_data || awaits_resync(seat)) && !is_covered(scene, seat)
    };
    let lost: Vec<MemberId> = voters().filter(is_lost).map(|seat| seat.id).collect();
    let is_minority = voters().count() - lost.len() < scene.view.membership.quorum();
    (scene.observed.membership.is_some() && is_minority).then_some(lost)
}

/// The command that ends an outage without the deletion of a volume, if `recover` would delete one.
///
/// A has a new volume, B has data, and the node of C is off. A waits, because A and C may have committed a write that B lacks.
/// With `trust`, A gives that write up and elects B. C keeps its volume, and sets such a write aside when it returns.
pub(crate) fn trust_command(scene: &Scene<'_>) -> Option<String> {
    let voters = || scene.view.seats.iter().filter(|seat| seat.voter);
    let is_requested = matches!(requests::recover(scene.ensemble, scene.now), Some(Ok(_)));
    if is_requested || !voters().any(Seat::lacks_volume) {
        return None;
    }

    let is_waiting = |seat: &&Seat<'_>| {
        seat.facts().is_some_and(|facts| facts.no_history && !facts.fenced && facts.data_error.is_none())
            && !is_covered(scene, seat)
    };
    let can_vote = |seat: &&Seat<'_>| {
        seat.facts().is_some_and(|facts| votes(facts) || facts.no_history && is_covered(scene, seat))
    };
    let quorum = scene.view.membership.quorum();
    let missing_votes = quorum.saturating_sub(voters().filter(can_vote).count());
    let has_candidate =
        voters().filter_map(Seat::facts).any(|facts| votes(facts) && history(facts).is_some());
    if !has_candidate || missing_votes == 0 || voters().filter(is_waiting).count() < missing_votes {
        return None;
    }

    let pod = voters().find(is_waiting)?;
    let kubectl = scene.ensemble.in_namespace("kubectl");
    Some(format!("{kubectl} exec {pod} -c {CONTAINER} -- zk-server trust {CONFIG_DIR}/zoo.cfg"))
}

/// The voter with the newest data, of those that answer.
pub(crate) fn newest(scene: &Scene<'_>) -> Option<MemberId> {
    let voters = scene.view.seats.iter().filter(|seat| seat.voter && !seat.unusable());
    let kept =
        voters.filter_map(|seat| Some((history(seat.facts().filter(|facts| !in_resync(facts))?)?, seat.id)));
    kept.max().map(|(_, id)| id)
}

/// Whether the backups have a transaction that the voter with the newest data lacks.
pub(crate) fn backups_are_newer(scene: &Scene<'_>) -> bool {
    let stored = scene
        .ensemble
        .status
        .as_ref()
        .and_then(|status| status.backup.as_ref()?.last_zxid.as_ref()?.parse::<Zxid>().ok());
    newest(scene)
        .and_then(|id| scene.view.seat(id)?.facts())
        .is_some_and(|facts| stored > Some(facts.zxid_logged))
}

/// The way out, if so many voters have lost their data that the others are no quorum.
pub(crate) fn advice(scene: &Scene<'_>) -> Option<String> {
    let lost = lost_majority(scene)?;
    let (zk, name) = (scene.ensemble.plugin(), scene.ensemble.name());
    let way = match newest(scene) {
        Some(id) => {
            let recover =
                format!("if their volumes are gone for good, run `{}`", scene.command("recover", id));
            match trust_command(scene) {
                Some(trust) => format!(
                    "to go on without their last writes and keep all volumes, run `{trust}`; {recover}"
                ),
                None => recover,
            }
        }
        None if lost.len() < scene.view.membership.voters.len() => {
            "bring back the other voters, which may still have theirs".to_owned()
        }
        None => {
            format!("if it is gone for good, restore a backup into a new ensemble: see `{zk} backups {name}`")
        }
    };
    Some(format!("the data of {} is not available: {way}", scene.pods(lost)))
}
