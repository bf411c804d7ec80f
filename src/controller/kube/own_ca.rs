//! Keeps [the operator's CA](crate::own_ca) of an ensemble in Secrets.
//!
//! Members mount the first Secret. A second one has a copy of the record, and so has this process. A deleted or edited Secret comes back
//! from those with the same keys, so no member and no client notices. The copy stays as long as the PVCs do, so an ensemble that is created
//! again keeps the CA that its clients know.
//!
//! No failure here ends a reconcile, because running members need no new certificate. The status reports it.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::jiff::SignedDuration;
use kube::api::{Api, Patch, PatchParams, PostParams};
use serde_json::Value;
use tracing::info;
use zk_crd::{ACTS_SUFFIX, ReclaimPolicy, ZkEnsemble};
use zk_plan::template::objects::{MANAGER, ca_secret};
use zk_plan::{
    AUTHORITY, CaRequest, Certificate, CertificateFault, Ensemble, Layout, OwnCaState, Timestamp,
    own_secret_name,
};

use super::apply::{Applier, controller};
use super::certificate_names::PROPAGATION;
use super::events::Event;
use super::{Cluster, Error};
use crate::own_ca::{CaRecord, Moment, RECORD, UserAuthorities, name_fault};

/// While both Secrets are gone, a restart of the operator loses the CA. So it looks for them this often.
const LOOK_AGAIN: SignedDuration = SignedDuration::from_secs(30);

/// The result of the last look at the Secrets.
#[derive(Debug, Default)]
pub(super) struct StoredCa {
    request: Option<CaRequest>,
    /// The last record that the members' Secret has had.
    record: Option<CaRecord>,
    pub(super) state: OwnCaState,
    fault: Option<String>,
    /// When the Secrets need another look, even if the request stays the same.
    due_at: Timestamp,
}

impl StoredCa {
    pub(super) fn has_same_request(&self, ensemble: &ZkEnsemble) -> bool {
        request(ensemble) == self.request
    }

    pub(super) fn is_due(&self) -> bool {
        self.request.is_some() && Timestamp::now() >= self.due_at
    }

    /// The members' Secret with its state, if they need it.
    pub(super) fn certificate(&self, ensemble: &ZkEnsemble) -> Option<(String, Certificate)> {
        self.request.as_ref()?;
        let certificate = Certificate {
            fault: self.fault.clone().map(CertificateFault::NotIssued),
            lacks_authority: false,
            names: self.record.as_ref().map(CaRecord::names),
        };
        Some((own_secret_name(ensemble.name()), certificate))
    }
}

/// A paused ensemble keeps a valid certificate, but a user's request waits.
fn request(ensemble: &ZkEnsemble) -> Option<CaRequest> {
    let mut request = CaRequest::of(&Ensemble::from(ensemble), &Layout::in_cluster(ensemble))?;
    if ensemble.reconciliation_paused() {
        request.replacement = None;
    }
    Some(request)
}

fn copy_name(ensemble: &str) -> String {
    format!("{ensemble}.tls-copy{ACTS_SUFFIX}")
}

