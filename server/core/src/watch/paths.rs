//! A hash map by path that grows in small steps. One map with a million paths would stop the core while it doubles.

use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::sync::Arc;

use foldhash::fast::FixedState;

const SHARDS: usize = 256;

type Shard<V> = HashMap<Arc<str>, V, FixedState>;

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
