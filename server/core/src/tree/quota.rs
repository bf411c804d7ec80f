//! Quotas (upstream `StatsTrack`, `Quotas`, `PathTrie` and the quota parts of `DataTree`).
//!
//! A limit lives in `/zookeeper/quota<path>/zookeeper_limits`, the running count beside it in `zookeeper_stats`. The
//! counts are written by every member for itself, without a transaction, which is why nothing under `/zookeeper/` enters the
//! digest.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use zk_jute::ErrorCode;

use super::quota_roots::QuotaRoots;
use super::{DataTree, QUOTA_NODE, Usage};
use crate::znode::path;

const LIMIT_NODE: &str = "zookeeper_limits";
pub(super) const STAT_NODE: &str = "zookeeper_stats";

/// What is wrong with a limit or statistics node.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum QuotaError {
    #[error("quota text {text:?}: {part:?} is not key=number")]
    Malformed { text: String, part: String },
    #[error("its data is null")]
    Null,
    #[error("it is directly below {QUOTA_NODE}, so it belongs to no path")]
    NoPath,
}

/// Checks a node that may be a limit or statistics node, by the rules of upstream 3.10. Any other node passes.
///
/// Older Java servers cannot start with a node that breaks these rules (CVE-2026-100300).
pub fn check_quota_node(path: &str, data: Option<&[u8]>) -> Result<(), QuotaError> {
    if !path::is_under(path, QUOTA_NODE) || !matches!(path::name(path), LIMIT_NODE | STAT_NODE) {
        return Ok(());
    }
    if quota_of(path).is_none() {
        return Err(QuotaError::NoPath);
    }
    StatsTrack::parse(Some(data.ok_or(QuotaError::Null)?)).map(drop)
}

/// The numbers of a limit or statistics node. A number that is not there is -1: no limit.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StatsTrack {
    values: BTreeMap<String, i64>,
}

impl StatsTrack {
    /// Reads the text form: pairs separated by `,` or `;`, an empty number is -1.
    pub fn parse(data: Option<&[u8]>) -> Result<Self, QuotaError> {
        let text = String::from_utf8_lossy(data.unwrap_or_default());
        let mut track = Self::default();
        for part in parts(&text) {
            let (name, number) = parse_pair(part)
                .ok_or_else(|| QuotaError::Malformed { text: text.to_string(), part: part.to_owned() })?;
            track.values.insert(name.to_owned(), number);
        }
        Ok(track)
    }

    /// Reads the pairs that are well-formed. Stored data can have any text there, and one bad pair must not
    /// turn off the other limits.
    fn parse_valid_pairs(data: Option<&[u8]>) -> Self {
        let text = String::from_utf8_lossy(data.unwrap_or_default());
        let values = parts(&text).filter_map(parse_pair).map(|(name, number)| (name.to_owned(), number));
        Self { values: values.collect() }
    }

    /// Nodes: the soft limit, or the count.
    pub fn count(&self) -> i64 {
        self.get("count")
    }

    /// Bytes of data: the soft limit, or the sum.
    pub fn bytes(&self) -> i64 {
        self.get("bytes")
    }

    /// Nodes: the limit that is enforced.
    pub fn count_hard_limit(&self) -> i64 {
        self.get("countHardLimit")
    }

    /// Bytes: the limit that is enforced.
    pub fn byte_hard_limit(&self) -> i64 {
        self.get("byteHardLimit")
    }

    /// The same with other counts.
    pub fn with_counts(self, count: i64, bytes: i64) -> Self {
        self.with("count", count).with("bytes", bytes)
    }

    /// The same with another number, under its name in the text.
    #[must_use]
    pub fn with(mut self, name: &str, value: i64) -> Self {
        self.values.insert(name.to_owned(), value);
        self
    }

    fn get(&self, name: &str) -> i64 {
        self.values.get(name).copied().unwrap_or(-1)
    }
}

/// Splits as Java does: a run of separators counts as one, and only the first part can be empty.
fn parts(text: &str) -> impl Iterator<Item = &str> {
    let text = text.trim_end_matches([',', ';']);
    let parts = text.split_terminator([',', ';']).enumerate();
    parts.filter(|(at, part)| *at == 0 || !part.is_empty()).map(|(_, part)| part)
}

/// Reads `name=number`. As upstream, it ignores what follows a second `=`.
fn parse_pair(part: &str) -> Option<(&str, i64)> {
    let mut fields = part.trim_end_matches('=').split('=');
    let (name, number) = (fields.next()?, fields.next()?);
    if name.is_empty() {
        return None;
    }
    Some((name, if number.is_empty() { -1 } else { number.parse().ok()? }))
}

