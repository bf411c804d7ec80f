//! Lists what is wrong with the members and their data, in one short sentence each. Conditions with the same reason quote them.

use zk_crd::{LostWrites, Phase, Problem, Reason, ResyncPolicy};
use zk_member_api::DiskState;
use zk_member_api::elections::FailedHandshake;

use super::wording::{sentence, shortened};
use super::{availability, lost_writes};
use crate::concerns::gate::{self, Closed};
use crate::concerns::scene::Scene;
use crate::concerns::{deleted_claims, recovery, resync, storage, storage_class};
use crate::membership::MemberId;
use crate::observation::facts::{MemberFacts, in_resync};
use crate::observation::loss::Loss;
use crate::observation::memory_limit::below_any_process;
use crate::observation::observed::Process;
use crate::observation::view::{Leadership, Seat, Standing, View};

/// The most characters of a member's own words.
const CAUSE_MAX: usize = 600;

/// A kind, the message and the detail.
type Found = (Reason, String, String);

/// `kinds::complete` adds the rest.
pub(super) fn list(scene: &Scene<'_>, lost: Option<&LostWrites>) -> Vec<Problem> {
    let Scene { ensemble, observed, view, .. } = *scene;
    let problem = |seat: Option<&Seat<'_>>, (reason, message, detail): Found| {
        let member = seat.map(ToString::to_string);
        Problem {
            reason: reason.to_string(),
            member,
            message: sentence(&message),
            detail,
            ..Problem::default()
        }
    };
    let plain = |(reason, text)| (reason, text, String::new());
    let mut all = Vec::from_iter(lost.map(|lost| problem(None, lost_writes::describe(lost))));
    if observed.hibernates(ensemble) {
        return all;
    }
    let has_begun = observed.membership.is_some();
    let secret = observed.any_unusable_secret(ensemble).or_else(|| observed.certificate_fault()).map(plain);
    let of_all = [
        no_leader(scene).filter(|_| has_begun),
        no_majority(scene),
        claims(scene),
        disks(scene),
        secret,
        handshake(view),
    ];
    all.extend(of_all.into_iter().flatten().map(|found| problem(None, found)));
    for seat in &view.seats {
        // No member of a new ensemble has joined yet, so only a failure is a problem.
        let counts = has_begun
            || seat.standing == Standing::Dead
            || awaits_volume(scene, seat)
            || lacks_memory(scene, seat).is_some()
            || seat.loss.is_some()
            || seat.unusable();
        let failed = seat.facts().and_then(|facts| resync::failure(seat, facts));
        let own = [
            of_member(scene, seat).filter(|_| counts),
            kept(seat),
            failed.map(|text| plain((Reason::ResyncFailed, text))),
        ];
        all.extend(own.into_iter().flatten().map(|found| problem(Some(seat), found)));
    }
    all
}

/// The directory is the only evidence of a loss, so the problem lasts until a person discards it.
fn kept(seat: &Seat<'_>) -> Option<Found> {
    let names = seat.facts()?.kept_histories.as_ref().filter(|names| !names.is_empty())?.join(", ");
    let detail = format!("Acknowledged writes may be lost. Restore what you need from {names}.");
    Some((Reason::HistoryKept, format!("{seat} keeps data that its leader never had"), detail))
}

fn handshake(view: &View<'_>) -> Option<Found> {
    view.seats.iter().filter(|seat| seat.standing != Standing::Joined).find_map(|seat| {
        let open = seat.facts()?.absences.as_ref()?.last().filter(|last| last.end.is_none())?;
        let FailedHandshake { peer, error, .. } = open.handshake.as_ref()?;
        let known = view.seat(MemberId(peer.cast_unsigned())).map(ToString::to_string);
        let peer = known.unwrap_or_else(|| format!("server.{peer}"));
        let cause = shortened(error, CAUSE_MAX, "..");
        let detail = format!("Check the Secrets of spec.tls.quorum and spec.auth. Cause: {cause}.");
        Some((Reason::HandshakeFailed, format!("{seat} cannot connect to {peer}"), detail))
    })
}

