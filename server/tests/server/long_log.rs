//! The memory of a start does not depend on the length of the log.

use zk_jute::OpCode;
use zk_jute::request::Request;

use crate::common::client::{Client, create_request};
use crate::common::ensemble::{Ensemble, is_synced};
use crate::common::process::{Member, eventually};

/// The long log has 96 MiB.
const WRITES: usize = 384;
const VALUE_BYTES: usize = 256 << 10;
/// Far less than the long log, and more than the allocator adds by chance.
const ALLOWANCE_KIB: u64 = 32 << 10;
const SETTINGS: &str = "forceSync=no";

fn write(client: &mut Client, count: usize, byte: u8) {
    let value = vec![byte; VALUE_BYTES];
    (0..count).for_each(|_| client.set("/state", &value).expect("set"));
}

/// Starts the member, checks the last write, and returns the peak of its memory in KiB.
fn start(member: &mut Member, byte: u8) -> u64 {
    assert!(member.start().get("/state").expect("get") == vec![byte; VALUE_BYTES], "not the last write");
    member.peak_bytes() as u64 >> 10
}

fn compare_starts(member: &mut Member, stop: fn(&mut Member)) {
    let mut client = member.client();
    client.create("/state", b"").expect("create");
    write(&mut client, 2, 1);
    stop(member);
    let short = start(member, 1);
    let mut client = member.client();
    write(&mut client, WRITES, 2);
    write(&mut client, 1, 3);
    stop(member);
    member.forget_log();
    let long = start(member, 3);
    let log = member.log();
    let loaded = log.lines().find(|line| line.contains("data loaded")).expect("the line of the load");
    let count = loaded.split("transactions=").nth(1).and_then(|rest| rest.split(' ').next()?.parse().ok());
    assert!(count > Some(WRITES), "the log was not long: {loaded}");
    assert!(long < short + ALLOWANCE_KIB, "{short} KiB with a short log, {long} KiB with a long one");
}

/// Fault: a start held all transactions after the snapshot in memory.
#[test]
fn a_standalone_server_starts_from_a_long_log_in_the_memory_of_a_short_one() {
    let dir = tempfile::tempdir().expect("directory");
    let mut member = Member::new(dir.path(), SETTINGS);
    member.spawn(&[]);
    compare_starts(&mut member, |member| assert_eq!(member.terminate(), Some(0)));
}

/// After a kill, a member does not know how much of its log is committed.
#[test]
#[ignore = "slow"]
fn a_killed_member_starts_from_a_long_log_in_the_memory_of_a_short_one() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), SETTINGS);
    ensemble.start();
    let follower = ensemble.others(ensemble.leader())[0];
    compare_starts(&mut ensemble.members[follower], Member::kill);
    eventually("every member takes part", || ensemble.members.iter().all(is_synced));
}

#[test]
fn readers_without_a_leader_see_nothing_of_a_log_that_is_not_known_to_be_committed() {
    let dir = tempfile::tempdir().expect("directory");
    let settings = format!("{SETTINGS}\nreadonlymode.enabled=true");
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), &settings);
    ensemble.start();
    let index = ensemble.others(ensemble.leader())[0];
    let member = &mut ensemble.members[index];
    let mut client = member.client();
    client.create("/state", b"").expect("create");
    write(&mut client, 1, 1);
    member.kill();
    start(member, 1);
    eventually("the start leaves a snapshot", || member.log().contains("snapshot written"));
    write(&mut member.client(), WRITES / 8, 2);
    ensemble.members.iter_mut().for_each(Member::kill);

    let member = &mut ensemble.members[index];
    member.spawn(&[]);
    let mut reader = None;
    eventually("it serves reads", || {
        reader = Client::connect_read_only(member.client_port).ok();
        reader.is_some()
    });
    assert_eq!(reader.expect("a reader").get("/state").expect("get").first(), Some(&1));
}

/// Fault: the end of the log and the copies of the nodes that it changes took a third of the tree's memory on top.
#[test]
#[ignore = "slow"]
fn a_member_that_starts_and_gets_a_snapshot_needs_little_more_memory_than_before() {
    let dir = tempfile::tempdir().expect("directory");
    let settings = format!("{SETTINGS}\nsnapshotSizeFactor=-1\nmemory.limitBytes=172000000");
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), &settings);
    ensemble.start();
    let leader = ensemble.leader();
    let follower = ensemble.others(leader)[0];
    let mut client = ensemble.members[follower].client();
    for round in 0..100 {
        let creates = (0..1000).map(|index| create_request(&format!("/{round}-{index}"), &[1; 100], 0));
        client.call(OpCode::Multi, &Request::Multi(creates.collect())).expect("multi");
    }
    let running = ensemble.members[follower].peak_bytes();
    ensemble.members[follower].kill();
    let mut client = ensemble.members[leader].client();
    (0..600).for_each(|_| client.set("/0-0", b"later").expect("set"));
    ensemble.members[leader].forget_log();
    assert_eq!(ensemble.members[follower].start().get("/0-0").expect("get"), b"later");
    assert!(ensemble.members[leader].log().contains("mode=SNAP"), "the member got no snapshot");
    let started = ensemble.members[follower].peak_bytes();
    println!("{running} bytes while it ran, {started} at the start");
    assert!(started <= running / 5 * 6);
}
