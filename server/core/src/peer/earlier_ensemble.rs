//! Keeps a voter with the data of an earlier ensemble from winning an election.
//!
//! A and B have lost their disks, and a person gives them the file `initialize` while C is down. They begin with epoch 1, as
//! programs that use this file expect. C returns with epoch 7. If it met A and B in an election, it would win, and undo all
//! writes since. So they ignore C until they have a leader, and C then [yields](super::newer_history). If A
//! loses its disk again, it learns from the report of B that it must ignore C.
//!
//! To ignore a voter is as safe as its absence. So a wrong clock can cause a wait here, but no loss that an election would have
//! prevented.

use std::collections::BTreeSet;

use zk_jute::{ServerId, Zxid};

use super::Peer;
use crate::mutants::{mutant, mutate};
use crate::recovery::history_report::{HistoryKind, HistoryReport};

impl Peer {
    /// Renews the set of voters that would win with an earlier history, and returns whether the sender is one of them. The caller
    /// has recorded the sender's report, if it `has_report`.
    pub(super) fn hear_earlier_ensemble(&mut self, from: ServerId, has_report: bool) -> bool {
        if !has_report {
            self.vote_recovery.earlier_voters.remove(&from);
            return false;
        }

        // One report can show that another voter is earlier. The last report of a voter that has found a leader is outdated.
        let has_leader =
            |voter| voter != from && self.replies.history_of(voter).is_some_and(|it| it.has_leader);
        let voters = self.member.quorum().voters().into_iter();
        let earlier: BTreeSet<ServerId> =
            voters.filter(|voter| !has_leader(*voter) && self.is_earlier(*voter)).collect();
        mutate!(mutant!("earlier_ensemble_wins") => earlier = BTreeSet::new());

        // This member may have taken their reports for those of its own history, as while it read its disk.
        for voter in &earlier {
            self.replies.forget_history_of(*voter);
        }
        let is_earlier = earlier.contains(&from);
        self.vote_recovery.earlier_voters = earlier;
        is_earlier
    }

    /// See [`HistoryReport::began_empty`].
    pub(super) fn began_empty(&self) -> bool {
        // Each later history contains a commit, and so has the same beginning. Without one, the ensemble may have dropped the
        // transactions of this member, and have begun with those of another leader.
        self.member.known_committed() > Zxid::ZERO && self.member.journal.epochs().began_empty_ms().is_some()
    }

    fn is_earlier(&self, voter: ServerId) -> bool {
        let Some((report, _)) = self.replies.last_report_of(voter) else { return false };
        // Restored files are a later decision of a person, whatever their age.
        if report.kind != HistoryKind::Intact {
            return false;
        }

        if self.began_empty() {
            let own = self.report_for(voter);
            let has_joined = own.match_zxid > Zxid::ZERO;
            return !has_joined && would_undo(report, own);
        }

        let voters = self.member.quorum().voters().into_iter();
        let has_witness = voters
            .filter_map(|witness| self.replies.last_report_of(witness))
            .any(|(witness, _)| would_undo(report, witness));
        mutate!(mutant!("emptied_member_elects_the_earlier_ensemble") => has_witness = false);
        has_witness
    }
}

/// Whether the history of `candidate` could win against that of `later`, although it existed before that one began empty. At equal
/// positions, as after the same script has filled both ensembles, the higher id wins.
fn would_undo(candidate: HistoryReport, later: HistoryReport) -> bool {
    let times = candidate.began_by_ms.zip(later.began_by_ms);
    let is_older = times.is_some_and(|(candidate_ms, later_ms)| candidate_ms < later_ms);
    later.began_empty && is_older && candidate.last_acked >= later.last_acked
}
