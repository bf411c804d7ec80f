//! How far the members are on the way to TLS between them, or back. [`QuorumTls`] has the steps.

use zk_crd::ZkEnsemble;

use super::facts::MemberFacts;
use super::observed::{Observed, Process};
use crate::template::quorum_tls::{QuorumTls, remembered, secret};
use crate::template::revision::Revision;

/// The step to which members are brought now. It is the step nearest to the wanted one that is compatible with all
/// running members, and with members that may be started from the last template that worked.
///
/// There is one exception. If TLS is removed while there has been no leader for long, TLS may be what keeps the members
/// apart. A step that connects with TLS would not bring them together, so the result is plain text at once.
pub(crate) fn next(ensemble: &ZkEnsemble, observed: &Observed) -> QuorumTls {
    let wanted = QuorumTls::wanted(ensemble);
    // Before the bootstrap, members do not connect to each other.
    let rescue = wanted == QuorumTls::Plain && observed.history.stranded();
    if observed.membership.is_none() || rescue {
        return wanted;
    }
    let mut steps = in_use(ensemble, observed);
    if steps.iter().max() > steps.iter().min().map(|lowest| lowest.above()).as_ref() {
        // The exception above applied, and members are more than one step apart. The others must be compatible with
        // those that serve.
        steps = serving(observed);
    }
    match (steps.iter().min(), steps.iter().max()) {
        (Some(lowest), Some(highest)) => wanted.max(highest.below()).min(lowest.above()),
        _ => wanted,
    }
}

/// The Secret to record in the status. None when no member needs it any more. A new Secret is recorded only after a
/// member joined with it. `joined` says whether a member is known to have joined with a revision.
pub(crate) fn remember(
    ensemble: &ZkEnsemble,
    observed: &Observed,
    joined: impl Fn(&Revision) -> bool,
) -> Option<String> {
    let highest = in_use(ensemble, observed).into_iter().max().unwrap_or_default();
    let proven = || QuorumTls::ALL[1..].iter().any(|step| joined(&Revision::at(ensemble, *step)));
    let secret = match remembered(ensemble) {
        Some(before) if highest > QuorumTls::Plain && !proven() => Some(before),
        _ => secret(ensemble),
    };
    secret.filter(|_| highest.max(QuorumTls::wanted(ensemble)) > QuorumTls::Plain).map(str::to_owned)
}

/// The steps of the members that lead or follow.
fn serving(observed: &Observed) -> Vec<QuorumTls> {
    let serves = |facts: &MemberFacts| facts.leads() || facts.synced && facts.leader_id.is_some();
    let members = observed.members.values().filter(|member| member.process == Process::Running);
    let members = members.filter(|member| member.facts.as_ref().is_some_and(serves));
    members.map(|member| QuorumTls::of(&member.revision)).collect()
}

fn in_use(ensemble: &ZkEnsemble, observed: &Observed) -> Vec<QuorumTls> {
    let completed = ensemble.status.as_ref().and_then(|status| status.rollout.last_completed.as_deref());
    let completed = completed.map(Revision::recorded);
    let members = observed.members.values().map(|member| &member.revision);
    // A member that is gone has no revision until its successor exists.
    let known = members.chain(&completed).filter(|revision| !revision.as_str().is_empty());
    known.map(QuorumTls::of).collect()
}
