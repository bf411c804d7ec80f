//! Certificates for tests, and clients that use them.

use std::io;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CrlDistributionPoint,
    DistinguishedName, DnType, IsCa, Issuer, KeyIdMethod, KeyPair, RevokedCertParams, SerialNumber,
    date_time_ymd,
};
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::client::{ANSWER_LIMIT, Client};

/// A connection with TLS.
pub type Secure = StreamOwned<ClientConnection, TcpStream>;

/// An authority. Its certificate is in a file that serves as a trust store.
pub struct Authority {
    dir: PathBuf,
    issuer: Issuer<'static, KeyPair>,
    pub trust: PathBuf,
}

impl Authority {
    pub fn new(dir: &Path, name: &str) -> Self {
        let mut params = CertificateParams::new(Vec::new()).expect("parameters");
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("key");
        let trust = dir.join(format!("{name}-trust.pem"));
        std::fs::write(&trust, params.self_signed(&key).expect("signed").pem()).expect("write");
        Self { dir: dir.to_owned(), issuer: Issuer::new(params, key), trust }
    }

    /// A key and its certificate for `hosts`, in one PEM file. The subject is `CN=name,O=Zoo`.
    pub fn issue(&self, name: &str, hosts: &[&str]) -> PathBuf {
        let hosts: Vec<String> = hosts.iter().map(ToString::to_string).collect();
        self.sign(name, CertificateParams::new(hosts).expect("parameters"))
    }

    /// As [`Self::issue`], with a certificate that may be revoked by [`Self::revoke`].
    pub fn issue_revocable(&self, name: &str, serial: u64) -> PathBuf {
        let mut params = CertificateParams::new(Vec::new()).expect("parameters");
        params.serial_number = Some(SerialNumber::from(serial));
        let list = format!("file://{}", self.list().display());
        params.crl_distribution_points = vec![CrlDistributionPoint { uris: vec![list] }];
        self.sign(name, params)
    }

    fn list(&self) -> PathBuf {
        self.dir.join("revoked.crl")
    }

    /// Writes the list of revoked certificates.
    pub fn revoke(&self, serials: &[u64]) {
        let revoked = |serial: &u64| RevokedCertParams {
            serial_number: SerialNumber::from(*serial),
            revocation_time: date_time_ymd(2024, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2024, 1, 1),
            next_update: date_time_ymd(4000, 1, 1),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let list = list.signed_by(&self.issuer).expect("signed");
        std::fs::write(self.list(), list.der()).expect("write");
    }

    /// As [`Self::issue`], with any parameters.
    pub fn sign(&self, name: &str, mut params: CertificateParams) -> PathBuf {
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, "Zoo");
        params.distinguished_name.push(DnType::CommonName, name);
        let key = KeyPair::generate().expect("key");
        let certificate = params.signed_by(&key, &self.issuer).expect("signed");
        let file = self.dir.join(format!("{name}.pem"));
        std::fs::write(&file, key.serialize_pem() + &certificate.pem()).expect("write");
        file
    }

    /// A connection to a server with a certificate of this authority for `127.0.0.1`. The client uses the certificate
    /// `identity`, if given.
    pub fn connect(&self, port: u16, identity: Option<&Path>) -> io::Result<Secure> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(&self.trust).expect("trust")).expect("root");
        #[expect(deprecated, reason = "the one provider of the workspace")]
        let provider = Arc::new(ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_root_certificates(roots);
        let config = match identity {
            Some(file) => {
                let certificate = CertificateDer::from_pem_file(file).expect("certificate");
                let key = PrivateKeyDer::from_pem_file(file).expect("key");
                config.with_client_auth_cert(vec![certificate], key).expect("identity")
            }
            None => config.with_no_client_auth(),
        };
        let host = ServerName::try_from("127.0.0.1").expect("name");
        let mut connection = ClientConnection::new(Arc::new(config), host).map_err(io::Error::other)?;
        let mut socket = TcpStream::connect(("127.0.0.1", port))?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(ANSWER_LIMIT))?;
        while connection.is_handshaking() {
            connection.complete_io(&mut socket)?;
        }
        Ok(StreamOwned::new(connection, socket))
    }

    /// A session over TLS.
    pub fn session(&self, port: u16, identity: Option<&Path>) -> io::Result<Client> {
        Client::begin(Box::new(self.connect(port, identity)?), 30_000)
    }
}
