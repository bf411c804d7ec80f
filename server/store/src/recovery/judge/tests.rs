//! Enumerates the evidence of a member that has acknowledged 1/5.

use std::path::PathBuf;

use super::*;

const EPOCH: Epoch = Epoch::new(1);
const ACKED: Zxid = Zxid::new(EPOCH, 5);
const EARLIER: Zxid = Zxid::new(EPOCH, 3);
const ENDS: [NewestLogEnd; 3] = [NewestLogEnd::Clean, NewestLogEnd::Torn, NewestLogEnd::Holed];

fn all_evidence() -> impl Iterator<Item = DirectoryEvidence> {
    (0..4 * 4 * 3 * 3 * 3 * 256).map(|mut number: usize| {
        let mut pick = |choices: usize| (number % choices, number /= choices).0;
        let unverified = HardStateStage::Unverified { is_restored: pick(2) == 1, is_exact: pick(2) == 1 };
        let stage =
            [HardStateStage::Running, HardStateStage::Stopped, HardStateStage::AwaitsResync, unverified]
                [pick(4)];
        let clean = [None, Some(ACKED), Some(Zxid::new(EPOCH, 9))][pick(3)];
        let files = [EpochFile::Holds(EPOCH), EpochFile::Missing, EpochFile::Holds(Epoch::ZERO)];
        let epoch_files = [files[pick(3)].clone(), files[pick(3)].clone()];
        let [diverged, is_first, is_copied, is_same_boot, has_resync, has_voters, is_replaced, has_old_logs] =
            [(); 8].map(|()| pick(2) == 1);
        let hard_state = HardState {
            stage,
            diverged,
            accepted: EPOCH,
            current: EPOCH,
            durable: ACKED,
            ..HardState::default()
        };
        let lost = (!is_first).then(PathBuf::new);
        let record = RecordedState::Found(LatestHardState { hard_state, is_first, is_copied, lost });
        DirectoryEvidence {
            record,
            epoch_files,
            clean,
            is_same_boot,
            has_resync,
            has_voters,
            is_replaced,
            has_old_logs,
        }
    })
}

fn verdict(evidence: &DirectoryEvidence, last: Zxid, end: NewestLogEnd) -> DataVerdict {
    judge(evidence, &LoadedHistory { from: Zxid::ZERO, last, epoch_ends: &[], end })
}

#[test]
fn no_guess_and_no_further_damage_makes_a_short_history_intact() {
    for (evidence, end) in all_evidence().flat_map(|evidence| ENDS.map(|end| (evidence.clone(), end))) {
        assert_ne!(verdict(&evidence, EARLIER, end), DataVerdict::Intact, "{evidence:?}");
        let unrecorded = DirectoryEvidence { record: RecordedState::Unreadable, ..evidence };
        assert_ne!(verdict(&unrecorded, EARLIER, end), DataVerdict::Intact, "{unrecorded:?}");
    }
}

#[test]
fn a_guess_never_decides_whether_a_history_is_intact() {
    for (evidence, end) in all_evidence().flat_map(|evidence| ENDS.map(|end| (evidence.clone(), end))) {
        let is_intact = |evidence: &DirectoryEvidence| verdict(evidence, ACKED, end) == DataVerdict::Intact;
        let without_guesses = DirectoryEvidence { is_replaced: false, ..evidence.clone() };
        assert_eq!(is_intact(&evidence), is_intact(&without_guesses), "{evidence:?}");
    }
}

/// Fault: after a power cut that followed the write of `acceptedEpoch`, the member refused what it had logged since a TRUNC.
#[test]
fn a_later_accepted_epoch_does_not_turn_new_transactions_into_truncated_ones() {
    let hard_state =
        HardState { accepted: EPOCH, current: EPOCH, durable: EARLIER, cut: true, ..HardState::default() };
    let found = LatestHardState { hard_state, is_first: true, is_copied: false, lost: None };
    let evidence = DirectoryEvidence {
        record: RecordedState::Found(found),
        epoch_files: [EpochFile::Holds(Epoch::new(2)), EpochFile::Holds(EPOCH)],
        clean: None,
        is_same_boot: false,
        has_resync: false,
        has_voters: true,
        is_replaced: false,
        has_old_logs: false,
    };
    assert_eq!(verdict(&evidence, ACKED, NewestLogEnd::Clean), DataVerdict::Intact);
}

/// Fault: a log that had lost its last records without a trace was intact, and the same log with a torn end was not.
#[test]
fn a_log_that_loses_its_torn_end_gains_no_vote() {
    for evidence in all_evidence().filter(|evidence| evidence.has_voters) {
        let is_intact = |end| verdict(&evidence, ACKED, end) == DataVerdict::Intact;
        assert_eq!(is_intact(NewestLogEnd::Clean), is_intact(NewestLogEnd::Torn), "{evidence:?}");
    }
}

#[test]
fn no_exact_position_is_below_what_the_member_has_acknowledged() {
    for evidence in all_evidence() {
        let (last_acked, _) = evidence.required_position(Some(EARLIER)).expect("a record");
        assert_eq!(last_acked.known(), Some((EPOCH, ACKED)), "{evidence:?}");
        if let DataVerdict::Unverified(_, unverified) = verdict(&evidence, EARLIER, NewestLogEnd::Clean) {
            assert_eq!(unverified.at_most, last_acked.exact(), "{evidence:?}");
        }
    }
}

#[test]
fn a_healthy_member_is_intact_after_a_stop_a_kill_and_a_power_cut() {
    for evidence in all_evidence().filter(|evidence| evidence.clean <= Some(ACKED)) {
        let found = evidence.valid_hard_state(ACKED).expect("a record");
        let is_healthy = !found.hard_state.diverged
            && !found.is_copied
            && !evidence.has_old_logs
            && !matches!(found.hard_state.stage, HardStateStage::Unverified { .. });
        for end in ENDS.into_iter().filter(|_| is_healthy && (found.is_first || !evidence.is_same_boot)) {
            assert_eq!(verdict(&evidence, ACKED, end), DataVerdict::Intact, "{evidence:?}");
        }
    }
}

/// Fault: two members with yesterday's backup elected a leader, although the third voter had all later writes.
#[test]
fn a_copy_neither_votes_at_once_nor_bounds_what_the_member_has_acknowledged() {
    for evidence in all_evidence().filter(|evidence| evidence.has_voters) {
        if evidence.valid_hard_state(ACKED).expect("a record").is_copied {
            assert_ne!(verdict(&evidence, ACKED, NewestLogEnd::Clean), DataVerdict::Intact, "{evidence:?}");
            let (last_acked, _) = evidence.required_position(Some(ACKED)).expect("a record");
            assert_eq!(last_acked.exact(), None, "{evidence:?}");
        }
    }
}
