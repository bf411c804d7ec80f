//! How far the members are on the way to the [`TransitionStage`] that the resource asks for.
//!
//! A change to TLS takes three rollouts: all members accept TLS, all dial with it, and none accepts anything else. Only members
//! at neighbouring levels can run together. So the next level is at most one away from each level that is in use. The CA and
//! session passwords change in the same way. The exception is an outage: see `next`.

use super::observed::{Observed, Process};
use super::server_status::{ServerStatus, has_leader};
use crate::planner_memory::Ensemble;
use crate::revision::Revision;
use crate::template::secrets::own_secret_name;
use crate::template::secrets::{
    named_quorum_secret, quorum_secret_of_spec, recorded_quorum_secret, recorded_secret_of_user,
};
use crate::template::transition::{TransitionLevel, TransitionStage};

/// The stage to which members are brought now. As a rule, it is the one nearest to the wanted stage that is compatible with all
/// running members, and with members that may be started from the last template that worked.
pub(crate) fn next(ensemble: &Ensemble, observed: &Observed) -> TransitionStage {
    let wanted = TransitionStage::wanted(ensemble);
    // No membership is recorded before the bootstrap. Members do not connect to each other yet, so they can begin at any stage.
    // But a migration takes over an old ensemble or its volumes. Those sessions have the passwords of Apache ZooKeeper, so the
    // session level begins at `Off`.
    if observed.membership.is_none() {
        let old = ensemble.spec.bootstrap.as_ref();
        let has_sessions = old.is_some_and(|old| old.ensemble.is_some() || old.volumes.is_some());
        return if has_sessions {
            TransitionStage { sessions: TransitionLevel::Off, ..wanted }
        } else {
            wanted
        };
    }

    let used = in_use(ensemble, observed);
    let sessions: Vec<TransitionLevel> = used.iter().map(|stage| stage.sessions).collect();

    // If there has been no leader for long, the certificates may be what keeps the members from connecting. A level that still uses
    // them would not bring them together. So a removal of TLS, or a change of the CA, takes one step. `stranded` means a minute with
    // neither leader nor follower.
    let is_outage = observed.history.stranded();
    let tls = if is_outage && wanted.tls == TransitionLevel::Off {
        wanted.tls
    } else {
        next_level(wanted.tls, &used, observed, |stage| Some(stage.tls))
    };

    let own_ca = if tls == TransitionLevel::Off {
        TransitionLevel::Off
    } else if named_quorum_secret(ensemble).is_none() {
        TransitionStage::OWN_CA
    } else if is_outage {
        wanted.own_ca
    } else {
        next_level(wanted.own_ca, &used, observed, TransitionStage::certificate_level)
    };

    TransitionStage { tls, own_ca, sessions: nearest(wanted.sessions, &sessions) }
}

/// The next level of a feature on which the connections between members depend. `level_of` is None for a stage that has no level of it.
fn next_level(
    wanted: TransitionLevel,
    used: &[TransitionStage],
    observed: &Observed,
    level_of: fn(TransitionStage) -> Option<TransitionLevel>,
) -> TransitionLevel {
    let levels_of = |stages: &[TransitionStage]| -> Vec<TransitionLevel> {
        stages.iter().copied().filter_map(level_of).collect()
    };

    let levels = levels_of(used);
    if are_compatible(&levels) {
        return nearest(wanted, &levels);
    }

    // The stage of the last completed rollout may be what does not fit. No member starts from that template if the others could
    // not connect to it. So only the members themselves count.
    let revisions = observed.members.values().map(|member| &member.revision);
    let levels: Vec<TransitionLevel> = stages(revisions).filter_map(level_of).collect();
    if are_compatible(&levels) {
        return nearest(wanted, &levels);
    }

    // Members skipped levels during an outage, and are more than one level apart. The others must be compatible with those that
    // serve. While none serves, the voters that can run decide, so a restart of the only voter changes nothing.
    let serving = serving(observed);
    let deciding = if serving.is_empty() { of_voters(observed) } else { serving };
    nearest(wanted, &levels_of(&deciding))
}

/// Whether no two of `levels` are more than one apart.
fn are_compatible(levels: &[TransitionLevel]) -> bool {
    match (levels.iter().min(), levels.iter().max()) {
        (Some(lowest), Some(highest)) => *highest <= lowest.above(),
        _ => true,
    }
}

