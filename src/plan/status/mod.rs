//! Computes the status: a row for each member, the progress of the rollout, and the state of requests. It follows from
//! facts. The fields that come from the last status are documented there as hints.

mod availability;
pub mod backup_health;
mod conditions;
mod elections;
pub mod events;
pub mod kinds;
pub mod last_copy;
pub(crate) mod lost_writes;
mod memory;
mod migration_status;
mod missed;
mod next_command;
mod problems;
mod repairs;
mod requests;
mod settings;
mod spread;
pub mod summary;
pub mod text;
pub mod wording;

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use zk_crd::{ConfigurationStatus, MemberState, MemberStatus, Phase, RolloutStatus, Word, ZkEnsembleStatus};

use self::conditions::set_conditions;
use crate::concerns::agenda::Decision;
use crate::concerns::scene::Scene;
use crate::concerns::turn::Concern;
use crate::concerns::{bootstrap, handover, recovery, reload, storage, storage_class, vote_bound};
use crate::connection;
use crate::membership::Membership;
use crate::observation::facts::{MemberFacts, in_resync};
use crate::observation::loss::Loss;
use crate::observation::observed::{Process, UpgradeDelay};
use crate::observation::view::{Leadership, Seat, Standing, View};
use crate::observation::{stage_progress, upgrade};
use crate::step::Step;
use crate::template::objects::{Component, selector_text};
use crate::template::release::Release;
use crate::template::secrets::client_tls;

/// The status after `decision`. `steps` are those of the decision and of the upkeep.
pub(crate) fn status(scene: &Scene<'_>, decision: &Decision, steps: &[Step]) -> ZkEnsembleStatus {
    let Scene { ensemble, observed, view, found, now, .. } = *scene;
    let old = ensemble.status.clone().unwrap_or_default();
    let count = |wanted: &dyn Fn(&Seat<'_>) -> bool| {
        i32::try_from(view.seats.iter().filter(|seat| wanted(seat)).count()).unwrap_or(i32::MAX)
    };
    let leader = view.leader();
    let followed = match &view.leadership {
        Leadership::One(leader) => Some(leader.my_id),
        Leadership::None | Leadership::Many(_) | Leadership::Foreign(_) => None,
    };
    let restores = ensemble.spec.restores() && observed.first_members.is_some();
    let mut status = ZkEnsembleStatus {
        observed_generation: ensemble.metadata.generation,
        // The adapter sets it when it writes the status.
        renewed_at: None,
        problems: Vec::new(),
        last_repair: repairs::last(scene, old.last_repair.clone()),
        next_command: None,
        replicas: count(&|seat| seat.voter && seat.standing != Standing::Missing),
        ready_replicas: count(&|seat| seat.serves()),
        synced: count(&|seat| seat.voter && seat.standing == Standing::Joined),
        selector: selector_text(ensemble.name(), Some(Component::Voter)),
        connection_string: Some(connection_string(scene)),
        leader: leader.map(|facts| scene.pod(facts.my_id)),
        version: versions(view),
        epoch: leader.map(|facts| facts.current_epoch),
        zxid: leader.map(|facts| facts.zxid_committed.to_string()),
        last_commit: None,
        awaited_zxid: None,
        lost_writes: None,
        divergent: i32::try_from(found.wrong().len()).unwrap_or(i32::MAX),
        disk: view.seats.iter().filter_map(used).max().map(percent),
        memory: view.seats.iter().filter_map(memory::used).max().map(percent),
        volumes: storage::sizes(observed),
        storage_classes: storage_class::remember(scene),
        activity: activity(scene, decision).map(|concern| concern.to_string()),
        configuration: observed.membership.is_some().then(|| configuration(&view.membership)),
        rollout: cursor(scene, &old),
        handover: handover::remember(ensemble, followed, steps, now),
        quorum_secret: stage_progress::remember(ensemble, observed, |revision| view.knows(revision)),
        begun_empty: recovery::remember(scene, steps),
        given_up: recovery::given_up(scene),
        unprovisioned_voters: bootstrap::unprovisioned_voters(ensemble, view, observed, now)
            .into_iter()
            .map(|id| id.0)
            .collect(),
        vote_bounds: vote_bound::remember(scene),
        requests: requests::status(scene, decision),
        last_requests: BTreeMap::new(),
        refusal: None,
        // The adapter updates these three.
        lost_pods: old.lost_pods.clone(),
        backup: old.backup.clone().filter(|_| ensemble.spec.backup.is_some()),
        restore: old.restore.clone().or_else(|| restores.then(Default::default)),
        migration: None,
        elections: elections::status(scene, &old.elections),
        conditions: Vec::new(),
        members: view.all().map(|seat| member(scene, seat, steps, &old)).collect(),
    };
    lost_writes::remember(scene, &old, &mut status);
    status.last_requests = requests::remember(scene, &status.requests);
    status.next_command = next_command::choose(scene, &status);
    status.problems = problems::list(scene, status.lost_writes.as_ref());
    set_conditions(scene, decision, &mut status);
    if observed.migrates(ensemble) {
        migration_status::describe(scene, &mut status);
    }
    status.set_stalled(ensemble.status.as_ref(), Time(now));
    kinds::complete(&mut status, ensemble.status.as_ref(), now);
    status
}

