//! A member replaces its data with a copy of the leader's, because its data differs from the majority's or because a
//! user asked for it.
//!
//! Without a leader, damaged voters resync until a quorum can vote again: see [`keeps_its_vote`]. A member that a user has
//! fenced resyncs only on request. Neither gets a fence of the operator first.
//!
//! Otherwise only one member does so at a time, and only while all others have joined. If that leaves more than a quorum, the
//! member first loses its vote. Then a fence keeps it from taking part. Then the server moves the data aside, together
//! with the fence, and copies the leader's data. The fence's reason contains the time at which it was set. So an
//! operator that starts in the middle knows the purpose of the fence, and whether a reported resync came after it.

use zk_crd::{RequestKind, RequestState, ResyncPolicy};
use zk_member_api::{Promised, ResyncPhase};

use super::gate::{self, Closed};
use super::handover::leader_first;
use super::reconfigure::change_part;
use super::requests;
use super::scene::Scene;
use super::turn::Turn;
use super::vote_bound;
use crate::membership::MemberId;
use crate::observation::facts::{MemberFacts, RESYNC_FENCE, fenced_for_resync, has_faulty_files, in_resync};
use crate::observation::history::Trouble;
use crate::observation::view::{Leadership, Seat, Standing};
use crate::step::Step;

/// Milliseconds after the start of a failed resync until it is retried.
const AGAIN_MS: u64 = 60_000;
/// What a member waits for, in messages.
const WHAT: &str = "to take over the leader's data";

/// Why the resync of the member failed. None if it has joined all the same.
pub(crate) fn failure(seat: &Seat<'_>, facts: &MemberFacts) -> Option<String> {
    if facts.resync_hangs() {
        return Some(format!(
            "{seat} gets no data for its resync: check that it reaches a leader, and read its log"
        ));
    }
    let resync = facts.resync.as_ref().filter(|resync| resync.phase == ResyncPhase::Failed)?;
    let error = resync.error.as_deref().unwrap_or("no reason was given");
    (seat.standing != Standing::Joined)
        .then(|| format!("{seat} could not take over the leader's data, and tries again: {error}"))
}

/// Tells a new server to discard data that it cannot use. It is not a member yet, so the ensemble does not need it.
pub(crate) fn newcomer(guest: &Seat<'_>) -> Option<Step> {
    let why = guest.why_unusable().filter(|_| !guest.facts().is_some_and(in_resync))?;
    Some(Step::Resync {
        member: guest.id,
        reason: format!("it is new here, and its data cannot be used: {why}"),
    })
}

/// Tells each member in a pod whether it may replace damaged data if it gets no turn, because the operator may be away then.
/// This is the only step of a paused ensemble.
pub(crate) fn permissions(scene: &Scene<'_>) -> Vec<Step> {
    let alone = scene.ensemble.spec.resync.policy == ResyncPolicy::Automatic
        && !scene.ensemble.reconciliation_paused()
        && scene.found.undecided.is_none();
    let is_due = |seat: &&Seat<'_>| {
        let differs = |facts: &MemberFacts| facts.heals_alone == Some(!alone) && !facts.draining;
        scene.observed.membership.is_some() && seat.node().is_some() && seat.facts().is_some_and(differs)
    };
    scene.view.all().filter(is_due).map(|seat| Step::Heal { member: seat.id, alone }).collect()
}

/// Continues the resyncs that have begun.
pub(crate) fn under_way(scene: &Scene<'_>) -> Turn {
    let turns = scene.view.all().filter_map(|seat| Some(go_on(scene, seat, seat.facts()?)));
    let mut turns: Vec<Turn> = turns.filter(|turn| *turn != Turn::Idle).collect();
    let acts = turns.iter().position(|turn| matches!(turn, Turn::Act(_))).unwrap_or(0);
    if turns.is_empty() { Turn::Idle } else { turns.swap_remove(acts) }
}

