//! TLS and logins of all ports.

use std::sync::Arc;

use tracing::warn;
use zk_core::sasl::Service;

use crate::config::Config;
use crate::config::metrics::Protocol;
use crate::config::tls::{Protection, TlsConfig};
use crate::login::{MemberLogin, SaslLogin};
use crate::net::MemberTransport;
use crate::net::dial::MemberDialer;
use crate::net::stream::Acceptor;
use crate::tls::Tls;

/// How each port accepts connections and authenticates clients and members.
#[derive(Clone, Debug)]
pub(super) struct PortSecurity {
    pub(super) client: Acceptor,
    /// `None`: this server has no certificate for clients, so it cannot open a secure client port.
    pub(super) secure_client: Option<Acceptor>,
    pub(super) members: MemberTransport,
    pub(super) admin: Acceptor,
    /// It has the certificate of another port, so it is not in `tls`: one expiry would raise two alerts.
    admin_offer: Option<Arc<Tls>>,
    metrics: Option<Arc<Tls>>,
    /// `None`: clients cannot log in with SASL.
    pub(super) login: Option<SaslLogin>,
    /// The certificates of all ports with TLS, by the purpose of the port.
    pub(super) tls: Vec<(&'static str, Arc<Tls>)>,
}

impl PortSecurity {
    /// Reads all keys and certificates, with those of Kerberos.
    ///
    /// # Errors
    /// A file cannot be used; the chain of causes names its key.
    pub(super) fn load(config: &Config) -> anyhow::Result<Self> {
        let Protection {
            client,
            client_after_reconfig,
            client_unified,
            client_forced,
            quorum,
            quorum_dials,
            quorum_unified,
            admin,
            admin_unified,
            admin_offer,
            ..
        } = config.protection.clone();
        let load = |side: Option<TlsConfig>| side.map(Tls::load).transpose();
        let (client, quorum, admin) = (load(client)?, load(quorum)?, load(admin)?);
        let client = client.or_else(|| {
            load_optional(
                client_after_reconfig?,
                "a reconfig cannot open a secure client port on this server",
            )
        });
        let admin_offer =
            admin_offer.and_then(|offer| load_optional(offer, "the admin port cannot offer TLS"));
        let metrics = load(config.metrics.as_ref().and_then(|metrics| metrics.tls.clone()))?;
        let clients = config.sasl.clients.as_ref();
        Ok(Self {
            client: acceptor(client.clone().filter(|_| client_unified || client_forced), !client_forced),
            secure_client: client.clone().map(Acceptor::Tls),
            members: MemberTransport {
                acceptor: acceptor(quorum.clone(), quorum_unified),
                dialer: MemberDialer {
                    keep_alive: config.net.keep_alive,
                    tls: quorum.clone().filter(|_| quorum_dials),
                },
                login: config.sasl.quorum.as_ref().map(MemberLogin::load).transpose()?,
            },
            admin: admin_offer
                .clone()
                .map_or_else(|| acceptor(admin.clone(), admin_unified), Acceptor::PlainOrTls),
            admin_offer,
            login: clients.map(|clients| SaslLogin::load(clients, Service::Client)).transpose()?,
            metrics: metrics.clone(),
            tls: [("client", client), ("quorum", quorum), ("admin", admin), ("metrics", metrics)]
                .into_iter()
                .filter_map(|(port, tls)| Some((port, tls?)))
                .collect(),
        })
    }

    /// The acceptor of a port for metrics.
    pub(super) fn metrics(&self, protocol: Protocol) -> Acceptor {
        acceptor(self.metrics.clone().filter(|_| protocol != Protocol::Http), protocol == Protocol::Both)
    }

    /// Starts to watch the certificates, which may change or expire. Must be called within the runtime.
    pub(super) fn follow_files(&self) {
        for (port, tls) in &self.tls {
            tokio::spawn(tls.clone().warn_of_expiry(port));
            if tls.config.reload {
                tokio::spawn(tls.clone().follow_files());
            }
        }

        if let Some(offer) = self.admin_offer.clone().filter(|offer| offer.config.reload) {
            tokio::spawn(offer.follow_files());
        }
    }
}

/// Loads certificates that no port depends on, so a failure does not stop the start. It is logged with its `consequence`.
fn load_optional(config: TlsConfig, consequence: &str) -> Option<Arc<Tls>> {
    Tls::load(config).inspect_err(|failure| warn!(error = format!("{failure:#}"), "{consequence}")).ok()
}

fn acceptor(tls: Option<Arc<Tls>>, plain_too: bool) -> Acceptor {
    match tls {
        None => Acceptor::Plain,
        Some(tls) if plain_too => Acceptor::PlainOrTls(tls),
        Some(tls) => Acceptor::Tls(tls),
    }
}