impl fmt::Display for StatsTrack {
    /// Count first, bytes second, then an extra `=` that hides the rest from parsers older than 3.5.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "count={},bytes={}", self.count(), self.bytes())?;
        let others = || self.values.iter().filter(|(name, _)| !matches!(name.as_str(), "count" | "bytes"));
        if others().next().is_some() {
            f.write_str("=")?;
        }
        others().try_for_each(|(name, value)| write!(f, ";{name}={value}"))
    }
}

impl DataTree {
    /// The deepest path at or above `path` that has a quota.
    pub fn quota_root(&self, path: &str) -> Option<&Arc<str>> {
        self.quotas.of(path)
    }

    pub(crate) const fn quota_roots(&self) -> &QuotaRoots {
        &self.quotas
    }

    /// `QuotaExceeded` if adding nodes and bytes below `path` would pass an enforced limit (upstream `checkQuota`).
    /// `pending`: what outstanding transactions add before. Soft limits never refuse.
    pub(crate) fn check_quota(
        &self,
        path: &str,
        (nodes, bytes): (i64, i64),
        pending: (i64, i64),
    ) -> Result<(), ErrorCode> {
        let Some(root) = self.quota_root(path) else { return Ok(()) };
        let track = |name: &str| {
            let node = self.node(&format!("{QUOTA_NODE}{root}/{name}"))?;
            Some(StatsTrack::parse_valid_pairs(node.data()))
        };
        let (Some(limits), Some(now)) = (track(LIMIT_NODE), track(STAT_NODE)) else { return Ok(()) };
        let passes =
            |limit: i64, now: i64, diff: i64| diff != 0 && limit > -1 && now.saturating_add(diff) > limit;
        if passes(limits.count_hard_limit(), now.count().saturating_add(pending.0), nodes)
            || passes(limits.byte_hard_limit(), now.bytes().saturating_add(pending.1), bytes)
        {
            return Err(ErrorCode::QuotaExceeded);
        }
        Ok(())
    }

    pub(super) fn quota_after_create(&mut self, path: &str, bytes: usize) {
        if let Some(root) = quota_of(path) {
            match path::name(path) {
                LIMIT_NODE => _ = Arc::make_mut(&mut self.quotas.0).insert(root.into()),
                STAT_NODE => self.recount_quota(root),
                _ => {}
            }
        }
        self.add_to_quota(path, bytes as i64, 1);
    }

    pub(super) fn quota_after_delete(&mut self, path: &str, bytes: usize) {
        if let Some(root) = quota_of(path)
            && path::name(path) == LIMIT_NODE
        {
            Arc::make_mut(&mut self.quotas.0).remove(root);
        }
        self.add_to_quota(path, -(bytes as i64), -1);
    }

    pub(super) fn quota_after_set(&mut self, path: &str, bytes: i64) {
        self.add_to_quota(path, bytes, 0);
    }

    /// Finds every limit node of a freshly loaded tree and counts anew what it covers.
    pub(super) fn load_quotas(&mut self) {
        let mut limits = Vec::new();
        self.walk(QUOTA_NODE, |path, node| {
            if node.num_children() == 0 && path::name(path) == LIMIT_NODE {
                limits.extend(quota_of(path).map(str::to_owned));
            }
            true
        });
        for root in limits {
            self.recount_quota(&root);
            Arc::make_mut(&mut self.quotas.0).insert(root.into());
        }
    }

    fn add_to_quota(&mut self, path: &str, bytes: i64, nodes: i64) {
        self.count_for_shares(path, Usage { nodes, bytes });

        let Some(root) = self.quota_root(path) else { return };
        let stat = format!("{QUOTA_NODE}{root}/{STAT_NODE}");
        // What cannot be read stays as it is: stored data can have anything there.
        if let Some(Ok(track)) = self.node(&stat).map(|node| StatsTrack::parse(node.data())) {
            let (count, sum) = (track.count().wrapping_add(nodes), track.bytes().wrapping_add(bytes));
            self.put_track(&stat, &track.with_counts(count, sum));
        }
    }

    fn recount_quota(&mut self, root: &str) {
        let (mut count, mut bytes) = (0, 0);
        self.walk(root, |_, node| {
            count += 1;
            bytes += node.data_len() as i64;
            true
        });
        let track = StatsTrack::default().with_counts(count, bytes);
        self.put_track(&format!("{QUOTA_NODE}{root}/{STAT_NODE}"), &track);
    }

    fn put_track(&mut self, path: &str, track: &StatsTrack) {
        self.nodes.set(path, Some(track.to_string().as_bytes()), |_| {});
    }
}

/// The path that a node `/zookeeper/quota<path>/NAME` is about.
fn quota_of(node: &str) -> Option<&str> {
    let (root, _) = node.strip_prefix(QUOTA_NODE)?.rsplit_once('/')?;
    root.starts_with('/').then_some(root)
}
