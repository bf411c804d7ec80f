//! Quarantined data: complete, with its epochs kept, and across a power cut after every disk operation.

use crate::common::*;
use zk_jute::epochs::HistoryPoint;
use zk_jute::{Epoch, Zxid};
use zk_store::mem_disk::Survival;
use zk_store::{
    Disk, MemDisk, Recovered, RetainedKind, Store, StoreConfig, StoreError, discard, headroom_for_resync,
};

/// 2026-01-31T12:00:00Z.
const TIME: i64 = 1_769_860_800_000;

fn cfg(split: bool) -> StoreConfig {
    let log_dir = if split { "/log" } else { "/data" };
    StoreConfig { prealloc_bytes: 200, log_dir: log_dir.into(), ..config() }
}

/// A member in epoch 3 with snapshots and logs, and a fence.
fn member(disk: &MemDisk, split: bool) -> Store<MemDisk> {
    let mut store = Store::open(disk.clone(), cfg(split));
    store.recover(TreeSnapshot::default).expect("recover");
    snapshot(&mut store, Zxid::ZERO);
    accept(&mut store, 3);
    log(&mut store, 3, 1..=4);
    store.write_current_epoch(Epoch::new(3)).expect("current epoch");
    store.fence("it differs").expect("fence");
    store
}

/// From the decision to the proof, with everything that comes in between.
fn begin_again(store: &mut Store<MemDisk>) -> Result<(), StoreError> {
    store.begin_resync(TIME, "it differs", None)?;
    let found = store.recover(TreeSnapshot::default)?;
    assert!(
        found.history.is_missing() && found.fence.is_none() && found.last_logged == Zxid::ZERO,
        "{found:?}"
    );
    store.write_accepted_epoch(Epoch::new(5))?;
    store.install_snapshot(&tree_snapshot("leader", zxid(5, 7)), zxid(5, 7), &[], Epoch::new(5))?;
    store.end_resync()
}

fn is_old(found: &Recovered<TreeSnapshot>) -> bool {
    found.last_logged == zxid(3, 4) && !found.history.is_missing()
}

#[test]
fn all_data_is_quarantined_and_its_epochs_still_hold() {
    for split in [false, true] {
        let disk = MemDisk::new();
        let mut store = member(&disk, split);
        store.begin_resync(TIME, "it differs", None).expect("begin");
        let found = store.recover(TreeSnapshot::default).expect("recover");
        // Autocreate would let an empty directory vote.
        assert!(cfg(split).autocreate && found.history.is_missing());
        assert_eq!((found.accepted, found.current), (Epoch::new(3), Epoch::new(3)));
        let resync = found.resync.expect("under way");
        assert_eq!(
            (resync.quarantine.as_str(), resync.since_ms, resync.reason.as_str()),
            ("quarantine-20260131T120000000Z", TIME, "it differs")
        );
        let log_dir = if split { "/log" } else { "/data" };
        let retained = StoreConfig { log_dir: log_dir.into(), ..cfg(split) };
        assert_eq!(
            crate::common::retained(&disk, &retained, RetainedKind::Quarantine),
            std::slice::from_ref(&resync.quarantine)
        );
        let refused = discard(&disk, &retained, &resync.quarantine).expect_err("under way");
        assert!(refused.to_string().contains("under way"), "{refused}");
        put_back(&disk, &retained, &resync.quarantine);
        let (_, found) = recovered_with(&disk, retained);
        assert!(is_old(&found), "{found:?}");
    }
}

/// What a person does who wants the old data again: the marker file and the new data go, the old name comes back.
fn put_back(disk: &MemDisk, cfg: &StoreConfig, quarantine: &str) {
    disk.remove(&cfg.data_dir.join("resync")).expect("remove the mark");
    let roots = [&cfg.data_dir, &cfg.log_dir];
    for root in &roots[..if cfg.log_dir == cfg.data_dir { 1 } else { 2 }] {
        let dir = root.join("version-2");
        for name in disk.list(&dir).expect("list") {
            disk.remove(&dir.join(name)).expect("remove");
        }
        disk.remove_dir(&dir).expect("remove");
        disk.rename(&root.join(quarantine), &dir).expect("rename");
    }
}

#[test]
fn a_quarantine_is_removed_by_name_once_the_member_is_proven() {
    let disk = MemDisk::new();
    let mut store = member(&disk, true);
    assert!(headroom_for_resync(&disk, &cfg(true)).expect("room") > 200);
    begin_again(&mut store).expect("resync");
    begin_again(&mut store).expect("a second one at the same time of day");
    let names = retained(&disk, &cfg(true), RetainedKind::Quarantine);
    assert_eq!(names.len(), 2, "{names:?}");
    for wrong in ["quarantine-x", "version-2", "../data"] {
        discard(&disk, &cfg(true), wrong).expect_err(wrong);
    }
    for name in &names {
        discard(&disk, &cfg(true), name).expect("remove");
    }
    assert!(retained(&disk, &cfg(true), RetainedKind::Quarantine).is_empty());
    assert_eq!(recovered_with(&disk, cfg(true)).1.last_logged, zxid(5, 7));
}

