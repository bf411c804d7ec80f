//! How a command asks the admin port of a member.
//!
//! The token gives all data, so it reaches another host only with TLS, unless `--allow-plaintext-token` is given.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use tokio::net::TcpStream;
use tokio_rustls::rustls::ALL_VERSIONS;
use tokio_rustls::rustls::crypto::ring::ALL_CIPHER_SUITES;
use zk_core::config::HostPort;

use crate::cli::MembersArgs;
use crate::config::Config;
use crate::config::client::ClientTlsConfig;
use crate::config::tls::{Password, RevocationCheck, StoreConfig, StoreKind};
use crate::net::dial::{MemberDialer, other_machine};
use crate::net::stream::Stream;
use crate::tls::{Tls, TlsClient};

const CONNECT_LIMIT: Duration = Duration::from_secs(3);

/// Where a command has its TLS settings from.
enum Certificates {
    /// The stores that `zoo.cfg` gives the admin port.
    OfMember(Arc<Tls>),
    /// `--ca-file`.
    Authority(TlsClient),
    /// It has none, for this reason.
    Missing(String),
}

/// The way to the admin ports of one ensemble.
pub(super) struct AdminPorts {
    certificates: Certificates,
    /// The ports take only TLS, so a failed handshake is the end.
    requires_tls: bool,
    token: Option<String>,
    /// Without the token, the command would learn nothing.
    needs_token: bool,
    allows_plaintext_token: bool,
}

impl AdminPorts {
    /// # Errors
    /// Certificates that a flag or a key asks for cannot be used.
    pub(super) fn new(
        args: &MembersArgs,
        config: Option<&Config>,
        token: Option<String>,
        needs_token: bool,
    ) -> anyhow::Result<Self> {
        let certificates = match (&args.ca_file, config) {
            (Some(file), _) => Certificates::Authority(trusting(file)?),
            (None, Some(config)) => of_member(config)?,
            (None, None) => Certificates::Missing("neither --config nor --ca-file is given".to_owned()),
        };
        let forces_https = config
            .is_some_and(|config| config.protection.admin.is_some() && !config.protection.admin_unified);

        Ok(Self {
            certificates,
            requires_tls: forces_https || args.ca_file.is_some(),
            token,
            needs_token,
            allows_plaintext_token: args.allow_plaintext_token,
        })
    }

    /// Sends one question, with TLS if the port offers it. The caller must limit the time.
    ///
    /// # Errors
    /// The connection failed, the token may not be sent on it, or the member refused.
    pub(super) async fn ask(&self, address: &HostPort, question: Bytes) -> anyhow::Result<Bytes> {
        let (host, token) = (address.to_string(), self.token.as_deref());

        let why_no_tls = match self.connect_with_tls(address).await? {
            Ok(stream) => return zk_incident::post(stream, &host, token, question).await,
            Err(why) if self.requires_tls => bail!("{address}: {why}"),
            Err(why) => why,
        };

        // Members get their key stores one after the other, so this one may have none yet.
        let socket = connect(address).await?;
        let may_send_token = self.allows_plaintext_token || other_machine(&socket).is_none();
        if token.is_some() && self.needs_token && !may_send_token {
            bail!(
                "the token would cross the network unencrypted, because {why_no_tls}. Use TLS, or add --allow-plaintext-token"
            );
        }
        zk_incident::post(socket, &host, token.filter(|_| may_send_token), question).await
    }

    /// The inner error says why there is no TLS. The outer one means that the port cannot be reached at all.
    async fn connect_with_tls(&self, address: &HostPort) -> io::Result<Result<Stream, String>> {
        let handshake = match &self.certificates {
            Certificates::OfMember(tls) => tls.connect(connect(address).await?, &address.host).await,
            Certificates::Authority(tls) => tls.connect_async(connect(address).await?, &address.host).await,
            Certificates::Missing(why) => return Ok(Err(why.clone())),
        };
        Ok(handshake.map(Stream::from).map_err(|error| format!("the TLS handshake failed ({error})")))
    }
}

async fn connect(address: &HostPort) -> io::Result<TcpStream> {
    let dialer = MemberDialer { keep_alive: false, tls: None };
    match dialer.connect(std::slice::from_ref(address), CONNECT_LIMIT).await? {
        Stream::Plain(socket) => Ok(socket),
        Stream::Tls(_) => Err(io::Error::other("a dialer without certificates has used TLS")),
    }
}

fn of_member(config: &Config) -> anyhow::Result<Certificates> {
    if let Some(asked_for) = config.protection.admin.clone() {
        return Ok(Certificates::OfMember(Tls::load(asked_for)?));
    }
    let Some(offered) = config.protection.admin_offer.clone() else {
        return Ok(Certificates::Missing("zoo.cfg gives the admin port no key store".to_owned()));
    };
    if offered.trust_store.is_none() {
        return Ok(Certificates::Missing(
            "zoo.cfg has no trust store, and --ca-file is not given".to_owned(),
        ));
    }

    // A user who may not read the member's key can still ask what needs no token.
    match Tls::load(offered) {
        Ok(tls) => Ok(Certificates::OfMember(tls)),
        Err(error) => Ok(Certificates::Missing(format!("the stores of zoo.cfg cannot be used ({error:#})"))),
    }
}

/// A client without a certificate of its own, which trusts the CAs in a PEM file.
fn trusting(file: &Path) -> anyhow::Result<TlsClient> {
    let trust_store = StoreConfig {
        key: "--ca-file".to_owned(),
        path: file.to_owned(),
        key_path: None,
        kind: StoreKind::Pem,
        password: Password::Text(String::new()),
    };
    let config = ClientTlsConfig {
        key_store: None,
        trust_store,
        versions: ALL_VERSIONS.to_vec(),
        cipher_suites: ALL_CIPHER_SUITES.to_vec(),
        verify_servers: true,
        revocation: RevocationCheck::None,
    };
    TlsClient::load(&config).context("cannot use TLS")
}