/// It follows the spec, so that it does not change while a member is repaired. A migration has no observers yet.
fn connection_string(scene: &Scene<'_>) -> String {
    let Scene { ensemble, observed, .. } = *scene;
    let mut members = Membership::wanted(&ensemble.spec);
    if observed.migrates(ensemble) {
        members.observers.clear();
    }
    let secure = client_tls(ensemble).is_some_and(|tls| !tls.plaintext);
    let hosts = connection::ClientHosts::choose(ensemble, observed, members.ids().collect());
    hosts.connection_string(ensemble, &observed.layout, secure)
}

/// The concern that acts. If none does, the first one that waits.
fn activity(scene: &Scene<'_>, decision: &Decision) -> Option<Concern> {
    let waiting = decision.waiting.first().map(|(concern, _)| *concern);
    let rolling = match scene.rollout.phase {
        Phase::Complete | Phase::Hibernating => None,
        Phase::Bootstrapping => Some(Concern::Bootstrap),
        _ => Some(Concern::Rollout),
    };
    decision.concern.or(waiting).or(rolling).filter(|_| !scene.ensemble.reconciliation_paused())
}

fn configuration(membership: &Membership) -> ConfigurationStatus {
    ConfigurationStatus {
        version: membership.version.to_string(),
        voters: membership.voters.iter().map(|id| id.0).collect(),
        observers: membership.observers.iter().map(|id| id.0).collect(),
    }
}

fn used(seat: &Seat<'_>) -> Option<u64> {
    seat.facts()?.disk_used_percent()
}

fn percent(share: u64) -> String {
    format!("{share}%")
}

fn versions(view: &View<'_>) -> Option<String> {
    let all: BTreeSet<&str> =
        view.seats.iter().filter_map(Seat::facts).map(|facts| facts.version.as_str()).collect();
    match (all.first(), all.last()) {
        (Some(low), Some(high)) if low == high => Some((*low).to_owned()),
        (Some(low), Some(high)) => Some(format!("{low}-{high}")),
        _ => None,
    }
}

fn member(scene: &Scene<'_>, seat: &Seat<'_>, steps: &[Step], old: &ZkEnsembleStatus) -> MemberStatus {
    let facts = seat.facts();
    let before = old.members.iter().find(|row| row.id == seat.id.0);
    let purged = |step: &Step| matches!(step, Step::Purge { member, .. } if *member == seat.id);
    let purged = steps.iter().any(purged).then_some(Time(scene.now));
    MemberStatus {
        id: seat.id.0,
        name: scene.pod(seat.id),
        role: facts.map(|facts| Word::Known(facts.role)).unwrap_or_default(),
        state: state(scene, seat).into(),
        joined: seat.standing == Standing::Joined,
        revision: seat.observed.map(|member| member.revision.to_string()).unwrap_or_default(),
        version: facts.map(|facts| facts.version.clone()),
        epoch: facts.map(|facts| facts.current_epoch),
        zxid: facts.filter(|facts| facts.zxid_logged.0 >= 0).map(|facts| facts.zxid_logged.to_string()),
        lag: seat.lag,
        disk: match facts {
            Some(facts) => facts.disk_used_percent().map(percent),
            None => before.and_then(|row| row.disk.clone()),
        },
        file_system: storage::file_system(scene, seat),
        acknowledged: facts.and_then(|facts| Some(facts.promised?.zxid.to_string())),
        voter: seat.voter,
        fenced: facts
            .filter(|facts| facts.fenced)
            .map(|facts| facts.fence_reason.clone().unwrap_or_default()),
        resync: facts.and_then(|facts| Some(format!("{:?}", facts.resync.as_ref()?.phase))),
        purged_at: purged.or_else(|| before.and_then(|row| row.purged_at.clone())),
        restarts: i32::try_from(seat.restarts()).unwrap_or(i32::MAX),
        oom_killed_at: seat.observed.and_then(|member| member.oom_killed_at).map(Time),
        diverged_at: repairs::diverged_at(scene, seat, before.and_then(|row| row.diverged_at.clone())),
        last_end: seat.observed.and_then(|member| member.last_end.clone()),
        node: seat.node().map(|node| node.name.clone()),
    }
}

