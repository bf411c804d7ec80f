//! The admin commands `snapshot` and `restore`, which download and upload a database (upstream `SnapshotCommand`,
//! `RestoreCommand`).
//!
//! A member with `admin.actsTokenFile` admits only the token. On others, the caller needs an [`Authority`], and the ACL of
//! every node counts too, unless the settings switch a command on explicitly. A snapshot is streamed from memory and needs
//! no space on the disk. An uploaded one is checked completely before it is used.

use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::{Buf, Bytes};
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{info, warn};
use zk_core::admin_actions::{ActionResult, AdminAction, NOT_IN_ENSEMBLE, NOT_REPLACEABLE, UploadedSnapshot};
use zk_core::config::Rules;
use zk_core::tree::DataTree;
use zk_jute::records::Id;
use zk_store::{read_snapshot, stream_snapshot};

use super::admin_actions::Caller;
use super::authority::{Authority, authority};
use super::context::Admin;
use super::java_text::NOT_SERVING;
use super::json::{Arguments, pretty};
use super::snapshot_headroom::{BoundedBuilder, SnapshotHeadroom};
use crate::audit::{self, AuditOutcome};
use crate::metrics::Counter;

const NOT_READABLE: &str = "Not authorized: the snapshot has nodes or ACLs that this identity may not read. Authenticate as the super user, or set \
                            admin.snapshot.enabled=true, with which the ACL of / alone decides";

const NEEDS_TOKEN: &str = "Not authorized: this command needs the token of admin.actsTokenFile";

/// Chunks between the database and the connection, each of 256 KiB or one node.
const CHUNKS_MAX: usize = 4;

/// How long the answer to `restore` waits until the server serves the restored database.
const SERVES_AGAIN: Duration = Duration::from_secs(10);

/// The two commands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Transfer {
    Snapshot,
    Restore,
}

impl Transfer {
    /// Primary names.
    pub(super) const NAMES: [&'static str; 2] = ["restore", "snapshot"];

    pub(super) fn named(name: &str) -> Option<Self> {
        match name {
            "snapshot" | "snap" => Some(Self::Snapshot),
            "restore" | "rest" => Some(Self::Restore),
            _ => None,
        }
    }
}

/// The status and the reason of a refused transfer.
struct RefusedTransfer(StatusCode, String);

impl RefusedTransfer {
    fn new(status: StatusCode, why: impl Into<String>) -> Self {
        Self(status, why.into())
    }

