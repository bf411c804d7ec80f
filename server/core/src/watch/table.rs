//! One table of watches, by path and by connection.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::BuildHasher as _;
use std::sync::Arc;

use foldhash::fast::FixedState;

use crate::ids::ConnId;
use crate::znode::path;

/// How long a watch lasts and what it covers (upstream `WatcherMode`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WatchMode {
    /// Fires once.
    Standard,
    /// Stays.
    Persistent,
    /// Stays, and covers everything below the path; gets no child events.
    PersistentRecursive,
}

/// The modes in which one connection watches one path (upstream `WatchStats`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Modes(u8);

impl Modes {
    pub(super) const NONE: Self = Self(0);
    pub(super) const ALL: Self = Self(7);

    const fn bit(mode: WatchMode) -> u8 {
        match mode {
            WatchMode::Standard => 1,
            WatchMode::Persistent => 2,
            WatchMode::PersistentRecursive => 4,
        }
    }

    pub(super) const fn with(self, mode: WatchMode) -> Self {
        Self(self.0 | Self::bit(mode))
    }

    pub(super) const fn has(self, mode: WatchMode) -> bool {
        self.0 & Self::bit(mode) != 0
    }

    const fn without(self, modes: Self) -> Self {
        Self(self.0 & !modes.0)
    }
}

/// Counted bytes of a watched path besides its text, and of each connection that watches it.
const PATH_BYTES: usize = 288;
const PAIR_BYTES: usize = 64;

/// Who watches what. Every entry stands in both maps, and empty entries in neither.
#[derive(Debug, Default)]
pub(super) struct WatchTable {
    by_path: ByPath<BTreeMap<ConnId, Modes>>,
    by_conn: HashMap<ConnId, BTreeSet<Arc<str>>, FixedState>,
    /// Pairs of path and connection.
    total: usize,
    /// Pairs with a recursive watch: while there is none, a change looks at its own path only.
    recursive: usize,
    /// Counted bytes of the entries of `by_path`.
    path_bytes: usize,
}

impl WatchTable {
    pub(super) fn is_empty(&self) -> bool {
        self.total == 0
    }

    /// Pairs of path and connection.
    pub(super) const fn len(&self) -> usize {
        self.total
    }

    pub(super) fn len_of(&self, conn: ConnId) -> usize {
        self.by_conn.get(&conn).map_or(0, BTreeSet::len)
    }

    pub(super) const fn footprint(&self) -> usize {
        self.path_bytes + self.total * PAIR_BYTES
    }

    pub(super) fn mean_path_len(&self) -> usize {
        let of_paths = self.footprint().saturating_sub(self.len() * PAIR_BYTES);
        (of_paths / self.by_path().len().max(1)).saturating_sub(PATH_BYTES)
    }

    pub(super) fn add(&mut self, path: &Arc<str>, conn: ConnId, mode: WatchMode) {
        let entry = self.by_path.shard(path).entry(path.clone());
        // The first watch of a path brings the allocation that all the others share.
        let path = entry.key().clone();
        let conns = entry.or_default();
        let old = conns.get(&conn).copied().unwrap_or(Modes::NONE);
        let new = old.with(mode);
        if new == old {
            return;
        }
        self.path_bytes += if conns.is_empty() { PATH_BYTES + path.len() } else { 0 };
        conns.insert(conn, new);
        if old == Modes::NONE {
            self.by_conn.entry(conn).or_default().insert(path);
            self.total += 1;
        }
        self.recursive += usize::from(mode == WatchMode::PersistentRecursive);
    }

    pub(super) fn modes(&self, path: &str, conn: ConnId) -> Modes {
        self.by_path.get(path).and_then(|conns| conns.get(&conn)).copied().unwrap_or(Modes::NONE)
    }

    /// Takes `modes` away; false if the pair had none of them.
    pub(super) fn remove(&mut self, path: &str, conn: ConnId, modes: Modes) -> bool {
        let old = self.modes(path, conn);
        let new = old.without(modes);
        if new == old {
            return false;
        }
        self.set(path, conn, old, new);
        true
    }

