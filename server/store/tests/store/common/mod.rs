//! What the tests of this crate share: a small in-memory snapshot, transactions, and stores on a [`MemDisk`].

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use zk_jute::records::StatPersisted;
use zk_jute::snapshot::{SnapshotHead, SnapshotNode, SnapshotTail};
use zk_jute::tree_snapshot::{SnapshotSink, SnapshotSource};
use zk_jute::txn::{LoggedTxn, Txn, TxnHeader};
use zk_jute::{Epoch, OpCode, SessionId, Zxid};
use zk_store::{Disk, DiskFile, MemDisk, Recovered, Store, StoreConfig, StoreError};

/// An in-memory snapshot: nothing but what a snapshot holds.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct TreeSnapshot {
    pub(crate) head: SnapshotHead,
    pub(crate) nodes: Vec<SnapshotNode<'static>>,
    pub(crate) tail: SnapshotTail,
}

impl SnapshotSink for TreeSnapshot {
    fn head(&mut self, head: SnapshotHead) -> Result<(), String> {
        self.head.sessions.extend(head.sessions);
        self.head.acls.extend(head.acls);
        Ok(())
    }

    fn node(&mut self, node: SnapshotNode<'_>) -> Result<(), String> {
        self.nodes.push(node.into_owned());
        Ok(())
    }
}

impl SnapshotSource for TreeSnapshot {
    fn head(&self) -> SnapshotHead {
        self.head.clone()
    }

