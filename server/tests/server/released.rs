//! A data directory that the first build wrote opens intact.
//!
//! `golden/released` is from a server of commit 8d58c3f that took five writes, was fenced, and stopped.

use std::process::Command;

use crate::common::process::{Member, eventually, server};

#[test]
fn snapshots_logs_and_markers_are_read() {
    let dir = tempfile::tempdir().expect("directory");
    let mut member = Member::new(dir.path(), "");
    let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/golden/released/.");
    assert!(Command::new("cp").args(["-R", sample]).arg(member.data()).status().expect("cp").success());
    member.spawn(&[]);
    eventually("the fence holds", || member.role() == "fenced");
    let server_status = member.server_status().expect("status");
    assert!(
        server_status["fence_reason"] == "sample" && server_status["zxid_logged"] == "0xf",
        "{server_status}"
    );
    let unfenced = server(&["unfence", "--config"]).arg(&member.config).output().expect("unfence");
    assert!(unfenced.status.success(), "{unfenced:?}");
    let mut client = member.client();
    assert_eq!(client.children("/").expect("children"), ["a", "zookeeper"]);
    assert_eq!(client.get("/a").expect("data"), b"three");
    assert_eq!(client.get("/a/b").expect("data"), b"two");
}
