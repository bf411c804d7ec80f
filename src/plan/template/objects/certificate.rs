//! The Certificates, with which the operator asks cert-manager for the Secrets of `spec.tls`.

use std::collections::BTreeSet;

use serde_json::json;
use zk_crd::IssuerRef;

use super::{DesiredState, Manifest, ObjectKind};
use crate::template::certificates::{issuers, members_wildcard, names_for_clients};
use crate::template::secrets::client_tls;

/// This kind belongs to cert-manager and not to Kubernetes.
pub const CERTIFICATE_KIND: ObjectKind =
    ObjectKind { group: "cert-manager.io", version: "v1", kind: "Certificate", plural: "certificates" };

impl DesiredState<'_> {
    /// A Certificate for each Secret with an `issuerRef`.
    #[must_use]
    pub fn certificates(&self) -> Vec<Manifest> {
        issuers(self.ensemble).into_iter().map(|(secret, issuer)| self.certificate(secret, issuer)).collect()
    }

    /// The Certificate for `secret`, which has the same name.
    fn certificate(&self, secret: &str, issuer: &IssuerRef) -> Manifest {
        let mut spec = json!({
            "secretName": secret,
            "issuerRef": issuer,
            // Some issuers refuse a request without it.
            "commonName": self.ensemble.name(),
            // A member shows its certificate also when it dials another member. A Secret for clients may get that
            // use later, and then needs no new certificate.
            "usages": ["digital signature", "key encipherment", "server auth", "client auth"],
        });

        // Each certificate covers the members. That for clients also has the Services, and what the user adds.
        let mut names = BTreeSet::from([members_wildcard(self.ensemble)]);
        if let Some(client) = client_tls(self.ensemble)
            && client.secret_name.as_deref() == Some(secret)
        {
            names.extend(names_for_clients(self.ensemble, Some(&self.members)));
            names.extend(client.dns_names.iter().cloned());
            if !client.ip_addresses.is_empty() {
                spec["ipAddresses"] = json!(client.ip_addresses);
            }
        }
        spec["dnsNames"] = json!(names);

        self.manifest_of(CERTIFICATE_KIND, secret, json!({ "spec": spec }))
    }
}
