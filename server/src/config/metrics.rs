//! `metricsProvider.*` (upstream `PrometheusMetricsProvider`; HTTPS as in 3.10): the ports that serve `/metrics`
//! apart from the admin port.

use zk_core::config::HostPort;

use super::source::Settings;
use super::tls::{self, TlsConfig};
use super::tls_side::Side;

/// The protocol of a port.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Protocol {
    Http,
    Https,
    /// Either one, distinguished by the first byte.
    Both,
}

/// Present when the class is the Prometheus one.
#[derive(Clone, Debug)]
pub struct MetricsConfig {
    pub ports: Vec<(HostPort, Protocol)>,
    /// The certificates of the HTTPS ports.
    pub tls: Option<TlsConfig>,
}

pub(super) fn read_metrics(settings: &mut Settings) -> Option<MetricsConfig> {
    const CLASS: &str = "metricsProvider.className";
    let class = settings.text(CLASS)?;
    if !class.ends_with(".PrometheusMetricsProvider") {
        if !class.ends_with(".DefaultMetricsProvider") && !class.ends_with(".NullMetricsProvider") {
            let text = format!("{CLASS}: {class} is not built in: ...PrometheusMetricsProvider is");
            settings.error(settings.place(CLASS), text);
        }
        return None;
    }
    let mut port = |key: &str| {
        let port = settings.number_if_set(key);
        port.map(|port| u16::try_from(port).ok())
    };
    let secure = port("metricsProvider.httpsPort").flatten();
    // As in 3.9, the port is 7000 if neither port is set.
    let plain = port("metricsProvider.httpPort").unwrap_or(if secure.is_none() { Some(7000) } else { None });
    let host = settings.text_or_default("metricsProvider.httpHost");
    let at = |port: u16, protocol| (HostPort { host: host.clone(), port }, protocol);
    let ports = match (plain, secure) {
        (Some(plain), Some(secure)) if plain == secure => vec![at(plain, Protocol::Both)],
        _ => {
            let plain = plain.map(|port| at(port, Protocol::Http));
            plain.into_iter().chain(secure.map(|port| at(port, Protocol::Https))).collect()
        }
    };
    let tls = secure.and_then(|_| tls::read(settings, Side::Metrics));
    Some(MetricsConfig { ports, tls })
}