fn go_on(scene: &Scene<'_>, seat: &Seat<'_>, facts: &MemberFacts) -> Turn {
    let (id, fenced) = (seat.id, fenced_for_resync(facts));
    // A resync that began before the fence was set belongs to an earlier fence.
    let since = |ms: u64| scene.now.checked_sub(std::time::Duration::from_millis(ms)).unwrap_or(scene.now);
    let latest = facts.resync.as_ref();
    let latest = latest.filter(|resync| fenced.is_none_or(|fenced| since(resync.decided_ms_ago) >= fenced));
    match (latest.map(|resync| resync.phase), latest) {
        (None, _) if fenced.is_some() && keeps_its_vote(scene, seat) => {
            start(scene, id, "no leader can be elected without its vote")
        }
        (None, _) if fenced.is_some() => match gate::right_leader(scene)
            .and_then(|()| if needs_majority(scene, seat) { gate::confirmed_leader(scene) } else { Ok(()) })
            .and_then(|()| gate::quorum_stands(scene, id, scene.view.membership.quorum()))
        {
            Ok(()) => start(scene, id, "it is fenced for that"),
            Err(Closed::Unconfirmed) if scene.found.undecided.is_some() && !seat.unusable() => {
                let command = scene.command("resync", id);
                scene.wait(id, WHAT, &format!("no majority agrees; if the leader is right, run `{command}`"))
            }
            Err(closed) => scene.closed(id, "to copy the leader's data", &closed),
        },
        (None, _) | (Some(ResyncPhase::Done), _) => Turn::Idle,
        (Some(ResyncPhase::Failed), _) if seat.standing == Standing::Joined => Turn::Idle,
        (Some(ResyncPhase::Failed), Some(resync)) if resync.decided_ms_ago >= AGAIN_MS => {
            Step::Resync { member: id, reason: "the last attempt failed".to_owned() }.into()
        }
        (Some(ResyncPhase::Failed), _) => Turn::Await(failure(seat, facts).unwrap_or_default()),
        (Some(_), _) => Turn::Await(format!("{} takes over the leader's data", scene.pod(id))),
    }
}

/// The step that moves the member's data aside. The status records a request one pass before that step. Otherwise an operator
/// that dies after the step would repeat it, and a second resync deletes the data that the first has kept.
fn start(scene: &Scene<'_>, id: MemberId, reason: &str) -> Turn {
    let request = requests::resync(scene.ensemble, scene.now).and_then(Result::ok);
    if requested(scene) == Some(id) && request.is_some_and(|request| !is_recorded(scene, &request)) {
        return Turn::Await(about_to_start(scene, id));
    }
    Step::Resync { member: id, reason: reason.to_owned() }.into()
}

fn about_to_start(scene: &Scene<'_>, id: MemberId) -> String {
    format!("{} is about {WHAT}", scene.pod(id))
}

fn is_recorded(scene: &Scene<'_>, request: &requests::Timed) -> bool {
    let before = scene.request(RequestKind::Resync, &request.value);
    before.is_some_and(|before| before.state == RequestState::UnderWay)
}

/// Whether a majority must have the leader's data before the member copies it. A user may choose the leader's data without one,
/// and without digests there is none.
fn needs_majority(scene: &Scene<'_>, seat: &Seat<'_>) -> bool {
    let is_asked = requests::resync(scene.ensemble, scene.now).and_then(Result::ok).is_some_and(|request| {
        request.member == seat.id && scene.ended(RequestKind::Resync, &request.value).is_none()
    });
    let has_digests = scene.view.leader().is_some_and(|leader| !leader.digests.is_empty());
    seat.unusable() || has_digests && !is_asked
}

/// The member that a user asked to resync, unless that resync has begun or is done.
pub(crate) fn requested(scene: &Scene<'_>) -> Option<MemberId> {
    let request = requests::resync(scene.ensemble, scene.now)?.ok()?;
    let taken = has_begun(scene, &request) || scene.ended(RequestKind::Resync, &request.value).is_some();
    (!taken).then_some(request.member)
}

/// Whether the resync that a user has asked for is under way on this member, by the last status.
pub(crate) fn runs_on_request(scene: &Scene<'_>, id: MemberId) -> bool {
    let request = requests::resync(scene.ensemble, scene.now).and_then(Result::ok);
    request.is_some_and(|request| request.member == id && has_begun(scene, &request))
}

/// A resync removes a fence and data that cannot be used. If the member still has either, it has not taken the step.
fn has_begun(scene: &Scene<'_>, request: &requests::Timed) -> bool {
    let is_untouched = |seat: &Seat<'_>| {
        seat.facts().is_some_and(|facts| {
            (facts.fenced || seat.unusable()) && !in_resync(facts) && failure(seat, facts).is_none()
        })
    };
    is_recorded(scene, request) && !scene.view.seat(request.member).is_some_and(is_untouched)
}

