//! TLS to the admin port of a member.
//!
//! Members show the certificate of their Secret. The operator can read that Secret, so it accepts exactly this
//! certificate, even if it names no host or is of X.509 version 1. Members notice a renewed Secret later than the
//! operator. Until then, the operator accepts their certificate by its authority and its name.

use std::sync::Arc;

use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::client::WebPkiServerVerifier;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, ring, verify_tls13_signature_with_raw_key,
};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{
    CertificateDer, PrivateKeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime,
};
use tokio_rustls::rustls::sign::CertifiedKey;
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, InconsistentKeys, RootCertStore,
    SignatureScheme,
};
use tokio_rustls::{TlsConnector, rustls};
use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::{Decode as _, Encode as _};
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

/// Makes TLS connections to one member.
#[derive(Clone)]
pub struct MemberTls {
    connector: TlsConnector,
    host: ServerName<'static>,
}

impl MemberTls {
    /// For the member whose host name is `host`. `certificate` and `authority` are the files `tls.crt` and `ca.crt` of
    /// the Secret that the member uses.
    ///
    /// # Errors
    /// `certificate` contains no certificate, or `host` is no host name.
    pub fn new(certificate: &[u8], authority: &[u8], host: &str) -> Result<Self, String> {
        let own = CertificateDer::from_pem_slice(certificate).map_err(|error| format!("tls.crt: {error}"))?;
        let host = ServerName::try_from(host.to_owned()).map_err(|error| format!("{host}: {error}"))?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(CertificateDer::pem_slice_iter(authority).flatten());
        let provider = provider();
        let wrong = |error: &dyn std::error::Error| format!("ca.crt: {error}");
        // Without an authority, only the certificate itself is accepted.
        let issued = match roots.is_empty() {
            true => None,
            false => Some(
                WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider.clone())
                    .build()
                    .map_err(|error| wrong(&error))?,
            ),
        };
        let verifier = Verifier { own, issued, algorithms: provider.signature_verification_algorithms };
        Ok(Self { connector: connector(provider, verifier).map_err(|error| wrong(&error))?, host })
    }

    /// Makes the TLS handshake.
    ///
    /// # Errors
    /// The other side does not speak TLS, or it is not the member.
    pub(super) async fn connect(&self, socket: TcpStream) -> std::io::Result<TlsStream<TcpStream>> {
        self.connector.connect(self.host.clone(), socket).await
    }
}

/// The host names of the first certificate in the PEM file `certificate`. None if that cannot be read, or has no such names.
#[must_use]
pub fn host_names(certificate: &[u8]) -> Option<Vec<String>> {
    let der = CertificateDer::from_pem_slice(certificate).ok()?;
    let parsed = CertificateInner::<Raw>::from_der(&der).ok()?;
    let (_, SubjectAltName(names)) = parsed.tbs_certificate().get_extension().ok()??;

    let host = |name: GeneralName| match name {
        GeneralName::DnsName(host) => Some(host.to_string()),
        _ => None,
    };
    Some(names.into_iter().filter_map(host).collect())
}

/// Whether the first certificate is certainly not for `key`. Both are in PEM. False if one of them cannot be read.
#[must_use]
pub fn is_for_another_key(certificate: &[u8], key: &[u8]) -> bool {
    let parsed =
        CertificateDer::from_pem_slice(certificate).ok().zip(PrivateKeyDer::from_pem_slice(key).ok());
    parsed.is_some_and(|(certificate, key)| {
        let pair = CertifiedKey::from_der(vec![certificate], key, &provider());
        matches!(pair, Err(Error::InconsistentKeys(InconsistentKeys::KeyMismatch)))
    })
}

/// The cryptography that rustls uses.
#[expect(deprecated, reason = "it has no post-quantum algorithms, but is the one provider of the workspace")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

fn connector(provider: Arc<CryptoProvider>, verifier: Verifier) -> Result<TlsConnector, Error> {
    let config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    Ok(TlsConnector::from(Arc::new(config)))
}

/// Accepts the certificate of the Secret, and those that its authority signed for the host.
#[derive(Debug)]
struct Verifier {
    own: CertificateDer<'static>,
    issued: Option<Arc<WebPkiServerVerifier>>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match &self.issued {
            _ if *end_entity == self.own => Ok(ServerCertVerified::assertion()),
            Some(issued) => {
                issued.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)
            }
            None => Err(CertificateError::UnknownIssuer.into()),
        }
    }

    /// The configuration offers only TLS 1.3.
    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(rustls::PeerIncompatible::Tls13RequiredForQuic.into())
    }

    /// Uses the key alone, because rustls does not parse certificates of version 1.
    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = CertificateInner::<Raw>::from_der(certificate)
            .and_then(|parsed| parsed.tbs_certificate().subject_public_key_info().to_der())
            .map_err(|_| Error::from(CertificateError::BadEncoding))?;
        let key = SubjectPublicKeyInfoDer::from(key);
        verify_tls13_signature_with_raw_key(message, &key, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
