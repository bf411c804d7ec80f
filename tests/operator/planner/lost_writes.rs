//! Stories about writes that the ensemble has lost, and about the old data that may still have them.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use zk_crd::{ACKNOWLEDGE, ConditionType, LastCommit, LostPod, MOVE, Reason, ZkEnsembleStatus};
use zk_member_api::{EpochEnd, RetainedDataStatus};
use zk_plan::{MemberId, Role, ServerStatus, Timestamp, Zxid};

use crate::disk::with_volumes;
use crate::fake::{Fake, ensemble};

type Lie = fn(&mut ServerStatus);

const COMMITTED: &str = "0x900000009";
const INTACT: Lie = |server_status| history(server_status, &[(8, 4, 80), (9, 9, 90)]);
const SHORT: Lie = |server_status| history(server_status, &[(8, 4, 80), (9, 5, 90)]);
/// The short history, after an election and one new session.
const PASSED: Lie = |server_status| history(server_status, &[(8, 4, 80), (9, 5, 90), (10, 1, 100)]);
const LOOKING: Lie = |server_status| (server_status.synced, server_status.role) = (false, Role::Looking);

/// Each epoch with its number of transactions and its time.
fn history(server_status: &mut ServerStatus, epochs: &[(i64, i64, i64)]) {
    let row = |&(epoch, count, time): &(i64, i64, i64)| EpochEnd {
        zxid: Zxid((epoch << 32) | count),
        began_ms: Some(time),
    };
    let last = row(&epochs[epochs.len() - 1]).zxid;
    (server_status.zxid_logged, server_status.zxid_committed) = (last, last);
    server_status.epochs = epochs.iter().map(row).collect();
}

/// One reconcile. The first member is the leader.
fn reconcile(fake: &mut Fake, lies: [Lie; 3]) -> ZkEnsembleStatus {
    (1..).zip(lies).for_each(|(id, lie)| fake.member(id).lie = Some(lie));
    fake.pass().status
}

fn loss(fake: &mut Fake, lies: [Lie; 3]) -> Option<String> {
    reconcile(fake, lies).lost_writes.map(|lost| lost.committed)
}

fn intact() -> Fake {
    let mut fake = Fake::settled(ensemble(3, 0));
    assert_eq!(loss(&mut fake, [INTACT; 3]), None);
    fake
}

/// Fault: the old majority took writes behind a partition, and the ensemble was ready without a word about them.
#[test]
fn the_last_commit_of_a_fenced_pod_is_compared_with_a_quorum() {
    let fenced = |zxid: &str| LostPod {
        member: 2,
        node: "node-2".to_owned(),
        address: "old".to_owned(),
        claimed_at: Time(Timestamp::UNIX_EPOCH),
        last_commit: Some(LastCommit { zxid: zxid.to_owned(), began_ms: Some(90) }),
    };

    for (commits, expected) in [
        (&["0x900000005"][..], None),
        (&[COMMITTED], Some(COMMITTED)),
        (&[COMMITTED, "0x900000007"], Some(COMMITTED)),
    ] {
        let mut fake = Fake::settled(ensemble(3, 0));
        let status = fake.ensemble.status.as_mut().expect("a status");
        (status.last_commit, status.lost_pods) = (None, commits.iter().copied().map(fenced).collect());
        assert_eq!(
            reconcile(&mut fake, [PASSED, LOOKING, LOOKING]).lost_pods.len(),
            commits.len(),
            "no quorum"
        );

        let status = reconcile(&mut fake, [PASSED; 3]);

        assert_eq!(status.lost_writes.map(|lost| lost.committed).as_deref(), expected);
        assert_eq!(status.lost_pods, []);
    }
}

