//! Says for which Secrets the operator requests a certificate from cert-manager, and builds the host names that certificates and
//! connection strings have. `objects/certificate.rs` renders the requests.

use std::collections::{BTreeMap, BTreeSet};

use zk_crd::{IssuerRef, ZkEnsemble};

use crate::membership::{MemberId, Membership};

/// The issuer of each Secret that cert-manager writes. The Certificate has the name of its Secret. If clients and
/// members share a Secret, one `issuerRef` is enough.
#[must_use]
pub fn issuers(ensemble: &ZkEnsemble) -> BTreeMap<&str, &IssuerRef> {
    let mut issuers = BTreeMap::new();
    let Some(tls) = &ensemble.spec.tls else { return issuers };

    if let Some(client) = &tls.client
        && let Some(issuer) = &client.issuer_ref
        && let Some(secret) = &client.secret_name
    {
        issuers.insert(secret.as_str(), issuer);
    }
    if let Some(quorum) = &tls.quorum
        && let Some(issuer) = &quorum.issuer_ref
        && let Some(secret) = &quorum.secret_name
    {
        issuers.insert(secret.as_str(), issuer);
    }
    issuers
}

/// The names at which pods reach `service`, from the shortest to the full one.
pub(crate) fn service_names(ensemble: &ZkEnsemble, service: &str) -> [String; 4] {
    let namespace = ensemble.metadata.namespace.as_deref().unwrap_or_default();
    let domain = &ensemble.spec.cluster_domain;
    [
        service.to_owned(),
        format!("{service}.{namespace}"),
        format!("{service}.{namespace}.svc"),
        format!("{service}.{namespace}.svc.{domain}"),
    ]
}

/// The wildcard that covers the host names of all members, present and future. So scaling needs no new certificate.
pub(crate) fn members_wildcard(ensemble: &ZkEnsemble) -> String {
    let [.., full] = service_names(ensemble, &format!("*.{}-headless", ensemble.name()));
    full
}

/// The names of the pods and of all Services. `present` are the members that exist beside those of the spec.
pub(crate) fn names_for_clients(ensemble: &ZkEnsemble, present: Option<&Membership>) -> BTreeSet<String> {
    let headless = format!("{}-headless", ensemble.name());
    let mut names = BTreeSet::new();
    for service in [ensemble.name(), &headless] {
        names.extend(service_names(ensemble, service));
    }

    // Clients accept no wildcard with only one label after it.
    let [_shortest, wildcards @ ..] = service_names(ensemble, &format!("*.{headless}"));
    names.extend(wildcards);

    let wanted = Membership::wanted(&ensemble.spec);
    for id in wanted.ids().chain(present.into_iter().flat_map(Membership::ids)) {
        let [short @ .., full] = service_names(ensemble, &member_service(ensemble, id));
        // The connection string has the full name. An issuer is more likely to refuse the short ones, so the certificate has
        // those only if the user asks for `perMember`.
        names.insert(full);
        if ensemble.spec.service.per_member.is_some() {
            names.extend(short);
        }
    }
    names
}

/// The name of a member's own Service. It differs from the name of the pod, such as `zoo-1`, because another ensemble may be
/// called `zoo-1`, and then has a Service of that name.
#[must_use]
pub fn member_service(ensemble: &ZkEnsemble, id: MemberId) -> String {
    format!("{}-member-{id}", ensemble.name())
}
