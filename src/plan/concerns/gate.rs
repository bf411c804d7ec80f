//! The gates: conditions for a step that stops a live member or changes the membership.
//!
//! A gate opens only if the ensemble can do without the member *and* every earlier step has demonstrably ended. So only
//! one such step is in progress at any time, whichever concern began it. Each refusal names its reason, so that the
//! user sees what the operator waits for.

use std::collections::BTreeSet;

use k8s_openapi::jiff::Timestamp;
use zk_crd::ZkEnsemble;
use zk_member_api::Zxid;

use super::scene::Scene;
use super::turn::Turn;
use crate::layout::Names;
use crate::membership::MemberId;
use crate::observation::consistency::Consistency;
use crate::observation::facts::{in_resync, set_aside};
use crate::observation::observed::{Observed, Refusal};
use crate::observation::view::{Leadership, Seat, Standing, View};

/// Why a gate is closed. The texts contain no number that changes from pass to pass, so that the same situation has the
/// same text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Closed {
    NoLeader,
    ManyLeaders(Vec<MemberId>),
    ForeignLeader(MemberId),
    Terminating(MemberId),
    NotBack { member: MemberId, what: &'static str },
    NotReady { member: MemberId, why: String },
    Held(MemberId),
    Away { member: MemberId, what: &'static str },
    ConfigVersions,
    Quorum { member: MemberId, synced: usize, quorum: usize },
    Divergent(Vec<MemberId>),
    Undecided,
    Unconfirmed,
    MismatchSeen(Vec<MemberId>),
    DiskPressure(MemberId),
    Tied,
    Refused(Refusal),
    TooSmall(String),
    ClaimDeleted,
}

impl Closed {
    /// Why `waiting` has to wait, in words.
    pub(crate) fn describe(&self, names: &Names, waiting: MemberId) -> String {
        let pod =
            self.member().filter(|id| *id != waiting).map_or_else(|| "it".to_owned(), |id| names.of(id));
        match self {
            Self::NoLeader => "no member that answers leads".to_owned(),
            Self::ManyLeaders(ids) => format!("{} each say they lead", names.list(ids)),
            Self::ForeignLeader(_) => format!("{pod} leads other voters than this ensemble's"),
            Self::Terminating(_) => format!("{pod} is still stopping"),
            Self::NotBack { what, .. } => format!("{pod} was restarted and is not back yet: {what}"),
            Self::NotReady { why, .. } => format!("{pod} was restarted and is not ready yet: {why}"),
            Self::Held(_) => format!("{pod} is fenced or takes over the leader's data"),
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
            Self::TooSmall(why) => why.clone(),
            Self::ClaimDeleted => {
                "its claim is deleted, so a restart would delete data that no quorum of the others has".into()
            }
        }
    }

    /// The member that the gate waits for, if it waits for one.
    pub(crate) fn member(&self) -> Option<MemberId> {
        match self {
            Self::ForeignLeader(id)
            | Self::Terminating(id)
            | Self::Held(id)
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
            | Self::ClaimDeleted
            | Self::Unconfirmed
            | Self::MismatchSeen(_) => None,
        }
    }
}

impl Scene<'_> {
    /// The answer of a concern that cannot do `what` about `member` because a gate is closed.
    pub(crate) fn closed(&self, member: MemberId, what: &str, closed: &Closed) -> Turn {
        self.wait(member, what, &closed.describe(&self.view.names, member))
    }

    /// The same for any other reason.
    pub(crate) fn wait(&self, member: MemberId, what: &str, why: &str) -> Turn {
        Turn::Wait(format!("{} must wait {what}: {why}", self.pod(member)))
    }
}

/// Whether all members that are not `excused` have joined and have the same configuration. With `settled`, they must
/// have joined some time ago.
pub(crate) fn whole(
    scene: &Scene<'_>,
    excused: impl Fn(MemberId) -> bool,
    settled: bool,
) -> Result<(), Closed> {
    one_leader(scene.view)?;
    for seat in scene.view.seats.iter().filter(|seat| !excused(seat.id)) {
        if seat.is_fenced_or_resyncing() {
            return Err(Closed::Held(seat.id));
        }
        if let Some(what) = seat.lacks() {
            return Err(Closed::Away { member: seat.id, what });
        }
        if settled && !scene.settled(seat.id) {
            return Err(Closed::Away { member: seat.id, what: SETTLING });
        }
    }
    config_versions(scene.view)
}

/// Whether `id` may replace its data with the leader's: all others have joined, and a quorum of them has the right
/// data. A member that cannot use its data takes no part already, so it waits only for other members that are copying
/// data.
pub(crate) fn spare(scene: &Scene<'_>, id: MemberId) -> Result<(), Closed> {
    if scene.view.seat(id).is_some_and(Seat::unusable) {
        return spare_idle(scene, id);
    }
    whole(scene, |other| other == id, true)?;
    quorum_stands(scene, id, scene.view.membership.quorum())
}

