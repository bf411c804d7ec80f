//! The stored nodes against a plain map, under seeded changes.

use std::collections::BTreeMap;
use std::hash::BuildHasher as _;

use super::*;
use crate::tree::DataTree;
use crate::znode::path::parent;

type Model = BTreeMap<String, (StatPersisted, AclId, Option<Vec<u8>>)>;

struct Dice(u64);

impl Dice {
    fn any(&mut self) -> u64 {
        self.0 += 1;
        foldhash::quality::FixedState::default().hash_one(self.0)
    }

    fn below(&mut self, end: usize) -> usize {
        (self.any() % end as u64) as usize
    }

    fn data(&mut self) -> Option<Vec<u8>> {
        let len = match self.below(40) {
            0 => return None,
            1 => PACKED_DATA_MAX + self.below(2),
            2 => self.below(3000),
            3..10 => 0,
            _ => self.below(200),
        };
        Some((0..len).map(|at| (self.0 as usize + at) as u8).collect())
    }

    /// Few parents, so that each gets many children. Names share long beginnings, and one is the beginning of another.
    fn path(&mut self, step: usize, names: usize) -> String {
        let number = self.below(names);
        let name = match self.below(30) {
            0 => format!("{}{}", "x".repeat([253, 254, 255, 2500, 70_000][number % 5]), number % 3),
            1 => "ż\0".repeat(1 + number % 9),
            2..5 => ["a", "b"][number % 2].to_owned(),
            5..10 => format!("zz{step:08}"),
            10..18 => format!("a-long-common-beginning-{number}"),
            _ => number.to_string(),
        };
        format!("{}/{name}", ["", "/a", "/a", "/a", "/a/b", "/1"][self.below(6)])
    }

    /// Changes some fields to numbers of any size.
    fn edit(&mut self, mut stat: StatPersisted) -> StatPersisted {
        let number = self.any().cast_signed();
        match self.below(12) {
            0 => stat.czxid = number,
            1 => stat.mzxid = number,
            2 => stat.pzxid = number,
            3 => stat.ctime = number,
            4 => stat.mtime = number,
            5 => stat.version = number as i32,
            6 => stat.cversion = number as i32,
            7 => stat.aversion = number as i32,
            8 => stat.ephemeral_owner = number,
            _ => {}
        }
        stat
    }
}

fn children<'a>(model: &'a Model, path: &'a str) -> impl Iterator<Item = &'a str> {
    let prefix = format!("{}/", path.trim_end_matches('/'));
    let below = model.range(prefix.clone()..).map_while(move |(path, _)| path.strip_prefix(&prefix));
    below.filter(|name| !name.is_empty() && !name.contains('/'))
}

fn step(nodes: &mut Nodes, model: &mut Model, dice: &mut Dice, path: String, grows: bool) {
    let (data, old) = (dice.data(), model.get(&path).cloned());
    let stat = dice.edit(old.as_ref().map_or(Meta::created(7, 8, 0), |old| old.0));
    let acl = [AclId::OPEN, AclId(dice.any() as u32)][dice.below(2)];
    match dice.below(10) + if grows { 0 } else { 5 } {
        0..6 => {
            let wanted = match model.get(parent(&path).unwrap()) {
                None => Err(ErrorCode::NoNode),
                Some(_) if old.is_some() => Err(ErrorCode::NodeExists),
                Some(parent) => Ok(parent.1),
            };
            assert_eq!(
                nodes.insert(&path, (stat, acl), data.as_deref(), |parent| parent.stat.pzxid ^= 1),
                wanted
            );
            if wanted.is_ok() {
                model.get_mut(parent(&path).unwrap()).unwrap().0.pzxid ^= 1;
                model.insert(path, (stat, acl, data));
            }
        }
        6 | 7 => {
            assert_eq!(nodes.set(&path, data.as_deref(), |meta| meta.stat = stat).is_some(), old.is_some());
            model.entry(path).and_modify(|node| (node.0, node.2) = (stat, data));
        }
        8 => {
            assert_eq!(
                nodes.change(&path, |meta| (meta.stat, meta.acl) = (stat, acl)).is_some(),
                old.is_some()
            );
            model.entry(path).and_modify(|node| (node.0, node.1) = (stat, acl));
        }
        _ if children(model, &path).next().is_none() => {
            let removed = nodes.remove(&path, |_| {}).map(|(node, _)| node.meta.stat);
            assert_eq!(removed, model.remove(&path).map(|node| node.0));
        }
        _ => {}
    }
}

