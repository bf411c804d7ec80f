//! Builds the connection string that the ensemble's status and each `ZkNode` publish for clients.
//!
//! With TLS, clients verify the host name, so the string should have only names that the certificate covers. The choices are, best
//! first:
//!
//! 1. The member's own Service. Its address stays the same when the pod is replaced.
//! 2. The member's pod. After a restart, DNS keeps its old address for some time, and kazoo waits there until its session has
//!    expired. go-zookeeper resolves names only once, so it never finds the new pod.
//! 3. The Service of the whole ensemble, in place of the list. A client then cannot choose another member by itself.

use std::collections::BTreeSet;

use zk_crd::ZkEnsemble;

use crate::layout::{Address, Layout, POD_CLIENT_PORT, POD_SECURE_PORT};
use crate::membership::MemberId;
use crate::observation::observed::Observed;
use crate::template::certificates::{member_service, service_names};
use crate::template::secrets::client_tls;

/// The hosts that the connection string names.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ClientHosts {
    /// Each member by its Service, or else by its pod.
    Members { all: Vec<MemberId>, with_service: BTreeSet<MemberId> },
    /// This name of the ensemble's Service.
    EnsembleService(String),
}

impl ClientHosts {
    /// The best hosts under which clients can verify the certificate.
    pub(crate) fn choose(ensemble: &ZkEnsemble, observed: &Observed, all: Vec<MemberId>) -> Self {
        let with_service: BTreeSet<MemberId> =
            all.iter().copied().filter(|id| is_service_usable(ensemble, observed, *id)).collect();
        let is_pod_usable =
            |id| is_certified(ensemble, observed, &observed.layout.address(ensemble.name(), id).host);
        if all.iter().all(|id| with_service.contains(id) || is_pod_usable(*id)) {
            return Self::Members { all, with_service };
        }

        // If the certificate has no name inside the cluster, clients that use this string do not verify names.
        // The longest name is tried first: the shortest resolves only in the ensemble's own namespace.
        let mut longest_first = service_names(ensemble, ensemble.name()).into_iter().rev();
        match longest_first.find(|host| is_certified(ensemble, observed, host)) {
            Some(host) => Self::EnsembleService(host),
            None => Self::Members { all, with_service },
        }
    }

    /// Reads the choice back from the ensemble's status, so that a `ZkNode` gives its application the same hosts. A `ZkNode` is
    /// the resource with which an application asks for a znode of its own.
    pub(crate) fn published(ensemble: &ZkEnsemble, all: Vec<MemberId>) -> Self {
        let published = ensemble.status.as_ref().and_then(|status| status.connection_string.as_deref());
        let is_published =
            |host: &str| published.unwrap_or_default().split([',', ':']).any(|part| part == host);

        if let Some(host) =
            service_names(ensemble, ensemble.name()).into_iter().find(|host| is_published(host))
        {
            return Self::EnsembleService(host);
        }
        let with_service =
            all.iter().copied().filter(|id| is_published(&service_host(ensemble, *id))).collect();
        Self::Members { all, with_service }
    }

    /// `secure` chooses the ports for TLS.
    pub(crate) fn connection_string(&self, ensemble: &ZkEnsemble, layout: &Layout, secure: bool) -> String {
        match self {
            Self::EnsembleService(host) => {
                format!("{host}:{}", if secure { POD_SECURE_PORT } else { POD_CLIENT_PORT })
            }
            Self::Members { all, with_service } => {
                let server = |id: &MemberId| {
                    let Address { host, client_port, secure_port, .. } = layout.address(ensemble.name(), *id);
                    let host = if with_service.contains(id) { service_host(ensemble, *id) } else { host };
                    format!("{host}:{}", if secure { secure_port } else { client_port })
                };
                all.iter().map(server).collect::<Vec<_>>().join(",")
            }
        }
    }
}

/// The CA that the ensemble's status publishes beside the connection string.
pub(crate) fn published_ca(ensemble: &ZkEnsemble) -> Option<String> {
    ensemble.status.as_ref()?.ca_certificate.clone()
}

