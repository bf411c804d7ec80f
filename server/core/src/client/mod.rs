//! One client connection without its socket (upstream `NIOServerCnxn`, `ServerCnxn`, and the parts of
//! `ZooKeeperServer` and `FinalRequestProcessor` that serve one connection).
//!
//! The socket task and the simulator drive the same [`ClientConn`]: bytes and [`Inbox`] messages go in, bytes
//! and [`crate::input::ClientCommand`]s come out. It keeps two orders that clients rely on:
//! - replies come in the order of the requests, and a request is carried out after those before it;
//! - a watch event comes before any reply that saw its change and after any that did not.
//!
//! Reads run here, on the shared tree, as soon as this connection's earlier writes are answered. Only a plain
//! read between two open writes goes to the core, and a long one to another thread.
//!
//! The other modules of the crate do not import this folder.

mod accounting;
mod chroots;
mod close;
mod config;
mod conn;
mod departure;
mod dialect;
mod eager;
mod ending;
mod fast_path;
mod fifo;
mod flow;
mod frame;
mod guest;
mod handshake;
mod identity;
mod inbox;
mod lease;
mod limits;
mod liveness;
mod login;
mod long_work;
mod meter;
mod moving;
mod operation_counts;
mod output;
mod pace;
mod quick_reads;
mod reads;
mod replies;
mod requests;
mod session;
mod stats;
mod time_slice;
mod unwritten;
mod wire;

pub use close::CloseReason;
pub use config::{ClientConfig, OUTSTANDING_BYTES_MAX};
pub use conn::{ClientConn, OutstandingRequests};
pub use dialect::{keeper_features, why_no_keeper_features};
pub use frame::{FOUR_LETTER_WORDS, is_four_letter_word};
pub use inbox::Inbox;
pub use limits::{
    Account, AccountCounts, ApplicationSpec, Applications, ClientLimits, ConnectionRules, ConnectionThrottle,
    LargeRequests, RequestRules, RequestThrottle, SessionWeights,
};
pub use long_work::LongWork;
pub use meter::Metered;
pub use operation_counts::{CountedOperation, OperationCounts};
pub use stats::{ConnInfo, ConnectionCounts, EnsembleClaims, Latencies, PacketSizes};

#[cfg(test)]
mod tests;
