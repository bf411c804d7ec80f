//! What the operator's CA has to issue for an ensemble.
//!
//! Each ensemble has a CA of its own, and one certificate from it. Members show that wherever the resource names no Secret, to each
//! other and to clients. The adapters sign and store it.

use std::collections::BTreeSet;

use zk_crd::REPLACE_CA;

use super::certificates::{members_wildcard, names_for_clients};
use super::secrets::{own_client_tls, quorum_secret_of_spec, recorded_secret_of_user, uses_own_ca};
use crate::layout::Layout;
use crate::planner_memory::Ensemble;

/// What an ensemble needs from the operator's CA.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CaRequest {
    /// The namespace and the name of the ensemble. A clone must not keep the CA of its source, or each could pose as the other.
    pub ensemble: String,
    /// The host names and IP addresses of the certificate.
    pub names: BTreeSet<String>,
    /// The user's Secrets whose CAs members must trust too, while they change from or to one of them.
    pub trusted_secrets: BTreeSet<String>,
    /// The value of the annotation that asks for a new CA.
    pub replacement: Option<String>,
}

impl CaRequest {
    /// None if no member needs the operator's CA.
    #[must_use]
    pub fn of(ensemble: &Ensemble, layout: &Layout) -> Option<Self> {
        if !uses_own_ca(ensemble) {
            return None;
        }

        let mut names = match layout {
            Layout::Machine { .. } => BTreeSet::from(["127.0.0.1", "localhost"].map(str::to_owned)),
            Layout::Cluster { .. } => BTreeSet::from([members_wildcard(ensemble)]),
        };
        if let Some(client) = own_client_tls(ensemble) {
            names.extend(client.dns_names.iter().chain(&client.ip_addresses).cloned());
            if matches!(layout, Layout::Cluster { .. }) {
                names.extend(names_for_clients(ensemble, ensemble.memory.configuration.as_ref()));
            }
        }

        let of_user = [quorum_secret_of_spec(ensemble), recorded_secret_of_user(ensemble)];
        let namespace = ensemble.metadata.namespace.as_deref().unwrap_or_default();
        Some(Self {
            ensemble: format!("{namespace}/{}", ensemble.name()),
            names,
            trusted_secrets: of_user.into_iter().flatten().map(str::to_owned).collect(),
            replacement: ensemble.annotation(REPLACE_CA).map(str::to_owned),
        })
    }
}
