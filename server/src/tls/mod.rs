//! TLS for the ports of clients, members and operators (upstream `X509Util`, `SSLContextAndOptions`): rustls, with
//! keys and trusted certificates from the files that the configuration names.
//!
//! No fault disables a check. A file that cannot be used ends the start. If it becomes unusable later, the
//! certificates that were read before stay in force.
//!
//! This folder imports only `config`, so `net`, `acts`, `admin` and `server` may import it.

mod client;
mod expiry;
mod failure;
mod jks;
mod keys;
pub mod names;
mod pem;
mod provider;
mod purpose;
pub mod reverse_dns;
mod revocation;
mod signature;
mod stores;
#[cfg(test)]
mod tests;
mod trust;
mod version1;

use std::fmt;
use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::client::danger::ServerCertVerifier as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::NoServerSessionStorage;
use tokio_rustls::rustls::server::danger::ClientCertVerifier as _;
use tokio_rustls::rustls::{CertificateError, ClientConfig, Error, ServerConfig, SupportedProtocolVersion};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};
use tracing::{error, info, warn};

pub use self::client::TlsClient;
pub use self::failure::is_abandoned;
use self::provider::provider;
use self::revocation::{HANDSHAKE_PATIENCE, Revocation};
use self::stores::{Identity, read_identity, read_trusted};
use self::trust::Trust;
use crate::config::Side;
use crate::config::tls::{ClientAuth, StoreConfig, TlsConfig};

/// Pause between two checks for changed files, and for expired certificates.
const RELOAD_EVERY: Duration = Duration::from_secs(2);

/// The TLS contexts of one side. New connections use the newest certificates; open connections keep theirs.
pub struct Tls {
    pub config: TlsConfig,
    current: RwLock<Contexts>,
    /// `None`: certificates are not checked for revocation.
    revocation: Option<Revocation>,
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("config", &self.config).finish_non_exhaustive()
    }
}

/// The contexts from one version of the files.
#[derive(Clone)]
struct Contexts {
    acceptor: TlsAcceptor,
    /// `None` without a trust store.
    connector: Option<TlsConnector>,
    trust: Option<Arc<Trust>>,
    /// When the first certificate that this side shows expires, in seconds since 1970.
    expires: Option<u64>,
}

impl Tls {
    /// Reads the files.
    ///
    /// # Errors
    /// One of them cannot be used; the chain of causes says which key names it.
    pub fn load(config: TlsConfig) -> anyhow::Result<Arc<Self>> {
        let current = RwLock::new(Contexts::load(&config)?);
        let revocation = Revocation::new(config.revocation, HANDSHAKE_PATIENCE);
        Ok(Arc::new(Self { config, current, revocation }))
    }

    /// When the first certificate that this side shows expires, in seconds since 1970.
    pub fn expires(&self) -> Option<u64> {
        self.current.read().expires
    }

    /// Makes a TLS handshake as the server. `hosts` are the names that the certificate of a client may have, if names
    /// are checked.
    ///
    /// # Errors
    /// The handshake failed, or the certificate of the client is for another host or has been revoked.
    pub async fn accept(&self, socket: TcpStream, hosts: &[String]) -> io::Result<TlsStream<TcpStream>> {
        let from = socket.peer_addr()?.ip().to_canonical();
        let Contexts { acceptor, trust, .. } = self.current.read().clone();
        let stream = TlsStream::from(acceptor.accept(socket).await?);
        let shown = peer_certificates(&stream);
        match shown.first() {
            Some(shown) if self.config.verify_clients => self.check_client(shown, from, hosts).await?,
            _ => {}
        }
        self.check_revocation(trust, shown).await?;
        Ok(stream)
    }

    /// Turns an error of [`Self::accept`] into a refusal that names the cause.
    pub fn handshake_failed(&self, error: io::Error) -> io::Error {
        failure::refusal(&error, self.config.side.prefix())
    }

