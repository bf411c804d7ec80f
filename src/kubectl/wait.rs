//! `--wait`: shows the progress of a request, and ends with its result.

use std::time::Duration;

use anyhow::bail;
use tokio::time::{Instant, sleep};
use zk_crd::{ConditionType, Phase, RESTARTED_AT, RequestState, ZkEnsemble, ZkEnsembleStatus};
use zk_text::Plain;

use super::cluster::Cluster;
use super::edits::AnnotationEdit;

const NOT_ACCEPTED: &str =
    "the operator has not accepted the request yet: if this stays, check that it runs, and check your clock";

/// Where a request stands.
#[derive(Debug, PartialEq, Eq)]
enum Progress {
    Open(String),
    Done,
    Failed(String),
}

/// Returns the resource when the operator has carried out `edit`. `asked` is the resource right after that edit.
///
/// # Errors
/// The request has failed, or has not ended after `seconds`.
pub(super) async fn until_ended(
    cluster: &Cluster,
    asked: &ZkEnsemble,
    edit: &AnnotationEdit,
    seconds: u32,
) -> anyhow::Result<ZkEnsemble> {
    let (deadline, name) = (Instant::now() + Duration::from_secs(seconds.into()), asked.name());
    // The operator needs a moment, which is no news.
    let mut last_line = NOT_ACCEPTED.to_owned();
    loop {
        let line = match cluster.get(name).await {
            Ok(ensemble) => match progress(asked, &ensemble, edit) {
                Progress::Done => return Ok(ensemble),
                Progress::Failed(why) => bail!("{}", Plain(&why)),
                Progress::Open(line) => line,
            },
            // The API server may be away for a moment.
            Err(error) if error.is::<kube::Error>() => format!("{error:#}"),
            Err(error) => return Err(error),
        };

        if line != last_line {
            eprintln!("{}", Plain(&line));
            last_line = line;
        }
        if Instant::now() >= deadline {
            bail!("the request has not ended after {seconds} s, and it stays: {}", Plain(&last_line));
        }
        sleep(Duration::from_millis(500)).await;
    }
}

fn progress(asked: &ZkEnsemble, ensemble: &ZkEnsemble, edit: &AnnotationEdit) -> Progress {
    let Some(value) = edit.value.as_deref() else { return Progress::Done };
    let status = ensemble.status.clone().unwrap_or_default();
    if edit.annotation == RESTARTED_AT {
        return of_restart(asked, &status, value);
    }

    let row = status.requests.iter().find(|row| row.name.is_in(edit.annotation) && row.value == value);
    match row.map(|row| (row.state, row.message.clone())) {
        Some((RequestState::Done, _)) => Progress::Done,
        Some((RequestState::Refused, why)) => {
            Progress::Failed(format!("the operator refused the request: {why}"))
        }
        _ if ensemble.annotation(edit.annotation) != Some(value) => {
            Progress::Failed("the request was withdrawn or replaced".to_owned())
        }
        Some((_, line)) => Progress::Open(line),
        None => Progress::Open(NOT_ACCEPTED.to_owned()),
    }
}

/// The last request to restart that the operator has acted on.
fn last_restart(status: &ZkEnsembleStatus) -> Option<&str> {
    status.last_requests.get(RESTARTED_AT).map(String::as_str)
}

fn of_restart(asked: &ZkEnsemble, status: &ZkEnsembleStatus, value: &str) -> Progress {
    let rollout = &status.rollout;
    // A later request includes this one.
    let is_accepted = last_restart(status) == Some(value)
        || last_restart(status) != asked.status.as_ref().and_then(last_restart);
    let why =
        status.condition(ConditionType::Progressing).map(|found| found.message.as_str()).unwrap_or_default();
    if !is_accepted {
        Progress::Open(NOT_ACCEPTED.to_owned())
    } else if rollout.phase == Phase::Complete {
        Progress::Done
    } else if rollout.phase == Phase::Stalled {
        Progress::Failed(format!("the rollout has stalled: {why}"))
    } else {
        Progress::Open(format!("{} restarted: {why}", rollout.updated))
    }
}

#[cfg(test)]
mod tests {
    use zk_crd::LEAD;

    use super::*;

    fn ensemble(annotation: &str, status: &str) -> ZkEnsemble {
        let text = format!(
            "{{ metadata: {{ annotations: {{ {annotation}: B }} }}, spec: {{}}, status: {{ {status} }} }}"
        );
        zk_crd::strict::sample(&text).expect("an ensemble")
    }

    fn outcome(annotation: &'static str, value: &str, status: &str) -> &'static str {
        let edit = AnnotationEdit { annotation, value: Some(value.to_owned()), told: String::new() };
        match progress(
            &ensemble(
                annotation,
                &format!("lastRequests: {{ {RESTARTED_AT}: Z }}, rollout: {{ revision: old }}"),
            ),
            &ensemble(annotation, status),
            &edit,
        ) {
            Progress::Open(_) => "open",
            Progress::Done => "done",
            Progress::Failed(_) => "failed",
        }
    }

    #[test]
    fn only_the_row_of_this_request_ends_the_wait() {
        for (value, row, expected) in [
            ("B", "name: lead, value: A, state: Done", "open"),
            ("B", "name: move, value: B, state: Done", "open"),
            ("B", "name: lead, value: B, state: UnderWay", "open"),
            ("B", "name: lead, value: B, state: Done", "done"),
            ("B", "name: lead, value: B, state: Refused", "failed"),
            ("A", "name: lead, value: A, state: Waiting", "failed"),
        ] {
            assert_eq!(outcome(LEAD, value, &format!("requests: [{{ {row} }}]")), expected, "{row}");
        }
    }

    #[test]
    fn a_restart_ends_with_its_own_rollout() {
        let accepted = |value| format!("lastRequests: {{ {RESTARTED_AT}: {value} }},");
        for (before, rollout, expected) in [
            (accepted("Z"), "phase: Complete, revision: new", "open"),
            (accepted("B"), "phase: Waiting, revision: new", "open"),
            (accepted("B"), "phase: Complete, revision: new", "done"),
            (accepted("B"), "phase: Stalled, revision: new", "failed"),
        ] {
            assert_eq!(
                outcome(RESTARTED_AT, "B", &format!("{before} rollout: {{ {rollout} }}")),
                expected,
                "{before} {rollout}"
            );
        }
    }
}
