//! How far the members are on the way to the [`TransitionStage`] that the resource asks for.
//!
//! A change to TLS takes three rollouts: all members accept TLS, all dial with it, and none accepts anything else. Only members
//! at neighbouring levels can run together. So the next level is at most one away from each level that is in use. Session
//! passwords change in the same way. The exception is TLS that is removed during an outage: see `next_tls`.

use super::observed::{Observed, Process};
use super::server_status::{ServerStatus, has_leader};
use crate::planner_memory::Ensemble;
use crate::revision::Revision;
use crate::template::secrets::{latest_quorum_secret, recorded_quorum_secret};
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
        return if has_sessions { TransitionStage::tls(wanted.tls) } else { wanted };
    }
    let used = in_use(ensemble, observed);
    let sessions: Vec<TransitionLevel> = used.iter().map(|stage| stage.sessions).collect();
    TransitionStage {
        tls: next_tls(wanted.tls, &used, observed),
        sessions: nearest(wanted.sessions, &sessions),
    }
}

fn next_tls(wanted: TransitionLevel, used: &[TransitionStage], observed: &Observed) -> TransitionLevel {
    // If TLS is removed while there has been no leader for long, TLS may be what keeps the members from connecting. A level
    // that connects with TLS would not bring them together, so the result is plain text at once. `stranded` means a minute with
    // neither leader nor follower.
    if wanted == TransitionLevel::Off && observed.history.stranded() {
        return wanted;
    }

    let levels: Vec<TransitionLevel> = used.iter().map(|stage| stage.tls).collect();
    if are_compatible(&levels) {
        return nearest(wanted, &levels);
    }

    // The stage of the last completed rollout may be what does not fit. No member starts from that template if the others could
    // not connect to it. So only the members themselves count.
    let revisions = observed.members.values().map(|member| &member.revision);
    let levels: Vec<TransitionLevel> = stages(revisions).map(|stage| stage.tls).collect();
    if are_compatible(&levels) {
        return nearest(wanted, &levels);
    }

    // Members went to plain text in one step during an outage (see above), and are more than one level apart. The others must be
    // compatible with those that serve. While none serves, the voters that can run decide, so a restart of the only voter changes
    // nothing.
    let levels = serving(observed);
    if levels.is_empty() { nearest(wanted, &of_voters(observed)) } else { nearest(wanted, &levels) }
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
/// which means that it has synced with a leader and caught up.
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

    let latest = latest_quorum_secret(ensemble);
    if is_tls_used
        && let Some(recorded) = recorded_quorum_secret(ensemble)
        && latest != Some(recorded)
    {
        // The user has named another Secret. Revisions hash that name, so a member has joined with the new Secret if it has joined
        // with the present template at any level of TLS. They also have the session level, so each one that is in use is tried.
        let is_proven = TransitionStage::all()
            .filter(|stage| stage.tls > TransitionLevel::Off)
            .filter(|stage| used.iter().any(|used| used.sessions == stage.sessions))
            .any(|stage| joined(&Revision::by(&observed.release, ensemble, stage)));
        if !is_proven {
            return Some(recorded.to_owned());
        }
    }
    latest.map(str::to_owned)
}

/// The levels of TLS of the members that lead or follow.
fn serving(observed: &Observed) -> Vec<TransitionLevel> {
    let serves = |status: &ServerStatus| status.leads() || has_leader(status);
    let members = observed.members.values().filter(|member| member.process == Process::Running);
    let members = members.filter(|member| member.server_status.as_ref().is_some_and(serves));
    members.map(|member| TransitionStage::of(&member.revision).tls).collect()
}

/// The levels of TLS of the voters that can run. The node of a `Lost` one is gone or not ready, and no node can use the volume
/// of a `Stranded` one.
fn of_voters(observed: &Observed) -> Vec<TransitionLevel> {
    let voters = observed.membership.iter().flat_map(|members| &members.voters);
    let able = voters
        .filter_map(|id| observed.members.get(id))
        .filter(|member| !matches!(member.process, Process::Lost { .. } | Process::Stranded { .. }));
    stages(able.map(|member| &member.revision)).map(|stage| stage.tls).collect()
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
