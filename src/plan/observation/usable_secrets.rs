//! Finds out whether members can start with the Secrets that the resource names, and explains to the user why not.
//!
//! For a Secret that the user provides, the operator checks that it exists, and its [users](crate::users) or
//! [TLS files](crate::tls_files). For one that it issues, or requests from cert-manager, `SecretContents::certificates` says what is in it.

use zk_crd::{Reason, ZkEnsemble};

use super::observed::Observed;
use crate::membership::MemberId;
use crate::planner_memory::Ensemble;
use crate::template::certificates::{member_service, members_wildcard};
use crate::template::secrets::{self, AUTHORITY, client_secret, users_secret};
use crate::template::transition::{TransitionLevel, TransitionStage};
use crate::tls_files::needs_authority;

impl Observed {
    /// Why no member can start with the users in the Secret of `spec.auth`.
    pub(crate) fn invalid_users(&self, ensemble: &ZkEnsemble) -> Option<String> {
        let secret = users_secret(ensemble)?;
        let fault = self.secrets.users_fault.as_ref()?;
        Some(format!(
            "Secret {secret} is invalid ({fault}): correct it, because members cannot start with it. Running members keep the last \
             good users"
        ))
    }

    /// Why no member can start with `secret`.
    fn unusable_secret(&self, ensemble: &Ensemble, secret: &str) -> Option<(Reason, String)> {
        let has_users = users_secret(ensemble) == Some(secret);
        if has_users && let Some(why) = self.invalid_users(ensemble) {
            return Some((Reason::SecretInvalid, why));
        }

        if let Some(fault) = self.secrets.tls_faults.get(secret) {
            let why = format!(
                "Secret {secret} is invalid ({fault}): correct it, because members cannot work with it"
            );
            return Some((Reason::SecretInvalid, why));
        }

        let is_missing = self.missing_secrets.iter().any(|missing| missing == secret);
        let Some(certificate) = self.secrets.certificates.get(secret) else {
            if is_missing {
                return Some((Reason::SecretMissing, secrets::missing(secret)));
            }
            return None;
        };

        let why = if is_missing {
            format!("members need Secret {secret}, and {}", certificate.why_not_issued(secret))
        } else if certificate.lacks_authority && needs_authority(ensemble, secret) {
            format!(
                "Secret {secret} has no {AUTHORITY}, and members cannot start without it: use an issuer that provides it, such as a CA \
                 issuer, or add {AUTHORITY} to the Secret"
            )
        } else {
            // The wildcard covers the host names of all members. If the certificate has it, the Secret is usable.
            certificate.lacks(secret, &members_wildcard(ensemble))?
        };
        Some((Reason::CertificateNotReady, why))
    }

    /// Why no member can start with one of the Secrets that members need now, or at a later stage of a change of TLS.
    pub(crate) fn any_unusable_secret(&self, ensemble: &Ensemble) -> Option<(Reason, String)> {
        self.missing_secrets
            .iter()
            .chain(self.secrets.certificates.keys())
            .chain(self.secrets.tls_faults.keys())
            .map(String::as_str)
            .chain(users_secret(ensemble))
            .find_map(|secret| self.unusable_secret(ensemble, secret))
    }

    /// Why no member can start at `stage`, which says how far a change of TLS is, and so which Secrets members need.
    pub(crate) fn secrets_obstacle(
        &self,
        ensemble: &Ensemble,
        stage: TransitionStage,
    ) -> Option<(Reason, String)> {
        secrets::needed(ensemble, stage).iter().find_map(|(_, secret)| self.unusable_secret(ensemble, secret))
    }

    /// Why no member may restart at `stage` yet: it would show a certificate that the running members refuse.
    pub(crate) fn trust_obstacle(&self, stage: TransitionStage) -> Option<String> {
        if stage.own_ca != TransitionLevel::Accepted {
            return None;
        }
        let secret = self.secrets.own_ca.untrusted_secret.as_ref()?;
        Some(format!("members get up to two minutes to trust the CA of Secret {secret}"))
    }

    /// Why the new member `id` has to wait for a certificate. A pod reads the Secret at once when it starts, but sees a
    /// later change only after a minute.
    pub(crate) fn certificate_obstacle(&self, ensemble: &Ensemble, id: MemberId) -> Option<String> {
        for secret in self.secrets.certificates.keys() {
            if let Some((_, why)) = self.unusable_secret(ensemble, secret) {
                return Some(why);
            }
        }

        // With `perMember`, the certificate for clients must also have the name of the member's own Service.
        if ensemble.spec.service.per_member.is_some()
            && let Some(secret) = client_secret(ensemble)
            && let Some(certificate) = self.secrets.certificates.get(&secret)
        {
            return certificate.lacks(&secret, &member_service(ensemble, id));
        }
        None
    }

    /// Why a Secret does not have the certificate that the resource asks for. Members may still be able to start with an earlier
    /// certificate in it.
    pub(crate) fn certificate_fault(&self) -> Option<(Reason, String)> {
        for (secret, certificate) in &self.secrets.certificates {
            if let Some(fault) = &certificate.fault {
                return Some((Reason::CertificateNotReady, fault.explain(secret)));
            }
        }
        None
    }
}