    fn failed(why: &impl ToString) -> Self {
        Self(StatusCode::INTERNAL_SERVER_ERROR, why.to_string())
    }
}

/// One request.
pub(super) struct TransferRequest {
    pub(super) caller: Caller,
    pub(super) name: String,
    pub(super) method: Method,
    pub(super) headers: HeaderMap,
    pub(super) arguments: Arguments,
}

/// Runs a command. Makes the checks of upstream in the same order, with the same status codes.
pub(super) async fn run(
    admin: &Arc<Admin>,
    transfer: Transfer,
    request: TransferRequest,
    body: Body,
) -> Response {
    let (name, caller) = (request.name.clone(), request.caller.clone());
    let done = match transfer {
        Transfer::Snapshot => snapshot(admin, request).await,
        Transfer::Restore => restore(admin, request, body).await,
    };
    done.unwrap_or_else(|RefusedTransfer(status, why)| {
        caller.log_refusal(&name, &why);
        answer(status, &json!({ "command": name, "error": why }))
    })
}

fn answer(status: StatusCode, value: &Value) -> Response {
    (status, [(CONTENT_TYPE, "application/json")], pretty(value)).into_response()
}

/// A request that may go on.
struct AdmittedTransfer {
    has_token: bool,
    /// For the audit log.
    user: String,
    /// The identities that the ACL of every node must allow the command; `None` if those ACLs do not count.
    restricted_to: Option<Vec<Id>>,
}

/// Checks that the caller may use the command, and that `setting` does not disable it. With the operator's token, it is
/// always enabled.
async fn admit(
    admin: &Admin,
    request: &TransferRequest,
    method: &Method,
    (setting, enabled): (&str, Option<bool>),
) -> Result<AdmittedTransfer, RefusedTransfer> {
    if request.method != *method {
        return Err(RefusedTransfer::new(
            StatusCode::METHOD_NOT_ALLOWED,
            format!("this command needs the method {method}"),
        ));
    }
    if !admin.status_sample().await.peer_status.serving {
        return Err(RefusedTransfer::new(StatusCode::OK, NOT_SERVING));
    }
    let proven = authority(admin, &request.caller, &request.headers).await;
    let proven = proven.map_err(|(status, why)| RefusedTransfer::new(status, why))?;

    // Any client may be able to add itself to the ACL of `/`, so no login stands in for the token.
    let lacks_token = admin.config.admin.acts_token_file.is_some() && !matches!(proven, Authority::Token);
    if lacks_token {
        return Err(RefusedTransfer::new(StatusCode::FORBIDDEN, NEEDS_TOKEN));
    }

    let user = match &proven {
        Authority::Token => "admin.actsTokenFile".to_owned(),
        Authority::AllNodes(ids) | Authority::Root(ids) => audit::user_of(ids),
    };
    match (proven, enabled) {
        (Authority::Token, _) => Ok(AdmittedTransfer { has_token: true, user, restricted_to: None }),
        (_, Some(false)) => Err(RefusedTransfer::new(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("the command is disabled: set {setting}=true"),
        )),
        (Authority::Root(ids), None) => {
            Ok(AdmittedTransfer { has_token: false, user, restricted_to: Some(ids) })
        }
        _ => Ok(AdmittedTransfer { has_token: false, user, restricted_to: None }),
    }
}

/// Refuses with `why` unless the ACLs of `tree` allow the command to `ids`.
async fn require_acls(
    admin: &Admin,
    tree: &DataTree,
    ids: Option<Vec<Id>>,
    allows: fn(&DataTree, &[Id], &Rules) -> bool,
    why: &str,
) -> Result<(), RefusedTransfer> {
    let Some(ids) = ids else { return Ok(()) };
    let (tree, config) = (tree.clone(), admin.config.clone());
    let allowed = spawn_blocking(move || allows(&tree, &ids, &config.peer.rules)).await;
    allowed
        .map_err(|e| RefusedTransfer::failed(&e))?
        .then_some(())
        .ok_or_else(|| RefusedTransfer::new(StatusCode::FORBIDDEN, why))
}

/// Checks that the last command of this kind is long enough ago. Returns its time, which the caller must put back if
/// the present command fails.
fn check_rate_limit(
    admin: &Admin,
    last: &Mutex<Option<Instant>>,
    limited: &Counter,
) -> Result<Option<Instant>, RefusedTransfer> {
    let (interval, mut last) = (admin.config.admin.transfer_interval, last.lock());
    if last.is_some_and(|at| at.elapsed() <= interval) {
        limited.add(1);
        let why = format!("once in {} ms (admin.rateLimiterIntervalInMS)", interval.as_millis());
        return Err(RefusedTransfer::new(StatusCode::TOO_MANY_REQUESTS, why));
    }
    Ok(last.replace(Instant::now()))
}

async fn snapshot(admin: &Arc<Admin>, request: TransferRequest) -> Result<Response, RefusedTransfer> {
    let metrics = &admin.metrics;
    let setting = ("admin.snapshot.enabled", admin.config.admin.snapshot_enabled);
    let AdmittedTransfer { has_token, restricted_to, .. } =
        admit(admin, &request, &Method::GET, setting).await?;
    let streaming = request.arguments.get("streaming").is_none_or(|text| text.eq_ignore_ascii_case("true"));
    // The limit must not delay a backup, or its next attempt.
    if streaming && has_token {
        return stream_out(admin, &request.caller, None).await;
    }
    let previous = check_rate_limit(admin, &admin.transfers.snapshot, &metrics.snapshots_rate_limited)?;
    let done = if streaming {
        stream_out(admin, &request.caller, restricted_to).await
    } else {
        save(admin, &request.name).await
    };
    if done.is_err() {
        *admin.transfers.snapshot.lock() = previous;
        metrics.snapshot_errors.add(1);
    }
    done
}

/// Writes a snapshot to the data directory.
async fn save(admin: &Admin, name: &str) -> Result<Response, RefusedTransfer> {
    let done = admin.admin_actions.ask_core(AdminAction::Snapshot).await;
    let ActionResult::Snapshot(zxid) = done.map_err(|failure| RefusedTransfer::failed(&failure.error))?
    else {
        return Err(RefusedTransfer::failed(&"the core gave an unexpected answer"));
    };
    let file = admin.snap_dir().join(admin.config.storage.compression.file_name(zxid));
    let size = tokio::fs::metadata(&file).await.map_err(|e| RefusedTransfer::failed(&e))?.len();
    let headers = [("last_zxid", zxid.to_string()), ("snapshot_size", size.to_string())];
    Ok((headers, answer(StatusCode::OK, &json!({ "command": name, "error": null }))).into_response())
}

/// Streams a snapshot to the caller. A first pass computes its length, so that the client notices a transfer that was
/// cut.
async fn stream_out(
    admin: &Admin,
    caller: &Caller,
    ids: Option<Vec<Id>>,
) -> Result<Response, RefusedTransfer> {
    let place = admin.transfers.downloads.clone().try_acquire_owned().map_err(|_| {
        RefusedTransfer::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "too many snapshots are being downloaded: try again",
        )
    })?;
    let tree_snapshot = Arc::new(admin.tree());
    require_acls(admin, &tree_snapshot, ids, DataTree::is_readable_by, NOT_READABLE).await?;
    let zxid = tree_snapshot.last_processed();
    let measured = tree_snapshot.clone();
    let size = spawn_blocking(move || stream_snapshot(&*measured, zxid, &mut |_| Ok(())))
        .await
        .map_err(|e| RefusedTransfer::failed(&e))?
        .map_err(|e| RefusedTransfer::failed(&e))?;
    info!(%zxid, bytes = size, caller = %caller.address(), "sending a snapshot");
    let (sender, receiver) = mpsc::channel::<Bytes>(CHUNKS_MAX);
    let (metrics, headroom) = (admin.metrics.clone(), SnapshotHeadroom::of(admin));
    spawn_blocking(move || {
        let (_place, began) = (place, Instant::now());
        let send = |chunk: Option<Bytes>| {
            chunk.map_or(Ok(()), |chunk| headroom.send(&tree_snapshot, &sender, chunk))
        };
        let mut last = None;
        let written = stream_snapshot(&*tree_snapshot, zxid, &mut |bytes| {
            send(last.replace(Bytes::copy_from_slice(bytes)))
        });
        // Count the snapshot before the last chunk is sent: a client that has all of it may read the metrics at once.
        match written {
            Ok(_) => metrics.snapshot_time.record_time(began.elapsed()),
            Err(failure) => {
                return warn!(%zxid, error = %failure, "the client did not read the whole snapshot");
            }
        }
        let _ = send(last);
    });
    let caller = caller.clone();
    let chunks = stream::unfold((receiver, caller), |(mut receiver, caller)| async move {
        let chunk = receiver.recv().await?;
        caller.moved();
        Some((Ok::<_, io::Error>(chunk), (receiver, caller)))
    });
    let headers = [
        (CONTENT_TYPE.as_str(), "application/octet-stream".to_owned()),
        (CONTENT_LENGTH.as_str(), size.to_string()),
        ("last_zxid", zxid.to_string()),
        ("snapshot_size", size.to_string()),
    ];
    Ok((headers, Body::from_stream(chunks)).into_response())
}

