//! Decides which history counts, if the members have different ones.
//!
//! ZAB elects the highest zxid, which is right only within one history. Two [summaries](Summary) that are not of the same history are
//! *rivals*. [`choose`] finds the history that prevails over all its rivals. The first row that applies to two rivals decides:
//!
//! | | the rivals | prevails |
//! |---|---|---|
//! | 1 | A person has chosen one. | That one. |
//! | 2 | One has left the other by a decision, and has served on these hosts. | That one, unless a quorum has the other, and may have committed more. |
//! | 3 | Both are of standalone servers, and one contains the other. | That one. |
//! | 4 | Only one has clients' data. | That one. |
//! | 5 | Neither has. | The one that has served here, and else the longer one. |
//! | 6 | An intact quorum has one. | That one, unless the other is a sibling that a quorum of its own may have served later. |
//!
//! Otherwise both stay, and the members wait for a person. They also wait before they fill empty members with the data of another
//! `ensemble.id`.

use std::collections::BTreeSet;

use zk_jute::damage::LogPosition;
use zk_jute::history::Place;
use zk_jute::{ServerId, Zxid};

use super::history_summary::{Content, Relation, Summary};
use crate::config::QuorumVerifier;
use crate::mutants::{mutant, mutate};

/// The summaries that a member knows, and where it runs.
pub(crate) struct Summaries<'a> {
    /// Its own among them, in the order of the ids, so that all members break a tie alike.
    pub all: Vec<(ServerId, &'a Summary)>,
    pub quorum: &'a QuorumVerifier,
    pub place: &'a Place,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) enum Choice {
    /// There are no rivals.
    #[default]
    Agreed,
    /// The history of these members prevails over that of those.
    Made { winners: BTreeSet<ServerId>, losers: BTreeSet<ServerId>, highest: LogPosition },
    /// Only a person can choose between the histories of these members.
    Open(BTreeSet<ServerId>),
}

/// What the choice between histories means for one member.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) enum Standing {
    /// It has no rival.
    #[default]
    Unopposed,
    /// Its history counts, or it has none.
    Prevails,
    /// The history of these members counts, and the longest of their logs ends there.
    Superseded(BTreeSet<ServerId>, LogPosition),
    /// A person must choose between the histories of these members.
    Open(BTreeSet<ServerId>),
}

pub(crate) fn choose(summaries: &Summaries<'_>) -> Choice {
    let has_rival = |summary: &Summary| summaries.all.iter().any(|(_, other)| summary.is_rival_of(other));
    let rivals: Vec<(ServerId, &Summary)> =
        summaries.all.iter().copied().filter(|(_, it)| has_rival(it)).collect();

    if summaries.would_spread_another_ensemble() {
        return Choice::Open(summaries.members_with(|summary| summary.last_zxid() > Zxid::ZERO));
    }
    if rivals.is_empty() {
        return Choice::Agreed;
    }

    let prevails_over_all = |summary: &Summary| {
        rivals.iter().all(|(_, other)| !summary.is_rival_of(other) || summaries.prevails(summary, other))
    };
    let Some((_, winner)) = rivals.iter().find(|(_, summary)| prevails_over_all(summary)) else {
        return Choice::Open(rivals.iter().map(|(member, _)| *member).collect());
    };

    let (losers, winners): (Vec<_>, Vec<_>) =
        rivals.iter().partition(|(_, summary)| summary.is_rival_of(winner));
    Choice::Made {
        highest: winners.iter().map(|(_, summary)| summary.position).fold(winner.position, Ord::max),
        winners: winners.iter().map(|(member, _)| *member).collect(),
        losers: losers.iter().map(|(member, _)| *member).collect(),
    }
}

