//! Tracks the host names of the certificate that the members show to clients.
//!
//! The connection string may name a member's Service only if the certificate covers that name. A renewed Secret reaches the pods
//! later than the operator, so a new name counts only after a delay. Before that, clients would fail to verify it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How long a changed Secret may take to reach the members. A kubelet updates its pods about once a minute.
pub(super) const PROPAGATION: Duration = Duration::from_secs(120);

/// The names in the Secret, each with the time from which the members show it.
#[derive(Debug, Default)]
pub(super) struct CertificateNames(Option<BTreeMap<String, Instant>>);

impl CertificateNames {
    /// The state after the operator has read `names` from the Secret. They are None if there is no such Secret.
    ///
    /// The names of the first reading count at once: either the pods start with that Secret, or the operator has just started.
    pub(super) fn after(&self, names: Option<Vec<String>>, now: Instant) -> Self {
        let with_time = |name: String| {
            let shown_from = match &self.0 {
                Some(known) => known.get(&name).copied().unwrap_or(now + PROPAGATION),
                None => now,
            };
            (name, shown_from)
        };
        Self(names.map(|names| names.into_iter().map(with_time).collect()))
    }

    /// The names that the members show at `now`.
    pub(super) fn shown(&self, now: Instant) -> BTreeSet<String> {
        let all = self.0.iter().flatten();
        all.filter(|(_, shown_from)| **shown_from <= now).map(|(name, _)| name.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(all: &[&str]) -> Vec<String> {
        all.iter().map(|name| (*name).to_owned()).collect()
    }

    #[test]
    fn a_new_name_counts_when_the_members_have_it_and_a_removed_one_ends_at_once() {
        let now = Instant::now();
        let first = CertificateNames::default().after(Some(names(&["kept", "removed"])), now);
        assert_eq!(Vec::from_iter(first.shown(now)), ["kept", "removed"]);

        let renewed = first.after(Some(names(&["kept", "new"])), now);
        assert_eq!(Vec::from_iter(renewed.shown(now)), ["kept"]);

        let later = renewed.after(Some(names(&["kept", "new"])), now + PROPAGATION / 2);
        assert_eq!(Vec::from_iter(later.shown(now + PROPAGATION)), ["kept", "new"]);
    }
}
