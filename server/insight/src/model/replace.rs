//! Replaces a subtree of a real tree by its pages, with an interruption, and judges the tree after each write.

use rand::RngExt as _;
use rand_chacha::ChaCha8Rng;
use zk_core::tree::DataTree;
use zk_jute::request::Request;
use zk_jute::txn::Txn;
use zk_member_api::insight::PruneAsked;

use super::leader::{Leader, OPEN};
use super::oracle::{State, above, within};
use super::undelete::{SESSION, Undelete, next_number};
use super::{Verdict, require};
use crate::{Existing, plan, prune};

impl Undelete<'_> {
    /// Returns the number of nodes that were deleted.
    pub(super) fn judge_replacement(&self, tree: &DataTree, rng: &mut ChaCha8Rng) -> Result<u64, String> {
        let mut leader = Leader::of(tree.clone());
        leader.ask(SESSION, &OPEN);
        let before = leader.state();
        if above(self.root).is_none_or(|parent| !before.contains_key(parent)) || self.nodes.is_empty() {
            return Ok(0);
        }

        self.replace(&mut leader, rng.random_range(0..4), rng)?;
        self.replace(&mut leader, usize::MAX, rng)?;
        let (after, zxid) = (leader.state(), leader.tree.last_processed());
        self.replace(&mut leader, usize::MAX, rng)?;
        require!(leader.tree.last_processed() == zxid, "a repeated replacement writes");

        let ephemerals: Vec<&String> =
            before.iter().filter(|(_, node)| node.lifetime.is_err()).map(|(path, _)| path).collect();
        for path in
            after.keys().filter(|path| within(path, self.root) && !self.wanted.contains_key(path.as_str()))
        {
            require!(ephemerals.iter().any(|held| within(held, path)), "{path} did not exist, and is left");
        }
        for (path, then) in
            self.wanted.iter().filter(|(path, _)| !ephemerals.iter().any(|held| within(path, held)))
        {
            let is_back =
                after.get(*path).is_some_and(|now| (&now.data, &now.acl) == (&then.data, &then.acl));
            require!(is_back, "{path} is not as it was");
            require!(next_number(&mut leader, path) >= then.counter, "a number repeats in {path}");
        }
        Ok(before.keys().filter(|path| !after.contains_key(*path)).count() as u64)
    }

    /// Ends after so many `writes`.
    fn replace(&self, leader: &mut Leader, mut writes: usize, rng: &mut ChaCha8Rng) -> Verdict {
        let pages: Vec<_> = self.nodes.chunks(rng.random_range(1..12)).collect();
        let mut write = |leader: &mut Leader, request: Request| {
            let Some(left) = writes.checked_sub(1) else { return Ok(()) };
            writes = left;
            let before = leader.state();
            let txn = leader.ask(SESSION, &request).txn;
            require!(
                txn.failed_multi().is_none() && !matches!(txn, Txn::Error { .. }),
                "{request:?} fails: {txn:?}"
            );
            self.judge_step(&before, &leader.state())
        };

        let mut after = None;
        for (number, page) in pages.iter().enumerate() {
            let kept: Vec<String> = page.iter().map(|node| node.path.clone()).collect();
            let until = kept.last().cloned().filter(|_| number + 1 < pages.len());
            let asked = PruneAsked {
                root: self.root.to_owned(),
                after,
                until,
                kept,
                outside_chroots: false,
                apply: true,
            };
            for deletes in prune(&leader.tree, &asked, rng.random_range(100..2000))?.multis {
                write(leader, Request::Multi(deletes))?;
            }
            after = asked.until;
        }
        for page in pages {
            let plan =
                plan(&leader.tree, &self.asked(page), Existing::Overwrite, rng.random_range(100..2000))?;
            for request in plan.batches.into_iter().flat_map(|(requests, _)| requests) {
                write(leader, request)?;
            }
        }
        Ok(())
    }

    fn judge_step(&self, before: &State, after: &State) -> Verdict {
        for (path, old) in before {
            let now = after.get(path);
            let is_unchanged = now.is_some_and(|now| (&now.data, &now.acl) == (&old.data, &old.acl));
            require!(within(path, self.root) || is_unchanged, "{path} is outside, and has changed");
            require!(old.lifetime.is_ok() || is_unchanged, "{path} belongs to a session, and has changed");
            require!(
                now.is_some() || !self.wanted.contains_key(path.as_str()),
                "{path} existed then, and was deleted"
            );
        }
        Ok(())
    }
}