/// The state of a request. None while the operator has done nothing for it. A request that has begun keeps that state
/// even if the member does not answer. Otherwise a missing answer would start the resync again.
///
/// `steps` are those of this pass, and `waits` is the text with which [`decide`] waits in it.
pub(crate) fn progress(
    scene: &Scene<'_>,
    steps: &[Step],
    waits: Option<&str>,
    request: &requests::Timed,
) -> Option<(RequestState, String)> {
    if let Some(ended) = scene.ended(RequestKind::Resync, &request.value) {
        return Some(ended);
    }
    let seat = scene.view.all().find(|seat| seat.id == request.member);
    let begun = has_begun(scene, request);
    let begins = |step: &Step| matches!(step, Step::Resync { member, .. } if *member == request.member);
    match seat.and_then(|seat| Some((seat, seat.facts()?))) {
        Some((_, facts)) if in_resync(facts) => Some((
            RequestState::UnderWay,
            format!("{} is fenced, or copies the leader's data", scene.pod(request.member)),
        )),
        Some((seat, facts)) if begun => Some(match failure(seat, facts) {
            Some(error) => (RequestState::UnderWay, error),
            None => (RequestState::Done, String::new()),
        }),
        Some(_) if steps.iter().any(begins) || waits == Some(&about_to_start(scene, request.member)) => {
            Some((RequestState::UnderWay, about_to_start(scene, request.member)))
        }
        _ => {
            begun.then(|| (RequestState::UnderWay, format!("{} does not answer", scene.pod(request.member))))
        }
    }
}

/// Whether the member is about to replace its data. It should not get a vote before that.
pub(crate) fn suspect(scene: &Scene<'_>, seat: &Seat<'_>) -> bool {
    scene.found.divergent.contains(&seat.id)
        || seat.facts().is_some_and(|facts| in_resync(facts) || facts.no_history || has_faulty_files(facts))
        // The request for a new server takes effect when it is a member.
        || scene.view.seat(seat.id).is_some() && requested(scene) == Some(seat.id)
}

/// Starts with the member that a user named, or else with a member whose data differs.
pub(crate) fn decide(scene: &Scene<'_>) -> Turn {
    // A request that cannot be carried out does not hold up the repair of another member.
    let asked = requested(scene).map(|id| begin(scene, id));
    match (asked, of_divergent(scene)) {
        (None, own) | (Some(Turn::Wait(_)), own @ Turn::Act(_)) => own,
        (Some(asked), _) => asked,
    }
}

fn of_divergent(scene: &Scene<'_>) -> Turn {
    if let Some(zxid) = scene.found.undecided {
        return Turn::Wait(format!(
            "members differ at {zxid} and no majority agrees, so the operator resyncs no member by itself"
        ));
    }
    let divergent = scene.found.divergent.iter().filter(|id| scene.confirmed(**id, Trouble::Divergent));
    // The leader comes first, because the others would copy its data.
    let Some(id) = divergent.min_by_key(|id| (!scene.view.seat(**id).is_some_and(Seat::leads), **id)) else {
        return Turn::Idle;
    };
    automatic(scene, *id)
}

/// Starts the resync of `id`, if the resource's policy allows the operator to decide that.
pub(crate) fn automatic(scene: &Scene<'_>, id: MemberId) -> Turn {
    match scene.ensemble.spec.resync.policy {
        ResyncPolicy::Automatic if scene.found.undecided.is_some() => {
            scene.closed(id, WHAT, &Closed::Undecided)
        }
        ResyncPolicy::Automatic if scene.found.unconfirmed.is_some() => {
            scene.closed(id, WHAT, &Closed::Unconfirmed)
        }
        ResyncPolicy::Automatic => begin(scene, id),
        ResyncPolicy::Manual => Turn::Wait(format!(
            "{} needs the leader's data, and spec.resync.policy is Manual: to start the resync, run `{}`",
            scene.pod(id),
            scene.command("resync", id)
        )),
    }
}

/// Whether an ensemble without a leader gains a vote from the resync of a voter that is damaged, or fenced for its resync. That
/// voter then votes for another that has all that it acknowledged, and copies its data.
pub(crate) fn keeps_its_vote(scene: &Scene<'_>, seat: &Seat<'_>) -> bool {
    let voters = scene.view.seats.iter().filter(|other| other.voter).filter_map(Seat::facts);
    let votes = voters.filter(|facts| has_data(facts) || facts.promised.is_some() && in_resync(facts));
    seat.voter
        && (seat.unusable() || fenced_claim(seat).is_some())
        && matches!(scene.view.leadership, Leadership::None)
        && votes.count() < scene.view.membership.quorum()
        && is_covered(scene, seat)
}

