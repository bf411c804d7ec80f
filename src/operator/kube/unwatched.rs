//! Reads objects that the operator does not watch: Secrets, which it may only read by name, and the PodMonitor. It
//! reads them rarely, and always before it carries out a step.

use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Secret;
use kube::api::Api;
use zk_crd::ZkEnsemble;
use zk_plan::template::objects::{POD_MONITOR, TOKEN_KEY, token_secret_name};
use zk_plan::{secrets_of, session_secret_name};

use super::apply::{Applied, Mark};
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
    /// Whether the resource asks for the secret of session passwords, and it exists.
    pub(super) has_session_secret: bool,
    pub(super) monitor: Option<Mark>,
    /// The Secrets that were looked up.
    secrets: Vec<String>,
    at: Instant,
}

impl UnwatchedObjects {
    /// Whether the result can still be used if the operator does nothing.
    pub(super) fn is_current(&self, ensemble: &ZkEnsemble, applied: &Applied) -> bool {
        self.token.is_some()
            && self.has_session_secret == ensemble.spec.secret_session_passwords
            && self.missing_secrets.is_empty()
            && self.secrets.iter().map(String::as_str).eq(secrets_of(ensemble))
            && self.monitor.as_ref() == applied.mark(POD_MONITOR, ensemble.name())
            && self.at.elapsed() < CURRENT
    }
}

impl Cluster {
    /// Reads all of these objects.
    ///
    /// # Errors
    /// The API server refused, or did not answer.
    pub(super) async fn read_unwatched(
        &self,
        ensemble: &ZkEnsemble,
        applied: &Applied,
    ) -> Result<UnwatchedObjects, Error> {
        let (name, namespace) = (ensemble.name(), ensemble.metadata.namespace.as_deref().unwrap_or_default());
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), namespace);
        let monitor = match ensemble.spec.metrics.pod_monitor || applied.may_have(POD_MONITOR) {
            true => self.applier(ensemble).mark(POD_MONITOR, name).await?,
            false => None,
        };
        Ok(UnwatchedObjects {
            token: secrets.get_opt(&token_secret_name(name)).await?.and_then(|secret| token(&secret)),
            missing_secrets: missing_secrets(&secrets, ensemble).await?,
            has_session_secret: ensemble.spec.secret_session_passwords
                && secrets.get_metadata_opt(&session_secret_name(name)).await?.is_some(),
            monitor,
            secrets: secrets_of(ensemble).into_iter().map(str::to_owned).collect(),
            at: Instant::now(),
        })
    }
}

/// Secrets that members need and that do not exist. The operator does not read the contents of the others.
async fn missing_secrets(api: &Api<Secret>, ensemble: &ZkEnsemble) -> Result<Vec<String>, Error> {
    let mut missing = Vec::new();
    for name in secrets_of(ensemble) {
        if api.get_metadata_opt(name).await?.is_none() {
            missing.push(name.to_owned());
        }
    }
    Ok(missing)
}

pub(super) fn token(secret: &Secret) -> Option<String> {
    let bytes = secret.data.as_ref()?.get(TOKEN_KEY)?;
    String::from_utf8(bytes.0.clone()).ok().map(|text| text.trim().to_owned()).filter(|text| !text.is_empty())
}
