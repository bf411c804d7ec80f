//! Peers talking to each other through the shortest possible world: instant links, a disk that works. What the
//! simulator does with faults, these tests do by hand where one exact effect matters.

use std::sync::mpsc;

use crate::mini::{World, create_request};
use zk_core::config::Rules;
use zk_core::effect::{ClientMessage, Effect, HaltReason, Observation, PersistOp};
use zk_core::input::{DiskError, Input};
use zk_core::peer_status::Role;
use zk_jute::election::{Notification, PeerState};
use zk_jute::request::{MultiResult, Request, Response};
use zk_jute::{ErrorCode, ServerId, Zxid};

#[test]
fn three_members_elect_the_highest_id_and_serve() {
    let mut world = World::new(3, 0);
    world.run_ms(2_000);
    assert_eq!(world.peer_status(3).role, Role::Leading);
    for id in 1..=3 {
        assert!(world.peer_status(id).serving, "{id}: {:?}", world.peer_status(id));
        assert_eq!(world.peer_status(id).current_epoch.get(), 1);
    }
}

#[test]
fn a_write_through_a_follower_reaches_every_member() {
    let mut world = World::new(3, 1);
    world.run_ms(2_000);
    let session = world.create_session(1);
    assert_eq!(world.create(1, session, 1, "/a"), 0);
    world.run_ms(100);
    let zxid = world.peer_status(3).zxid_applied;
    assert_eq!(zxid, Zxid::new(zk_jute::Epoch::new(1), 2));
    for id in 1..=4 {
        assert_eq!(world.peer_status(id).zxid_applied, zxid, "member {id}");
        assert!(world.tree_has(id, "/a"), "member {id}");
        assert_eq!(world.digest(id), world.digest(3));
    }
}

#[test]
fn a_follower_acknowledges_only_what_is_durable() {
    let mut world = World::new(3, 0);
    world.run_ms(2_000);
    let session = world.create_session(3);
    world.hold_disk(1);
    world.hold_disk(2);
    assert_eq!(world.try_create(3, session, 1, "/a"), None, "no quorum has logged it");
    world.release_disk(1);
    assert_eq!(world.reply(3, 1), Some(0));
    assert!(!world.tree_has(2, "/a"), "member 2 has the COMMIT but not the log");
    world.release_disk(2);
    assert!(world.tree_has(2, "/a"));
}

#[test]
fn a_failed_accepted_epoch_ends_leadership_before_any_member_reads_it() {
    // ZOOKEEPER-4781, 1291.
    let mut world = World::new(3, 0);
    world.fail_next(
        3,
        |op| matches!(op, PersistOp::WriteAcceptedEpoch(_)),
        DiskError::NoSpace("test".into()),
    );
    world.run_ms(5_000);
    for id in 1..=3 {
        let peer_status = world.peer_status(id);
        assert!(peer_status.accepted_epoch >= peer_status.current_epoch, "member {id}: {peer_status:?}");
    }
    assert_eq!(world.peer_status(2).role, Role::Leading, "the member with the working disk leads");
}

/// Fault: a member that could not write its accepted epoch voted again at once. Two others led in turns, each with its vote, and
/// never found each other.
#[test]
fn a_member_that_may_not_write_rests_before_it_votes_again() {
    let mut world = World::new(3, 0);
    let epoch = |op: &PersistOp| matches!(op, PersistOp::WriteAcceptedEpoch(_));
    world.fail_next(1, epoch, DiskError::Corrupt("permission denied".into()));
    world.run_ms(500);
    assert_eq!(world.peer_status(1).role, Role::Loading, "{:?}", world.peer_status(1));
    world.run_ms(5_000);
    assert!(world.peer_status(1).serving, "{:?}", world.peer_status(1));
}

#[test]
fn a_failed_fsync_ends_the_process() {
    let mut world = World::new(3, 0);
    world.run_ms(2_000);
    let session = world.create_session(3);
    world.fail_next(1, |op| matches!(op, PersistOp::Append { .. }), DiskError::SyncFailed("test".into()));
    assert_eq!(world.create(3, session, 1, "/a"), 0);
    assert!(matches!(world.halted(1), Some(HaltReason::DiskFailed(_))));
}

