//! A running ensemble changes its session passwords, and no member refuses the password of a session that may be alive.

use std::collections::BTreeMap;

use zk_crd::ConditionType;
use zk_plan::{Timestamp, TransitionLevel, TransitionStage};

use crate::beginnings::ask_for_restore;
use crate::fake::{Fake, ensemble, quorum_tls};

/// The default of `maxSessionTimeout`.
const TIMEOUT: i64 = 40;

/// Runs until the ensemble is ready, or until a member has the level `until`.
fn run(fake: &mut Fake, last_given: &mut BTreeMap<bool, Timestamp>, until: Option<TransitionLevel>) {
    for _ in 0..900 {
        let ready = fake.pass().status.is_true(ConditionType::Ready);
        let levels: Vec<TransitionLevel> =
            fake.members.values().map(|member| TransitionStage::of(&member.revision).sessions).collect();
        last_given.extend(levels.iter().map(|level| (*level >= TransitionLevel::Preferred, fake.now)));
        for (secret, given) in &*last_given {
            let refuses = if *secret { TransitionLevel::Off } else { TransitionLevel::Required };
            let alive = fake.now.duration_since(*given).as_secs() < TIMEOUT;
            assert!(!(alive && levels.contains(&refuses)), "a session is lost:\n{}", fake.picture());
        }
        if until.map_or(ready, |until| levels.contains(&until)) {
            return assert_eq!(ready, fake.done());
        }
        fake.tick();
    }
    panic!("it does not arrive:\n{}", fake.picture());
}

#[test]
fn no_session_is_lost_on_the_way_there_or_back() {
    for (voters, turn) in
        [(1, None), (3, None), (3, Some(TransitionLevel::Preferred)), (3, Some(TransitionLevel::Required))]
    {
        let (mut fake, mut last_given) = (Fake::settled(ensemble(voters, 1)), BTreeMap::new());
        fake.spec().secret_session_passwords = true;
        fake.spec().tls = turn.map(|_| quorum_tls("zoo-tls"));
        run(&mut fake, &mut last_given, turn);
        fake.spec().secret_session_passwords = false;
        run(&mut fake, &mut last_given, None);
    }
}

#[test]
fn a_new_ensemble_begins_with_the_secret() {
    let mut fake = Fake::new(ensemble(3, 0));
    fake.spec().secret_session_passwords = true;
    fake.run(60);
    assert!(fake.done() && fake.restarted().is_empty(), "{}", fake.picture());
}

/// Fault: a restore ends all sessions, and yet each member restarted three times while the applications came back.
#[test]
fn a_restored_ensemble_begins_with_the_secret() {
    let mut fake = Fake::new(ensemble(3, 0));
    fake.spec().secret_session_passwords = true;
    ask_for_restore(&mut fake, vec![77]);
    fake.run(60);
    assert!(fake.done() && fake.restarted().is_empty(), "{}", fake.picture());
}

#[test]
fn the_status_calls_passwords_guessable_only_while_a_member_gives_out_javas() {
    let is_listed =
        |fake: &mut Fake| fake.pass().status.open.iter().any(|open| open.contains("session passwords"));
    let mut fake = Fake::settled(ensemble(3, 0));
    assert!(!is_listed(&mut fake));

    fake.member(2).lie = Some(|server_status| server_status.secret_session_passwords = false);
    assert!(is_listed(&mut fake));
}
