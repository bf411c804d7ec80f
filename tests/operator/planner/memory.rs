//! Tests members whose memory fills up or runs out: what the status says, and that a higher limit reaches them.

use zk_crd::ConditionType;
use zk_plan::status::summary;
use zk_plan::status::summary::Severity;
use zk_plan::{MemberId, UpgradeDelay};

use crate::fake::{Fake, Quality, ensemble};

const MI: u64 = 1 << 20;

/// Three members with a limit of 256 MiB, half of which the data may take.
fn limited() -> Fake {
    let mut fake = Fake::settled(ensemble(3, 0));
    fake.limit_memory(256 * MI);
    fake.run(200);
    assert!(fake.done(), "{}", fake.picture());
    fake.log.clear();
    fake
}

/// The reason of the condition, and the lines of `kubectl zk status`.
fn told(fake: &mut Fake) -> (String, Vec<String>) {
    let status = fake.pass().status;
    let reason = status.condition(ConditionType::MemoryHealthy).expect("it is computed").reason.clone();
    (reason, summary::lines(&status, "kubectl", fake.now).into_iter().map(|(_, line)| line).collect())
}

#[test]
fn a_refusal_is_reported_with_its_remedy_until_znodes_are_deleted() {
    let mut fake = limited();
    fake.data_bytes = 128 * MI;
    let line = "The leader refuses writes that add data, because the members have memory for only 128 MiB \
                of it: delete znodes, or raise limits.memory in spec.resources (0 s).";
    assert_eq!(told(&mut fake), ("MemoryFull".to_owned(), vec![line.to_owned()]));
    assert_eq!(summary::of(&fake.ensemble, fake.now), (Severity::Bad, "serving, refuses new data"));
    let status = fake.run(30).status;
    assert!(status.is_true(ConditionType::Available) && status.is_true(ConditionType::Degraded));
    assert_eq!(fake.log, [""; 0], "no step helps");
    fake.data_bytes = 32 * MI;
    assert_eq!(fake.pass().status.memory.as_deref(), Some("25%"));
    assert_eq!(summary::of(&fake.ensemble, fake.now), (Severity::Good, "ready"));
}

#[test]
fn the_remedy_names_a_setting_that_overrides_the_limit() {
    let mut fake = limited();
    fake.data_bytes = 128 * MI;
    fake.spec().config.insert("memory.dataMaxBytes".to_owned(), (128 * MI).to_string());
    let (_, lines) = told(&mut fake);
    assert!(lines.iter().any(|line| line.contains("raise memory.dataMaxBytes in spec.config")), "{lines:?}");
}

#[test]
fn a_server_without_a_limit_is_healthy() {
    let status = Fake::settled(ensemble(3, 0)).pass().status;
    assert!(status.is_true(ConditionType::MemoryHealthy) && status.memory.as_deref() == Some("0%"));
}

/// Fault: the status said "ready" as soon as a killed member ran again.
#[test]
fn a_kill_is_reported_for_an_hour() {
    let mut fake = limited();
    let (killed_at, line) =
        (fake.now, format!("(OOMKilled), last at {}: raise the memory in spec.resources", fake.now));
    fake.kill_for_memory(MemberId(2), 3);
    assert_eq!(told(&mut fake).0, "OutOfMemory");
    assert!(fake.wait(1790).status.is_true(ConditionType::Ready));
    let (_, lines) = told(&mut fake);
    assert!(lines[0].contains("zoo-2") && lines[0].contains(&line), "{lines:?}");
    assert!(lines.len() == 2 && lines[1].ends_with("--previous`"), "{lines:?}");
    assert_eq!(summary::of(&fake.ensemble, fake.now), (Severity::Good, "ready"));
    let status = fake.run(10).status;
    assert_eq!(summary::of(&fake.ensemble, fake.now), (Severity::Good, "ready"));
    assert_eq!(status.members[1].oom_killed_at.as_ref().map(|time| time.0), Some(killed_at));
}

/// A reconcile and a tick. Of the first `victims` members, those with the old limit last a moment longer than they need to join.
fn starve(fake: &mut Fake, victims: u64, tick: u32) {
    for id in (1..=victims).filter(|_| tick.is_multiple_of(12)) {
        if fake.member(id).memory_limit == Some(256 * MI) {
            fake.kill_for_memory(MemberId(id), 3);
        }
    }
    fake.pass();
    fake.tick();
}

/// Fault: members that were killed soon after each election never got the higher limit.
#[test]
#[ignore = "slow"]
fn a_higher_limit_reaches_members_that_are_full_or_are_killed_again_and_again() {
    for (victims, hold) in [(0, None), (1, Some(UpgradeDelay::Unhealthy)), (2, None), (3, None)] {
        let mut fake = limited();
        (fake.data_bytes, fake.upgrade_delay) = (128 * MI, hold);
        for tick in 0..400 {
            if tick == 40 {
                assert_ne!(told(&mut fake).0, "AsExpected");
                fake.limit_memory(512 * MI);
            }
            starve(&mut fake, victims, tick);
        }
        fake.upgrade_delay = None;
        assert!(fake.done(), "{victims} are killed: {}", fake.picture());
        assert_eq!(told(&mut fake), ("AsExpected".to_owned(), Vec::new()));
    }
}

#[test]
fn a_template_that_does_not_start_reaches_one_of_the_killed_members() {
    let mut fake = limited();
    fake.limit_memory(512 * MI);
    fake.edit(1001, Quality::Crashes);
    (0..200).for_each(|tick| starve(&mut fake, 3, tick));
    assert_eq!(fake.restarted().len(), 1, "{}", fake.picture());
}

/// Fault: the setting reached all members, and the ensemble refused each create.
#[test]
fn a_setting_below_the_data_restarts_no_member() {
    for (key, mebibytes) in [("memory.limitBytes", 128), ("memory.dataMaxBytes", 32)] {
        let mut fake = limited();
        fake.data_bytes = 60 * MI;
        fake.spec().config.insert(key.to_owned(), (mebibytes * MI).to_string());

        let planned = fake.run(60);

        assert_eq!(fake.restarted().len(), 0, "{}", fake.picture());
        assert!(planned.summary.contains(&format!("{key} in spec.config")), "{}", planned.summary);
        fake.obey(&fake.next_command().expect("a command"));
        fake.run(60);
        assert!(fake.done() && fake.spec().config.is_empty(), "{}", fake.picture());
    }
}
