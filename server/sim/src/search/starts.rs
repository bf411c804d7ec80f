//! The states with which stories begin, and the foreign directories. Real members make them all, by the same steps.

use super::directory::Directory;
use super::hosts::{HOSTS_MAX, HostSet};
use super::list::{Line, List};
use super::oracle::Ledger;
use super::site::{ForeignDirectories, Site, Stored};
use super::step::{Foreign, Source, Step};
use crate::clock::{MS, Nanos};

const HOME: &str = "production";

/// The foreign histories are younger than that of the ensemble, as staging usually is.
const FOREIGN_BEGIN: Nanos = 600_000 * MS;

/// A state with which stories begin.
pub(super) struct Start {
    pub name: &'static str,
    pub stored: Stored,
    pub running: HostSet,
}

/// Plays one site after the other, so that no two have the same writes, times or random numbers.
struct Maker {
    last: Stored,
}

impl Maker {
    fn make(&mut self, domain: &'static str, lists: &[List], steps: &[Step]) -> Stored {
        let empty = Stored::new(domain, lists, self.last.ledger.for_other_hosts(), self.last.time);
        let no_foreign = ForeignDirectories::new();
        let mut site = Site::new(&empty, &no_foreign, false);
        for step in steps {
            site.play(*step).unwrap_or_else(|violation| panic!("{step} of a start: {violation}"));
        }
        self.last = site.into_stored();
        self.last.clone()
    }

    fn foreign(&mut self, kind: Foreign, host: i64) -> Directory {
        let (alone, three) = (HostSet::of(host), HostSet::up_to(3));
        let (run, restart, write) = (Step::Run(alone), Step::Restart(host), Step::Write);
        let single = List::of_voters(alone);

        let (domain, list, steps): (_, _, &[Step]) = match kind {
            Foreign::OtherEnsemble | Foreign::OtherJavaEnsemble => {
                let run = Step::Run(three);
                let stop = Step::Run(HostSet::NONE);
                ("staging", List::of_voters(three), &[run, write, stop, run, stop, run, stop, run, write])
            }
            Foreign::Standalone => (HOME, List::STANDALONE, &[run, write]),
            Foreign::CheckedStandalone => {
                (HOME, List::STANDALONE, &[[run].as_slice(), &[Step::Check; 6]].concat())
            }
            Foreign::SingleVoter => (HOME, single, &[run, restart, restart, restart, write]),
            Foreign::UnusedSingleVoter => (HOME, single, &[run, restart]),
        };

        let stored = self.make(domain, &[list; HOSTS_MAX], steps);
        let mut directory =
            stored.hosts[if domain == HOME { host as usize - 1 } else { 0 }].directory.clone();
        if kind == Foreign::OtherJavaEnsemble {
            directory.keep_files_of_java();
        }
        directory.read();
        directory.served_with = directory.served_with.filter(|_| domain == HOME);
        directory
    }
}

pub(super) fn make_all() -> (Vec<Start>, ForeignDirectories) {
    let mut maker = Maker { last: Stored::new(HOME, &[], Ledger::default(), FOREIGN_BEGIN) };
    let mut foreign = ForeignDirectories::new();
    for kind in Foreign::ALL {
        for host in HostSet::up_to(HOSTS_MAX as i64).iter() {
            // The members of another ensemble have the same data.
            let is_ensemble = matches!(kind, Foreign::OtherEnsemble | Foreign::OtherJavaEnsemble);
            let shared = foreign.get(&(kind, 1)).filter(|_| is_ensemble).cloned();
            foreign.insert((kind, host), shared.unwrap_or_else(|| maker.foreign(kind, host)));
        }
    }

    let after_foreign = Stored::new(HOME, &[], maker.last.ledger.for_other_hosts(), 0);
    let start = |name, lists: &[List], steps: &[Step], running, is_busy| {
        let stored = Maker { last: after_foreign.clone() }.make(HOME, lists, steps);
        Start { name, stored: stored.with_busy_clients(is_busy), running }
    };

    let [none, one, two, three, four, five] = [0, 1, 2, 3, 4, 5].map(HostSet::up_to);
    let (voters, write) = (List::of_voters(three), Step::Write);
    let used = |hosts| [Step::Run(hosts), write, write];

    let observed = voters.with(4, Line::Observer);
    let with_spare = [observed, observed, observed, observed, observed.with(5, Line::Observer)];
    let two_sites = observed.with(5, Line::Observer);
    let grown = [Step::Run(one), write, write, Step::Run(none), Step::List { host: 1, list: voters }];
    let emptied = Step::Give { host: 2, source: Source::Nothing, is_copy: false };
    let trusted = [Step::Run(three), write, Step::Run(none), emptied, Step::Run(two), Step::Obey(2), write];
    let relisted = |before, after: HostSet| {
        let lists = after.iter().map(|host| Step::List { host, list: List::of_voters(after) });
        used(before).into_iter().chain([Step::Run(none)]).chain(lists).collect::<Vec<Step>>()
    };

    let starts = vec![
        start("three", &[voters; 3], &used(three), three, true),
        start("three-stopped", &[voters; 3], &used(three), none, true),
        start("three-quiet", &[voters; 3], &used(three), three, false),
        start("three-tested", &[voters; 3], &[Step::Run(three), Step::Check, Step::Check], none, false),
        start("three-trusted", &[voters; 3], &trusted, none, true),
        start("standalone-grows", &[List::STANDALONE, voters, voters], &grown, none, true),
        start("observer-and-spare", &with_spare, &used(four), four, true),
        start("two-observers", &[two_sites; 5], &used(five), five - two, true),
        start("five", &[List::of_voters(five); 5], &used(five), five, true),
        start("five-shrunk", &[List::of_voters(five); 5], &relisted(five, three), none, true),
        start("host-replaced", &[voters; 4], &relisted(three, two | HostSet::of(4)), none, true),
    ];
    (starts, foreign)
}