/// The same for a member that takes no part already. It waits only for other members that are copying data.
pub(crate) fn spare_idle(scene: &Scene<'_>, id: MemberId) -> Result<(), Closed> {
    let copies = |seat: &&Seat<'_>| seat.id != id && seat.facts().is_some_and(in_resync);
    scene.view.seats.iter().find(copies).map_or(Ok(()), |seat| Err(Closed::Held(seat.id)))?;
    confirmed_leader(scene)?;
    quorum_stands(scene, id, scene.view.membership.quorum())
}

/// Whether the leader's data may be copied: it is not known to differ from the majority's.
pub(crate) fn right_leader(scene: &Scene<'_>) -> Result<(), Closed> {
    one_leader(scene.view)?;
    let wrong = scene.view.leader().filter(|leader| scene.found.divergent.contains(&leader.my_id));
    wrong.map_or(Ok(()), |leader| Err(Closed::Divergent(vec![leader.my_id])))
}

/// Whether a majority is known to have the leader's data. While all members take part, a difference would show. While
/// members are missing, its absence proves nothing.
pub(crate) fn confirmed_leader(scene: &Scene<'_>) -> Result<(), Closed> {
    one_leader(scene.view)?;
    let agrees = scene.view.leader().is_some_and(|leader| scene.found.agrees(leader.my_id));
    if agrees { Ok(()) } else { Err(Closed::Unconfirmed) }
}

/// Whether at least `quorum` settled voters other than `id` have the right data.
pub(crate) fn quorum_stands(scene: &Scene<'_>, id: MemberId, quorum: usize) -> Result<(), Closed> {
    one_leader(scene.view)?;
    let synced = scene.sound().into_iter().filter(|other| *other != id).count();
    if synced >= quorum { Ok(()) } else { Err(Closed::Quorum { member: id, synced, quorum }) }
}

/// Whether the live member `id` may be restarted now. Members have the same data, so their disks fill together. So full
/// disks of the others do not hold up a restart that gives this member room, or that of a member that adds nothing to the quorum.
pub(crate) fn check(
    ensemble: &ZkEnsemble,
    view: &View<'_>,
    observed: &Observed,
    id: MemberId,
    now: Timestamp,
) -> Result<(), Closed> {
    despite_disks(ensemble, view, observed, id, now)?;
    let gets_room = view.seat(id).is_some_and(Seat::is_short_of_disk) && observed.grows_in_new_pod(id);
    if gets_room || !view.counted(id) || !view.membership.voters.contains(&id) {
        return Ok(());
    }
    let is_needed = |seat: &&Seat<'_>| seat.id != id && seat.voter && seat.standing == Standing::Joined;
    let pressed = view.seats.iter().filter(is_needed).find(|seat| seat.is_short_of_disk());
    pressed.map_or(Ok(()), |seat| Err(Closed::DiskPressure(seat.id)))
}

/// [`check`] for a restart that keeps the member's volumes. A member that takes part must be able to come back.
pub(crate) fn in_place(
    ensemble: &ZkEnsemble,
    view: &View<'_>,
    observed: &Observed,
    id: MemberId,
    now: Timestamp,
) -> Result<(), Closed> {
    check(ensemble, view, observed, id, now)?;
    if observed.volume_limits.tied.contains(&id) && view.counted(id) { Err(Closed::Tied) } else { Ok(()) }
}

/// [`check`] for a step that gives the member room on its disk.
pub(crate) fn despite_disks(
    ensemble: &ZkEnsemble,
    view: &View<'_>,
    observed: &Observed,
    id: MemberId,
    now: Timestamp,
) -> Result<(), Closed> {
    one_leader(view)?;
    // This check comes first, because it limits the members that are down because of the operator to one.
    everyone_back(ensemble, view, observed, id, now)?;
    observed.refusals.get(&view.target).map_or(Ok(()), |refusal| Err(Closed::Refused(refusal.clone())))?;
    view.too_small.as_ref().map_or(Ok(()), |limit| Err(Closed::TooSmall(limit.message.clone())))?;
    consistent(&Consistency::of(view, &observed.history))?;
    config_versions(view)?;
    quorum_without(ensemble, view, observed, id, now)
}

/// Whether all data outlasts the pod of `seat`. Each restart needs that, also that of a member which is down.
pub(crate) fn keeps_data(view: &View<'_>, observed: &Observed, seat: &Seat<'_>) -> Result<(), Closed> {
    let is_needed = || {
        let others = view.synced_voters().into_iter().filter(|id| *id != seat.id).count();
        others < view.membership.quorum()
            || seat.facts().is_some_and(|facts| set_aside(facts).iter().any(|item| item.only_copy))
    };
    if observed.has_deleted_claim(seat.id) && is_needed() { Err(Closed::ClaimDeleted) } else { Ok(()) }
}

