//! Sockets: the client port, the quorum and election ports, and what they share.
//!
//! [`client_port`] answers clients and four-letter words, [`election_port`] carries votes, and [`quorum_port`] the
//! links between learners and their leader. [`link`], [`connections`], [`dial`], [`listen`], [`log_limit`] and [`stream`]
//! do not import the ports, so `driver`, `admin` and `acts` may import them. Only `server` and `driver::sink` import the
//! ports.

mod beyond_limit;
pub mod client_port;
pub mod connections;
pub mod dial;
pub mod election_port;
pub mod link;
mod link_writer;
pub mod listen;
pub mod log_limit;
pub mod quorum_port;
pub mod request_budget;
mod sasl;
pub mod stream;
#[cfg(test)]
mod tests;
mod word_only;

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