#[test]
fn a_draining_leader_hands_over_and_halts_clean() {
    let mut world = World::new(3, 0);
    world.run_ms(2_000);
    let session = world.create_session(1);
    assert_eq!(world.create(1, session, 1, "/a"), 0);
    world.drain(3);
    world.run_ms(3_000);
    let Some(HaltReason::Drained { zxid, resigned, last_acked }) = world.halted(3) else {
        panic!("{:?}", world.halted(3))
    };
    assert!(resigned);
    assert_eq!(zxid, Zxid::new(zk_jute::Epoch::new(1), 2));
    assert_eq!(last_acked, Some((zxid.epoch(), zxid)));
    assert_eq!(world.peer_status(2).role, Role::Leading);
    assert!(world.tree_has(1, "/a") && world.tree_has(2, "/a"));
}

/// Fault: the leader's word for its successor counted as a vote, so that the last member led without followers until
/// `initLimit`; clients that wanted no more than to read had to wait for that too.
#[test]
fn the_last_member_of_a_majority_that_stops_does_not_lead() {
    let mut world = World::new(3, 0);
    world.run_ms(2_000);
    world.drain(1);
    world.drain(3);
    world.run_ms(1_500);
    assert!(matches!(world.halted(3), Some(HaltReason::Drained { .. })));
    assert_eq!(world.peer_status(2).role, Role::Looking);
}

#[test]
fn a_session_moves_to_another_member() {
    let mut world = World::new(3, 0);
    world.run_ms(2_000);
    let session = world.create_session(1);
    world.reattach(2, session);
    assert_eq!(world.create(2, session, 1, "/b"), 0);
    assert_eq!(world.try_create(1, session, 2, "/c"), None, "the old connection has lost the session");
    assert!(world.messages(1).iter().any(|message| matches!(message, ClientMessage::Close)));
}

#[test]
fn a_standalone_server_commits_what_is_durable() {
    let mut world = World::standalone();
    world.run_ms(10);
    let session = world.create_session(1);
    world.hold_disk(1);
    assert_eq!(world.try_create(1, session, 1, "/a"), None);
    world.release_disk(1);
    assert_eq!(world.reply(1, 1), Some(0));
    world.drain(1);
    world.run_ms(100);
    assert!(matches!(world.halted(1), Some(HaltReason::Drained { .. })));
}

#[test]
fn a_session_that_is_not_heard_from_expires_everywhere() {
    let mut world = World::new(3, 0);
    world.run_ms(2_000);
    let session = world.create_session(1);
    world.run_ms(40_000);
    for id in 1..=3 {
        assert!(!world.has_session(id, session), "member {id}");
    }
}

/// Fault: touches counted with the timeout that the session was created with, not with the one its client had negotiated
/// since, so that the session of a client that was told 40 s, and pinged every 13, was closed after 10.
#[test]
fn a_session_lives_by_the_timeout_it_negotiated_last() {
    for member in [1, 3] {
        let mut world = World::new(3, 0);
        world.run_ms(2_000);
        assert_eq!(world.peer_status(3).role, Role::Leading);
        let session = world.create_session(member);
        world.reattach_for(member, session, 40_000);
        for _ in 0..3 {
            world.run_ms(13_000);
            world.touch(member, session, 40_000);
        }
        world.run_ms(30_000);
        assert!(world.has_session(3, session), "through member {member}");
        world.run_ms(20_000);
        assert!(!world.has_session(3, session), "through member {member}: it is not heard from any more");
    }
}

/// Fault: the connection that a session had left went on reading and watching in its name at the leader.
#[test]
fn a_session_that_moves_away_from_the_leader_leaves_no_connection_behind() {
    let mut world = World::new(3, 0);
    world.run_ms(2_000);
    let session = world.create_session(3);
    world.reattach(2, session);
    assert!(world.messages(3).iter().any(|message| matches!(message, ClientMessage::Close)));
    assert_eq!(world.create(2, session, 1, "/b"), 0);
}

