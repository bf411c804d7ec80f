//! Which thread serves a client. The server decides that by the pace of the requests, so this test needs an idle machine.

use crate::common::client::Client;
use crate::common::process::{Member, eventually};

/// How often the threads for clients have gone to sleep.
fn sleeps_beside_the_loop(member: &Member) -> u64 {
    let threads = std::fs::read_dir(format!("/proc/{}/task", member.pid())).expect("the threads").flatten();
    let sleeps = |status: String| {
        let line = status
            .strip_prefix("Name:\tnet\n")?
            .lines()
            .find_map(|line| line.strip_prefix("voluntary_ctxt_switches:"));
        line?.trim().parse::<u64>().ok()
    };
    threads.filter_map(|thread| sleeps(std::fs::read_to_string(thread.path().join("status")).ok()?)).sum()
}

#[test]
fn a_client_that_waits_for_each_write_moves_to_the_loop_and_leaves_it_when_it_only_reads() {
    let _turn = crate::turn();
    let dir = tempfile::tempdir().expect("directory");
    let mut member = Member::new(dir.path(), "forceSync=no");
    let mut client = member.start();
    client.create("/a", b"").expect("create");
    let mut sleeps_in_50 = |request: fn(&mut Client)| {
        let before = sleeps_beside_the_loop(&member);
        (0..50).for_each(|_| request(&mut client));
        sleeps_beside_the_loop(&member).saturating_sub(before)
    };
    eventually("the loop serves the writes", || {
        sleeps_in_50(|client| client.set("/a", b"").expect("set")) < 5
    });
    eventually("another thread serves the reads", || {
        sleeps_in_50(|client| _ = client.get("/a").expect("get")) >= 10
    });
}
