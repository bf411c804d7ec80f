//! Summaries by a key that is not known in advance, such as a top node or a member (upstream `SummarySet`).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;

use super::summary::Summary;

/// Keys with a summary of their own, 5 KiB each. The limit is needed because clients may create any number of top
/// nodes.
const KEYS_MAX: usize = 1000;
/// Summaries that one [`RecentSummaries`] holds.
const RECENT_MAX: usize = 8;

#[derive(Debug, Default)]
pub struct SummarySet {
    all: Mutex<BTreeMap<String, Arc<Summary>>>,
    /// Changes when keys may have gone.
    version: AtomicU64,
}

impl SummarySet {
    /// The summary of `key`; `None` if the set is full.
    pub fn of(&self, key: &str) -> Option<Arc<Summary>> {
        let mut all = self.all.lock();
        if let Some(summary) = all.get(key) {
            return Some(summary.clone());
        }
        (all.len() < KEYS_MAX).then(|| all.entry(key.to_owned()).or_default().clone())
    }

    /// All summaries, by key.
    pub fn all(&self) -> BTreeMap<String, Arc<Summary>> {
        self.all.lock().clone()
    }

    pub(super) fn retain(&self, stays: impl Fn(&str) -> bool) {
        self.all.lock().retain(|key, _| stays(key));
        self.version.fetch_add(1, Relaxed);
    }

    pub fn reset(&self) {
        self.all.lock().values().for_each(|summary| summary.reset());
    }
}

/// The summaries that one connection or thread used last. The lock of the set is needed only for other keys.
#[derive(Debug, Default)]
pub struct RecentSummaries {
    used: Vec<RecentSummary>,
    version: u64,
}

#[derive(Debug)]
struct RecentSummary {
    key: Box<[u8]>,
    /// None if the set has no room for this key.
    summary: Option<Arc<Summary>>,
}

impl RecentSummaries {
    /// As [`SummarySet::of`]. The key comes as bytes, so that only a new one needs a check for UTF-8.
    pub fn of(&mut self, set: &SummarySet, key: &[u8]) -> Option<&Summary> {
        if std::mem::replace(&mut self.version, set.version.load(Relaxed)) != self.version {
            self.used.clear();
        }
        let at = match self.used.iter().position(|recent| *recent.key == *key) {
            Some(at) => at,
            None => {
                self.used.truncate(RECENT_MAX - 1);
                let summary = set.of(&String::from_utf8_lossy(key));
                self.used.insert(0, RecentSummary { key: key.into(), summary });
                0
            }
        };
        self.used[at].summary.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_has_its_own_and_there_is_an_end_to_them() {
        let (set, mut recent_summaries) = (SummarySet::default(), RecentSummaries::default());
        for key in (0..KEYS_MAX + 5).chain(0..3) {
            if let Some(summary) = recent_summaries.of(&set, key.to_string().as_bytes()) {
                summary.record(key as u64);
            }
        }
        let all = set.all();
        assert_eq!((all.len(), all["2"].count(), all["3"].count()), (KEYS_MAX, 2, 1));
        assert!(recent_summaries.used.len() <= RECENT_MAX);
        assert!(
            recent_summaries.of(&set, b"one more").is_none() && &*recent_summaries.used[0].key == b"one more",
            "remembered too"
        );
        set.reset();
        assert_eq!(all["2"].count(), 0);
        set.retain(|key| key == "3");
        ["2", "one more"]
            .into_iter()
            .for_each(|key| recent_summaries.of(&set, key.as_bytes()).expect("a free place").record(1));
        assert_eq!(set.all().values().map(|summary| summary.count()).collect::<Vec<_>>(), [1, 0, 1]);
    }
}