/// The end of the log of an intact member that is fenced for its resync. None for an older server, which would forget it in
/// that resync.
fn fenced_claim(seat: &Seat<'_>) -> Option<Promised> {
    let facts = seat.facts()?;
    let is_intact = !facts.no_history && facts.data_error.is_none();
    let keeps_claim = facts.zxid_appended.is_some();
    (fenced_for_resync(facts).is_some() && is_intact && keeps_claim)
        .then_some(Promised { epoch: facts.current_epoch, zxid: facts.zxid_logged })
}

/// Whether another voter has all that this one acknowledged before it lost the use of its data.
pub(crate) fn is_covered(scene: &Scene<'_>, seat: &Seat<'_>) -> bool {
    let claim =
        vote_bound::unsent(scene, seat).or_else(|| seat.facts()?.promised).or_else(|| fenced_claim(seat));
    let Some(promised) = claim else { return false };
    let covers = |facts: &MemberFacts| {
        let has = (facts.current_epoch, facts.zxid_logged);
        // The same zxid ends the same history, whatever the epochs are.
        has_data(facts) && (has.1 == promised.zxid || has >= (promised.epoch, promised.zxid))
    };
    scene.view.seats.iter().filter(|other| other.voter).filter_map(Seat::facts).any(covers)
}

/// Whether a member votes with a history of its own.
pub(crate) fn has_data(facts: &MemberFacts) -> bool {
    !facts.no_history && !facts.fenced && facts.data_error.is_none()
}

/// The first step, if the ensemble can do without the member.
fn begin(scene: &Scene<'_>, id: MemberId) -> Turn {
    let Some(seat) = scene.view.seat(id) else {
        return Turn::Wait(format!("there is no member {id} {WHAT}"));
    };
    let membership = &scene.view.membership;
    if seat.voter && membership.voters.len() == 1 {
        return Turn::Wait(format!(
            "{} is the only voter: there is no other copy to take over",
            scene.pod(id)
        ));
    }
    if seat.facts().is_none() {
        return scene.wait(id, WHAT, "it does not answer");
    }
    if seat.is_fenced_or_resyncing() {
        let open =
            if requested(scene) == Some(id) { fenced_gate(scene, seat) } else { Err(Closed::Held(id)) };
        return match open {
            Ok(()) => start(scene, id, "a user asked for it"),
            Err(closed) => scene.closed(id, WHAT, &closed),
        };
    }
    if keeps_its_vote(scene, seat) {
        return start(scene, id, "no leader can be elected without its vote");
    }
    if seat.unusable() && scene.view.stray(seat) {
        // With its present template the member may not be able to copy the data.
        return scene.wait(
            id,
            WHAT,
            "no member is known to join with its template, so it gets another template first",
        );
    }
    if let Err(closed) = gate::spare(scene, id) {
        return scene.closed(id, WHAT, &closed);
    }
    if seat.leads() {
        return leader_first(scene, id, WHAT, |_| true);
    }
    if let Err(closed) = gate::right_leader(scene) {
        return scene.closed(id, WHAT, &closed);
    }
    let rest = membership.without(id);
    let others = scene.sound().into_iter().filter(|other| *other != id).count();
    if seat.voter
        // A member whose data cannot be used takes no part already.
        && !seat.unusable()
        && others > rest.quorum()
        && let Leadership::One(leader) = scene.view.leadership
    {
        return change_part(scene, leader, id, false, "the quorum does not need it while it copies data")
            .into();
    }
    Step::Fence { member: id, reason: format!("{RESYNC_FENCE}{}", scene.now) }.into()
}

/// Whether a member that a user has fenced may resync. If the user had to end the fence first, the member would serve the data
/// that it was fenced for.
pub(crate) fn fenced_gate(scene: &Scene<'_>, seat: &Seat<'_>) -> Result<(), Closed> {
    if !seat.facts().is_some_and(|facts| facts.fenced && !in_resync(facts)) || scene.view.stray(seat) {
        return Err(Closed::Held(seat.id));
    }
    gate::spare_idle(scene, seat.id)?;
    gate::right_leader(scene)
}
