use std::sync::Arc;

use rcgen::{BasicConstraints, Certificate, CertificateParams, IsCa, Issuer, KeyPair};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;

use super::*;

const HOST: &str = "zoo-0.zoo-headless.prod.svc.cluster.local";

struct Authority {
    certificate: Certificate,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::new(Vec::new()).expect("parameters");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("a key");
        Self { certificate: params.self_signed(&key).expect("signed"), issuer: Issuer::new(params, key) }
    }

    fn issue(&self, host: &str) -> (Certificate, KeyPair) {
        let (params, key) = (CertificateParams::new(vec![host.to_owned()]), KeyPair::generate());
        let key = key.expect("a key");
        (params.expect("parameters").signed_by(&key, &self.issuer).expect("signed"), key)
    }
}

/// A member that answers one request, with a certificate if it has one. Returns its port and what it has read.
async fn member(identity: Option<&(Certificate, KeyPair)>) -> (u16, JoinHandle<String>) {
    let acceptor = identity.map(|(certificate, key)| {
        let key = PrivateKeyDer::try_from(key.serialize_der()).expect("a key");
        let config =
            ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().and_then(
                |config| config.with_no_client_auth().with_single_cert(vec![certificate.der().clone()], key),
            );
        TlsAcceptor::from(Arc::new(config.expect("a configuration")))
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("an address").port();
    let read = tokio::spawn(async move {
        let (mut socket, _) = listener.accept().await.expect("a connection");
        let (mut request, answer) = (vec![0; 4096], b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}");
        let length = match acceptor {
            Some(acceptor) => {
                let Ok(mut stream) = acceptor.accept(socket).await else { return String::new() };
                let length = stream.read(&mut request).await.unwrap_or_default();
                let _ = stream.write_all(answer).await;
                let _ = stream.shutdown().await;
                length
            }
            None => socket.read(&mut request).await.unwrap_or_default(),
        };
        String::from_utf8_lossy(&request[..length]).into_owned()
    });
    (port, read)
}

/// The result of an admin action, and what the member has read.
async fn send(tls: &MemberTls, identity: Option<&(Certificate, KeyPair)>) -> (Result<(), String>, String) {
    let (port, read) = member(identity).await;
    let result = action("127.0.0.1", port, Some(tls), "the-token", &AdminAction::Purge {}).await;
    (result.map(drop).map_err(|error| error.to_string()), read.await.expect("no panic"))
}

/// Fault: the token crossed the network of the pods in clear, also where members use TLS.
#[tokio::test]
async fn the_token_goes_only_to_a_member_that_shows_its_certificate() {
    let (ours, theirs) = (Authority::new(), Authority::new());
    let secret = ours.issue("a name that is no host of a member");
    let tls = |authority: &str| {
        MemberTls::new(secret.0.pem().as_bytes(), authority.as_bytes(), HOST).expect("a certificate")
    };
    let (with, without) = (tls(&ours.certificate.pem()), tls(""));
    for tls in [&with, &without] {
        let (result, read) = send(tls, Some(&secret)).await;
        assert_eq!(result, Ok(()));
        assert!(read.contains("Bearer the-token"), "{read}");
    }
    // The member still has the certificate from before a renewal, or has the next one already.
    let renewed = ours.issue(HOST);
    assert_eq!(send(&with, Some(&renewed)).await.0, Ok(()));
    for (tls, identity) in [
        (&without, Some(&renewed)),
        (&with, Some(&theirs.issue(HOST))),
        (&with, Some(&ours.issue("another-host"))),
        (&with, None),
    ] {
        let (result, read) = send(tls, identity).await;
        assert!(result.as_ref().is_err_and(|text| text.starts_with("cannot connect to ")), "{result:?}");
        assert!(!read.contains("the-token"), "{read}");
    }
}

#[test]
fn a_secret_without_a_certificate_is_named() {
    let error = MemberTls::new(b"", b"", HOST).err().expect("refused");
    assert!(error.starts_with("tls.crt: "), "{error}");
}
