//! The three ports of the protocol.
//!
//! [`client_port`] answers clients and four-letter words, [`election_port`] carries votes, and
//! [`quorum_port`] the links between learners and their leader. Only `server` and `driver` import this
//! folder.

mod accept;
pub mod client_port;
pub mod election_port;
mod incoming_snapshot;
mod link_reader;
mod link_writer;
pub mod loop_permits;
pub mod quorum_port;
mod sasl;
mod session;
mod spool;
#[cfg(test)]
mod tests;
mod word_only;
