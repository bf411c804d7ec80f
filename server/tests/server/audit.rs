//! The audit log has a line for each change.

use std::process::Child;

use zk_jute::OpCode;

use crate::common::client::{Client, create_request};
use crate::common::ensemble::Ensemble;
use crate::common::process::{LIMIT, Member, eventually, server};

#[test]
fn a_change_has_one_line_in_the_ensemble_although_its_client_has_left() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), "audit.enable=true");
    ensemble.start();
    for (number, member) in ensemble.members.iter().cycle().take(30).enumerate() {
        member
            .client()
            .send(OpCode::Create, &create_request(&format!("/left-{number}"), b"", 0))
            .expect("sent");
    }
    let mut reader = ensemble.members[0].client();
    eventually("all nodes exist", || reader.children("/").expect("children").len() == 31);
    let lines = |number| {
        let line = format!("operation=create\tznode=/left-{number}\tznode_type=persistent\tresult=success");
        ensemble.members.iter().map(|member| member.log().matches(&line).count()).sum::<usize>()
    };
    eventually("each node has one line", || (0..30).all(|number| lines(number) == 1));
}

struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        // Both fail only if the process has ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The paths are too long for one transaction, so the session ends in several.
#[test]
#[ignore = "slow"]
fn each_ephemeral_node_of_a_large_session_has_its_line_with_the_log_turned_off() {
    const NODES: usize = 20_000;
    const AT_ONCE: usize = 500;
    let dir = tempfile::tempdir().expect("directory");
    let (member, log) = (Member::new(dir.path(), "audit.enable=true"), dir.path().join("log"));
    let mut command = server(&["start", "--config", member.config.to_str().expect("path")]);
    command.env("RUST_LOG", "off").stderr(std::fs::File::create(&log).expect("log"));
    let _running = Running(command.spawn().expect("zk-server"));
    let mut client = Client::connect_within(member.client_port, LIMIT);
    for _ in 0..NODES / AT_ONCE {
        for _ in 0..AT_ONCE {
            client
                .send(OpCode::Create, &create_request(&format!("/{}", "e".repeat(100)), b"", 3))
                .expect("sent");
        }
        (0..AT_ONCE).for_each(|_| assert_eq!(client.receive().expect("reply").header.err, 0));
    }
    client.close().expect("closed");
    let count = |text: &str| std::fs::read_to_string(&log).expect("log").matches(text).count();
    eventually("each deletion has its line", || count("operation=ephemeralZNodeDeletion") == NODES);
    assert_eq!(count("znode_type=ephemeral_sequential\tresult=success"), NODES);
    assert_eq!(count("0000019999\t"), 2, "a sequential node has its final name");
}