    /// Takes up to `most` watches of `conn` away; true if it has none left.
    pub(super) fn remove_some(&mut self, conn: ConnId, most: usize) -> bool {
        for _ in 0..most {
            let Some(path) = self.by_conn.get(&conn).and_then(BTreeSet::first).cloned() else { return true };
            let old = self.modes(&path, conn);
            self.set(&path, conn, old, Modes::NONE);
        }
        !self.by_conn.contains_key(&conn)
    }

    /// The connections that a change at `path` concerns, in order and each once; their standard watches on the path
    /// itself are used up.
    pub(super) fn trigger(&mut self, path: &str) -> Vec<ConnId> {
        if self.total == 0 {
            return Vec::new();
        }
        let mut heard: Vec<ConnId> =
            self.by_path.get(path).map(|conns| conns.keys().copied().collect()).unwrap_or_default();
        let once = crate::mutants::mutant!("persistent_watch_once");
        let used_up = if once { Modes::ALL } else { Modes::NONE.with(WatchMode::Standard) };
        for conn in &heard {
            self.remove(path, *conn, used_up);
        }
        if self.recursive > 0 {
            self.add_recursive(path, &mut heard);
        }
        heard
    }

    fn add_recursive(&self, path: &str, heard: &mut Vec<ConnId>) {
        let direct = heard.len();
        let mut at = path;
        while let Some(parent) = path::parent(at) {
            let conns = self.by_path.get(parent).into_iter().flatten();
            heard.extend(
                conns.filter(|(_, modes)| modes.has(WatchMode::PersistentRecursive)).map(|(conn, _)| *conn),
            );
            at = parent;
        }
        if heard.len() > direct {
            heard.sort_unstable();
            heard.dedup();
        }
    }

    /// Replaces the modes of an existing pair.
    fn set(&mut self, path: &str, conn: ConnId, old: Modes, new: Modes) {
        let recursive = |modes: Modes| usize::from(modes.has(WatchMode::PersistentRecursive));
        self.recursive = self.recursive + recursive(new) - recursive(old);
        let shard = self.by_path.shard(path);
        let Some(conns) = shard.get_mut(path) else { return };
        if new != Modes::NONE {
            conns.insert(conn, new);
            return;
        }
        self.total -= usize::from(conns.remove(&conn).is_some());
        if conns.is_empty() {
            shard.remove(path);
            self.path_bytes -= PATH_BYTES + path.len();
        }
        if let Some(paths) = self.by_conn.get_mut(&conn) {
            paths.remove(path);
            if paths.is_empty() {
                self.by_conn.remove(&conn);
            }
        }
    }

    pub(super) const fn by_path(&self) -> &ByPath<BTreeMap<ConnId, Modes>> {
        &self.by_path
    }

    pub(super) const fn by_conn(&self) -> &HashMap<ConnId, BTreeSet<Arc<str>>, FixedState> {
        &self.by_conn
    }
}

const SHARDS: usize = 256;

type Shard<V> = HashMap<Arc<str>, V, FixedState>;

/// A hash map by path that grows in small steps. One map with a million paths would stop the core while it doubles.
///
/// It has no shards until its first path.
#[derive(Debug)]
pub(super) struct ByPath<V>(Vec<Shard<V>>);

impl<V> Default for ByPath<V> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<V> ByPath<V> {
    pub(super) fn len(&self) -> usize {
        self.0.iter().map(HashMap::len).sum()
    }

    pub(super) fn get(&self, path: &str) -> Option<&V> {
        self.0.get(shard_of(path))?.get(path)
    }

    /// The map that has `path`, or would get it.
    pub(super) fn shard(&mut self, path: &str) -> &mut Shard<V> {
        self.0.resize_with(SHARDS, Shard::default);
        &mut self.0[shard_of(path)]
    }
}

/// The maps use the lowest and the highest bits of the same hash.
fn shard_of(path: &str) -> usize {
    (FixedState::default().hash_one(path) >> 40) as usize % SHARDS
}
