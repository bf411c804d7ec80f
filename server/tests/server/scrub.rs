//! Damage at rest, while the members run.

use std::os::unix::fs::FileExt;

use crate::common::ensemble::Ensemble;
use crate::common::process::{Member, eventually};

const SETTINGS: &str = "selfCheck.intervalMs=20\npreAllocSize=64";

/// Flips a bit in the newest file of this kind that has the znode.
fn damage(member: &Member, kind: &str) {
    let files = std::fs::read_dir(member.data().join("version-2")).expect("its data").flatten();
    let named = files.filter(|file| file.file_name().to_string_lossy().starts_with(kind));
    let with_znode = named.filter_map(|file| {
        let at = std::fs::read(file.path()).ok()?.windows(6).position(|bytes| bytes == b"/first")?;
        Some((file.path(), at as u64))
    });
    let (path, at) = with_znode.max().expect("a file with the znode");
    std::fs::File::options()
        .write(true)
        .open(path)
        .and_then(|file| file.write_all_at(b"g", at + 1))
        .expect("damage");
}

fn repairs(member: &Member) -> usize {
    member.log().matches("scrub: a start needs no damaged file any more").count()
}

/// Fault: the damage stayed unseen until a power cut, and then no member could start.
#[test]
fn members_that_are_all_damaged_at_one_place_write_their_data_again() {
    let dir = tempfile::tempdir().expect("directory");
    let mut ensemble = Ensemble::new(3, |id| dir.path().join(id.to_string()), SETTINGS);
    ensemble.start();
    let mut client = ensemble.members[0].client();
    for path in ["/first", "/second"] {
        client.create(path, b"data").expect("create");
    }
    for member in &ensemble.members {
        eventually("it has the writes", || member.client().get("/second").is_ok());
        damage(member, "log.");
    }
    // A follower needs a write between its snapshots.
    eventually("all have repaired their files", || {
        client.set("/second", b"data").expect("set");
        ensemble.members.iter().all(|member| repairs(member) == 1)
    });
    ensemble.members.iter_mut().for_each(Member::kill);
    ensemble.start();
    for member in &ensemble.members {
        assert!(member.client().get("/first").is_ok(), "{}", member.log());
    }
}

#[test]
fn an_idle_standalone_server_repairs_its_log_and_its_snapshot() {
    let dir = tempfile::tempdir().expect("directory");
    let mut member = Member::new(dir.path(), SETTINGS);
    let mut client = member.start();
    client.create("/first", b"data").expect("create");
    for (before, kind) in ["log.", "snapshot."].into_iter().enumerate() {
        damage(&member, kind);
        eventually("it has repaired its files", || repairs(&member) > before);
    }
    member.kill();
    assert!(member.start().get("/first").is_ok(), "{}", member.log());
}
