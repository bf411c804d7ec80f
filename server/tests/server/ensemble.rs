//! Three real members: election, replication, the loss of a member, and a clean stop.

use std::time::{Duration, Instant};

use crate::common::client::{Client, admin, word};
use crate::common::ensemble::{Ensemble, is_synced};
use crate::common::process::{LIMIT, Member, eventually, free_port, server};
use zk_jute::OpCode;
use zk_jute::request::{Request, Response};

/// Writes through any member that answers, until `count` writes are acknowledged. Returns their paths.
fn write_through(ensemble: &Ensemble, members: &[usize], prefix: &str, count: usize) -> Vec<String> {
    let mut acknowledged = Vec::new();
    let began = Instant::now();
    let mut attempt = 0;
    while acknowledged.len() < count {
        assert!(began.elapsed() < LIMIT, "only {} of {count} writes", acknowledged.len());
        let member = &ensemble.members[members[attempt % members.len()]];
        let Ok(mut client) = Client::connect(member.client_port) else {
            attempt += 1;
            std::thread::sleep(Duration::from_millis(50));
            continue;
        };
        while acknowledged.len() < count {
            let path = format!("/{prefix}-{attempt}");
            attempt += 1;
            match client.create(&path, b"v") {
                Ok(()) => acknowledged.push(path),
                Err(_) => break,
            }
        }
    }
    acknowledged
}

/// Checks that `member` has every acknowledged path when it has caught up.
fn assert_has(ensemble: &Ensemble, member: usize, paths: &[String]) {
    let mut client = ensemble.members[member].client();
    client.sync("/").expect("sync");
    let children = client.children("/").expect("children");
    for path in paths {
        assert!(
            children.contains(&path[1..].to_owned()),
            "{path} was acknowledged and is not at member {}",
            member + 1
        );
    }
}

fn digests_agree(ensemble: &Ensemble) -> bool {
    let server_status: Vec<_> = ensemble.members.iter().filter_map(Member::server_status).collect();
    let last = |server_status: &serde_json::Value| {
        server_status["digests"].as_array().and_then(|all| all.last().cloned())
    };
    server_status.len() == ensemble.members.len()
        && server_status.windows(2).all(|pair| last(&pair[0]) == last(&pair[1]))
}

#[test]
fn three_members_elect_replicate_and_agree() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::below(dir.path(), 3);
    ensemble.start();
    let leader = ensemble.leader();
    let all = [0, 1, 2];
    let paths = write_through(&ensemble, &all, "w", 60);
    all.iter().for_each(|member| assert_has(&ensemble, *member, &paths));
    eventually("the digests agree", || digests_agree(&ensemble));
    let server_status = ensemble.members[leader].server_status().expect("status");
    assert_eq!(server_status["synced_voters"].as_array().map(Vec::len), Some(3), "{server_status:#}");
    for member in &ensemble.members {
        let server_status = member.server_status().expect("status");
        assert_eq!(server_status["leader_id"].as_u64(), Some(leader as u64 + 1));
        assert_eq!(server_status["accepted_epoch"], server_status["accepted_epoch_disk"]);
        assert_eq!(server_status["current_epoch"], server_status["current_epoch_disk"]);
    }
    let state = admin(ensemble.members[leader].admin_port, "/commands/zabstate").expect("zabstate");
    assert_eq!((state["zabstate"].as_str(), state["is_leader"].as_bool()), (Some("broadcast"), Some(true)));
}

#[test]
fn a_killed_leader_costs_no_acknowledged_write_and_comes_back() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::below(dir.path(), 3);
    ensemble.start();
    let mut acknowledged = Vec::new();
    for round in 0..2 {
        let leader = ensemble.leader();
        acknowledged.extend(write_through(&ensemble, &[0, 1, 2], &format!("before{round}"), 20));
        ensemble.members[leader].kill();
        let others = ensemble.others(leader);
        acknowledged.extend(write_through(&ensemble, &others, &format!("after{round}"), 20));
        others.iter().for_each(|member| assert_has(&ensemble, *member, &acknowledged));
        ensemble.members[leader].spawn(&[]);
        eventually("the killed member takes part again", || is_synced(&ensemble.members[leader]));
        assert_has(&ensemble, leader, &acknowledged);
    }
    eventually("the digests agree", || digests_agree(&ensemble));
}

#[test]
fn a_session_moves_to_another_member_with_its_ephemerals() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::below(dir.path(), 3);
    ensemble.start();
    let leader = ensemble.leader();
    let others = ensemble.others(leader);
    let mut client = ensemble.members[others[0]].client();
    client.create_ephemeral("/mine").expect("create");
    let (session, password) = (client.session, client.password.clone());
    ensemble.members[others[0]].kill();
    let mut client = None;
    eventually("the session is resumed", || {
        client = Client::resume(ensemble.members[others[1]].client_port, session, password.clone(), 0).ok();
        client.is_some()
    });
    let mut client = client.expect("resumed");
    assert!(client.children("/").expect("children").contains(&"mine".to_owned()));
    client.close().expect("close");
    let mut reader = ensemble.members[leader].client();
    assert!(!reader.children("/").expect("children").contains(&"mine".to_owned()));
}