/// Fault: all volumes were restored to an older state, and one new session took the zxid beyond the last commit.
#[test]
fn a_higher_zxid_hides_no_loss() {
    let without_the_epoch: Lie = |server_status| history(server_status, &[(8, 4, 80), (10, 1, 100)]);
    let with_the_epoch_again: Lie = |server_status| history(server_status, &[(8, 4, 80), (9, 20, 95)]);
    for (after, found) in
        [(PASSED, "0x900000005"), (without_the_epoch, "0x800000004"), (with_the_epoch_again, "0x900000000")]
    {
        let mut fake = intact();
        assert_eq!(loss(&mut fake, [after, LOOKING, LOOKING]), None, "one member is no quorum");
        let lost = reconcile(&mut fake, [after; 3]).lost_writes.expect("a loss");
        assert_eq!((&*lost.committed, &*lost.found), (COMMITTED, found));
        fake.annotate(ACKNOWLEDGE, COMMITTED);
        fake.pass();
        fake.annotate(ACKNOWLEDGE, "");
        assert_eq!(loss(&mut fake, [after; 3]), None, "the new history counts now");
    }
}

#[test]
fn a_member_without_a_table_hides_no_loss() {
    let older: Lie = |server_status| {
        PASSED(server_status);
        server_status.epochs.clear();
    };
    assert_eq!(loss(&mut intact(), [older; 3]), None, "only the order is known");
    assert_eq!(loss(&mut intact(), [older, older, PASSED]).as_deref(), Some(COMMITTED));
}

/// Fault: a reconcile that saw a synced follower and no leader erased the last commit.
#[test]
fn no_reconcile_lowers_the_last_commit() {
    for between in
        [[LOOKING, INTACT, LOOKING], [SHORT, INTACT, INTACT], [SHORT, LOOKING, LOOKING], [LOOKING; 3]]
    {
        let mut fake = intact();
        assert_eq!(loss(&mut fake, between), None);
        assert_eq!(loss(&mut fake, [SHORT; 3]).as_deref(), Some(COMMITTED));
    }
}

#[test]
fn an_epoch_without_a_write_hides_no_loss() {
    let elected: Lie = |server_status| {
        INTACT(server_status);
        server_status.zxid_committed = Zxid(10 << 32);
    };
    let mut fake = intact();
    assert_eq!(loss(&mut fake, [elected; 3]), None);
    assert_eq!(loss(&mut fake, [PASSED; 3]).as_deref(), Some(COMMITTED));
}

/// Risk: the followers alone can be the quorum of a commit, and a table can be older than the rest of the server status.
#[test]
fn a_table_that_ends_before_the_commit_of_its_member_is_no_loss() {
    let late: Lie = |server_status| {
        SHORT(server_status);
        server_status.zxid_committed = COMMITTED.parse().expect("a zxid");
    };
    assert_eq!(loss(&mut intact(), [late; 3]), None);
}

#[test]
fn the_last_commit_of_a_stored_status_without_that_field_counts() {
    for (awaited, zxid) in [(Some(COMMITTED), "0x1"), (None, COMMITTED)] {
        let mut fake = intact();
        let status = fake.ensemble.status.as_mut().expect("a status");
        (status.last_commit, status.awaited_zxid, status.zxid) =
            (None, awaited.map(str::to_owned), Some(zxid.to_owned()));
        assert_eq!(reconcile(&mut fake, [LOOKING; 3]).awaited_zxid, None);
        assert_eq!(loss(&mut fake, [PASSED; 3]).as_deref(), Some(COMMITTED));
    }
}

fn keep(server_status: &mut ServerStatus) {
    retain(server_status, &format!("kept-{}", server_status.my_id), true);
}

fn retain(server_status: &mut ServerStatus, name: &str, only_copy: bool) {
    server_status.set_aside =
        vec![RetainedDataStatus { name: name.to_owned(), reason: String::new(), only_copy }];
}

/// Faults: only the member's log said that acknowledged writes were lost. The history of one member hid those of the others.
#[test]
fn kept_histories_degrade_the_ensemble_until_they_are_discarded() {
    let mut fake = Fake::settled(ensemble(3, 0));
    let status = reconcile(&mut fake, [keep, |_| {}, keep]);
    assert!(
        status.is_true(ConditionType::Degraded)
            && status.has_reason(ConditionType::Degraded, Reason::HistoryKept)
    );
    let message = &status.condition(ConditionType::Degraded).expect("it is computed").message;
    assert!(
        ["zoo-1 keeps", "kept-1", "zoo-3 keeps", "kept-3"].iter().all(|it| message.contains(it)),
        "{message}"
    );
    assert!(status.next_command.is_some_and(|next| next.command.ends_with("kept-1")));
    assert!(
        !reconcile(&mut fake, [|server_status| retain(server_status, "cut.5", true); 3])
            .is_true(ConditionType::Degraded)
    );
}

