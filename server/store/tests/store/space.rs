//! What the store does to stay small: no padding in closed logs, short extensions, and a purge in steps.

use zk_jute::Zxid;
use zk_store::mem_disk::Survival;
use zk_store::{Fallback, Goal, MemDisk, Shortfall, Store, StoreConfig, headroom_for_resync};

use crate::common::{
    TreeSnapshot, config, log, log_len, names, purge_until_freed, read, recovered, recovered_with, snapshot,
    write, zxid, zxids,
};

const PADDING: u64 = 100_000;

fn padded() -> StoreConfig {
    StoreConfig { prealloc_bytes: PADDING, ..config() }
}

fn padding(disk: &MemDisk, name: &str) -> usize {
    read(disk, name).len() - log_len(disk, name)
}

/// A store whose open log has three transactions.
fn with_open_log(disk: &MemDisk) -> Store<MemDisk> {
    let (mut store, _) = recovered_with(disk, padded());
    snapshot(&mut store, Zxid::ZERO);
    log(&mut store, 1, 1..=3);
    store
}

#[test]
fn a_log_gives_back_its_padding_at_a_roll_at_a_stop_and_at_the_next_start() {
    let disk = MemDisk::new();
    let mut store = with_open_log(&disk);
    assert!(padding(&disk, "log.100000001") > 90_000);
    assert!(
        headroom_for_resync(&disk, &padded()).expect("room") < PADDING + 1_000,
        "only the next log has padding"
    );
    store.roll().expect("roll");
    log(&mut store, 1, 4..=5);
    store.write_clean_marker(zxid(1, 5)).expect("marker");
    assert_eq!([padding(&disk, "log.100000001"), padding(&disk, "log.100000004")], [0, 0]);

    // Stored data can have padding in a log that the start does not read. A crash left that of the last one.
    write(&disk, "log.100000001", &[read(&disk, "log.100000001"), vec![0; 200_000]].concat());
    log(&mut store, 1, 6..=6);
    snapshot(&mut store, zxid(1, 5));
    assert_eq!(zxids(&recovered(&disk).1), [zxid(1, 6)]);
    assert_eq!([padding(&disk, "log.100000001"), padding(&disk, "log.100000004")], [0, 0]);
}

#[test]
fn a_power_cut_while_padding_is_cut_loses_no_record() {
    for (changes, seed) in (0..4).flat_map(|changes| (0..8).map(move |seed| (changes, seed))) {
        let disk = MemDisk::new();
        let mut store = with_open_log(&disk);
        disk.fail_after(changes);
        drop(store.roll());
        disk.power_cut(Survival::Some { seed });
        assert_eq!(zxids(&recovered(&disk).1).len(), 3, "after {changes} changes");
    }
}

#[test]
fn zeros_that_belong_to_a_damaged_record_are_no_padding() {
    let disk = MemDisk::new();
    let mut store = with_open_log(&disk);
    store.roll().expect("roll");
    log(&mut store, 1, 4..=5);
    snapshot(&mut store, zxid(1, 5));
    let damaged = [&read(&disk, "log.100000001")[..30], &[0; 50_000]].concat();
    write(&disk, "log.100000001", &damaged);
    recovered(&disk);
    assert_eq!(read(&disk, "log.100000001"), damaged);
}

#[test]
fn a_log_on_a_small_volume_is_extended_in_small_steps() {
    let disk = MemDisk::new();
    disk.set_capacity(Some(1 << 20));
    let mut store = with_open_log(&disk);
    assert!(read(&disk, "log.100000001").len() <= 16 << 10);
    assert_eq!([store.take_log_extended(), store.take_log_extended()], [true, false]);
    log(&mut store, 1, 4..=400);
    assert!(store.take_log_extended());
}

/// Three logs of two transactions, each with a snapshot of its first one.
fn with_three_snapshots() -> (MemDisk, Store<MemDisk>) {
    let disk = MemDisk::new();
    let (mut store, _) = recovered(&disk);
    for round in 0..3 {
        log(&mut store, 1, 2 * round + 1..=2 * round + 2);
        store.roll().expect("roll");
        snapshot(&mut store, zxid(1, 2 * round + 1));
    }
    (disk, store)
}

