//! `POST /operator/seed`: gives a snapshot to the first member of a new ensemble. A member with a history refuses.

use std::sync::Arc;

use axum::Json;
use axum::body::Body;
use axum::extract::{Extension, Query};
use axum::http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};
use tracing::info;
use zk_core::admin_actions::{AdminAction, UploadedSnapshot};
use zk_jute::epochs::skip_epochs;
use zk_jute::{Epoch, Zxid};
use zk_store::{FileDisk, highest_retained_epoch};

use super::refusal::{Authorized, OperatorRefusal};
use crate::admin::admin_actions::Caller;
use crate::admin::transfer::receive;
use crate::disk::store_config::store_config;

#[derive(Deserialize)]
pub(super) struct Arguments {
    /// Sessions may go on only if the snapshot has every write that their clients know of.
    #[serde(default)]
    keep_sessions: bool,
    #[serde(default)]
    earlier_restores: u16,
}

/// The zxid at which an ensemble begins with a snapshot of `zxid`. Each earlier restore of that snapshot has skipped epochs too, and
/// its clients may have seen those. The data that this restore replaces has the epoch `replaced`.
fn first_zxid(zxid: Zxid, earlier_restores: u16, replaced: Epoch) -> Zxid {
    let zxid = zxid.max(Zxid::ZERO);
    let epoch = (0..=earlier_restores).fold(zxid.epoch(), |epoch, _| skip_epochs(epoch));
    Zxid::new(epoch.max(skip_epochs(replaced)), zxid.counter())
}

pub(super) async fn install(
    Authorized(admin): Authorized,
    Extension(caller): Extension<Caller>,
    Query(Arguments { keep_sessions, earlier_restores }): Query<Arguments>,
    body: Body,
) -> Result<Json<Value>, OperatorRefusal> {
    let conflict = |why: &str| OperatorRefusal(StatusCode::CONFLICT, why.to_owned());
    let _upload = admin.transfers.upload.lock().await;
    if !admin.status_sample().await.peer_status.no_history || admin.config.following.is_some() {
        return Err(conflict(
            "this member has data, or follows another ensemble: restore into a new ensemble",
        ));
    }
    let mut tree_snapshot = receive(&admin, &caller, body).await.map_err(OperatorRefusal::invalid)?;
    let (zxid, nodes) = (tree_snapshot.last_processed(), tree_snapshot.node_count());
    info!(%zxid, nodes, keep_sessions, caller = %caller.address(), "beginning with a snapshot");
    let replaced = highest_retained_epoch(&FileDisk, &store_config(&admin.config.storage));
    tree_snapshot.advance_to(first_zxid(zxid, earlier_restores, replaced));
    let restore = AdminAction::Restore {
        tree_snapshot: UploadedSnapshot(Arc::new(tree_snapshot)),
        keep_sessions,
        caller: None,
    };
    admin.admin_actions.ask_core(restore).await.map_err(|failure| conflict(&failure.error))?;
    Ok(Json(json!({ "zxid": zxid.to_string() })))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: two restores of one backup began at the same epoch, and the second refused the clients of the first.
    #[test]
    fn a_later_restore_begins_at_a_later_epoch_that_empty_members_believe() {
        let epoch = |earlier| first_zxid(Zxid(5 << 32), earlier, Epoch::ZERO).epoch().get();
        assert_eq!([epoch(0), epoch(1)], [1005, 2005]);
        assert_eq!(first_zxid(Zxid(5 << 32), 1, Epoch::new(70_000)).epoch().get(), 71_000);
        assert!(epoch(u16::MAX) < 1 << 21);
    }
}
