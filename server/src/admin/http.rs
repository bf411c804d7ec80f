//! HTTP for operators: `/commands` (upstream `JettyAdminServer`), `/metrics`, the health checks, and `/acts` of
//! [`crate::admin_actions`].
//!
//! All but the admin actions, `restore`, `shed_connections`, `/operator/chroot` and `/insight` is read-only, except that some
//! commands reset counters. Like upstream, the reports need no authentication; [`super::viewer`] says what they leave out
//! then.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{Extension, Path, Query, State};
use axum::http::header::{ALLOW, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderName, Method, StatusCode};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use serde_json::json;
use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;
use tracing::error;
use zk_http::ConnectionTimeouts;

use super::admin_actions::Caller;
use super::authority::authority;
use super::context::Admin;
use super::guarded::guarded;
use super::json::{Arguments, pretty};
use super::transfer::{self, Transfer, TransferRequest};
use super::viewer::Viewer;
use super::{admin_actions, commands, exposition, health, insight, operator, shed};
use crate::net::listen::Listener;
use crate::net::stream::{Acceptor, Stream, refused};

/// Commands that run at a time, each on a thread.
static IN_FLIGHT: Semaphore = Semaphore::const_new(8);

/// How long a connection may stay open. After that it closes behind its present answer. This limit and the idle limit
/// free the slots.
const CONNECTION_LIMIT: Duration = Duration::from_secs(120);

/// Serves the admin port. Does not return.
pub(crate) async fn serve_admin(listener: Listener, acceptor: Acceptor, admin: Arc<Admin>) {
    let commands = commands_router(&admin.config.admin.command_url).route("/metrics", get(metrics));
    let router = commands
        .merge(health::router())
        .merge(admin_actions::router())
        .merge(operator::router())
        .merge(insight::router());
    serve(listener, acceptor, router, admin, "admin port").await;
}

/// Serves a port of `metricsProvider.httpPort` or `httpsPort`. Does not return.
pub(crate) async fn serve_metrics(listener: Listener, acceptor: Acceptor, admin: Arc<Admin>) {
    let router = Router::new().route("/metrics", get(metrics));
    serve(listener, acceptor, router, admin, "metrics port").await;
}

async fn serve(
    listener: Listener,
    acceptor: Acceptor,
    router: Router<Arc<Admin>>,
    admin: Arc<Admin>,
    what: &'static str,
) {
    let limits = ConnectionTimeouts {
        idle: admin.config.admin.idle_timeout,
        lifetime: CONNECTION_LIMIT,
        protect_handlers: true,
    };
    let open = |socket, address, progress| {
        let (acceptor, metrics) = (acceptor.clone(), admin.metrics.clone());
        async move {
            let stream = acceptor.accept(socket, Vec::new).await.inspect_err(|error: &io::Error| {
                if error.kind() == ErrorKind::PermissionDenied {
                    refused(what, address, error);
                }
            })?;
            let insecure = matches!((&acceptor, &stream), (Acceptor::PlainOrTls(_), Stream::Plain(_)));
            metrics.insecure_admin.add(u64::from(insecure));
            let caller = Caller::new(address, stream.peer_certificates().into(), progress);
            Ok((stream, caller))
        }
    };
    let router = router.with_state(admin.clone());
    listener.serve(|socket| zk_http::serve(what, socket, router.clone(), limits, open)).await;
}

/// The commands below `admin.commandURL`, and the page that links to them.
fn commands_router(url: &str) -> Router<Arc<Admin>> {
    let url = format!("/{}", url.trim_matches('/'));
    let url = url.trim_end_matches('/');
    let link = |name: &str| format!("<a href=\"{url}/{name}\">{name}</a>\n<br/>\n");
    let page: String = commands::names().into_iter().map(link).collect();
    let links = move || async move { Html(page) };
    let router = Router::new()
        .route(&format!("{url}/"), get(links.clone()).options(allowed).trace(forbidden))
        .route(&format!("{url}/{{name}}"), get(command).post(command).options(allowed).trace(forbidden));
    if url.is_empty() { router } else { router.route(url, get(links).options(allowed).trace(forbidden)) }
}

/// HAProxy's health checks send OPTIONS by default. As in upstream, that runs no command.
async fn allowed() -> [(HeaderName, &'static str); 1] {
    [(ALLOW, "GET, HEAD, POST, OPTIONS")]
}

/// TRACE is forbidden: it would show a script what its browser adds to a request.
async fn forbidden() -> StatusCode {
    StatusCode::FORBIDDEN
}

async fn command(
    State(admin): State<Arc<Admin>>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
    Query(arguments): Query<Arguments>,
    method: Method,
    headers: HeaderMap,
    body: Body,
) -> Response {
    if let Some(transfer) = Transfer::named(&name) {
        let request = TransferRequest { caller, name, method, headers, arguments };
        return transfer::run(&admin, transfer, request, body).await;
    }
    if shed::NAMES.contains(&name.as_str()) {
        let (status, value) = shed::run(&admin, &caller, (&method, &headers), body).await;
        return (status, [(CONTENT_TYPE, "application/json")], pretty(&value)).into_response();
    }
    let proven = authority(&admin, &caller, &headers).await.ok();
    let _permit = IN_FLIGHT.acquire().await;
    let reservation = match commands::reserve(&admin, &name) {
        Ok(reservation) => reservation,
        Err(refusal) => {
            return (StatusCode::SERVICE_UNAVAILABLE, [(CONTENT_TYPE, "application/json")], pretty(&refusal))
                .into_response();
        }
    };
    let status_sample = commands::prepare(&admin, &name).await;
    // Not on the admin thread: a long report must not delay other requests.
    let answer = spawn_blocking(move || {
        let viewer = Viewer::new(&admin, caller.address().ip(), proven.as_ref());
        let (status, value) = commands::run(&admin, &status_sample, &name, &arguments, &viewer);
        (status, pretty(&value))
    });
    let (status, text) = answer.await.unwrap_or_else(|failure| {
        error!(error = %failure, "admin command failed");
        let value = json!({ "command": null, "error": failure.to_string() });
        (StatusCode::INTERNAL_SERVER_ERROR, pretty(&value))
    });
    let body = guarded(text, reservation);
    (status, [(CONTENT_TYPE, "application/json")], body).into_response()
}

/// Does not count towards the commands that run at a time, so metrics are always available.
async fn metrics(
    State(admin): State<Arc<Admin>>,
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
) -> impl IntoResponse {
    let proven = authority(&admin, &caller, &headers).await.ok();
    let status_sample = super::problems::examine(&admin).await;
    let viewer = Viewer::new(&admin, caller.address().ip(), proven.as_ref());
    let text = spawn_blocking(move || exposition::prometheus(&admin, &status_sample, &viewer)).await;
    let status = if text.is_ok() { StatusCode::OK } else { StatusCode::INTERNAL_SERVER_ERROR };
    (status, [(CONTENT_TYPE, exposition::CONTENT_TYPE)], text.unwrap_or_default())
}
