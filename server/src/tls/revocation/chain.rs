//! A certificate with its issuer, and the addresses in it that tell its revocation status.

use std::sync::Arc;

use tokio_rustls::rustls::pki_types::CertificateDer;
use webpki::Cert;
use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::Decode as _;
use x509_cert::ext::pkix::name::{DistributionPointName, GeneralName};
use x509_cert::ext::pkix::{AuthorityInfoAccessSyntax, CrlDistributionPoints, KeyUsage};

use super::super::names;

/// `id-ad-ocsp`.
const RESPONDER: &str = "1.3.6.1.5.5.7.48.1";

/// A certificate of a chain, with its issuer.
pub(crate) struct ChainLink {
    /// The subject, for messages.
    pub(super) subject: String,
    /// The encoded serial number, without tag and length.
    pub(super) serial: Vec<u8>,
    /// The certificate belongs to an authority.
    pub(super) authority: bool,
    /// The addresses of revocation lists for this certificate.
    pub(super) lists: Vec<String>,
    /// The address of the OCSP responder.
    pub(super) responder: Option<String>,
    pub(super) issuer: Arc<Issuer>,
}

/// The issuer of a certificate. Name and key are encoded, without tag and length.
pub(crate) struct Issuer {
    pub(super) name: Vec<u8>,
    pub(super) key: Vec<u8>,
    /// It may sign revocation lists.
    pub(super) signs_lists: bool,
}

impl Issuer {
    /// An issuer from the trust store.
    pub(crate) fn trusted(name: &[u8], key: &[u8]) -> Self {
        Self { name: name.to_vec(), key: key.to_vec(), signs_lists: true }
    }

    /// The owner of a certificate.
    ///
    /// # Errors
    /// It cannot be parsed.
    pub(crate) fn owner(certificate: &Cert<'_>) -> anyhow::Result<Self> {
        let der = certificate.der();
        let key = webpki::anchor_from_trusted_cert(&der)?.subject_public_key_info.to_vec();
        let parsed = CertificateInner::<Raw>::from_der(&der)?;
        let usage = parsed.tbs_certificate().get_extension::<KeyUsage>()?;
        let signs_lists = usage.is_none_or(|(_, usage)| usage.crl_sign());
        Ok(Self { name: certificate.subject().to_vec(), key, signs_lists })
    }
}

impl ChainLink {
    /// # Errors
    /// The certificate cannot be parsed.
    pub(crate) fn new(certificate: &Cert<'_>, authority: bool, issuer: Issuer) -> anyhow::Result<Self> {
        let der: CertificateDer<'_> = certificate.der();
        let parsed = CertificateInner::<Raw>::from_der(&der)?;
        let parsed = parsed.tbs_certificate();
        let points = parsed.get_extension::<CrlDistributionPoints>()?.map(|(_, points)| points.0);
        let access = parsed.get_extension::<AuthorityInfoAccessSyntax>()?.map(|(_, access)| access.0);
        // Lists that another authority issues, or that cover only some reasons, are incomplete.
        let whole = points.into_iter().flatten().filter(|it| it.crl_issuer.is_none() && it.reasons.is_none());
        let mut responders =
            access.into_iter().flatten().filter(|it| it.access_method.to_string() == RESPONDER);
        Ok(Self {
            subject: names::subject(&der)?,
            serial: certificate.serial().to_vec(),
            authority,
            lists: whole.flat_map(|point| addresses(point.distribution_point)).collect(),
            responder: responders.find_map(|it| address(it.access_location)),
            issuer: Arc::new(issuer),
        })
    }
}

fn address(name: GeneralName) -> Option<String> {
    match name {
        GeneralName::UniformResourceIdentifier(address) => Some(address.to_string()),
        _ => None,
    }
}

/// The addresses of a distribution point.
pub(super) fn addresses(name: Option<DistributionPointName>) -> Vec<String> {
    match name {
        Some(DistributionPointName::FullName(names)) => names.into_iter().filter_map(address).collect(),
        _ => Vec::new(),
    }
}
