//! The last elections. Members forget them when they restart, so the status keeps them.
//!
//! Each member reports its *absences*: the last periods in which it had no leader. An election is put together from those. Its
//! cause is *first hand* if the previous leader itself has reported it.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use k8s_openapi::jiff::Timestamp;
use zk_crd::ElectionStatus;
use zk_member_api::elections::{Absence, Election, elections};
use zk_text::Plain;

use crate::membership::MemberId;
use crate::reconcilers::context::ReconcileContext;

/// How many elections the status lists.
const KEPT: usize = 5;
/// Characters of a cause. It may quote a member.
const CAUSE_MAX: usize = 300;

pub(super) fn status(context: &ReconcileContext<'_>, stored: &[ElectionStatus]) -> Vec<ElectionStatus> {
    let ReconcileContext { ensemble, observed, view, now, .. } = *context;
    // In a migration, the members observe an old ensemble until they take over from it. Its elections are not theirs.
    if observed.migrates(ensemble) {
        return Vec::new();
    }
    let absences = view
        .all()
        .filter_map(|member| Some((member.id.0.cast_signed(), member.server_status()?.absences.as_slice())));
    let name = |id: i64| {
        let member = view.all().find(|member| member.id == MemberId(id.cast_unsigned()));
        let known = member.map(|member| member.to_string());
        known.unwrap_or_else(|| format!("server.{id}"))
    };
    merged(stored, &absences.collect::<Vec<_>>(), &name, now)
}

/// A stored entry keeps its time, so that the status does not change with each reconcile.
fn merged(
    stored: &[ElectionStatus],
    members: &[(i64, &[Absence])],
    name: &dyn Fn(i64) -> String,
    now: Timestamp,
) -> Vec<ElectionStatus> {
    let mut all: BTreeMap<i64, ElectionStatus> =
        stored.iter().map(|entry| (entry.epoch, entry.clone())).collect();

    // Two reported elections can have the same result: a member that left epoch 5 and came back in epoch 8 reports 8 as the
    // result of the election after 5. The election after 7 is the true one, so the loop takes the newest first.
    for reported in elections(members, name).iter().rev().filter_map(|election| entry(election, name, now)) {
        let kept = all.entry(reported.epoch).or_insert_with(|| reported.clone());
        // The previous leader knows best why it stopped leading, so its account replaces the guess of the others. An account
        // about another previous leader belongs to an earlier election, as in the example.
        if reported.first_hand && !kept.first_hand && reported.previous_leader == kept.previous_leader {
            kept.cause = reported.cause;
            kept.first_hand = true;
        }
    }

    let beyond = all.len().saturating_sub(KEPT);
    all.into_values().skip(beyond).collect()
}

/// None for the first election after a start, for one that has no result or no known leader yet, and for an impossible time.
fn entry(election: &Election<'_>, name: &dyn Fn(i64) -> String, now: Timestamp) -> Option<ElectionStatus> {
    let result = election.result?;
    let began_ms = now.as_millisecond().checked_sub_unsigned(election.ms_ago)?;
    if began_ms < 0 {
        return None;
    }

    Some(ElectionStatus {
        epoch: result.epoch,
        // The API server keeps whole seconds.
        time: Time(Timestamp::from_second(began_ms / 1000).ok()?),
        leader: name(result.leader?),
        previous_leader: name(election.previous_leader?),
        // `Plain` escapes control characters, so that a member's text cannot control the user's terminal.
        cause: Plain(&election.cause.chars().take(CAUSE_MAX).collect::<String>()).to_string(),
        first_hand: election.first_hand,
    })
}

#[cfg(test)]
mod tests {
    use zk_crd::ZkEnsembleStatus;
    use zk_member_api::elections::{ElectionCause, Return};

    use super::*;
    use crate::status::events::AnnouncedEvents;

    /// Member 3 led `epoch` until 2.5 s ago, and member 1 leads the next one.
    fn absence(epoch: i64, cause: ElectionCause) -> Absence {
        Absence {
            epoch,
            leader: (cause != ElectionCause::Started).then_some(3),
            cause,
            reason: String::new(),
            ms_ago: 2500,
            handed_over: false,
            stood_still_ms: 0,
            busy_with: None,
            unresolved: None,
            handshake: None,
            fsync_ms: 0,
            end: Some(Return { epoch: epoch + 1, leader: Some(1), ms_ago: 2000 }),
        }
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).expect("a time")
    }

    fn reconcile(
        stored: &[ElectionStatus],
        members: &[(i64, &[Absence])],
        second: i64,
    ) -> Vec<ElectionStatus> {
        merged(stored, members, &|id| format!("m{id}"), at(second))
    }

    #[test]
    fn an_entry_keeps_its_time_and_only_the_previous_leader_changes_its_cause() {
        let (closed, silent) =
            ([absence(7, ElectionCause::LeaderClosed)], [absence(7, ElectionCause::LeaderSilent)]);
        let first = reconcile(&[], &[(1, &closed)], 100);
        let [entry] = &first[..] else { panic!("{first:?}") };
        assert_eq!(
            (entry.epoch, entry.time.0, &*entry.previous_leader, &*entry.leader),
            (8, at(97), "m3", "m1")
        );
        assert!(entry.cause.contains("killed") && !entry.first_hand, "{entry:?}");
        assert_eq!(reconcile(&first, &[(1, &silent)], 101), first);

        let second = reconcile(&first, &[(1, &closed), (3, &[absence(7, ElectionCause::SlowDisk)])], 102);
        let cause = "the disk of m3 was too slow".to_owned();
        assert_eq!(second, [ElectionStatus { cause, first_hand: true, ..entry.clone() }]);
        assert_eq!(reconcile(&second, &[(1, &closed)], 103), second, "the previous leader has restarted");
        assert_eq!(reconcile(&second, &[], 104), second, "no member tells of elections");
    }

    #[test]
    fn only_the_last_elections_that_replaced_a_leader_are_listed() {
        let open = Absence { end: None, ..absence(1, ElectionCause::LeaderClosed) };
        assert_eq!(reconcile(&[], &[(1, &[absence(0, ElectionCause::Started), open])], 100), []);
        let many: Vec<_> = (1..9).map(|epoch| absence(epoch, ElectionCause::LeaderClosed)).collect();
        let kept = reconcile(&[], &[(1, &many)], 100);
        assert_eq!(kept.iter().map(|entry| entry.epoch).collect::<Vec<_>>(), [5, 6, 7, 8, 9]);
        assert_eq!(reconcile(&kept, &[(1, &many)], 200), kept);
    }

    #[test]
    fn a_recent_election_is_one_normal_event() {
        let elections = reconcile(&[], &[(1, &[absence(7, ElectionCause::LeaderSilent)])], 100);
        let (status, mut announced) =
            (ZkEnsembleStatus { elections, ..Default::default() }, AnnouncedEvents::default());
        let news = announced.news(&status, at(100));
        let [event] = &news[..] else { panic!("{news:?}") };
        assert_eq!((event.warning, &*event.reason), (false, "LeaderElected"));
        assert!(event.note.starts_with("m1 leads epoch 8: m3 went silent"), "{event:?}");
        assert_eq!(announced.news(&status, at(101)), []);
        assert_eq!(
            AnnouncedEvents::default().news(&status, at(4000)),
            [],
            "a new operator repeats no old one"
        );
    }
}
