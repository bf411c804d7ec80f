//! What `wchs`, `wchc`, `wchp` and the admin commands show. As upstream, reports cover data watches only.
//!
//! The lists are gathered a chunk at a time: clients and the core, which fires watches while it holds the tree, must not
//! wait for a million paths. So a list does not show one single moment.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use parking_lot::Mutex;
use zk_jute::SessionId;

use super::WatchManager;
use crate::ids::ConnId;

/// Paths copied under the lock at once: some ten microseconds.
const CHUNK: usize = 1024;

/// Counts for `wchs` (upstream `WatchesSummary`).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct WatchesSummary {
    /// Connections that watch anything.
    pub connections: usize,
    /// Paths that are watched.
    pub paths: usize,
    /// Pairs of connection and path.
    pub total: usize,
}

impl WatchManager {
    /// Number of watches in both tables (`zk_watch_count`).
    pub const fn count(&self) -> usize {
        self.data.len() + self.child.len()
    }

    /// Counts of the data watches.
    pub fn summary(&self) -> WatchesSummary {
        WatchesSummary {
            connections: self.data.by_conn().len(),
            paths: self.data.by_path().len(),
            total: self.data.len(),
        }
    }

    /// An estimate of the memory that a list of the data watches takes at its peak. It has each path three times.
    pub fn report_bytes(&self) -> usize {
        const ENTRY_BYTES: usize = 300;
        self.data.len() * (ENTRY_BYTES + 3 * self.data.mean_path_len())
    }

    fn watchers(&self) -> Vec<(ConnId, SessionId)> {
        let session_of = |conn: &ConnId| self.readers.get(conn).map_or(SessionId(0), |reader| reader.session);
        self.data.by_conn().keys().map(|conn| (*conn, session_of(conn))).collect()
    }

    /// The next paths that `conn` watches, behind `after`.
    fn paths_after(&self, conn: ConnId, after: Option<&Arc<str>>) -> Vec<Arc<str>> {
        let Some(paths) = self.data.by_conn().get(&conn) else { return Vec::new() };
        let from = after.map_or(Bound::Unbounded, |path| Bound::Excluded(&**path));
        paths.range::<str, _>((from, Bound::Unbounded)).take(CHUNK).cloned().collect()
    }
}

/// Watched paths of each session (`wchc`), in order.
pub fn by_session(watches: &Mutex<WatchManager>) -> BTreeMap<SessionId, BTreeSet<Arc<str>>> {
    let mut report: BTreeMap<SessionId, BTreeSet<Arc<str>>> = BTreeMap::new();
    let watchers = watches.lock().watchers();
    for (conn, session) in watchers {
        let watched = report.entry(session).or_default();
        let mut chunk = watches.lock().paths_after(conn, None);
        while let Some(last) = chunk.last().cloned() {
            watched.extend(chunk);
            chunk = watches.lock().paths_after(conn, Some(&last));
        }
    }
    report.retain(|_, watched| !watched.is_empty());
    report
}

/// Watching sessions of each path (`wchp`), in order.
pub fn by_path(watches: &Mutex<WatchManager>) -> BTreeMap<Arc<str>, BTreeSet<SessionId>> {
    let mut report: BTreeMap<Arc<str>, BTreeSet<SessionId>> = BTreeMap::new();
    for (session, paths) in by_session(watches) {
        for path in paths {
            report.entry(path).or_default().insert(session);
        }
    }
    report
}