async fn restore(
    admin: &Arc<Admin>,
    request: TransferRequest,
    body: Body,
) -> Result<Response, RefusedTransfer> {
    let metrics = &admin.metrics;
    let setting = ("admin.restore.enabled", admin.config.admin.restore_enabled);
    let AdmittedTransfer { restricted_to, user, .. } = admit(admin, &request, &Method::POST, setting).await?;
    // The core would refuse this too, but only after the whole upload.
    if admin.members.committed().is_some() {
        return Err(RefusedTransfer::new(StatusCode::CONFLICT, NOT_IN_ENSEMBLE));
    }
    let previous = check_rate_limit(admin, &admin.transfers.restore, &metrics.restores_rate_limited)?;
    let began = Instant::now();
    let done = take_in(admin, &request.caller, restricted_to, body).await;
    if admin.config.peer.rules.audit {
        audit::restore(
            &user,
            request.caller.address().ip(),
            if done.is_ok() { AuditOutcome::Success } else { AuditOutcome::Failure },
        );
    }
    match &done {
        Ok(_) => metrics.restore_time.record_time(began.elapsed()),
        Err(_) => {
            *admin.transfers.restore.lock() = previous;
            metrics.restore_errors.add(1);
        }
    }
    let zxid = done?;
    Ok(answer(StatusCode::OK, &json!({ "last_zxid": zxid, "command": request.name, "error": null })))
}

