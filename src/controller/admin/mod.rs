//! The operator's HTTP port: `/live`, `/ready`, `/metrics`, and the status page at `/`.
//!
//! The page shows the ensembles of all namespaces. So a caller needs a token if the port asks for tokens, and otherwise has to be
//! in the operator's own pod, as `kubectl port-forward` is.

mod access;
mod standby;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Extension, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::middleware::from_fn_with_state;
use axum::response::{Html, IntoResponse};
use axum::routing::get;
use prometheus_client::encoding::prometheus_text;
use tokio::net::{TcpListener, TcpStream};
use zk_http::ConnectionTimeouts;

pub use self::access::Access;
pub use self::standby::StandbyEnsembles;
use crate::metrics::Metrics;
use crate::page;

/// How long the process may go without the end of a reconcile before `/live` fails. The deadline of each reconcile is much
/// shorter.
const STUCK: Duration = Duration::from_secs(600);
/// Handlers have no protection, because any caller can make one wait for the review of a token.
const LIMITS: ConnectionTimeouts = ConnectionTimeouts {
    idle: Duration::from_secs(10),
    lifetime: Duration::from_secs(20),
    protect_handlers: false,
};

const ONLY_LOCAL: &str = "Forbidden: open the status page with `kubectl port-forward`. To open it from elsewhere with a token, set the \
    chart value metrics.authentication.\n";

/// Where a connection comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Caller {
    /// The operator's own pod or machine.
    Local,
    Remote,
}

impl Caller {
    /// Both ends count, because the sidecar of a service mesh passes on the connections of other pods from a loopback address.
    fn between(source: IpAddr, destination: IpAddr) -> Self {
        // A socket for both IP families reports an IPv4 address in the form of IPv6.
        let is_loopback = |address: IpAddr| address.to_canonical().is_loopback();
        if is_loopback(source) && is_loopback(destination) { Self::Local } else { Self::Remote }
    }
}

/// The data that the port serves.
#[derive(Clone, Debug, Default)]
pub struct AdminPortData {
    /// The metrics.
    pub metrics: Arc<Metrics>,
    /// Decides who may see the metrics and the status page. Without it, everyone sees the metrics, and only local callers
    /// see the page.
    pub access: Option<Arc<Access>>,
    /// The source of the status page while another replica has the lease.
    pub standby: Option<Arc<StandbyEnsembles>>,
}

/// Serves the port without end.
pub async fn serve(listener: TcpListener, report: AdminPortData) {
    let mut shown = Router::new().route("/metrics", get(metrics)).route("/", get(status));
    if let Some(access) = &report.access {
        shown = shown.route_layer(from_fn_with_state(access.clone(), access::check));
    }
    // The probes need no authentication, because the kubelet has no token for them.
    let probes = Router::new().route("/live", get(live)).route("/ready", get(ready));
    let router = probes.merge(shown).with_state(report);

    zk_http::serve(
        "admin port",
        listener,
        router,
        LIMITS,
        async |socket: TcpStream, remote: SocketAddr, _| {
            let caller = Caller::between(remote.ip(), socket.local_addr()?.ip());
            Ok((socket, caller))
        },
    )
    .await;
}

async fn status(
    State(report): State<AdminPortData>,
    Extension(caller): Extension<Caller>,
) -> Result<Html<String>, (StatusCode, String)> {
    let has_shown_token = report.access.is_some();
    if !has_shown_token && caller == Caller::Remote {
        return Err((StatusCode::FORBIDDEN, ONLY_LOCAL.to_owned()));
    }

    let ensembles = match report.standby.as_ref().filter(|_| !report.metrics.is_leading()) {
        Some(standby) => standby.get().await.map_err(|why| (StatusCode::SERVICE_UNAVAILABLE, why))?,
        None => report.metrics.ensembles(),
    };
    Ok(Html(page::render(&ensembles)))
}

async fn live(State(report): State<AdminPortData>) -> (StatusCode, String) {
    if report.metrics.stuck(STUCK) {
        let text = format!("no reconcile of any ensemble has ended for {} s\n", STUCK.as_secs());
        (StatusCode::SERVICE_UNAVAILABLE, text)
    } else {
        (StatusCode::OK, "ok\n".to_owned())
    }
}

async fn ready(State(report): State<AdminPortData>) -> (StatusCode, String) {
    match report.metrics.watches.missing() {
        None => (StatusCode::OK, "ok\n".to_owned()),
        Some(missing) => (StatusCode::SERVICE_UNAVAILABLE, format!("{missing}\n")),
    }
}

async fn metrics(State(report): State<AdminPortData>) -> impl IntoResponse {
    match report.metrics.text() {
        Ok(text) => (StatusCode::OK, [(CONTENT_TYPE, prometheus_text::CONTENT_TYPE)], text),
        Err(error) => {
            (StatusCode::INTERNAL_SERVER_ERROR, [(CONTENT_TYPE, "text/plain")], format!("{error}\n"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: any pod could read the page.
    #[tokio::test]
    async fn without_tokens_only_the_own_pod_sees_the_page() {
        for (source, destination, is_shown) in [
            ("127.0.0.1", "127.0.0.1", true),
            ("::ffff:127.0.0.1", "::ffff:127.0.0.1", true),
            ("::1", "::1", true),
            ("10.0.0.2", "10.0.0.1", false),
            // Istio's sidecar.
            ("127.0.0.6", "10.0.0.1", false),
        ] {
            let [from, to] = [source, destination].map(|text| text.parse().expect("an address"));
            let page = status(State(AdminPortData::default()), Extension(Caller::between(from, to))).await;
            assert_eq!(page.is_ok(), is_shown, "{source}");
        }
    }
}
