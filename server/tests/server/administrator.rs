//! The administrator of `DigestAuthenticationProvider.superPasswordFile`.

use zk_core::pipeline::auth::id;
use zk_jute::OpCode;
use zk_jute::consts::perms;
use zk_jute::records::Acl;
use zk_jute::request::Request;

use crate::common::process::{Member, eventually};

fn can_list(member: &Member, credentials: &str) -> bool {
    let mut client = member.client();
    client.login(credentials).and_then(|()| client.children("/")).is_ok()
}

#[test]
fn the_administrator_gets_past_each_acl_and_each_required_login_with_the_present_password() {
    let closed = "enforce.auth.enabled=true\nenforce.auth.schemes=chroot";
    for extra in ["", closed, "DigestAuthenticationProvider.enabled=false"] {
        let dir = tempfile::tempdir().expect("directory");
        let file = dir.path().join("password");
        std::fs::write(&file, "first\n").expect("password");
        let settings = format!("DigestAuthenticationProvider.superPasswordFile={}\n{extra}", file.display());
        let mut member = Member::new(dir.path(), &settings);

        let mut client = member.start();
        client.login("super:first").expect("login");
        let acl = Some(vec![Acl { perms: perms::READ, id: id("ip", "192.0.2.1") }]);
        client.call(OpCode::SetAcl, &Request::SetAcl { path: "/".into(), acl, version: -1 }).expect("setAcl");
        assert!(can_list(&member, "super:first"), "{extra}");
        assert!(
            !["super:wrong", "super:", "other:first"].iter().any(|login| can_list(&member, login)),
            "{extra}"
        );

        std::fs::write(&file, "").expect("password");
        eventually("the warning", || member.log().contains("password cannot be read"));
        assert!(can_list(&member, "super:first") && !can_list(&member, "super:"), "{extra}");

        std::fs::write(&file, "second").expect("password");
        eventually("the new password", || can_list(&member, "super:second"));
        assert!(!can_list(&member, "super:first") && !member.log().contains("second\""), "{extra}");
    }
}