fn assert_same(nodes: &Nodes, model: &Model) {
    let mut sums = Sums::default();
    for (path, (stat, acl, data)) in model {
        let node = nodes.place(path).expect("a node is missing").node();
        assert_eq!((node.stat(), node.meta().acl, node.data()), (*stat, *acl, data.as_deref()));
        let names: Vec<_> = children(model, path).collect();
        assert!(node.child_names().eq(names.iter().copied()));
        assert_eq!(node.num_children(), names.len());
        assert_eq!(node.names_len(), names.iter().map(|name| name.len()).sum::<usize>());
        for (at, name) in names.iter().enumerate() {
            assert_eq!(node.entries(Some(name)).next().map(|entry| entry.0), names.get(at + 1).copied());
        }
        assert_eq!(nodes.full_node(path).is_none(), names.is_empty() && fits_page(path, data.as_deref()));
        let meta = Meta { stat: *stat, acl: *acl, content: content_checksum(path, data.as_deref()) };
        sums.replace(Sums::default(), Sums::of(path, &meta, node.data_len(), !names.is_empty()));
    }
    assert_eq!(*nodes.sums(), sums);
}

fn with_root() -> Nodes {
    let mut nodes = Nodes::default();
    nodes.insert(ROOT, (StatPersisted::default(), AclId::OPEN), None, |_| {}).unwrap();
    nodes
}

#[test]
fn nodes_and_their_clones_stay_equal_to_a_map_while_they_grow_and_vanish() {
    grow_and_vanish(0..3);
}

#[test]
#[ignore = "slow"]
fn they_do_so_with_further_seeds() {
    grow_and_vanish(3..6);
}

fn grow_and_vanish(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        let (mut dice, names) = (Dice(seed << 32), [5, 300, 5000][seed as usize % 3]);
        let mut model = Model::from([(ROOT.to_owned(), (StatPersisted::default(), AclId::OPEN, None))]);
        let (mut nodes, mut clone) = (with_root(), None);
        for at in 0..24_000 {
            let (grows, mut path) = (at < 10_000, dice.path(at, names));
            if dice.below(4) >= if grows { 3 } else { 1 } {
                path = model.range(path.clone()..).next().map_or(path, |(path, _)| path.clone());
            }
            step(&mut nodes, &mut model, &mut dice, path, grows);
            if at % 2000 == 0 {
                // In each second period, no clone shares the pages.
                let next = clone.is_none().then(|| (nodes.clone(), model.clone()));
                std::mem::replace(&mut clone, next).inspect(|(nodes, model)| assert_same(nodes, model));
                assert_same(&nodes, &model);
            }
        }
        for path in model.split_off("/\0").keys().rev() {
            assert!(nodes.remove(path, |_| {}).is_some());
        }
        assert_same(&nodes, &model);
    }
}

#[test]
fn a_path_with_more_slashes_names_no_node() {
    let tree = DataTree::new();
    for path in ["//zookeeper", "/zookeeper/", "/zookeeper//quota", "zookeeper", "//"] {
        assert!(tree.node(path).is_none(), "{path}");
    }
}

#[test]
fn a_kept_directory_counts_only_the_pages_that_have_changed_since() {
    let mut nodes = with_root();
    let paths: Vec<_> = (0..5000).map(|number| format!("/{number:05}")).collect();
    for path in &paths {
        nodes.insert(path, (StatPersisted::default(), AclId::OPEN), Some(&[1; 100]), |_| {}).unwrap();
    }
    let (kept, outdated) = (nodes.place(ROOT).unwrap().keep(), nodes.outdated());
    assert_eq!(kept.bytes_beside(nodes.place(ROOT)), 0);
    nodes.set(&paths[2500], None, |_| {});
    assert!((2000..8000).contains(&kept.bytes_beside(nodes.place(ROOT))));
    paths.iter().for_each(|path| assert!(nodes.set(path, Some(&[2; 100]), |_| {}).is_some()));
    let held = kept.bytes_beside(nodes.place(ROOT));
    assert!((5000 * 130..5000 * 160).contains(&held), "{held}");
    assert!((held..held * 11 / 10).contains(&(nodes.outdated() - outdated)));
}

#[test]
fn a_checked_walk_notices_each_field_that_changes_without_a_write() {
    let (mut tree, mut dice) = (DataTree::new(), Dice(0));
    tree.nodes.insert("/a", (Meta::created(7, 8, 0), AclId::OPEN), Some(b"data"), |_| {}).unwrap();
    let intact = *tree.node("/a").unwrap().meta();
    let notices = |meta: Meta, data: &[u8]| {
        let mut tree = tree.clone();
        tree.nodes.put_entry("/a", Packed::of(&meta, Some(data)));
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| tree.checked_walk(|_, _| true))).is_err()
    };
    assert!(!notices(intact, b"data") && notices(intact, b"date"));
    assert!(notices(Meta { acl: AclId(1), ..intact }, b"data"));
    for stat in (0..60).map(|_| dice.edit(intact.stat)) {
        assert_eq!(notices(Meta { stat, ..intact }, b"data"), stat != intact.stat, "{stat:?}");
    }
}
