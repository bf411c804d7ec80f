//! A quarantine gives up only files whose writes a later file or a leader has, and only if that frees enough space.

use crate::common::*;
use zk_jute::{Epoch, Zxid};
use zk_store::mem_disk::Survival;
use zk_store::{Disk, Goal, MemDisk, Shortfall, Store, list_retained};

const OLDER: [&str; 4] = ["snapshot.0", "snapshot.100000003", "log.100000001", "log.100000004"];
const NEWEST: &str = "snapshot.100000007";
const LAST_LOG: &str = "log.100000007";

/// Has logged 1/9, and has quarantined its files after damage to the files `flipped`.
fn quarantined(flipped: &[&str], has_diverged: bool) -> (MemDisk, Store<MemDisk>) {
    let disk = MemDisk::new();
    let (mut store, _) = recovered(&disk);
    snapshot(&mut store, Zxid::ZERO);
    accept(&mut store, 1);
    for first in [1, 4, 7] {
        store.roll().expect("roll");
        log(&mut store, 1, first..=first + 2);
    }
    [3, 7].into_iter().for_each(|counter| snapshot(&mut store, zxid(1, counter)));
    if has_diverged {
        store.mark_diverged().expect("mark");
    }
    flipped.iter().for_each(|name| flip(&disk, name, if *name == LAST_LOG { 40 + record_len() } else { 40 }));
    let mut store = Store::open(disk.clone(), config());
    drop(store.recover(TreeSnapshot::default));
    store.begin_resync(0, "", None).expect("begin");
    store.recover(TreeSnapshot::default).expect("recover");
    (disk, store)
}

/// The files that go before an installation which wants `wanted` bytes, and cannot do without `least`.
fn removed_for(disk: &MemDisk, store: &mut Store<MemDisk>, wanted: u64, least: u64) -> Vec<String> {
    let [quarantines, vital] = [wanted, least].map(|snapshots| Shortfall { snapshots, logs: 0 });
    purge_until_freed(
        disk,
        store,
        Goal { quarantines, vital, is_one_volume: true, is_installation: true, ..Goal::default() },
    )
}

fn removed((disk, mut store): (MemDisk, Store<MemDisk>)) -> Vec<String> {
    removed_for(&disk, &mut store, u64::MAX, 0)
}

/// Faults: a later zxid of the leader counted as proof that it had a write, and the last copy of that write was removed.
#[test]
fn a_quarantine_keeps_its_newest_intact_snapshot_and_all_later_files() {
    let gone = |flipped| removed(quarantined(flipped, false));
    assert_eq!(gone(&[LAST_LOG]), OLDER);
    assert_eq!(gone(&[LAST_LOG, NEWEST]), OLDER[..1]);
    assert_eq!(gone(&[NEWEST, OLDER[1], OLDER[0]]), OLDER[..2]);
}

/// Fault: a member did not join if the leader's snapshot did not fit beside data that the leader had too.
#[test]
fn a_quarantine_that_a_leader_has_gives_up_all_files_unless_its_tree_was_outvoted() {
    let gone = |has_diverged| {
        let (disk, mut store) = quarantined(&[LAST_LOG], has_diverged);
        store.cover_quarantine().expect("cover");
        removed((disk, store))
    };
    assert_eq!(gone(false), [&OLDER[..], &[NEWEST, LAST_LOG]].concat());
    assert_eq!(gone(true), OLDER);
}

/// Fault: a user served a quarantine again. Its proof went along into the next one, and let the server delete that.
#[test]
fn a_proof_holds_only_for_the_directory_that_got_it() {
    let (disk, mut store) = quarantined(&[], false);
    store.cover_quarantine().expect("cover");
    let only = || list_retained(&disk, &config()).expect("list").remove(0);
    assert!(!only().only_copy);
    disk.rename(&only().paths[0], "/data/quarantine-later".as_ref()).expect("rename");
    assert!(only().only_copy);
}

#[test]
fn a_member_takes_its_files_back_whole_or_not_at_all_and_keeps_its_epochs() {
    for (after, survival) in
        (1..60).flat_map(|after| [(after, Survival::Nothing), (after, Survival::Everything)])
    {
        let (disk, mut store) = quarantined(&[LAST_LOG], false);
        accept(&mut store, 4);
        disk.fail_after(after);
        let is_done = store.take_back().is_ok();
        assert!(is_done || after < 59, "the test must reach the end");
        disk.power_cut(survival);
        let mut store = Store::open(disk.clone(), config());
        if let Ok(found) = store.recover(TreeSnapshot::default) {
            assert!(!is_done && found.quarantined.may_repair_log, "after {after}");
            assert_eq!(found.accepted, Epoch::new(4), "after {after}");
            store.take_back().expect("the second attempt");
            store.recover(TreeSnapshot::default).expect_err("the files are damaged");
        }
        assert_eq!(store.damage().and_then(|damage| Some(damage.last_acked.exact()?.1)), Some(zxid(1, 9)));
        assert!(OLDER.iter().chain(&[NEWEST, LAST_LOG]).all(|name| names(&disk).contains(&name.to_string())));
        assert_eq!(read(&disk, "acceptedEpoch"), b"4", "after {after}");
        assert_eq!(list_retained(&disk, &config()).expect("list"), [], "after {after}");
    }
}

/// Fault: such a quarantine left no space for the leader's snapshot, or for the log that followed it.
#[test]
fn a_quarantine_makes_headroom_also_if_its_data_has_diverged_or_a_user_has_requested_the_resync() {
    for member in [quarantined(&[LAST_LOG], true), quarantined(&[], false)] {
        assert_eq!(removed(member), OLDER);
    }
}

/// Faults: the quarantine of a resynced member filled the volume when the tree grew, and so did one that a user had asked for.
#[test]
fn after_the_resync_each_quarantine_gives_up_all_but_its_last_intact_state() {
    for (flipped, gone) in [(&[][..], &OLDER[..]), (&[LAST_LOG, NEWEST], &[OLDER[0], NEWEST])] {
        let (disk, mut store) = quarantined(flipped, false);
        let goal = Goal { quarantines: Shortfall::ENDLESS, ..Goal::default() };
        assert_eq!(purge_until_freed(&disk, &mut store, goal), OLDER[..0]);
        store
            .install_snapshot(&tree_snapshot("leader", zxid(1, 9)), zxid(1, 9), &[], Epoch::new(1))
            .expect("install");
        store.end_resync().expect("end");
        assert_eq!(purge_until_freed(&disk, &mut store, goal), gone);
    }
}

#[test]
fn a_quarantine_gives_up_no_more_than_the_installation_needs() {
    let (disk, mut store) = quarantined(&[LAST_LOG], false);
    assert_eq!(
        removed_for(&disk, &mut store, disk.used(), disk.used()),
        OLDER[..0],
        "that would not make room"
    );
    assert_eq!(removed_for(&disk, &mut store, 10, 10), OLDER[..1]);

    disk.power_cut(Survival::Nothing);
    let (_, found) = recovered(&disk);
    assert!(
        matches!(found.history, zk_jute::damage::HistoryState::AwaitsResync((_, required)) if required == zxid(1, 9)),
        "the debt stays"
    );
}
