//! Members under a real limit of memory: no load gets one killed, and each can start again.

use std::thread;

use rustix::process::Signal;
use zk_jute::request::{MultiResult, Request, Response, xid};
use zk_jute::{ErrorCode, OpCode};

use crate::common::cgroup::Cgroup;
use crate::common::client::{Client, create_request, set_request};
use crate::common::ensemble::{Ensemble, is_synced};
use crate::common::process::{LIMIT, Member, eventually};

const MIB: usize = 1 << 20;
const SETTINGS: &str = "maxClientCnxns=0\nmaxSessionTimeout=60000\nsnapSizeLimitInKb=200000";
const REFUSED: &str = "error -1";

fn delete(path: String) -> Request {
    Request::Delete { path: path.into(), version: -1 }
}

/// Returns false if the guard refuses the multi.
fn multi(client: &mut Client, requests: impl Iterator<Item = Request>) -> bool {
    let Ok(Response::Multi(results)) = client.call(OpCode::Multi, &Request::Multi(requests.collect())) else {
        panic!("no answer to a multi");
    };
    let refused = results.contains(&MultiResult::Error(ErrorCode::SystemError as i32));
    assert!(refused || matches!(results[0], MultiResult::Ok(..)), "{:?}", &results[..2]);
    !refused
}

fn memory(member: &Member, field: &str) -> serde_json::Value {
    member.facts().expect("the member runs")["memory"][field].clone()
}

/// Runs `count` clients at once, spread over `ports`. If a member falls behind, it closes its connections: its clients
/// go on at the next attempt.
fn at_once(ports: &[u16], count: usize, work: impl Fn(usize, &mut Client) -> std::io::Result<()> + Sync) {
    thread::scope(|scope| {
        for index in 0..count {
            let (port, work) = (ports[index % ports.len()], &work);
            scope.spawn(move || {
                eventually("a client is done", || {
                    work(index, &mut Client::connect_within(port, LIMIT)).is_ok()
                });
            });
        }
    });
}

fn overwrite(ports: &[u16], clients: usize, path: impl Fn(usize) -> String + Sync) {
    at_once(ports, clients, |index, client| client.set(&path(index), &vec![index as u8; 1_000_000]));
}

/// Adds large and small nodes until the guard acts. Returns the number of large ones.
fn grow(client: &mut Client) -> usize {
    for round in 0.. {
        if let Err(error) = client.create(&format!("/large/{round}"), &vec![1; 1_000_000]) {
            assert_eq!(error.to_string(), REFUSED);
            return round;
        }
        if !multi(client, (0..700).map(|n| create_request(&format!("/small/{round}-{n}"), &[1; 50], 0))) {
            return round + 1;
        }
    }
    unreachable!("the rounds have no end")
}

#[test]
fn no_load_gets_a_member_killed_and_deletes_bring_the_service_back() {
    // The pages of a file system in memory would count towards the limit.
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("directory");
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), SETTINGS);
    for (index, member) in ensemble.members.iter_mut().enumerate() {
        member.cgroup = Some(Cgroup::with_memory(&index.to_string(), 256 * MIB));
    }
    ensemble.start();
    let ports: Vec<u16> = ensemble.members.iter().map(|member| member.client_port).collect();
    let leader = ensemble.leader();
    let [first, second] = ensemble.others(leader)[..] else { panic!("two followers") };
    let report = |ensemble: &mut Ensemble, after: &str| {
        assert!(ensemble.members.iter_mut().all(Member::is_running), "a member was killed by {after}");
        println!(
            "most resident MiB after {after}: {:?}",
            ensemble.members.iter().map(|member| member.peak_bytes() / MIB).collect::<Vec<_>>()
        );
    };
    assert_eq!(memory(&ensemble.members[first], "limit_bytes"), 256 * MIB);
    let mut client = ensemble.members[leader].client();
    ["/large", "/small", "/dir"].iter().for_each(|path| client.create(path, b"").expect("create"));
    for from in (0..8000).step_by(2000) {
        assert!(multi(
            &mut client,
            (from..from + 2000).map(|n| create_request(&format!("/dir/{n:0400}"), b"", 0))
        ));
    }
    let large = grow(&mut client);
    assert_eq!(memory(&ensemble.members[leader], "full"), true);
    report(&mut ensemble, "growth");

    overwrite(&ports, 300, |index| format!("/large/{}", index % large));
    report(&mut ensemble, "large writes");
    let pairs =
        (0..20_000).map(|n| if n % 2 == 0 { create_request("/m", b"", 0) } else { delete("/m".into()) });
    let pairs = Request::Multi(pairs.collect());
    at_once(&ports, 9, |_, client| client.call(OpCode::Multi, &pairs).map(drop));
    report(&mut ensemble, "large multis");
    let mut listers: Vec<Client> = (0..200).map(|_| ensemble.members[leader].client()).collect();
    for lister in &mut listers {
        lister
            .send(OpCode::GetChildren, &Request::GetChildren { path: "/dir".into(), watch: true })
            .expect("send");
    }
    listers
        .iter_mut()
        .rev()
        .for_each(|lister| assert!(lister.read_frame().expect("a listing").len() > 8000 * 400));
    report(&mut ensemble, "listings");

    ensemble.members[first].kill();
    ensemble.members[first].start();
    ensemble.members[second].kill();
    ensemble.members[leader].forget_log();
    overwrite(&[ports[leader]], large, |index| format!("/large/{index}"));
    ensemble.members[second].start();
    assert!(ensemble.members[leader].log().contains("mode=SNAP"));
    report(&mut ensemble, "a restart and a SNAP");

    let mut client = ensemble.members[second].client();
    assert_eq!(client.create("/more", &vec![1; 1_000_000]).expect_err("still full").to_string(), REFUSED);
    assert!(multi(&mut client, (0..large / 4).map(|index| delete(format!("/large/{index}")))));
    client.create("/more", &vec![1; 1_000_000]).expect("there is room again");
    assert_eq!(memory(&ensemble.members[ensemble.leader()], "full"), false);
    report(&mut ensemble, "deletes");
}