#[test]
fn a_drained_leader_resigns_and_the_others_go_on_at_once() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::below(dir.path(), 3);
    ensemble.start();
    let leader = ensemble.leader();
    let others = ensemble.others(leader);
    let before = write_through(&ensemble, &others, "before", 10);
    let config = ensemble.members[leader].config.clone();
    let drain = server(&["drain", "--config", config.to_str().expect("path")]).output().expect("drain");
    let report: serde_json::Value = serde_json::from_slice(&drain.stdout).expect("JSON");
    assert_eq!(
        (report["drained"].as_bool(), report["resigned"].as_bool()),
        (Some(true), Some(true)),
        "{report}"
    );
    assert_eq!(ensemble.members[leader].wait().code(), Some(0));
    let began = Instant::now();
    let after = write_through(&ensemble, &others, "after", 10);
    println!("failover after a resignation took {:?}", began.elapsed());
    for member in others {
        assert_has(&ensemble, member, &before);
        assert_has(&ensemble, member, &after);
    }
    ensemble.members[leader].spawn(&[]);
    eventually("it takes part again", || is_synced(&ensemble.members[leader]));
}

#[test]
fn a_wiped_member_is_given_everything_by_the_leader() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::below(dir.path(), 3);
    ensemble.start();
    let leader = ensemble.leader();
    let paths = write_through(&ensemble, &[0, 1, 2], "w", 40);
    let wiped = ensemble.others(leader)[0];
    assert_eq!(ensemble.members[wiped].terminate(), Some(0));
    std::fs::remove_dir_all(ensemble.members[wiped].data().join("version-2")).expect("wipe");
    let more = write_through(&ensemble, &[leader], "m", 600);
    ensemble.members[wiped].spawn(&[]);
    eventually("the wiped member takes part", || is_synced(&ensemble.members[wiped]));
    assert_has(&ensemble, wiped, &paths);
    assert_has(&ensemble, wiped, &more);
    eventually("the digests agree", || digests_agree(&ensemble));
}

#[test]
fn two_members_without_the_third_serve_and_one_alone_does_not() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::below(dir.path(), 3);
    ensemble.members[..2].iter_mut().for_each(Member::spawn_initialized);
    write_through(&ensemble, &[0, 1], "w", 10);
    let leader = ensemble.leader();
    let other = if leader == 0 { 1 } else { 0 };
    ensemble.members[leader].kill();
    eventually("the last one stops serving", || ensemble.members[other].role() == "looking");
    assert!(Client::connect(ensemble.members[other].client_port).is_err(), "no quorum, no session");
    assert!(ensemble.members[other].is_running());
}

#[test]
fn a_member_that_lost_its_leader_serves_reads_to_those_who_asked_for_no_more() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), "readonlymode.enabled=true");
    ensemble.start();
    let mut client = ensemble.members[0].client();
    client.create("/a", b"x").expect("create");
    assert_eq!(word(ensemble.members[0].client_port, "isro"), "rw");
    for other in [1, 2] {
        ensemble.members[other].kill();
    }
    let port = ensemble.members[0].client_port;
    eventually("it serves reads", || word(port, "isro") == "ro");
    assert!(word(port, "srvr").contains("Mode: read-only"));
    assert_eq!(ensemble.members[0].server_status().expect("status")["synced"], false);
    Client::connect(port).err().expect("a client that may want to write");
    let mut reader = Client::connect_read_only(port).expect("a reader");
    assert_eq!(reader.get("/a").expect("a read"), b"x");
    let refused = reader.set("/a", b"y").expect_err("a write");
    assert!(refused.to_string().contains("-119"), "{refused}");
    Client::connect_read_only(port).expect("another").close().expect("an orderly end");

    ensemble.members[1].spawn(&[]);
    eventually("the readers are sent away", || reader.ping().is_err());
    let mut client = ensemble.members[0].client();
    client.set("/a", b"y").expect("there is a leader again");
    let mut reader = Client::connect_read_only(port).expect("a reader at a server that writes");
    reader.set("/a", b"z").expect("may write there");
}

