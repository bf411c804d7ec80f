//! Stops pods through the eviction API, as `kubectl drain` does.
//!
//! The API server refuses an eviction that the disruption budget does not allow. So a rollout and the drain of a node do not
//! take two members at once. Each request names the pod's UID, so it never hits a newer pod with the same name.
//!
//! There are two exceptions, in which no budget is asked. [`evict`] deletes the pod if two budgets select it, and a caller may
//! use [`delete`] where the budget would block the very restart that brings a failed member back.

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::Eviction;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{DeleteOptions, ObjectMeta, Preconditions};
use kube::api::{Api, DeleteParams, PostParams};
use kube::core::Status;

use super::apply::delete_only;

/// The cause in the API server's answer if a disruption budget refuses the eviction.
const BUDGET_CAUSE: &str = "DisruptionBudget";

/// The result of stopping a pod.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum StopOutcome {
    /// The API server has accepted the request.
    Stopping,
    /// The pod is gone, or another pod has its name.
    Gone,
    /// A disruption budget does not allow it yet. The text says which one.
    Refused(String),
}

/// Stops the pod `name` with this UID, with a grace period of `grace` seconds.
///
/// # Errors
/// The API server refused for a reason other than a budget, such as an admission policy or a missing permission. That is no
/// [`StopOutcome::Refused`], because a caller may overrule only a budget.
pub(super) async fn evict(
    pods: &Api<Pod>,
    name: &str,
    uid: &str,
    grace: u32,
) -> Result<StopOutcome, kube::Error> {
    // `Api::evict` sends the options in a field that the API server does not know, so they have no effect.
    let eviction = Eviction {
        metadata: ObjectMeta { name: Some(name.to_owned()), ..ObjectMeta::default() },
        delete_options: Some(DeleteOptions {
            grace_period_seconds: Some(grace.into()),
            preconditions: Some(Preconditions { uid: Some(uid.to_owned()), resource_version: None }),
            ..DeleteOptions::default()
        }),
    };
    let answer: Result<Status, _> =
        pods.create_subresource("eviction", name, &PostParams::default(), &eviction).await;
    let status = match answer {
        Ok(_) => return Ok(StopOutcome::Stopping),
        Err(kube::Error::Api(status)) => status,
        Err(error) => return Err(error),
    };

    // A conflict means that the pod with this name has another UID.
    if status.is_not_found() || status.is_conflict() {
        return Ok(StopOutcome::Gone);
    }

    // To wait would not help here, and would stop the rollout for good.
    if has_two_budgets(&status) {
        return delete(pods, name, uid, grace).await;
    }

    match budget_refusal(&status) {
        Some(why) => Ok(StopOutcome::Refused(why)),
        None => Err(kube::Error::Api(status)),
    }
}

/// Stops the pod without regard to its disruption budget.
///
/// # Errors
/// The API server refused.
pub(super) async fn delete(
    pods: &Api<Pod>,
    name: &str,
    uid: &str,
    grace: u32,
) -> Result<StopOutcome, kube::Error> {
    let deleted = delete_only(pods, name, Some(uid), DeleteParams::default().grace_period(grace)).await?;
    Ok(if deleted { StopOutcome::Stopping } else { StopOutcome::Gone })
}

/// Whether a second budget selects the pod, so that no eviction can succeed.
fn has_two_budgets(status: &Status) -> bool {
    status.code == 500 && status.message.contains("more than one PodDisruptionBudget")
}

/// Returns the message of the disruption budget that has refused. None for another refusal.
fn budget_refusal(status: &Status) -> Option<String> {
    if status.code != 429 {
        return None;
    }

    // The API server uses the same code when it is overloaded. Only the cause tells the two apart.
    let cause = status.details.as_ref()?.causes.iter().find(|cause| cause.reason == BUDGET_CAUSE)?;
    Some(if cause.message.is_empty() { status.message.clone() } else { cause.message.clone() })
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;
    use axum::routing::post;
    use axum::{Json, Router};
    use serde_json::json;

    use super::super::api_message;
    use super::*;

    fn status(text: &str) -> Status {
        serde_json::from_str(text).expect("a status")
    }

    #[test]
    fn a_budget_holds_a_pod_up_and_an_overloaded_server_is_an_error() {
        // The answer of Kubernetes 1.36.
        let refused = status(
            r#"{"kind":"Status","status":"Failure","message":"Cannot evict pod as it would violate the pod's disruption budget.",
            "reason":"TooManyRequests","details":{"causes":[{"reason":"DisruptionBudget",
            "message":"The disruption budget zoo needs 2 healthy pods and has 2 currently"}]},"code":429}"#,
        );
        let why = "The disruption budget zoo needs 2 healthy pods and has 2 currently";
        assert_eq!(budget_refusal(&refused).as_deref(), Some(why));
        let overloaded = status(
            r#"{"status":"Failure","reason":"TooManyRequests","details":{"retryAfterSeconds":1},"code":429}"#,
        );
        assert_eq!(budget_refusal(&overloaded), None);
        assert!(!has_two_budgets(&refused) && !has_two_budgets(&overloaded));
    }

    /// Fault: a policy that denied evictions, as in a change freeze, made the operator delete the pod past its budget.
    #[tokio::test]
    async fn a_denied_eviction_is_an_error_with_the_denial_and_no_deletion() {
        let denial =
            json!({ "status": "Failure", "reason": "Forbidden", "code": 403, "message": "a change freeze" });
        let api = Router::new()
            .route(
                "/api/v1/namespaces/n/pods/zoo-0/eviction",
                post(async move || (StatusCode::FORBIDDEN, Json(denial))),
            )
            .fallback(async || Json(json!({ "apiVersion": "v1", "kind": "Pod" })));
        let pods = Api::namespaced(kube::Client::new(api, "n"), "n");

        let outcome = evict(&pods, "zoo-0", "uid", 1).await;

        assert_eq!(outcome.map_err(|error| api_message(&error)), Err("a change freeze".to_owned()));
    }

    #[test]
    fn a_second_budget_stops_no_rollout() {
        let message = "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.";
        assert!(has_two_budgets(&status(&format!(
            r#"{{"status":"Failure","message":"{message}","code":500}}"#
        ))));
        assert!(!has_two_budgets(&status(
            r#"{"status":"Failure","message":"etcdserver: request timed out","code":500}"#
        )));
    }
}
