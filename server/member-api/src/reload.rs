//! The settings that change without a restart.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The keys of `zoo.cfg` that a running server reads again. The server and the operator use this table, and a test compares the
/// manual with it.
///
/// A change reaches all members at once. So no key here may affect the quorum, an open connection or the admin port: then the
/// next change can always correct a bad value.
///
/// `status.rollout.lastCompletedBase` of an ensemble leaves these keys out. An operator with another list restarts the
/// ensembles that have reloaded a setting since their last rollout.
pub const RELOADED_KEYS: &[&str] = &[
    "4lw.commands.whitelist",
    "autopurge.purgeInterval",
    "autopurge.snapRetainCount",
    "connection_throttle_decrease_ratio",
    "connection_throttle_drop_decrease",
    "connection_throttle_drop_increase",
    "connection_throttle_fill_count",
    "connection_throttle_fill_time",
    "connection_throttle_freeze_time",
    "connection_throttle_global_session_weight",
    "connection_throttle_local_session_weight",
    "connection_throttle_renew_session_weight",
    "connection_throttle_tokens",
    "connection_throttle_weight_enabled",
    "maxClientCnxns",
    "maxCnxns",
    "maxSessionTimeout",
    "minSessionTimeout",
    "netty.server.outstandingHandshake.limit",
    "sessionSecretFile",
];

/// What a member has made of its `zoo.cfg`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReloadFacts {
    /// Each key that it reloads, with the value from the file that is in force. Empty if that file does not set the key.
    pub settings: BTreeMap<String, String>,
    /// The other keys that have changed since the start.
    pub needs_restart: Vec<String>,
    /// The file and line of the first error, while it refuses the present file. Only the log has the cause, which may quote a
    /// secret.
    pub refused_at: Option<String>,
}
