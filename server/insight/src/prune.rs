//! The deletes of `undelete --replace`: they remove the nodes that a subtree did not have then. They can be repeated.
//!
//! A walk gives the paths of any tree in the same order. So a page of the past tree stands for a range of paths, and each present
//! node in that range which the page lacks is one too many. So are all nodes below it, which are in the same range.

use std::collections::HashSet;

use zk_core::tree::{DataTree, EphemeralType, Node};
use zk_core::znode::path::{is_under, top, validate_path};
use zk_jute::request::Request;
use zk_member_api::Zxid;
use zk_member_api::insight::{PruneAsked, Pruned, PutBack};

use crate::mutants::Mutant;
use crate::put_back::{BATCH_NODES, PART};

/// The deletes for one page.
#[derive(Debug, Default)]
pub struct PrunePlan {
    /// The parts of each multi, children before their parents. Empty if the question only counts.
    pub multis: Vec<Vec<Request>>,
    pub counts: Pruned,
}

/// Keeps the subtree from reaching the data of other applications. `chroots` are all that the ensemble has a record of.
///
/// # Errors
/// The cause and the remedy.
pub fn check_chroots(asked: &PruneAsked, chroots: &[String]) -> Result<(), String> {
    let root = asked.root.as_str();
    if let Some(inner) = chroots.iter().find(|chroot| is_under(chroot, root)) {
        return Err(format!("{root} contains the chroot {inner}: name one chroot, or a path inside it"));
    }

    let is_inside = chroots.iter().any(|chroot| chroot == root || is_under(root, chroot));
    if !is_inside && !chroots.is_empty() && !asked.outside_chroots {
        return Err(format!(
            "{root} is outside of each chroot: begin the path with the chroot of its application. If that has no ZkNode, add --outside-chroots"
        ));
    }
    Ok(())
}

/// A node that is one too many, while the walk is below it.
struct Surplus {
    path: String,
    /// It is ephemeral, or above such a node.
    is_held: bool,
}

struct Pruning<'a> {
    asked: &'a PruneAsked,
    open: Vec<Surplus>,
    plan: PrunePlan,
    batch_bytes: usize,
    /// Those of the last multi.
    bytes: usize,
}

impl Pruning<'_> {
    fn is_full(&self) -> bool {
        self.asked.apply && self.plan.counts.deleted >= PruneAsked::NODES_MAX
    }

    /// Ends the open nodes that are not above `next`.
    fn close_before(&mut self, next: &str) {
        while !self.is_full()
            && let Some(Surplus { path, is_held }) = self.open.pop_if(|open| !is_under(next, &open.path))
        {
            if !is_held {
                self.delete(path);
                continue;
            }
            self.plan.counts.held += 1;
            if let Some(above) = self.open.last_mut() {
                above.is_held = true;
            }
        }
    }

    fn delete(&mut self, path: String) {
        let PrunePlan { multis, counts } = &mut self.plan;
        counts.deleted += 1;
        if counts.first_deleted.len() < PutBack::PATHS {
            counts.first_deleted.push(path.clone());
        }
        if !self.asked.apply {
            return;
        }

        let bytes = PART + path.len();
        self.bytes += bytes;
        let delete = Request::Delete { path: path.into(), version: -1 };
        match multis.last_mut() {
            Some(last) if last.len() < BATCH_NODES && self.bytes <= self.batch_bytes => last.push(delete),
            _ => {
                self.bytes = bytes;
                multis.push(vec![delete]);
            }
        }
    }
}

/// A multi has about `batch_bytes` at most, or one node.
///
/// # Errors
/// A path is wrong.
pub fn prune(tree: &DataTree, asked: &PruneAsked, batch_bytes: usize) -> Result<PrunePlan, String> {
    let root = asked.root.as_str();
    for path in asked.after.iter().chain(&asked.until).map(String::as_str).chain([root]) {
        validate_path(path).map_err(|error| error.to_string())?;
        if root == "/" || top(path) == Some("zookeeper") || path != root && !is_under(path, root) {
            return Err(format!("{path} has nodes of the server, or is outside of the subtree"));
        }
    }

    let kept: HashSet<&str> = asked.kept.iter().map(String::as_str).collect();
    let until = asked.until.as_deref().filter(|_| !Mutant::PruneIgnoresPageEnd.is_on());
    let mut pruning = Pruning { asked, open: Vec::new(), plan: PrunePlan::default(), batch_bytes, bytes: 0 };
    let visit = |path: &str, node: Node<'_>| {
        if until.is_some_and(|until| path.split('/').gt(until.split('/'))) {
            return false;
        }
        pruning.close_before(path);
        if pruning.is_full() {
            return false;
        }

        if !kept.contains(path) {
            let is_ephemeral = matches!(node.ephemeral_type(), EphemeralType::Session(_));
            let is_held = is_ephemeral && !Mutant::PruneDeletesEphemerals.is_on();
            pruning.open.push(Surplus { path: path.to_owned(), is_held });
        }
        true
    };
    // This leaves out the root, which always stays.
    tree.walk_on(root, asked.after.as_deref().unwrap_or(root), visit);
    pruning.close_before(root);

    pruning.plan.counts.zxid = Zxid(tree.last_processed().0);
    Ok(pruning.plan)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subtree_must_lie_in_one_chroot_if_there_are_any() {
        let check = |root: &str, outside_chroots, chroots: &[&str]| {
            let asked = PruneAsked {
                root: root.to_owned(),
                after: None,
                until: None,
                kept: Vec::new(),
                outside_chroots,
                apply: true,
            };
            check_chroots(&asked, &chroots.iter().map(|chroot| (*chroot).to_owned()).collect::<Vec<_>>())
        };
        let two = ["/apps/a", "/apps/b"];

        assert_eq!(
            [check("/apps/a", false, &two), check("/apps/b/c", false, &two), check("/x", false, &[])],
            [const { Ok(()) }; 3]
        );
        assert!(check("/apps", true, &two).is_err_and(|why| why.contains("contains the chroot /apps/a")));
        assert!(check("/apps/ab", false, &two).is_err_and(|why| why.contains("outside of each chroot")));
        assert_eq!(check("/apps/ab", true, &two), Ok(()));
    }
}