fn no_leader(scene: &Scene<'_>) -> Option<Found> {
    let view = scene.view;
    let (voters, quorum) = (view.membership.voters.len(), view.membership.quorum());
    let all = || view.seats.iter().filter(|seat| seat.voter);
    let away: Vec<MemberId> = all().filter(|seat| seat.facts().is_none()).map(|seat| seat.id).collect();
    let rest = match recovery::lost_majority(scene) {
        Some(lost) => {
            let newer = if recovery::backups_are_newer(scene) {
                ". The backups have later writes than the other voters"
            } else {
                ""
            };
            format!(", and the data of {} is not available{newer}", scene.pods(lost))
        }
        None if !away.is_empty() && all().any(|seat| seat.unusable() && !resync::is_covered(scene, seat)) => {
            format!(
                ". Bring back {}, which may have the only intact copy of the last writes",
                scene.pods(away)
            )
        }
        None => String::new(),
    };
    let detail = format!("A quorum is {quorum} of {voters} voters{rest}.");
    let is_certain =
        matches!(view.leadership, Leadership::None) && !view.may_serve() && !availability::elects(view);
    is_certain.then(|| (Reason::NoLeader, "No member leads, so no client is served".to_owned(), detail))
}

fn no_majority(scene: &Scene<'_>) -> Option<Found> {
    let message = format!("The members have different data at {}", scene.found.undecided?);
    let detail = "No majority agrees. Run `lead` for the member with the right data, and `resync` for each of the others.";
    Some((Reason::NoMajority, message, detail.to_owned()))
}

fn claims(scene: &Scene<'_>) -> Option<Found> {
    let message = deleted_claims::describe(scene)?;
    let way = match scene.rollout.phase {
        _ if deleted_claims::needs_voters(scene) => {
            "Only with more voters can the operator save the data.".to_owned()
        }
        Phase::Paused => "The operator saves the data when the pause ends.".to_owned(),
        Phase::Stalled => "The operator saves the data when the rollout can go on.".to_owned(),
        _ => match deleted_claims::blocked_member(scene) {
            Some((seat, history)) => format!(
                "{seat} gets no new claim until you discard {history}, which may have the only copy of acknowledged writes."
            ),
            None => format!("The operator gives the members new claims in turn.{}", held_up(scene)),
        },
    };
    let hibernation = if scene.ensemble.spec.hibernate { " The hibernation waits for that." } else { "" };
    Some((Reason::ClaimDeleted, message, format!("Delete no pod, and drain no node. {way}{hibernation}")))
}

fn disks(scene: &Scene<'_>) -> Option<Found> {
    let short: Vec<MemberId> =
        scene.view.all().filter(|seat| seat.is_short_of_disk()).map(|seat| seat.id).collect();
    let pods = scene.pods(short.iter().copied());
    let (reason, message) =
        match (scene.view.leader().filter(|leader| leader.disk() == DiskState::Critical), &short[..]) {
            (_, []) => return None,
            (Some(_), [_]) => {
                (Reason::DiskFull, format!("The disk of {pods} is full, so it refuses new data"))
            }
            (Some(_), _) => {
                (Reason::DiskFull, format!("The disks of {pods} are full, so the leader refuses new data"))
            }
            (None, [_]) => (Reason::DiskPressure, format!("The disk of {pods} is nearly full")),
            (None, _) => (Reason::DiskPressure, format!("The disks of {pods} are nearly full")),
        };
    let any = |is: &dyn Fn(MemberId) -> bool| short.iter().copied().any(is);
    let detail = if storage_class::outdated(scene).iter().any(|seat| short.contains(&seat.id)) {
        format!("The members get volumes of the new storage class in turn.{}", held_up(scene))
    } else if any(&|id| {
        scene.observed.volumes.get(&id).is_some_and(|volume| volume.expandable == Some(false))
    }) {
        "The storage class lets no volume grow. Delete znodes, or name another class and a larger size."
            .to_owned()
    } else if any(&|id| scene.observed.grows_in_new_pod(id)) {
        format!(
            "A file system grows only in a new pod, so the operator restarts the members in turn.{}",
            held_up(scene)
        )
    } else if let Some(late) = storage::late(scene) {
        format!("Growth is late: {late}.")
    } else if scene.view.all().any(|seat| seat.is_short_of_disk() && !storage::will_grow(scene, seat)) {
        "Delete znodes, or raise the size of the volumes.".to_owned()
    } else {
        "The operator has asked for more space.".to_owned()
    };
    Some((reason, message, detail))
}

/// A sentence about the member for which the next restart waits, after a space. Empty if all have joined.
fn held_up(scene: &Scene<'_>) -> String {
    let mut away = scene.view.seats.iter().filter(|seat| seat.standing != Standing::Joined);
    let first = away.find_map(|seat| Some((scene.pod(seat.id), state(scene, seat)?.1)));
    first.map(|(pod, state)| format!(" The next one waits for {pod}, which {state}.")).unwrap_or_default()
}

