//! Checks the TLS Secrets that a user provides, before a member restarts with them.
//!
//! It finds only what is certain to fail, because a fault keeps all members from starting. A member checks more, such as whether the CA
//! has signed the certificate.

use std::collections::BTreeSet;

use zk_crd::{ClientAuth, ZkEnsemble};

use crate::planner_memory::Ensemble;
use crate::template::certificates::{issuers, members_wildcard};
use crate::template::secrets::{
    AUTHORITY, CERTIFICATE, KEY, client_tls, named_quorum_secret, quorum_secret_of_spec,
    recorded_quorum_secret,
};

/// The TLS Secrets of the spec that neither the operator nor cert-manager writes.
#[must_use]
pub fn provided_secrets(ensemble: &ZkEnsemble) -> BTreeSet<&str> {
    let for_clients = client_tls(ensemble).and_then(|tls| tls.secret_name.as_deref());
    let named = [for_clients, quorum_secret_of_spec(ensemble)].into_iter().flatten();
    named.filter(|secret| !issuers(ensemble).contains_key(secret)).collect()
}

/// What an adapter has found in the certificate of a Secret. It has the default values if it cannot be read.
#[derive(Debug, Default)]
pub struct CertificateFacts {
    pub hosts: Vec<String>,
    pub is_for_another_key: bool,
}

/// Why no member can work with `secret`. `file` gives the content of one of its keys. The text quotes no content.
pub fn fault<'a>(
    ensemble: &Ensemble,
    secret: &str,
    file: impl Fn(&str) -> Option<&'a [u8]>,
    certificate: &CertificateFacts,
) -> Option<String> {
    let authority = needs_authority(ensemble, secret).then_some((AUTHORITY, "CERTIFICATE"));
    for (key, label) in [(CERTIFICATE, "CERTIFICATE"), (KEY, "PRIVATE KEY")].into_iter().chain(authority) {
        let Some(bytes) = file(key) else { return Some(format!("it has no key {key}")) };
        if !zk_text::file::decode(bytes).contains(label) {
            return Some(format!("{key} has no {} in PEM", label.to_lowercase()));
        }
    }

    let CertificateFacts { hosts, is_for_another_key } = certificate;
    if *is_for_another_key {
        return Some(format!("the first certificate in {CERTIFICATE} is not for the key in {KEY}"));
    }

    // Members that verify each other would refuse the first one that restarts with it.
    let replaces_another = quorum_secret_of_spec(ensemble) == Some(secret)
        && recorded_quorum_secret(ensemble).is_some_and(|recorded| recorded != secret);
    let wildcard = members_wildcard(ensemble);
    let is_member = |host: &String| host.to_lowercase().ends_with(wildcard.trim_start_matches('*'));
    if replaces_another && !hosts.is_empty() && !hosts.iter().any(is_member) {
        return Some(format!("its certificate lacks the host name {wildcard}"));
    }
    None
}

/// Whether members verify clients or each other with the `ca.crt` of `secret`.
pub(crate) fn needs_authority(ensemble: &Ensemble, secret: &str) -> bool {
    let verifies_clients = client_tls(ensemble).is_some_and(|tls| {
        tls.secret_name.as_deref() == Some(secret) && tls.client_auth() != ClientAuth::None
    });
    // Members always verify each other.
    verifies_clients || named_quorum_secret(ensemble) == Some(secret)
}
