//! SASL and identities of the connection itself.

use std::sync::Arc;

use zk_jute::ErrorCode;

use super::*;
use crate::pipeline::auth::certificate_ids;
use crate::sasl::{Credentials, DigestClient, DigestServer, SaslServer, Service, Users};

fn credentials(password: &str) -> Arc<Credentials> {
    Arc::new(Credentials([("bob".to_owned(), password.to_owned())].into()))
}

impl Rig {
    /// The answer to a SASL token: its error and the server's token.
    fn sasl(&mut self, token: &str) -> (i32, Option<Bytes>) {
        self.send(1, &Request::Sasl { token: token.to_owned().into() });
        let (_, _, err, body) = self.only_reply();
        (err, Reader::new(body).buffer().expect("a token"))
    }

    /// Logs in with `password` where `secret` is right.
    fn login(&mut self, password: &str) -> (i32, Option<Bytes>) {
        let server =
            DigestServer::new(Service::Client, Users::new(credentials("secret")), "nonce".to_owned());
        self.conn.offer_sasl(SaslServer::Digest(server));
        let mut client = DigestClient::new(Service::Client, credentials(password), "cnonce".to_owned());
        let (err, challenge) = self.sasl("");
        assert_eq!(err, 0);
        let response = client.respond(&challenge.expect("a challenge")).expect("a response");
        self.sasl(&response)
    }
}

#[test]
fn a_login_with_sasl_gives_an_identity_and_a_failed_one_ends_the_connection() {
    let super_user = |config: &mut ClientConfig| config.rules.sasl_super_users = vec!["bob".into()];
    let mut rig = Rig::connected_with(super_user);
    let (err, token) = rig.login("secret");
    assert!(err == 0 && token.is_some_and(|token| token.starts_with(b"rspauth=")));
    let schemes: Vec<_> = rig.conn.ids().iter().map(|id| id.scheme.to_string()).collect();
    assert_eq!(schemes, ["ip", "sasl", "super"]);

    let mut rig = Rig::connected();
    assert_eq!(rig.login("wrong"), (ErrorCode::AuthFailed as i32, None));
    let why = rig.conn.closing().expect("a reason").to_string();
    assert!(why.starts_with("authentication failed: sasl: user \""), "{why}");
}

#[test]
fn who_fails_to_log_in_goes_on_only_where_that_is_allowed_and_no_login_is_asked_for() {
    let mut rig = Rig::connected_with(|config| config.rules.allow_sasl_failed = true);
    assert_eq!(rig.login("wrong"), (0, None));
    assert_eq!((rig.conn.closing(), rig.conn.ids().len()), (None, 1));
    let mut rig = Rig::connected_with(|config| {
        config.rules.allow_sasl_failed = true;
        config.rules.required_schemes = vec!["sasl".into()];
    });
    assert_eq!(rig.login("wrong"), (ErrorCode::SessionClosedRequireAuth as i32, None));
    assert!(rig.conn.closing().is_some());
}

#[test]
fn the_subject_of_a_certificate_is_an_identity_and_may_be_the_super_user() {
    let rules = Rules { x509_super_user: Some("CN=root".into()), ..Rules::default() };
    let mut rig = Rig::new();
    rig.conn.introduce(certificate_ids("CN=root", &rules)).expect("short");
    let ids: Vec<_> = rig.conn.ids().iter().map(|id| format!("{}:{}", id.scheme, id.id)).collect();
    assert_eq!(ids, ["ip:10.0.0.1", "super:CN=root", "x509:CN=root"]);
    let long = "x".repeat(1 << 20);
    assert!(rig.conn.introduce(certificate_ids(&long, &rules)).is_err());
}

/// Fault: a member that lagged refused the password of a new chroot.
#[test]
fn a_member_catches_up_before_it_refuses_a_password() {
    for (comes, err) in [(true, ErrorCode::Ok), (false, ErrorCode::SessionClosedRequireAuth)] {
        let mut rig = Rig::connected_with(|config| {
            config.rules.required_schemes = vec!["chroot".into()];
            config.chroots_of =
                |tree, _| tree.node("/record").map(|_| "/app".to_owned()).into_iter().collect();
        });
        rig.create("/before");
        rig.send(-4, &Request::Auth { kind: 0, scheme: "digest".into(), auth: "app:secret".into() });
        rig.send(1, &get("/", false));
        let [sync] = rig.sent()[..] else { panic!("one sync") };
        assert_eq!(rig.xids(), [0; 0]);
        rig.create(if comes { "/record" } else { "/other" });
        rig.reply(sync, 0, Response::Empty);
        let packets = rig.packets();
        let [Packet::Reply { xid: -4, err: 0, .. }, Packet::Reply { xid: 1, err: got, .. }] = packets[..]
        else {
            panic!("{packets:?}")
        };
        assert_eq!((got, rig.conn.closing().is_none()), (err as i32, comes));
    }
}
