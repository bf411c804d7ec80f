//! Hashes of the `digest` scheme (upstream `DigestAuthenticationProvider`).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha1::{Digest as _, Sha1};
use sha2::{Sha224, Sha256, Sha384, Sha512};
use sha3::{Sha3_224, Sha3_256, Sha3_384, Sha3_512};

/// `DigestAuthenticationProvider.digestAlg`. All members must have the same, or each knows its own clients only.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum DigestAlgorithm {
    /// Weak, and what every ACL of an ensemble with upstream's default holds.
    #[default]
    Sha1,
    Sha224,
    Sha256,
    Sha384,
    Sha512,
    Sha3With224,
    Sha3With256,
    Sha3With384,
    Sha3With512,
}

impl DigestAlgorithm {
    /// Names as Java's `MessageDigest` knows them, without regard to case.
    pub const NAMES: [(&str, Self); 14] = [
        ("SHA1", Self::Sha1),
        ("SHA-1", Self::Sha1),
        ("SHA-224", Self::Sha224),
        ("SHA-256", Self::Sha256),
        ("SHA-384", Self::Sha384),
        ("SHA-512", Self::Sha512),
        ("SHA224", Self::Sha224),
        ("SHA256", Self::Sha256),
        ("SHA384", Self::Sha384),
        ("SHA512", Self::Sha512),
        ("SHA3-224", Self::Sha3With224),
        ("SHA3-256", Self::Sha3With256),
        ("SHA3-384", Self::Sha3With384),
        ("SHA3-512", Self::Sha3With512),
    ];

    /// `user:base64(hash(user:password))` of `user:password` (upstream `generateDigest`).
    pub fn id(self, user_password: &str) -> String {
        let text = user_password.as_bytes();
        let hash = match self {
            Self::Sha1 => STANDARD.encode(Sha1::digest(text)),
            Self::Sha224 => STANDARD.encode(Sha224::digest(text)),
            Self::Sha256 => STANDARD.encode(Sha256::digest(text)),
            Self::Sha384 => STANDARD.encode(Sha384::digest(text)),
            Self::Sha512 => STANDARD.encode(Sha512::digest(text)),
            Self::Sha3With224 => STANDARD.encode(Sha3_224::digest(text)),
            Self::Sha3With256 => STANDARD.encode(Sha3_256::digest(text)),
            Self::Sha3With384 => STANDARD.encode(Sha3_384::digest(text)),
            Self::Sha3With512 => STANDARD.encode(Sha3_512::digest(text)),
        };
        format!("{}:{hash}", user_password.split(':').next().unwrap_or_default())
    }
}
