//! The cryptography that rustls uses.

use std::sync::{Arc, LazyLock};

use ::ring::digest::{SHA512, digest};
use p256::ecdsa::signature::hazmat::PrehashVerifier as _;
use tokio_rustls::rustls::SupportedCipherSuite;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id,
};

/// The provider with these cipher suites.
#[expect(deprecated, reason = "it has no post-quantum algorithms, but is the one provider of the workspace")]
pub(super) fn provider(cipher_suites: Vec<SupportedCipherSuite>) -> Arc<CryptoProvider> {
    static IN_CERTIFICATES: LazyLock<Vec<&dyn SignatureVerificationAlgorithm>> = LazyLock::new(|| {
        let more: [&dyn SignatureVerificationAlgorithm; 2] = [&EcdsaSha512::P256, &EcdsaSha512::P384];
        [ring::default_provider().signature_verification_algorithms.all, &more].concat()
    });
    let mut provider = CryptoProvider { cipher_suites, ..ring::default_provider() };
    provider.signature_verification_algorithms.all = &IN_CERTIFICATES;
    Arc::new(provider)
}

/// Signatures of certificates that Java takes and ring does not know.
#[derive(Debug)]
enum EcdsaSha512 {
    P256,
    P384,
}

impl SignatureVerificationAlgorithm for EcdsaSha512 {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let hash = digest(&SHA512, message);
        let verify = || match self {
            Self::P256 => p256::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(hash.as_ref(), &p256::ecdsa::Signature::from_der(signature)?),
            Self::P384 => p384::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(hash.as_ref(), &p384::ecdsa::Signature::from_der(signature)?),
        };
        verify().map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        match self {
            Self::P256 => alg_id::ECDSA_P256,
            Self::P384 => alg_id::ECDSA_P384,
        }
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_SHA512
    }
}