#[test]
fn a_local_session_is_known_to_its_member_until_it_has_an_ephemeral_node() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), "localSessionsEnabled=true");
    ensemble.start();
    let leader = ensemble.leader();
    let other = ensemble.others(leader)[0];
    for (home, away) in [(leader, other), (other, leader)] {
        let ports = [home, away].map(|member| ensemble.members[member].client_port);
        let taken_up =
            |client: &Client, port: u16| Client::resume(port, client.session, client.password.clone(), 0);
        let mut client = Client::connect(ports[0]).expect("a session");
        client.create("/a", b"x").expect("a write");
        assert!(taken_up(&client, ports[1]).is_err(), "no other server knows it");
        let mut client = taken_up(&client, ports[0]).expect("its own member does");
        client.create_ephemeral("/e").expect("an ephemeral node");
        let mut client = taken_up(&client, ports[1]).expect("it is one of the ensemble");
        assert!(client.children("/").expect("children").contains(&"e".to_owned()));
        client.close().expect("a close");
        let mut client = Client::connect(ports[0]).expect("another");
        client.sync("/").expect("sync");
        assert_eq!(client.children("/").expect("children"), ["a", "zookeeper"]);
        client.call(OpCode::Delete, &Request::Delete { path: "/a".into(), version: -1 }).expect("a delete");
    }
}

#[test]
fn a_leader_that_is_to_lead_only_takes_in_no_clients() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), "leaderServes=no");
    ensemble.start();
    let leader = ensemble.leader();
    let port = |member: usize| ensemble.members[member].client_port;
    assert!(Client::connect(port(leader)).is_err());
    assert!(word(port(leader), "srvr").contains("Mode: leader"));
    for member in ensemble.others(leader) {
        Client::connect(port(member))
            .expect("a session")
            .create(&format!("/{member}"), b"")
            .expect("a write");
    }
}

/// Fault: a member did not start while the name of one of its addresses did not resolve.
#[test]
fn one_of_several_addresses_is_enough_to_serve() {
    let dir = tempfile::tempdir().expect("directory");
    let ports: Vec<u16> = (0..4).map(|_| free_port()).collect();
    let line = format!("127.0.0.1:{}:{}|not-there.invalid:{}:{}", ports[0], ports[1], ports[2], ports[3]);
    let mut member = Member::new(
        dir.path(),
        &format!(
            "initLimit=20\nsyncLimit=10\nstandaloneEnabled=false\nmultiAddress.enabled=true\nserver.1={line}\n"
        ),
    );
    std::fs::write(member.data().join("myid"), "1").expect("myid");
    member.start().create("/a", b"").expect("create");
    eventually("the other address is waited for", || member.log().contains("not-there.invalid"));
}

/// Fault: each member opened its `observerMasterPort` at the start, observers too. With the same port for all members
/// of a machine, all but one ended. In upstream only followers open it, while they follow.
#[test]
fn members_of_one_machine_may_share_their_observer_master_port() {
    let dir = tempfile::tempdir().expect("directory");
    let observer = format!(
        "observerMasterPort={}\nserver.3=127.0.0.1:{}:{}:observer",
        free_port(),
        free_port(),
        free_port()
    );
    let mut ensemble = Ensemble::new(2, |id| dir.path().join(id.to_string()), &observer);
    ensemble.members.iter_mut().for_each(Member::spawn_initialized);
    // A follower that does not serve yet refuses the observer, which then goes to the leader.
    ensemble.members.iter().for_each(|member| drop(member.client()));
    let written = std::fs::read_to_string(&ensemble.members[0].config).expect("configuration");
    let shared = written.split_once("initLimit").expect("what all members have").1;
    let mut member = Member::new(&dir.path().join("3"), &format!("initLimit{shared}"));
    std::fs::write(member.data().join("myid"), "3").expect("myid");
    member.start().create("/through-a-follower", b"").expect("create");
    let observers = |member: usize| {
        let answer = word(ensemble.members[member].client_port, "mntr");
        answer.lines().any(|line| line == "zk_synced_observers\t1")
    };
    let leader = ensemble.leader();
    eventually("the follower has the observer", || observers(1 - leader));
    assert!(!observers(leader));
    ensemble.members.push(member);
}

/// A client that waits for each write moves to the loop. It leaves the loop for a long read and for a large request.
#[test]
fn a_connection_gets_its_answers_while_it_changes_threads() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), "");
    ensemble.start();
    let follower = &ensemble.members[ensemble.others(ensemble.leader())[0]];
    let mut client = follower.client();
    client.create("/a", b"").expect("create");
    let (count, large) = (Request::GetAllChildrenNumber { path: "/a".into() }, vec![7; 900_000]);
    for round in 1..=4 {
        let began = Instant::now();
        while began.elapsed().as_millis() < 300 {
            client.set("/a", b"short").expect("set");
        }
        client.create(&format!("/a/{round}"), b"").expect("create");
        if round % 2 == 0 {
            client.set("/a", &large).expect("set");
            assert!(client.get("/a").expect("get") == large);
        }
        assert_eq!(client.call(count.op(), &count).expect("count"), Response::Number(round));
    }
    client.close().expect("close");
}
