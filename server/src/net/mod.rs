//! What all ports share: listening, dialling, streams with and without TLS, and the records of connections and links.

pub mod connections;
pub mod dial;
pub(crate) mod known_client;
pub mod link;
pub mod listen;
pub mod log_limit;
pub mod own_thread;
mod pacing;
pub mod read_ahead;
pub mod sidecar;
pub mod stream;
mod wire;

use self::dial::MemberDialer;
use self::stream::Acceptor;
use crate::login::MemberLogin;

/// How members connect to each other: accepting, dialling and logging in.
#[derive(Clone, Debug)]
pub struct MemberTransport {
    pub acceptor: Acceptor,
    pub dialer: MemberDialer,
    /// `quorum.auth.*`.
    pub login: Option<MemberLogin>,
}
