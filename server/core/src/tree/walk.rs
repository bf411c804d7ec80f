//! Visits nodes in the order of a snapshot.

use super::{DataTree, Node, ROOT, key};

impl DataTree {
    /// Visits `from` and everything below it: parents first, children in order. If `visit` returns false, the walk
    /// stops and returns false. Only the length of a path limits the depth, so the walk has its own stack.
    pub fn walk<'a>(&'a self, from: &str, mut visit: impl FnMut(&str, Node<'a>) -> bool) -> bool {
        let Some(node) = self.node(from) else { return true };
        if !visit(key(from), node) {
            return false;
        }
        let mut path = if key(from) == ROOT { ROOT.to_owned() } else { format!("{from}/") };
        let mut stack = vec![(node.entries(None), path.len())];
        while let Some((entries, prefix)) = stack.last_mut() {
            let Some((name, value)) = entries.next() else {
                stack.pop();
                continue;
            };
            path.truncate(*prefix);
            path.push_str(name);
            let node = self.nodes.child(&path, value);
            if !visit(&path, node) {
                return false;
            }
            if node.num_children() > 0 {
                path.push('/');
                stack.push((node.entries(None), path.len()));
            }
        }
        true
    }

    /// Visits the children of `node`, which is at `path`, until `visit` returns false. It begins `after` a name.
    pub(super) fn all_children(
        &self,
        path: &str,
        node: Node<'_>,
        after: Option<&str>,
        mut visit: impl FnMut(&str, Node<'_>) -> bool,
    ) -> bool {
        let mut child = String::new();
        node.entries(after).all(|(name, value)| {
            child.clear();
            child.extend([if path == ROOT { "" } else { path }, "/", name]);
            visit(&child, self.nodes.child(&child, value))
        })
    }
}