/// Why a member that joined a moment ago does not count yet.
const SETTLING: &str = "it is settling";

fn one_leader(view: &View<'_>) -> Result<(), Closed> {
    match &view.leadership {
        Leadership::One(_) => Ok(()),
        Leadership::None => Err(Closed::NoLeader),
        Leadership::Foreign(id) => Err(Closed::ForeignLeader(*id)),
        Leadership::Many(ids) => Err(Closed::ManyLeaders(ids.clone())),
    }
}

/// Whether every member at the target revision has joined, is settled and gets clients, no member is stopping, and none
/// but `id` is held.
fn everyone_back(
    ensemble: &ZkEnsemble,
    view: &View<'_>,
    observed: &Observed,
    id: MemberId,
    now: Timestamp,
) -> Result<(), Closed> {
    let settle = i64::from(ensemble.spec.rollout.settle_seconds);
    let held = view.seat(id).is_some_and(Seat::is_fenced_or_resyncing);
    let deadline = i64::from(ensemble.spec.rollout.progress_deadline_seconds);
    let is_stuck = |seat: &Seat<'_>| seat.outdated && seat.stuck(deadline);
    let frees_resync = view.seats.iter().any(is_stuck)
        && view.seat(id).is_some_and(|seat| if held { seat.stuck(deadline) } else { view.stray(seat) });
    for seat in &view.seats {
        let what = match seat.standing {
            Standing::Terminating => return Err(Closed::Terminating(seat.id)),
            // The member counts as down. A rollout that waited for it would not continue until the node is back or
            // deleted.
            Standing::Lost => continue,
            // A stuck resync does not hold up another member that an earlier template broke. Neither takes part.
            _ if frees_resync && is_stuck(seat) => continue,
            _ if seat.is_fenced_or_resyncing() && seat.id != id => return Err(Closed::Held(seat.id)),
            _ if seat.outdated => continue,
            // This member copies data after `id` has had its turn.
            _ if (held || frees_resync) && seat.unusable() => continue,
            Standing::Joined if observed.history.settled(seat.id, settle, now) => match seat.unready() {
                None if observed.history.served(seat.id, settle, now) => continue,
                // A sidecar that keeps failing is ready for a moment after each start.
                None => SETTLING,
                Some(why) => return Err(Closed::NotReady { member: seat.id, why: why.to_owned() }),
            },
            _ => seat.lacks().unwrap_or(SETTLING),
        };
        return Err(Closed::NotBack { member: seat.id, what });
    }
    Ok(())
}

/// Whether no difference between members is known.
pub(crate) fn consistent(found: &Consistency) -> Result<(), Closed> {
    let ids = |ids: &BTreeSet<MemberId>| ids.iter().copied().collect();
    if found.undecided.is_some() {
        Err(Closed::Undecided)
    } else if found.unconfirmed.is_some() {
        Err(Closed::Unconfirmed)
    } else if !found.divergent.is_empty() {
        Err(Closed::Divergent(ids(&found.divergent)))
    } else if !found.reporters.is_empty() {
        Err(Closed::MismatchSeen(ids(&found.reporters)))
    } else {
        Ok(())
    }
}

fn config_versions(view: &View<'_>) -> Result<(), Closed> {
    let joined = view.seats.iter().filter(|seat| seat.standing == Standing::Joined);
    let mut versions = joined.filter_map(Seat::facts).map(|facts| facts.config_version);
    let first: Option<Zxid> = versions.next();
    if versions.all(|version| Some(version) == first) { Ok(()) } else { Err(Closed::ConfigVersions) }
}

/// Only settled voters count: a voter that joined a moment ago, or that a restarted operator has seen once, may fail
/// again. A single voter has no quorum to protect. It is restarted all the same, and the ensemble is unavailable for
/// that time.
fn quorum_without(
    ensemble: &ZkEnsemble,
    view: &View<'_>,
    observed: &Observed,
    id: MemberId,
    now: Timestamp,
) -> Result<(), Closed> {
    let settle = i64::from(ensemble.spec.rollout.settle_seconds);
    let mut synced = view.synced_voters();
    let only = view.membership.voters.len() == 1 && view.membership.voters.contains(&id);
    synced.retain(|other| *other != id && observed.history.settled(*other, settle, now));
    let quorum = view.membership.quorum();
    if only || synced.len() >= quorum {
        return Ok(());
    }
    Err(Closed::Quorum { member: id, synced: synced.len(), quorum })
}
