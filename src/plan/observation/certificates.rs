//! What cert-manager has made of the operator's Certificates.
//!
//! If the TLS settings of a ZkEnsemble, the resource, have an `issuerRef`, the operator creates a Certificate with the name of
//! the Secret, and cert-manager writes that Secret. `usable_secrets.rs` decides from these states whether members can start with
//! a Secret. A fault alone does not hold them up, because an earlier certificate may still do: it explains why a Secret or a name
//! is missing.

/// The state of one Certificate and of its Secret.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Certificate {
    /// Why the Secret does not have the certificate that the resource asks for. It may have an earlier one.
    pub fault: Option<CertificateFault>,
    /// Whether the Secret exists and has no `ca.crt`, with which members verify clients or each other. Members that need it for
    /// that cannot start.
    pub lacks_authority: bool,
    /// The host names of the certificate in the Secret. The operator reads them from cert-manager's annotation of the Secret, so
    /// this is None unless cert-manager wrote it.
    pub names: Option<Vec<String>>,
}

/// Why a certificate is not issued. The texts are those of the API server or of cert-manager.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CertificateFault {
    /// The cluster has no kind Certificate.
    NotInstalled,
    /// The operator lacks a right.
    Forbidden(String),
    /// The operator cannot read or write the Certificate for another reason.
    Refused(String),
    /// The Certificate does not exist yet, or cert-manager has not reported on its present generation.
    Unanswered,
    /// cert-manager reports that the Certificate is not ready.
    NotReady(String),
    /// The operator is the CA itself, and cannot issue or store the certificate.
    NotIssued(String),
}

impl CertificateFault {
    pub(super) fn explain(&self, name: &str) -> String {
        match self {
            Self::NotInstalled => {
                format!(
                    "the cluster has no cert-manager: install it, or remove issuerRef and provide Secret {name} yourself"
                )
            }
            Self::Forbidden(why) => format!(
                "the operator may not manage Certificate {name} ({why}): give it the RBAC permissions for cert-manager.io that its chart lists"
            ),
            Self::Refused(why) => format!("the operator cannot manage Certificate {name}: {why}"),
            Self::NotIssued(why) => {
                format!("the operator cannot issue the certificate in Secret {name} as requested: {why}")
            }
            Self::Unanswered => {
                format!(
                    "cert-manager has yet to look at Certificate {name}: if this stays, check that cert-manager runs"
                )
            }
            Self::NotReady(why) => format!(
                "cert-manager has yet to issue Certificate {name} ({why}): if this stays, check that the issuer of issuerRef exists and is \
                 ready, and read the events of the Certificate"
            ),
        }
    }
}

impl Certificate {
    /// Why the certificate in `secret` lacks `name`. None if it has the name, or if its names are unknown. Names are compared as
    /// text, so a wildcard matches only itself.
    pub(super) fn lacks(&self, secret: &str, name: &str) -> Option<String> {
        let lacks = self.names.as_ref()?.iter().all(|has| has != name);
        lacks.then(|| format!("Secret {secret} lacks the name {name}, and {}", self.why_not_issued(secret)))
    }

    /// Why `secret` does not have the present certificate. The caller must have found that it does not. So without a known fault,
    /// cert-manager has yet to see the request.
    pub(super) fn why_not_issued(&self, secret: &str) -> String {
        self.fault.as_ref().unwrap_or(&CertificateFault::Unanswered).explain(secret)
    }
}
