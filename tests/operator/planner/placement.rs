//! Tests where voters run, and the requests that move a member or the lead.

use zk_crd::{ConditionType, LEAD, MOVE, RESYNC, Reason, RequestState};
use zk_plan::{MemberId, NodeCapacity, Volume};

use crate::fake::{Fake, ensemble};
use crate::planned::Plan;

fn cluster(voters: i32, spare_nodes: usize) -> Fake {
    let mut fake = Fake::settled(ensemble(voters, 0));
    let volume = Volume { requested: 10 << 30, capacity: 10 << 30, ..Volume::default() };
    fake.volumes = fake.wanted().ids().map(|id| (id, volume.clone())).collect();
    fake.capacity = Some(NodeCapacity { spare_nodes, zones: 3 });
    fake
}

fn ask(fake: &mut Fake, key: &str, id: u64) {
    fake.annotate(key, &format!("{id}@{}", fake.now));
}

fn request(planned: &Plan) -> (RequestState, &str) {
    (planned.status.requests[0].state, &planned.status.requests[0].message)
}

/// Fault: two voters ran on one node, and the status said "ready".
#[test]
fn a_node_or_a_zone_whose_loss_ends_the_quorum_is_named() {
    let capacity = |spare_nodes, zones| Some(NodeCapacity { spare_nodes, zones });
    for (nodes, capacity, reason) in [
        (&[1, 2, 3][..], capacity(0, 3), Reason::AsExpected),
        (&[1, 2, 2], capacity(1, 1), Reason::VotersShareNode),
        (&[1, 2, 2], None, Reason::VotersShareNode),
        (&[1, 2, 2], capacity(0, 1), Reason::TooFewNodes),
        (&[11, 12, 3], capacity(1, 3), Reason::VotersShareZone),
        (&[11, 12, 3], capacity(1, 2), Reason::AsExpected),
        (&[1, 1, 2, 2, 3], capacity(0, 3), Reason::AsExpected),
        (&[1, 1, 1, 2, 3], capacity(1, 3), Reason::VotersShareNode),
    ] {
        let mut fake = cluster(i32::try_from(nodes.len()).expect("few"), 0);
        fake.capacity = capacity;
        (1..).zip(nodes).for_each(|(id, node)| fake.member(id).store.node = Some(*node));
        let status = fake.pass().status;
        assert!(status.has_reason(ConditionType::VotersSpread, reason), "{nodes:?} {:?}", status.conditions);
        assert!(status.is_true(ConditionType::Ready) && !status.is_true(ConditionType::Degraded));
    }
}

/// Fault: while the resync had taken a vote away, the status advised a move.
#[test]
fn a_resync_is_no_reason_to_move_a_member() {
    let mut fake = cluster(5, 0);
    (1..).zip([1, 1, 2, 2, 3]).for_each(|(id, node)| fake.member(id).store.node = Some(node));
    ask(&mut fake, RESYNC, 5);
    for _ in 0..60 {
        let status = fake.run(1).status;
        assert!(status.is_true(ConditionType::VotersSpread), "{:?}", status.conditions);
    }
    assert_eq!(
        fake.admin_actions(),
        ["make zoo-5 an observer", "fence zoo-5", "resync zoo-5", "make zoo-5 a voter"]
    );
}

#[test]
fn a_leader_hands_over_and_moves_once() {
    let mut fake = cluster(3, 1);
    ask(&mut fake, MOVE, 1);
    assert_eq!(fake.pass().status.requests[0].node.as_deref(), Some("node-1"));
    let planned = fake.run(60);
    assert_eq!(fake.admin_actions(), ["hand over from zoo-1 to zoo-3", "move zoo-1 to a new volume"]);
    assert_eq!(request(&planned), (RequestState::Done, "zoo-1 runs on node node-91"));
    assert!(fake.done() && planned.status.requests[0].node.is_none());
}

#[test]
fn a_move_waits_for_a_free_node_and_for_all_members_and_expires() {
    let mut fake = cluster(5, 0);
    ask(&mut fake, MOVE, 2);
    assert!(request(&fake.run(10)).1.contains("add a node"));
    fake.capacity = Some(NodeCapacity { spare_nodes: 1, zones: 3 });
    fake.crash(MemberId(3), 1900);
    assert!(request(&fake.run(10)).1.contains("zoo-3 takes no full part"));
    let planned = fake.wait(2000);
    assert!(request(&planned).0 == RequestState::Refused && fake.log.is_empty(), "{:?}", fake.log);
}

#[test]
fn the_lead_moves_once_and_only_to_a_voter_that_can_keep_it() {
    let mut fake = cluster(3, 0);
    ask(&mut fake, LEAD, 2);
    assert_eq!((request(&fake.run(10)).0, fake.leader), (RequestState::Done, Some(MemberId(2))));
    fake.lead(MemberId(1));
    fake.run(10);
    fake.member(3).node_problem = Some("is cordoned");
    for id in [3, 9] {
        ask(&mut fake, LEAD, id);
        assert_eq!(request(&fake.run(10)).0, RequestState::Refused);
    }
    assert_eq!(fake.admin_actions(), ["hand over from zoo-1 to zoo-2"]);
}

#[test]
fn a_member_that_gives_zones_to_clients_is_told_its_own_once() {
    let mut fake = cluster(3, 1);
    fake.member(2).zone = Some(String::new());
    fake.run(3);
    assert_eq!(fake.member(2).zone.as_deref(), Some("zone-2"));
    assert_eq!(fake.log.iter().filter(|line| line.starts_with("tell ")).count(), 1, "{:?}", fake.log);
}
