//! Reads and writes the Certificates of cert-manager. No failure here ends a reconcile, because members that run need no new
//! certificate. The status reports it.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use kube::api::{Api, DynamicObject, ListParams};
use serde_json::Value;
use zk_crd::ZkEnsemble;
use zk_plan::template::objects::{CERTIFICATE_KIND, DesiredState, ObjectKind, selector_text};
use zk_plan::{AUTHORITY, Certificate, CertificateFault, Ensemble, issuers, secrets_of};

use super::apply::{Applier, LastApplied, ObjectVersion, controller, missing};
use super::context::StepContext;
use super::observation::ClusterObservation;
use super::{Cluster, Error};

/// One attempt to issue a Certificate, whose labels it has. Only its status says that the issuer is missing.
const REQUEST_KIND: ObjectKind =
    ObjectKind { kind: "CertificateRequest", plural: "certificaterequests", ..CERTIFICATE_KIND };
/// cert-manager's annotation of a Secret with the host names of its certificate.
const NAMES: &str = "cert-manager.io/alt-names";

/// The Certificates of one ensemble.
#[derive(Debug, Default)]
pub(super) struct Certificates {
    /// Those that the resource asks for.
    pub(super) wanted: BTreeMap<String, Certificate>,
    /// Those that exist.
    pub(super) versions: BTreeMap<String, ObjectVersion>,
}

impl Certificates {
    /// Whether exactly the wanted Certificates exist, and each is issued as it was applied last.
    pub(super) fn are_issued(&self, ensemble: &ZkEnsemble, applied: &LastApplied) -> bool {
        self.versions.keys().map(String::as_str).eq(issuers(ensemble).into_keys())
            && self
                .versions
                .iter()
                .all(|(name, version)| applied.version(CERTIFICATE_KIND, name) == Some(version))
            && self.wanted.keys().eq(self.versions.keys())
            && self.wanted.values().all(|found| found.fault.is_none() && !found.lacks_authority)
            && applied.certificate_faults.is_empty()
    }
}

impl Cluster {
    /// Reads the Certificates and their Secrets.
    ///
    /// # Errors
    /// A Secret cannot be read.
    pub(super) async fn read_certificates(
        &self,
        ensemble: &ZkEnsemble,
        applied: &LastApplied,
    ) -> Result<Certificates, Error> {
        let applier = self.applier(ensemble);
        let listed =
            list(&applier, CERTIFICATE_KIND, &applier.owner).await.map_err(|error| fault(&error.into()));
        let existing = listed.as_deref().unwrap_or_default();
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), &applier.namespace);
        let mut wanted = BTreeMap::new();
        for name in issuers(ensemble).into_keys() {
            let refusal = listed.as_ref().err().or(applied.certificate_faults.get(name));
            let fault = match (refusal, existing.iter().find(|found| found.name_any() == name)) {
                (Some(refusal), _) => Some(refusal.clone()),
                (None, Some(found)) => progress(&applier, found).await,
                (None, None) => Some(CertificateFault::Unanswered),
            };
            let secret = secrets.get_opt(name).await?;
            let lacks_authority = secret.as_ref().is_some_and(|secret| {
                secret
                    .data
                    .as_ref()
                    .and_then(|files| files.get(AUTHORITY))
                    .is_none_or(|file| file.0.is_empty())
            });
            let names = secret.as_ref().and_then(|secret| secret.annotations().get(NAMES));
            let names = names.map(|names| names.split(',').map(str::to_owned).collect());
            wanted.insert(name.to_owned(), Certificate { fault, lacks_authority, names });
        }
        let versions =
            existing.iter().map(|found| (found.name_any(), ObjectVersion::of(&found.metadata))).collect();
        Ok(Certificates { wanted, versions })
    }
}

impl StepContext<'_> {
    /// Applies the wanted Certificates, and deletes the others.
    pub(super) async fn certificates(
        &mut self,
        desired_state: &DesiredState<'_>,
        observation: &ClusterObservation,
    ) {
        let wanted = desired_state.certificates();
        self.applied.certificate_faults.clear();
        for manifest in &wanted {
            if let Err(error) = self.apply(manifest, observation).await {
                self.applied.certificate_faults.insert(manifest.name.clone(), fault(&error));
            }
        }
        for (_, name) in observation.versions.keys().filter(|(kind, _)| *kind == CERTIFICATE_KIND) {
            if wanted.iter().any(|manifest| manifest.name == *name)
                || is_being_left(self.ensemble, observation, name)
            {
                continue;
            }
            match self.cluster.applier(self.ensemble).remove(CERTIFICATE_KIND, name).await {
                Ok(()) => self.applied.forget(CERTIFICATE_KIND, name),
                Err(error) => {
                    tracing::warn!(namespace = self.namespace(), name, %error, "a Certificate cannot be deleted")
                }
            }
        }
    }
}

/// Whether members still need a Secret that `spec.tls` no longer names. Its Certificate stays so long, because cert-manager
/// can be set to delete the Secret with it.
fn is_being_left(ensemble: &ZkEnsemble, observation: &ClusterObservation, secret: &str) -> bool {
    let named = ensemble.spec.tls.iter().any(|tls| {
        let client = tls.client.iter().map(|tls| &tls.secret_name);
        client
            .chain(tls.quorum.iter().map(|tls| &tls.secret_name))
            .any(|name| name.as_deref() == Some(secret))
    });
    !named && (secrets_of(&Ensemble::from(ensemble)).contains(secret) || observation.mounts(secret))
}

/// The ensemble's objects of `kind` whose controller has the UID `owner`.
async fn list(applier: &Applier, kind: ObjectKind, owner: &str) -> Result<Vec<DynamicObject>, kube::Error> {
    let of_ensemble = ListParams::default().labels(&selector_text(&applier.ensemble, None));
    let mut found = applier.api(kind).list(&of_ensemble).await?.items;
    found.retain(|object| controller(&object.metadata).is_some_and(|found| found.uid == owner));
    Ok(found)
}

/// Why `certificate` is not ready.
async fn progress(applier: &Applier, certificate: &DynamicObject) -> Option<CertificateFault> {
    let current = |ready: &&Value| ready["observedGeneration"].as_i64() == certificate.metadata.generation;
    let Some(own) = ready(certificate).filter(current) else { return Some(CertificateFault::Unanswered) };
    let own = complaint(own)?;
    // If the requests cannot be read, the Certificate's own message has to do.
    let requests =
        list(applier, REQUEST_KIND, &certificate.uid().unwrap_or_default()).await.unwrap_or_default();
    let last = requests.iter().max_by_key(|request| request.creation_timestamp());
    Some(CertificateFault::NotReady(last.and_then(ready).and_then(complaint).unwrap_or(own)))
}

/// The condition `Ready`.
fn ready(object: &DynamicObject) -> Option<&Value> {
    object.data["status"]["conditions"].as_array()?.iter().find(|condition| condition["type"] == "Ready")
}

/// The message of a condition that is not true.
fn complaint(condition: &Value) -> Option<String> {
    (condition["status"] != "True").then(|| condition["message"].as_str().unwrap_or_default().to_owned())
}

fn fault(error: &Error) -> CertificateFault {
    match error {
        Error::Kube(error) if missing(error) => CertificateFault::NotInstalled,
        Error::Kube(kube::Error::Api(status)) if status.is_forbidden() => {
            CertificateFault::Forbidden(error.to_string())
        }
        _ => CertificateFault::Refused(error.to_string()),
    }
}
