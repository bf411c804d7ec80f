//! Derives the state of a member from its pod. These functions are pure.

use k8s_openapi::api::core::v1::{ContainerState, ContainerStatus, Pod, PodCondition, PodStatus};
use zk_member_api::{LogPosition, TerminationMessage};
use zk_plan::template::objects::{CONTAINER, revision_of_pod};
use zk_plan::{ObservedMember, Process, Revision, ServerStatus, Timestamp};

use crate::exit_codes;

/// Reasons for a waiting container that belong to a normal start.
const ON_ITS_WAY: [&str; 2] = ["ContainerCreating", "PodInitializing"];
/// The reason of a container that the kernel killed for lack of memory.
const OOM_KILLED: &str = "OOMKilled";

/// The member in `pod`, with the server status that it reported.
pub(super) fn observed(pod: &Pod, server_status: Option<ServerStatus>, now: Timestamp) -> ObservedMember {
    ObservedMember {
        uid: pod.metadata.uid.clone().unwrap_or_default(),
        // A pod without a revision was not made from a template of the operator, so it counts as outdated.
        revision: revision_of_pod(pod).unwrap_or_else(|| Revision::recorded("")),
        process: process(pod),
        created_at: pod.metadata.creation_timestamp.as_ref().map_or(now, |time| time.0),
        restarts: endings(pod),
        acked_before: None,
        oom_killed_at: oom_killed_at(pod),
        last_end: last_end(pod),
        unready: unready(pod),
        server_ready: server_ready(pod),
        server_status,
        too_old: None,
        node: None,
    }
}

/// Whether the member was asked to stop, and was killed because it did not stop in time.
#[must_use]
pub fn drain_overran(pod: &Pod) -> bool {
    /// The exit code after SIGKILL.
    const KILLED: i32 = 137;
    let ended = container(pod).and_then(|container| container.state.as_ref()?.terminated.as_ref());
    // A kubelet also reports that code for a container that has never started.
    let started = ended.filter(|end| end.started_at.is_some());
    let killed =
        started.is_some_and(|end| end.exit_code == KILLED && end.reason.as_deref() != Some(OOM_KILLED));
    pod.metadata.deletion_timestamp.is_some() && killed
}

/// What the member had acknowledged, if its server has stopped in order and for good.
pub(super) fn last_acked(pod: &Pod) -> Option<LogPosition> {
    // Only the kubelet gives these reasons, once no container will run again. Without them, as after a deletion by force, the server
    // may have started again since the last status.
    let reason = find(pod, "ContainersReady")?.reason.as_deref();
    if !matches!(reason, Some("PodCompleted" | "PodFailed")) {
        return None;
    }

    let end = container(pod)?.state.as_ref()?.terminated.as_ref().filter(|end| end.exit_code == 0)?;
    serde_json::from_str::<TerminationMessage>(end.message.as_deref()?).ok()?.last_acked
}

/// A member whose pod is gone and whose successor does not exist yet.
pub(super) fn gone(uid: &str, now: Timestamp) -> ObservedMember {
    ObservedMember {
        uid: uid.to_owned(),
        revision: Revision::recorded(""),
        process: Process::Terminating,
        created_at: now,
        restarts: 0,
        acked_before: None,
        oom_killed_at: None,
        last_end: None,
        unready: Some("its pod is gone".to_owned()),
        server_ready: false,
        server_status: None,
        too_old: None,
        node: None,
    }
}

