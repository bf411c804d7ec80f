//! The purposes of a certificate, by Java's rules: only those of the shown certificate count, and `anyExtendedKeyUsage` allows all.

use tokio_rustls::rustls::pki_types::CertificateDer;
use webpki::{ExtendedKeyUsageValidator, KeyPurposeIdIter};
use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::Decode as _;
use x509_cert::der::asn1::ObjectIdentifier;
use x509_cert::ext::pkix::ExtendedKeyUsage;

const ANY: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.37.0");
pub(super) const SERVER: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.1");
pub(super) const CLIENT: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.2");

/// Lets webpki check a chain without its purposes. The caller needs [`allows`] too.
pub(super) struct Unchecked;

impl ExtendedKeyUsageValidator for Unchecked {
    fn validate(&self, _: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        Ok(())
    }
}

pub(super) fn allows(shown: &CertificateDer<'_>, purpose: ObjectIdentifier) -> bool {
    let listed = CertificateInner::<Raw>::from_der(shown)
        .and_then(|parsed| parsed.tbs_certificate().get_extension::<ExtendedKeyUsage>());
    listed.is_ok_and(|listed| {
        listed.is_none_or(|(_, listed)| listed.0.contains(&purpose) || listed.0.contains(&ANY))
    })
}
