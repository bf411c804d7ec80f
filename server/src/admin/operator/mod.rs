//! `/operator/*` on the admin port: what the operator needs for backups, migrations and applications. All but `source`
//! need the token of `admin.actsTokenFile`.

pub(crate) mod applications;
mod chroot;
mod chroot_identities;
mod chroot_quota;
pub(crate) mod chroot_record;
mod chroot_writes;
mod log;
pub(super) mod refusal;
mod seed;
pub(super) mod session;
pub(super) mod shares;
mod source;
mod tree_writes;

use std::sync::Arc;

use axum::Router;
use axum::routing::{get, post, put};

use super::context::Admin;

pub(super) fn router() -> Router<Arc<Admin>> {
    Router::new()
        .route("/operator/chroot", post(chroot::change))
        .route("/operator/chroots", get(chroot::list))
        .route("/operator/log", get(log::segment))
        .route("/operator/position", get(log::position))
        .route("/operator/seed", post(seed::install))
        .route("/operator/shares", put(chroot::set_shares))
        .route("/operator/source", get(source::look))
}
