//! What must hold after each step of a story. The oracle sees trees, the bytes of files and the status, and no state of the core.
//!
//! | name | demands |
//! |---|---|
//! | `NoLostWrite` | A member that serves has each acknowledged write that a disk still has, unless a person has given it up, or the fault is [unobservable](UnobservableFault). |
//! | `DataIsRetained` | No server removes the last trace of an acknowledged write from its disk, not even of a foreign one. |
//! | `DataBeatsNoData` | No leader serves an empty tree while a voter that it can reach has data. |
//! | `OneHistory` | Members of one ensemble that can reach each other do not go on serving two histories. |
//! | `ServesIfSafe` | No member waits if service is provably safe. |
//! | `WaitNamesCommand` | If enough voters run and none serves, a status names a command. |
//! | `CommandEndsWait` | After that command, the member gives other advice or none. `site.rs` checks this, because it compares two states. |

use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};

use super::directory::{Directory, Fate, Writes, each};
use super::hosts::HostSet;
use super::list::List;
use crate::admin::UnobservableFault;
use crate::oracle::Violation;

/// One host after a step.
pub(super) struct HostView {
    pub list: List,
    pub is_running: bool,
    pub is_cut_off: bool,
    /// The hosts that have run at some time since it has started.
    pub company: HostSet,
    /// The writes in its tree.
    pub served: Writes,
    pub names_command: bool,
    pub directory: Directory,
    /// [`Directory::history`] and [`Directory::anywhere`] before the members have acted on the step.
    pub before: (Writes, Writes),
}

/// A leader, the members that serve under it, and its list.
#[derive(Clone, Copy)]
pub(super) struct Group {
    pub leader: i64,
    pub members: HostSet,
    pub list: List,
}

struct Views<'a>(&'a [HostView]);

impl Views<'_> {
    fn of(&self, host: i64) -> &HostView {
        &self.0[host as usize - 1]
    }

    fn hosts(&self, is_wanted: impl Fn(&HostView) -> bool) -> HostSet {
        (1..).zip(self.0).filter(|(_, view)| is_wanted(view)).map(|(host, _)| host).collect()
    }

    /// The running servers with which `host` can talk. A standalone server has no port for that.
    fn reachable_from(&self, host: i64) -> HostSet {
        let is_connected =
            |view: &HostView| view.is_running && !view.is_cut_off && view.list != List::STANDALONE;
        let others = if is_connected(self.of(host)) { self.hosts(is_connected) } else { HostSet::NONE };
        others | HostSet::of(host)
    }

    /// True if the writes of each of `hosts` are among those of each one that has more.
    fn have_one_history(&self, hosts: HostSet, among: Writes) -> bool {
        let writes = |host| self.of(host).directory.history & among;
        hosts.iter().all(|a| hosts.iter().all(|b| writes(a) & !writes(b) == 0 || writes(b) & !writes(a) == 0))
    }
}

/// The acknowledged writes, and what a person has decided about them.
#[derive(Clone, Debug, Default)]
pub(super) struct Ledger {
    next: u32,
    acknowledged: Writes,
    /// The writes of the ensemble on these hosts. All others are *foreign*.
    own: Writes,
    /// Those of them that each member must serve.
    owed: Writes,
    /// A person has run a command on these hosts, which have not served since.
    consenting: HostSet,
    /// Members have gone on by a person's command or list, so others may have been left behind.
    has_decision: bool,
    /// The ensemble has split by an unobservable fault. Whichever side wins, acknowledged writes go.
    is_split: bool,
}

impl Ledger {
    /// The ledger of other hosts, for which all writes so far are foreign.
    pub(super) fn for_other_hosts(&self) -> Self {
        Self { next: self.next, acknowledged: self.acknowledged, ..Self::default() }
    }

    pub(super) const fn all(&self) -> Writes {
        self.acknowledged
    }

