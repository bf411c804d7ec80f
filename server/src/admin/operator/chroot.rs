//! `POST /operator/chroot`: carries out the writes that bring the subtree of one application to its wanted state.
//! `GET /operator/chroots` lists the records. `PUT /operator/shares` sets the shares of the tenants.

use std::time::Duration;

use axum::Json;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tracing::warn;
use zk_core::tree::CHROOTS_NODE;
use zk_jute::ErrorCode;
use zk_member_api::{ChrootAnswer, ChrootRecord, ChrootRequest, Share};

use super::chroot_record::{Record, are_planted, records};
use super::chroot_writes::{Writes, planted, writes};
use super::refusal::{Authorized, OperatorRefusal, require_serving};
use super::session::InternalSession;
use super::shares;
use crate::admin::context::Admin;
use crate::clock::wall_ms;

const LIMIT: Duration = Duration::from_secs(10);

pub(super) async fn list(Authorized(admin): Authorized) -> Result<Json<Vec<ChrootRecord>>, OperatorRefusal> {
    require_serving(&admin).await?;
    let tree = admin.tree();
    let summaries = records(&tree).filter_map(|(path, _)| Some(Record::of_path(&tree, &path)?.summary(path)));
    Ok(Json(summaries.collect()))
}

pub(super) async fn change(
    Authorized(admin): Authorized,
    Json(request): Json<ChrootRequest>,
) -> Result<Json<ChrootAnswer>, OperatorRefusal> {
    require_serving(&admin).await?;
    remove_planted(&admin).await?;
    let (tree, rules) = (admin.tree(), admin.config.peer.rules.clone());
    // A walk over a large subtree must not hold up the probes on this thread.
    let writes = spawn_blocking(move || writes(&tree, &request, &rules, wall_ms())).await;
    let writes = writes.map_err(OperatorRefusal::unavailable)?.map_err(OperatorRefusal::invalid)?;
    answer(&admin, writes).await
}

pub(super) async fn set_shares(
    Authorized(admin): Authorized,
    Json(wanted): Json<Vec<Share>>,
) -> Result<Json<ChrootAnswer>, OperatorRefusal> {
    require_serving(&admin).await?;
    remove_planted(&admin).await?;

    // The reconciles of several `ZkNode`s send the same list at the same time, and all but one would lose the race.
    let _turn = admin.shares_turn.lock().await;
    let rest = shares::writes(&admin.tree(), wanted).map_err(OperatorRefusal::unavailable)?;
    answer(&admin, Writes { rest, ..Writes::default() }).await
}

async fn answer(admin: &Admin, writes: Writes) -> Result<Json<ChrootAnswer>, OperatorRefusal> {
    let changes = writes.record.len() + writes.rest.len() + writes.acls.len();
    if changes > 0 {
        let written = timeout(LIMIT, carry_out(admin, &writes)).await;
        written.map_err(|_| OperatorRefusal::unavailable("the ensemble did not answer in time"))??;
    }
    Ok(Json(ChrootAnswer { changes, state: writes.state }))
}

async fn remove_planted(admin: &Admin) -> Result<(), OperatorRefusal> {
    let deletions = Writes { rest: planted(&admin.tree()), ..Writes::default() };
    if deletions.rest.is_empty() {
        return Ok(());
    }
    warn!(
        nodes = deletions.rest.len(),
        "a client may have written {CHROOTS_NODE}, so the server deletes it and writes the records again"
    );
    let _ = timeout(LIMIT, carry_out(admin, &deletions)).await;
    if are_planted(&admin.tree()) {
        Err(OperatorRefusal::unavailable(format!("{CHROOTS_NODE} is not deleted yet")))
    } else {
        Ok(())
    }
}

async fn carry_out(admin: &Admin, writes: &Writes) -> Result<(), OperatorRefusal> {
    // The application may delete or change a node meanwhile. The next request looks at it again.
    const RACES: [i32; 2] = [ErrorCode::NoNode as i32, ErrorCode::BadVersion as i32];
    let mut session = InternalSession::open(admin).await?;
    for (stage, tolerated) in [(&writes.record, &[][..]), (&writes.rest, &[]), (&writes.acls, &RACES)] {
        if let Some(code) = session.write(stage).await?.into_iter().find(|code| !tolerated.contains(code)) {
            return Err(OperatorRefusal::unavailable(format!("a write failed with the error code {code}")));
        }
    }
    Ok(())
}