/// The level nearest to `wanted` that is at most one away from each level in `used`, if those are compatible.
fn nearest(wanted: TransitionLevel, used: &[TransitionLevel]) -> TransitionLevel {
    match (used.iter().min(), used.iter().max()) {
        (Some(lowest), Some(highest)) => wanted.max(highest.below()).min(lowest.above()),
        _ => wanted,
    }
}

/// The Secret for TLS to record in the status. None when no member needs it any more. While TLS is in use, a new Secret replaces
/// the recorded one only after a member joined with it. `joined` says whether a member is known to have joined with a revision,
/// which means that it has synced with a leader and caught up. That keeps a Secret that does not work from becoming the way back.
pub(crate) fn remember(
    ensemble: &Ensemble,
    observed: &Observed,
    joined: impl Fn(&Revision) -> bool,
) -> Option<String> {
    let used = in_use(ensemble, observed);
    let is_tls_used = used.iter().any(|stage| stage.tls > TransitionLevel::Off);
    let is_tls_wanted = TransitionStage::wanted(ensemble).tls > TransitionLevel::Off;
    if !is_tls_used && !is_tls_wanted {
        return None;
    }

    let Some(named) = quorum_secret_of_spec(ensemble) else {
        // Members need a Secret that the user has removed from the spec, until the last of them has left it.
        let is_needed = used.iter().any(|stage| stage.shows_named_certificate());
        let left = named_quorum_secret(ensemble).filter(|_| is_needed);
        return Some(left.map_or_else(|| own_secret_name(ensemble.name()), str::to_owned));
    };

    // The exception: members that get only the user's Secret no longer trust the operator's CA. Their way back to it needs that
    // Secret, so it is recorded before they join, as in an outage.
    let leaves_own_ca = recorded_secret_of_user(ensemble).is_none()
        && next(ensemble, observed).certificate_level() == Some(TransitionLevel::Off);
    if is_tls_used
        && !leaves_own_ca
        && let Some(recorded) = recorded_quorum_secret(ensemble)
        && named != recorded
    {
        // The user has named another Secret. Revisions hash that name, so a member has joined with the new Secret if it has joined
        // with the present template at any stage that shows it. They also have the session level, so each one that is in use is tried.
        let is_proven = TransitionStage::all()
            .filter(|stage| stage.shows_named_certificate())
            .filter(|stage| used.iter().any(|used| used.sessions == stage.sessions))
            .any(|stage| joined(&Revision::by(&observed.release, ensemble, stage)));
        if !is_proven {
            return Some(recorded.to_owned());
        }
    }
    Some(named.to_owned())
}

/// The stages of the members that lead or follow.
fn serving(observed: &Observed) -> Vec<TransitionStage> {
    let serves = |status: &ServerStatus| status.leads() || has_leader(status);
    let members = observed.members.values().filter(|member| member.process == Process::Running);
    let members = members.filter(|member| member.server_status.as_ref().is_some_and(serves));
    members.map(|member| TransitionStage::of(&member.revision)).collect()
}

/// The stages of the voters that can run. The node of a `Lost` one is gone or not ready, and no node can use the volume
/// of a `Stranded` one.
fn of_voters(observed: &Observed) -> Vec<TransitionStage> {
    let voters = observed.membership.iter().flat_map(|members| &members.voters);
    let able = voters
        .filter_map(|id| observed.members.get(id))
        .filter(|member| !matches!(member.process, Process::Lost { .. } | Process::Stranded { .. }));
    stages(able.map(|member| &member.revision)).collect()
}

/// The stages of the members, and that of the last completed rollout, from whose template a lost member may be started.
fn in_use(ensemble: &Ensemble, observed: &Observed) -> Vec<TransitionStage> {
    let members = observed.members.values().map(|member| &member.revision);
    stages(members.chain(&ensemble.memory.rollout.completed)).collect()
}

/// The stages of `revisions`. A member whose pod is gone has an empty revision until its next pod exists, and does not count.
fn stages<'a>(revisions: impl Iterator<Item = &'a Revision>) -> impl Iterator<Item = TransitionStage> {
    revisions.filter(|revision| !revision.as_str().is_empty()).map(TransitionStage::of)
}
