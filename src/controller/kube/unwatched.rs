//! Reads objects that the operator does not watch: Secrets, which it may only read by name, the PodMonitor, the
//! Certificates and the NetworkPolicies of users. It reads them rarely, and always before it carries out a step.
//! The user's Secrets with SASL users and certificates are read in each reconcile, and those of the operator's CA whenever they are due. Its certificate is issued
//! here too, so that the planner never finds it missing.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::api::{Api, ListParams};
use zk_crd::ZkEnsemble;
use zk_plan::template::objects::{
    CERTIFICATE_KIND, POD_MONITOR, TOKEN_KEY, administrator_secret_name, token_secret_name,
};
use zk_plan::{
    CERTIFICATE, Ensemble, KEY, Policies, client_secret, issuers, own_secret_name, secrets_of,
    session_secret_name, tls_files, users_secret,
};

use super::apply::{LastApplied, ObjectVersion, ObjectVersions};
use super::certificate_names::CertificateNames;
use super::certificates::Certificates;
use super::own_ca::StoredCa;
use super::{Cluster, Error};

/// How long the result is used while nothing is missing.
const CURRENT: Duration = Duration::from_secs(600);

/// The result, and when it was read.
#[derive(Debug)]
pub(super) struct UnwatchedObjects {
    /// The token for requests that change a member. None before it was created.
    pub(super) token: Option<String>,
    /// Secrets that members need and that do not exist.
    pub(super) missing_secrets: Vec<String>,
    /// What is wrong with the Secret of `spec.auth`.
    pub(super) users_fault: Option<String>,
    /// What is wrong with the user's TLS Secrets, by their names.
    pub(super) tls_faults: BTreeMap<String, String>,
    /// Whether the resource asks for the secret of session passwords, and it exists.
    pub(super) has_session_secret: bool,
    pub(super) has_administrator: bool,
    pub(super) own_ca: StoredCa,
    monitor: Option<ObjectVersion>,
    pub(super) certificates: Certificates,
    pub(super) client_certificate_names: CertificateNames,
    /// A user's NetworkPolicy that takes the place of the operator's.
    pub(super) rival_policy: Option<String>,
    /// Whether the NetworkPolicies were listed.
    has_sought_rival: bool,
    /// The Secrets that were looked up.
    secrets: BTreeSet<String>,
    at: Instant,
}

impl UnwatchedObjects {
    /// The versions of the PodMonitor and the Certificates of ensemble `name`.
    pub(super) fn versions(&self, name: &str) -> ObjectVersions {
        let monitor = self.monitor.iter().map(|version| (POD_MONITOR, name, version));
        let certificates = self
            .certificates
            .versions
            .iter()
            .map(|(name, version)| (CERTIFICATE_KIND, name.as_str(), version));
        monitor
            .chain(certificates)
            .map(|(kind, name, version)| ((kind, name.to_owned()), version.clone()))
            .collect()
    }

    /// Whether the result can still be used if the operator does nothing.
    pub(super) fn is_current(&self, ensemble: &ZkEnsemble, applied: &LastApplied) -> bool {
        let planned = Ensemble::from(ensemble);
        self.token.is_some()
            && self.has_administrator
            && self.own_ca.has_same_request(ensemble)
            && (self.has_sought_rival || !Policies::may_yield(&planned))
            && self.has_session_secret == ensemble.spec.secret_session_passwords
            && self.missing_secrets.is_empty()
            && self.secrets == secrets_of(&planned)
            && self.monitor.as_ref() == applied.version(POD_MONITOR, ensemble.name())
            && self.certificates.are_issued(ensemble, applied)
            && self.at.elapsed() < CURRENT
    }
}