/// A sentence if a claim of the member has no volume yet. The scheduler does not name its class.
fn unbound(scene: &Scene<'_>, id: MemberId) -> Option<String> {
    let claim = scene.observed.volumes_of(id).find(|volume| volume.capacity == 0)?;
    let size = zk_crd::in_words(claim.requested);
    Some(match &claim.class {
        Some(class) if scene.observed.volume_limits.missing_classes.contains(class) => {
            format!("The cluster has no storage class {class}: correct spec.storage, or create that class. ")
        }
        Some(class) => format!(
            "Its claim has no volume of the storage class {class} yet: check that the class exists and can give {size}. "
        ),
        None => {
            "Its claim has no volume and no storage class: set spec.storage.storageClassName. ".to_owned()
        }
    })
}

/// While a class provides no volume, the scheduler reports nothing for ten minutes.
fn awaits_volume(scene: &Scene<'_>, seat: &Seat<'_>) -> bool {
    let is_late = |since| scene.now.duration_since(since).as_secs() >= super::kinds::MOMENT;
    scene.observed.volumes_of(seat.id).any(|volume| volume.capacity == 0 && is_late(volume.created_at))
}

/// Only a new ensemble gets such a limit. A rollout refuses it.
fn lacks_memory(scene: &Scene<'_>, seat: &Seat<'_>) -> Option<String> {
    let is_silent_pod = seat.observed.is_some_and(|member| member.node.is_some() && member.facts.is_none());
    below_any_process(scene.ensemble).filter(|_| is_silent_pod && scene.observed.membership.is_none())
}

fn of_member(scene: &Scene<'_>, seat: &Seat<'_>) -> Option<Found> {
    let (reason, state) = state(scene, seat)?;
    let detail = match (reason, seat.observed.map(|member| &member.process)) {
        _ if let Some(cause) = lacks_memory(scene, seat) => cause,
        (_, Some(Process::Stranded { needs })) => format!("No node has {needs}."),
        (_, Some(Process::Failed { detail })) if matches!(seat.loss, None | Some(Loss::Unmounted(_))) => {
            // The claim of a pod that the scheduler refuses for another reason only waits for that pod.
            let has_other_cause =
                detail.contains("nodes are available") && !detail.to_lowercase().contains("volume");
            let unbound = unbound(scene, seat.id).filter(|_| !has_other_cause);
            format!("{}Cause: {detail}.", unbound.unwrap_or_default())
        }
        (Reason::MemberDown, _) if awaits_volume(scene, seat) => unbound(scene, seat.id).unwrap_or_default(),
        (Reason::MemberNotReady, _) => format!("Kubernetes reports: {}.", seat.unready().unwrap_or_default()),
        (Reason::Resyncing | Reason::VotersNotSynced, _) => {
            let told = seat.facts().and_then(|facts| facts.synchronization.as_ref());
            told.map(|what| format!("It {}.", shortened(what, CAUSE_MAX, ".."))).unwrap_or_default()
        }
        (Reason::MembersDivergent, _) => repair(scene, seat),
        (Reason::DataUnusable, _) => {
            let first = seat.why_unusable().and_then(|cause| cause.split(". ").next()).unwrap_or_default();
            format!("Cause: {}. {}", shortened(first, CAUSE_MAX, ".."), repair(scene, seat))
        }
        _ => String::new(),
    };
    let holds = scene.ensemble.spec.hibernate && seat.voter && scene.observed.history.fills_volume();
    let hibernation =
        if holds { " The hibernation waits up to five minutes until new volumes have the data." } else { "" };
    Some((reason, format!("{} {state}", scene.pod(seat.id)), (detail + hibernation).trim().to_owned()))
}

