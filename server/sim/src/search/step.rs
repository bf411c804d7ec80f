//! The steps of which stories consist, and what each costs.

use std::fmt;

use super::hosts::HostSet;
use super::list::List;

/// A directory that another server has left.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Foreign {
    /// Of another ensemble on other hosts, which has had more elections and writes.
    OtherEnsemble,
    /// The same, with only the files that a Java server writes.
    OtherJavaEnsemble,
    /// Of a standalone server with a znode.
    Standalone,
    /// Of a standalone server that has seen only health checks.
    CheckedStandalone,
    /// Of the only voter of a list, with a znode.
    SingleVoter,
    /// Of such a voter, to which no client has connected.
    UnusedSingleVoter,
}

impl Foreign {
    pub(super) const ALL: [Self; 6] = [
        Self::OtherEnsemble,
        Self::OtherJavaEnsemble,
        Self::Standalone,
        Self::CheckedStandalone,
        Self::SingleVoter,
        Self::UnusedSingleVoter,
    ];
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Source {
    Nothing,
    Foreign(Foreign),
    /// What `host` has had in this story. Its directories are numbered from 0, by each change of their writes.
    Past {
        host: i64,
        version: usize,
    },
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Step {
    /// These hosts run afterwards. The others stop in good order, before any starts.
    Run(HostSet),
    Restart(i64),
    Kill(i64),
    /// Cuts a host off from all others.
    Cut(i64),
    /// Ends the cuts.
    Heal,
    /// Clients write through the members that serve.
    Write,
    /// Clients open a session, and write nothing.
    Check,
    /// Replaces the data directory. A running server restarts for that. Without `is_copy`, the files keep their identities, as on
    /// a disk that moves or goes back to a volume snapshot.
    Give {
        host: i64,
        source: Source,
        is_copy: bool,
    },
    /// Writes the list of members. A running server restarts for that.
    List {
        host: i64,
        list: List,
    },
    /// Runs the command that the status of this host names.
    Obey(i64),
}

/// What decides which steps can follow a story.
#[derive(Clone, Debug)]
pub(super) struct Choices {
    pub hosts: HostSet,
    pub running: HostSet,
    pub cut: HostSet,
    /// The hosts whose status names a command.
    pub advised: HostSet,
    /// A member serves, and clients do not write after each step anyway.
    pub takes_writes: bool,
    /// For each host, its list and the number of directories that it has had.
    pub lists: Vec<List>,
    pub versions: Vec<usize>,
    /// The lists that a host has had.
    pub known_lists: Vec<List>,
}

/// A new directory or a new list has many more forms than an ordinary step, which costs 1.
const DISTURBANCE: usize = 2;

impl Choices {
    /// Each step that can follow, with its cost.
    pub(super) fn steps(&self) -> Vec<(Step, usize)> {
        let mut ordinary: Vec<Step> =
            self.hosts.subsets().filter(|hosts| *hosts != self.running).map(Step::Run).collect();
        ordinary.extend(self.running.iter().flat_map(|host| [Step::Restart(host), Step::Kill(host)]));
        ordinary.extend((self.running - self.cut).iter().map(Step::Cut));
        ordinary.extend((!self.cut.is_empty()).then_some(Step::Heal));
        ordinary.extend(self.takes_writes.then_some([Step::Write, Step::Check]).into_iter().flatten());
        ordinary.extend(self.advised.iter().map(Step::Obey));

        let mut steps: Vec<(Step, usize)> = ordinary.into_iter().map(|step| (step, 1)).collect();
        let all_lists = List::all(self.hosts);
        for host in self.hosts.iter() {
            steps.extend(self.directories_for(host).map(|step| (step, DISTURBANCE)));
            steps.extend(all_lists.iter().filter_map(|list| self.list_for(host, *list)));
        }
        steps
    }

    fn directories_for(&self, host: i64) -> impl Iterator<Item = Step> {
        let past = (1..)
            .zip(&self.versions)
            .flat_map(|(host, versions)| (0..*versions).map(move |version| Source::Past { host, version }));
        let with_files = Foreign::ALL.into_iter().map(Source::Foreign).chain(past);

        let give = move |source, is_copy| Step::Give { host, source, is_copy };
        with_files
            .flat_map(move |source| [give(source, false), give(source, true)])
            .chain([give(Source::Nothing, false)])
    }

    fn list_for(&self, host: i64, list: List) -> Option<(Step, usize)> {
        let present = self.lists[host as usize - 1];
        let starts = list == List::STANDALONE || list.members().has(host);
        if list == present || !starts {
            return None;
        }

        // A rollout gives the same list to one host after the other.
        let cost =
            if self.known_lists.contains(&list) { 1 } else { DISTURBANCE * (1 + list.new_roles(present)) };
        Some((Step::List { host, list }, cost))
    }

    /// True if `step` changes only the files of a stopped host, so that only a later step can show a fault.
    pub(super) const fn is_silent(&self, step: Step) -> bool {
        matches!(step, Step::Give { host, .. } | Step::List { host, .. } if !self.running.has(host))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Run(hosts) => write!(out, "run {hosts}"),
            Self::Restart(host) => write!(out, "restart {host}"),
            Self::Kill(host) => write!(out, "kill {host}"),
            Self::Cut(host) => write!(out, "cut {host} off"),
            Self::Heal => write!(out, "heal"),
            Self::Write => write!(out, "write"),
            Self::Check => write!(out, "check"),
            Self::Give { host, source, is_copy } => {
                let form = if is_copy { "a copy" } else { "the disk" };
                match source {
                    Source::Nothing => write!(out, "give {host} nothing"),
                    Source::Foreign(foreign) => write!(out, "give {host} {form} of {foreign:?}"),
                    Source::Past { host: owner, version } => {
                        write!(out, "give {host} {form} of {owner}.{version}")
                    }
                }
            }
            Self::List { host, list } => write!(out, "list at {host}: {list}"),
            Self::Obey(host) => write!(out, "obey {host}"),
        }
    }
}
