//! Snapshots that an upstream server wrote under writes: whatever it applied while it wrote, the log after the snapshot's zxid
//! makes the same tree of it, and a digest that does not fit yet is told from one that never will.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use zk_core::tree::{DIGEST_VERSION, DataTree, TreeBuilder};
use zk_core::watch::WatchManager;
use zk_jute::records::{Acl, Id};
use zk_jute::snapshot::{SnapshotHead, SnapshotNode, SnapshotTail};
use zk_jute::tree_snapshot::{SnapshotSink, SnapshotSource};
use zk_jute::txn::{LoggedTxn, Txn, TxnDigest, TxnHeader};
use zk_jute::{OpCode, SessionId, Zxid};

use crate::dice::Dice;

fn apply(tree: &mut DataTree, txn: &LoggedTxn) -> Option<(i64, i64)> {
    tree.apply(txn, &mut WatchManager::default()).digest_mismatch
}

/// A leader: makes transactions that are valid for its tree, and logs what its tree becomes.
struct Leader {
    tree: DataTree,
    log: Vec<LoggedTxn>,
    /// Open sessions and the ephemeral nodes of each.
    sessions: Vec<i64>,
}

const PATHS: [&str; 8] = ["/a", "/b", "/a/x", "/a/y", "/b/x", "/a/x/u", "/a/x/v", "/b/x/u"];

impl Leader {
    fn new() -> Self {
        Self { tree: DataTree::new(), log: Vec::new(), sessions: Vec::new() }
    }

    fn next(&self) -> Zxid {
        Zxid(self.tree.last_processed().0 + 1)
    }

    fn log(&mut self, client_id: i64, op: OpCode, txn: Txn) {
        let zxid = self.next();
        let header = TxnHeader { client_id, cxid: 1, zxid, time: 1000 + zxid.0, op: op as i32 };
        let mut logged = LoggedTxn { header, txn, digest: None, bytes: Bytes::new() };
        apply(&mut self.tree, &logged);
        logged.digest = Some(TxnDigest { version: DIGEST_VERSION, tree_digest: self.tree.digest() });
        self.log.push(logged);
    }

    /// A change that `tree` allows, with its code; the multi's parts see each other's.
    fn change(tree: &DataTree, dice: &mut Dice, session: i64) -> Option<(OpCode, Txn)> {
        let path: Arc<str> = PATHS[dice.below(PATHS.len())].into();
        let parent = &path[..path.rfind('/').unwrap()];
        let data = Some(Bytes::from(format!("{}", dice.below(1000))));
        let acl = vec![
            Acl { perms: 31, id: Id { scheme: "world".into(), id: "anyone".into() } };
            1 + dice.below(3)
        ];
        let Some(node) = tree.node(&path) else {
            let parent = tree.node(parent)?;
            let leaf = path.len() > 4;
            if parent.stat().ephemeral_owner != 0 {
                return None;
            }
            let parent_cversion = parent.stat().cversion + 1;
            let ephemeral = leaf && session != 0 && dice.below(2) == 0;
            let op = if dice.below(2) == 0 { OpCode::Create } else { OpCode::Create2 };
            return Some((op, Txn::Create { path, data, acl, ephemeral, parent_cversion }));
        };
        Some(match dice.below(5) {
            0 => (OpCode::SetAcl, Txn::SetAcl { path, acl, version: node.stat().aversion + 1 }),
            1 | 2 if node.num_children() == 0 => (OpCode::Delete, Txn::Delete { path }),
            _ => (OpCode::SetData, Txn::SetData { path, data, version: node.stat().version + 1 }),
        })
    }

    fn step(&mut self, dice: &mut Dice) {
        let session = self.sessions.last().copied().unwrap_or(0);
        match dice.below(12) {
            0 => {
                let id = self.next().0;
                self.sessions.push(id);
                self.log(id, OpCode::CreateSession, Txn::CreateSession { timeout_ms: 4000 });
            }
            1 if session != 0 => {
                // Without the list a snapshot cannot be made exact (ZOOKEEPER-3145), which is why the list is logged.
                let paths = Some(self.tree.ephemerals_of(SessionId(session)).cloned().collect());
                self.sessions.pop();
                self.log(session, OpCode::CloseSession, Txn::CloseSession { paths });
            }
            2..=4 => {
                let (mut trial, mut entries) = (self.tree.clone(), Vec::new());
                for n in 0..1 + dice.below(4) {
                    if let Some((op, txn)) = Self::change(&trial, dice, session) {
                        let zxid = Zxid(trial.last_processed().0 + 1 + n as i64);
                        let header = TxnHeader { client_id: session, cxid: 1, zxid, time: 1, op: op as i32 };
                        apply(
                            &mut trial,
                            &LoggedTxn { header, txn: txn.clone(), digest: None, bytes: Bytes::new() },
                        );
                        entries.push((op as i32, txn));
                    }
                }
                self.log(session, OpCode::Multi, Txn::Multi(entries));
            }
            _ => {
                if let Some((op, txn)) = Self::change(&self.tree, dice, session) {
                    self.log(session, op, txn);
                }
            }
        }
    }
}

