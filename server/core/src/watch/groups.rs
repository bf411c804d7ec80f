//! The limit for the watches of all connections of one [account](crate::client::Account).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::ids::ConnId;

#[derive(Debug, Default)]
struct Group {
    limit: Option<usize>,
    conns: BTreeSet<ConnId>,
    /// An upper bound of their watches, so that they are counted only near the limit.
    at_most: usize,
}

impl Group {
    fn admits(&mut self, watches: impl Fn(ConnId) -> usize) -> bool {
        let Some(limit) = self.limit else { return true };
        if self.at_most >= limit {
            self.at_most = self.conns.iter().copied().map(watches).sum();
        }
        let admits = self.at_most < limit;
        // A persistent watch stands in both tables.
        self.at_most += 2;
        admits
    }
}

/// Bound: one entry for each account of each connection.
#[derive(Debug, Default)]
pub(super) struct Groups {
    of: BTreeMap<ConnId, Vec<Arc<str>>>,
    all: BTreeMap<Arc<str>, Group>,
}

impl Groups {
    pub(super) fn join(&mut self, conn: ConnId, name: &Arc<str>, limit: Option<usize>) {
        self.of.entry(conn).or_default().push(name.clone());
        let group = self.all.entry(name.clone()).or_default();
        group.conns.insert(conn);
        (group.limit, group.at_most) = (limit, usize::MAX);
    }

    pub(super) fn leave(&mut self, conn: ConnId) {
        for name in self.of.remove(&conn).unwrap_or_default() {
            if self
                .all
                .get_mut(&name)
                .is_some_and(|group| group.conns.remove(&conn) && group.conns.is_empty())
            {
                self.all.remove(&name);
            }
        }
    }

    /// `conn` is about to add any number of watches.
    pub(super) fn forget_count(&mut self, conn: ConnId) {
        for name in self.of.get(&conn).into_iter().flatten() {
            if let Some(group) = self.all.get_mut(name) {
                group.at_most = usize::MAX;
            }
        }
    }

    /// Whether `conn` may add one watch. `watches` counts those of a connection.
    pub(super) fn admits(&mut self, conn: ConnId, watches: impl Fn(ConnId) -> usize) -> bool {
        let mut names = self.of.get(&conn).into_iter().flatten();
        names.all(|name| self.all.get_mut(name).is_none_or(|group| group.admits(&watches)))
    }

    pub(super) fn conns(&self, name: &str) -> impl Iterator<Item = ConnId> {
        self.all.get(name).into_iter().flat_map(|group| group.conns.iter().copied())
    }
}
