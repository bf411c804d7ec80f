//! What a server leaves in the status of its pod.

use serde::{Deserialize, Serialize};

use crate::LogPosition;

/// The termination message of a server that has stopped in order.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TerminationMessage {
    /// The member has acknowledged nothing beyond this position. None if its files did not prove that.
    pub last_acked: Option<LogPosition>,
}
