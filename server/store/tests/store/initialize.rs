//! The file `initialize` of a member whose logs have their own directory.

use std::path::Path;

use crate::common::*;
use zk_jute::Zxid;
use zk_store::mem_disk::Survival;
use zk_store::{Disk, MemDisk, Store, StoreConfig};

const IN_DATA_DIR: &str = "/data/initialize";
const IN_LOG_DIR: &str = "/logs/initialize";

fn split() -> StoreConfig {
    StoreConfig { log_dir: "/logs".into(), autocreate: false, ..config() }
}

/// The directories of a member that has started once, without a history.
fn empty() -> MemDisk {
    let disk = MemDisk::new();
    assert!(recovered_with(&disk, split()).1.history.is_missing());
    disk
}

fn place(disk: &MemDisk, marker: &str) {
    let marker = Path::new(marker);
    drop(disk.create(marker).expect("create"));
    disk.sync_dir(marker.parent().expect("a directory")).expect("sync");
}

/// Deletes each file of both data directories whose name begins with `prefix`.
fn lose(disk: &MemDisk, prefix: &str) {
    for dir in ["/data/version-2", "/logs/version-2"].map(Path::new) {
        for name in disk.list(dir).expect("list").iter().filter(|name| name.starts_with(prefix)) {
            disk.remove(&dir.join(name)).expect("remove");
        }
        disk.sync_dir(dir).expect("sync");
    }
}

fn may_vote(disk: &MemDisk) -> bool {
    !recovered_with(disk, split()).1.history.is_missing()
}

/// A member with data, and with the file that the Java server has ignored.
fn used_with_stale_marker() -> MemDisk {
    let disk = MemDisk::new();
    let (mut store, _) = recovered_with(&disk, StoreConfig { autocreate: true, ..split() });
    log(&mut store, 1, 1..=3);
    snapshot(&mut store, zxid(1, 2));
    place(&disk, IN_DATA_DIR);
    lose(&disk, "promises");
    disk
}

/// Fault: `zkServer-initialize.sh` wrote the file into `dataDir`, and the server looked only in `dataLogDir`.
#[test]
fn the_file_counts_once_in_either_directory() {
    for markers in [&[IN_DATA_DIR][..], &[IN_LOG_DIR], &[IN_DATA_DIR, IN_LOG_DIR]] {
        let disk = empty();
        markers.iter().for_each(|marker| place(&disk, marker));
        assert!(may_vote(&disk), "{markers:?}");
        let (mut store, found) = recovered_with(&disk, split());
        assert!(!found.history.is_missing(), "{markers:?} stay until there is a history");
        snapshot(&mut store, Zxid::ZERO);
        disk.power_cut(Survival::Nothing);
        lose(&disk, "");
        assert!(!may_vote(&disk), "{markers:?}");
    }
}

#[test]
fn a_power_cut_during_the_first_start_leaves_a_voter_and_no_file() {
    for changes in 0.. {
        let disk = empty();
        [IN_DATA_DIR, IN_LOG_DIR].iter().for_each(|marker| place(&disk, marker));
        let (mut store, _) = recovered_with(&disk, split());
        disk.fail_after(changes);
        let completed = store.write_snapshot(&tree_snapshot("own", Zxid::ZERO), Zxid::ZERO).is_ok();
        disk.power_cut(Survival::Nothing);

        let (mut store, found) = recovered_with(&disk, split());
        assert!(!found.history.is_missing(), "after {changes} changes");
        if found.snapshot_zxid.is_none() {
            snapshot(&mut store, Zxid::ZERO);
        }
        lose(&disk, "");
        assert!(!may_vote(&disk), "after {changes} changes");
        if completed {
            break;
        }
    }
}

#[test]
fn a_start_removes_a_stale_file_also_if_it_refuses_the_data() {
    for refused in [false, true] {
        let disk = used_with_stale_marker();
        if refused {
            write(&disk, "acceptedEpoch", b"five");
        }
        assert_eq!(Store::open(disk.clone(), split()).recover(TreeSnapshot::default).is_err(), refused);
        lose(&disk, "");
        assert!(!may_vote(&disk), "refused: {refused}");
    }
}

#[test]
fn a_stale_file_does_not_count_beside_an_accepted_epoch() {
    let disk = used_with_stale_marker();
    ["log.", "snapshot.", "origin"].iter().for_each(|prefix| lose(&disk, prefix));
    assert!(!may_vote(&disk));
}