#[test]
fn the_smallest_voter_sets_the_limit_also_while_it_is_down() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::below(dir.path(), 3);
    let config = ensemble.members[0].config.clone();
    let text = std::fs::read_to_string(&config).expect("configuration");
    ensemble.members[1..].iter_mut().for_each(|member| member.spawn(&[]));
    let leader = ensemble.leader();
    std::fs::write(&config, format!("{text}memory.dataMaxBytes=3000000\n")).expect("configuration");
    ensemble.members[0].start();
    ensemble.members[0].kill();
    let mut client = ensemble.members[leader].client();
    let made = (0..9).take_while(|n| client.create(&format!("/{n}"), &vec![0; 1_000_000]).is_ok()).count();
    assert_eq!((made, memory(&ensemble.members[leader], "data_max_bytes")), (2, 3_000_000.into()));
    eventually("the log names the cause", || ensemble.members[leader].log().contains("memory is full"));
    std::fs::write(&config, text).expect("configuration");
    ensemble.members[0].spawn(&[]);
    eventually("the member is back", || is_synced(&ensemble.members[0]));
    client.create("/more", &vec![0; 1_000_000]).expect("each voter has room now");
}

/// Fault: a follower that stood still made its leader hold 512 MiB for it.
#[test]
fn a_follower_that_stands_still_costs_its_leader_no_more_than_the_budget() {
    let dir = tempfile::tempdir().expect("directory");
    let settings = format!("{SETTINGS}\nsyncLimit=100\nmemory.limitBytes={}", 128 * MIB);
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), &settings);
    ensemble.start();
    let leader = &ensemble.members[ensemble.leader()];
    let follower = &ensemble.members[ensemble.others(ensemble.leader())[0]];
    let mut client = leader.client();
    client.create("/a", b"").expect("create");
    follower.signal(Signal::STOP);
    (0..150).for_each(|_| client.set("/a", &vec![1; 1_000_000]).expect("writes go on"));
    assert!(
        leader.peak_bytes() < 128 * MIB && leader.log().contains("MiB behind"),
        "{}",
        leader.peak_bytes()
    );
    follower.signal(Signal::CONT);
    eventually("the follower is back", || {
        let mut client = follower.client();
        client.sync("/a").is_ok() && client.get("/a").is_ok_and(|data| data.len() == 1_000_000)
    });
}

/// Fault: a burst of more than 65,536 events ended the connection of a client that read at full speed.
/// `ZK_BURST_EVENTS` sets another number of events.
#[test]
fn each_watcher_gets_every_event_of_one_transaction() {
    let count: usize =
        std::env::var("ZK_BURST_EVENTS").map_or(70_000, |count| count.parse().expect("a number"));
    let dir = tempfile::tempdir().expect("directory");
    let mut member = Member::new(dir.path(), &format!("{SETTINGS}\ncloseSessionTxn.enabled=false"));
    let mut owner = member.start();
    for from in (0..count).step_by(10_000) {
        assert!(multi(
            &mut owner,
            (from..count.min(from + 10_000)).map(|n| create_request(&format!("/{n}"), b"", 1))
        ));
    }
    let mut watchers: Vec<Client> = (0..3).map(|_| member.client()).collect();
    for watcher in &mut watchers {
        watcher.call(OpCode::AddWatch, &Request::AddWatch { path: "/".into(), mode: 1 }).expect("a watch");
    }
    owner.send(OpCode::CloseSession, &Request::CloseSession).expect("send");
    thread::scope(|scope| {
        for watcher in &mut watchers {
            scope.spawn(move || {
                (0..count).for_each(|_| {
                    assert_eq!(watcher.receive().expect("an event").header.xid, xid::NOTIFICATION)
                });
                watcher.send(OpCode::SetData, &set_request("/missing", b"")).expect("send");
                assert_eq!(watcher.receive().expect("a reply").header.err, ErrorCode::NoNode as i32);
            });
        }
    });
}
