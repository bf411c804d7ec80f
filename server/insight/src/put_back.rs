//! The writes that bring nodes back. They create nodes and raise counters, and change [existing](Existing) ones only on request.
//! They can be repeated.

use std::collections::BTreeMap;
use std::iter::successors;

use zk_core::pipeline::auth::id;
use zk_core::pipeline::counter;
use zk_core::tree::{DataTree, EphemeralType, Node, chroot_record};
use zk_core::znode::path::{is_under, parent, top, validate_path};
use zk_jute::OpCode;
use zk_jute::records::Acl;
use zk_jute::request::{CreateRequest, Request};
use zk_member_api::insight::{Lifetime, PastNode, PutBack, PutBackAsked};

use crate::locks::sequence;
use crate::mutants::Mutant;

/// Nodes in one multi.
pub(crate) const BATCH_NODES: usize = 1000;
/// Bytes of one part of a multi besides its path, data and ACL.
pub(crate) const PART: usize = 64;

/// What happens to a node that exists, and has other data or another ACL than then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Existing {
    Keep,
    /// The ACL of a chroot stays, because its `ZkNode` decides that. A node of a session stays as it is.
    Overwrite,
}

/// The writes for one page, in order.
#[derive(Debug, Default)]
pub struct Plan {
    /// Each batch is a multi, and a `setACL` for each node that needs one, because a multi cannot hold those.
    pub batches: Vec<(Vec<Request>, PutBack)>,
    /// The nodes that stay as they are.
    pub untouched: PutBack,
}

/// The counter of a directory.
struct Counter {
    /// After the creates of the batch.
    has: i32,
    wanted: i32,
    is_new: bool,
}

/// One multi in the making. A directory gets its counter in the same multi that creates it, so that no client gets a
/// number that an old node had.
#[derive(Default)]
struct Batch<'a> {
    parts: Vec<Request>,
    acls: Vec<Request>,
    counters: BTreeMap<&'a str, Counter>,
    bytes: usize,
    counts: PutBack,
}

impl<'a> Batch<'a> {
    fn want(&mut self, path: &'a str, now: Option<Node<'_>>, wanted: i32) {
        let has = now.map_or(0, |node| node.cversion());
        if wanted > has && !Mutant::CounterIsLost.is_on() {
            self.counters.insert(path, Counter { has, wanted, is_new: now.is_none() });
        }
    }

    fn create(&mut self, node: &PastNode) {
        let (op, flags, ttl) = match node.lifetime {
            Lifetime::Persistent => (OpCode::Create, 0, 0),
            Lifetime::Container => (OpCode::CreateContainer, 4, 0),
            Lifetime::Ttl(ms) => (OpCode::CreateTtl, 5, ms),
        };
        let (path, data) = (node.path.as_str().into(), node.data.as_ref().map(|data| data.0.clone().into()));
        self.parts.push(Request::Create(CreateRequest { op, path, data, acl: Some(acl(node)), flags, ttl }));
        if let Some(counter) = parent(&node.path).and_then(|parent| self.counters.get_mut(parent)) {
            counter.has = counter.has.saturating_add(1);
        }
        self.counts.created += 1;
        self.counts
            .first_created
            .extend((self.counts.first_created.len() < PutBack::PATHS).then(|| node.path.clone()));
    }

    const fn len(&self) -> usize {
        self.parts.len() + self.acls.len()
    }

    /// Gives an existing node what it had then. Returns false if that needs no write.
    fn overwrite(&mut self, tree: &DataTree, node: &PastNode, now: Node<'_>) -> bool {
        let (path, stat, before) = (node.path.as_str(), now.stat(), self.len());
        if !has_data_of(now, node) {
            let data = node.data.as_ref().map(|data| data.0.clone().into());
            self.parts.push(Request::SetData { path: path.into(), data, version: stat.version });
        }
        let keeps_acl = tree.node(&chroot_record(path)).is_some() || Mutant::AclIsNotPutBack.is_on();
        if !keeps_acl && tree.acl(now)[..] != acl(node)[..] {
            self.acls.push(Request::SetAcl {
                path: path.into(),
                acl: Some(acl(node)),
                version: stat.aversion,
            });
        }
        if self.len() == before {
            return false;
        }

        self.counts.add(PutBack {
            overwritten: 1,
            first_overwritten: vec![path.to_owned()],
            ..PutBack::default()
        });
        true
    }

