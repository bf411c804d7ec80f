//! One line for each of several ensembles, the troubled ones first. `kubectl zk status` and the status page begin with it.

use std::cmp::Reverse;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use zk_crd::ZkEnsemble;

use super::summary::Severity;
use super::{missed, summary};

/// What the overview says of one ensemble.
#[derive(Debug)]
pub struct Line<'a> {
    /// The resource.
    pub ensemble: &'a ZkEnsemble,
    /// How urgent the state is.
    pub severity: Severity,
    /// The state in a word or two.
    pub state: &'static str,
    /// The worst problem, or else the change in progress.
    pub cause: Option<String>,
}

/// Sorts by severity, then by namespace and name. `pods` may lack the pods of an ensemble, and may have others.
#[must_use]
pub fn lines<'a>(
    ensembles: impl IntoIterator<Item = &'a ZkEnsemble>,
    pods: &[Pod],
    now: Timestamp,
) -> Vec<Line<'a>> {
    let mut lines: Vec<_> = ensembles.into_iter().map(|ensemble| line(ensemble, pods, now)).collect();
    lines.sort_by_key(|&Line { ensemble, severity, .. }| {
        (Reverse(severity), ensemble.metadata.namespace.as_deref(), ensemble.name())
    });
    lines
}

fn line<'a>(ensemble: &'a ZkEnsemble, pods: &[Pod], now: Timestamp) -> Line<'a> {
    // The pods contradict the status, which may still say that all is well.
    if let Some(change) = missed::changes(ensemble, pods, now).into_iter().next() {
        return Line { ensemble, severity: Severity::Bad, state: "unknown", cause: Some(change) };
    }

    let (severity, state) = summary::of(ensemble, now);
    let status = ensemble.status.clone().unwrap_or_default();
    let worst = summary::lines(&status, &ensemble.in_namespace("kubectl"), now).into_iter().next();

    // An ensemble can be ready and yet need a person, for example for a backup that fails.
    let severity = worst.as_ref().map_or(severity, |(of_cause, _)| severity.max(*of_cause));
    Line { ensemble, severity, state, cause: worst.map(|(_, cause)| cause) }
}