/// Fault: a change of the storage class deleted the only copy of lost writes.
#[test]
fn a_volume_stays_while_it_may_have_the_only_copy_of_a_write() {
    let cases: [(Lie, &str); 3] = [
        (|server_status| retain(server_status, "cut.5", true), "kubectl zk discard zoo zoo-2 cut.5"),
        (|server_status| retain(server_status, "kept-a b", true), "kubectl zk discard zoo zoo-2 'kept-a b'"),
        (keep, "kubectl zk discard zoo zoo-2 kept-2"),
    ];
    for ((lie, command), is_asked) in cases.into_iter().flat_map(|case| [(case, false), (case, true)]) {
        let mut fake = with_volumes(None);
        fake.member(2).lie = Some(lie);
        fake.run(1);
        if is_asked {
            fake.annotate(MOVE, &format!("2@{}", fake.now));
        } else {
            fake.spec().storage.storage_class_name = Some("fast".to_owned());
        }
        let status = fake.run(10).status;
        assert_eq!(fake.admin_actions(), [""; 0]);
        let ready = &status.condition(ConditionType::Ready).expect("it is computed").message;
        let wait = status.requests.first().map_or(ready, |request| &request.message);
        assert!(wait.contains(command), "{wait}");
        assert_eq!(status.next_command.expect("a command").command, command);
        fake.member(2).lie = Some(|server_status| retain(server_status, "quarantine-1", false));
        assert_eq!(fake.pass().steps[0].key(), ("move", Some(MemberId(2))));
    }
}

/// Three members with this old data, after a user has deleted all PVCs. Member 1 leads.
fn with_deleted_pvcs(old_data: [Lie; 3]) -> Fake {
    let mut fake = with_volumes(None);
    fake.lead(MemberId(1));
    for (id, lie) in (1..).zip(old_data) {
        fake.member(id).lie = Some(lie);
    }
    fake.run(1);

    fake.volumes.values_mut().for_each(|volume| volume.is_deleted = true);
    fake
}

/// A current server reports a kept history in both lists.
fn keep_and_list(server_status: &mut ServerStatus) {
    keep(server_status);
    retain(server_status, &format!("kept-{}", server_status.my_id), true);
}

fn members_with_deleted_pvcs(fake: &Fake) -> Vec<u64> {
    fake.volumes.iter().filter(|(_, volume)| volume.is_deleted).map(|(id, _)| id.0).collect()
}

/// Fault: one cut stopped the rescue of all PVCs, and the data ended with the pods.
#[test]
fn cuts_and_quarantines_do_not_hold_up_the_rescue_of_deleted_pvcs() {
    let cut: Lie = |server_status| retain(server_status, "cut-60000001a", true);
    let quarantine: Lie = |server_status| retain(server_status, "quarantine-1", true);
    let mut fake = with_deleted_pvcs([cut, cut, quarantine]);

    fake.run(80);

    assert_eq!(members_with_deleted_pvcs(&fake), [0; 0]);
}

#[test]
fn a_kept_history_holds_up_only_the_rescue_of_its_own_pvc() {
    let mut fake = with_deleted_pvcs([|_| {}, keep_and_list, |_| {}]);

    let status = fake.run(80).status;

    assert_eq!(members_with_deleted_pvcs(&fake), [2]);
    let detail = &status.problems[0].detail;
    assert!(detail.contains("zoo-2 gets no new PVC until you discard kept-2"), "{detail}");
    assert_eq!(status.next_command.expect("a command").command, "kubectl zk discard zoo zoo-2 kept-2");

    fake.member(2).lie = None;
    fake.run(30);
    assert_eq!(members_with_deleted_pvcs(&fake), [0; 0]);
}

#[test]
fn a_quorum_gets_new_pvcs_even_if_all_members_have_kept_histories() {
    let mut fake = with_deleted_pvcs([keep_and_list; 3]);

    fake.run(80);

    assert_eq!(members_with_deleted_pvcs(&fake), [1]);
}
