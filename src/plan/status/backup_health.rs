//! Turns the report of the backup agent into `status.backup` and the condition `BackupHealthy`.
//!
//! The agent keeps copying the ensemble's transactions to the *store*, such as an S3 bucket. Each round of that is a *copy*. The
//! *range* is the span of time to which the ensemble can be restored, from the first to the last recoverability point. A *gap*
//! says why the range begins later than the retention policy asks for. A report is `settled` once the agent knows the range.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use zk_crd::{BackupSpec, BackupStatus, Reason};

use super::finding::{Fault, Verdict};
use crate::agent::AgentReport;

/// After so many seconds without a complete copy, the backups are stale. A copy is due every 50 s at the latest.
const STALE_SECONDS: u64 = 300;
/// While the agent's pod is younger than this, members that it cannot reach are no fault. DNS keeps for 30 s that the name of a
/// new member is missing, and the agent tries again within 20 s.
const STARTING_SECONDS: i64 = 60;
/// The range may be this much shorter than the retention window without a gap. The status has whole seconds, and clocks differ a
/// little.
const SLACK_SECONDS: i64 = 60;
/// The gap that the operator finds by itself.
const LOST: &str = "the backup destination no longer has backups that retention would have kept";

/// The status of the backups. It stays `before` until the agent knows what can be restored.
#[must_use]
pub fn status(
    spec: &BackupSpec,
    before: BackupStatus,
    report: Option<&AgentReport>,
    now: Timestamp,
) -> BackupStatus {
    let Some(AgentReport { settled: true, backup: Some(reported), .. }) = report else { return before };
    let mut found = reported.clone();

    // An agent that starts after a loss cannot always know of it. Only the last status does.
    found.gap_from_agent = found.gap.is_some();
    // The range leaves out backups that the agent has yet to verify, so until then a short range proves no loss. A gap that the
    // operator found earlier is dropped then, too.
    if found.gap.is_none() && found.unverified_backups == 0 {
        found.gap = unreported_gap(spec, &before, &found);
    }

    // `gap_time` is when the operator learned of the gap. Each loss has the same text, so a later start marks a new one.
    let is_same_gap =
        found.gap == before.gap && before.first_recoverability_point >= found.first_recoverability_point;
    found.gap_time = if found.gap.is_none() {
        None
    } else if is_same_gap {
        // If the last status has the gap without a time, the start of its range stands in.
        before.gap_time.or(before.first_recoverability_point).or(Some(Time(now)))
    } else {
        Some(Time(now))
    };

    // A new agent does not know at once which requests for a backup and for a drill (`kubectl zk drill`) the last one has
    // carried out.
    found.request = found.request.or(before.request);
    found.drill = found.drill.or(before.drill);
    // The caller has put the place of the backups into `before`.
    found.path = before.path;
    found
}

/// The gap if the last status had a range, and that is now empty or has shrunk by more than retention explains. A gap that the
/// operator found earlier stays until the start of the range moves. The first range after an empty one is no such move.
fn unreported_gap(spec: &BackupSpec, before: &BackupStatus, found: &BackupStatus) -> Option<String> {
    let old_start = &before.first_recoverability_point;
    let new_start = &found.first_recoverability_point;
    // A gap that the agent reported ends with its report. One that the operator found is only in the status, and must stay there.
    let remembered = if before.gap_from_agent { None } else { before.gap.clone() };
    if old_start.is_none() {
        return remembered;
    }

    let is_empty = found.last_zxid.is_none();
    // A stored status without `format` is about backups of format 1. Its range has the times of the agent's
    // clock, so the two starts cannot be compared.
    let has_shrunk =
        before.format.is_some() && new_start > old_start && !retention_explains_start(spec, found);
    if is_empty || has_shrunk {
        return Some(LOST.to_owned());
    }
    if new_start == old_start { remembered } else { None }
}

/// Whether the range still covers the whole window of the retention policy. False without a policy, because nothing expires then.
fn retention_explains_start(spec: &BackupSpec, found: &BackupStatus) -> bool {
    let (Some(window), Some(first), Some(last)) =
        (spec.retention(), &found.first_recoverability_point, &found.last_recoverability_point)
    else {
        return false;
    };
    first.0.as_second() <= last.0.as_second() - window.as_secs().cast_signed() + SLACK_SECONDS
}