fn state(scene: &Scene<'_>, seat: &Seat<'_>) -> String {
    if let Some(state) = seat.facts().and_then(|facts| exception(scene, seat, facts)) {
        return state;
    }
    match seat.loss {
        Some(Loss::Node(node) | Loss::CutOff(node)) => return format!("node {node} is lost"),
        Some(Loss::Stranded(needs)) => return format!("its volume is lost: no node has {needs}"),
        Some(Loss::Unmounted(_)) | None => {}
    }
    let guest = scene.view.seat(seat.id).is_none();
    match (seat.standing, seat.observed.map(|member| &member.process)) {
        (_, Some(Process::Failed { detail })) => detail.clone(),
        (Standing::Missing, _) if scene.observed.hibernates(scene.ensemble) => "stopped".to_owned(),
        (Standing::Missing | Standing::Lost | Standing::Dead, _) => "missing".to_owned(),
        (Standing::Terminating, _) => "draining".to_owned(),
        (Standing::Silent, _) if seat.impostor().is_some() => "another server answers".to_owned(),
        (Standing::Silent, _) => "not answering".to_owned(),
        (Standing::Apart | Standing::Joined, _) if guest => "no member".to_owned(),
        (Standing::Apart, _) => "joining".to_owned(),
        (Standing::Joined, _) if seat.unready().is_some() => {
            format!("in sync, not ready: {}", seat.unready().unwrap_or_default())
        }
        (Standing::Joined, _) => {
            let state =
                if scene.settled(seat.id) { MemberState::InSync.to_string() } else { "settling".to_owned() };
            let node = seat.observed.and_then(|member| member.node.as_ref());
            let trouble =
                node.and_then(|node| Some(format!("{state}, node {} {}", node.name, node.trouble?)));
            trouble.unwrap_or(state)
        }
    }
}

/// The unusual state of a member that answers, if any.
fn exception(scene: &Scene<'_>, seat: &Seat<'_>, facts: &MemberFacts) -> Option<String> {
    if in_resync(facts) && facts.fenced && !facts.resyncing() {
        Some("fenced, waits for its resync".to_owned())
    } else if in_resync(facts) {
        Some("taking over the leader's data".to_owned())
    } else if facts.fenced {
        Some("fenced".to_owned())
    } else if let Some(why) = seat.why_unusable().filter(|_| facts.diverged != Some(true)) {
        Some(format!("data cannot be used: {why}"))
    } else if scene.found.wrong().contains(&seat.id) {
        Some(MemberState::Divergent.to_string())
    } else if facts.doubt.is_some() {
        Some(MemberState::InDoubt.to_string())
    } else if scene.found.reporters.contains(&seat.id) {
        Some("saw a digest mismatch".to_owned())
    } else if facts.no_history {
        Some("without data".to_owned())
    } else {
        facts.epoch_trouble().map(|trouble| format!("epoch files: {trouble}"))
    }
}

fn cursor(scene: &Scene<'_>, old: &ZkEnsembleStatus) -> RolloutStatus {
    let Scene { ensemble, view, rollout, now, .. } = *scene;
    let target = view.target.to_string();
    let before = &old.rollout;
    // A hint about another revision does not apply.
    let before_of = |hint: &Option<Time>| if before.revision == target { hint.clone() } else { None };
    let updated = view.seats.iter().filter(|s| !s.outdated && s.standing != Standing::Missing).count();
    let done = rollout.phase == Phase::Complete;
    let updated = format!("{updated}/{}", view.seats.len());
    let release = before.last_completed_release.as_deref();
    let release = if done {
        upgrade::release_of(ensemble, scene.observed, &view.target, release)
    } else {
        release.map(str::to_owned)
    };
    let base = reload::base(ensemble, view, done.then(|| Release::recorded(release.as_deref())).as_ref());
    let moved = !rollout.steps.is_empty() && !rollout.retries(before) || updated != before.updated;
    RolloutStatus {
        phase: Word::Known(rollout.phase),
        completed_at: before_of(&before.completed_at).or_else(|| done.then_some(Time(now))),
        last_completed: done.then_some(&view.target).or(view.completed.as_ref()).map(ToString::to_string),
        last_completed_release: release,
        last_completed_base: base,
        joined_revisions: view.joined.iter().map(ToString::to_string).collect(),
        updated,
        current: rollout.current.map(|id| id.0),
        started_at: before_of(&before.started_at).or(Some(Time(now))),
        progressed_at: before_of(&before.progressed_at).filter(|_| !moved).or(Some(Time(now))),
        last_step: rollout
            .steps
            .last()
            .map(|step| step.describe(&view.names))
            .or_else(|| before.last_step.clone().filter(|_| before.revision == target)),
        hold: scene
            .observed
            .hold
            .as_ref()
            .filter(|hold| **hold != UpgradeDelay::Pinned)
            .map(ToString::to_string),
        restarted_at: before.restarted_at.clone(),
        revision: target,
    }
}
