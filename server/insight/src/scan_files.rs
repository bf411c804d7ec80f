//! The sums of the tree that some files give. Only the nodes that the log changes take memory. The others pass from the snapshot
//! straight into the sums.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;
use std::ops::ControlFlow::{Break, Continue};
use std::path::{Path, PathBuf};

use zk_core::tree::TreeBuilder;
use zk_core::watch::WatchManager;
use zk_core::znode::path::{parent, top};
use zk_jute::Zxid;
use zk_jute::records::Acl;
use zk_jute::snapshot::{SnapshotHead, SnapshotNode, SnapshotTail};
use zk_jute::tree_snapshot::SnapshotSink;
use zk_jute::txn::{LoggedTxn, Txn};
use zk_member_api::insight::{Reply, Scan, ScanAsked, Unanswered};
use zk_store::{Disk, PastFiles, load_snapshot};

use crate::changes::operations;
use crate::progress::JobProgress;
use crate::scan::{ScanTally, acl_sum};

/// Bytes of a changed node besides its path.
const CHANGED_BYTES: usize = 64;
const LOGS: &str = "the logs";

/// What the log after a snapshot changes.
#[derive(Default)]
struct Changed {
    /// With all nodes above them.
    paths: BTreeSet<String>,
    /// Sessions whose end does not name their nodes.
    sessions: BTreeSet<i64>,
    bytes: usize,
}

impl Changed {
    fn take(&mut self, logged: &LoggedTxn) {
        for (_, txn) in operations(logged) {
            match txn {
                Txn::Create { path, .. }
                | Txn::CreateTtl { path, .. }
                | Txn::CreateContainer { path, .. }
                | Txn::Delete { path }
                | Txn::SetData { path, .. }
                | Txn::SetAcl { path, .. } => self.add(path),
                Txn::CloseSession { paths: Some(paths) } => paths.iter().for_each(|path| self.add(path)),
                Txn::CloseSession { paths: None } => {
                    self.sessions.insert(logged.header.client_id);
                    self.bytes += CHANGED_BYTES;
                }
                Txn::Check { .. } | Txn::CreateSession { .. } | Txn::Error { .. } | Txn::Multi(_) => {}
            }
        }
    }

    fn add(&mut self, path: &str) {
        for path in successors(Some(path), |path| parent(path)) {
            if !self.paths.insert(path.to_owned()) {
                break;
            }
            self.bytes += path.len() + CHANGED_BYTES;
        }
    }
}

/// Finds the nodes that go with the sessions of [`Changed`], so that their parents count as changed too.
struct Ephemerals<'a, 'p>(&'a mut Changed, &'a mut JobProgress<'p>);

impl SnapshotSink for Ephemerals<'_, '_> {
    fn head(&mut self, _head: SnapshotHead) -> Result<(), String> {
        Ok(())
    }

    fn node(&mut self, node: SnapshotNode<'_>) -> Result<(), String> {
        if self.0.sessions.contains(&node.stat.ephemeral_owner) {
            self.0.add(&node.path);
        }
        self.1.step("a snapshot").then_some(()).ok_or_else(String::new)
    }
}

struct Sorter<'a, 't, 'p> {
    changed: Changed,
    builder: TreeBuilder,
    tally: ScanTally<'t>,
    acls: BTreeMap<i64, u32>,
    most: usize,
    progress: &'a mut JobProgress<'p>,
}

impl Sorter<'_, '_, '_> {
    fn check_size(&self) -> Result<(), String> {
        let fits = self.changed.bytes + self.builder.footprint() <= self.most;
        if fits { Ok(()) } else { Err(too_large(self.most)) }
    }
}