/// Whether the backups are healthy or pending, or else their fault. `age` is that of the agent's pod, in seconds.
pub(super) fn verdict(
    report: Result<&AgentReport, &str>,
    age: i64,
    status: &BackupStatus,
) -> Result<Verdict, Fault> {
    let report = match report {
        Ok(report) => report,
        Err(why) => return Ok(Verdict::unknown(Reason::BackupPending, why)),
    };

    // DNS can lack the name of any new member, be it the leader or all of them.
    if let Some(problem) = &report.problem
        && report.is_unreachable == Some(true)
        && age < STARTING_SECONDS
    {
        return Ok(Verdict::unknown(Reason::BackupPending, format!("{problem} yet")));
    }

    if let Some(fault) = fault(report, status) {
        return Err(fault);
    }
    if !report.settled || status.first_recoverability_point.is_none() {
        return Ok(Verdict::unknown(Reason::BackupPending, "the agent writes or verifies a backup"));
    }

    let message = match status.damaged_backups {
        0 => "the newest backup is verified, and grows".to_owned(),
        count => format!("the newest backup is verified, and grows; older backups that are corrupt: {count}"),
    };
    Ok(Verdict::healthy(&message))
}

/// The worst fault in the agent's report.
fn fault(report: &AgentReport, status: &BackupStatus) -> Option<Fault> {
    let nothing_is_restorable = report.settled && status.first_recoverability_point.is_none();

    if let Some(problem) = &report.problem {
        if nothing_is_restorable && status.damaged_backups > 0 {
            return Some(Fault::new(Reason::BackupDamaged, problem));
        }
        return Some(Fault::new(Reason::BackupFailed, format!("the backup fails: {problem}")));
    }

    if report.copy_age_seconds.is_some_and(|age| age > STALE_SECONDS) {
        let advice = "check the backup destination, the members and the log of the agent";
        let message = format!("no copy has had all transactions for more than {STALE_SECONDS} s: {advice}");
        return Some(Fault::new(Reason::BackupStale, message));
    }

    let backup = report.backup.as_ref()?;
    if let Some(error) = &backup.clock_error {
        return Some(Fault::new(Reason::ClockWrong, error));
    }
    // A backup has succeeded, and yet no time can be restored. That happens after the leader's clock was set back, because times
    // that occur twice are restored only by zxid. The gap then says so.
    if let Some(gap) = &backup.gap
        && nothing_is_restorable
        && backup.last_successful_backup.is_some()
    {
        return Some(Fault::new(Reason::ClockWrong, gap));
    }

    let error = backup.retention_error.as_ref()?;
    Some(Fault::new(Reason::RetentionFailed, format!("expired backups stay: {error}")))
}

#[cfg(test)]
mod tests {

    use super::*;

    const DAY: i64 = 86_400;

    fn at(day: i64) -> Option<Time> {
        Timestamp::from_second(day * DAY).ok().map(Time)
    }

    fn range(first: i64, last: i64) -> BackupStatus {
        BackupStatus {
            first_recoverability_point: at(first),
            last_recoverability_point: at(last),
            last_successful_backup: at(last),
            format: Some(2),
            last_zxid: Some("0x1".to_owned()),
            ..BackupStatus::default()
        }
    }

    fn report(backup: BackupStatus) -> AgentReport {
        AgentReport { backup: Some(backup), settled: true, ..AgentReport::default() }
    }

    /// The value and the reason of the condition.
    fn health(report: &AgentReport, age: i64) -> (Option<bool>, Reason) {
        match verdict(Ok(report), age, &report.backup.clone().unwrap_or_default()) {
            Ok(verdict) => (verdict.holds, verdict.reason),
            Err(fault) => (Some(false), fault.reason),
        }
    }

