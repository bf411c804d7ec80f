//! Appends that outrun the snapshots wait. In this world a snapshot ends only when the test says so.

use zk_core::effect::HaltReason;
use zk_core::input::Input;
use zk_core::space::{DiskSpace, Volume};
use zk_jute::{SessionId, Zxid};

use crate::mini::World;

/// A standalone server on a small volume, its session, and the xid of the first request that has to wait.
fn with_held_append() -> (World, SessionId, i32) {
    let mut world = World::standalone();
    world.run_ms(10);
    world.snapshots_hang = true;
    let volume = Volume { total: 16_000, free: 16_000 };
    let space = DiskSpace { snapshot_count: 3, snapshot_bytes: 100_000, ..DiskSpace::on(volume) };
    world.input(1, Input::Space(Box::new(space)));
    let session = world.create_session(1);
    let waits = (1..100).find(|xid| world.try_create(1, session, *xid, &format!("/n{xid}")).is_none());
    (world, session, waits.expect("an append waits long before the volume is full"))
}

#[test]
fn held_appends_go_on_in_order_when_the_snapshot_is_written() {
    let (mut world, session, xid) = with_held_append();
    assert_eq!(world.try_create(1, session, xid + 1, &format!("/n{xid}/child")), None);
    world.input(1, Input::SnapshotDone { zxid: Zxid::ZERO, result: Ok(()) });
    assert_eq!([world.reply(1, xid), world.reply(1, xid + 1)], [Some(0), Some(0)]);
}

#[test]
fn a_snapshot_that_hangs_holds_an_append_for_half_of_sync_limit() {
    let (mut world, _, xid) = with_held_append();
    world.run_ms(499);
    assert_eq!(world.reply(1, xid), None);
    world.run_ms(1);
    assert_eq!(world.reply(1, xid), Some(0));
}

#[test]
fn a_stop_writes_the_held_appends() {
    let (mut world, _, _) = with_held_append();
    let held = Zxid(world.peer_status(1).zxid_applied.0 + 1);
    world.drain(1);
    assert!(
        matches!(world.halted(1), Some(HaltReason::Drained { zxid, resigned: false, .. }) if zxid == held)
    );
}