/// A leader whose disk hung went on to lead: followers committed without it, its own tree stood still, and its clients
/// were never answered.
#[test]
fn a_leader_whose_disk_hangs_leaves_within_sync_limit() {
    let mut world = World::new(3, 0);
    world.run_ms(2_000);
    let session = world.create_session(1);
    world.hold_disk(3);
    assert_eq!(world.create(1, session, 1, "/a"), 0, "the followers are a quorum");
    world.run_ms(800);
    assert_eq!(world.peer_status(3).role, Role::Leading, "within syncLimit it may recover");
    world.run_ms(1_500);
    assert_ne!(world.peer_status(3).role, Role::Leading);
    assert!(!world.peer_status(3).serving);
    assert_eq!(world.peer_status(2).role, Role::Leading, "the others have gone on");
    world.release_disk(3);
    world.run_ms(6_000);
    assert!(world.tree_has(3, "/a") && world.peer_status(3).serving);
}

/// An observer whose disk hung served its old tree for ever and gathered every transaction in memory.
#[test]
fn an_observer_whose_disk_hangs_stops_serving_within_sync_limit() {
    let mut world = World::new(3, 1);
    world.run_ms(2_000);
    let session = world.create_session(1);
    world.hold_disk(4);
    assert_eq!(world.create(1, session, 1, "/a"), 0);
    world.run_ms(800);
    assert!(world.peer_status(4).serving, "within syncLimit it may recover");
    world.run_ms(400);
    assert!(!world.peer_status(4).serving);
    world.release_disk(4);
    world.run_ms(2_000);
    assert!(world.tree_has(4, "/a") && world.peer_status(4).serving);
}

/// The leader may be dead to a follower's writes and alive to its reads: the follower itself must notice its disk.
#[test]
fn a_follower_whose_disk_hangs_stops_serving_within_sync_limit() {
    let mut world = World::new(3, 0);
    world.run_ms(2_000);
    let session = world.create_session(2);
    world.hold_disk(1);
    assert_eq!(world.create(2, session, 1, "/a"), 0);
    world.run_ms(1_200);
    assert!(!world.peer_status(1).serving);
    world.release_disk(1);
    world.run_ms(6_000);
    assert!(world.tree_has(1, "/a") && world.peer_status(1).serving);
}

/// Votes that came while a member read its disk were dropped, and a better vote does not answer a worse one of its
/// round: the two waited for the next repetition, up to a minute away.
#[test]
fn votes_that_come_while_the_disk_is_read_are_kept_for_the_election() {
    let mut world = World::new(2, 0);
    world.hold_disk(1);
    world.run_ms(6_400);
    world.release_disk(1);
    world.run_ms(1_000);
    assert_eq!(world.peer_status(2).role, Role::Leading);
    assert!(world.peer_status(1).serving && world.peer_status(2).serving);
}

/// A standalone server whose counter ran out began an election among no voters, which never ended.
#[test]
fn a_standalone_server_goes_on_in_the_next_epoch_when_the_counter_runs_out() {
    let mut world = World::standalone();
    world.start_at(1, Zxid::new(zk_jute::Epoch::ZERO, u32::MAX - 0x1_0000));
    world.run_ms(10);
    let session = world.create_session(1);
    assert_eq!(world.create(1, session, 1, "/a"), 0);
    assert_eq!(world.create(1, session, 2, "/b"), 0);
    assert_eq!(world.peer_status(1).role, Role::Standalone);
    assert_eq!(world.peer_status(1).zxid_applied, Zxid::new(zk_jute::Epoch::new(1), 2));
}

const EPHEMERAL: i32 = 1;

fn with_local_sessions(upgrading: bool) -> World {
    let rules = Rules { local_sessions: true, local_sessions_upgrading: upgrading, ..Rules::default() };
    let mut world = World::with_rules(3, 1, &rules);
    world.run_ms(2_000);
    assert_eq!(world.peer_status(3).role, Role::Leading);
    world
}

#[test]
fn a_local_session_writes_without_a_transaction_of_its_own_and_is_known_nowhere_else() {
    for member in [1, 3, 4] {
        let mut world = with_local_sessions(true);
        let before = world.peer_status(3).zxid_applied;
        let session = world.create_session(member);
        assert_eq!(world.peer_status(3).zxid_applied, before, "member {member}");
        assert_eq!(world.peer_status(member).local_sessions, 1);
        assert_eq!(world.create(member, session, 1, "/a"), 0);
        assert!((1..=4).all(|id| !world.has_session(id, session)));
        assert!(world.refuses(if member == 1 { 2 } else { 1 }, session), "it cannot move");
        world.reattach(member, session);
        assert_eq!(world.ask(member, session, 2, &Request::CloseSession), Some(0));
        assert_eq!(
            world.peer_status(3).zxid_applied.counter(),
            before.counter() + 1,
            "the close is no transaction"
        );
        assert_eq!(world.peer_status(member).local_sessions, 0);
        assert!(world.refuses(member, session));
    }
}

