//! Keeps a voter with the data of an earlier ensemble from winning an election.
//!
//! A and B have lost their disks, and a person gives them the file `initialize` while C is down. They begin with epoch 1, as
//! programs that use this file expect. C returns with epoch 7. If it met A and B in an election, it would win, and undo all
//! writes since. So they ignore C until they have a leader, and C then [yields](super::newer_history).
//!
//! To ignore a voter is as safe as its absence. So a wrong clock can cause a wait here, but no loss that an election would have
//! prevented.

use zk_jute::{ServerId, Zxid};

use super::Peer;
use crate::mutants::{mutant, mutate};
use crate::recovery::history_report::{HistoryKind, HistoryReport};

impl Peer {
    /// Records and returns whether the sender would win with a history that existed before that of this member began.
    pub(super) fn hear_earlier_ensemble(&mut self, from: ServerId, report: Option<HistoryReport>) -> bool {
        let is_earlier = report.is_some_and(|report| self.is_earlier(from, report));
        mutate!(mutant!("earlier_ensemble_wins") => is_earlier = false);

        if is_earlier {
            self.vote_recovery.earlier_voters.insert(from);
        } else {
            self.vote_recovery.earlier_voters.remove(&from);
        }
        is_earlier
    }

    fn is_earlier(&self, from: ServerId, report: HistoryReport) -> bool {
        let member = &self.member;
        // Restored files are a later decision of a person, whatever their age.
        let is_candidate = member.quorum().is_voter(from) && report.kind == HistoryKind::Intact;
        let would_win = is_candidate && report.last_acked > self.position_in_files();

        // Each later history contains a commit, and so has the same beginning. Without one, the ensemble may have dropped the
        // transactions of this member, and have begun with those of another leader.
        let has_commit = member.known_committed() > Zxid::ZERO;
        let has_joined = member.lineage_tracker.match_zxid_of(from, member.journal.durable()) > Zxid::ZERO;

        let times = report.began_by_ms.zip(member.journal.epochs().began_empty_ms());
        let is_older = times.is_some_and(|(senders_ms, own_ms)| senders_ms < own_ms);
        would_win && has_commit && !has_joined && is_older
    }
}
