//! Passes what a member had acknowledged from its stopped pod to its next one, where it becomes the bound of the member's vote.
//!
//! That is safe only if no pod of the member has run in between, because such a pod may have acknowledged more. An unbroken watch
//! proves it. Each replica of the operator has such a watch, also without the lease: the holder may fail with the leader's node.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, ResourceExt as _};
use parking_lot::Mutex;
use zk_member_api::LogPosition;

use super::cache::own_objects;
use super::pods::last_acked;

/// How long a stop is kept for a next pod. A StatefulSet creates that within seconds, unless the member was removed.
const AWAITS_NEXT_POD: Duration = Duration::from_secs(600);

/// The last stop of each pod in one scope, by namespace and name.
#[derive(Debug, Default)]
pub struct StoppedPods(Mutex<HashMap<(String, String), Stop>>);

#[derive(Debug)]
struct Stop {
    last_acked: LogPosition,
    at: Instant,
    /// The UID of the next pod with that name, once it exists.
    next_pod: Option<String>,
}

fn key(pod: &Pod) -> (String, String) {
    (pod.namespace().unwrap_or_default(), pod.name_any())
}

impl StoppedPods {
    /// Follows the pods for as long as the process runs.
    pub async fn watch(self: Arc<Self>, pods: Api<Pod>) {
        let mut events = watcher(pods, own_objects()).default_backoff().boxed();
        while let Some(event) = events.next().await {
            // After an error, the watch goes on where it was, or begins with `Init`. The cache's watch of pods logs such errors.
            if let Ok(event) = event {
                self.record(&event, Instant::now());
            }
        }
    }

    /// What the member had acknowledged before `pod` was created.
    pub(super) fn acked_before(&self, pod: &Pod) -> Option<LogPosition> {
        let stops = self.0.lock();
        let stop = stops.get(&key(pod))?;
        let is_next_pod = stop.next_pod.is_some() && stop.next_pod == pod.metadata.uid;
        is_next_pod.then_some(stop.last_acked)
    }

    fn record(&self, event: &watcher::Event<Pod>, now: Instant) {
        let mut stops = self.0.lock();
        stops.retain(|_, stop| stop.next_pod.is_some() || now.duration_since(stop.at) < AWAITS_NEXT_POD);

        match event {
            // The watch has a gap, in which a pod may have come and gone.
            watcher::Event::Init => stops.clear(),
            watcher::Event::InitApply(_) | watcher::Event::InitDone => {}

            watcher::Event::Apply(pod) => {
                if let Some(stop) = stops.get_mut(&key(pod)).filter(|stop| stop.next_pod.is_none()) {
                    stop.next_pod = pod.uid();
                }
            }

            watcher::Event::Delete(pod) => {
                // A pod without a node has never run, so the stop before it still counts.
                let earlier = stops.remove(&key(pod)).map(|stop| stop.last_acked);
                let had_node = pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some());
                if let Some(last_acked) = if had_node { last_acked(pod) } else { earlier } {
                    stops.insert(key(pod), Stop { last_acked, at: now, next_pod: None });
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use kube::runtime::watcher::Event::{Apply, Delete, Init, InitApply};
    use serde_json::json;
    use zk_member_api::{TerminationMessage, Zxid};
    use zk_plan::template::objects::CONTAINER;

    use super::*;

    const ACKED: LogPosition = LogPosition { epoch: 1, zxid: Zxid(0x1_0000_0006) };

    fn pending(uid: &str) -> Pod {
        let metadata = json!({ "namespace": "a", "name": "zoo-0", "uid": uid });
        serde_json::from_value(json!({ "metadata": metadata })).expect("a pod")
    }

    fn ended(uid: &str, reason: &str, exit_code: i32) -> Pod {
        let message = serde_json::to_string(&TerminationMessage { last_acked: Some(ACKED) }).expect("JSON");
        let state = json!({ "terminated": { "exitCode": exit_code, "message": message } });
        let status = json!({
            "conditions": [{ "type": "ContainersReady", "status": "False", "reason": reason }],
            "containerStatuses": [{ "name": CONTAINER, "state": state }],
        });
        let spec = json!({ "nodeName": "node-1", "containers": [] });
        let pod = json!({ "metadata": pending(uid).metadata, "spec": spec, "status": status });
        serde_json::from_value(pod).expect("a pod")
    }

    fn stopped(uid: &str) -> watcher::Event<Pod> {
        Delete(ended(uid, "PodCompleted", 0))
    }

    fn acked_before_new_pod(events: &[watcher::Event<Pod>]) -> Option<LogPosition> {
        let pods = StoppedPods::default();
        for event in events {
            pods.record(event, Instant::now());
        }
        pods.acked_before(&pending("new"))
    }

    #[test]
    fn a_stop_counts_for_the_next_pod_that_can_run() {
        let new = || Apply(pending("new"));
        assert_eq!(acked_before_new_pod(&[stopped("old"), new(), new()]), Some(ACKED));

        let (unplaced, withdrawn) = (Apply(pending("between")), Delete(pending("between")));
        assert_eq!(acked_before_new_pod(&[stopped("old"), unplaced, withdrawn, new()]), Some(ACKED));
    }

    #[test]
    fn a_stop_does_not_count_if_the_member_may_have_run_since() {
        let (new, between) = (|| Apply(pending("new")), || Apply(pending("between")));
        let stories = [
            ("the watch has not shown the pod yet", vec![stopped("old")]),
            ("the watch lags by one pod", vec![stopped("old"), between()]),
            ("the watch had a gap", vec![stopped("old"), Init, InitApply(pending("new")), new()]),
            (
                "a pod was killed",
                vec![stopped("old"), between(), Delete(ended("between", "PodFailed", 137)), new()],
            ),
            ("the pod was deleted by force", vec![Delete(ended("old", "ContainersNotReady", 0)), new()]),
        ];
        for (story, events) in stories {
            assert_eq!(acked_before_new_pod(&events), None, "{story}");
        }
    }

    #[test]
    fn the_stop_of_a_removed_member_is_forgotten() {
        let (pods, now) = (StoppedPods::default(), Instant::now());
        pods.record(&stopped("old"), now);
        pods.record(&Apply(Pod::default()), now + AWAITS_NEXT_POD);
        assert!(pods.0.lock().is_empty());
    }
}
