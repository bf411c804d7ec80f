//! Sizes, locks, deletions and bounds, on trees that the real pipeline has made.

use zk_jute::request::{CreateRequest, Request};
use zk_member_api::insight::{
    At, ChangesAsked, HexSessionId, PastAsked, PutBackAsked, ScanAsked, SizeOrder, SizesAsked, Unanswered,
};
use zk_store::Disk as _;

use super::history::{FOLDER, History};
use super::leader::{create, create_request, delete};
use super::oracle::within;
use super::unwatched;
use crate::{Existing, Files, JobProgress, locks, plan, scan, scan_files, sizes};

fn files(history: &mut History) -> Files<'_, zk_store::MemDisk> {
    history.snapshot();
    Files::list(&history.disk, &[FOLDER.into()], history.leader.tree.last_processed(), true).unwrap()
}

#[test]
fn sizes_are_those_of_a_plain_count() {
    for seed in 0..20 {
        let history = History::random(seed);
        let (state, order) = (history.state(), [SizeOrder::Nodes, SizeOrder::Data][seed as usize % 2]);
        let Some(root) = state.keys().nth(1) else { continue };
        let weight = |top: &str| {
            let below = state.iter().filter(|(path, _)| within(path, top));
            let bytes = below.map(|(_, node)| node.data.as_ref().map_or(0, Vec::len) as u64);
            if order == SizeOrder::Nodes { bytes.count() as u64 } else { bytes.sum() }
        };
        let depth = (seed % 3 == 0).then_some(1);
        let asked = SizesAsked { path: root.clone(), depth, limit: 4, order };
        let found = unwatched(|progress| sizes(&history.leader.tree, &asked, progress)).unwrap();
        let all = || state.keys().filter(|path| within(path, root));
        let is_near =
            |path: &&String| depth.is_none_or(|most| path[root.len()..].matches('/').count() <= most);
        let mut largest: Vec<_> = all().filter(is_near).map(|path| weight(path)).collect();
        largest.sort_by(|a, b| b.cmp(a));
        largest.truncate(asked.limit);
        assert_eq!(
            found.subtrees.iter().map(|size| size.by(order)).collect::<Vec<_>>(),
            largest,
            "seed {seed}"
        );
        assert!(found.subtrees.iter().all(|size| size.by(order) == weight(&size.path)), "seed {seed}");
        assert_eq!(&found.subtrees[0].path, root, "seed {seed}");
        let bulk = all().filter(|path| weight(path) > weight(root) / 2).max_by_key(|path| path.len());
        assert_eq!(found.bulk.map(|bulk| bulk.path).as_ref(), bulk, "seed {seed}");
    }
}

#[test]
fn the_lowest_number_holds_a_lock_and_so_do_the_readers_before_a_writer() {
    let mut history = History::new(0);
    ["/l", "/l/mutex", "/l/rw", "/lx"].iter().for_each(|path| _ = history.ask(1, &create(path, 0)));
    for (session, path, flags) in [
        (2, "/l/mutex/z-", 3),
        (1, "/l/mutex/a-", 3),
        (1, "/l/rw/__READ__", 3),
        (2, "/l/rw/__READ__", 3),
        (1, "/l/rw/__WRIT__", 3),
        (2, "/l/rw/__READ__", 3),
        (1, "/l/since-1700000000", 1),
        (1, "/lx/outside", 1),
    ] {
        history.ask(session, &create(path, flags));
    }
    let found = unwatched(|progress| locks(&history.leader.tree, "/l", progress)).unwrap();
    let rows: Vec<_> =
        found.nodes.iter().map(|node| (&*node.lock, &*node.name, node.holds, node.session.0)).collect();
    let wanted = [
        ("/l/mutex", "z-0000000000", true, 2),
        ("/l/mutex", "a-0000000001", false, 1),
        ("/l/rw", "__READ__0000000000", true, 1),
        ("/l/rw", "__READ__0000000001", true, 2),
        ("/l/rw", "__WRIT__0000000002", false, 1),
        ("/l/rw", "__READ__0000000003", false, 2),
        ("/l/since-1700000000", "since-1700000000", true, 1),
    ];
    assert_eq!(rows, wanted);
    let missing = unwatched(|progress| locks(&history.leader.tree, "/none", progress));
    assert!(matches!(missing, Err(Unanswered::Refused(_))));
}

