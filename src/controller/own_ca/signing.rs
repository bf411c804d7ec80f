//! Makes keys and certificates. All keys are ECDSA on P-256, and all texts are PEM.

use std::collections::BTreeSet;
use std::fmt;

use k8s_openapi::jiff::tz::Offset;
use pem::{EncodeConfig, LineEnding, Pem};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, date_time_ymd,
};
use serde::{Deserialize, Serialize};
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use zk_plan::Timestamp;

/// The common name of the members' certificate.
const SUBJECT: &str = "ZkEnsemble member";

/// A CA with its key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Authority {
    /// Its common name. No two CAs share one, because some clients look for an issuer only by its name.
    name: String,
    key: String,
    pub(super) certificate: String,
    /// The same name and key, signed by the previous CA.
    pub(super) cross_certificate: Option<String>,
}

/// The members' certificate with its key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Identity {
    pub(super) certificate: String,
    pub(super) key: String,
}

impl Authority {
    /// A new CA, which takes over from `previous`.
    pub(super) fn new(previous: Option<&Self>) -> anyhow::Result<Self> {
        let name = format!("ZkEnsemble CA {:.16}", zk_probe::token()?);
        let (params, key) = (authority_params(&name), KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?);

        let mut cross_certificate = None;
        if let Some(previous) = previous {
            let mut cross = params.clone();
            cross.use_authority_key_identifier_extension = true;
            cross_certificate = Some(cross.signed_by(&key, &previous.issuer()?)?.pem());
        }
        Ok(Self {
            name,
            certificate: params.self_signed(&key)?.pem(),
            key: key.serialize_pem(),
            cross_certificate,
        })
    }

    /// A certificate with a new key. It is valid from the day of `start` until that of `end` begins, in UTC.
    pub(super) fn issue(
        &self,
        names: &BTreeSet<String>,
        start: Timestamp,
        end: Timestamp,
    ) -> anyhow::Result<Identity> {
        let day = |time: Timestamp| {
            let date = Offset::UTC.to_datetime(time);
            date_time_ymd(date.year().into(), date.month().unsigned_abs(), date.day().unsigned_abs())
        };
        let mut params = CertificateParams::new(Vec::from_iter(names.iter().cloned()))?;
        params.distinguished_name = common_name(SUBJECT);
        params.not_before = day(start);
        params.not_after = day(end);
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // A member shows its certificate also when it dials another member.
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];

        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)?;
        Ok(Identity { certificate: params.signed_by(&key, &self.issuer()?)?.pem(), key: key.serialize_pem() })
    }

    fn issuer(&self) -> anyhow::Result<Issuer<'static, KeyPair>> {
        Ok(Issuer::new(authority_params(&self.name), KeyPair::from_pem(&self.key)?))
    }
}

/// The default validity is from 1975 to 4096, so a CA does not depend on any clock.
fn authority_params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = common_name(name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

fn common_name(name: &str) -> DistinguishedName {
    let mut subject = DistinguishedName::new();
    subject.push(DnType::CommonName, name);
    subject
}

/// Whether `name` is a host name, a wildcard or an IP address.
pub(super) fn is_name(name: &str) -> bool {
    ServerName::try_from(name.strip_prefix("*.").unwrap_or(name)).is_ok()
}

/// The certificates in a user's `ca.crt` that a trust store accepts. Any other would keep each member from starting.
pub(super) fn usable_authorities(file: &[u8]) -> String {
    let text = zk_text::file::decode(file);
    let format = EncodeConfig::new().set_line_ending(LineEnding::LF);
    CertificateDer::pem_slice_iter(text.as_bytes())
        .flatten()
        .filter(|certificate| RootCertStore::empty().add(certificate.clone()).is_ok())
        .map(|certificate| pem::encode_config(&Pem::new("CERTIFICATE", certificate.to_vec()), format))
        .collect()
}

// Keys stay out of logs.
impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.certificate)
    }
}