/// A snapshot and the zxid in its name.
struct TreeSnapshot {
    zxid: Zxid,
    head: SnapshotHead,
    nodes: Vec<SnapshotNode<'static>>,
    tail: SnapshotTail,
}

impl TreeSnapshot {
    fn load(&self) -> DataTree {
        let mut builder = TreeBuilder::new();
        builder.head(self.head.clone()).expect("a head");
        for node in &self.nodes {
            builder.node(node.clone()).expect("the node fits");
        }
        builder.finish(self.tail, self.zxid).expect("the snapshot has a root")
    }
}

/// What upstream's serializer does while the log goes on: a node and the list of its children at one moment, the children
/// at later ones.
struct Serializer<'a> {
    tree: DataTree,
    log: &'a [LoggedTxn],
    nodes: Vec<SnapshotNode<'static>>,
}

impl Serializer<'_> {
    /// The tree that is read next: later by some transactions, the last of which may be a multi that is half done.
    fn go_on(&mut self, dice: &mut Dice) -> DataTree {
        while let [next, rest @ ..] = self.log
            && dice.below(3) == 0
        {
            apply(&mut self.tree, next);
            self.log = rest;
        }
        let mut seen = self.tree.clone();
        if let [LoggedTxn { header, txn: Txn::Multi(entries), .. }, ..] = self.log
            && dice.below(3) == 0
        {
            let some = entries[..dice.below(entries.len() + 1)].to_vec();
            let half =
                LoggedTxn { header: *header, txn: Txn::Multi(some), digest: None, bytes: Bytes::new() };
            apply(&mut seen, &half);
        }
        seen
    }

    fn node(&mut self, path: &str, dice: &mut Dice) {
        let seen = self.go_on(dice);
        let Some(node) = seen.node(path) else { return };
        let children: Vec<_> = node.child_names().map(|name| format!("{path}/{name}")).collect();
        // With the number of its ACL, which the map in the snapshot's head may lack.
        seen.visit_nodes(&mut |other| {
            if *other.path != *path {
                return ControlFlow::Continue(());
            }
            self.nodes.push(other.clone().into_owned());
            ControlFlow::Break(())
        });
        for child in children {
            self.node(&child, dice);
        }
    }
}

/// A snapshot of `tree`, written while all or some of `log` is applied.
fn fuzzy_snapshot(tree: &DataTree, log: &[LoggedTxn], dice: &mut Dice) -> TreeSnapshot {
    let mut serializer = Serializer { tree: tree.clone(), log, nodes: Vec::new() };
    serializer.node("", dice);
    let Serializer { tree: recorded, log, mut nodes } = serializer;
    // A transaction changes nodes first and its digest is recorded then: nodes read last may hold a change that is not recorded.
    if let [next, ..] = log {
        let mut beyond = recorded.clone();
        apply(&mut beyond, next);
        let first = dice.below(nodes.len());
        for read in &mut nodes[first..] {
            if let Some(node) = beyond.node(&read.path) {
                (read.stat, read.data) = (node.stat(), node.data().map(|data| data.to_vec().into()));
            }
        }
    }
    let digest = Some((recorded.last_processed(), DIGEST_VERSION, recorded.digest()));
    let tail = SnapshotTail { digest, last_processed: Some(recorded.last_processed()) };
    TreeSnapshot { zxid: tree.last_processed(), head: tree.head(), nodes, tail }
}

/// The faults: a digest that is one transaction behind was taken for damage, and a node made again below a parent made again
/// stayed out of its parent's reach once the log had deleted and made the parent.
#[test]
fn whatever_was_applied_while_a_snapshot_was_written_the_log_makes_the_same_tree_of_it() {
    let (mut suspected, mut late) = (0, 0);
    for seed in 0..2000 {
        let mut dice = Dice::new(seed);
        let mut leader = Leader::new();
        let before = dice.below(25);
        while leader.log.len() < before {
            leader.step(&mut dice);
        }
        let start = leader.tree.clone();
        let from = leader.log.len();
        while leader.log.len() < from + 20 {
            leader.step(&mut dice);
        }
        let log = &leader.log[from..];
        let snapshot = fuzzy_snapshot(&start, log, &mut dice);
        let mut tree = snapshot.load();
        let recorded = snapshot.tail.digest.expect("a digest").0;
        if recorded.0 + 2 > leader.tree.last_processed().0 {
            continue;
        }
        assert_eq!(tree.confirm(log), Ok(()), "seed {seed}");
        late += usize::from(recorded > snapshot.zxid);
        for txn in log {
            assert_eq!(apply(&mut tree, txn), None, "seed {seed} at {}", txn.zxid());
            assert!(tree.visit_nodes(&mut |_| ControlFlow::Continue(())), "the sums fit the nodes");
            suspected += usize::from(txn.zxid() == recorded && tree.unproven().is_some());
        }
        assert_eq!(tree.unproven(), None, "seed {seed}");
        assert_eq!(tree.first_difference(&leader.tree), None, "seed {seed}");
        assert_eq!(tree.fingerprint(), leader.tree.fingerprint(), "seed {seed}");
        assert_eq!(tree.approximate_data_size(), leader.tree.approximate_data_size(), "seed {seed}");
        assert!(
            tree.ephemerals()
                .map(|(s, p)| (s, p.count()))
                .eq(leader.tree.ephemerals().map(|(s, p)| (s, p.count())))
        );
        assert_eq!(tree.acl_count(), leader.tree.acl_count(), "seed {seed}");
    }
    assert!(
        suspected > 200 && late > 1000,
        "{suspected} of {late} snapshots were of one transaction too late"
    );
}