#[test]
fn a_deletion_names_the_zxid_before_it_unless_its_start_may_be_missing() {
    let mut history = History::new(0);
    ["/app", "/app/a", "/app/b"].iter().for_each(|path| _ = history.ask(1, &create(path, 0)));
    history.leader.now.wall_ms += 60_000;
    let whole = history.ask(1, &create("/other", 0));
    for path in ["/app/a", "/app/b", "/app"] {
        history.snapshot();
        history.ask(2, &delete(path));
    }
    let asked = ChangesAsked { path: "/app".to_owned(), recursive: false, limit: 10, bytes: u64::MAX };
    let changes =
        |history: &mut History| unwatched(|progress| files(history).changes(&asked, progress)).unwrap();
    let deletion = changes(&mut history).deletion.unwrap();
    assert_eq!((deletion.before.0, deletion.nodes, deletion.session), (whole.0, 3, HexSessionId(2)));
    history.disk.remove(&history.files("log")[1].1).unwrap();
    assert_eq!(changes(&mut history).deletion, None);
}

#[test]
fn the_largest_deletion_is_found_if_several_sessions_made_it_or_the_node_stays() {
    let mut history = History::new(0);
    let created = ["/app", "/app/a", "/app/b", "/app/c"].map(|path| history.ask(1, &create(path, 0)));
    let asked = ChangesAsked { path: "/app".to_owned(), recursive: false, limit: 10, bytes: u64::MAX };
    let mut after = |session, path| {
        history.leader.now.wall_ms += 60_000;
        history.ask(session, &delete(path));
        let found = unwatched(|progress| files(&mut history).changes(&asked, progress)).unwrap();
        let largest = found.largest.unwrap();
        assert_eq!((largest.before.0, largest.session), (created[3].0, HexSessionId(2)));
        (largest.nodes, found.deletion.map(|deletion| deletion.nodes))
    };
    let found = [after(2, "/app/a"), after(2, "/app/b"), after(1, "/app/c"), after(1, "/app")];
    assert_eq!(found, [(1, None), (2, None), (3, None), (4, Some(1))]);
}

#[test]
fn a_time_is_refused_if_later_logs_begin_before_it() {
    let mut history = History::new(0);
    history.ask(1, &create("/a", 0));
    let asked = PastAsked { path: "/a".to_owned(), at: At::Time(history.leader.now.wall_ms), deep: false };
    for (step_ms, path) in [(5000, "/b"), (-3_600_000, "/c"), (3_700_000, "/d")] {
        history.leader.now.wall_ms += step_ms;
        history.ask(1, &create(path, 0));
        history.snapshot();
        history.ask(1, &delete(path));
    }
    let found = unwatched(|progress| files(&mut history).recall(&asked, usize::MAX, progress));
    assert!(matches!(found, Err(Unanswered::Refused(why)) if why.contains("set back")));
}

/// The clock goes back by less than a log covers, so each log still begins later than the one before it.
#[test]
fn a_time_is_refused_if_an_earlier_log_has_passed_it() {
    for (later_logs, is_purged) in [(1, false), (3, false), (1, true)] {
        let mut history = History::new(0);
        history.ask(1, &create("/a", 0));
        let at = At::Time(history.leader.now.wall_ms + 50_000);
        history.leader.now.wall_ms += 60_000;
        history.ask(1, &create("/later", 0));
        history.leader.now.wall_ms -= 30_000;
        history.snapshot();
        if is_purged {
            let logs = history.disk.list(FOLDER.as_ref()).unwrap();
            for log in logs.iter().filter(|name| name.starts_with("log.")) {
                history.disk.remove(&std::path::Path::new(FOLDER).join(log)).unwrap();
            }
        }
        for log in 0..later_logs {
            history.leader.now.wall_ms += 1000;
            history.ask(1, &create(&format!("/b{log}"), 0));
            history.snapshot();
        }

        let asked = PastAsked { path: "/later".to_owned(), at, deep: false };
        let found = unwatched(|progress| files(&mut history).recall(&asked, usize::MAX, progress));
        let is_refused = matches!(&found, Err(Unanswered::Refused(why)) if why.contains("set back"));
        assert!(is_refused, "{later_logs} later logs, purged {is_purged}: {found:?}");
    }
}

