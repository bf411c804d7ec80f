//! How far `acceptedEpoch` counts beside an intact hard state.

use crate::common::*;
use zk_jute::Epoch;
use zk_store::{MemDisk, Store};

const FAR: [&str; 3] = ["1000", "9000000", "2147483647"];

/// A member that has accepted epoch 1, and whose file then says `text`.
fn with_accepted_file(text: &str) -> MemDisk {
    let disk = two_logs();
    write(&disk, "acceptedEpoch", text.as_bytes());
    disk
}

fn assert_accepted(disk: &MemDisk, expected: u32) {
    assert_eq!(recovered(disk).1.accepted, Epoch::new(expected));
    assert_eq!(read(disk, "acceptedEpoch"), expected.to_string().as_bytes());
}

/// Fault: the whole ensemble went on in that epoch, or its leader refused the member.
#[test]
fn a_start_corrects_a_far_epoch() {
    for text in FAR {
        assert_accepted(&with_accepted_file(text), 1);
    }
}

#[test]
fn neither_a_resync_nor_trust_keeps_a_far_epoch() {
    for (text, trusts) in FAR.into_iter().flat_map(|text| [(text, false), (text, true)]) {
        let disk = with_accepted_file(text);
        remove(&disk, "log.100000004");
        let mut store = Store::open(disk.clone(), config());
        store.recover(TreeSnapshot::default).expect_err("a log is missing");
        if trusts {
            store.trust(0).expect("no fault").expect("no refusal");
        } else {
            store.begin_resync(0, "", None).expect("a marker");
        }
        assert_accepted(&disk, 1);
    }
}

#[test]
fn a_promise_of_a_java_server_is_kept() {
    assert_accepted(&with_accepted_file("4"), 4);

    // That server has followed a leader which had skipped epochs, and has then accepted the next one.
    let disk = with_accepted_file("9000001");
    write(&disk, "currentEpoch", b"9000000");
    assert_accepted(&disk, 9_000_001);
}
