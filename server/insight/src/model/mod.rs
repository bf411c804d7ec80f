//! Asks about random histories, and compares each answer with an oracle. `ZK_MODEL_SEEDS` sets the number of histories.

mod examples;
mod history;
mod leader;
mod oracle;
mod replace;
mod undelete;

use std::collections::BTreeMap;

use rand::seq::{IndexedRandom as _, IteratorRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha8Rng;
use zk_jute::Zxid;
use zk_member_api::insight::{At, ChangesAsked, PastAsked, PastNode};
use zk_store::MemDisk;

use self::history::{FOLDER, History};
use self::oracle::{State, Step, Znode, above, within};
use self::undelete::Undelete;
use crate::mutants::Mutant;
use crate::{Files, JobProgress, PastSubtree};

const SEEDS: u64 = 60;
const QUESTIONS: usize = 12;
/// A clock that goes back by this much still names one point.
const SKEW_MS: i64 = 2000;

type Verdict = Result<(), String>;

macro_rules! require {
    ($holds:expr, $($why:tt)+) => {
        if !$holds {
            return Err(format!($($why)+));
        }
    };
}
use require;

fn unwatched<T>(work: impl FnOnce(&mut JobProgress<'_>) -> T) -> T {
    work(&mut JobProgress::new(&mut |_| Ok(())))
}

/// What the histories have exercised.
#[derive(Debug, Default)]
struct Seen {
    answers: u64,
    refusals: u64,
    gaps: u64,
    restored: u64,
    pruned: u64,
}

/// The files of a history as a member or a backup sees them.
struct View<'a> {
    history: &'a History,
    files: Files<'a, MemDisk>,
    /// The committed ones.
    steps: &'a [Step],
    is_member: bool,
    rng: ChaCha8Rng,
}

impl<'a> View<'a> {
    fn of(history: &'a History, seed: u64) -> Self {
        let (mut rng, all) = (ChaCha8Rng::seed_from_u64(!seed), &history.steps[..]);
        let committed = &all[..all.len() - rng.random_range(0..10)];
        let (until, steps, is_member) = match rng.random_range(0..4) {
            0 => (Zxid(i64::MAX), all, false),
            1 => (committed.last().unwrap().zxid, committed, true),
            _ => (history.leader.tree.last_processed(), all, true),
        };
        let files = Files::list(&history.disk, &[FOLDER.into()], until, is_member).unwrap();
        Self { history, files, steps, is_member, rng }
    }

    /// A node that existed at some step, or at that step.
    fn path(&mut self, step: Option<&'a Step>) -> String {
        let step = step.or_else(|| self.steps.choose(&mut self.rng)).unwrap();
        let two = [(); 2].map(|()| step.state.keys().choose(&mut self.rng).unwrap());
        two.into_iter().min_by_key(|path| path.len()).unwrap().clone()
    }

    fn judge_changes(&mut self, seen: &mut Seen) -> Verdict {
        let (path, recursive, limit) = (self.path(None), self.rng.random(), self.rng.random_range(1..40));
        let asked = ChangesAsked { path, recursive, limit, bytes: u64::MAX };
        let found = unwatched(|progress| self.files.changes(&asked, progress)).unwrap();
        let all = self.steps.iter().filter(|step| step.is_kept).flat_map(|step| &step.changes);
        let concerns = |path: &str| path == asked.path || recursive && within(path, &asked.path);
        let mut wanted: Vec<_> = all.filter(|change| concerns(&change.path)).cloned().collect();
        let left_out = wanted.drain(..wanted.len().saturating_sub(limit)).count() as u64;
        require!(
            (&found.changes, found.left_out) == (&wanted, left_out),
            "wrong changes for {asked:?}: {found:?}"
        );
        let has_gap =
            self.steps.chunk_by(|a, b| a.is_kept == b.is_kept).filter(|run| run[0].is_kept).count() > 1;
        require!(found.gaps.is_empty() != has_gap, "wrong gaps: {:?}", found.gaps);
        seen.gaps += u64::from(has_gap);
        Ok(())
    }

    fn judge_past(&mut self, seen: &mut Seen) -> Verdict {
        let step = self.steps.choose(&mut self.rng).unwrap();
        let at = match self.rng.random_range(0..10) {
            0..4 => At::Zxid(zk_member_api::Zxid(step.zxid.0 - self.rng.random_range(0..2))),
            4 => At::Time(self.history.leader.now.wall_ms + 1),
            _ => At::Time(step.time_ms + self.rng.random_range(-1..2)),
        };
        let existed = self.rng.random_bool(0.8).then_some(step);
        let asked = PastAsked { path: self.path(existed), at, deep: self.rng.random_bool(0.7) };
        let past_subtree = match unwatched(|progress| self.files.recall(&asked, usize::MAX, progress)) {
            Ok(past_subtree) => past_subtree,
            Err(why) => {
                require!(!self.must_answer(at), "a needless refusal of {asked:?}: {why:?}");
                seen.refusals += 1;
                return Ok(());
            }
        };
        seen.answers += 1;
        let zxid = past_subtree.past().zxid;
        let (done, later) = self.steps.split_at(self.steps.partition_point(|step| step.zxid.0 <= zxid.0));
        match at {
            At::Zxid(wanted) => require!(zxid == wanted, "a wrong point for {asked:?}: {zxid}"),
            At::Time(ms) => {
                let fits = done.last().is_some_and(|step| step.time_ms <= ms)
                    && later.first().map_or(self.is_member, |step| step.time_ms > ms);
                require!(fits, "a wrong point for {asked:?}: {zxid}");
                let comes_again = later.iter().any(|step| step.is_kept && step.time_ms < ms - SKEW_MS);
                require!(!comes_again, "one of two points for {asked:?}: {zxid}");
            }
        }
        let state = done.last().map_or(&self.history.origin, |step| &step.state);
        judge_node(&past_subtree, &asked, state)?;
        if asked.deep && state.contains_key(&asked.path) {
            self.judge_subtree(&past_subtree, &asked.path, state, later, seen)?;
        }
        Ok(())
    }

    fn must_answer(&self, at: At) -> bool {
        let zxid = match at {
            At::Zxid(zxid) => Some(zxid.0),
            At::Time(_) if self.history.clock_went_back => None,
            At::Time(ms) if !self.is_member && self.steps.iter().all(|step| step.time_ms <= ms) => None,
            At::Time(ms) => self
                .steps
                .iter()
                .rfind(|step| step.time_ms <= ms)
                .filter(|step| step.is_kept)
                .map(|step| step.zxid.0),
        };
        !self.history.is_damaged && zxid.is_some_and(|zxid| zxid >= self.history.files("snapshot")[0].0.0)
    }

    fn judge_subtree(
        &mut self,
        past_subtree: &PastSubtree,
        root: &str,
        state: &State,
        later: &[Step],
        seen: &mut Seen,
    ) -> Verdict {
        let mut wanted: BTreeMap<&str, Znode> = state
            .iter()
            .filter(|(path, _)| within(path, root))
            .map(|(path, node)| (&**path, node.clone()))
            .collect();
        let ephemerals = wanted.extract_if(.., |_, node| node.lifetime.is_err()).count() as u64;
        for (path, counter) in later.iter().filter(|step| step.is_kept).flat_map(|step| &step.counters) {
            wanted.get_mut(&**path).into_iter().for_each(|node| node.counter = node.counter.max(*counter));
        }
        let page = past_subtree.page(None);
        let is_right = |node: &PastNode| {
            let found = (node.data.clone().map(|data| data.0), &node.acl, Ok(node.lifetime), node.counter);
            wanted
                .get(&*node.path)
                .is_some_and(|then| found == (then.data.clone(), &then.acl, then.lifetime, then.counter))
        };
        let is_whole = (page.nodes.len(), page.ephemerals) == (wanted.len(), ephemerals);
        require!(
            is_whole && page.nodes.iter().all(is_right),
            "a wrong page of {root}: {page:?}, not {wanted:?}"
        );
        if let Some(last) = (0..page.nodes.len()).choose(&mut self.rng) {
            let rest = past_subtree.page(Some(&page.nodes[last].path)).nodes;
            let goes_on =
                rest.iter().map(|node| &node.path).eq(page.nodes[last + 1..].iter().map(|node| &node.path));
            require!(goes_on, "a wrong page after {}: {rest:?}", page.nodes[last].path);
        }
        let parent_counter = past_subtree.past().parent_counter;
        let undelete = Undelete { root, parent_counter, nodes: &page.nodes, wanted: &wanted };
        seen.restored += undelete.judge(&self.history.leader.tree, &mut self.rng)?;
        seen.pruned += undelete.judge_replacement(&self.history.leader.tree, &mut self.rng)?;
        Ok(())
    }
}

fn judge_node(past_subtree: &PastSubtree, asked: &PastAsked, state: &State) -> Verdict {
    let found = past_subtree.past().node;
    require!(!format!("{found:?}").contains("c2VjcmV0"), "the hash of a password in {found:?}");
    let found = found.map(|node| {
        let stat =
            (node.version, node.created.zxid.0, node.modified.zxid.0, node.session.map(|session| session.0));
        (node.data.map(|data| data.0), node.acl.len(), node.children as usize, stat)
    });
    // The root has the node of the server too.
    let children =
        state.keys().filter(|path| above(path) == Some(&asked.path)).count() + usize::from(asked.path == "/");
    let wanted = state.get(&asked.path).map(|node| {
        (
            node.data.clone(),
            node.acl.len(),
            children,
            (node.version, node.created, node.modified, node.lifetime.err()),
        )
    });
    require!(found == wanted, "a wrong node for {asked:?}: {found:?}, not {wanted:?}");
    Ok(())
}

fn run(seeds: u64) -> Result<Seen, String> {
    let mut seen = Seen::default();
    for seed in 0..seeds {
        let history = History::random(seed);
        let mut view = View::of(&history, seed);
        let verdict = (0..QUESTIONS / 4).try_for_each(|_| view.judge_changes(&mut seen));
        let verdict = verdict.and_then(|()| (0..QUESTIONS).try_for_each(|_| view.judge_past(&mut seen)));
        verdict.map_err(|why| format!("seed {seed}: {why}"))?;
    }
    Ok(seen)
}

#[test]
fn the_past_is_right_or_refused_and_undelete_changes_only_what_it_is_asked_to() {
    let seeds = std::env::var("ZK_MODEL_SEEDS").map_or(SEEDS, |seeds| seeds.parse().unwrap());
    let seen = run(seeds).unwrap();
    println!("{seen:?}");
    assert!(
        seen.answers > 5 * seeds
            && seen.refusals > seeds
            && seen.restored > seeds
            && seen.pruned > seeds
            && seen.gaps > 0,
        "{seen:?}"
    );
}

#[test]
fn the_oracle_catches_each_mutant() {
    for (mutant, symptom) in [
        (Mutant::FailedMultiCounts, "wrong"),
        (Mutant::ClockIsTrusted, "one of two points"),
        (Mutant::GapIsIgnored, "a wrong point"),
        (Mutant::CounterIsLost, "a number repeats"),
        (Mutant::CounterComesLate, "until a later multi"),
        (Mutant::PruneIgnoresPageEnd, "existed then"),
        (Mutant::PruneDeletesEphemerals, "belongs to a session"),
        (Mutant::AclIsNotPutBack, "is not as it was"),
    ] {
        zk_mutants::activate(Some(mutant.name()));
        let why = run(SEEDS).expect_err(&format!("{mutant:?} was not caught"));
        assert!(why.contains(symptom), "{mutant:?}: {why}");
    }
}
