//! `POST /acts/NAME` on the admin port, for callers that show a token.
//!
//! The file that `admin.actsTokenFile` names holds the token. It is read for each request, so a replaced token is
//! valid at once. Without that setting every request is refused.

use std::net::SocketAddr;
use std::path::{Path as FilePath, PathBuf};
use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::extract::{Extension, Path, State};
use axum::http::header::{AUTHORIZATION, CONNECTION, CONTENT_TYPE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use parking_lot::Mutex;
use serde_json::{Map, Value, json};
use subtle::ConstantTimeEq;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tracing::warn;
use zk_http::TransferProgress;

use crate::admin::context::Admin;
use crate::admin_actions::{ActionFailure, AdminAction, FailureKind, REQUEST_MAX};
use crate::lifecycle::ExitGuard;
use crate::net::log_limit::LogLimit;

/// The client of one connection. Each request carries it as an extension.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    address: SocketAddr,
    /// The certificates that the client showed, its own first.
    certificates: Arc<[CertificateDer<'static>]>,
    /// Set by a drain. The process then exits only after the connection has ended, so that the answer is sent.
    exit_guard: Arc<Mutex<Option<ExitGuard>>>,
    /// Chunks of a database that were sent or received on the connection.
    progress: TransferProgress,
}

impl Caller {
    pub(crate) fn new(
        address: SocketAddr,
        certificates: Arc<[CertificateDer<'static>]>,
        progress: TransferProgress,
    ) -> Self {
        Self { address, certificates, exit_guard: Arc::default(), progress }
    }

    pub(crate) const fn address(&self) -> SocketAddr {
        self.address
    }

    pub(crate) fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.certificates
    }

    /// Counts one more chunk of a database.
    pub(crate) fn moved(&self) {
        self.progress.advance();
    }

    /// Logs that `request` of this caller was refused, at a limited rate.
    pub(crate) fn log_refusal(&self, request: &str, why: &str) {
        static LINES: LogLimit = LogLimit::for_refusals();
        if let Some(since_last_line) = LINES.admit(self.address.ip(), &format!("{request}: {why}")) {
            warn!(request, caller = %self.address, error = why, since_last_line, "admin request refused");
        }
    }
}

/// The route of the admin actions.
pub(crate) fn router() -> Router<Arc<Admin>> {
    Router::new().route("/acts/{name}", post(handle_action))
}

async fn handle_action(
    State(admin): State<Arc<Admin>>,
    Extension(caller): Extension<Caller>,
    Path(name): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Response {
    if let Err(refusal) = authorize(admin.config.admin.acts_token_file.as_ref(), &headers).await {
        caller.log_refusal(&format!("/acts/{name}"), &refusal.1);
        return refusal.into_response();
    }
    let action = match to_bytes(body, REQUEST_MAX).await {
        Ok(body) => parse(&name, &body),
        Err(_) => {
            let text = format!("a request has at most {REQUEST_MAX} bytes");
            return RefusedRequest(StatusCode::PAYLOAD_TOO_LARGE, text).into_response();
        }
    };
    let action = match action {
        Ok(action) => action,
        Err(failure) => return failure.into_response(),
    };
    let stops = matches!(action, AdminAction::Drain {} | AdminAction::Promote { .. });
    if stops {
        *caller.exit_guard.lock() = Some(admin.admin_actions.delay_exit());
    }
    let mut response = match admin.admin_actions.carry_out(&caller.address.to_string(), action).await {
        Ok(answer) => Json(answer).into_response(),
        Err(failure) => failure.into_response(),
    };
    if stops {
        response.headers_mut().insert(CONNECTION, axum::http::HeaderValue::from_static("close"));
    }
    response
}

/// A request that was refused before its action was read.
#[derive(Debug)]
struct RefusedRequest(StatusCode, String);

impl IntoResponse for RefusedRequest {
    fn into_response(self) -> Response {
        let mut response = answer(self.0, &json!({ "error": self.1 }));
        if self.0 == StatusCode::UNAUTHORIZED {
            let scheme = axum::http::HeaderValue::from_static("Bearer");
            response.headers_mut().insert(axum::http::header::WWW_AUTHENTICATE, scheme);
        }
        response
    }
}

impl IntoResponse for ActionFailure {
    fn into_response(self) -> Response {
        let status = match self.fault {
            FailureKind::Request => StatusCode::BAD_REQUEST,
            FailureKind::State | FailureKind::Busy => StatusCode::CONFLICT,
            FailureKind::Disk => StatusCode::INSUFFICIENT_STORAGE,
            FailureKind::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        };
        answer(status, &self.json())
    }
}

fn answer(status: StatusCode, body: &Value) -> Response {
    (status, [(CONTENT_TYPE, "application/json")], body.to_string()).into_response()
}

/// Checks the operator's token.
///
/// # Errors
/// The cause, for the log.
pub(crate) async fn check_token(admin: &Admin, headers: &HeaderMap) -> Result<(), String> {
    authorize(admin.config.admin.acts_token_file.as_ref(), headers).await.map_err(|refusal| refusal.1)
}

/// Whether the request shows the operator's token.
pub(crate) async fn shows_token(admin: &Admin, headers: &HeaderMap) -> bool {
    headers.get(AUTHORIZATION).is_some_and(|value| value.as_bytes().starts_with(b"Bearer "))
        && check_token(admin, headers).await.is_ok()
}

/// Checks the token. The comparison takes the same time however much of the token is right.
async fn authorize(file: Option<&PathBuf>, headers: &HeaderMap) -> Result<(), RefusedRequest> {
    let Some(file) = file else {
        let text = "admin actions over HTTP need a token: set admin.actsTokenFile".to_owned();
        return Err(RefusedRequest(StatusCode::FORBIDDEN, text));
    };
    let token = read_token(file).await.map_err(|error| {
        RefusedRequest(
            StatusCode::FORBIDDEN,
            format!("the file of admin.actsTokenFile holds no token: {error}"),
        )
    })?;
    let shown = headers.get(AUTHORIZATION).and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
    if shown.is_some_and(|shown| bool::from(shown.ct_eq(token.as_bytes()))) {
        return Ok(());
    }
    Err(RefusedRequest(StatusCode::UNAUTHORIZED, "the token is missing or wrong".to_owned()))
}

/// Reads the file at each request, because the token may be replaced at any time.
async fn read_token(file: &FilePath) -> std::io::Result<String> {
    let file = file.to_owned();
    tokio::task::spawn_blocking(move || zk_text::file::read_token(file)).await?
}

/// The admin action of this name, with the fields in the body. An empty body means no fields.
fn parse(name: &str, body: &[u8]) -> Result<AdminAction, ActionFailure> {
    let wrong = |error: serde_json::Error| ActionFailure::new(FailureKind::Request, error.to_string());
    let mut fields: Map<String, Value> = if body.trim_ascii().is_empty() {
        Map::new()
    } else {
        serde_json::from_slice(body).map_err(wrong)?
    };
    fields.insert("act".to_owned(), name.into());
    serde_json::from_value(fields.into()).map_err(wrong)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_is_the_paths_and_unknown_names_and_fields_are_refused() {
        let fence = AdminAction::Fence { reason: "why".to_owned() };
        assert_eq!(parse("fence", br#"{"reason":"why"}"#), Ok(fence.clone()));
        assert_eq!(parse("fence", br#"{"reason":"why","act":"drain"}"#), Ok(fence));
        assert_eq!(parse("drain", b""), Ok(AdminAction::Drain {}));
        for (name, body, names) in [
            ("fence", r#"{"why":"x"}"#, "why"),
            ("drain", r#"{"reason":"x"}"#, "reason"),
            ("explode", "{}", "explode"),
            ("fence", "[]", "map"),
        ] {
            let failure = parse(name, body.as_bytes()).expect_err(name);
            assert!(failure.fault == FailureKind::Request && failure.error.contains(names), "{failure:?}");
        }
    }
}