#[test]
fn epoch_files_that_cannot_be_read_do_not_keep_a_member_from_beginning_again() {
    let disk = MemDisk::new();
    let mut store = member(&disk, false);
    store.begin_resync(TIME, "", None).expect("begin");
    for name in ["acceptedEpoch", "currentEpoch"] {
        let mut file = disk.create(&std::path::Path::new("/data/version-2").join(name)).expect("create");
        zk_store::DiskFile::write_at(&mut file, 0, b"rubbish").expect("write");
    }
    let found = store.recover(TreeSnapshot::default).expect("recover");
    assert_eq!(
        (found.accepted, found.current, found.history.is_missing()),
        (Epoch::new(3), Epoch::new(3), true)
    );
}

/// Disk operations of a whole resync in which nothing fails.
fn steps_of_a_resync(split: bool) -> u64 {
    let disk = MemDisk::new();
    let mut store = member(&disk, split);
    let before = disk.changes();
    begin_again(&mut store).expect("nothing fails");
    disk.changes() - before
}

#[test]
fn a_power_cut_after_any_disk_operation_leaves_the_old_data_or_none_or_the_leaders() {
    for split in [false, true] {
        let steps = steps_of_a_resync(split);
        assert!(steps > 20, "{steps}");
        for after in 1..=steps {
            for seed in 0..8 {
                let disk = MemDisk::new();
                let mut store = member(&disk, split);
                disk.fail_after(after);
                let done = begin_again(&mut store).is_ok();
                let survival =
                    if seed == 0 { Survival::Nothing } else { Survival::Some { seed: seed * 977 + after } };
                disk.power_cut(survival);
                check_after(&disk, split, done, &format!("split {split}, {survival:?} after {after}"));
            }
        }
    }
}

/// Fault: the old data was renamed and the directory's fsync failed; the next process took the new name for durable, and a power
/// cut later in its recovery brought the old data back over the new epochs.
#[test]
#[ignore = "slow"]
fn a_process_that_goes_on_where_another_ended_relies_on_nothing_that_a_power_cut_can_undo() {
    for split in [false, true] {
        let steps = steps_of_a_resync(split);
        for ended in 1..=steps {
            for cut in 1..=steps {
                let disk = MemDisk::new();
                let mut store = member(&disk, split);
                disk.fail_after(ended);
                let done = begin_again(&mut store).is_ok();
                // The page cache outlives the process.
                disk.fail_after(cut);
                let mut next = Store::open(disk.clone(), cfg(split));
                let recovered = next.recover(TreeSnapshot::default).is_ok();
                disk.power_cut(Survival::Nothing);
                check_after(
                    &disk,
                    split,
                    done,
                    &format!("split {split}, ended {ended}, cut {cut}, {recovered}"),
                );
            }
        }
    }
}

fn check_after(disk: &MemDisk, split: bool, done: bool, context: &str) {
    let (mut store, found) = recovered_with(disk, cfg(split));
    assert!(found.accepted >= Epoch::new(3) && found.accepted >= found.current, "{context}: {found:?}");
    match (&found.resync, found.history.is_missing()) {
        // Not begun: nothing has changed, the fence included.
        (None, false) if !done && is_old(&found) => assert!(found.fence.is_some(), "{context}"),
        (Some(_), true) => {
            assert_eq!((found.last_logged, &found.fence), (Zxid::ZERO, &None), "{context}");
            let retained = retained(disk, &cfg(split), RetainedKind::Quarantine);
            assert_eq!(retained.len(), 1, "{context}: the old data is in one place");
            store.write_accepted_epoch(Epoch::new(6)).expect("accept");
            store
                .install_snapshot(&tree_snapshot("leader", zxid(6, 1)), zxid(6, 1), &[], Epoch::new(6))
                .expect("install");
            store.end_resync().expect("end");
        }
        (_, false) => assert_eq!(found.last_logged, zxid(5, 7), "{context}: the leader's"),
        (None, true) => panic!("{context}: the mark is gone and so is the data"),
    }
}

/// Fault: the empty log hid the one before it, so the writes that the leader lacked raised no alert.
#[test]
fn an_empty_last_log_does_not_hide_what_a_leader_lacks() {
    let disk = two_logs();
    let (mut store, _) = recovered(&disk);
    write(&disk, "log.100000007", &read(&disk, "log.100000004")[..16]);
    store.begin_resync(TIME, "", None).expect("a marker");
    let (mut store, _) = recovered(&disk);

    let point = |zxid| HistoryPoint { zxid, began_ms: Some(1) };
    let leaders = [zxid(1, 4), zxid(2, 1)].map(point).into_iter().collect();
    let kept = store.review_quarantine(&leaders, point(zxid(2, 1))).expect("no fault");
    assert_eq!(kept.len(), 1);
}
