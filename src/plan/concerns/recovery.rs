//! Recovers an ensemble in which a majority of the voters lost its data. A user chooses the member whose data to keep.
//!
//! Members without a history have no vote, so no member can lead. The operator lets some of them vote as if their
//! history were empty, until there is a quorum again. They are always fewer than a quorum, so a member that elects a
//! leader with them has real data. The longest log wins the election, and the others copy it.
//!
//! Each refusal names what is missing. Data that only the lost members had is lost for good.

use std::collections::BTreeSet;

use zk_member_api::Zxid;

use super::requests;
use super::scene::Scene;
use super::turn::Turn;
use crate::membership::MemberId;
use crate::observation::facts::{MemberFacts, in_resync};
use crate::observation::history::NO_LEADER_GRACE_SECONDS;
use crate::observation::observed::Process;
use crate::observation::view::{Leadership, Seat, Standing};
use crate::step::Step;

/// Epoch and last transaction of a member with a history.
fn history(facts: &MemberFacts) -> Option<(i64, Zxid)> {
    (!facts.no_history && facts.zxid_logged > Zxid(0)).then_some((facts.current_epoch, facts.zxid_logged))
}

/// Whether a member takes part in elections.
fn votes(facts: &MemberFacts) -> bool {
    !facts.no_history && !facts.fenced && facts.data_error.is_none()
}

/// Lets the next member begin without data, if a user asked for a recovery and it is safe.
pub(crate) fn decide(scene: &Scene<'_>) -> Turn {
    match requests::recover(scene.ensemble, scene.now) {
        None => Turn::Idle,
        // A leader exists, so the recovery is done.
        Some(_) if matches!(scene.view.leadership, Leadership::One(_)) => Turn::Idle,
        Some(Err(why)) => Turn::Wait(why),
        Some(Ok(request)) => recover(scene, request.survivor).unwrap_or_else(Turn::Wait),
    }
}

fn recover(scene: &Scene<'_>, survivor: MemberId) -> Result<Turn, String> {
    let voters: Vec<&Seat<'_>> = scene.view.seats.iter().filter(|seat| seat.voter).collect();
    let own = voters.iter().find(|seat| seat.id == survivor);
    let own = own.ok_or_else(|| format!("member {survivor} is no voter of this ensemble"))?;
    let kept = own.facts().ok_or_else(|| format!("member {survivor} does not answer"))?;
    let kept = history(kept).ok_or_else(|| format!("member {survivor} has no data either"))?;
    // Data that a member is about to discard does not count, however new it is.
    let counts = |seat: &&&Seat<'_>| seat.facts().is_some_and(|facts| !in_resync(facts));
    let newer = voters.iter().filter(counts).find(|seat| seat.facts().and_then(history) > Some(kept));
    if let Some(newer) = newer {
        return Err(format!("member {} has newer data than member {survivor}: name that one", newer.id));
    }
    if !own.facts().is_some_and(votes) {
        return Err(format!("member {survivor} is fenced"));
    }
    let holds = |facts: &MemberFacts| votes(facts) && history(facts).is_some();
    let holders = voters.iter().filter(|seat| seat.facts().is_some_and(holds)).count();
    let quorum = scene.view.membership.quorum();
    if holders >= quorum {
        return Err(format!("{holders} voters have their data, which is a quorum: no recovery is needed"));
    }
    // A member that runs and does not answer may have newer data, or follow a leader that the operator cannot reach.
    if let Some(seat) =
        voters.iter().find(|seat| matches!(seat.standing, Standing::Silent | Standing::Terminating))
    {
        return Err(format!("member {} runs and does not answer: it may have newer data", seat.id));
    }
    let leaderless = scene.observed.history.leaderless_seconds(scene.now);
    if leaderless.is_none_or(|seconds| seconds < NO_LEADER_GRACE_SECONDS) {
        return Err(format!(
            "an election may still succeed: the operator waits until there has been no leader for {NO_LEADER_GRACE_SECONDS} s"
        ));
    }
    let empty = begun_empty(scene);
    if voters.iter().filter(|seat| seat.facts().is_some_and(votes)).count() >= quorum {
        return Ok(Turn::Await(format!("member {survivor} is about to lead")));
    }
    // A member may have refused the step, or lost its volume again. Asking it once more adds no empty voter.
    let waiting =
        voters.iter().filter(|seat| seat.facts().is_some_and(|facts| facts.no_history && !facts.fenced));
    let lost = waiting.min_by_key(|seat| !empty.contains(&seat.id));
    if empty.len() + 1 >= quorum && !lost.is_some_and(|seat| empty.contains(&seat.id)) {
        let ids: Vec<u64> = empty.iter().map(|id| id.0).collect();
        return Err(format!(
            "members {ids:?} began without data and must run first: with one more such member, a quorum could form without any data"
        ));
    }
    let unusable = voters.iter().find(|seat| seat.unusable()).map(|seat| seat.id);
    let lost = lost.ok_or_else(|| match unusable {
        Some(id) => format!(
            "member {id} has data that cannot be used, and may hold what member {survivor} lacks: keep a copy, and empty its volume to \
             let it begin beside member {survivor}"
        ),
        None => {
            let more = "one more voter has to run, with an empty volume, to make up a quorum";
            scene.view.lost(scene.ensemble).map_or_else(|| more.to_owned(), |lost| format!("{more}; {lost}"))
        }
    })?;
    let reason = "a majority lost its data, and a user chose the member whose data to keep".to_owned();
    Ok(Step::Initialize { member: lost.id, beside: Some(survivor), reason }.into())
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

/// The way out, if so many voters have lost their data that the others are no quorum.
pub(crate) fn advice(scene: &Scene<'_>) -> Option<String> {
    let voters = || scene.view.seats.iter().filter(|seat| seat.voter);
    let is_lost = |seat: &&Seat<'_>| {
        let stranded = seat.observed.is_some_and(|member| matches!(member.process, Process::Stranded { .. }));
        stranded || seat.facts().is_some_and(|facts| facts.no_history)
    };
    let lost: Vec<u64> = voters().filter(is_lost).map(|seat| seat.id.0).collect();
    let left = voters().count() - lost.len();
    if scene.observed.membership.is_none() || left >= scene.view.membership.quorum() {
        return None;
    }
    let (zk, name) = (scene.ensemble.plugin(), scene.ensemble.name());
    let newest = voters().filter_map(|seat| Some((history(seat.facts()?)?, seat.id))).max();
    let way = match newest {
        Some((_, id)) => format!("if their volumes are gone for good, run `{zk} recover {name} {id}`"),
        None if left > 0 => "bring back the other voters, which may still have theirs".to_owned(),
        None => format!("restore a backup into a new ensemble: see `{zk} backups {name}`"),
    };
    Some(format!("voters {lost:?} have lost their data: {way}"))
}
