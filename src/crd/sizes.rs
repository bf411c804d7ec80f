//! The arguments of `kubectl zk resize`. The status names them, and the plugin applies them.

use std::fmt;

use serde_json::{Value, json};

use crate::{ZkEnsembleSpec, thousandths};

/// New sizes for an ensemble. None keeps a size.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sizes {
    pub memory: Option<String>,
    pub storage: Option<String>,
    pub log_storage: Option<String>,
    pub replicas: Option<u8>,
}

impl Sizes {
    /// A merge patch for the resource. It also changes the fields that depend on a size.
    #[must_use]
    pub fn patch(&self, old: &ZkEnsembleSpec) -> Value {
        let mut spec = json!({});
        if let Some(memory) = &self.memory {
            spec["resources"]["limits"]["memory"] = json!(memory);
            let resources = old.resources.clone().unwrap_or_default();
            let [request, limit] =
                [resources.requests, resources.limits].map(|all| thousandths(&all?.get("memory")?.0));
            // With a request that equals its limit, a pod is the last that a full node evicts.
            if request.is_some() && (request == limit || request > thousandths(memory)) {
                spec["resources"]["requests"]["memory"] = json!(memory);
            }
        }
        if let Some(size) = &self.storage {
            spec["storage"]["size"] = json!(size);
            if old.storage.auto_expand.as_ref().is_some_and(|auto| thousandths(&auto.max) < thousandths(size))
            {
                spec["storage"]["autoExpand"]["max"] = json!(size);
            }
        }
        if let Some(size) = &self.log_storage {
            spec["storage"]["log"]["size"] = json!(size);
        }
        if let Some(replicas) = self.replicas {
            spec["replicas"] = json!(replicas);
        }
        json!({ "spec": spec })
    }
}

/// Each flag follows a space.
impl fmt::Display for Sizes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let replicas = self.replicas.map(|count| count.to_string());
        let flags = [
            ("memory", &self.memory),
            ("storage", &self.storage),
            ("log-storage", &self.log_storage),
            ("replicas", &replicas),
        ];
        flags
            .iter()
            .try_for_each(|(flag, value)| value.iter().try_for_each(|value| write!(f, " --{flag} {value}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_request_follows_the_limit_if_it_was_equal_or_would_be_higher() {
        for (request, new, follows) in
            [("2048Mi", "4Gi", true), ("1Gi", "4Gi", false), ("1Gi", "512Mi", true)]
        {
            let old = format!(
                "{{ resources: {{ requests: {{ memory: {request} }}, limits: {{ memory: 2Gi }} }} }}"
            );
            let sizes = Sizes { memory: Some(new.to_owned()), ..Sizes::default() };
            let patch = sizes.patch(&crate::strict::sample(&old).expect("a spec"));
            assert_eq!(patch["spec"]["resources"]["requests"]["memory"].as_str(), follows.then_some(new));
        }
    }
}