fn process(pod: &Pod) -> Process {
    if pod.metadata.deletion_timestamp.is_some() {
        return Process::Terminating;
    }
    let status = pod.status.as_ref();
    if let Some(status) =
        status.filter(|status| matches!(status.phase.as_deref(), Some("Failed" | "Succeeded")))
    {
        return Process::Failed { detail: ended(status) };
    }
    if let Some(message) = unplaced(pod) {
        return Process::Failed { detail: format!("no node takes it: {message}") };
    }
    match container(pod).and_then(|container| container.state.as_ref()) {
        Some(ContainerState { waiting: Some(waiting), .. }) => {
            let reason = waiting.reason.as_deref().unwrap_or_default();
            if reason.is_empty() || ON_ITS_WAY.contains(&reason) {
                let before = status.and_then(|status| status.init_container_statuses.as_deref());
                let detail = before.and_then(stuck);
                return detail.map_or(Process::Running, |detail| Process::Failed { detail });
            }
            let last = container(pod).and_then(|container| container.last_state.as_ref()).and_then(exit);
            let why = last.or_else(|| waiting.message.clone()).unwrap_or_default();
            let detail =
                match container(pod).filter(|_| matches!(reason, "ErrImagePull" | "ImagePullBackOff")) {
                    // The message repeats the image for each layer of the error, and the two reasons alternate.
                    Some(ContainerStatus { image, .. }) => {
                        format!(
                            "ErrImagePull: cannot pull {image}: {}",
                            why.rsplit("\": ").next().unwrap_or_default()
                        )
                    }
                    None => format!("{reason}: {why}"),
                };
            Process::Failed { detail }
        }
        Some(state) => exit(state).map_or(Process::Running, |detail| Process::Failed { detail }),
        None => Process::Running,
    }
}

/// Why the scheduler finds no node for the pod. None if the pod needs none.
pub(super) fn unplaced(pod: &Pod) -> Option<&str> {
    let (status, message) = condition(pod, "PodScheduled")?;
    // The later sentences are about preemption.
    let first = message.split(". ").next().unwrap_or_default().trim_end_matches('.');
    (status == "False" && pod.metadata.deletion_timestamp.is_none()).then_some(first)
}

/// Since when the pod has had a node that has started none of its containers. A kubelet mounts all volumes before it makes the
/// sandbox.
pub(super) fn without_sandbox_since(pod: &Pod) -> Option<Timestamp> {
    let (status, scheduled) = (pod.status.as_ref()?, find(pod, "PodScheduled")?);
    let has_sandbox = condition(pod, "PodReadyToStartContainers").is_some_and(|(holds, _)| holds == "True");
    let waits = scheduled.status == "True" && status.phase.as_deref() == Some("Pending") && !has_sandbox;
    Some(scheduled.last_transition_time.as_ref().filter(|_| waits)?.0)
}

/// Whether the scheduler names the place of a volume as a cause.
pub(super) fn waits_for_volume(pod: &Pod) -> bool {
    /// The texts of present and of older Kubernetes versions.
    const WORDS: [&str; 2] = ["PersistentVolume's node affinity", "volume node affinity conflict"];
    unplaced(pod).is_some_and(|message| WORDS.iter().any(|words| message.contains(words)))
}

/// Whether the scheduler has passed over a node because it is cordoned, as in a drain.
pub(super) fn waits_beside_cordon(pod: &Pod) -> bool {
    unplaced(pod).is_some_and(|message| message.contains("were unschedulable"))
}

/// Why no Service sends clients to the pod. None if one does. A container that cannot run is named before containers
/// that wait for it.
fn unready(pod: &Pod) -> Option<String> {
    let (status, message) = condition(pod, "Ready").unwrap_or_default();
    if status == "True" {
        return None;
    }
    let lists =
        pod.status.as_ref().map(|status| [&status.init_container_statuses, &status.container_statuses]);
    let stuck = lists.into_iter().flatten().flatten().find_map(|containers| stuck(containers));
    let message = if message.is_empty() { "its pod is not ready" } else { message };
    Some(stuck.unwrap_or_else(|| message.to_owned()))
}

/// Whether the server passes its readiness probe. If a node stops answering, Kubernetes marks only the pod as not ready,
/// and the containers keep their last state. So that state counts only if the kubelet gave the reason.
fn server_ready(pod: &Pod) -> bool {
    let Some(ready) = find(pod, "Ready") else { return false };
    ready.status == "True" || is_of_kubelet(ready) && container(pod).is_some_and(|container| container.ready)
}

