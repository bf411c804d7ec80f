//! What the world knows of the generated secret for session passwords. `world/session_secret.rs` changes and checks it.

use std::collections::BTreeMap;

use zk_core::session::secret::Keyring;
use zk_jute::SessionId;

use crate::clock::Nanos;

/// The files of all members, and what the checks remember.
#[derive(Debug, Default)]
pub(crate) struct Secrets {
    pub files: BTreeMap<i64, SecretFile>,
    /// The highest phase that any member has had.
    pub newest_phase: u64,
    /// For each client that has dialled a member in the newest use: that member, its start, and the phase.
    pub dialled: BTreeMap<usize, (i64, u64, u64)>,
    /// The sessions that such clients have opened, with that phase.
    pub protected: BTreeMap<SessionId, u64>,
    /// The keyring that a new host has brought from elsewhere, until another member has taken it in.
    pub foreign: Option<Keyring>,
}

#[derive(Debug, Default)]
pub(crate) struct SecretFile {
    pub content: Keyring,
    /// The write under way, and when it is durable. The end of the process loses it.
    pub pending: Option<(Nanos, Keyring)>,
    /// How long a write of this process takes.
    pub delay: Nanos,
}