/// What is wrong with the member, as the rest of a sentence that begins with its name.
fn state(scene: &Scene<'_>, seat: &Seat<'_>) -> Option<(Reason, String)> {
    let found = |reason, text: &str| Some((reason, text.to_owned()));
    if let Some(loss) = seat.loss {
        let text = match loss {
            Loss::Node(node) => format!("is on node {node}, which does not answer"),
            Loss::CutOff(node) => format!("has its volume on node {node}, which does not answer"),
            Loss::Stranded(_) => "has lost its volume".to_owned(),
            Loss::Unmounted(_) => "cannot start, because its volume cannot be mounted".to_owned(),
        };
        return Some((Reason::NodeLost, text));
    }
    match (seat.standing, seat.facts()) {
        (_, Some(facts)) => told(scene, seat, facts).and_then(|(reason, text)| found(reason, text)),
        (Standing::Missing, _) => found(Reason::MemberDown, "has no pod"),
        (Standing::Dead | Standing::Lost, _) => found(Reason::MemberDown, "does not run"),
        (Standing::Silent, _) if awaits_volume(scene, seat) => found(Reason::MemberDown, "does not run"),
        (Standing::Terminating, _) => found(Reason::MemberDown, "is stopping"),
        (Standing::Silent | Standing::Apart | Standing::Joined, _) => {
            found(Reason::MemberDown, "does not answer")
        }
    }
}

/// The same for a member that answers.
fn told(scene: &Scene<'_>, seat: &Seat<'_>, facts: &MemberFacts) -> Option<(Reason, &'static str)> {
    Some(if in_resync(facts) {
        (Reason::Resyncing, "replaces its data with the leader's")
    } else if scene.found.wrong().contains(&seat.id) {
        (Reason::MembersDivergent, "has wrong data")
    } else if seat.unusable() {
        (Reason::DataUnusable, "cannot use its data")
    } else if facts.fenced {
        (Reason::VotersNotSynced, "is fenced")
    } else if facts.doubt.is_some() {
        (Reason::DataInDoubt, "takes no clients until other members confirm their data")
    } else if facts.no_history {
        (Reason::VotersNotSynced, "has no data")
    } else if seat.standing == Standing::Joined && seat.unready().is_some() {
        (Reason::MemberNotReady, "is in sync, and not ready for clients yet")
    } else if seat.standing == Standing::Joined || scene.view.leader().is_none() {
        return None;
    } else if facts.disk_slow == Some(true) {
        (Reason::VotersNotSynced, "has a disk that is far behind those of the others")
    } else {
        (Reason::VotersNotSynced, "is not in sync with the leader")
    })
}

/// What the resync of the member waits for.
fn repair(scene: &Scene<'_>, seat: &Seat<'_>) -> String {
    let is_asked = resync::requested(scene) == Some(seat.id);
    let is_manual = scene.ensemble.spec.resync.policy == ResyncPolicy::Manual && !is_asked;
    let is_fenced = seat.facts().is_some_and(|facts| facts.fenced);
    let open = if resync::keeps_its_vote(scene, seat) {
        Ok(())
    } else if is_fenced {
        gate::spare_idle(scene, seat.id)
    } else {
        gate::spare(scene, seat.id)
    };
    let is_away =
        |other: &&Seat<'_>| other.id != seat.id && other.voter && other.standing != Standing::Joined;
    let awaited = open.as_ref().err().and_then(|closed| match closed.member() {
        Some(id) => scene.view.seat(id),
        None => scene.view.seats.iter().find(is_away),
    });
    let awaited = awaited.and_then(|other| Some((scene.pod(other.id), state(scene, other)?.1)));
    match (migrated_volumes(scene.view), open, awaited) {
        (Some(remedy), ..) => format!("{remedy}."),
        _ if scene.ensemble.reconciliation_paused() => {
            "Its repair waits while the ensemble is paused.".to_owned()
        }
        (_, Err(Closed::NoLeader), _) => "Its repair waits for a leader.".to_owned(),
        (_, Err(_), Some((pod, state))) => format!("Its repair waits for {pod}, which {state}."),
        _ if is_fenced && !is_asked => "Its repair waits for you, because it is fenced.".to_owned(),
        _ if is_manual => "Its repair waits for you, because spec.resync.policy is Manual.".to_owned(),
        _ => "The operator repairs it. If that does not begin within a minute, check that the operator runs."
            .to_owned(),
    }
}

/// A warning if no member can use its data. A migration gives members other ids, and only the resource remembers that.
pub(super) fn migrated_volumes(view: &View<'_>) -> Option<&'static str> {
    let has_first_ids = view.membership.voters.contains(&MemberId(1));
    let are_unusable = view.seats.iter().all(|seat| seat.unusable() || seat.facts().is_none());
    (has_first_ids && are_unusable && view.seats.iter().any(Seat::unusable)).then_some(
        "If the volumes are those of a migrated ensemble, do not resync: set storage.reclaimPolicy to Retain, delete this \
         resource, and create it again with its spec.bootstrap.ensemble",
    )
}