/// Reads and checks an uploaded snapshot.
pub(super) async fn receive(admin: &Admin, caller: &Caller, body: Body) -> Result<DataTree, String> {
    let (sender, receiver) = mpsc::channel::<io::Result<Bytes>>(CHUNKS_MAX);
    let headroom = SnapshotHeadroom::of(admin);
    let reading = spawn_blocking(move || {
        read_uploaded_snapshot(Incoming { receiver, chunk: Bytes::new() }, headroom.builder())
    });
    let mut chunks = body.into_data_stream();
    while let Some(chunk) = chunks.next().await {
        caller.moved();
        // The reader stops early if it refuses the snapshot.
        if sender.send(chunk.map_err(io::Error::other)).await.is_err() {
            break;
        }
    }
    drop(sender);
    reading.await.map_err(|error| error.to_string())?
}

/// Makes the snapshot the history of this server. Returns its zxid.
async fn take_in(
    admin: &Admin,
    caller: &Caller,
    ids: Option<Vec<Id>>,
    body: Body,
) -> Result<i64, RefusedTransfer> {
    let _upload = admin.transfers.upload.lock().await;
    // This saves the upload. The core decides, because clients can create nodes until then.
    let replaceable = |tree: &DataTree, ids: &[Id], rules: &Rules| tree.is_replaceable_by(tree, ids, rules);
    require_acls(admin, &admin.tree(), ids.clone(), replaceable, NOT_REPLACEABLE).await?;
    let tree_snapshot = receive(admin, caller, body).await.map_err(|why| RefusedTransfer::failed(&why))?;
    let (zxid, nodes) = (tree_snapshot.last_processed(), tree_snapshot.node_count());
    info!(%zxid, nodes, caller = %caller.address(), "restoring a snapshot");
    let keep_sessions = admin.config.admin.restore_keeps_sessions;
    let restore = AdminAction::Restore {
        tree_snapshot: UploadedSnapshot(Arc::new(tree_snapshot)),
        keep_sessions,
        caller: ids,
    };
    match admin.admin_actions.ask_core(restore).await {
        Ok(ActionResult::Restored(zxid)) => {
            // The client continues as soon as it has the answer, so the server must serve by then.
            let end = Instant::now() + SERVES_AGAIN;
            while !admin.status_sample().await.peer_status.serving && Instant::now() < end {
                sleep(Duration::from_millis(5)).await;
            }
            Ok(zxid.0)
        }
        Ok(other) => Err(RefusedTransfer::failed(&format!("the core gave an unexpected answer: {other:?}"))),
        Err(failure) if failure.error == NOT_REPLACEABLE => {
            Err(RefusedTransfer::new(StatusCode::FORBIDDEN, failure.error))
        }
        Err(failure) => Err(RefusedTransfer::failed(&failure.error)),
    }
}

fn read_uploaded_snapshot(from: Incoming, mut builder: BoundedBuilder) -> Result<DataTree, String> {
    let read = read_snapshot(from, Path::new("the request's body"), &mut builder);
    let builder = builder.finish()?;
    let tail = read.map_err(|e| e.to_string())?;
    let zxid = tail.last_processed.ok_or(
        "the snapshot does not end with its zxid: it is cut short, or a server before 3.9 wrote it, or one with serializeLastProcessedZxid.enabled=false",
    )?;
    builder.finish(tail, zxid).map(DataTree::without_proof)
}

/// The body of a request as a blocking reader.
struct Incoming {
    receiver: mpsc::Receiver<io::Result<Bytes>>,
    chunk: Bytes,
}

impl Read for Incoming {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty() {
            match self.receiver.blocking_recv() {
                Some(chunk) => self.chunk = chunk?,
                None => return Ok(0),
            }
        }
        let len = buf.len().min(self.chunk.len());
        self.chunk.copy_to_slice(&mut buf[..len]);
        Ok(len)
    }
}
