//! Reads key stores and trust stores: PEM, PKCS12 and JKS (upstream `FileKeyStoreLoader` and its subclasses).

use std::sync::Arc;

use anyhow::{Context, bail};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12Archive, Pkcs12ImportPolicy};
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::{Decode as _, Encode as _};

use super::expiry::earliest;
use super::jks::{self, Entry};
use super::{keys, pem};
use crate::config::tls::{Password, StoreConfig, StoreKind};

const ENCRYPTED_BEGIN: &str = "-----BEGIN ENCRYPTED PRIVATE KEY-----";
const ENCRYPTED_END: &str = "-----END ENCRYPTED PRIVATE KEY-----";

/// What this side shows to others.
pub(super) struct Identity {
    pub(super) resolver: Arc<SingleCertAndKey>,
    pub(super) chain: Vec<CertificateDer<'static>>,
    /// When the first of its certificates expires, in seconds since 1970.
    pub(super) expires: Option<u64>,
}

/// A private key with its certificates, that of this server first.
struct OwnKey {
    key: PrivateKeyDer<'static>,
    chain: Vec<CertificateDer<'static>>,
}

impl OwnKey {
    /// Converts the key for rustls. The check of rustls that key and certificate match refuses certificates of X.509
    /// version 1, so the check is made here.
    fn certified(self, provider: &CryptoProvider) -> anyhow::Result<Identity> {
        let own = self.chain.first().context("it has no certificate for its key")?;
        let certificate =
            CertificateInner::<Raw>::from_der(own).context("its certificate cannot be parsed")?;
        let certified = certificate.tbs_certificate().subject_public_key_info();
        let key = match keys::completed(self.key.secret_der(), certified) {
            Some(whole) => PrivatePkcs8KeyDer::from(whole).into(),
            None => self.key,
        };
        let key = provider.key_provider.load_private_key(key).context("its key cannot be used")?;
        let certified = certified.to_der()?;
        if key.public_key().is_some_and(|public| *public != *certified) {
            bail!("its first certificate is for another key");
        }
        let expires = earliest(&self.chain);
        Ok(Identity {
            chain: self.chain.clone(),
            resolver: Arc::new(CertifiedKey::new(self.chain, key).into()),
            expires,
        })
    }
}

/// Reads the first key of a key store.
///
/// # Errors
/// The chain of causes names the key of the configuration and the file, never the password.
pub(super) fn read_identity(store: &StoreConfig, provider: &CryptoProvider) -> anyhow::Result<Identity> {
    let read = || {
        let (bytes, password) = read_files(store)?;
        let identity = match store.kind {
            StoreKind::Pem => identity_of_pem(&bytes, &password)?,
            StoreKind::Java if bytes.starts_with(&jks::MAGIC) => identity_of_jks(&bytes, &password)?,
            StoreKind::Java => identity_of_pkcs12(&bytes, &password)?,
        };
        identity.certified(provider)
    };
    read().with_context(|| format!("{}: {}", store.key, store.path.display()))
}

/// Reads all certificates of a trust store.
///
/// # Errors
/// As [`read_identity`].
pub(super) fn read_trusted(store: &StoreConfig) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    let read = || {
        let (bytes, password) = read_files(store)?;
        let found: Vec<CertificateDer<'static>> = match store.kind {
            StoreKind::Pem => certificates_of_pem(&bytes)?,
            StoreKind::Java if bytes.starts_with(&jks::MAGIC) => {
                let trusted = |entry| match entry {
                    Entry::Trusted(certificate) => Some(certificate.into()),
                    Entry::Key { .. } => None,
                };
                jks::read(&bytes, &password)?.into_iter().filter_map(trusted).collect()
            }
            StoreKind::Java => {
                let archive =
                    Pkcs12Archive::from_pkcs12(&bytes, &password).with_context(|| not_opened(&bytes))?;
                // The certificates of a private key have its id. They are not trust anchors.
                let anchors = archive.certs.iter().filter(|bag| bag.trusted || bag.local_key_id.is_none());
                anchors.map(|bag| bag.cert.as_der().to_vec().into()).collect()
            }
        };
        if found.is_empty() {
            bail!("it has no trusted certificate");
        }
        Ok(found)
    };
    read().with_context(|| format!("{}: {}", store.key, store.path.display()))
}