impl Summaries<'_> {
    fn members_with(&self, is_wanted: impl Fn(&Summary) -> bool) -> BTreeSet<ServerId> {
        self.all.iter().filter(|(_, summary)| is_wanted(summary)).map(|(member, _)| *member).collect()
    }

    fn prevails(&self, summary: &Summary, rival: &Summary) -> bool {
        // Row 1.
        if summary.choice != rival.choice {
            return summary.choice > rival.choice;
        }

        let relation = summary.relation_to(rival);
        let is_standalone = |summary: &Summary| summary.record.voter_sets.is_empty();
        match relation {
            // Row 2. The decision has given up what absent members had. But a whole quorum may have gone on after it.
            Relation::Descendant(left_at) if summary.has_served_at(self.place) => {
                return rival.last_zxid() <= left_at || !self.may_have_committed_after(left_at, rival);
            }
            Relation::Ancestor if rival.has_served_at(self.place) && !mutant!("quorum_undoes_a_decision") => {
                return false;
            }
            // Row 3. A copy of an ensemble may contain the original too, but its later writes are not the original's.
            Relation::Descendant(left_at) if is_standalone(rival) && rival.last_zxid() <= left_at => {
                return true;
            }
            _ => {}
        }

        let has_data = [summary.has_data(), rival.has_data()];
        mutate!(mutant!("empty_quorum_beats_data") => has_data = [true, true]);
        match has_data {
            // Row 4.
            [true, false] => true,
            [false, true] => false,
            // Row 5. Sessions and their locks are all that can be lost.
            [false, false] => self.rank_without_data(summary) > self.rank_without_data(rival),
            [true, true] => self.has_quorum_against(summary, rival, relation),
        }
    }

    /// True if a quorum has the history of `ancestor`, and may have committed one of its transactions after `left_at`.
    ///
    /// The last member of an ensemble that stops often has a transaction that no other has logged.
    fn may_have_committed_after(&self, left_at: Zxid, ancestor: &Summary) -> bool {
        let holders =
            self.members_with(|other| other.last_zxid() > Zxid::ZERO && !other.is_rival_of(ancestor));
        let without_later = self.members_with(|other| {
            other.is_intact
                && (other.last_zxid() <= left_at
                    || other.relation_to(ancestor) == Relation::Descendant(left_at))
        });
        self.quorum.is_quorum_of_committed(holders)
            && self.quorum.is_quorum_of_committed(&self.quorum.voters() - &without_later)
    }

    /// A history without a transaction ranks last, because no member can require its position.
    fn rank_without_data(&self, summary: &Summary) -> impl Ord {
        let newest_branch = summary.name().last().map(|branch| branch.id);
        (
            summary.last_zxid() > Zxid::ZERO,
            summary.has_served_at(self.place),
            summary.last_zxid(),
            newest_branch,
        )
    }

    /// Row 6.
    fn has_quorum_against(&self, summary: &Summary, rival: &Summary, relation: Relation) -> bool {
        let is_holder = |other: &Summary| {
            // The files of a Java server do not say where they have served. But they may have the znodes of a member that does.
            let has_rivals_past = other.birthmark != 0 && other.birthmark == rival.birthmark;
            let belongs_here = has_rivals_past
                || other.is_serving
                || other.has_served_at(self.place)
                || !rival.has_served_at(self.place);
            other.is_intact && belongs_here && other.last_zxid() > Zxid::ZERO && !other.is_rival_of(summary)
        };
        let holders = Vec::from_iter(self.members_with(is_holder));

        // Of three voters, 1 and 2 have one branch, and 3 has a sibling. If 3 has served with all three on its list, 1 or 2 was with
        // it, and has left it since. But if 3 has served alone, that may have been the later decision.
        let may_be_later = relation == Relation::Sibling
            && rival.has_served_at(self.place)
            && rival.record.voter_sets.iter().any(|voters| !voters.meets_every_quorum(&holders));
        !may_be_later && self.quorum.is_quorum_of_committed(holders)
    }

    /// True if all data is from another `ensemble.id`, and it has a quorum only together with members that have none. That looks
    /// more like a wrong volume than like a copy of an ensemble.
    fn would_spread_another_ensemble(&self) -> bool {
        let with_data = self.members_with(|summary| summary.content == Content::Data);
        let is_of_another = |summary: &Summary| !summary.record.place.is_same_ensemble(self.place);
        let has_own_data = self.all.iter().any(|(_, summary)| summary.has_data() && !is_of_another(summary));
        let is_chosen = self.all.iter().any(|(_, summary)| summary.choice > 0);

        let meets_empty_member = !with_data.is_empty() && with_data.len() < self.all.len();
        meets_empty_member && !has_own_data && !is_chosen && !self.quorum.is_quorum_of_committed(with_data)
    }
}

#[cfg(test)]
mod tests {
    use zk_jute::Epoch;
    use zk_jute::history::{Branch, HistoryRecord, VoterSet};

    use super::*;
    use crate::config::Membership;

    fn zxid(counter: u32) -> Zxid {
        Zxid::new(Epoch::new(1), counter)
    }

    /// Each branch but the first has left the one before it at 1/3.
    fn intact(branches: &[u64], last: Zxid) -> Summary {
        let record = HistoryRecord {
            branches: branches.iter().map(|id| Branch { id: *id, left_at: zxid(3) }).collect(),
            voter_sets: vec![VoterSet::majority_of([1, 2, 3].map(ServerId))],
            ..HistoryRecord::default()
        };
        Summary {
            record,
            position: (last.epoch(), last),
            content: Content::Data,
            is_intact: true,
            ..Summary::default()
        }
    }

    fn choice_between(summaries: [&Summary; 3]) -> Choice {
        let members =
            Membership::parse("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2").expect("three lines");
        let all = [1, 2, 3].map(ServerId).into_iter().zip(summaries).collect();
        choose(&Summaries { all, quorum: &QuorumVerifier::new(&members), place: &Place::default() })
    }

    /// Fault: all three waited after Java servers had gone on without the third.
    #[test]
    fn a_quorum_with_the_files_of_java_prevails_only_over_its_own_past() {
        let last = Zxid::new(Epoch::new(2), 9);
        let named = Summary { birthmark: 5, ..intact(&[7], zxid(3)) };
        let choice_with = |birthmark| {
            let of_java = Summary { record: HistoryRecord::default(), birthmark, ..intact(&[], last) };
            choice_between([&of_java, &of_java, &named])
        };

        assert!(matches!(choice_with(5), Choice::Made { losers, .. } if losers == [ServerId(3)].into()));
        assert!(matches!(choice_with(6), Choice::Open(_)));
    }

    #[test]
    fn a_decision_prevails_over_later_transactions_that_no_quorum_can_have_logged() {
        let (decided, later) = (intact(&[7, 8], Zxid::new(Epoch::new(1002), 1)), intact(&[7], zxid(4)));
        let choice_with = |third: Summary| choice_between([&decided, &later, &third]);

        let earlier = intact(&[7], zxid(3));
        assert!(
            matches!(choice_with(earlier.clone()), Choice::Made { winners, .. } if winners == [ServerId(1)].into())
        );
        assert!(matches!(choice_with(Summary { is_intact: false, ..earlier }), Choice::Open(_)));
        assert!(matches!(choice_with(later.clone()), Choice::Open(_)));
    }
}
