//! Answers questions about a tree and its past: sizes, locks, changes, sums, and a subtree as it was. Members and backup agents
//! use it.
//!
//! Files are read through the `Disk` of `zk-store`. Only [`JobSlot`] has a thread and a clock.

mod answer;
mod changes;
mod files;
mod job_slot;
mod locks;
#[cfg(test)]
mod model;
mod mutants;
mod progress;
mod prune;
mod put_back;
mod scan;
mod scan_files;
mod sizes;
mod subtree;

pub use answer::Answer;
pub use changes::ChangeList;
pub use files::Files;
pub use job_slot::{JobOutput, JobSlot};
pub use locks::locks;
pub use progress::JobProgress;
pub use prune::{PrunePlan, check_chroots, prune};
pub use put_back::{Existing, Plan, plan};
pub use scan::scan;
pub use scan_files::scan_files;
pub use sizes::sizes;
pub use subtree::{PastSubtree, Subtree};
