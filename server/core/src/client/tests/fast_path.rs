//! A connection that shares its thread with the core.

use super::*;
use crate::client::CloseReason;

fn fast_path() -> Rig {
    let mut rig = Rig::connected();
    rig.create("/a");
    assert!(rig.conn.begin_fast_path());
    rig
}

#[test]
fn a_request_that_may_take_long_and_all_behind_it_wait_for_the_end_of_the_fast_path() {
    let large = Request::SetData { path: "/a".into(), data: Some(vec![0; 100_000].into()), version: -1 };
    let login = Request::Auth { kind: 0, scheme: "digest".into(), auth: "u:p".into() };
    for long in [
        Request::GetAllChildrenNumber { path: "/".into() },
        Request::MultiRead(vec![get("/a", false)]),
        login,
        large,
    ] {
        let mut rig = Rig::connected_with(|config| config.request_allowance = 16 << 10);
        rig.create("/a");
        assert!(rig.conn.begin_fast_path());
        let list = Request::GetChildren { path: "/".into(), watch: true };
        (1..).zip([get("/a", true), list]).for_each(|(xid, request)| rig.send(xid, &request));
        assert_eq!((rig.xids(), rig.conn.must_leave_fast_path()), (vec![1, 2], false));
        rig.send(3, &long);
        rig.send(4, &set("/a"));
        assert_eq!(
            (rig.xids(), rig.sent(), rig.conn.must_leave_fast_path()),
            (vec![], vec![], true),
            "{long:?}"
        );
        rig.conn.end_fast_path();
        rig.drive();
        assert_eq!([rig.xids(), rig.sent()].concat(), [3, 4], "{long:?}");
    }
}

#[test]
fn the_fast_path_does_not_begin_while_a_long_read_waits_behind_a_write() {
    let mut rig = Rig::connected();
    rig.send(1, &set("/a"));
    rig.send(2, &Request::GetAllChildrenNumber { path: "/".into() });
    assert!(!rig.conn.begin_fast_path());
    rig.reply(1, 0, Response::Empty);
    assert!(rig.conn.begin_fast_path());
}

#[test]
fn many_watches_of_a_closed_connection_go_as_long_work() {
    let mut rig = fast_path();
    (0..3000)
        .for_each(|number| rig.send(1, &Request::Exists { path: format!("/{number}").into(), watch: true }));
    rig.conn.close(CloseReason::ByServer);
    assert!(rig.shared.watches.lock().count_of(CONN) > 1000 && rig.conn.must_leave_fast_path());
    rig.conn.take_long_work().expect("long work").run();
    assert_eq!(rig.shared.watches.lock().count_of(CONN), 0);
}