impl SnapshotSink for Sorter<'_, '_, '_> {
    fn head(&mut self, head: SnapshotHead) -> Result<(), String> {
        self.acls.extend(head.acls.iter().map(|(number, acl)| (*number, acl_sum(acl))));
        self.acls.insert(-1, acl_sum(&[Acl::open()]));
        self.builder.head(SnapshotHead { sessions: Vec::new(), ..head })?;
        self.check_size()
    }

    fn node(&mut self, node: SnapshotNode<'_>) -> Result<(), String> {
        // A tree adds the nodes of the server by itself if it lacks them.
        if top(&node.path).is_none_or(|top| top == "zookeeper") || self.changed.paths.contains(&*node.path) {
            self.builder.node(node)?;
        } else if !self.tally.is_full() {
            let acl = || self.acls.get(&node.acl).copied().unwrap_or(0);
            self.tally.add(&node.path, node.data.as_deref(), acl, &node.stat);
        }
        self.check_size()?;
        self.progress.step("a snapshot").then_some(()).ok_or_else(String::new)
    }
}

fn too_large(most: usize) -> String {
    format!(
        "its ACLs and the znodes that its log changes need more than the {} MiB of memory that are free for them: raise the memory limit",
        most >> 20
    )
}

/// Reads the newest intact snapshot in `folders`, and the log after it as far as that is intact. The changed nodes may have `most`
/// counted bytes.
///
/// # Errors
/// There is no such snapshot, or the work had to stop.
pub fn scan_files<D: Disk>(
    disk: &D,
    folders: &[PathBuf],
    asked: &ScanAsked,
    most: usize,
    progress: &mut JobProgress<'_>,
) -> Reply<Scan> {
    let files = PastFiles::list(disk, folders).map_err(|error| Unanswered::NotHere(error.to_string()))?;
    let mut fault = None;
    for snapshot in files.snapshots() {
        match scan_from(&files, snapshot, asked, most, progress) {
            Ok(scan) => return scan,
            Err(why) => fault = fault.or(Some(why)),
        }
        progress.check()?;
    }
    Err(Unanswered::NotHere(fault.unwrap_or_else(|| "it has no snapshot".to_owned())))
}

/// The outer error says why an older snapshot must do.
fn scan_from<D: Disk>(
    files: &PastFiles<'_, D>,
    (zxid, snapshot): (Zxid, &Path),
    asked: &ScanAsked,
    most: usize,
    progress: &mut JobProgress<'_>,
) -> Result<Reply<Scan>, String> {
    let go_on = |goes_on| if goes_on { Continue(()) } else { Break(()) };
    let (mut changed, mut last) = (Changed::default(), zxid);
    let read = files.read_after(zxid, &mut |txn| {
        changed.take(txn);
        last = txn.zxid();
        go_on(progress.step(LOGS) && changed.bytes <= most)
    });
    if !changed.sessions.is_empty() {
        load_snapshot(files.disk, snapshot, &mut Ephemerals(&mut changed, progress))
            .map_err(|error| error.to_string())?;
    }
    let (builder, tally, acls) = (TreeBuilder::new(), ScanTally::new(asked), BTreeMap::new());
    let mut sorter = Sorter { changed, builder, tally, acls, most, progress };
    let loaded = load_snapshot(files.disk, snapshot, &mut sorter);
    let Sorter { changed, builder, tally, .. } = sorter;
    if changed.bytes + builder.footprint() > most {
        return Ok(Err(Unanswered::NotHere(too_large(most))));
    }
    loaded.map_err(|error| error.to_string())?;
    drop(changed);
    let (mut tree, mut watches) = (builder.finish(SnapshotTail::default(), zxid)?, WatchManager::default());
    // The first reading has the fault that ends the log.
    let _ = files.read_after(zxid, &mut |txn| {
        if txn.zxid() <= last {
            tree.apply(&LoggedTxn { digest: None, ..txn.clone() }, &mut watches);
        }
        go_on(txn.zxid() < last && progress.step(LOGS) && tree.footprint() <= most)
    });
    if tree.footprint() > most {
        return Ok(Err(Unanswered::NotHere(too_large(most))));
    }
    let incomplete = read.err().map(|error| error.to_string());
    Ok(tally.finish(&tree, progress).map(|scan| Scan { incomplete, ..scan }))
}