    /// Fault: an agent that started on an emptied store began anew, and nothing reported the loss of all backups.
    #[test]
    fn a_range_that_shrinks_more_than_retention_explains_is_a_gap() {
        let spec = serde_json::from_str(r#"{ "destinationPath": "s3://b", "retentionPolicy": "7d" }"#)
            .expect("a spec");
        let next =
            |before, found, day| status(&spec, before, Some(&report(found)), at(day).expect("a time").0);
        assert_eq!(next(range(10, 20), range(13, 20), 20).gap, None);
        assert_eq!(
            next(BackupStatus { format: None, ..range(10, 20) }, range(15, 20), 20).gap,
            None,
            "an upgrade"
        );
        let lost = next(range(10, 20), range(15, 20), 20);
        assert_eq!((lost.gap.as_deref(), &lost.gap_time), (Some(LOST), &at(20)));
        assert_eq!(next(lost.clone(), range(15, 21), 21).gap_time, at(20), "the gap stays, with its time");
        assert_eq!(next(lost, range(16, 23), 23).gap, None, "retention has passed it");
        let empty = next(range(10, 20), BackupStatus::default(), 20);
        assert_eq!((empty.gap.as_deref(), &empty.first_recoverability_point), (Some(LOST), &None));
        assert_eq!(next(empty, range(20, 20), 20).gap.as_deref(), Some(LOST));
    }

    #[test]
    fn a_gap_of_the_agent_ends_with_its_report_and_any_other_stays() {
        let spec = serde_json::from_str(r#"{ "destinationPath": "s3://b" }"#).expect("a spec");
        let next = |before, found| status(&spec, before, Some(&report(found)), Timestamp::UNIX_EPOCH);
        let with_gap = BackupStatus { gap: Some("any words".to_owned()), gap_time: at(2), ..range(1, 2) };

        let reported = next(range(1, 2), with_gap.clone());
        assert_eq!(next(reported, range(1, 3)).gap, None);

        // A stored status may not say who has found its gap.
        let kept = next(with_gap.clone(), range(1, 3));
        assert_eq!((kept.gap, kept.gap_time), (with_gap.gap, with_gap.gap_time));
    }

    /// Fault: the first backup of a healthy ensemble was reported as failed, because DNS did not have the members' names yet.
    #[test]
    fn a_new_agent_has_a_minute_to_reach_the_leader() {
        for (is_unreachable, at_first) in
            [(Some(true), Reason::BackupPending), (Some(false), Reason::BackupFailed)]
        {
            let report =
                AgentReport { problem: Some("why".to_owned()), is_unreachable, ..AgentReport::default() };
            let reasons = [59, 60].map(|age| health(&report, age).1);
            assert_eq!(reasons, [at_first, Reason::BackupFailed], "{is_unreachable:?}");
        }
    }

    /// Fault: with each new agent, the status said again that finished requests wait.
    #[test]
    fn a_request_stays_done() {
        let spec = serde_json::from_str(r#"{ "destinationPath": "s3://b" }"#).expect("a spec");
        let done = |value: &str| Some(value.to_owned());
        let before = BackupStatus { request: done("first"), drill: done("first"), ..range(1, 2) };
        let found = report(BackupStatus { request: done("second"), ..range(1, 2) });
        let now = status(&spec, before, Some(&found), Timestamp::UNIX_EPOCH);
        assert_eq!((now.request, now.drill), (done("second"), done("first")));
    }

    #[test]
    fn an_old_copy_a_wrong_clock_and_a_failing_retention_each_have_a_reason() {
        let (well, error) = (range(1, 2), Some("why".to_owned()));
        for (report, expected) in [
            (report(well.clone()), (Some(true), Reason::AsExpected)),
            (AgentReport { settled: false, ..report(well.clone()) }, (None, Reason::BackupPending)),
            (
                AgentReport { copy_age_seconds: Some(301), ..report(well.clone()) },
                (Some(false), Reason::BackupStale),
            ),
            (
                report(BackupStatus { clock_error: error.clone(), ..well.clone() }),
                (Some(false), Reason::ClockWrong),
            ),
            (
                report(BackupStatus { retention_error: error.clone(), ..well.clone() }),
                (Some(false), Reason::RetentionFailed),
            ),
            (
                AgentReport { problem: error.clone(), ..report(well.clone()) },
                (Some(false), Reason::BackupFailed),
            ),
            (
                AgentReport {
                    problem: error,
                    ..report(BackupStatus { damaged_backups: 1, ..BackupStatus::default() })
                },
                (Some(false), Reason::BackupDamaged),
            ),
        ] {
            assert_eq!(health(&report, STARTING_SECONDS), expected);
        }
    }
}
