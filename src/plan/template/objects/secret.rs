//! The Secret with the token that the operator needs for requests that change a member. It is created once and never
//! changed, so it is not applied.

use k8s_openapi::api::core::v1::Secret;
use serde_json::json;
use zk_crd::ACTS_SUFFIX;

use super::{Blueprint, Manifest};
use crate::layout::TOKEN_KEY;

/// Name of the Secret of ensemble `name`.
#[must_use]
pub fn token_secret_name(ensemble: &str) -> String {
    format!("{ensemble}{ACTS_SUFFIX}")
}

/// The Secret that holds `token`.
#[must_use]
pub fn token_secret(blueprint: &Blueprint<'_>, token: &str) -> Manifest {
    let body = json!({ "type": "Opaque", "stringData": { TOKEN_KEY: token } });
    blueprint.manifest::<Secret>(&token_secret_name(blueprint.ensemble.name()), body)
}