/// Whether Kubernetes has marked the pod as not ready in that way.
pub(super) fn is_unreported(pod: &Pod) -> bool {
    find(pod, "Ready").is_some_and(|ready| ready.status == "False" && !is_of_kubelet(ready))
        && find(pod, "ContainersReady").is_some_and(|ready| ready.status == "True")
}

fn is_of_kubelet(unready: &PodCondition) -> bool {
    matches!(unready.reason.as_deref(), Some("ContainersNotReady" | "ReadinessGatesNotReady"))
}

/// Why any pod does not run, if it does not.
pub(super) fn why_not_ready(pod: &Pod) -> Option<String> {
    match process(pod) {
        Process::Failed { detail } => Some(detail),
        _ => unready(pod),
    }
}

/// Why one of these containers cannot run.
fn stuck(containers: &[ContainerStatus]) -> Option<String> {
    containers.iter().filter(|container| !container.ready).find_map(|container| {
        let state = container.state.as_ref()?;
        let waits = state.waiting.as_ref().and_then(|waiting| waiting.reason.clone());
        let waits = waits.filter(|reason| !ON_ITS_WAY.contains(&reason.as_str()));
        Some(format!("container {}: {}", container.name, waits.or_else(|| exit(state))?))
    })
}

/// Why the whole pod ended, for example after an eviction.
fn ended(status: &PodStatus) -> String {
    let texts = [status.reason.as_deref(), status.message.as_deref()];
    let text = texts.into_iter().flatten().collect::<Vec<_>>().join(": ");
    if text.is_empty() { "the pod ended".to_owned() } else { text }
}

/// How the container ended. None if it runs or waits.
fn exit(state: &ContainerState) -> Option<String> {
    let ended = state.terminated.as_ref()?;
    let why = ended.reason.as_deref().filter(|reason| *reason != "Error").map(|reason| format!(", {reason}"));
    let meaning = exit_codes::meaning(ended.exit_code);
    Some(format!("ended with exit code {}{meaning}{}", ended.exit_code, why.unwrap_or_default()))
}

/// How often the process has ended without a request. The kubelet counts restarts, so its count is one too low while
/// the process is down.
fn endings(pod: &Pod) -> u32 {
    let Some(container) = container(pod) else { return 0 };
    let again = u32::try_from(container.restart_count).unwrap_or(0);
    let down = container.state.as_ref().is_some_and(|state| {
        let waits = state.waiting.as_ref().and_then(|waiting| waiting.reason.as_deref());
        state.terminated.is_some() || waits == Some("CrashLoopBackOff")
    });
    again + u32::from(down)
}

/// When and how the server ended before its present run.
fn last_end(pod: &Pod) -> Option<String> {
    let state = container(pod)?.last_state.as_ref()?;
    let time = state.terminated.as_ref()?.finished_at.as_ref()?.0;
    Some(format!("{} at {time:.0}", exit(state)?))
}

/// When the server was killed for lack of memory. Kubernetes keeps the last end while the container runs again.
fn oom_killed_at(pod: &Pod) -> Option<Timestamp> {
    let container = container(pod)?;
    let mut ends =
        [&container.state, &container.last_state].into_iter().flatten().flat_map(|state| &state.terminated);
    let kill = ends.find(|end| end.reason.as_deref() == Some(OOM_KILLED))?;
    Some(kill.finished_at.as_ref()?.0)
}

fn container(pod: &Pod) -> Option<&ContainerStatus> {
    pod.status.as_ref()?.container_statuses.as_ref()?.iter().find(|container| container.name == CONTAINER)
}

/// Status and message of a condition.
fn condition<'a>(pod: &'a Pod, wanted: &str) -> Option<(&'a str, &'a str)> {
    find(pod, wanted).map(|found| (found.status.as_str(), found.message.as_deref().unwrap_or_default()))
}