#[test]
fn the_first_ephemeral_node_makes_a_local_session_one_of_the_ensemble() {
    for member in [1, 3, 4] {
        let mut world = with_local_sessions(true);
        let session = world.create_session(member);
        let multi = Request::Multi(vec![create_request("/a", 0), create_request("/e", EPHEMERAL)]);
        assert_eq!(world.ask(member, session, 1, &multi), Some(0), "member {member}");
        assert_eq!(world.peer_status(member).local_sessions, 0);
        assert!((1..=4).all(|id| world.has_session(id, session)));
        let other = if member == 1 { 2 } else { 1 };
        world.reattach(other, session);
        assert_eq!(world.ask(other, session, 2, &create_request("/f", EPHEMERAL)), Some(0));
        world.run_ms(20_000);
        assert!((1..=4).all(|id| !world.tree_has(id, "/e") && !world.tree_has(id, "/f")), "it expires");
        assert!(world.tree_has(3, "/a"));
    }
}

#[test]
fn without_upgrades_a_local_session_is_told_why_it_gets_no_ephemeral_node() {
    let refused = ErrorCode::EphemeralOnLocalSession as i32;
    for member in [1, 3] {
        let mut world = with_local_sessions(false);
        let session = world.create_session(member);
        assert_eq!(world.ask(member, session, 1, &create_request("/e", EPHEMERAL)), Some(refused));
        let multi = Request::Multi(vec![create_request("/a", 0), create_request("/e", EPHEMERAL)]);
        world.ask(member, session, 2, &multi);
        let Some(ClientMessage::Reply { response: Response::Multi(results), .. }) =
            world.messages(member).last()
        else {
            panic!("{:?}", world.messages(member).last())
        };
        assert_eq!(results[1], MultiResult::Error(refused));
        assert_eq!(world.create(member, session, 3, "/a"), 0, "the session goes on");
        assert!(!world.tree_has(member, "/e"));
    }
}

#[test]
fn a_local_session_expires_at_its_member_unless_it_is_heard_from() {
    let mut world = with_local_sessions(true);
    let (quiet, loud) = (world.create_session(1), world.create_session(1));
    for _ in 0..4 {
        world.run_ms(6_000);
        world.touch(1, loud, 10_000);
    }
    assert_eq!(world.peer_status(1).local_sessions, 1);
    assert!(world.messages(1).iter().any(|message| matches!(message, ClientMessage::Close)));
    assert!(world.refuses(1, quiet));
    assert_eq!(world.create(1, loud, 1, "/a"), 0);
}

/// Fault: it dialled a voter that takes no observers until initLimit.
#[test]
fn an_observer_that_is_refused_asks_the_next_member() {
    let mut world = World::new(3, 3);
    world.run_ms(1_900);
    for id in 4..=6 {
        assert!(world.peer_status(id).serving, "observer {id}");
    }
}

/// Fault: the leader refused an observer with a later configuration for ever, and no member named a command.
#[test]
fn a_leader_names_the_remedy_for_a_member_with_a_later_configuration() {
    for state in [PeerState::Looking, PeerState::Observing] {
        let mut world = World::with_rules(3, 1, &Rules { reconfig_enabled: true, ..Rules::default() });
        world.run_ms(2_000);
        let (said, notes) = mpsc::channel();
        world.tamper = Some(Box::new(move |_, effect| {
            if let Effect::Observe(Observation::LogLine(text)) = effect {
                said.send(text.clone()).expect("the test reads the notes");
            }
        }));
        let config = "server.3=h3:2888:3888\nserver.4=h4:2888:3888:observer\nversion=600000001";
        let notification = Notification {
            state,
            leader: ServerId(4),
            zxid: Zxid(-1),
            election_epoch: 0,
            peer_epoch: 0,
            version: 2,
            config: Some(config.into()),
        };
        world.input(3, Input::Vote { from: ServerId(4), notification });
        world.run_ms(10);
        assert!(notes.try_iter().any(|text| text.contains("`zk-server resign`")), "{state:?}");
    }
}