#[test]
fn large_trees_come_in_pages_and_long_work_can_be_stopped() {
    let mut history = History::new(0);
    history.ask(1, &create("/big", 0));
    let node = |flags| {
        Request::Create(CreateRequest { data: Some(vec![7; 600].into()), ..create_request("/big/n", flags) })
    };
    let zxid = history.ask(1, &Request::Multi([vec![node(2); 1000], vec![node(3); 1100]].concat()));
    let (tree, stop) = (history.leader.tree.clone(), &mut |_| Err("enough".to_owned()));
    let asked = SizesAsked { path: "/".to_owned(), depth: None, limit: 1, order: SizeOrder::Memory };
    let part = sizes(&tree, &asked, &mut JobProgress::new(stop)).unwrap();
    assert_eq!((part.incomplete.as_deref(), part.subtrees[0].nodes), (Some("enough"), 1024));
    let queue = unwatched(|progress| locks(&tree, "/", progress)).unwrap();
    assert_eq!((queue.nodes.len(), queue.left_out, &*queue.nodes[0].name), (1000, 100, "n0000001000"));

    let files = files(&mut history);
    let asked = PastAsked { path: "/big".to_owned(), at: At::Zxid(zk_member_api::Zxid(zxid.0)), deep: true };
    let stopped = files.recall(&asked, usize::MAX, &mut JobProgress::new(stop));
    assert_eq!(stopped.unwrap_err(), Unanswered::NotHere("enough".to_owned()));
    let too_large = unwatched(|progress| files.recall(&asked, 1 << 20, progress));
    assert!(matches!(too_large, Err(Unanswered::NotHere(why)) if why.contains("name a deeper path")));
    let past_subtree = unwatched(|progress| files.recall(&asked, usize::MAX, progress)).unwrap();
    let first = past_subtree.page(None);
    let second = past_subtree.page(Some(first.more_after.as_ref().unwrap()));
    assert_eq!(
        (first.nodes.len() + second.nodes.len(), second.ephemerals, second.more_after),
        (1001, 1100, None)
    );

    for root in ["/bi", "/zookeeper", "big"] {
        let asked = PutBackAsked {
            root: root.to_owned(),
            parent_counter: 0,
            nodes: second.nodes.clone(),
            apply: true,
        };
        assert!(plan(&tree, &asked, Existing::Keep, 1000).is_err(), "{root}");
    }
}

#[test]
fn the_files_give_the_sums_and_the_nodes_of_the_tree() {
    let mut compared = 0;
    for seed in 0..40 {
        let history = History::random(seed);
        let root = history.state().keys().nth(seed as usize % 3).cloned().unwrap_or_else(|| "/".to_owned());
        for buckets in [Vec::new(), (0..u16::MAX).step_by(2).collect()] {
            let asked = ScanAsked { path: root.clone(), kept: None, buckets };
            let mut of_tree = unwatched(|progress| scan(&history.leader.tree, &asked, progress)).unwrap();
            let read = |most| {
                unwatched(|progress| scan_files(&history.disk, &[FOLDER.into()], &asked, most, progress))
            };
            let Some(mut of_files) = read(usize::MAX).ok().filter(|_| !history.is_damaged) else {
                assert!(history.is_damaged, "seed {seed}");
                continue;
            };
            [&mut of_tree, &mut of_files]
                .into_iter()
                .for_each(|scan| scan.nodes.sort_by(|a, b| a.0.cmp(&b.0)));
            assert_eq!(
                (&of_files.buckets, &of_files.nodes),
                (&of_tree.buckets, &of_tree.nodes),
                "seed {seed}"
            );
            assert!(matches!(read(0), Err(Unanswered::NotHere(why)) if why.contains("memory")));
            compared += of_tree.buckets.len() + of_tree.nodes.len();
        }
    }
    assert!(compared > 100, "only {compared} nodes");
}