    fn end(&mut self, plan: &mut Plan) {
        let Self { mut parts, acls, counters, mut counts, .. } = std::mem::take(self);
        if Mutant::CounterComesLate.is_on() && !parts.is_empty() {
            plan.batches
                .push((vec![Request::Multi(std::mem::take(&mut parts))], std::mem::take(&mut counts)));
        }
        for (path, counter) in counters.into_iter().filter(|(_, counter)| counter.has < counter.wanted) {
            parts.extend(counter::raise(path, counter.wanted));
            counts.counters += u64::from(!counter.is_new);
        }

        let multi = (!parts.is_empty()).then_some(Request::Multi(parts));
        let writes: Vec<Request> = multi.into_iter().chain(acls).collect();
        if !writes.is_empty() {
            plan.batches.push((writes, counts));
        }
    }
}

/// Two expired passwords of a chroot become the same entry, which a server stores once.
fn acl(node: &PastNode) -> Vec<Acl> {
    let mut acl: Vec<Acl> =
        node.acl.iter().map(|item| Acl { perms: item.perms, id: id(&item.scheme, &item.id) }).collect();
    acl.dedup();
    acl
}

fn has_data_of(now: Node<'_>, node: &PastNode) -> bool {
    now.data() == node.data.as_ref().map(|data| &data.0[..])
}

/// None for a node of a session.
pub(crate) fn lifetime(node: Node<'_>) -> Option<Lifetime> {
    match node.ephemeral_type() {
        EphemeralType::Void => Some(Lifetime::Persistent),
        EphemeralType::Container => Some(Lifetime::Container),
        EphemeralType::Ttl(ms) => Some(Lifetime::Ttl(ms)),
        EphemeralType::Session(_) => None,
    }
}

fn bytes(node: &PastNode) -> usize {
    let acl: usize = node.acl.iter().map(|item| item.scheme.len() + item.id.len() + 12).sum();
    let parts = if node.counter > 0 { 4 } else { 2 };
    parts * (PART + node.path.len()) + node.data.as_ref().map_or(0, |data| data.0.len()) + acl
}

/// True if the server would delete `node` while it lacks `next`.
fn needs_child(node: &PastNode, next: &PastNode) -> bool {
    node.lifetime != Lifetime::Persistent && parent(&next.path) == Some(&node.path)
}

/// Bytes of the first node, and of those that must be in its multi.
fn bytes_with_first_children(nodes: &[PastNode]) -> usize {
    let children = nodes.windows(2).take_while(|pair| needs_child(&pair[0], &pair[1])).count();
    nodes[..=children].iter().map(bytes).sum()
}

fn check(tree: &DataTree, asked: &PutBackAsked) -> Result<(), String> {
    let root = asked.root.as_str();
    for path in asked.nodes.iter().map(|node| node.path.as_str()).chain([root]) {
        validate_path(path).map_err(|error| error.to_string())?;
        if top(path) == Some("zookeeper") || path != root && !is_under(path, root) {
            return Err(format!("{path} belongs to the server, or is outside of the subtree"));
        }
    }
    let missing = successors(parent(root), |path| parent(path)).take_while(|path| tree.node(path).is_none());
    missing.last().map_or(Ok(()), |top| {
        Err(format!("{top} does not exist either: undelete that at the zxid that its history names, or create the parents of {root}"))
    })
}

