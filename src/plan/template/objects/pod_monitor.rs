//! The PodMonitor, with which the Prometheus operator finds the members' metrics.

use serde_json::{Value, json};

use super::{Blueprint, Kind, labels};

/// This kind belongs to the Prometheus operator and not to Kubernetes.
pub const POD_MONITOR: Kind =
    Kind { group: "monitoring.coreos.com", version: "v1", kind: "PodMonitor", plural: "podmonitors" };

/// Selects members in every state, because the metrics of a member that does not serve matter most.
pub(super) fn body(blueprint: &Blueprint<'_>) -> Option<Value> {
    let metrics = &blueprint.ensemble.spec.metrics;
    metrics.pod_monitor.then(|| {
        json!({
            "metadata": { "labels": metrics.labels },
            "spec": {
                "selector": { "matchLabels": labels::selector(blueprint.ensemble.name(), None) },
                "podMetricsEndpoints": [{
                    "port": "admin",
                    "path": "/metrics",
                    // The dashboard and the alerts identify an ensemble by this label.
                    "relabelings": [{
                        "sourceLabels": ["__meta_kubernetes_pod_label_app_kubernetes_io_instance"],
                        "targetLabel": "ensemble",
                    }],
                }],
                "podTargetLabels": [labels::INSTANCE],
            },
        })
    })
}
