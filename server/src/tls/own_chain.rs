//! Checks the certificates of this server as a peer with the same trust stores would.
//!
//! So the first member that gets an unusable certificate tells the user, before a rolling restart has spread it to the others.

use std::net::IpAddr;

use tokio_rustls::rustls::client::danger::ServerCertVerifier as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::ClientCertVerifier as _;
use tokio_rustls::rustls::{CertificateError, Error};
use tracing::warn;

use super::failure;
use super::trust::Trust;
use crate::config::Side;
use crate::config::tls::StoreConfig;

/// The role of this server in a TLS handshake.
#[derive(Clone, Copy, Debug)]
pub(super) enum HandshakeRole {
    Server,
    Client,
}

/// A certificate chain of this server, and the authorities against which a peer checks it.
pub(super) struct OwnChain<'a> {
    pub(super) role: HandshakeRole,
    pub(super) key_store: &'a StoreConfig,
    pub(super) chain: &'a [CertificateDer<'a>],
    pub(super) trust_store: &'a StoreConfig,
    pub(super) trust: &'a Trust,
}

/// Warns of the first chain that a peer would refuse. Both roles usually have the same chain, so one warning is enough.
pub(super) fn warn_of_first_refusal<'a>(chains: impl Iterator<Item = OwnChain<'a>>, side: Side) {
    for own in chains {
        let Some(fault) = own.fault(side) else { continue };

        let (store, cause) = (&own.key_store.key, failure::of_certificate(&fault, &own.trust_store.key));
        warn!(store, cause, "the programs of ZkEnsemble will refuse the certificate of this server");
        return;
    }
}

impl OwnChain<'_> {
    /// Why a peer would refuse this chain. None if it would not, or if the reason needs no warning here.
    fn fault(&self, side: Side) -> Option<CertificateError> {
        let (own, intermediates) = self.chain.split_first()?;
        // `Trust` leaves host names to its caller, so any name will do.
        let (now, any_name) = (UnixTime::now(), ServerName::from(IpAddr::from([0; 4])));
        let refusal = match self.role {
            HandshakeRole::Server => {
                self.trust.verify_server_cert(own, intermediates, &any_name, &[], now).err()
            }
            HandshakeRole::Client => self.trust.verify_client_cert(own, intermediates, now).err(),
        };
        let Some(Error::InvalidCertificate(fault)) = refusal else { return None };

        match fault {
            // Members share their trust stores, but a client may trust another authority than this server does.
            CertificateError::UnknownIssuer if side != Side::Quorum => None,
            // `Tls::warn_of_expiry` reports this.
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => None,
            fault => Some(fault),
        }
    }
}