const fn for_snapshots(bytes: u64) -> Shortfall {
    Shortfall { snapshots: bytes, logs: 0 }
}

const ON_ONE_VOLUME: Goal = Goal {
    retain: 3,
    is_one_volume: true,
    old_files: Shortfall::NONE,
    quarantines: Shortfall::NONE,
    urgent: Shortfall::NONE,
    vital: Shortfall::NONE,
    is_installation: false,
};

#[test]
fn a_purge_for_an_installation_keeps_the_newest_intact_snapshot_with_its_logs() {
    let (disk, mut store) = with_three_snapshots();
    write(&disk, "snapshot.100000005", b"damaged");
    let beyond_oldest = read(&disk, "snapshot.100000001").len() as u64 + 1;
    let mut purge = |bytes| {
        purge_until_freed(
            &disk,
            &mut store,
            Goal { vital: for_snapshots(bytes), is_installation: true, ..ON_ONE_VOLUME },
        )
    };

    assert!(purge(disk.used()).is_empty(), "that would need the last intact snapshot");
    assert_eq!(purge(beyond_oldest), ["snapshot.100000001", "log.100000001"]);
    assert!(purge(1).is_empty());
    let found = Store::open(disk, config()).recover(TreeSnapshot::default).expect("the history is whole");
    assert_eq!(found.last_logged, zxid(1, 6));
}

/// Faults: the old logs could go only after a snapshot, for which they left no room. The scrub took their removal for a loss.
#[test]
fn a_purge_gives_up_the_third_snapshot_only_if_that_makes_room_for_the_next() {
    let (disk, mut store) = with_three_snapshots();
    let (listed, _) = Fallback::default().compare(&disk, &store.expected_files().expect("in use"));
    let beyond_oldest = read(&disk, "snapshot.100000001").len() as u64 + 1;
    let mut purge = |bytes, is_one_volume| {
        purge_until_freed(
            &disk,
            &mut store,
            Goal { urgent: for_snapshots(bytes), is_one_volume, ..ON_ONE_VOLUME },
        )
    };

    assert!(purge(0, true).is_empty(), "the snapshot fits");
    assert!(purge(1 << 40, true).is_empty(), "it would not fit afterwards");
    assert!(purge(beyond_oldest, false).is_empty(), "the logs free another volume");
    assert_eq!(purge(beyond_oldest, true), ["snapshot.100000001", "log.100000001"]);
    assert!(purge(1, true).is_empty(), "two snapshots stay");
    assert_eq!(listed.compare(&disk, &store.expected_files().expect("in use")).1, [""; 0]);

    write(&disk, "snapshot.100000005", b"damaged");
    let found = Store::open(disk, config()).recover(TreeSnapshot::default).expect("the history is whole");
    assert_eq!(found.last_logged, zxid(1, 6));
}

#[test]
fn a_purge_that_stops_early_leaves_each_snapshot_with_its_logs() {
    let mut removed: Vec<String> = Vec::new();
    for files in 0..10 {
        let disk = MemDisk::new();
        let (mut store, _) = recovered(&disk);
        for round in 0..7 {
            log(&mut store, 1, 2 * round + 1..=2 * round + 2);
            store.roll().expect("roll");
            snapshot(&mut store, zxid(1, 2 * round + 1 + round % 2));
        }
        // One byte more than the last round has freed.
        let missing =
            removed.iter().map(|name| read(&disk, name).len() as u64).sum::<u64>() + u64::from(files > 0);
        removed =
            purge_until_freed(&disk, &mut store, Goal { old_files: for_snapshots(missing), ..ON_ONE_VOLUME });
        assert_eq!(removed.len(), files.min(8), "three snapshots stay");
        let snapshots: Vec<_> =
            names(&disk).into_iter().filter(|name| name.starts_with("snapshot.")).collect();
        snapshots[1..].iter().for_each(|name| crate::common::remove(&disk, name));
        let found = Store::open(disk.clone(), config())
            .recover(TreeSnapshot::default)
            .expect("the oldest snapshot is usable");
        assert_eq!(found.last_logged, zxid(1, 14));
    }
}