    fn visit_nodes(&self, visit: &mut dyn FnMut(&SnapshotNode<'_>) -> ControlFlow<()>) -> bool {
        self.nodes.iter().all(|node| visit(node).is_continue())
    }

    fn tail(&self) -> SnapshotTail {
        self.tail
    }
}

impl TreeSnapshot {
    /// The text in its second node, by which tests tell snapshots apart.
    pub(crate) fn label(&self) -> String {
        let data = self.nodes.get(1).and_then(|node| node.data.clone()).unwrap_or_default();
        String::from_utf8_lossy(&data).into_owned()
    }
}

/// A complete snapshot whose label says whose it is and of which zxid.
pub(crate) fn tree_snapshot(owner: &str, at: Zxid) -> TreeSnapshot {
    let node = |path: &str, data: &str| SnapshotNode {
        path: path.to_owned().into(),
        data: Some(data.as_bytes().to_vec().into()),
        acl: -1,
        stat: StatPersisted { mzxid: at.0, ..StatPersisted::default() },
    };
    TreeSnapshot {
        head: SnapshotHead { sessions: vec![(SessionId(7), 4000)], acls: Vec::new() },
        nodes: vec![node("", ""), node("/label", &label(owner, at))],
        tail: SnapshotTail { digest: Some((at, 2, 0x1234)), last_processed: Some(at) },
    }
}

pub(crate) fn label(owner: &str, at: Zxid) -> String {
    format!("{owner} {at}")
}

pub(crate) fn zxid(epoch: u32, counter: u32) -> Zxid {
    Zxid::new(Epoch::new(epoch), counter)
}

/// A transaction whose data says whose it is.
pub(crate) fn txn(owner: &str, at: Zxid) -> LoggedTxn {
    txn_of(at, Bytes::from(label(owner, at)))
}

pub(crate) fn txn_of(at: Zxid, data: Bytes) -> LoggedTxn {
    let header = TxnHeader { client_id: 7, cxid: 1, zxid: at, time: 1, op: OpCode::SetData as i32 };
    LoggedTxn::new(header, Txn::SetData { path: Arc::from("/label"), data: Some(data), version: 1 }, None)
}

/// Small sizes, so that padding and the reserve are exercised by a handful of records.
pub(crate) fn config() -> StoreConfig {
    StoreConfig { prealloc_bytes: 256, reserve_bytes: 64, ..StoreConfig::new("/data") }
}

pub(crate) fn recovered(disk: &MemDisk) -> (Store<MemDisk>, Recovered<TreeSnapshot>) {
    recovered_with(disk, config())
}

pub(crate) fn recovered_with(disk: &MemDisk, cfg: StoreConfig) -> (Store<MemDisk>, Recovered<TreeSnapshot>) {
    let mut store = Store::open(disk.clone(), cfg);
    let found = store.recover(TreeSnapshot::default).expect("the directory is usable");
    (store, found)
}

/// A snapshot of nothing, epoch 1 up to counter `last` in one log, and epoch 2, counters 1 and 2 in another.
pub(crate) fn two_epochs(last: u32) -> (MemDisk, Store<MemDisk>) {
    let disk = MemDisk::new();
    let (mut store, _) = recovered(&disk);
    snapshot(&mut store, Zxid::ZERO);
    log(&mut store, 1, 1..=last);
    store.roll().expect("roll");
    log(&mut store, 2, 1..=2);
    (disk, store)
}

/// Appends `counters` of `epoch` (accepting it first) and syncs.
pub(crate) fn log(store: &mut Store<MemDisk>, epoch: u32, counters: std::ops::RangeInclusive<u32>) {
    accept(store, epoch);
    for counter in counters {
        append(store, zxid(epoch, counter));
    }
    store.sync().expect("sync");
}

pub(crate) fn accept(store: &mut Store<MemDisk>, epoch: u32) {
    if store.accepted_epoch() < Epoch::new(epoch) {
        store.write_accepted_epoch(Epoch::new(epoch)).expect("accept the epoch");
    }
}

pub(crate) fn append(store: &mut Store<MemDisk>, at: Zxid) {
    store.append(at, &txn("own", at).bytes).expect("append");
}

pub(crate) fn snapshot(store: &mut Store<MemDisk>, at: Zxid) {
    store.write_snapshot(&tree_snapshot("own", at), at).expect("write a snapshot");
}

pub(crate) fn zxids(found: &Recovered<TreeSnapshot>) -> Vec<Zxid> {
    found.tail.iter().map(LoggedTxn::zxid).collect()
}

pub(crate) fn path(name: &str) -> PathBuf {
    PathBuf::from("/data/version-2").join(name)
}

pub(crate) fn names(disk: &MemDisk) -> Vec<String> {
    disk.list(&path("")).expect("list the directory")
}

pub(crate) fn read(disk: &MemDisk, name: &str) -> Vec<u8> {
    let mut file = disk.open(&path(name), false).expect("open");
    let mut data = vec![0; file.size().expect("size") as usize];
    file.read_at(0, &mut data).expect("read");
    data
}

/// Replaces a file behind the store's back, durably.
pub(crate) fn write(disk: &MemDisk, name: &str, data: &[u8]) {
    let mut file = disk.create(&path(name)).expect("create");
    file.write_at(0, data).expect("write");
    file.sync().expect("sync");
    disk.sync_dir(&path("")).expect("sync the directory");
}

pub(crate) fn remove(disk: &MemDisk, name: &str) {
    disk.remove(&path(name)).expect("remove");
    disk.sync_dir(&path("")).expect("sync the directory");
}

/// Makes it a directory without a hard state, as a Java server leaves it.
pub(crate) fn forget_hard_state(disk: &MemDisk) {
    remove(disk, "promises");
    remove(disk, "promises-copy");
}

/// Flips one bit of a file.
pub(crate) fn flip(disk: &MemDisk, name: &str, offset: usize) {
    let mut data = read(disk, name);
    data[offset] ^= 1;
    write(disk, name, &data);
}

/// Length of a log without its zero fill.
pub(crate) fn log_len(disk: &MemDisk, name: &str) -> usize {
    let data = read(disk, name);
    data.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
}

pub(crate) fn refused(disk: &MemDisk) -> StoreError {
    refused_with(disk, config())
}

/// The error, after checking that the refusal removed or changed nothing.
pub(crate) fn refused_with(disk: &MemDisk, cfg: StoreConfig) -> StoreError {
    let before: Vec<_> = names(disk).into_iter().map(|name| (read(disk, &name), name)).collect();
    let error = Store::open(disk.clone(), cfg).recover(TreeSnapshot::default).expect_err("must be refused");
    let after: Vec<_> = names(disk).into_iter().map(|name| (read(disk, &name), name)).collect();
    assert!(before == after, "a refusal must change nothing: {error}");
    error
}

/// Epoch 1, counters 1 to 6 in two logs, and a snapshot at 3.
pub(crate) fn two_logs() -> MemDisk {
    let disk = MemDisk::new();
    let (mut store, _) = recovered(&disk);
    snapshot(&mut store, Zxid::ZERO);
    log(&mut store, 1, 1..=3);
    snapshot(&mut store, zxid(1, 3));
    store.roll().expect("roll");
    log(&mut store, 1, 4..=6);
    disk
}

/// Bytes of one record of these logs.
pub(crate) fn record_len() -> usize {
    12 + txn("own", zxid(1, 6)).bytes.len() + 1
}

/// The names of the old data of one kind.
pub(crate) fn retained(disk: &MemDisk, cfg: &StoreConfig, kind: zk_store::RetainedKind) -> Vec<String> {
    zk_store::retained_of_kind(disk, cfg, kind).into_iter().map(|one| one.name).collect()
}

/// Runs a purge whose shortfalls shrink by what it frees, and returns the names of the removed files.
pub(crate) fn purge_until_freed(
    disk: &MemDisk,
    store: &mut Store<MemDisk>,
    goal: zk_store::Goal,
) -> Vec<String> {
    let used = disk.used();
    let rest = |it: zk_store::Shortfall| {
        let freed = used.saturating_sub(disk.used());
        zk_store::Shortfall {
            snapshots: it.snapshots.saturating_sub(freed),
            logs: it.logs.saturating_sub(freed),
        }
    };
    let zk_store::Goal { old_files, quarantines, urgent, vital, .. } = goal;
    let now = || zk_store::Goal {
        old_files: rest(old_files),
        quarantines: rest(quarantines),
        urgent: rest(urgent),
        vital: rest(vital),
        ..goal
    };

    let removed = store.purge_for(now).expect("purge").into_iter().flat_map(|(_, paths)| paths);
    removed.map(|path| path.file_name().expect("name").to_string_lossy().into_owned()).collect()
}