/// A tree at 5 and the log after it: 6 to 9 set the data of `/a`.
fn simple() -> (DataTree, Vec<LoggedTxn>) {
    let mut leader = Leader::new();
    let acl = vec![Acl::open()];
    let create = |path: &str, parent_cversion| Txn::Create {
        path: path.into(),
        data: None,
        acl: acl.clone(),
        ephemeral: false,
        parent_cversion,
    };
    leader.log(1, OpCode::Create, create("/a", 1));
    for n in 2..=9 {
        let data = Some(Bytes::from(format!("{n}")));
        leader.log(1, OpCode::SetData, Txn::SetData { path: "/a".into(), data, version: n - 1 });
    }
    let mut tree = DataTree::new();
    leader.log[..5].iter().for_each(|txn| assert_eq!(apply(&mut tree, txn), None));
    (tree, leader.log.split_off(5))
}

/// The snapshot of `tree` with the nodes of a tree that is later by the first `later` of `log`.
fn snapshot_with(tree: &DataTree, log: &[LoggedTxn], later: usize) -> TreeSnapshot {
    let mut nodes = Vec::new();
    let mut late = tree.clone();
    log[..later].iter().for_each(|txn| assert_eq!(apply(&mut late, txn), None));
    late.visit_nodes(&mut |node| {
        nodes.push(node.clone().into_owned());
        ControlFlow::Continue(())
    });
    TreeSnapshot { zxid: tree.last_processed(), head: tree.head(), nodes, tail: tree.tail() }
}

/// The fault: such a snapshot, which every busy Java server writes now and then, ended the start.
#[test]
fn a_snapshot_that_is_one_transaction_ahead_of_its_digest_is_settled_by_the_next_logged_digest() {
    let (tree, mut log) = simple();
    let snapshot = snapshot_with(&tree, &log, 1);
    let mut loaded = snapshot.load();
    assert_eq!(loaded.confirm(&log), Ok(()));
    assert_eq!(loaded.confirm(&log[..1]), Ok(()));
    log[0].digest = None;
    assert_eq!(loaded.confirm(&log), Ok(()), "the next that has one settles it");
    for txn in &log {
        assert_eq!(apply(&mut loaded, txn), None);
    }
    assert_eq!(loaded.unproven(), None);
}

#[test]
fn a_snapshot_that_no_logged_digest_settles_is_refused_with_both_digests() {
    let (tree, log) = simple();
    let loaded = snapshot_with(&tree, &log, 1).load();
    let unsettled = loaded.confirm(&[]).expect_err("nothing settles it");
    let digests = [format!("{:#x}", tree.digest()), format!("{:#x}", loaded.digest()), "at 0x5".to_owned()];
    assert!(digests.iter().all(|text| unsettled.contains(text)), "{unsettled}");

    let mut damaged = snapshot_with(&tree, &log, 0);
    let node = damaged.nodes.iter_mut().find(|node| &*node.path == "/a").expect("the node");
    node.stat.ctime += 1;
    let wrong = damaged.load().confirm(&log).expect_err("damage stays");
    assert!(wrong.contains("0x6 should then give"), "{wrong}");

    let mut beyond = snapshot_with(&tree, &log, 0);
    beyond.tail.digest = Some((Zxid(8), DIGEST_VERSION, 1));
    let short = beyond.load().confirm(&log[..2]).expect_err("the log ends before");
    assert!(short.contains("under writes up to 0x8") && short.contains("ends at 0x7"), "{short}");
}

#[test]
fn a_digest_from_before_the_snapshot_is_not_compared() {
    let (tree, log) = simple();
    let mut snapshot = snapshot_with(&tree, &log, 0);
    snapshot.tail.digest = Some((Zxid(4), DIGEST_VERSION, 1));
    assert_eq!(snapshot.load().confirm(&[]), Ok(()));
}
