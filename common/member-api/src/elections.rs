//! What members remember of their times without a leader, and the elections that follow from that.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Why a member has no leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ElectionCause {
    /// Its process has started.
    Started,
    Stopping,
    /// It led, and was asked to hand over.
    HandOver,
    SlowDisk,
    FullDisk,
    DiskFault,
    Fenced,
    /// It led, and heard from no quorum.
    NoQuorum,
    LeaderSilent,
    LeaderClosed,
    Reconfiguration,
    /// Its tree differed from its log, or from that of other members.
    WrongData,
    #[serde(other)]
    Other,
}

/// A time in which a member had no leader. Times are ages, because the clocks of two machines differ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Absence {
    /// The epoch that it left. The log lines of the election have this number as `after_epoch`.
    pub epoch: i64,
    /// The leader of that epoch. None after a start.
    pub leader: Option<i64>,
    pub cause: ElectionCause,
    /// The cause in the words of the log.
    pub reason: String,
    pub ms_ago: u64,
    /// Its log has the no-op transaction with which that leader handed over.
    pub handed_over: bool,
    /// How long the process did not run right before.
    pub stood_still_ms: u64,
    /// What it did meanwhile, if that was one long step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub busy_with: Option<String>,
    /// A host name for which DNS gave no address in this time, and none was known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unresolved: Option<String>,
    /// A member with which the handshake of TLS or SASL fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handshake: Option<FailedHandshake>,
    /// The longest of the slow fsyncs at that time.
    pub fsync_ms: u64,
    /// None while it lasts.
    pub end: Option<Return>,
}

/// The last attempt to connect to the election port of `peer` has failed with `error`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedHandshake {
    pub peer: i64,
    pub error: String,
}

/// A member serves again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Return {
    pub epoch: i64,
    /// None on a standalone server.
    pub leader: Option<i64>,
    pub ms_ago: u64,
}

impl Absence {
    /// Its length so far.
    #[must_use]
    pub fn lasted_ms(&self) -> u64 {
        self.ms_ago.saturating_sub(self.end.map_or(0, |end| end.ms_ago))
    }
}

/// One election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Election<'a> {
    pub after_epoch: i64,
    pub previous_leader: Option<i64>,
    /// None while the ensemble has no leader.
    pub result: Option<Return>,
    pub ms_ago: u64,
    pub lasted_ms: u64,
    pub cause: String,
    /// The previous leader itself has told the cause.
    pub first_hand: bool,
    /// The members that remember it, in order of time.
    pub accounts: Vec<(i64, &'a Absence)>,
}

/// The elections that the members remember, oldest first. `members` has the id and the absences of each.
pub fn elections<'a>(members: &[(i64, &'a [Absence])], name: &dyn Fn(i64) -> String) -> Vec<Election<'a>> {
    let all = || members.iter().flat_map(|(id, absences)| absences.iter().map(move |absence| (*id, absence)));
    let is_led = members.iter().any(|(_, absences)| absences.last().is_some_and(|last| last.end.is_some()));
    let epochs: BTreeSet<i64> = all().map(|(_, absence)| absence.epoch).collect();
    let after = |epoch: i64| {
        let left =
            |absence: &Absence| absence.epoch == epoch && absence.end.is_none_or(|end| end.epoch > epoch);
        let mut accounts: Vec<_> = all().filter(|(_, absence)| left(absence)).collect();
        accounts.sort_by_key(|(_, absence)| std::cmp::Reverse(absence.ms_ago));
        let result = accounts.iter().filter_map(|(_, absence)| absence.end).min_by_key(|end| end.epoch);
        let is_open = !is_led && epochs.last() == Some(&epoch);
        let leader = result.map_or(is_open.then_some(None), |result| result.leader.map(Some))?;
        let saw_it = |absence: &Absence| absence.cause != ElectionCause::Started;
        // Another member may have lost its leader long before the election, or may have joined long after it.
        // The leader too may have restarted since, and joined a later epoch.
        let won = |absence: &Absence| absence.end.map(|end| end.epoch) == result.map(|end| end.epoch);
        let own = accounts.iter().find(|(id, absence)| Some(*id) == leader && won(absence));
        let shortest = accounts
            .iter()
            .filter(|(_, absence)| saw_it(absence))
            .min_by_key(|(_, absence)| absence.lasted_ms());
        let (_, timed) = own
            .filter(|(_, own)| saw_it(own))
            .or(shortest)
            .or(own)
            .or(accounts.last().filter(|_| is_open))?;
        let previous_leader = accounts.iter().find_map(|(_, absence)| absence.leader);
        let (cause, first_hand) = cause(previous_leader, &accounts, name);
        let (ms_ago, lasted_ms) = (timed.ms_ago, timed.lasted_ms());
        Some(Election {
            after_epoch: epoch,
            previous_leader,
            result,
            ms_ago,
            lasted_ms,
            cause,
            first_hand,
            accounts,
        })
    };
    epochs.iter().copied().filter_map(after).collect()
}

