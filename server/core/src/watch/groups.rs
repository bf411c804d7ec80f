//! The limit for the watches of all connections of one application.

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

/// Bound: one entry for each connection.
#[derive(Debug, Default)]
pub(super) struct Groups {
    of: BTreeMap<ConnId, Arc<str>>,
    all: BTreeMap<Arc<str>, Group>,
}

impl Groups {
    pub(super) fn join(&mut self, conn: ConnId, name: &Arc<str>, limit: Option<usize>) {
        self.leave(conn);
        self.of.insert(conn, name.clone());
        let group = self.all.entry(name.clone()).or_default();
        group.conns.insert(conn);
        (group.limit, group.at_most) = (limit, usize::MAX);
    }

    pub(super) fn leave(&mut self, conn: ConnId) {
        let Some(name) = self.of.remove(&conn) else { return };
        if self.all.get_mut(&name).is_some_and(|group| group.conns.remove(&conn) && group.conns.is_empty()) {
            self.all.remove(&name);
        }
    }

    /// `conn` is about to add any number of watches.
    pub(super) fn forget_count(&mut self, conn: ConnId) {
        if let Some(group) = self.of.get(&conn).and_then(|name| self.all.get_mut(name)) {
            group.at_most = usize::MAX;
        }
    }

    /// Whether `conn` may add one watch. `watches` counts those of a connection.
    pub(super) fn admits(&mut self, conn: ConnId, watches: impl Fn(ConnId) -> usize) -> bool {
        let Some(group) = self.of.get(&conn).and_then(|name| self.all.get_mut(name)) else { return true };
        let Some(limit) = group.limit else { return true };
        if group.at_most >= limit {
            group.at_most = group.conns.iter().copied().map(watches).sum();
        }
        let admits = group.at_most < limit;
        // A persistent watch stands in both tables.
        group.at_most += 2;
        admits
    }

    pub(super) fn conns(&self, name: &str) -> impl Iterator<Item = ConnId> {
        self.all.get(name).into_iter().flat_map(|group| group.conns.iter().copied())
    }
}
