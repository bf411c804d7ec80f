//! The planner decides from its `PlannerMemory`. The resource that it gets has no status, so code that read one would find
//! nothing.

use crate::source::{self, blank};

/// These files get a resource with its status: to convert it, to show it to a user, or to serve a `ZkNode`.
const READERS: [&str; 6] = [
    "src/plan/connection.rs",
    "src/plan/planner_memory/stored.rs",
    "src/plan/status/missed.rs",
    "src/plan/status/overview.rs",
    "src/plan/status/summary.rs",
    "src/plan/status/text.rs",
];

#[test]
fn the_planner_reads_no_status_of_an_ensemble() {
    let reads_status =
        |text: &str| blank(text).split_whitespace().collect::<String>().contains("ensemble.status");
    let readers: Vec<String> = source::all()
        .into_iter()
        .filter(|file| {
            file.path.starts_with("src/plan/") && file.has_extension(&["rs"]) && reads_status(&file.text)
        })
        .map(|file| file.path)
        .filter(|path| !READERS.contains(&path.as_str()))
        .collect();
    assert_eq!(readers, [""; 0], "add a field to PlannerMemory instead");
}
