//! SASL, both sides: of clients that log in, and of members among themselves.
//!
//! [`SaslServer`] and [`SaslClient`] choose between the mechanisms DIGEST-MD5 and GSSAPI (Kerberos, [`gssapi`]).
//!
//! It imports nothing else of the crate.

mod digest_md5;
mod exchange;
pub mod gssapi;

use std::sync::Arc;

use self::gssapi::{GssapiClient, GssapiServer};

pub use digest_md5::{Credentials, DigestClient, DigestServer, Service, Users};
pub use exchange::{SaslAnswer, SaslError};

/// The server's side of one exchange, by the one mechanism that the configuration chose.
#[derive(Debug)]
pub enum SaslServer {
    Digest(DigestServer),
    Gssapi(GssapiServer),
}

impl SaslServer {
    /// Takes the client's next token.
    ///
    /// # Errors
    /// As [`DigestServer::evaluate`].
    pub fn evaluate(&mut self, token: &[u8]) -> Result<SaslAnswer, SaslError> {
        match self {
            Self::Digest(server) => server.evaluate(token),
            Self::Gssapi(server) => server.evaluate(token),
        }
    }

    /// As [`DigestServer::revoked_user`]. The server has no list of the users of Kerberos.
    pub fn revoked_user(&mut self) -> Option<Arc<str>> {
        match self {
            Self::Digest(server) => server.revoked_user(),
            Self::Gssapi(_) => None,
        }
    }
}

/// The client's side of one exchange, as [`SaslServer`].
#[derive(Debug)]
pub enum SaslClient {
    Digest(DigestClient),
    Gssapi(GssapiClient),
}

impl SaslClient {
    /// The client's first token. It is empty for DIGEST-MD5, where the server begins.
    ///
    /// # Errors
    /// There are no credentials.
    pub fn begin(&mut self) -> Result<Vec<u8>, SaslError> {
        match self {
            Self::Digest(_) => Ok(Vec::new()),
            Self::Gssapi(client) => client.respond(b""),
        }
    }

    /// Answers the server's next token.
    ///
    /// # Errors
    /// As [`DigestClient::respond`].
    pub fn respond(&mut self, challenge: &[u8]) -> Result<Vec<u8>, SaslError> {
        match self {
            Self::Digest(client) => client.respond(challenge).map(String::into_bytes),
            Self::Gssapi(client) => client.respond(challenge),
        }
    }

    /// True if the client has sent its last token, so that the server's next one is its last too.
    pub fn has_said_all(&self) -> bool {
        match self {
            Self::Digest(client) => client.has_responded(),
            Self::Gssapi(client) => client.finish().is_ok(),
        }
    }

    /// The server has accepted the client, and sends `token`.
    ///
    /// # Errors
    /// The server has not proven its identity.
    pub fn finish(&self, token: &[u8]) -> Result<(), SaslError> {
        match self {
            Self::Digest(client) => client.finish(token),
            Self::Gssapi(client) => client.finish(),
        }
    }
}