    pub(super) const fn next_write(&mut self) -> u32 {
        self.next += 1;
        self.next - 1
    }

    /// A leader that had the writes `served` has acknowledged another. `is_copy`: it serves the files of a member standalone.
    pub(super) const fn acknowledged(&mut self, write: u32, served: Writes, is_copy: bool) {
        self.acknowledged |= 1 << write;
        if self.owed == 0 {
            self.own = served;
        } else if served & self.own == 0 || is_copy {
            return;
        }
        self.own |= 1 << write;
        self.owed |= 1 << write;
    }

    pub(super) fn record_consent(&mut self, host: i64) {
        self.consenting = self.consenting | HostSet::of(host);
    }

    pub(super) fn forget_consent(&mut self, host: i64) {
        self.consenting = self.consenting - HostSet::of(host);
    }

    /// Hashes the ledger with the writes of each host. Writes that are on the same hosts count as one.
    pub(super) fn hash_with(
        &self,
        histories: impl Iterator<Item = Writes> + Clone,
        hasher: &mut impl Hasher,
    ) {
        let kind = |write: u32| {
            let has = |writes: Writes| writes >> write & 1 == 1;
            let holders: HostSet =
                (1..).zip(histories.clone()).filter(|(_, it)| has(*it)).map(|(id, _)| id).collect();
            // Foreign writes are not alike: they come from different kinds of servers.
            (holders, has(self.owed), (!has(self.own)).then_some(write))
        };
        let kinds: BTreeSet<_> =
            each(self.acknowledged).map(kind).filter(|(holders, ..)| !holders.is_empty()).collect();
        (kinds, self.consenting, self.has_decision, self.is_split).hash(hasher);
    }

    /// Judges the state after a step, and writes off what a person has given up.
    pub(super) fn judge(&mut self, views: &[HostView], groups: &[Group]) -> Result<(), Violation> {
        let hosts = Views(views);
        for (host, view) in (1..).zip(views) {
            let removed = view.before.1 & self.acknowledged & !view.directory.anywhere;
            require(removed == 0, "DataIsRetained", || format!("{host} has removed {}", named(removed)))?;
        }

        for group in groups {
            self.judge_empty_tree(&hosts, *group)?;
            self.judge_writes(&hosts, *group)?;
            self.judge_rivals(&hosts, *group, groups)?;
        }
        self.judge_service(views, groups)?;

        self.consenting = groups.iter().fold(self.consenting, |rest, group| rest - group.members);
        Ok(())
    }

    fn has_consent(&self, group: Group) -> bool {
        !(self.consenting & group.members).is_empty()
    }

    fn judge_empty_tree(&self, hosts: &Views<'_>, group: Group) -> Result<(), Violation> {
        let voters = group.list.voters() & hosts.reachable_from(group.leader);
        let with_data = voters
            .filter(|voter| hosts.of(voter).before.0 != 0 && hosts.of(voter).list.voters().has(group.leader));
        let is_empty = hosts.of(group.leader).served == 0;
        require(!is_empty || with_data.is_empty() || self.has_consent(group), "DataBeatsNoData", || {
            format!("{} leads without a znode, and {with_data} had some", group.leader)
        })
    }

