//! What a leader never had outlives the synchronization, across a power cut after every disk operation.

use std::path::Path;

use crate::common::*;
use zk_jute::{Epoch, Zxid};
use zk_store::mem_disk::Survival;
use zk_store::{Disk, MemDisk, Store, StoreConfig, StoreError, kept_histories};

fn cfg(split: bool) -> StoreConfig {
    StoreConfig { log_dir: if split { "/log" } else { "/data" }.into(), ..config() }
}

fn member(disk: &MemDisk, split: bool) -> Store<MemDisk> {
    let (mut store, _) = recovered_with(disk, cfg(split));
    snapshot(&mut store, Zxid::ZERO);
    log(&mut store, 1, 1..=3);
    store.roll().expect("roll");
    log(&mut store, 1, 4..=6);
    store
}

fn tail(first: u32, last: u32) -> Vec<(Zxid, bytes::Bytes)> {
    (first..=last).map(|counter| (zxid(1, counter), txn("own", zxid(1, counter)).bytes)).collect()
}

/// A TRUNC, and then the snapshot that shows another history. It begins where an earlier attempt has ended.
fn join(store: &mut Store<MemDisk>) -> Result<(), StoreError> {
    let last = store.last_durable();
    if last.epoch() == Epoch::new(1) {
        store.keep_tail(&tail(3, last.counter()))?;
        store.truncate(zxid(1, 2))?;
        store.keep_history("x")?;
        store.write_accepted_epoch(Epoch::new(2))?;
        store.install_snapshot(&image("leader", zxid(2, 7)), zxid(2, 7), &[], Epoch::new(2))?;
    }
    Ok(())
}

/// Puts the copy in the place of the data, and returns its transactions.
fn kept(disk: &MemDisk, split: bool) -> Vec<Zxid> {
    assert_eq!(kept_histories(disk, &cfg(split)).expect("list"), [Path::new("/data/kept-x")]);
    for root in ["/data", "/log"].map(Path::new).iter().take(1 + usize::from(split)) {
        disk.rename(&root.join("version-2"), &root.join("leaders")).expect("rename");
        disk.rename(&root.join("kept-x"), &root.join("version-2")).expect("rename");
    }
    zxids(&recovered_with(disk, cfg(split)).1)
}

#[test]
fn a_power_cut_after_any_disk_operation_leaves_the_whole_history_in_the_copy() {
    let all: Vec<Zxid> = (1..=6).map(|counter| zxid(1, counter)).collect();
    for split in [false, true] {
        for seed in 0..6 {
            for after in 1.. {
                let disk = MemDisk::new();
                let mut store = member(&disk, split);
                disk.fail_after(after);
                let done = join(&mut store).is_ok();
                disk.power_cut(if seed == 0 {
                    Survival::Nothing
                } else {
                    Survival::Some { seed: seed * 977 + after }
                });
                join(&mut recovered_with(&disk, cfg(split)).0).expect("the second attempt");
                assert_eq!(kept(&disk, split), all, "split {split}, seed {seed}, after {after}");
                if done {
                    break;
                }
            }
        }
    }
}

#[test]
fn without_room_for_the_copy_the_history_stays() {
    let disk = MemDisk::new();
    let mut store = member(&disk, false);
    let usage = disk.usage(Path::new("/data")).expect("usage");
    disk.set_capacity(Some(usage.total - usage.free + 300));
    assert!(matches!(store.keep_history("x"), Err(StoreError::NoSpace { .. })));
    store
        .install_snapshot(&image("leader", zxid(1, 9)), zxid(1, 9), &[], Epoch::new(1))
        .expect_err("out of use");
    assert!(kept_histories(&disk, &config()).expect("list").is_empty());
    assert_eq!(recovered(&disk).1.last_logged, zxid(1, 6));
}

#[test]
fn a_cut_leaves_the_one_before_it() {
    let disk = MemDisk::new();
    let mut store = member(&disk, false);
    for first in [3, 5] {
        store.keep_tail(&tail(first, 6)).expect("keep");
    }
    let cuts: Vec<String> = names(&disk).into_iter().filter(|name| name.starts_with("cut.")).collect();
    assert_eq!(cuts, ["cut.100000003", "cut.100000005"]);
}

/// Fault: of two different tails with the same first zxid, only the longer one stayed.
#[test]
fn cuts_of_two_histories_with_the_same_zxids_both_stay() {
    let disk = MemDisk::new();
    let mut store = member(&disk, false);
    let other = |name| [(zxid(1, 3), txn(name, zxid(1, 3)).bytes)];
    for txns in [&tail(3, 5)[..], &tail(3, 6), &tail(3, 4), &other("second"), &other("third")] {
        store.keep_tail(txns).expect("keep");
    }
    let cuts: Vec<String> = names(&disk).into_iter().filter(|name| name.starts_with("cut.")).collect();
    assert_eq!(cuts, ["cut.100000003", "cut.100000003.1", "cut.100000003.2"]);
    assert_eq!(recovered(&disk).1.last_logged, zxid(1, 6));
}

#[test]
fn a_copy_gets_no_cut_of_an_earlier_epoch_back_into_its_log() {
    let disk = MemDisk::new();
    let mut store = member(&disk, false);
    store.keep_tail(&tail(7, 8)).expect("keep");
    store.keep_tail(&[(zxid(2, 1), txn("own", zxid(2, 1)).bytes)]).expect("keep");
    store.keep_history("x").expect("keep");
    let copied = disk.list(Path::new("/data/kept-x")).expect("list");
    let has = |name: &str| copied.iter().any(|file| file == name);
    assert!(has("cut.100000007") && has("log.200000001"), "{copied:?}");
}