/// Whether clients can reach the member by the name of its Service.
fn is_service_usable(ensemble: &ZkEnsemble, observed: &Observed, id: MemberId) -> bool {
    observed.network.member_services.existing.contains(&id)
        && is_certified(ensemble, observed, &service_host(ensemble, id))
}

/// Whether a client that connects to `host` accepts the members' certificate, if they have one.
fn is_certified(ensemble: &ZkEnsemble, observed: &Observed, host: &str) -> bool {
    let names = &observed.network.member_services.certificate_names;
    client_tls(ensemble).is_none() || names.iter().any(|name| covers(name, host))
}

fn service_host(ensemble: &ZkEnsemble, id: MemberId) -> String {
    let [.., full] = service_names(ensemble, &member_service(ensemble, id));
    full
}

/// Whether `name` in a certificate is valid for `host`. A wildcard stands for exactly one label.
fn covers(name: &str, host: &str) -> bool {
    match name.strip_prefix("*.") {
        Some(domain) => host.split_once('.').is_some_and(|(_, parent)| parent.eq_ignore_ascii_case(domain)),
        None => name.eq_ignore_ascii_case(host),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const SERVICE: &str = "zoo-member-1.n.svc.cluster.local";

    fn given(spec: &Value, exists: bool, names: &[&str]) -> (ZkEnsemble, Observed) {
        let resource = json!({ "metadata": { "name": "zoo", "namespace": "n" }, "spec": spec });
        let ensemble: ZkEnsemble = serde_json::from_value(resource).expect("a resource");
        let mut observed =
            Observed::new(Layout::Cluster { namespace: "n".into(), domain: "cluster.local".into() });
        observed.network.member_services.existing.extend(exists.then_some(MemberId(1)));
        observed
            .network
            .member_services
            .certificate_names
            .extend(names.iter().map(|name| (*name).to_owned()));
        (ensemble, observed)
    }

    fn is_usable(spec: &Value, exists: bool, names: &[&str]) -> bool {
        let (ensemble, observed) = given(spec, exists, names);
        is_service_usable(&ensemble, &observed, MemberId(1))
    }

    /// Fault: with a certificate for only the ensemble's Service, the string named pods, which clients refused.
    #[test]
    fn the_string_has_the_best_names_of_the_certificate_and_a_zknode_gets_the_same() {
        let tls = json!({ "tls": { "client": { "secretName": "c" } } });
        let (pods, pod) = ("*.zoo-headless.n.svc.cluster.local", "zoo-0.zoo-headless.n.svc.cluster.local");
        for (names, host) in [
            (&[SERVICE, pods, "zoo"][..], SERVICE),
            (&[pods, "zoo"], pod),
            (&["zoo", "zoo.n.svc"], "zoo.n.svc"),
            (&["zk.example.com"], pod),
        ] {
            let (mut ensemble, observed) = given(&tls, true, names);
            let hosts = ClientHosts::choose(&ensemble, &observed, vec![MemberId(1)]);
            let text = hosts.connection_string(&ensemble, &observed.layout, true);
            assert_eq!(text, format!("{host}:2281"));

            ensemble.status.get_or_insert_default().connection_string = Some(text);
            assert_eq!(ClientHosts::published(&ensemble, vec![MemberId(1)]), hosts);
        }
    }

    #[test]
    fn a_service_is_published_only_if_it_exists() {
        assert!(is_usable(&json!({}), true, &[]));
        assert!(!is_usable(&json!({}), false, &[]));
    }

    #[test]
    fn a_service_is_published_only_if_the_certificate_covers_it() {
        let tls = json!({ "tls": { "client": { "secretName": "c" } } });
        for (name, expected) in [
            (SERVICE, true),
            ("*.n.svc.cluster.local", true),
            ("*.zoo-headless.n.svc.cluster.local", false),
            ("*.svc.cluster.local", false),
            ("zoo-member-1", false),
        ] {
            assert_eq!(is_usable(&tls, true, &[name]), expected, "{name}");
        }
    }
}