    /// Checks certificates that a client showed on another port as if it had shown them here, except for their names.
    ///
    /// # Errors
    /// The certificates are not trusted here, or one of them has been revoked.
    pub async fn check_shown(&self, shown: &[CertificateDer<'_>]) -> io::Result<()> {
        let trust = self.current.read().trust.clone();
        let (own, others) =
            shown.split_first().ok_or_else(|| io::Error::other("no certificate was shown"))?;
        let believer = trust.as_ref().ok_or_else(|| io::Error::other("there is no trust store"))?;
        believer.verify_client_cert(own, others, UnixTime::now()).map_err(io::Error::other)?;
        self.check_revocation(trust, shown).await
    }

    async fn check_client(
        &self,
        shown: &CertificateDer<'_>,
        from: IpAddr,
        hosts: &[String],
    ) -> io::Result<()> {
        if hosts.iter().any(|host| names::is_for(shown, host)) || self.is_at(shown, from).await {
            return Ok(());
        }
        let also =
            if hosts.is_empty() { String::new() } else { format!(" nor for any of {}", hosts.join(", ")) };
        Err(self.misnamed(shown, &format!("for {from}{also}"), "clientHostnameVerification"))
    }

    /// Makes a TLS handshake as the client of a server that was found by the name `host`.
    ///
    /// # Errors
    /// The handshake failed, or the server's certificate is neither for `host` nor for its address, or has been revoked.
    pub async fn connect(&self, socket: TcpStream, host: &str) -> io::Result<TlsStream<TcpStream>> {
        let address = socket.peer_addr()?.ip().to_canonical();
        let Contexts { connector, trust, .. } = self.current.read().clone();
        let connector = connector.ok_or_else(|| io::Error::other("there is no trust store"))?;
        let name = ServerName::try_from(host.to_owned()).unwrap_or_else(|_| ServerName::from(address));
        let stream = TlsStream::from(connector.connect(name, socket).await?);
        if self.config.verify_servers {
            let shown = peer_certificates(&stream).first();
            let shown = shown.ok_or_else(|| io::Error::other("no certificate was shown"))?;
            if !names::is_for(shown, host) && !self.is_at(shown, address).await {
                return Err(self.misnamed(shown, &format!("for {host} ({address})"), "hostnameVerification"));
            }
        }
        self.check_revocation(trust, peer_certificates(&stream)).await?;
        Ok(stream)
    }

    async fn check_revocation(
        &self,
        trust: Option<Arc<Trust>>,
        shown: &[CertificateDer<'_>],
    ) -> io::Result<()> {
        match (&self.revocation, trust) {
            (Some(revocation), Some(trust)) => {
                revocation.check(&trust, shown, self.config.side.prefix()).await
            }
            _ => Ok(()),
        }
    }

    /// True if the certificate is for `address`, or for its name if the configuration allows reverse lookups.
    async fn is_at(&self, shown: &CertificateDer<'_>, address: IpAddr) -> bool {
        names::is_for(shown, &address.to_string())
            || self.config.reverse_lookup
                && (spawn_blocking(move || reverse_dns::name_of(address)).await.ok().flatten())
                    .is_some_and(|name| names::is_for(shown, &name))
    }

    fn misnamed(&self, shown: &CertificateDer<'_>, whom: &str, key: &str) -> io::Error {
        let subject = names::subject(shown).unwrap_or_default();
        let key = format!("{}{key}", self.config.side.prefix());
        io::Error::new(
            io::ErrorKind::PermissionDenied,
            format!("the certificate of {subject:?} is not {whom} ({key} asks for that)"),
        )
    }

    /// Warns once for each key store whose certificate has expired, also if that happens later. Does not return.
    pub async fn warn_of_expiry(self: Arc<Self>, port: &'static str) {
        let mut told = None;
        loop {
            let expired = self.expires().filter(|end| *end <= UnixTime::now().as_secs());
            if let Some(end) = expired.filter(|_| expired != told) {
                warn!(
                    port,
                    expired = %jiff::Timestamp::from_second(end.cast_signed()).unwrap_or_default(),
                    remedy = format!("renew the certificates in {}keyStore.location", self.config.side.prefix()),
                    "a certificate of this server has expired, so TLS handshakes can fail"
                );
            }
            told = expired;
            sleep(RELOAD_EVERY).await;
        }
    }

    /// Reloads the files whenever they change. Does not return.
    pub async fn follow_files(self: Arc<Self>) {
        let hasher = RandomState::new();
        let mut seen = self.clone().fingerprint(hasher.clone()).await;
        loop {
            sleep(RELOAD_EVERY).await;
            let found = self.clone().fingerprint(hasher.clone()).await;
            if found == seen {
                continue;
            }
            seen = found;
            let config = self.config.clone();
            let loaded = spawn_blocking(move || Contexts::load(&config)).await;
            let prefix = self.config.side.prefix();
            match loaded.map_err(anyhow::Error::from).and_then(|loaded| loaded) {
                Ok(loaded) => {
                    *self.current.write() = loaded;
                    info!(settings = format!("{prefix}*"), "the changed certificates are in force");
                }
                Err(failure) => {
                    error!(
                        settings = format!("{prefix}*"),
                        error = format!("{failure:#}"),
                        "changed files are not used, the old ones stay"
                    )
                }
            }
        }
    }

    /// A hash of the contents of the files. An unreadable file is a state like any other.
    async fn fingerprint(self: Arc<Self>, hasher: RandomState) -> Option<u64> {
        let look = move || {
            let stores: Vec<&StoreConfig> = [Some(&self.config.key_store), self.config.trust_store.as_ref()]
                .into_iter()
                .flatten()
                .collect();
            let contents: Vec<_> = stores.into_iter().map(|store| stores::read_files(store).ok()).collect();
            hasher.hash_one(contents)
        };
        spawn_blocking(look).await.ok()
    }
}

/// The certificates that the other side showed, its own first.
pub fn peer_certificates(stream: &TlsStream<TcpStream>) -> &[CertificateDer<'static>] {
    stream.get_ref().1.peer_certificates().unwrap_or_default()
}

/// Warns if a peer with the same trust store would refuse this server. So the first member with such a certificate tells the user.
fn check_own_chain(trust: &Trust, chain: &[CertificateDer<'_>], side: Side) {
    let Some((own, others)) = chain.split_first() else { return };
    let (now, any_name) = (UnixTime::now(), ServerName::from(IpAddr::from([0; 4])));
    let as_server = trust.verify_server_cert(own, others, &any_name, &[], now).err();
    let as_client = || trust.verify_client_cert(own, others, now).err().filter(|_| side == Side::Quorum);
    match as_server.or_else(as_client) {
        // Clients may trust another authority, and an expiry has its own warning.
        Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)) if side != Side::Quorum => {}
        Some(Error::InvalidCertificate(
            CertificateError::Expired | CertificateError::ExpiredContext { .. },
        )) => {}
        Some(Error::InvalidCertificate(fault)) => {
            let (store, cause) = (
                format!("{}keyStore.location", side.prefix()),
                failure::of_certificate(&fault, side.prefix()),
            );
            warn!(store, cause, "the programs of ZkEnsemble will refuse the certificate of this server");
        }
        _ => {}
    }
}

impl Contexts {
    fn load(config: &TlsConfig) -> anyhow::Result<Self> {
        let suites = config.cipher_suites.clone();
        // A version without a suite would be agreed on and then fail.
        let usable = |version: &&&SupportedProtocolVersion| {
            suites.iter().any(|suite| suite.version().version == version.version)
        };
        let versions: Vec<_> = config.versions.iter().filter(usable).copied().collect();
        let provider = provider(suites.clone());
        let Identity { resolver: identity, chain, expires } = read_identity(&config.key_store, &provider)?;
        let mandatory = config.client_auth == ClientAuth::Need;
        let trust = match &config.trust_store {
            Some(store) => Some(Trust::new(read_trusted(store)?, provider.clone(), mandatory)?),
            None => None,
        };
        trust.iter().for_each(|trust| check_own_chain(trust, &chain, config.side));
        let client =
            ClientConfig::builder_with_provider(provider.clone()).with_protocol_versions(&versions)?;
        let server = ServerConfig::builder_with_provider(provider).with_protocol_versions(&versions)?;
        let server = match &trust {
            Some(trust) if config.client_auth != ClientAuth::None => {
                server.with_client_cert_verifier(trust.clone())
            }
            _ => server.with_no_client_auth(),
        };
        let mut server = server.with_cert_resolver(identity.clone());
        // Without session resumption a returning client must show its certificate again, which may no longer be
        // trusted.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        let connector = match &trust {
            Some(trust) => {
                let client = client.dangerous().with_custom_certificate_verifier(trust.clone());
                let mut client = client.with_client_cert_resolver(identity);
                client.resumption = Resumption::disabled();
                Some(TlsConnector::from(Arc::new(client)))
            }
            None => None,
        };
        Ok(Self { acceptor: TlsAcceptor::from(Arc::new(server)), connector, trust, expires })
    }
}
