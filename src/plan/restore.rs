//! What it takes to create an ensemble again: its [`Origin`], which its backups record, and the resources for a restore or a clone.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use zk_crd::{
    BootstrapSpec, NetworkPolicyMode, NetworkPolicyStatus, RecoverySpec, ServiceSpec, ZkEnsemble,
    ZkEnsembleSpec,
};
use zk_text::redact::{self, LEFT_OUT};

use crate::redaction::{SUPER_DIGEST, hide_fields};
use crate::template::access::{Access, AccessLimit, Policies};

/// Whose backups these are, and how that ensemble was set up.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Origin {
    pub namespace: String,
    pub name: String,
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    pub spec: ZkEnsembleSpec,
}

/// The mode that gives a new resource the NetworkPolicy that this one has by its history. None if its spec already does.
fn present_mode(ensemble: &ZkEnsemble, memory: NetworkPolicyStatus) -> Option<NetworkPolicyMode> {
    // The operator has left the members to a user's policy if it has written none.
    let policies = Policies { has_own: memory.written, rival: (!memory.written).then(String::new) };
    let access = Access::decide(ensemble, memory, &policies);
    match access.limit {
        AccessLimit::QuorumOnly => Some(NetworkPolicyMode::QuorumOnly),
        AccessLimit::Strict(None) if memory.open_by_default => Some(NetworkPolicyMode::QuorumOnly),
        AccessLimit::Strict(_) if !access.is_requested => Some(NetworkPolicyMode::Strict),
        AccessLimit::Strict(_) | AccessLimit::Disabled | AccessLimit::LeftTo(_) => None,
    }
}

/// Adds the path of each field below `value` that is left out.
fn find_left_out(path: &str, value: &Value, found: &mut Vec<String>) {
    match value {
        Value::Object(fields) => {
            fields.iter().for_each(|(name, value)| find_left_out(&format!("{path}.{name}"), value, found))
        }
        Value::Array(items) => {
            (0..).zip(items).for_each(|(place, item)| find_left_out(&format!("{path}[{place}]"), item, found))
        }
        Value::String(text) if text.contains(LEFT_OUT) => found.push(path.to_owned()),
        _ => {}
    }
}

impl Origin {
    /// `policy` is `status.networkPolicy`. The spec lacks what applies only to this resource, or only at the moment.
    #[must_use]
    pub fn of(ensemble: &ZkEnsemble, policy: Option<NetworkPolicyStatus>) -> Self {
        let mut spec = ZkEnsembleSpec { bootstrap: None, hibernate: false, ..ensemble.spec.clone() };
        spec.rollout.paused = false;
        spec.network_policy.mode = spec.network_policy.mode.or_else(|| present_mode(ensemble, policy?));

        let ObjectMeta { namespace, labels, .. } = ensemble.metadata.clone();
        Self {
            namespace: namespace.unwrap_or_default(),
            name: ensemble.name().to_owned(),
            labels: labels.unwrap_or_default(),
            spec,
        }
    }

    /// As the backups store it: without the values that may be secret.
    #[must_use]
    pub fn record(&self) -> Value {
        let mut record = json!(self);
        hide_fields(&mut record["spec"], &mut Vec::new());
        // An annotation of a Service is what keeps a load balancer internal.
        record["spec"]["service"] = json!(self.spec.service);
        if let Some(backup) = &self.spec.backup {
            record["spec"]["backup"]["destinationPath"] = redact::urls(&backup.store.destination_path).into();
        }
        // The placeholder would be a wrong digest. The operator's own administrator takes the place of that user.
        if let Some(config) = record["spec"].get_mut("config").and_then(Value::as_object_mut) {
            config.remove(SUPER_DIGEST);
        }
        record
    }

    /// Its size and its protection, in a few words.
    #[must_use]
    pub fn summary(&self) -> String {
        let ZkEnsembleSpec { replicas, tls, auth, .. } = &self.spec;
        let tls = match tls.as_ref().and_then(|tls| tls.client.as_ref()) {
            Some(client) if client.plaintext => "TLS optional",
            Some(_) => "TLS required",
            None => "no TLS for clients",
        };
        let auth = if auth.as_ref().is_some_and(|auth| auth.required) {
            "authentication required"
        } else {
            "anonymous clients"
        };
        format!("{replicas} {}, {tls}, {auth}", if *replicas == 1 { "voter" } else { "voters" })
    }

