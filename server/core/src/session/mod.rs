//! Sessions: which ones are open, when they expire, and which member each client is connected to. It imports no role.
//!
//! The leader (or a standalone server) owns the clock of every session in [`SessionTracker`]; a learner only records in
//! [`LearnerSessions`] which sessions it heard from, and sends that to its leader with every PING. What they decide takes
//! effect only as transactions (`createSession`, `closeSession`).

mod ids;
mod learner;
mod local;
mod passwords;
pub mod secret;
mod tracker;

pub use ids::SessionIds;
pub(crate) use learner::REVALIDATE_QUESTION;
pub use learner::{
    LearnerSessions, decode_ping, decode_revalidate, encode_ping, encode_revalidate, encode_revalidate_reply,
};
pub(crate) use local::{LocalSessions, SessionUpgrade};
pub use passwords::{Derivation, SessionPasswords};
pub use tracker::{Expiries, SessionTracker};
