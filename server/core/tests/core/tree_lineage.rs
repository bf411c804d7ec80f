//! Whether one tree is a later state of another.

use zk_core::tree::DataTree;
use zk_core::watch::WatchManager;
use zk_jute::records::Acl;
use zk_jute::txn::{LoggedTxn, Txn, TxnHeader};
use zk_jute::{Epoch, OpCode, Zxid};

/// The tree after `steps` in `epoch`, at the time `time`: `+PATH` creates, `-PATH` deletes, `=PATH` sets the data, `!PATH` and `?PATH`
/// set two ACLs.
fn after(tree: &DataTree, epoch: u32, time: i64, steps: &str) -> DataTree {
    let mut tree = tree.clone();
    for step in steps.split_whitespace() {
        let path = step[1..].into();
        let (op, txn) = match &step[..1] {
            "+" => {
                let acl = vec![Acl::open()];
                (OpCode::Create, Txn::Create { path, data: None, acl, ephemeral: false, parent_cversion: -1 })
            }
            "-" => (OpCode::Delete, Txn::Delete { path }),
            sign @ ("!" | "?") => {
                let version = tree.client_stat(&path).expect("the node").aversion + 1;
                let acl = vec![Acl { perms: if sign == "!" { 1 } else { 3 }, ..Acl::open() }];
                (OpCode::SetAcl, Txn::SetAcl { path, acl, version })
            }
            _ => {
                let version = tree.client_stat(&path).expect("the node").version + 1;
                (OpCode::SetData, Txn::SetData { path, data: None, version })
            }
        };
        let zxid = Zxid(tree.last_processed().max(Zxid::new(Epoch::new(epoch), 0)).0 + 1);
        let header = TxnHeader { client_id: 1, cxid: 1, zxid, time, op: op as i32 };
        assert_eq!(tree.apply(&LoggedTxn::new(header, txn, None), &mut WatchManager::default()).err, 0);
    }
    tree
}

#[test]
fn a_later_state_contradicts_nothing() {
    let own = after(&DataTree::new(), 1, 1, "+/a +/a/b +/c =/c !/c");
    for steps in ["", "=/c", "?/c", "-/a/b", "-/a/b +/a/b", "-/a/b -/a +/a +/d =/"] {
        let later = after(&own, 2, 2, steps);
        assert_eq!(
            (own.outline().contradiction(&later), own.outline().shares_origin(&later)),
            (None, true),
            "{steps}"
        );
    }
}

#[test]
fn a_fork_is_named_by_a_node() {
    let shared = after(&DataTree::new(), 1, 1, "+/a +/a/b");
    for (ours, theirs, path) in [
        ("+/a/c", "", "/a"),
        ("+/a/c", "+/a/d", "/a"),
        ("-/a/b", "", "/a"),
        ("=/a/b", "=/a/b", "/a/b"),
        ("!/a/b", "?/a/b", "/a/b"),
        ("!/a/b", "", "/a/b"),
    ] {
        let (own, other) = (after(&shared, 1, 2, ours), after(&shared, 2, 3, theirs));
        assert_eq!(own.outline().contradiction(&other).as_deref(), Some(path), "{ours} and {theirs}");
    }
}

#[test]
fn the_same_writes_at_another_time_are_another_history() {
    let [own, other] = [1, 2].map(|time| after(&DataTree::new(), 1, time, "+/a"));
    assert!(own.has_data() && !DataTree::new().has_data() && !own.outline().shares_origin(&other));
}