impl Cluster {
    /// Reads the Secrets, and writes what is missing or due. `before` is the last result. A first CA needs `may_create`.
    ///
    /// # Errors
    /// A Secret cannot be read. It must not count as deleted then.
    pub(super) async fn keep_own_ca(
        &self,
        ensemble: &ZkEnsemble,
        before: Option<&StoredCa>,
        may_create: bool,
    ) -> Result<StoredCa, Error> {
        let Some(request) = request(ensemble) else { return Ok(StoredCa::default()) };
        let applier = self.applier(ensemble);
        let writer =
            Writer { api: Api::namespaced(self.client.clone(), &applier.namespace), applier, ensemble };

        let (name, copy_name) = (own_secret_name(ensemble.name()), copy_name(ensemble.name()));
        let (secret, copy) = (writer.api.get_opt(&name).await?, writer.api.get_opt(&copy_name).await?);
        let now = Timestamp::now();
        let moment = Moment { now, delay: PROPAGATION.try_into().unwrap_or_default() };
        let read = |secret: &Option<Secret>| CaRecord::read(file(secret.as_ref()?, RECORD), &request);
        let spare = || read(&copy).or_else(|| before?.record.clone());
        let mut record = read(&secret).or_else(|| Some(spare()?.restored(moment)));
        if record.is_none() && !may_create {
            return Ok(StoredCa::default());
        }
        let was_published = ensemble.status.as_ref().is_some_and(|status| status.ca_certificate.is_some());
        let is_lost = record.is_none() && was_published;

        let mut of_user = UserAuthorities::new();
        for name in &request.trusted_secrets {
            if let Some(secret) = writer.api.get_opt(name).await? {
                of_user.insert(name.clone(), file(&secret, AUTHORITY).to_vec());
            }
        }

        // The members' Secret comes first, because the waits in a record count from when members can get its files.
        let outcome = async {
            let next = CaRecord::next(record.clone(), &request, &of_user, moment)?;
            let mut files = next.files();
            writer.put(&name, secret.as_ref(), &files, ReclaimPolicy::Delete).await?;
            record = Some(next);

            files.retain(|key, _| *key == RECORD);
            writer.put(&copy_name, copy.as_ref(), &files, ensemble.spec.storage.reclaim_policy).await?;
            anyhow::Ok(())
        };
        let failure = outcome.await.err().map(|error| error.to_string());
        if is_lost && record.is_some() {
            let note = format!(
                "Secrets {name} and {copy_name} were lost, so the operator has begun with a new CA: give TLS clients the new {AUTHORITY}"
            );
            self.tell(ensemble, Event { warning: true, reason: "CaLost", note: &note, pod: None }).await;
        }

        let mut state = record.as_ref().map(|record| record.state(now)).unwrap_or_default();
        let mut due_at =
            record.as_ref().map_or(now, |record| record.due_at(now).min(moment.after(LOOK_AGAIN)));
        if failure.is_some() {
            state.untrusted_secret = request.trusted_secrets.first().cloned();
            due_at = now;
        }
        Ok(StoredCa {
            fault: failure.or_else(|| name_fault(&request)),
            request: Some(request),
            record,
            state,
            due_at,
        })
    }
}

fn file<'a>(secret: &'a Secret, key: &str) -> &'a [u8] {
    secret.data.as_ref().and_then(|files| files.get(key)).map_or(&[], |content| &content.0)
}

/// Writes the Secrets of one ensemble.
struct Writer<'a> {
    api: Api<Secret>,
    applier: Applier,
    ensemble: &'a ZkEnsemble,
}

impl Writer<'_> {
    /// Gives the Secret `name` these files. `present` is what was read of it, and `policy` says whether it goes with the resource.
    async fn put(
        &self,
        name: &str,
        present: Option<&Secret>,
        files: &BTreeMap<&str, String>,
        policy: ReclaimPolicy,
    ) -> Result<(), Error> {
        let owner = (policy == ReclaimPolicy::Delete).then_some(&self.applier.owner);
        let is_up_to_date = present.is_some_and(|secret| {
            controller(&secret.metadata).map(|found| &found.uid) == owner
                && files.iter().all(|(key, text)| file(secret, key) == text.as_bytes())
        });
        if is_up_to_date || self.applier.live_owner().await?.is_none() {
            return Ok(());
        }

        let data = files.iter().map(|(key, text)| ((*key).to_owned(), ByteString(text.clone().into_bytes())));
        let mut manifest = ca_secret(self.ensemble, name, &data.collect());
        if owner.is_none() {
            manifest.body["metadata"]["ownerReferences"] = Value::Null;
        }

        // Two writers must not each put a CA of their own there. So both requests fail if another came first.
        let field_manager = Some(MANAGER.to_owned());
        match present {
            None => {
                let secret = serde_json::from_value(manifest.body).map_err(Error::Object)?;
                self.api.create(&PostParams { field_manager, ..PostParams::default() }, &secret).await?;
            }
            Some(present) => {
                manifest.body["metadata"]["resourceVersion"] =
                    present.metadata.resource_version.clone().into();
                let params = PatchParams { field_manager, ..PatchParams::default() };
                self.api.patch(name, &params, &Patch::Merge(&manifest.body)).await?;
            }
        }
        info!(
            namespace = self.applier.namespace,
            ensemble = self.ensemble.name(),
            secret = name,
            "certificates written"
        );
        Ok(())
    }
}