    /// The same ensemble again, with the data of `recovery`.
    #[must_use]
    pub fn restored(&self, recovery: RecoverySpec) -> ZkEnsemble {
        let bootstrap = Some(BootstrapSpec { backup: Some(recovery), ..BootstrapSpec::default() });
        let mut ensemble = ZkEnsemble::new(&self.name, ZkEnsembleSpec { bootstrap, ..self.spec.clone() });
        ensemble.metadata.namespace = Some(self.namespace.clone());
        ensemble.metadata.labels = Some(self.labels.clone()).filter(|labels| !labels.is_empty());
        ensemble
    }

    /// A second ensemble with the data of `recovery`, which takes nothing from the first. It writes no backups, its Services claim
    /// no address or DNS name, and it lacks the labels by which Argo CD or Helm would take it for theirs.
    #[must_use]
    pub fn cloned(&self, namespace: &str, name: &str, mut recovery: RecoverySpec) -> ZkEnsemble {
        recovery.source.server_name = Some(self.name.clone());
        recovery.source.read_only = true;

        let service = ServiceSpec { families: self.spec.service.families.clone(), ..ServiceSpec::default() };
        let spec = ZkEnsembleSpec { backup: None, service, ..self.spec.clone() };
        Self { namespace: namespace.to_owned(), name: name.to_owned(), labels: BTreeMap::new(), spec }
            .restored(recovery)
    }
}

/// The fields of `spec` whose values a [record](Origin::record) has left out.
#[must_use]
pub fn left_out(spec: &ZkEnsembleSpec) -> Vec<String> {
    let mut found = Vec::new();
    find_left_out("spec", &json!(spec), &mut found);
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ensemble(spec: Value) -> ZkEnsemble {
        let metadata =
            json!({ "name": "zoo", "namespace": "prod", "labels": { "app.kubernetes.io/instance": "argo" } });
        serde_json::from_value(json!({ "metadata": metadata, "spec": spec })).expect("a resource")
    }

    #[test]
    fn a_record_has_no_secret_and_names_what_it_lacks() {
        let zoo = ensemble(json!({
            "config": { SUPER_DIGEST: "super:hunter2" },
            "backup": { "destinationPath": "https://a.blob.core.windows.net/c?sig=hunter2" },
            "backupAgent": { "env": [{ "name": "HTTPS_PROXY", "value": "http://me:hunter2@proxy" }] },
            "service": { "type": "LoadBalancer", "annotations": { "internal": "true" } },
        }));

        let record = Origin::of(&zoo, None).record();

        assert!(!record.to_string().contains("hunter2"), "{record}");
        let read: Origin = serde_json::from_value(record).expect("an origin");
        assert_eq!(read.spec.service, zoo.spec.service);
        assert_eq!(left_out(&read.spec), ["spec.backup.destinationPath", "spec.backupAgent.env[0].value"]);
    }

    #[test]
    fn a_new_resource_gets_the_policy_that_the_old_one_had() {
        let mode = |policy: Value, open_by_default, written| {
            let memory = NetworkPolicyStatus { open_by_default, written };
            Origin::of(&ensemble(json!({ "networkPolicy": policy })), Some(memory)).spec.network_policy.mode
        };

        assert_eq!(mode(json!({}), false, true), Some(NetworkPolicyMode::Strict));
        assert_eq!(
            mode(json!({}), true, true),
            Some(NetworkPolicyMode::QuorumOnly),
            "its clients may be anywhere"
        );
        assert_eq!(mode(json!({}), false, false), None, "a user's policy decides");
        assert_eq!(mode(json!({ "enabled": true, "clients": [{ "podSelector": {} }] }), true, true), None);
        assert_eq!(mode(json!({ "mode": "Disabled" }), false, false), Some(NetworkPolicyMode::Disabled));
    }

    #[test]
    fn a_clone_keeps_the_protection_and_takes_nothing_from_its_source() {
        let zoo = ensemble(json!({
            "auth": { "required": true }, "tls": { "client": { "plaintext": false } }, "backup": { "destinationPath": "s3://b" },
            "service": { "type": "LoadBalancer" }, "hibernate": true,
        }));
        let recovery =
            serde_json::from_value(json!({ "source": { "destinationPath": "s3://b" } })).expect("a source");

        let ZkEnsemble { metadata, spec, .. } = Origin::of(&zoo, None).cloned("staging", "copy", recovery);

        assert_eq!((&spec.auth, &spec.tls), (&zoo.spec.auth, &zoo.spec.tls));
        assert!(
            spec.backup.is_none()
                && !spec.service.is_external()
                && !spec.hibernate
                && metadata.labels.is_none()
        );
        let source = spec.bootstrap.and_then(|bootstrap| bootstrap.backup).expect("a restore").source;
        assert_eq!((source.server_name.as_deref(), source.read_only), (Some("zoo"), true));
    }
}
