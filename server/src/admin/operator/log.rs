//! `GET /operator/log?after=ZXID`: the next committed transactions, as a log file. The member keeps no file for a
//! backup. If it no longer has the transactions, it answers 410, and the backup goes on from a snapshot.
//!
//! `GET /operator/position`: the clock of the member and its last transaction. With `beyond=ZXID&wait_ms=N`, the answer
//! waits for a later transaction.

use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::{Extension, Query};
use axum::http::StatusCode;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::info;
use zk_jute::Zxid;
use zk_store::FileDisk;
use zk_store::log_segment::{self, Bookmark, WantedRange};

use super::refusal::{Authorized, OperatorRefusal, require_serving};
use crate::admin::admin_actions::Caller;
use crate::admin::guarded::guarded;
use crate::clock::wall_ms;
use crate::disk::store_config::store_config;
use crate::net::log_limit::LogLimit;

const SEGMENT_BYTES: usize = 8 << 20;
const WAIT_MAX: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The end of the last segment. The lock also limits the reads to one at a time.
static BOOKMARK: Mutex<Option<Bookmark>> = Mutex::const_new(None);
/// The agent of a backup asks all the time, so each caller gets one line in ten minutes.
static LINES: LogLimit = LogLimit::new(Duration::from_secs(600));

#[derive(Deserialize)]
pub(super) struct Arguments {
    after: zk_member_api::Zxid,
}

pub(super) async fn segment(
    Authorized(admin): Authorized,
    Extension(caller): Extension<Caller>,
    Query(Arguments { after }): Query<Arguments>,
) -> Result<Bytes, OperatorRefusal> {
    let place = admin
        .transfers
        .unsent_segments
        .clone()
        .acquire_owned()
        .await
        .map_err(OperatorRefusal::unavailable)?;
    let mut kept = BOOKMARK.lock().await;
    require_serving(&admin).await?;
    let until = admin.shared.tree.read().last_processed();
    let from = caller.address();
    // The address is the cause too, so that the lines of some callers do not hide another caller.
    if let Some(since_last_line) = LINES.admit(from.ip(), &from.ip().to_string()) {
        info!(caller = %from, %after, since_last_line, "sending transactions from the log");
    }
    let store = store_config(&admin.config.storage);
    let read = spawn_blocking(move || {
        let bookmark = kept.take();
        let wanted =
            WantedRange { after: Zxid(after.0), until, bytes: SEGMENT_BYTES, bookmark: bookmark.as_ref() };
        let segment = log_segment::read(&FileDisk, &store, wanted).map_err(OperatorRefusal::unavailable)?;
        let segment = segment.ok_or_else(|| {
            OperatorRefusal(StatusCode::GONE, format!("the logs do not continue after {after}"))
        })?;
        *kept = segment.end.or(bookmark);
        Ok(guarded(segment.bytes, place))
    });
    read.await.map_err(OperatorRefusal::unavailable)?
}

#[derive(Deserialize)]
pub(super) struct Wait {
    #[serde(default)]
    beyond: zk_member_api::Zxid,
    #[serde(default)]
    wait_ms: u64,
}

pub(super) async fn position(Authorized(admin): Authorized, Query(wait): Query<Wait>) -> Json<Value> {
    let end = Instant::now() + Duration::from_millis(wait.wait_ms).min(WAIT_MAX);
    let last = || admin.shared.tree.read().last_processed();
    while last().0 <= wait.beyond.0 && Instant::now() < end {
        sleep(POLL_INTERVAL).await;
    }
    Json(json!({ "clock_ms": wall_ms(), "zxid": last().to_string() }))
}
