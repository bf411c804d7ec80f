//! Source files of a crate do not import each other in a circle: each can be read after those that it imports.
//!
//! The rule is a ratchet: see [`crate::ratchet`].

use std::collections::{BTreeMap, BTreeSet};

use crate::imports::{Graph, graph};
use crate::ratchet;
use crate::source;

/// Circles that are left, by the first of their files in the order of the alphabet, with the number of files. Only shrinks.
const TOLERATED: &[(&str, usize)] =
    &[("server/sim/src/scenario/player.rs", 2), ("server/sim/src/world.rs", 2)];

/// The files that `from` imports, and those that they import, and so on.
fn reachable<'a>(graph: &'a Graph, from: &'a str) -> BTreeSet<&'a str> {
    let (mut found, mut open) = (BTreeSet::new(), vec![from]);
    while let Some(file) = open.pop() {
        let new = graph.get(file).into_iter().flatten().filter(|next| found.insert(next.as_str()));
        open.extend(new.map(String::as_str));
    }
    found
}

/// The circles of a graph: sets of files in which each leads to each other one.
fn cycles(graph: &Graph) -> Vec<BTreeSet<&str>> {
    let reachable: BTreeMap<&str, BTreeSet<&str>> =
        graph.keys().map(|file| (file.as_str(), reachable(graph, file))).collect();
    let cycle = |file: &&str| -> BTreeSet<&str> {
        reachable[file].iter().copied().filter(|other| reachable[other].contains(file)).collect()
    };
    let cycles: BTreeSet<BTreeSet<&str>> =
        reachable.keys().map(cycle).filter(|cycle| cycle.len() > 1).collect();
    cycles.into_iter().collect()
}

/// The imports within a circle, one a line.
fn describe(graph: &Graph, cycle: &BTreeSet<&str>) -> String {
    let imports = |file: &&str| {
        let within = graph[*file].iter().filter(|other| cycle.contains(other.as_str()));
        format!("  {file} imports {}\n", within.cloned().collect::<Vec<_>>().join(", "))
    };
    cycle.iter().map(imports).collect()
}

#[test]
fn no_files_import_each_other_in_a_circle() {
    let sources = source::all();
    let manifests = sources.iter().filter_map(|s| s.path.strip_suffix("Cargo.toml"));
    let (mut sizes, mut imports) = (BTreeMap::new(), String::new());
    for folder in manifests.map(|crate_folder| format!("{crate_folder}src")) {
        let graph = graph(&sources, &folder);
        for cycle in cycles(&graph) {
            let first = cycle.first().map(|file| (*file).to_owned()).unwrap_or_default();
            imports += &format!("{first}, {} files:\n{}", cycle.len(), describe(&graph, &cycle));
            sizes.insert(first, cycle.len());
        }
    }
    let faults = ratchet::faults(&sizes, 1, "files in a circle", TOLERATED);
    assert!(faults.is_empty(), "{}\nall circles:\n{imports}", faults.join("\n"));
}

#[test]
fn a_circle_has_the_files_that_lead_to_each_other() {
    let files = |names: &str| names.split_whitespace().map(str::to_owned).collect::<BTreeSet<_>>();
    let edges = [("a", "b"), ("b", "c d"), ("c", "a"), ("d", "e"), ("e", ""), ("f", "g"), ("g", "f a")];
    let graph: Graph = edges.into_iter().map(|(from, to)| (from.to_owned(), files(to))).collect();
    assert_eq!(cycles(&graph), [BTreeSet::from(["a", "b", "c"]), BTreeSet::from(["f", "g"])]);
}
