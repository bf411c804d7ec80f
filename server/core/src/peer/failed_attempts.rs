//! Counts the attempts to lead or to follow that have ended without serving, since the last one that served. The count begins
//! again with each new configuration, because the failures of the old members say nothing about the new ones.

use crate::config::Membership;

#[derive(Debug, Default)]
pub(super) struct FailedAttempts {
    members_version: i64,
    count: u32,
}

impl FailedAttempts {
    pub(super) fn record(&mut self, members: &Membership, has_served: bool) {
        let count = if has_served { 0 } else { self.among(members).saturating_add(1) };
        *self = Self { members_version: members.version, count };
    }

    /// Counts only the attempts with the configuration `members`.
    pub(super) const fn among(&self, members: &Membership) -> u32 {
        if self.members_version == members.version { self.count } else { 0 }
    }
}
