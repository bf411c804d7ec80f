//! Commands about clients: their connections, sessions and watches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Value, json};
use zk_core::watch::{by_path, by_session};
use zk_jute::SessionId;

use crate::admin::context::Admin;
use crate::admin::json::merge;
use crate::admin::viewer::Viewer;
use crate::net::connections::ConnView;

/// `connections`. Without `viewer`, the part of `stats` about connections, which has no sessions.
pub(super) fn connections(admin: &Admin, viewer: Option<&Viewer>) -> Value {
    let (secure, plain): (Vec<_>, Vec<_>) = admin.connections.all().into_iter().partition(|conn| conn.secure);
    let list = |conns: Vec<Arc<ConnView>>| -> Vec<Value> {
        conns.iter().filter_map(|conn| connection(conn, viewer)).collect()
    };
    json!({ "connections": list(plain), "secure_connections": list(secure) })
}

/// `None` for a connection that has sent nothing yet.
fn connection(conn: &ConnView, viewer: Option<&Viewer>) -> Option<Value> {
    let info = conn.info()?;
    let value = json!({
        "remote_socket_address": conn.remote.to_string(),
        "interest_ops": 1,
        "outstanding_requests": info.queued,
        "packets_received": info.packets_received,
        "packets_sent": info.packets_sent,
    });
    let Some(viewer) = viewer else { return Some(value) };
    let more = json!({
        "session_id": viewer.session(info.session),
        "last_operation": info.last_op,
        "established": info.established_ms,
        "session_timeout": info.timeout_ms,
        "last_cxid": info.last_cxid,
        "last_zxid": info.last_zxid,
        "last_response_time": info.last_response_ms,
        "last_latency": info.last_latency_ms,
        "min_latency": info.min_latency_ms,
        "avg_latency": info.avg_latency_ms,
        "max_latency": info.max_latency_ms,
    });
    Some(merge(value, more))
}

/// `watch_summary`.
pub(super) fn watch_summary(admin: &Admin) -> Value {
    let summary = admin.shared.watches.lock().summary();
    json!({
        "num_connections": summary.connections,
        "num_paths": summary.paths,
        "num_total_watches": summary.total,
    })
}

/// `watches`.
pub(super) fn watches(admin: &Admin, viewer: &Viewer) -> Value {
    let report = by_session(&admin.shared.watches);
    let paths = |paths: BTreeSet<Arc<str>>| {
        paths.iter().filter(|path| viewer.sees(path)).map(ToString::to_string).collect::<Vec<_>>()
    };
    let report: BTreeMap<String, _> = report
        .into_iter()
        .map(|(session, watched)| (viewer.session(session).to_string(), paths(watched)))
        .collect();
    json!({ "session_id_to_watched_paths": report })
}

/// `watches_by_path`.
pub(super) fn watches_by_path(admin: &Admin, viewer: &Viewer) -> Value {
    let report = by_path(&admin.shared.watches);
    let ids = |sessions: BTreeSet<SessionId>| {
        sessions.into_iter().map(|session| viewer.session(session)).collect::<Vec<_>>()
    };
    let report: BTreeMap<String, _> = report
        .into_iter()
        .filter(|(path, _)| viewer.sees(path))
        .map(|(path, sessions)| (path.to_string(), ids(sessions)))
        .collect();
    json!({ "path_to_session_ids": report })
}