/// The bytes of a store and its password.
pub(super) fn read_files(store: &StoreConfig) -> anyhow::Result<(Vec<u8>, String)> {
    let password = match &store.password {
        Password::Text(text) => text.clone(),
        Password::File(path) => {
            let text = zk_text::file::read_secret(path)
                .with_context(|| format!("its password in {}", path.display()))?;
            // As upstream, only one line end is removed.
            text.strip_suffix('\n').map(str::to_owned).unwrap_or(text)
        }
    };
    let bytes = zk_text::file::read_bytes(&store.path)?;
    if store.kind == StoreKind::Java {
        return Ok((bytes, password));
    }
    let mut text = pem::normalized(&bytes)?;
    if let Some(path) = &store.key_path {
        let key = || pem::normalized(&zk_text::file::read_bytes(path)?);
        text += &key().with_context(|| format!("its key in {}", path.display()))?;
    }
    Ok((text.into_bytes(), password))
}

/// Why `bytes` could not be opened as a PKCS12 store.
pub(super) fn not_opened(bytes: &[u8]) -> &'static str {
    if pem::normalized(bytes).is_ok() {
        "it is a PEM file: set the type of the store to PEM"
    } else if !bytes.is_empty() && bytes.is_ascii() {
        "it is text, and PKCS12 and JKS stores are binary: if it is Base64, decode it"
    } else {
        "it is not a PKCS12 or JKS store, or the password is wrong"
    }
}

fn certificates_of_pem(bytes: &[u8]) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    CertificateDer::pem_slice_iter(bytes).collect::<Result<_, _>>().context("a certificate is corrupt")
}

fn identity_of_pem(bytes: &[u8], password: &str) -> anyhow::Result<OwnKey> {
    let chain = certificates_of_pem(bytes)?;
    let key = match encrypted_key(bytes)? {
        Some(encrypted) => {
            let key = keys::decrypt(&encrypted, password)
                .context("its key cannot be decrypted with the password that is set")?;
            PrivatePkcs8KeyDer::from(key).into()
        }
        None => PrivateKeyDer::from_pem_slice(bytes).context("it has no private key")?,
    };
    Ok(OwnKey { key, chain })
}

/// The encrypted private key. The PEM parser of rustls ignores this section.
fn encrypted_key(bytes: &[u8]) -> anyhow::Result<Option<Vec<u8>>> {
    let text = String::from_utf8_lossy(bytes);
    let Some((_, rest)) = text.split_once(ENCRYPTED_BEGIN) else { return Ok(None) };
    let (body, _) = rest.split_once(ENCRYPTED_END).context("its key has no end")?;
    let digits: String = body.split_whitespace().collect();
    Ok(Some(STANDARD.decode(digits).context("its key is corrupt")?))
}

fn identity_of_jks(bytes: &[u8], password: &str) -> anyhow::Result<OwnKey> {
    let keys = jks::read(bytes, password)?.into_iter().filter_map(|entry| match entry {
        Entry::Key { key, chain } => Some((key, chain)),
        Entry::Trusted(_) => None,
    });
    let (key, chain) = keys.into_iter().next().context("it has no private key")?;
    Ok(OwnKey {
        key: PrivatePkcs8KeyDer::from(key).into(),
        chain: chain.into_iter().map(CertificateDer::from).collect(),
    })
}

fn identity_of_pkcs12(bytes: &[u8], password: &str) -> anyhow::Result<OwnKey> {
    let store = KeyStore::from_pkcs12(bytes, password, Pkcs12ImportPolicy::Strict)
        .with_context(|| not_opened(bytes))?;
    let found = store.entries().find_map(|(_, entry)| match entry {
        KeyStoreEntry::PrivateKeyChain(chain) => Some(chain),
        _ => None,
    });
    let found = found.context("it has no private key with a certificate")?;
    Ok(OwnKey {
        key: PrivatePkcs8KeyDer::from(found.key().as_der().to_vec()).into(),
        chain: found.certs().iter().map(|cert| cert.as_der().to_vec().into()).collect(),
    })
}
