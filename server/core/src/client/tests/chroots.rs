//! The passwords of chroots: their expiry, and `enforceChroots`.

use zk_jute::ErrorCode;
use zk_jute::keeper::{Filter, KeeperRequest};
use zk_jute::request::{CreateRequest, MultiResult};

use super::*;
use crate::client::CloseReason;

const NO_AUTH: i32 = ErrorCode::NoAuth as i32;

/// The password counts while `/record` exists.
fn logged_in(enforce_chroots: bool) -> Rig {
    let mut rig = Rig::connected_with(|config| {
        (config.rules.required_schemes, config.rules.enforce_chroots) =
            (vec!["chroot".into()], enforce_chroots);
        config.chroots_of =
            |tree, _| tree.node("/record").map(|_| "/apps/a".to_owned()).into_iter().collect();
    });
    rig.shared.set_extensions(crate::shared::Extensions::Announced);
    ["/record", "/apps", "/apps/a", "/apps/ab"].into_iter().for_each(|path| _ = rig.create(path));
    rig.log_in("app");
    rig.send(1, &get("/keeper/feature_flags", false));
    drop((rig.output(), rig.commands()));
    rig
}

fn create(path: &str, flags: i32) -> Request {
    Request::Create(CreateRequest {
        op: OpCode::Create,
        path: path.into(),
        data: None,
        acl: Some(vec![Acl::open()]),
        flags,
        ttl: -1,
    })
}

fn is_refused(enforce_chroots: bool, request: &Request) -> bool {
    let mut rig = logged_in(enforce_chroots);
    rig.send(2, request);
    rig.sent().is_empty() && rig.only_reply().2 == NO_AUTH
}

#[test]
fn each_request_outside_the_chroot_is_refused_only_with_the_setting() {
    for (path, is_outside) in [
        ("/apps/a", false),
        ("/apps/a/x", false),
        ("/apps/ab", true),
        ("/apps", true),
        ("/", true),
        ("", true),
    ] {
        for request in [
            get(path, false),
            get(path, true),
            set(path),
            Request::Delete { path: path.into(), version: -1 },
            Request::GetAcl { path: path.into() },
            Request::SetAcl { path: path.into(), acl: Some(vec![Acl::open()]), version: -1 },
            Request::GetChildren2 { path: path.into(), watch: true },
            Request::GetAllChildrenNumber { path: path.into() },
            Request::AddWatch { path: path.into(), mode: 1 },
            Request::MultiRead(vec![get("/apps/a", false), get(path, false)]),
            Request::Keeper(KeeperRequest::List {
                path: path.into(),
                watch: false,
                filter: Filter::All,
                details: None,
            }),
            Request::Keeper(KeeperRequest::ListRecursive { path: path.into(), limit: 9 }),
            Request::Keeper(KeeperRequest::RemoveRecursive { path: path.into(), limit: 9 }),
        ] {
            assert_eq!([true, false].map(|on| is_refused(on, &request)), [is_outside, false], "{request:?}");
        }
    }
}

#[test]
fn a_library_finds_the_parents_and_the_configuration_and_creates_nothing_beside_the_chroot() {
    let exists = |path: &str| Request::Exists { path: path.into(), watch: false };
    for request in [
        exists("/"),
        exists("/apps"),
        create("/apps", 0),
        create("/apps/a/", 2),
        get("/zookeeper/config", true),
    ] {
        assert!(!is_refused(true, &request), "{request:?}");
    }
    for request in
        [exists("/apps/ab"), create("/keeper", 0), create("/apps/a", 2), create("/apps", 3), create("/", 2)]
    {
        assert!(is_refused(true, &request), "{request:?}");
    }
}

#[test]
fn no_multi_no_pipeline_and_no_resumed_watch_leaves_the_chroot() {
    let mut rig = logged_in(true);
    rig.send(2, &Request::Multi(vec![set("/apps/a"), set("/apps/ab"), set("/apps/a")]));
    let errors = [0, NO_AUTH, ErrorCode::RuntimeInconsistency as i32].map(MultiResult::Error);
    assert_eq!(
        Response::decode(OpCode::Multi, &mut Reader::new(rig.only_reply().3)),
        Ok(Response::Multi(errors.into()))
    );
    let both = || vec!["/apps/ab".into(), "/apps/a".into()];
    let (exist, persistent_recursive) = (vec!["/apps/ab".into()], vec!["/".into()]);
    rig.send(
        -8,
        &Request::SetWatches2 {
            relative_zxid: 9,
            data: both(),
            exist,
            child: both(),
            persistent: vec![],
            persistent_recursive,
        },
    );
    assert_eq!((rig.xids(), rig.shared.watches.lock().count_of(CONN)), (vec![-8], 2));
    (3..)
        .zip([set("/apps/a"), get("/apps/ab", false), set("/apps/a")])
        .for_each(|(xid, request)| rig.send(xid, &request));
    assert_eq!(rig.sent(), [3, 5]);
    [3, 5].into_iter().for_each(|xid| rig.reply(xid, 0, Response::Empty));
    assert!(matches!(rig.packets()[1], Packet::Reply { xid: 4, err, .. } if err == ErrorCode::NoAuth as i32));
}

/// Fault: a client that only repeated its login kept its connection, and got events.
#[test]
fn a_connection_ends_with_its_password_and_gets_no_further_event() {
    let mut rig = logged_in(false);
    rig.send(2, &get("/apps/a", true));
    rig.output();
    rig.apply(OpCode::Delete, Txn::Delete { path: "/record".into() });
    rig.limit(None);
    rig.set("/apps/a");
    rig.drive();
    assert_eq!(
        (rig.xids(), rig.conn.closing()),
        (vec![], Some(&CloseReason::PasswordRefused("app".to_owned())))
    );
}

#[test]
fn a_client_without_its_login_renews_no_session_and_gets_no_memory() {
    let mut rig = Rig::connected_with(|config| config.rules.required_schemes = vec!["sasl".into()]);
    rig.now.mono = rig.now.mono.plus_ms(5000);
    rig.log_in("app");
    rig.conn.on_progress(rig.now);
    assert!(rig.commands().is_empty());
    rig.input.extend_from_slice(&100_000_i32.to_be_bytes());
    rig.drive();
    assert_eq!(rig.conn.closing(), Some(&CloseReason::AuthRequired));
}