/// The likely cause, and whether it is first hand.
fn cause(leader: Option<i64>, accounts: &[(i64, &Absence)], name: &dyn Fn(i64) -> String) -> (String, bool) {
    let Some(leader) = leader else { return ("the members have started".to_owned(), false) };
    let any =
        |is: &dyn Fn(&Absence) -> bool| accounts.iter().any(|(id, absence)| *id != leader && is(absence));
    let own = accounts.iter().find(|(id, absence)| *id == leader && absence.cause != ElectionCause::Started);
    let leader = name(leader);
    let Some((_, own)) = own else {
        let what = if accounts.iter().any(|(_, absence)| absence.handed_over) {
            "handed over, and has restarted since or does not answer"
        } else if any(&|absence| absence.cause == ElectionCause::LeaderClosed) {
            "closed its connections without a hand-over: it was probably killed, or it crashed"
        } else if any(&|absence| absence.cause == ElectionCause::LeaderSilent) {
            "went silent: its process is frozen, or its machine or its network has failed"
        } else {
            "has no record of it"
        };
        return (format!("{leader} {what}"), false);
    };
    let text = match own.cause {
        ElectionCause::Stopping => format!("{leader} was asked to stop, and handed over"),
        ElectionCause::HandOver => format!("{leader} was asked to hand over"),
        ElectionCause::SlowDisk => format!("the disk of {leader} was too slow"),
        ElectionCause::FullDisk => format!("the disk of {leader} was nearly full"),
        ElectionCause::DiskFault => format!("{leader} could not write to its disk: {}", own.reason),
        ElectionCause::Fenced => format!("{leader} was fenced"),
        ElectionCause::WrongData => "the members had to compare their data".to_owned(),
        ElectionCause::Reconfiguration => "the members were changed".to_owned(),
        _ if own.busy_with.is_some() => {
            format!(
                "{leader} was busy for {} ms with {}",
                own.stood_still_ms,
                own.busy_with.as_deref().unwrap_or_default()
            )
        }
        _ if own.stood_still_ms > 0 => {
            format!(
                "{leader} did not run for {} ms: its process was frozen or got no CPU",
                own.stood_still_ms
            )
        }
        ElectionCause::NoQuorum if any(&|absence| absence.cause == ElectionCause::WrongData) => {
            format!("followers of {leader} found other data than it had, and left to compare")
        }
        ElectionCause::NoQuorum if any(&|absence| absence.stood_still_ms > 0) => {
            format!("followers of {leader} did not run: their processes were frozen or got no CPU")
        }
        // A closed connection proves nothing, because a leader without a quorum closes those of its last followers.
        ElectionCause::NoQuorum if any(&|absence| absence.cause == ElectionCause::LeaderSilent) => {
            format!("the network failed: {leader} and its followers ran, and did not hear each other")
        }
        ElectionCause::NoQuorum => {
            format!("{leader} lost its quorum: too many followers had stopped or were cut off")
        }
        ElectionCause::Started
        | ElectionCause::LeaderSilent
        | ElectionCause::LeaderClosed
        | ElectionCause::Other => {
            format!("{leader} gave up: {}", own.reason)
        }
    };
    (text, true)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Member 3 led epoch 7. `end` is the new epoch and its leader.
    fn absence(cause: ElectionCause, ms_ago: u64, end: Option<(i64, i64, u64)>) -> Absence {
        Absence {
            epoch: 7,
            leader: (cause != ElectionCause::Started).then_some(3),
            cause,
            reason: "why".to_owned(),
            ms_ago,
            handed_over: false,
            stood_still_ms: 0,
            busy_with: None,
            unresolved: None,
            handshake: None,
            fsync_ms: 0,
            end: end.map(|(epoch, leader, ms_ago)| Return { epoch, leader: Some(leader), ms_ago }),
        }
    }

    fn told(absences: &[Absence]) -> Vec<(String, u64)> {
        let members: Vec<_> = (1..).zip(absences.iter().map(std::slice::from_ref)).collect();
        let found = elections(&members, &|id| format!("m{id}"));
        found.into_iter().map(|election| (election.cause, election.lasted_ms)).collect()
    }

    #[test]
    fn a_member_that_only_returns_to_its_leader_is_no_election() {
        let back = absence(ElectionCause::LeaderSilent, 900, Some((7, 3, 100)));
        assert_eq!(told(&[back.clone(), absence(ElectionCause::LeaderSilent, 500, None)]), []);
        assert_eq!(
            told(&[back, absence(ElectionCause::Started, 500, Some((9, 1, 400)))]),
            [],
            "it joined late"
        );
    }

    /// Fault: a member with a damaged log knows no epoch, so two starts at different times looked like one election.
    #[test]
    fn members_that_start_and_join_different_leaders_are_no_election() {
        let start = |ms_ago, end| Absence { epoch: 0, ..absence(ElectionCause::Started, ms_ago, Some(end)) };
        assert_eq!(told(&[start(9000, (9, 2, 8000)), start(900, (10, 3, 800))]), []);
    }

    #[test]
    fn the_new_leader_measures_the_time_and_the_handover_tells_a_stop_from_a_kill() {
        let cut_off = absence(ElectionCause::LeaderSilent, 60_000, Some((8, 2, 700)));
        let successor = absence(ElectionCause::LeaderClosed, 1000, Some((8, 2, 800)));
        let restarted = absence(ElectionCause::Started, 500, Some((8, 2, 400)));
        let [(killed, 200)] = &told(&[cut_off.clone(), successor.clone(), restarted.clone()])[..] else {
            panic!()
        };
        assert!(killed.starts_with("m3 closed its connections without a hand-over"), "{killed}");
        let stopped = told(&[cut_off, Absence { handed_over: true, ..successor }, restarted]);
        assert_eq!(stopped, [("m3 handed over, and has restarted since or does not answer".to_owned(), 200)]);
    }

    /// Fault: the cause pointed to the network.
    #[test]
    fn followers_that_leave_a_leader_with_wrong_data_were_not_cut_off() {
        let follower = absence(ElectionCause::WrongData, 900, Some((8, 1, 700)));
        let told =
            told(&[follower.clone(), follower, absence(ElectionCause::NoQuorum, 600, Some((8, 1, 500)))]);
        assert_eq!(told[0].0, "followers of m3 found other data than it had, and left to compare");
    }

    #[test]
    fn a_long_step_is_no_frozen_process() {
        let follower = absence(ElectionCause::LeaderSilent, 900, Some((8, 1, 700)));
        let busy = Absence {
            stood_still_ms: 1500,
            busy_with: Some("a multi".into()),
            ..absence(ElectionCause::NoQuorum, 600, Some((8, 1, 500)))
        };
        assert_eq!(told(&[follower.clone(), follower, busy])[0].0, "m3 was busy for 1500 ms with a multi");
    }

    #[test]
    fn an_election_without_a_result_is_shown_while_no_member_has_a_leader() {
        let all = [
            absence(ElectionCause::Started, 100, None),
            absence(ElectionCause::Fenced, 900, None),
            absence(ElectionCause::NoQuorum, 800, None),
            // Fault: for this last follower, the cause pointed to the network.
            absence(ElectionCause::LeaderClosed, 800, None),
        ];
        assert_eq!(
            told(&all),
            [("m3 lost its quorum: too many followers had stopped or were cut off".to_owned(), 800)]
        );
    }
}
