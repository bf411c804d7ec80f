//! Finds failures that a status has missed. The operator can fail together with members, as when a zone is down.

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use zk_crd::{MemberStatus, ZkEnsemble};

use super::wording::age;

/// Seconds within which an operator that runs reports a pod that is not ready.
const GRACE_SECONDS: i64 = 15;

/// One line for each member that has joined by the status, and whose pod has failed since the operator wrote that.
pub(super) fn failures(ensemble: &ZkEnsemble, pods: &[Pod], now: Timestamp) -> Vec<String> {
    let Some(status) = &ensemble.status else { return Vec::new() };
    let line = |member: &MemberStatus| {
        let pod = pods.iter().find(|pod| {
            pod.metadata.name.as_ref() == Some(&member.name)
                && pod.metadata.namespace == ensemble.metadata.namespace
        })?;
        let since = unready_since(pod)?;
        let is_missed =
            since > status.renewed_at.as_ref()?.0 && now.duration_since(since).as_secs() >= GRACE_SECONDS;
        is_missed.then(|| format!("{} is not ready ({}).", member.name, age(since, now)))
    };
    status.members.iter().filter(|member| member.joined).filter_map(line).collect()
}

fn unready_since(pod: &Pod) -> Option<Timestamp> {
    let mut conditions = pod.status.iter().flat_map(|status| &status.conditions).flatten();
    let time = match conditions.find(|condition| condition.type_ == "Ready") {
        Some(ready) if ready.status == "True" => return None,
        Some(ready) => &ready.last_transition_time,
        // A pod without a node has no such condition.
        None => &pod.metadata.creation_timestamp,
    };
    time.as_ref().map(|time| time.0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The status is of second 10, and the present is second 40.
    fn lines(joined: bool, namespace: &str, ready: Option<&str>, second: u8) -> Vec<String> {
        let at = |second: u8| format!("2026-01-01T00:00:{second:02}Z");
        let status = json!({ "renewedAt": at(10), "members": [{ "name": "zoo-0", "joined": joined }] });
        let zoo = json!({ "metadata": { "namespace": "prod" }, "spec": {}, "status": status });
        let condition = ready
            .map(|ready| json!([{ "type": "Ready", "status": ready, "lastTransitionTime": at(second) }]));
        let created = at(if ready.is_some() { 0 } else { second });
        let metadata = json!({ "name": "zoo-0", "namespace": namespace, "creationTimestamp": created });
        let pod = json!({ "metadata": metadata, "status": { "conditions": condition } });
        failures(
            &serde_json::from_value(zoo).expect("an ensemble"),
            &[serde_json::from_value(pod).expect("a pod")],
            at(40).parse().expect("a time"),
        )
    }

    #[test]
    fn a_pod_that_failed_after_the_status_is_named() {
        assert_eq!(lines(true, "prod", Some("False"), 11), ["zoo-0 is not ready (29 s)."]);
        assert_eq!(lines(true, "prod", None, 25), ["zoo-0 is not ready (15 s)."]);
    }

    #[test]
    fn an_operator_that_runs_is_not_doubted() {
        assert!(lines(true, "prod", Some("True"), 11).is_empty());
        assert!(lines(true, "prod", Some("False"), 10).is_empty(), "it has seen the failure");
        assert!(lines(true, "prod", Some("False"), 26).is_empty(), "it has had no time");
        assert!(lines(false, "prod", None, 11).is_empty(), "another pod that does not run is no news");
        assert!(lines(true, "test", Some("False"), 11).is_empty());
    }
}
