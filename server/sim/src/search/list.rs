//! A list of members, as a person writes it into `zoo.cfg`.

use std::fmt;

use zk_core::config::{Membership, QuorumVerifier};
use zk_jute::ServerId;

use super::hosts::{HOSTS_MAX, HostSet};

/// What a list says about one host.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub(super) enum Line {
    #[default]
    Absent,
    Voter,
    Observer,
    /// A voter with the weight 0.
    Weightless,
}

const LINES: [Line; 4] = [Line::Absent, Line::Voter, Line::Observer, Line::Weightless];

/// A line for each host. A list without any is that of a standalone server.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub(super) struct List([Line; HOSTS_MAX]);

impl List {
    pub(super) const STANDALONE: Self = Self([Line::Absent; HOSTS_MAX]);

    pub(super) fn of_voters(voters: HostSet) -> Self {
        voters.iter().fold(Self::STANDALONE, |list, host| list.with(host, Line::Voter))
    }

    #[must_use]
    pub(super) const fn with(mut self, host: i64, line: Line) -> Self {
        self.0[host as usize - 1] = line;
        self
    }

    /// Each list of `hosts` with which a server starts.
    pub(super) fn all(hosts: HostSet) -> Vec<Self> {
        let mut lists = vec![Self::STANDALONE];
        for host in hosts.iter() {
            lists = lists.iter().flat_map(|list| LINES.map(|line| list.with(host, line))).collect();
        }
        lists.retain(|list| *list == Self::STANDALONE || !list.voters().is_empty());
        lists
    }

    fn hosts_with(self, is_wanted: impl Fn(Line) -> bool) -> HostSet {
        (1..).zip(self.0).filter(|(_, line)| is_wanted(*line)).map(|(host, _)| host).collect()
    }

    pub(super) fn members(self) -> HostSet {
        self.hosts_with(|line| line != Line::Absent)
    }

    /// The voters that have weight.
    pub(super) fn voters(self) -> HostSet {
        self.hosts_with(|line| line == Line::Voter)
    }

    /// How many observers and weightless voters this list has that `before` lacks.
    pub(super) fn new_roles(self, before: Self) -> usize {
        let is_new = |(line, old): &(Line, Line)| line != old && *line > Line::Voter;
        self.0.into_iter().zip(before.0).filter(is_new).count()
    }

    /// `domain` tells the hosts of two ensembles apart. Returns `None` for a standalone server.
    pub(super) fn membership(self, domain: &str) -> Option<Membership> {
        let mut text = String::new();
        for (host, line) in (1..).zip(self.0).filter(|(_, line)| *line != Line::Absent) {
            let role = if line == Line::Observer { "observer" } else { "participant" };
            text += &format!("server.{host}=node{host}.{domain}:2888:3888:{role};2181\n");
        }

        // Weights count only in groups.
        let weightless = self.hosts_with(|line| line == Line::Weightless);
        if !weightless.is_empty() {
            let group = (self.voters() | weightless).to_string().replace(' ', ":");
            text += &format!("group.1={group}\n");
            text.extend(weightless.iter().map(|host| format!("weight.{host}=0\n")));
        }

        (self != Self::STANDALONE).then(|| Membership::parse(&text).expect("lines of our own"))
    }

    pub(super) fn is_quorum(self, hosts: HostSet) -> bool {
        let quorum = self.membership("any").map(|members| QuorumVerifier::new(&members));
        quorum.is_some_and(|quorum| quorum.is_quorum(hosts.iter().map(ServerId)))
    }

    pub(super) fn meets_every_quorum(self, hosts: HostSet) -> bool {
        self != Self::STANDALONE && !self.is_quorum(self.members() - hosts)
    }
}

impl fmt::Display for List {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = (1..).zip(self.0).filter_map(|(host, line)| match line {
            Line::Absent => None,
            Line::Voter => Some(format!("{host}")),
            Line::Observer => Some(format!("{host}:observer")),
            Line::Weightless => Some(format!("{host}:weight=0")),
        });
        let text = words.collect::<Vec<_>>().join(" ");
        out.write_str(if text.is_empty() { "standalone" } else { &text })
    }
}
