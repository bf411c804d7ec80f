//! Puts pages back into a real tree, with an interruption, and judges the tree after each multi.

use std::collections::BTreeMap;

use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use zk_core::tree::DataTree;
use zk_jute::txn::Txn;
use zk_member_api::insight::{PastNode, PutBack, PutBackAsked};

use super::leader::{Leader, OPEN, create};
use super::oracle::{State, Znode, above, within};
use super::{Verdict, require};
use crate::{Existing, plan};

pub(super) const SESSION: i64 = 99;

pub(super) struct Undelete<'a> {
    pub root: &'a str,
    pub parent_counter: i32,
    pub nodes: &'a [PastNode],
    /// What the oracle knows: the nodes then, each with the highest counter that it has had since.
    pub wanted: &'a BTreeMap<&'a str, Znode>,
}

pub(super) fn next_number(leader: &mut Leader, directory: &str) -> i32 {
    let request = create(&format!("{}/probe-", directory.trim_end_matches('/')), 2);
    let Txn::Create { path, .. } = leader.ask(SESSION, &request).txn else { panic!("{request:?} failed") };
    path[path.len() - 10..].parse().unwrap()
}

impl Undelete<'_> {
    /// Returns the number of nodes that came back.
    pub(super) fn judge(&self, tree: &DataTree, rng: &mut ChaCha8Rng) -> Result<u64, String> {
        let mut leader = Leader::of(tree.clone());
        leader.ask(SESSION, &OPEN);
        let before = leader.state();
        if above(self.root).is_some_and(|parent| !before.contains_key(parent)) {
            require!(
                plan(tree, &self.asked(self.nodes), Existing::Keep, 1000).is_err(),
                "a plan without the parent"
            );
            return Ok(0);
        }
        let first = self.run(&mut leader, rng.random_range(0..4), rng)?;
        let second = self.run(&mut leader, usize::MAX, rng)?;
        let after = leader.state();
        let created = (after.len() - before.len()) as u64;
        require!(first.created + second.created == created, "counts: {first:?} and {second:?} for {created}");
        let is_blocked =
            |path: &str| before.iter().any(|(other, now)| now.lifetime.is_err() && within(path, other));
        let zxid = leader.tree.last_processed();
        let third = self.run(&mut leader, usize::MAX, rng)?;
        require!(leader.tree.last_processed() == zxid, "a repetition writes: {third:?}");
        require!(third.existing + third.blocked == self.nodes.len() as u64, "counts: {third:?}");
        for (path, then) in self.wanted.iter().filter(|(path, _)| !is_blocked(path)) {
            require!(after.contains_key(*path), "{path} is not back");
            require!(next_number(&mut leader, path) >= then.counter, "a number repeats in {path}");
        }
        let number = self.root.get(self.root.len().saturating_sub(10)..).and_then(|end| end.parse().ok());
        if let Some((parent, number)) = above(self.root).zip(number)
            && after.contains_key(self.root)
            && !before.contains_key(self.root)
        {
            require!(next_number(&mut leader, parent) > number, "a number repeats beside {}", self.root);
        }
        Ok(created)
    }

    pub(super) fn asked(&self, nodes: &[PastNode]) -> PutBackAsked {
        let (root, parent_counter) = (self.root.to_owned(), self.parent_counter);
        PutBackAsked { root, parent_counter, nodes: nodes.to_vec(), apply: true }
    }

    /// Ends after so many `multis`.
    fn run(&self, leader: &mut Leader, mut multis: usize, rng: &mut ChaCha8Rng) -> Result<PutBack, String> {
        let (mut done, mut before) = (PutBack::default(), leader.state());
        for page in self.nodes.chunks(rng.random_range(1..12)) {
            let plan = plan(&leader.tree, &self.asked(page), Existing::Keep, rng.random_range(100..2000))?;
            for (requests, counts) in plan.batches {
                let [multi] = <[_; 1]>::try_from(requests)
                    .map_err(|requests| format!("{requests:?} is no single multi"))?;
                let Some(left) = multis.checked_sub(1) else { return Ok(done) };
                let failed = leader.ask(SESSION, &multi).txn.failed_multi();
                require!(failed.is_none(), "{multi:?} fails: {failed:?}");
                let after = leader.state();
                self.judge_multi(&before, &after)?;
                (multis, before) = (left, after);
                done.add(counts);
            }
            done.add(plan.untouched);
        }
        Ok(done)
    }

    fn judge_multi(&self, before: &State, after: &State) -> Verdict {
        for (path, old) in before {
            let is_kept = |now: &Znode| {
                now.counter >= old.counter && *now == Znode { counter: now.counter, ..old.clone() }
            };
            require!(after.get(path).is_some_and(is_kept), "{path} was overwritten");
        }
        for (path, new) in after.iter().filter(|(path, _)| !before.contains_key(*path)) {
            let then = self.wanted.get(path.as_str()).ok_or_else(|| format!("{path} did not exist"))?;
            let is_same = (&new.data, &new.acl, new.lifetime) == (&then.data, &then.acl, then.lifetime);
            require!(is_same, "{path} came back as {new:?}, not as {then:?}");
            require!(new.counter >= then.counter, "a number repeats in {path} until a later multi");
        }
        Ok(())
    }
}
