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
use zk_jute::Zxid;
use zk_jute::epochs::skip_epochs;

use super::refusal::{Authorized, OperatorRefusal};
use crate::admin::admin_actions::Caller;
use crate::admin::transfer::receive;

/// Epochs that are left to each earlier restore that the caller knows of, however little time has passed since.
const EPOCHS_OF_A_RESTORE: i64 = 10;

#[derive(Deserialize)]
pub(super) struct Arguments {
    /// Sessions may go on only if the snapshot has every write that their clients know of.
    #[serde(default)]
    keep_sessions: bool,
    #[serde(default)]
    earlier_restores: u16,
}

/// The zxid at which an ensemble begins with a snapshot of `zxid`, at the Unix time `wall_ms`.
fn first_zxid(zxid: Zxid, wall_ms: i64, earlier_restores: u16) -> Zxid {
    let zxid = zxid.max(Zxid::ZERO);
    let skipped = Zxid::new(skip_epochs(zxid.epoch(), wall_ms), zxid.counter());
    Zxid(skipped.0.saturating_add((i64::from(earlier_restores) * EPOCHS_OF_A_RESTORE) << 32))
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
    tree_snapshot.advance_to(first_zxid(zxid, crate::clock::wall_ms(), earlier_restores));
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
        let epoch = |seconds: i64, earlier| {
            first_zxid(Zxid(5 << 32), seconds.saturating_mul(1000), earlier).epoch().get()
        };
        let now = 1_800_000_000;
        assert!(epoch(now + 120, 0) >= epoch(now, 0) + 4);
        assert!(epoch(now, 1) >= epoch(now, 0) + 4);
        assert_eq!(epoch(0, 0), 1005);
        assert!(epoch(i64::MAX, u16::MAX) < 1 << 24);
    }
}
