//! Builds the tree of a data directory from the newest intact snapshot and every logged transaction after it.
//! Compares the digest after each transaction with the one that the leader logged (invariant 13).
//!
//! A start reads the files with the same code, but commits nothing of the log by itself. Here the whole log is
//! applied.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use zk_core::tree::{DIGEST_VERSION, DataTree, TreeBuilder};
use zk_core::watch::WatchManager;
use zk_jute::Zxid;
use zk_jute::snapshot::{OPEN_ACL, SnapshotHead, SnapshotNode};
use zk_jute::tree_snapshot::SnapshotSink;
use zk_jute::txn::{LoggedTxn, TxnDigest};
use zk_store::dump::for_each_txn;
use zk_store::{EarlierDigest, FileDisk, StoreConfig, StoreError, digest_before, load_snapshot};

use super::dump_log::summary;

/// Builds a tree, and collects the nodes whose ACL is missing in the snapshot (ZOOKEEPER-4689).
#[derive(Debug, Default)]
pub(super) struct OfflineLoader {
    builder: TreeBuilder,
    acls: BTreeSet<i64>,
    unknown_acls: Vec<Arc<str>>,
}

impl SnapshotSink for OfflineLoader {
    fn head(&mut self, head: SnapshotHead) -> Result<(), String> {
        self.acls.extend(head.acls.iter().map(|(number, _)| *number));
        self.builder.head(head)
    }

    fn node(&mut self, node: SnapshotNode<'_>) -> Result<(), String> {
        if node.acl != OPEN_ACL && !self.acls.contains(&node.acl) {
            self.unknown_acls.push(node.path.as_ref().into());
        }
        self.builder.node(node)
    }
}

/// A transaction after which the digest differs from that of the leader.
#[derive(Debug)]
pub(super) struct Mismatch {
    pub(super) zxid: Zxid,
    /// Type and path.
    pub(super) txn: String,
    pub(super) expected: i64,
    pub(super) actual: i64,
}

/// A tree, and what the replay found.
#[derive(Debug)]
pub(super) struct OfflineReplay {
    pub(super) tree: DataTree,
    /// `None`: the initial tree.
    pub(super) snapshot: Option<PathBuf>,
    /// The zxid before the first replayed transaction.
    pub(super) from: Zxid,
    /// Nodes whose ACL is missing in the snapshot. A replayed transaction may have set a new one.
    pub(super) unknown_acls: Vec<Arc<str>>,
    /// Transactions applied.
    pub(super) replayed: u64,
    /// Those of them with a digest to compare.
    pub(super) compared: u64,
    /// The first mismatches; `mismatched` counts all.
    pub(super) mismatches: Vec<Mismatch>,
    pub(super) mismatched: u64,
    watches: WatchManager,
}

impl OfflineReplay {
    /// Starts from an empty database.
    pub(super) fn from_nothing() -> Self {
        Self::new(DataTree::new(), None, Vec::new())
    }

    /// Starts from a snapshot file with `zxid` in its name. The inner error says how the tree differs from the digest
    /// in the file. As at a start, the log is taken into account: a Java server may write a snapshot during writes,
    /// and the log then completes it.
    ///
    /// # Errors
    /// [`StoreError::Corrupt`] if the bytes are not a tree, or another error if the file cannot be read.
    pub(super) fn from_snapshot(
        config: &StoreConfig,
        file: &Path,
        zxid: Zxid,
    ) -> Result<Result<Self, String>, StoreError> {
        let mut loader = OfflineLoader::default();
        let tail = load_snapshot(&FileDisk, file, &mut loader)?;
        let tree = match loader.builder.finish(tail, zxid) {
            Ok(tree) => tree,
            Err(what) => return Ok(Err(what)),
        };
        if tree.fuzzy_until().is_some() {
            let (mut trial, mut refuted) = (tree.clone(), None);
            let read = for_each_txn(&FileDisk, config, zxid, &mut |txn| {
                if refuted.is_none() && trial.fuzzy_until().is_some() {
                    refuted = trial.replay(&txn).err();
                }
                Ok(())
            });
            match read {
                // The replay reports what ends the log early.
                Ok(_)
                | Err(StoreError::Corrupt { .. } | StoreError::Unreadable { .. } | StoreError::Gap { .. }) => {
                }
                Err(error) => return Err(error),
            }
            if let Some(what) = refuted.or_else(|| trial.unproven()) {
                return Ok(Err(what));
            }
        }
        Ok(Ok(Self::new(tree, Some(file.to_owned()), loader.unknown_acls)))
    }

    fn new(tree: DataTree, snapshot: Option<PathBuf>, unknown_acls: Vec<Arc<str>>) -> Self {
        Self {
            from: tree.last_processed(),
            tree,
            snapshot,
            unknown_acls,
            replayed: 0,
            compared: 0,
            mismatches: Vec::new(),
            mismatched: 0,
            watches: WatchManager::default(),
        }
    }

    /// Applies the whole log after the snapshot. Keeps the first `limit` mismatches.
    ///
    /// # Errors
    /// The log ends early. The tree is then at the last transaction before the fault.
    pub(super) fn run(&mut self, config: &StoreConfig, limit: usize) -> Result<(), StoreError> {
        let (from, digest, is_exact) = (self.from, self.tree.digest(), self.tree.fuzzy_until().is_none());
        let mut visit = |txn: LoggedTxn| {
            self.apply(&txn, limit);
            Ok(())
        };
        for_each_txn(&FileDisk, config, from, &mut visit)?;
        // On an idle member, only the files before the snapshot have the digest of a leader.
        if self.compared == 0
            && is_exact
            && let Some(EarlierDigest {
                zxid,
                digest: TxnDigest { version: DIGEST_VERSION, tree_digest },
                txn,
            }) = digest_before(&FileDisk, config, from)?
        {
            self.compared += 1;
            let source = || txn.as_ref().map_or_else(|| "an earlier snapshot".to_owned(), summary);
            self.record(zxid, source, (tree_digest != digest).then_some((tree_digest, digest)), limit);
        }
        Ok(())
    }

    fn apply(&mut self, txn: &LoggedTxn, limit: usize) {
        // A snapshot that upstream wrote during writes is comparable only from the zxid of its digest on.
        let comparable = self.tree.fuzzy_until().is_none_or(|until| until <= txn.zxid());
        let has_digest = matches!(txn.digest, Some(TxnDigest { version: DIGEST_VERSION, .. }));
        self.compared += u64::from(comparable && has_digest);
        self.replayed += 1;
        let mismatch = self.tree.apply(txn, &mut self.watches).digest_mismatch;
        self.record(txn.zxid(), || summary(txn), mismatch, limit);
    }

    fn record(
        &mut self,
        zxid: Zxid,
        source: impl FnOnce() -> String,
        mismatch: Option<(i64, i64)>,
        limit: usize,
    ) {
        let Some((expected, actual)) = mismatch else { return };
        self.mismatched += 1;
        if self.mismatches.len() < limit {
            self.mismatches.push(Mismatch { zxid, txn: source(), expected, actual });
        }
    }
}