    fn judge_writes(&mut self, hosts: &Views<'_>, group: Group) -> Result<(), Violation> {
        let served = group.members.iter().fold(Writes::MAX, |all, member| all & hosts.of(member).served);
        let is_foreign = served & self.own == 0;
        let bringers = Group {
            members: group.members.filter(|member| hosts.of(member).before.0 & served != 0),
            ..group
        };

        for write in each(self.owed & !served) {
            let holders = hosts.hosts(|view| view.directory.anywhere >> write & 1 == 1);
            let reachable = holders & hosts.reachable_from(group.leader);
            let listed = holders & group.list.voters();

            // A host that has lost both its disk and its list begins an ensemble of its own, and so does a standalone copy.
            let is_apart = is_foreign || group.list == List::STANDALONE;
            let is_unlisted = !holders.is_empty() && (holders & group.list.members()).is_empty();
            if is_apart && is_unlisted && !self.has_consent(group) {
                continue;
            }

            // A list gives up the writes of the hosts that it leaves out, unless those run and ask its voters for their votes.
            let callers =
                reachable.filter(|holder| !(hosts.of(holder).list.voters() & group.list.voters()).is_empty());
            let is_left_out = listed.is_empty() && callers.is_empty();

            if holders.is_empty() || is_left_out || self.has_consent(group) {
                self.has_decision |= !holders.is_empty();
            } else if is_foreign && served != 0 && has_served_together(hosts, bringers) {
                self.owed = 0;
            } else if self.is_split || self.unobservable(hosts, group, write, reachable).is_some() {
                self.is_split = true;
            } else {
                let text =
                    format!("{} serve without {}, which {holders} has", group.members, named(1 << write));
                return Err(Violation::new("NoLostWrite", text));
            }
            self.owed &= !(1 << write);
        }

        // A list whose voters miss a former quorum leaves that behind, even if no write is lost yet.
        let mut former_lists =
            group.members.iter().filter_map(|member| hosts.of(member).directory.served_with);
        self.has_decision |= self.has_consent(group)
            || former_lists
                .any(|former| former != List::STANDALONE && !former.meets_every_quorum(group.members));
        Ok(())
    }

    /// Why the members of `group` could not know of `write`, although the hosts `reachable` have it.
    fn unobservable(
        &self,
        hosts: &Views<'_>,
        group: Group,
        write: u32,
        reachable: HostSet,
    ) -> Option<UnobservableFault> {
        let witnesses = reachable.filter(|holder| {
            group.list.members().has(holder) || !(hosts.of(holder).list.voters() & group.members).is_empty()
        });
        let has_waited_for_it =
            group.members.iter().any(|member| hosts.of(member).directory.awaited >> write & 1 == 1);
        let with_java_files = group.members.filter(|member| hosts.of(member).directory.is_of_java);
        if !witnesses.is_empty() || (has_waited_for_it && with_java_files != group.members) {
            return None;
        }
        if !with_java_files.is_empty() {
            return Some(UnobservableFault::JavaFilesReturn);
        }

        let has_own_writes = |member: i64| hosts.of(member).before.0 & self.own != 0;
        let is_swapped =
            |member: i64| hosts.of(member).directory.fate == Fate::Swapped && has_own_writes(member);
        if group.members.iter().any(is_swapped) {
            return Some(UnobservableFault::VolumeGoesBack);
        }

        (self.has_decision && has_served_together(hosts, group))
            .then_some(UnobservableFault::QuorumMissedDecision)
    }

    fn judge_rivals(&self, hosts: &Views<'_>, group: Group, groups: &[Group]) -> Result<(), Violation> {
        let reachable = hosts.reachable_from(group.leader);
        let rival = groups.iter().find(|other| {
            let is_called = !(group.list.voters() & other.members & reachable).is_empty();
            let have_common_past = hosts.of(group.leader).served & hosts.of(other.leader).served != 0;
            other.leader != group.leader && is_called && have_common_past
        });
        let Some(rival) = rival else { return Ok(()) };
        Err(Violation::new("OneHistory", format!("both {} and {} lead", group.leader, rival.leader)))
    }

