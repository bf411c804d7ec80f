//! The Secrets whose content the operator generates: the token for admin requests that change a member, the administrator's password,
//! the secret from which session passwords derive, and the certificates. The controller changes only those with the certificates.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use serde_json::json;
use zk_core::config::SUPER_USER;
use zk_crd::{ACTS_SUFFIX, ZkEnsemble};

use super::{DesiredState, Manifest, ObjectKind};
use crate::layout::{PASSWORD_KEY, TOKEN_KEY};
use crate::template::secrets::{session_key, session_secret_name};
use crate::template::transition::TransitionLevel;

/// The name of the Secret with the admin token of `ensemble`.
#[must_use]
pub fn token_secret_name(ensemble: &str) -> String {
    format!("{ensemble}{ACTS_SUFFIX}")
}

/// The Secret that holds `token`.
#[must_use]
pub fn token_secret(desired_state: &DesiredState<'_>, token: &str) -> Manifest {
    let body = json!({ "type": "Opaque", "stringData": { TOKEN_KEY: token } });
    desired_state.manifest::<Secret>(&token_secret_name(desired_state.ensemble.name()), body)
}

/// The name of the Secret with the administrator's password.
#[must_use]
pub fn administrator_secret_name(ensemble: &str) -> String {
    format!("{ensemble}.admin{ACTS_SUFFIX}")
}

/// The Secret with the `digest` login of the administrator, to whom no ACL applies.
#[must_use]
pub fn administrator_secret(desired_state: &DesiredState<'_>, password: &str) -> Manifest {
    let body = json!({ "type": "kubernetes.io/basic-auth", "stringData": { "username": SUPER_USER, PASSWORD_KEY: password } });
    desired_state.manifest::<Secret>(&administrator_secret_name(desired_state.ensemble.name()), body)
}

/// A Secret called `name` with `files` of the operator's CA.
#[must_use]
pub fn ca_secret(ensemble: &ZkEnsemble, name: &str, files: &BTreeMap<String, ByteString>) -> Manifest {
    let body = json!({ "type": "Opaque", "data": files });
    let mut secret = Manifest::owned_by(ensemble, ObjectKind::of::<Secret>(), name, body);
    super::argo_cd::keep_from_argo(&mut secret.body);
    secret
}

/// The Secret with a `sessionSecretFile` for each [`TransitionLevel`], the steps in which members change to the secret.
///
/// A member derives new passwords from the first line of its file, and accepts those of every line. The line `upstream` stands for
/// the passwords of Apache ZooKeeper.
#[must_use]
pub fn session_secret(desired_state: &DesiredState<'_>, secret: &str) -> Manifest {
    let body = json!({ "type": "Opaque", "immutable": true, "stringData": {
        session_key(TransitionLevel::Accepted): format!("upstream\n{secret}\n"),
        session_key(TransitionLevel::Preferred): format!("{secret}\nupstream\n"),
        session_key(TransitionLevel::Required): format!("{secret}\n"),
    }});
    desired_state.manifest::<Secret>(&session_secret_name(desired_state.ensemble.name()), body)
}