impl Cluster {
    /// Reads all of these objects. `before` is the last result.
    ///
    /// # Errors
    /// The API server refused, or did not answer.
    pub(super) async fn read_unwatched(
        &self,
        ensemble: &ZkEnsemble,
        applied: &LastApplied,
        before: Option<&UnwatchedObjects>,
    ) -> Result<UnwatchedObjects, Error> {
        let (name, namespace) = (ensemble.name(), ensemble.metadata.namespace.as_deref().unwrap_or_default());
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), namespace);
        let monitor = match ensemble.spec.metrics.pod_monitor || applied.may_have(POD_MONITOR) {
            true => self.applier(ensemble).version(POD_MONITOR, name).await?,
            false => None,
        };
        let had_none = before.is_some_and(|before| before.certificates.versions.is_empty())
            && !applied.may_have(CERTIFICATE_KIND);
        let certificates = match had_none && issuers(ensemble).is_empty() {
            true => Certificates::default(),
            false => self.read_certificates(ensemble, applied).await?,
        };

        let has_sought_rival = Policies::may_yield(&Ensemble::from(ensemble));
        let mut rival_policy = None;
        if has_sought_rival {
            let policies: Api<NetworkPolicy> = Api::namespaced(self.client.clone(), namespace);
            rival_policy =
                Policies::find_rival(ensemble, &policies.list(&ListParams::default()).await?.items);
        }

        // The token shows that the ensemble has got its names. Until then it gets no object, and its CA is only due.
        let token = secrets.get_opt(&token_secret_name(name)).await?.and_then(|secret| token(&secret));
        let known_ca = before.map(|before| &before.own_ca);
        let own_ca = self.keep_own_ca(ensemble, known_ca, token.is_some()).await?;
        let mut missing_secrets = missing_secrets(&secrets, ensemble).await?;
        missing_secrets.retain(|secret| token.is_some() || *secret != own_secret_name(name));

        let names = client_certificate_names(&secrets, ensemble).await?;
        let unknown = CertificateNames::default();
        let known = before.map_or(&unknown, |before| &before.client_certificate_names);
        Ok(UnwatchedObjects {
            client_certificate_names: known.after(names, Instant::now()),
            token,
            missing_secrets,
            users_fault: self.users_fault(ensemble).await?,
            tls_faults: tls_faults(&secrets, ensemble).await?,
            has_session_secret: ensemble.spec.secret_session_passwords
                && secrets.get_metadata_opt(&session_secret_name(name)).await?.is_some(),
            has_administrator: secrets.get_metadata_opt(&administrator_secret_name(name)).await?.is_some(),
            own_ca,
            monitor,
            certificates,
            rival_policy,
            has_sought_rival,
            secrets: secrets_of(&Ensemble::from(ensemble)),
            at: Instant::now(),
        })
    }

    /// Reads again what cannot wait for the next full read. If the API server does not answer, the last result stays.
    pub(super) async fn refresh_unwatched(
        &self,
        ensemble: &ZkEnsemble,
        mut objects: UnwatchedObjects,
    ) -> UnwatchedObjects {
        // Secret managers change users and certificates at any time, and a fault must show before a pod restarts.
        let secrets =
            Api::namespaced(self.client.clone(), ensemble.metadata.namespace.as_deref().unwrap_or_default());
        if let Ok(faults) = tls_faults(&secrets, ensemble).await {
            objects.tls_faults = faults;
        }
        if let Ok(fault) = self.users_fault(ensemble).await {
            objects.users_fault = fault;
        }

        if objects.own_ca.is_due()
            && let Ok(own_ca) = self.keep_own_ca(ensemble, Some(&objects.own_ca), true).await
        {
            objects.own_ca = own_ca;
        }
        objects
    }

    async fn users_fault(&self, ensemble: &ZkEnsemble) -> Result<Option<String>, Error> {
        let Some(name) = users_secret(ensemble) else { return Ok(None) };
        let namespace = ensemble.metadata.namespace.as_deref().unwrap_or_default();
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), namespace);
        let Some(secret) = secrets.get_opt(name).await? else { return Ok(None) };

        let files = secret.data.unwrap_or_default();
        Ok(zk_plan::users::fault(|key| files.get(key).map(|file| file.0.as_slice())))
    }
}

async fn tls_faults(secrets: &Api<Secret>, ensemble: &ZkEnsemble) -> Result<BTreeMap<String, String>, Error> {
    let (planned, mut faults) = (Ensemble::from(ensemble), BTreeMap::new());
    for name in tls_files::provided_secrets(ensemble) {
        let Some(secret) = secrets.get_opt(name).await? else { continue };
        let files = secret.data.unwrap_or_default();
        let file = |key: &str| files.get(key).map(|file| file.0.as_slice());

        let [certificate, key] = [CERTIFICATE, KEY].map(|name| file(name).unwrap_or_default());
        let facts = tls_files::CertificateFacts {
            hosts: zk_probe::host_names(certificate).unwrap_or_default(),
            is_for_another_key: zk_probe::is_for_another_key(certificate, key),
        };
        if let Some(fault) = tls_files::fault(&planned, name, file, &facts) {
            faults.insert(name.to_owned(), fault);
        }
    }
    Ok(faults)
}

/// The host names of the certificate for clients. None if the ensemble has no such Secret.
async fn client_certificate_names(
    secrets: &Api<Secret>,
    ensemble: &ZkEnsemble,
) -> Result<Option<Vec<String>>, Error> {
    let Some(name) = client_secret(ensemble) else { return Ok(None) };
    let Some(secret) = secrets.get_opt(&name).await? else { return Ok(None) };

    let certificate = secret.data.as_ref().and_then(|files| files.get(CERTIFICATE));
    Ok(Some(certificate.and_then(|file| zk_probe::host_names(&file.0)).unwrap_or_default()))
}

/// Secrets that members need and that do not exist.
async fn missing_secrets(api: &Api<Secret>, ensemble: &ZkEnsemble) -> Result<Vec<String>, Error> {
    let mut missing = Vec::new();
    for name in secrets_of(&Ensemble::from(ensemble)) {
        if api.get_metadata_opt(&name).await?.is_none() {
            missing.push(name);
        }
    }
    Ok(missing)
}

pub(super) fn token(secret: &Secret) -> Option<String> {
    let bytes = secret.data.as_ref()?.get(TOKEN_KEY)?;
    String::from_utf8(bytes.0.clone()).ok().map(|text| text.trim().to_owned()).filter(|text| !text.is_empty())
}