    pub(super) fn judge_service(&self, views: &[HostView], groups: &[Group]) -> Result<(), Violation> {
        let hosts = Views(views);
        let serving = groups.iter().fold(HostSet::NONE, |all, group| all | group.members);

        for host in (hosts.hosts(|view| view.is_running) - serving).iter() {
            let (list, reachable) = (hosts.of(host).list, hosts.reachable_from(host));
            // A rollout of a list is over only when the members agree on it.
            let is_agreed = reachable.iter().all(|other| hosts.of(other).list == list);
            if !is_agreed || !list.is_quorum(reachable) {
                continue;
            }

            let is_safe = !(serving & reachable).is_empty() || self.is_provably_safe(&hosts, list, reachable);
            require(!is_safe, "ServesIfSafe", || format!("{host} does not serve"))?;
            let has_way_out = reachable.iter().any(|other| hosts.of(other).names_command);
            require(has_way_out, "WaitNamesCommand", || format!("{host} does not serve"))?;
        }
        Ok(())
    }

    /// True if the hosts `running`, which all have `list`, can prove from their disks that one of them has each write.
    fn is_provably_safe(&self, hosts: &Views<'_>, list: List, running: HostSet) -> bool {
        let writes_of = |host: i64| hosts.of(host).directory.history;
        let writes = running.iter().fold(0, |all, host| all | writes_of(host));
        let has_candidate =
            |writes: Writes| (running & list.voters()).iter().any(|it| writes & !writes_of(it) == 0);
        if self.has_decision || !has_candidate(self.owed | writes & self.own) {
            return false;
        }

        // A list can give up the writes of hosts that are gone. But one that has run meanwhile may have acknowledged more since.
        let may_have_gone_on = |host: i64| {
            let HostView { company, directory, .. } = hosts.of(host);
            let is_left_out =
                |former: List| !former.meets_every_quorum(list.voters()) && former != List::STANDALONE;
            directory.served_with.is_some_and(is_left_out) && !list.voters().has_all(*company)
        };
        if running.iter().any(may_have_gone_on) {
            return false;
        }

        // All members run, and they have no data but the ensemble's.
        if running.has_all(list.members()) && writes & !self.own == 0 {
            return hosts.have_one_history(running, self.own);
        }

        // Intact voters meet each quorum of the list with which they have served, and the absent voters were on that list.
        let is_intact =
            |host: i64| hosts.of(host).directory.fate == Fate::Untouched && writes_of(host) & self.own != 0;
        let intact = (running & list.voters()).filter(is_intact);
        let Some(former) = intact.iter().next().and_then(|host| hosts.of(host).directory.served_with) else {
            return false;
        };
        let have_each_write = intact.iter().all(|host| hosts.of(host).directory.served_with == Some(former))
            && former.meets_every_quorum(intact)
            && former.voters().has_all(list.voters() - running);

        // Beside foreign data, the intact voters must be a quorum by themselves.
        let outvote_foreign_data = writes & !self.own == 0 || (former == list && list.is_quorum(intact));
        have_each_write && outvote_foreign_data && hosts.have_one_history(running, self.own)
    }
}

/// The writes that `host` lacks, and that members have which it asks for their votes.
pub(super) fn writes_known_to(views: &[HostView], host: i64) -> Writes {
    let hosts = Views(views);
    let asked = hosts.reachable_from(host) & hosts.of(host).list.voters();
    asked.iter().fold(0, |all, other| all | hosts.of(other).directory.history)
        & !hosts.of(host).directory.history
}

/// True if a quorum of `group` has last served together, on these hosts and with these disks.
fn has_served_together(hosts: &Views<'_>, group: Group) -> bool {
    let former_list = |member: i64| {
        let directory = &hosts.of(member).directory;
        directory.served_with.filter(|_| directory.fate != Fate::Copied)
    };
    group.members.iter().filter_map(former_list).any(|former| {
        let together = (group.members & former.voters()).filter(|member| former_list(member) == Some(former));
        former.is_quorum(together) && group.list.is_quorum(together)
    })
}

fn named(writes: Writes) -> String {
    each(writes).map(super::directory::path_of).collect::<Vec<_>>().join(", ")
}

fn require(holds: bool, oracle: &'static str, text: impl FnOnce() -> String) -> Result<(), Violation> {
    if holds { Ok(()) } else { Err(Violation::new(oracle, text())) }
}
