//! Searches all short stories of an administrator for one that loses a write, splits the ensemble, or makes it wait in vain.
//!
//! A *story* is a start (`starts.rs`) and some steps (`step.rs`), which the simulator's members play. After each step they settle,
//! and `oracle.rs` judges them. So the search varies what people do, and the seeds of [`crate::sweep`] vary the timing.
//!
//! The *depth* of a story is the sum of the costs of its steps. The search plays all stories of one depth before the next, so a
//! counterexample is a shortest one. It continues only the first story that reaches a state. A running member cannot be cloned, so
//! each story is played from its start.

mod directory;
mod hosts;
mod list;
mod oracle;
mod site;
mod starts;
mod step;

use std::collections::BTreeSet;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use self::site::{ForeignDirectories, Site};
use self::starts::Start;
use self::step::{Choices, Step};
use crate::oracle::Violation;
use crate::run::panic_text;

/// The starts, and the directories of other servers.
pub struct Stories {
    starts: Vec<Start>,
    foreign: ForeignDirectories,
}

/// How far to search from one start.
#[derive(Clone, Copy, Debug)]
pub struct Limits<'a> {
    pub depth: usize,
    pub time: Duration,
    pub threads: usize,
    /// A wrong behaviour to switch on.
    pub mutant: Option<&'a str>,
}

/// The result of the search from one start.
#[derive(Debug, Default)]
pub struct Searched {
    /// All stories up to this depth were played.
    pub depth: usize,
    pub stories: usize,
    pub states: usize,
    pub counterexamples: Vec<Counterexample>,
}

#[derive(Debug)]
pub struct Counterexample {
    /// As [`Stories::play`] reads it.
    pub story: String,
    pub violation: Violation,
}

/// A story that ends in a new state.
struct Reached {
    steps: Vec<Step>,
    depth: usize,
    choices: Choices,
}

/// The key of the state in which a story ends, and what can follow it.
type Ending = Result<(u64, Choices), Violation>;

impl Default for Stories {
    fn default() -> Self {
        let (starts, foreign) = starts::make_all();
        Self { starts, foreign }
    }
}

impl Stories {
    pub fn start_names(&self) -> impl Iterator<Item = &'static str> {
        self.starts.iter().map(|start| start.name)
    }

    fn start(&self, name: &str) -> Result<&Start, Violation> {
        let start = self.starts.iter().find(|start| start.name == name);
        start.ok_or_else(|| Violation::new("Syntax", format!("no start is called {name}")))
    }

    /// Plays a story such as `three; give 2 nothing; run 1 2`, and returns its trace too.
    pub fn play(&self, story: &str) -> (Result<(), Violation>, Vec<String>) {
        let mut texts = story.split(';').map(str::trim);
        let start = match self.start(texts.next().unwrap_or_default()) {
            Ok(start) => start,
            Err(violation) => return (Err(violation), Vec::new()),
        };

        let mut site = Site::new(&start.stored, &self.foreign, true);
        let result = without_panic(|| {
            site.play(Step::Run(start.running))?;
            texts.try_for_each(|text| {
                let step = site.choices().steps().into_iter().find(|(step, _)| step.to_string() == text);
                site.play(
                    step.ok_or_else(|| Violation::new("Syntax", format!("no step here is `{text}`")))?.0,
                )
            })
        });
        (result, site.world.trace.lines().to_vec())
    }

    /// # Errors
    /// There is no such start, or it fails by itself.
    pub fn search(&self, start: &str, limits: Limits<'_>) -> Result<Searched, Violation> {
        let (start, deadline) = (self.start(start)?, Instant::now() + limits.time);
        let (key, choices) = self.ending(start, &[])?;
        let mut keys = BTreeSet::from([key]);
        let mut reached = vec![Reached { steps: Vec::new(), depth: 0, choices }];
        let mut searched = Searched::default();

        for depth in 1..=limits.depth {
            let stories = continuations(&reached, depth, depth == limits.depth);
            let endings = self.play_all(start, &stories, limits, deadline);
            let is_complete = endings.len() == stories.len();
            searched.stories += endings.len();

            for (steps, ending) in stories.into_iter().zip(endings) {
                match ending {
                    Ok((key, choices)) if keys.insert(key) => reached.push(Reached { steps, depth, choices }),
                    Ok(_) => {}
                    Err(violation) => {
                        let story =
                            steps.iter().fold(start.name.to_owned(), |text, step| format!("{text}; {step}"));
                        searched.counterexamples.push(Counterexample { story, violation });
                    }
                }
            }
            if !is_complete {
                break;
            }
            searched.depth = depth;
        }
        Ok(Searched { states: keys.len(), ..searched })
    }

    /// The endings of the first `stories`, as many as begin before `deadline`.
    fn play_all(
        &self,
        start: &Start,
        stories: &[Vec<Step>],
        limits: Limits<'_>,
        deadline: Instant,
    ) -> Vec<Ending> {
        let next = AtomicUsize::new(0);
        let work = || {
            zk_core::mutants::activate(limits.mutant);
            let mut endings = Vec::new();
            while Instant::now() < deadline {
                let index = next.fetch_add(1, Ordering::Relaxed);
                let Some(steps) = stories.get(index) else { break };
                endings.push((index, self.ending(start, steps)));
            }
            endings
        };

        let mut endings: Vec<_> = std::thread::scope(|scope| {
            let workers: Vec<_> = (0..limits.threads).map(|_| scope.spawn(work)).collect();
            workers.into_iter().flat_map(|worker| worker.join().expect("a story catches its panic")).collect()
        });
        endings.sort_by_key(|(index, _)| *index);
        endings.into_iter().map(|(_, ending)| ending).collect()
    }

    fn ending(&self, start: &Start, steps: &[Step]) -> Ending {
        without_panic(|| {
            let mut site = Site::new(&start.stored, &self.foreign, false);
            [Step::Run(start.running)].iter().chain(steps).try_for_each(|step| site.play(*step))?;
            Ok((site.key(), site.choices()))
        })
    }
}

/// The stories of `depth` that add one step to one of `reached`. If that depth `is_last`, the step must be able to show a fault.
fn continuations(reached: &[Reached], depth: usize, is_last: bool) -> Vec<Vec<Step>> {
    let mut stories = Vec::new();
    for Reached { steps, depth: so_far, choices } in reached {
        for (step, cost) in choices.steps() {
            if so_far + cost == depth && !(is_last && choices.is_silent(step)) {
                stories.push([steps.as_slice(), &[step]].concat());
            }
        }
    }
    stories
}

fn without_panic<T>(play: impl FnOnce() -> Result<T, Violation>) -> Result<T, Violation> {
    catch_unwind(AssertUnwindSafe(play))
        .unwrap_or_else(|panic| Err(Violation::new("Panic", panic_text(&*panic))))
}

impl fmt::Display for Searched {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Counterexample { story, violation } in &self.counterexamples {
            writeln!(out, "{story}\n  {violation}")?;
        }
        let Self { depth, stories, states, counterexamples } = self;
        write!(
            out,
            "depth {depth}, {stories} stories, {states} states, {} counterexamples",
            counterexamples.len()
        )
    }
}
