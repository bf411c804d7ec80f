//! TLS for `zk-cli`, which uses threads of its own and no async runtime, and for the proxy.

use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::net::{IpAddr, TcpStream};
use std::sync::Arc;

use tokio::runtime::Builder;
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, ClientConnection};
use tokio_rustls::{TlsConnector, TlsStream};

use super::names;
use super::provider::provider;
use super::revocation::{ANSWER_LIMIT, Revocation};
use super::stores::{read_files, read_identity, read_trusted};
use super::trust::Trust;
use crate::config::client::ClientTlsConfig;

/// The TLS settings of a client, with the files as they were at the start.
#[derive(Clone, Debug)]
pub struct TlsClient {
    config: Arc<ClientConfig>,
    verify_servers: bool,
    trust: Arc<Trust>,
    revocation: Option<Arc<Revocation>>,
}

impl TlsClient {
    /// Reads the files.
    ///
    /// # Errors
    /// One of them cannot be used; the chain of causes says which key names it.
    pub fn load(config: &ClientTlsConfig) -> anyhow::Result<Self> {
        let provider = provider(config.cipher_suites.clone());
        let trust = Trust::new(read_trusted(&config.trust_store)?, provider.clone(), false)?;
        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&config.versions)?
            .dangerous()
            .with_custom_certificate_verifier(trust.clone());
        let mut client = match &config.key_store {
            Some(store) => builder.with_client_cert_resolver(read_identity(store, &provider)?.resolver),
            None => builder.with_no_client_auth(),
        };
        client.resumption = Resumption::disabled();
        // A long limit is fine, because no other connection waits. An answer that comes later than that would be lost
        // with the runtime of this connection.
        let revocation = Revocation::new(config.revocation, ANSWER_LIMIT).map(Arc::new);
        Ok(Self { config: Arc::new(client), verify_servers: config.verify_servers, trust, revocation })
    }

    /// Makes a TLS handshake with the server that was found by the name `host`, within the timeouts of the socket.
    ///
    /// # Errors
    /// The handshake failed, or the server's certificate is neither for `host` nor for its address, or has been revoked.
    pub fn connect(&self, socket: &mut TcpStream, host: &str) -> io::Result<ClientConnection> {
        let address = socket.peer_addr()?.ip().to_canonical();
        let mut connection = ClientConnection::new(self.config.clone(), server_name(host, address))
            .map_err(io::Error::other)?;
        connection.complete_io(socket)?;
        let checked = self.check(connection.peer_certificates().unwrap_or_default(), host, address);
        Builder::new_current_thread().enable_all().build()?.block_on(checked)?;
        Ok(connection)
    }

    /// As [`Self::connect`], without a time limit.
    ///
    /// # Errors
    /// The same.
    pub async fn connect_async(
        &self,
        socket: tokio::net::TcpStream,
        host: &str,
    ) -> io::Result<TlsStream<tokio::net::TcpStream>> {
        let address = socket.peer_addr()?.ip().to_canonical();
        let stream =
            TlsConnector::from(self.config.clone()).connect(server_name(host, address), socket).await?;
        self.check(stream.get_ref().1.peer_certificates().unwrap_or_default(), host, address).await?;
        Ok(stream.into())
    }

    /// A value that changes when one of the files does.
    pub fn fingerprint(config: &ClientTlsConfig, hasher: &RandomState) -> u64 {
        let stores = config.key_store.iter().chain([&config.trust_store]);
        hasher.hash_one(stores.map(|store| read_files(store).ok()).collect::<Vec<_>>())
    }

    async fn check(&self, chain: &[CertificateDer<'_>], host: &str, address: IpAddr) -> io::Result<()> {
        let shown = chain.first();
        let right = |shown| names::is_for(shown, host) || names::is_for(shown, &address.to_string());
        if self.verify_servers && !shown.is_some_and(right) {
            let subject = shown.and_then(|shown| names::subject(shown).ok()).unwrap_or_default();
            let text = format!(
                "the certificate of {subject:?} is not for {host} ({address}), and zookeeper.ssl.hostnameVerification is true"
            );
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, text));
        }
        match &self.revocation {
            Some(revocation) => revocation.check(&self.trust, chain, "zookeeper.ssl.").await,
            None => Ok(()),
        }
    }
}

fn server_name(host: &str, address: IpAddr) -> ServerName<'static> {
    ServerName::try_from(host.to_owned()).unwrap_or_else(|_| ServerName::from(address))
}
