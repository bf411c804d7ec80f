//! The passwords that the settings of a member choose. They serve each session that the [generated secret](super::secret) does
//! not.

use std::fmt;

use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;
use subtle::ConstantTimeEq as _;
use zk_jute::{SessionId, session_password};

/// How to derive the password of a session from its id. Every member must do it alike, because a client may resume its
/// session on any of them.
#[derive(Clone, PartialEq, Eq)]
pub enum Derivation {
    /// As the Java server. A client that knows the id of a session can take the session over.
    Upstream,
    /// With a secret that only the members know.
    Secret(Vec<u8>),
}

impl Derivation {
    fn password(&self, session: SessionId) -> [u8; 16] {
        match self {
            Self::Upstream => session_password(session),
            Self::Secret(secret) => keyed_password(secret, session),
        }
    }
}

pub(super) fn keyed_password(secret: &[u8], session: SessionId) -> [u8; 16] {
    let mut mac = Hmac::<Sha256>::new_from_slice(secret).expect("HMAC takes a key of any length");
    mac.update(&session.0.to_be_bytes());
    let mut password = [0; 16];
    password.copy_from_slice(&mac.finalize().into_bytes()[..16]);
    password
}

impl fmt::Debug for Derivation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Upstream => "Upstream",
            Self::Secret(_) => "Secret",
        })
    }
}

/// The derivation of the passwords that a member gives out, and others that it accepts too.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SessionPasswords {
    pub given: Derivation,
    pub also_accepted: Vec<Derivation>,
}

impl Default for SessionPasswords {
    fn default() -> Self {
        Self { given: Derivation::Upstream, also_accepted: Vec::new() }
    }
}

impl SessionPasswords {
    /// The password that a client gets with its session.
    pub fn give(&self, session: SessionId) -> [u8; 16] {
        self.given.password(session)
    }

    /// True if no client can resume a session with Java's password.
    pub fn refuse_upstream(&self) -> bool {
        self.given != Derivation::Upstream && !self.also_accepted.contains(&Derivation::Upstream)
    }

    /// True if `password` lets a client resume `session`.
    pub fn accept(&self, session: SessionId, password: &[u8]) -> bool {
        let mut known = std::iter::once(&self.given).chain(&self.also_accepted);
        known.any(|derivation| derivation.password(session).ct_eq(password).into())
    }
}
