//! The connection string with all members.
//!
//! It names each member by its own Service, whose address outlives the pod. The name of a pod is worse: DNS keeps the address of
//! a deleted pod for some time, and kazoo waits there until its session has expired. go-zookeeper resolves names only once. So
//! the name of the pod stands only for a member whose Service is missing, or is not in the certificate.

use zk_crd::ZkEnsemble;

use crate::layout::{Address, Layout};
use crate::membership::MemberId;
use crate::observation::observed::Observed;
use crate::template::certificates::{member_service, service_names};
use crate::template::secrets::client_tls;

/// The connection string with `members`. `secure` chooses the ports for TLS.
pub(crate) fn connection_string(
    ensemble: &ZkEnsemble,
    layout: &Layout,
    members: impl Iterator<Item = MemberId>,
    secure: bool,
    has_service: impl Fn(MemberId) -> bool,
) -> String {
    let server = |id| {
        let Address { host, client_port, secure_port, .. } = layout.address(ensemble.name(), id);
        let host = if has_service(id) { service_host(ensemble, id) } else { host };
        format!("{host}:{}", if secure { secure_port } else { client_port })
    };
    members.map(server).collect::<Vec<_>>().join(",")
}

/// Whether clients can reach the member by the name of its Service.
pub(crate) fn is_service_usable(ensemble: &ZkEnsemble, observed: &Observed, id: MemberId) -> bool {
    let host = service_host(ensemble, id);
    let is_certified = observed.member_services.certificate_names.iter().any(|name| covers(name, &host));
    observed.member_services.existing.contains(&id) && (is_certified || client_tls(ensemble).is_none())
}

/// Whether the ensemble's status names the member by its Service.
pub(crate) fn is_service_published(ensemble: &ZkEnsemble, id: MemberId) -> bool {
    let host = service_host(ensemble, id);
    let published = ensemble.status.as_ref().and_then(|status| status.connection_string.as_deref());
    published.unwrap_or_default().split([',', ':']).any(|part| part == host)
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

    fn is_usable(spec: &Value, exists: bool, names: &[&str]) -> bool {
        let resource = json!({ "metadata": { "name": "zoo", "namespace": "n" }, "spec": spec });
        let ensemble: ZkEnsemble = serde_json::from_value(resource).expect("a resource");
        let mut observed =
            Observed::new(Layout::Cluster { namespace: "n".into(), domain: "cluster.local".into() });
        observed.member_services.existing.extend(exists.then_some(MemberId(1)));
        observed.member_services.certificate_names.extend(names.iter().map(|name| (*name).to_owned()));
        is_service_usable(&ensemble, &observed, MemberId(1))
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
