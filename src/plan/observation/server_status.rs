//! The server status of a member (`/commands/member`), and what it means by the operator's own conventions.

use zk_crd::ZkEnsemble;

use crate::membership::{MemberId, Membership};

/// What one member reports about itself.
pub type ServerStatus = zk_member_api::ServerStatus<MemberId>;

/// Whether the member is synced with a leader, which it needs in order to serve writes. A read-only member has no leader.
pub(crate) fn has_leader(status: &ServerStatus) -> bool {
    status.synced && status.leader_id.is_some()
}

/// Whether a member of a migration has left the old ensemble for good. Until its promotion, a member reports `following`. The
/// promotion gives them a configuration with a version above 0. The version 0 is only the list of servers with which a member was
/// started.
pub(crate) fn is_promoted(status: &ServerStatus) -> bool {
    !status.following && status.config_version.0 > 0
}

impl Membership {
    /// The configuration that a member reports. None if it names no voter.
    #[must_use]
    pub fn told(status: &ServerStatus) -> Option<Self> {
        if status.voters.is_empty() {
            return None;
        }
        Some(Self {
            voters: status.voters.iter().copied().collect(),
            observers: status.observers.iter().copied().collect(),
            version: status.config_version,
        })
    }
}

/// Whether the member's own check found a fault in its present files. A check from before its last resync is about the
/// old files. To act on it would repeat the resync, and that deletes the quarantine with the old data.
pub(crate) fn has_faulty_files(status: &ServerStatus) -> bool {
    let check = &status.self_check;
    if let Some(resync) = &status.resync
        && let Some(checked_ms_ago) = check.checked_ms_ago
        && checked_ms_ago >= resync.decided_ms_ago
    {
        return false;
    }
    !check.faults.is_empty()
}

/// The command that deletes the retained data `item` in `pod`.
pub(crate) fn discard_command(ensemble: &ZkEnsemble, pod: &str, item: &str) -> String {
    // The name comes from a volume, and users paste the command into a shell.
    let is_plain = item.chars().all(|letter| letter.is_ascii_alphanumeric() || "-._/".contains(letter));
    let item = if is_plain { item.to_owned() } else { format!("'{}'", item.replace('\'', r"'\''")) };
    format!("{} discard {} {pod} {item}", ensemble.plugin(), ensemble.name())
}
