//! The gate before a live member: one case an arm. Each ensemble is healthy but for one thing, has an edit to roll out,
//! and must leave every member alone and say why; without that one thing the rollout starts.

use zk_plan::{Ensemble, MemberId, Revision, Role};

use crate::fake::{Fake, Quality, State, ensemble};

/// One reason for the gate to be closed.
struct Case {
    voters: i32,
    /// Brings it about in a settled ensemble whose template was just edited.
    fault: fn(&mut Fake),
    /// What the summary must say.
    says: &'static str,
}

const CASES: &[Case] = &[
    Case { voters: 3, fault: |fake| fake.member(1).unreachable = 9, says: "no member that answers leads" },
    Case {
        voters: 3,
        fault: |fake| fake.member(3).lie = Some(|server_status| server_status.role = Role::Leader),
        says: "zoo-1 and zoo-3 each say they lead",
    },
    Case {
        voters: 3,
        fault: |fake| {
            fake.member(1).lie = Some(|server_status| server_status.voters = vec![MemberId(1), MemberId(2)]);
        },
        says: "zoo-1 leads other voters than this ensemble's",
    },
    Case {
        voters: 5,
        fault: |fake| fake.member(3).state = State::Terminating(9),
        says: "zoo-3 is still stopping",
    },
    Case {
        voters: 5,
        fault: |fake| {
            let target = Revision::of(&Ensemble::from(&fake.ensemble));
            let member = fake.member(3);
            (member.revision, member.state) = (target, State::Looking);
        },
        says: "zoo-3 was restarted and is not back yet: it is not synced with the leader",
    },
    Case {
        voters: 5,
        fault: |fake| {
            let target = Revision::of(&Ensemble::from(&fake.ensemble));
            let member = fake.member(3);
            member.revision = target;
            member.lie =
                Some(|server_status| (server_status.synced, server_status.disk_slow) = (false, true));
        },
        says: "zoo-3 was restarted and is not back yet: its disk is far behind those of the others",
    },
    Case {
        voters: 5,
        fault: |fake| {
            let target = Revision::of(&Ensemble::from(&fake.ensemble));
            let member = fake.member(3);
            (member.revision, member.boot) = (target, 99);
        },
        says: "zoo-3 was restarted and is not back yet: it is settling",
    },
    Case {
        voters: 3,
        fault: |fake| fake.member(3).config_version = -1,
        says: "members hold different configuration versions",
    },
    Case {
        voters: 3,
        fault: |fake| fake.member(3).boot = 99,
        says: "without zoo-2 only 1 voters are synced and settled, and a quorum is 2",
    },
    Case {
        voters: 3,
        fault: |fake| (2..=3).for_each(|id| fake.member(id).lag = 2_000_000),
        says: "without zoo-2 only 1 voters are synced and settled, and a quorum is 2",
    },
    Case {
        voters: 3,
        fault: |fake| {
            (2..=3).for_each(|id| fake.member(id).epoch_files_error = Some("currentEpoch: empty".to_owned()));
        },
        says: "without zoo-2 only 1 voters are synced and settled, and a quorum is 2",
    },
    Case {
        voters: 3,
        fault: |fake| fake.member(3).store.data = 1,
        says: "zoo-3 holds other data than the majority",
    },
    Case {
        voters: 3,
        fault: |fake| {
            fake.member(2).store.data = 1;
            fake.member(3).store.data = 2;
        },
        says: "members differ and no majority agrees: a person must decide",
    },
    Case {
        voters: 3,
        fault: |fake| fake.member(3).see_mismatches(1),
        says: "zoo-3 computed other digests than the leader sent",
    },
    Case {
        voters: 3,
        fault: |fake| fake.member(3).store.disk_low = true,
        says: "the disk of zoo-3, which the quorum needs, is nearly full",
    },
];

/// A settled ensemble with an edit to roll out.
fn edited(voters: i32) -> Fake {
    let mut fake = Fake::settled(ensemble(voters, 0));
    // Far into the epoch, so that a member can be far behind.
    fake.zxid += 100_000_000;
    fake.edit(2000, Quality::Good);
    fake
}

/// Fault: disk, configuration versions, digests and a second leader were never varied; the gate could lose any of
/// these arms unnoticed.
#[test]
fn each_fault_closes_the_gate_and_is_named() {
    for case in CASES {
        let mut fake = edited(case.voters);
        (case.fault)(&mut fake);
        let planned = fake.pass();
        let told = &planned.summary;
        assert!(planned.reconciler.is_none() && told.contains(case.says), "{:?}: {told}", case.says);
        assert!(told.contains("must wait"), "{told}");
    }
}

#[test]
fn without_a_fault_the_gate_is_open() {
    for voters in [3, 5] {
        let planned = edited(voters).pass();
        assert_eq!(planned.steps.len(), 1, "{}", planned.summary);
    }
}

/// The member to be restarted may be the one with the full disk: the others are the quorum.
#[test]
fn a_full_disk_holds_back_the_others_only() {
    let mut fake = edited(3);
    fake.member(2).store.disk_low = true;
    let planned = fake.pass();
    assert_eq!(fake.restarted(), [2], "{}", planned.summary);
}

/// No step may stake anything on the kubelet's opinion: with local mode's, which is the answer itself, all of the above
/// holds too.
#[test]
fn the_platforms_opinion_opens_no_gate() {
    for case in CASES {
        let mut fake = edited(case.voters);
        fake.local = true;
        (case.fault)(&mut fake);
        let planned = fake.pass();
        assert!(planned.reconciler.is_none(), "{:?}: {}", case.says, planned.summary);
    }
}

/// Fault: the status said `not serving` during a rollout, because the restarted member had ended its election as the leader.
#[test]
fn a_member_that_is_elected_without_a_quorum_ends_no_service_and_holds_the_rollout() {
    let mut fake = edited(3);
    fake.member(3).lie =
        Some(|server_status| (server_status.role, server_status.synced) = (Role::Leader, false));

    let boots = [1, 2].map(|id| fake.member(id).boot);
    let planned = fake.run(30);
    let available = planned.status.condition(zk_crd::ConditionType::Available).expect("it is computed");
    assert_eq!(available.status, "True", "{}", available.message);
    assert_eq!([1, 2].map(|id| fake.member(id).boot), boots, "the two that serve were not restarted");
}