/// A multi has about `batch_bytes` at most, or one node.
///
/// # Errors
/// A path is wrong, or the parent of the subtree is missing.
pub fn plan(
    tree: &DataTree,
    asked: &PutBackAsked,
    existing: Existing,
    batch_bytes: usize,
) -> Result<Plan, String> {
    check(tree, asked)?;
    let (mut plan, mut batch) = (Plan::default(), Batch::default());
    for (at, node) in asked.nodes.iter().enumerate() {
        let (path, now) = (node.path.as_str(), tree.node(&node.path));
        let nearest = successors(Some(path), |path| parent(path)).find_map(|path| tree.node(path));
        let is_blocked =
            nearest.is_some_and(|node| matches!(node.ephemeral_type(), EphemeralType::Session(_)));
        let follows_container = at > 0 && needs_child(&asked.nodes[at - 1], node);
        let together =
            if follows_container { bytes(node) } else { bytes_with_first_children(&asked.nodes[at..]) };
        if batch.bytes + together > batch_bytes
            || batch.len() + batch.counters.len() >= BATCH_NODES && !follows_container
        {
            batch.end(&mut plan);
        }
        let parts_before = batch.len();
        match now {
            Some(now) => {
                let is_overwritten =
                    existing == Existing::Overwrite && !is_blocked && batch.overwrite(tree, node, now);
                let differs = match existing {
                    Existing::Keep => !has_data_of(now, node) || tree.acl(now)[..] != acl(node)[..],
                    // No write changes the type of a node.
                    Existing::Overwrite => lifetime(now) != Some(node.lifetime),
                };
                plan.untouched.add(PutBack {
                    existing: u64::from(!is_overwritten),
                    different: u64::from(differs),
                    first_different: Vec::from_iter(differs.then(|| path.to_owned())),
                    ..PutBack::default()
                });
            }
            None if is_blocked => plan.untouched.blocked += 1,
            None => {
                // A parent that was created anew would give the number of this node again.
                let number =
                    sequence(path).filter(|number| path == asked.root && *number < asked.parent_counter);
                if let Some((above, number)) = parent(path).zip(number) {
                    batch.want(above, tree.node(above), number + 1);
                }
                batch.create(node);
            }
        }
        if !is_blocked {
            batch.want(path, now, node.counter);
        }
        batch.bytes +=
            if batch.len() > parts_before || batch.counters.contains_key(path) { bytes(node) } else { 0 };
    }
    batch.end(&mut plan);
    Ok(plan)
}

#[cfg(test)]
mod tests {
    use zk_core::pipeline::auth::id;

    use super::*;

    /// Fault: a multi ended with a container, and the server deleted it before the next multi.
    #[test]
    fn a_container_comes_in_the_multi_of_its_first_child() {
        let world = id("world", "anyone");
        let acl = vec![zk_member_api::insight::AclItem {
            scheme: world.scheme.to_string(),
            id: world.id.to_string(),
            perms: 31,
        }];
        let node =
            |path: String, lifetime| PastNode { path, data: None, acl: acl.clone(), lifetime, counter: 5 };
        let chain = |number| {
            [("", Lifetime::Container), ("/b", Lifetime::Ttl(9)), ("/b/c", Lifetime::Persistent)]
                .map(|(rest, lifetime)| node(format!("/a/{number}{rest}"), lifetime))
        };
        let nodes = [node("/a".to_owned(), Lifetime::Persistent)]
            .into_iter()
            .chain((0..700).flat_map(chain))
            .collect();
        let asked = PutBackAsked { root: "/a".to_owned(), parent_counter: 0, nodes, apply: true };
        for batch_bytes in [1000, 1300, 1 << 20] {
            let batches =
                plan(&DataTree::new(), &asked, Existing::Keep, batch_bytes).expect("a plan").batches;
            assert!(
                batches.len() > 1 && batches[1..].iter().all(|(_, counts)| counts.created % 3 == 0),
                "{batch_bytes}"
            );
        }
    }
}