fn find<'a>(pod: &'a Pod, wanted: &str) -> Option<&'a PodCondition> {
    pod.status.as_ref()?.conditions.as_ref()?.iter().find(|condition| condition.type_ == wanted)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn pod(metadata: Value, status: Value) -> Pod {
        let mut pod = json!({ "metadata": { "uid": "u", "annotations": { "zkensemble.dev/revision": "r1" } }, "status": status });
        if let (Some(to), Value::Object(from)) = (pod["metadata"].as_object_mut(), metadata) {
            to.extend(from);
        }
        serde_json::from_value(pod).expect("a pod")
    }

    fn with_state(state: Value, restarts: i32) -> ObservedMember {
        let container = json!({
            "name": "zookeeper", "image": "i", "imageID": "", "ready": false, "restartCount": restarts, "state": state,
            "lastState": { "terminated": { "exitCode": 3, "reason": "Error" } },
        });
        observed(&pod(json!({}), json!({ "containerStatuses": [container] })), None, Timestamp::UNIX_EPOCH)
    }

    fn detail(member: &ObservedMember) -> &str {
        match &member.process {
            Process::Failed { detail } => detail,
            Process::Running => "running",
            Process::Terminating => "terminating",
            Process::Lost { node } | Process::Stranded { needs: node } => node,
        }
    }

    #[test]
    fn a_container_that_is_on_its_way_is_no_failure_and_one_that_cannot_run_is() {
        let waiting =
            |reason: &str| with_state(json!({ "waiting": { "reason": reason, "message": "m" } }), 0);
        assert_eq!(detail(&waiting("ContainerCreating")), "running");
        assert_eq!(
            detail(&waiting("CrashLoopBackOff")),
            "CrashLoopBackOff: ended with exit code 3 (the data on disk cannot be used)"
        );
        assert_eq!(detail(&with_state(json!({ "running": {} }), 0)), "running");
        assert_eq!(waiting("ImagePullBackOff").restarts, 0, "it never ran");
    }

    /// The planner leaves a member whose process ended once to the kubelet, so the first end must count.
    #[test]
    fn ends_are_counted_as_they_happen_and_not_when_the_next_start_does() {
        let ended = json!({ "terminated": { "exitCode": 137, "reason": "OOMKilled" } });
        assert_eq!(detail(&with_state(ended.clone(), 0)), "ended with exit code 137, OOMKilled");
        assert_eq!(with_state(ended, 0).restarts, 1);
        let waits = json!({ "waiting": { "reason": "CrashLoopBackOff" } });
        assert_eq!((with_state(waits, 1).restarts, with_state(json!({ "running": {} }), 2).restarts), (2, 2));
    }

    /// Fault: a kill for lack of memory was forgotten as soon as the container ran again.
    #[test]
    fn a_kill_for_memory_is_known_before_and_after_the_next_start() {
        const TIME: &str = "2026-01-01T00:00:00Z";
        let end = |reason| json!({ "terminated": { "exitCode": 137, "reason": reason, "finishedAt": TIME } });
        let killed_at = |state: Value, last: Value| {
            let container = json!({
                "name": CONTAINER, "image": "i", "imageID": "", "ready": true, "restartCount": 1, "state": state, "lastState": last,
            });
            oom_killed_at(&pod(json!({}), json!({ "containerStatuses": [container] })))
        };
        assert_eq!(killed_at(end(OOM_KILLED), json!({})), TIME.parse().ok());
        assert_eq!(killed_at(json!({ "running": {} }), end(OOM_KILLED)), TIME.parse().ok());
        assert_eq!(killed_at(json!({ "running": {} }), end("Error")), None);
    }

    /// Until the server runs, the containers that start before it show what is wrong. A container that runs beside the
    /// server may fail without affecting it.
    #[test]
    fn a_container_that_the_server_waits_for_is_a_failure_if_it_cannot_run() {
        let observed = |first: Value, server: Value| {
            let container = |name, state: Value| {
                let ready = state["terminated"]["exitCode"] == 0;
                json!({ "name": name, "image": "i", "imageID": "", "ready": ready, "restartCount": 0, "state": state })
            };
            let status = json!({
                "initContainerStatuses": [container("first", first)],
                "containerStatuses": [container(CONTAINER, server)],
            });
            observed(&pod(json!({}), status), None, Timestamp::UNIX_EPOCH)
        };
        let waits = json!({ "waiting": { "reason": "PodInitializing" } });
        let fails = json!({ "waiting": { "reason": "CrashLoopBackOff" } });
        let (runs, done) = (json!({ "running": {} }), json!({ "terminated": { "exitCode": 0 } }));
        let failed = observed(fails.clone(), waits.clone());
        assert_eq!(detail(&failed), "container first: CrashLoopBackOff");
        assert_eq!(failed.unready.as_deref(), Some("container first: CrashLoopBackOff"));
        for (first, server) in [(&fails, &runs), (&runs, &waits), (&done, &waits)] {
            assert_eq!(detail(&observed(first.clone(), server.clone())), "running", "{first} {server}");
        }
    }

    #[test]
    fn a_server_is_ready_beside_a_sidecar_that_is_not_but_not_on_a_lost_node() {
        for (status, reason, container_ready, expected) in [
            ("True", None, true, true),
            ("False", Some("ContainersNotReady"), true, true),
            ("False", Some("ReadinessGatesNotReady"), true, true),
            ("False", Some("ContainersNotReady"), false, false),
            // The node does not answer.
            ("False", None, true, false),
        ] {
            let container = |name, ready| json!({ "name": name, "image": "i", "imageID": "", "ready": ready, "restartCount": 0 });
            let state = json!({
                "conditions": [{ "type": "Ready", "status": status, "reason": reason }],
                "containerStatuses": [container("sidecar", !container_ready), container(CONTAINER, container_ready)],
            });
            assert_eq!(
                server_ready(&pod(json!({}), state)),
                expected,
                "{status} {reason:?} {container_ready}"
            );
        }
    }

    /// Fault: a terminating pod still counted as running.
    #[test]
    fn a_deleted_pod_is_terminating_whatever_else_it_says() {
        let status = json!({ "phase": "Running", "conditions": [{ "type": "Ready", "status": "True" }] });
        let member = observed(
            &pod(json!({ "deletionTimestamp": "2026-01-01T00:00:00Z" }), status),
            None,
            Timestamp::UNIX_EPOCH,
        );
        assert_eq!(member.process, Process::Terminating);
    }

    #[test]
    fn only_a_member_that_was_told_to_stop_can_overrun() {
        let ended = |code: i32, reason: &str| {
            json!({ "containerStatuses": [{
                "name": CONTAINER, "image": "", "imageID": "", "ready": false, "restartCount": 0,
                "state": { "terminated": { "exitCode": code, "reason": reason, "startedAt": (reason != "ContainerStatusUnknown").then_some("2026-01-01T00:00:00Z") } },
            }]})
        };
        let stopped = json!({ "deletionTimestamp": "2026-01-01T00:00:00Z" });
        assert!(drain_overran(&pod(stopped.clone(), ended(137, "Error"))));
        assert!(!drain_overran(&pod(stopped.clone(), ended(137, "ContainerStatusUnknown"))));
        assert!(!drain_overran(&pod(stopped.clone(), ended(0, "Completed"))));
        assert!(!drain_overran(&pod(stopped, ended(137, "OOMKilled"))));
        assert!(!drain_overran(&pod(json!({}), ended(137, "Error"))));
    }

    #[test]
    fn a_pod_without_a_node_and_an_evicted_one_say_why() {
        let unplaced = json!({ "phase": "Pending", "conditions": [
            { "type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/3 nodes." }
        ]});
        let observation = |status| observed(&pod(json!({}), status), None, Timestamp::UNIX_EPOCH);
        assert_eq!(detail(&observation(unplaced)), "no node takes it: 0/3 nodes");
        let evicted = json!({ "phase": "Failed", "reason": "Evicted", "message": "low on disk" });
        assert_eq!(detail(&observation(evicted)), "Evicted: low on disk");
    }
}
