//! The hard state tells damage from a torn write, and says which position a damaged member requires.

use std::fs;
use std::path::Path;
use std::thread::sleep;
use std::time::Duration;

use crate::common::*;
use zk_jute::damage::{HistoryState, UnverifiedHistory};
use zk_jute::epochs::Lineage;
use zk_jute::{Epoch, Zxid};
use zk_store::mem_disk::Survival;
use zk_store::{Disk, DiskFile, FileDisk, MemDisk, Repair, Store, StoreConfig, sync_hard_state};

const LAST_LOG: &str = "log.100000004";
type Harm = fn(&MemDisk);
type File = (&'static str, Vec<u8>);

fn damage_of(disk: &MemDisk) -> Option<Option<(Epoch, Zxid)>> {
    let mut store = Store::open(disk.clone(), config());
    store.recover(TreeSnapshot::default).expect_err("it is damaged");
    store.damage().map(|damage| damage.last_acked.exact())
}

fn zero_the_first_record(disk: &MemDisk) {
    let mut data = read(disk, LAST_LOG);
    data[16..16 + record_len()].fill(0);
    write(disk, LAST_LOG, &data);
}

/// Fault: after a kill, each of these passed for a torn write, and the member voted without acknowledged writes.
#[test]
fn a_log_that_ends_before_its_hard_state_is_refused_and_nothing_is_cut() {
    let harms: [Harm; 4] = [
        zero_the_first_record,
        |disk| remove(disk, LAST_LOG),
        |disk| write(disk, LAST_LOG, &read(disk, LAST_LOG)[..16 + record_len()]),
        |disk| flip(disk, LAST_LOG, log_len(disk, LAST_LOG) - 3),
    ];
    for harm in harms {
        let disk = two_logs();
        harm(&disk);
        let refusal = refused(&disk).to_string();
        assert!(refusal.contains("this member has logged 0x100000006"), "{refusal}");
        forget_hard_state(&disk);
        assert!(recovered(&disk).1.last_logged < zxid(1, 6), "only the hard state shows the loss");
    }
}

#[test]
fn a_log_that_has_lost_the_end_of_its_epoch_is_refused() {
    let (disk, _) = two_epochs(5);
    write(&disk, "log.100000001", &read(&disk, "log.100000001")[..16 + 4 * record_len()]);
    assert!(refused(&disk).to_string().contains("not after 0x100000005"));
    assert!(!zk_store::check::check_dir(&disk, &config()).expect("readable").is_usable());
}

#[test]
fn the_record_restores_the_epoch_files_and_one_copy_restores_the_other() {
    let harms: [fn(&MemDisk, &str); 3] =
        [remove, |disk, name| write(disk, name, b""), |disk, name| flip(disk, name, 0)];
    for name in ["acceptedEpoch", "currentEpoch", "promises", "promises-copy"] {
        for harm in harms {
            let (disk, mut store) = two_epochs(5);
            accept(&mut store, 5);
            store.write_current_epoch(Epoch::new(2)).expect("enter the epoch");
            harm(&disk, name);
            let (_, found) = recovered(&disk);
            assert_eq!(
                (found.accepted.get(), found.current.get(), found.last_logged),
                (5, 2, zxid(2, 2)),
                "{name}"
            );
            assert_eq!(
                (read(&disk, "acceptedEpoch"), read(&disk, "currentEpoch")),
                (b"5".into(), b"2".into())
            );
            assert_eq!(read(&disk, "promises").repeat(2), read(&disk, "promises-copy"));
        }
    }
}

#[test]
fn a_directory_with_which_another_server_went_on_is_taken_as_it_is() {
    let disk = two_logs();
    // That server has cut the log for the leader of epoch 4.
    remove(&disk, LAST_LOG);
    for name in ["acceptedEpoch", "currentEpoch"] {
        write(&disk, name, b"4");
    }
    let (_, found) = recovered(&disk);
    assert_eq!((found.current, found.last_logged), (Epoch::new(4), zxid(1, 3)));
}

#[test]
fn after_a_power_cut_a_member_knows_its_last_acked_zxid_only_if_the_end_of_its_log_is_intact() {
    let cut = |harm: Harm| {
        let disk = two_logs();
        let (mut store, _) = recovered(&disk);
        log(&mut store, 1, 7..=8);
        sync_hard_state(&disk, &config()).expect("sync");
        log(&mut store, 1, 9..=9);
        disk.power_cut(Survival::Nothing);
        harm(&disk);
        damage_of(&disk)
    };
    assert_eq!(cut(zero_the_first_record), Some(Some((Epoch::ZERO, zxid(1, 9)))), "beyond the record");
    assert_eq!(cut(|disk| remove(disk, "log.100000007")), Some(None));
}

/// Fault: the second copy had the zxid of the last start, so the loss of the log went unseen.
#[test]
fn the_second_copy_shows_a_lost_log_when_the_first_is_damaged() {
    let disk = two_logs();
    let (mut store, _) = recovered(&disk);
    log(&mut store, 1, 7..=8);
    sync_hard_state(&disk, &config()).expect("sync");
    disk.power_cut(Survival::Nothing);
    flip(&disk, "promises", 30);
    remove(&disk, "log.100000007");
    assert!(refused(&disk).to_string().contains("this member has logged 0x100000008"));
}

#[test]
fn the_second_copy_does_not_keep_a_zxid_that_was_taken_back() {
    let disk = two_logs();
    let (mut store, _) = recovered(&disk);
    log(&mut store, 1, 7..=8);
    sync_hard_state(&disk, &config()).expect("sync");
    let mirror = read(&disk, "promises");
    store.truncate(zxid(1, 7)).expect("truncate");
    // The thread that syncs has read the first copy before the cut, and writes after it.
    write(&disk, "promises-copy", &[read(&disk, "promises"), mirror].concat());
    flip(&disk, "promises", 30);
    assert_eq!(recovered(&disk).1.last_logged, zxid(1, 7));
}

#[test]
fn a_directory_without_a_record_is_not_known_to_be_damaged() {
    let disk = two_logs();
    flip(&disk, LAST_LOG, 40);
    forget_hard_state(&disk);
    assert_eq!(damage_of(&disk), None);
}

#[test]
fn the_required_position_outlives_the_data_and_each_power_cut() {
    let required = HistoryState::AwaitsResync((Epoch::ZERO, zxid(1, 6)));
    for after in 1.. {
        let disk = two_logs();
        flip(&disk, LAST_LOG, 40);
        let resync = |disk: &MemDisk| {
            let mut store = Store::open(disk.clone(), config());
            store.recover(TreeSnapshot::default).or_else(|_| {
                store.begin_resync(0, "", None)?;
                store.recover(TreeSnapshot::default)
            })
        };
        disk.fail_after(after);
        let is_done = resync(&disk).is_ok();
        disk.power_cut(Survival::Nothing);
        let found = resync(&disk).expect("nothing fails");
        assert_eq!(found.history, required, "after {after}");
        if is_done {
            let (mut store, _) = recovered(&disk);
            store
                .install_snapshot(&tree_snapshot("leader", zxid(1, 6)), zxid(1, 6), &[], Epoch::new(1))
                .expect("install");
            return assert_eq!(recovered(&disk).1.history, HistoryState::Intact);
        }
    }
}

/// Kills a member at 1/6, and lets another server write `files_of_other_server`. The member then loses its log and its
/// snapshot, and begins a resync. It uses real files, because only those have the boot id that makes a hard state exact.
fn history_during_a_resync(files_of_other_server: &[(&str, &str)]) -> HistoryState {
    let dir = tempfile::tempdir().expect("a directory");
    let file = |name: &str| dir.path().join("version-2").join(name);
    let cfg = StoreConfig { prealloc_bytes: 256, asks_voters: true, ..StoreConfig::new(dir.path()) };

    let mut store = Store::open(FileDisk, cfg.clone());
    store.recover(TreeSnapshot::default).expect("a new directory");
    store.write_snapshot(&tree_snapshot("own", Zxid::ZERO), Zxid::ZERO).expect("snapshot");
    store
        .write_accepted_epoch(Epoch::new(1))
        .and_then(|()| store.write_current_epoch(Epoch::new(1)))
        .expect("epochs");
    for at in (1..=6).map(|counter| zxid(1, counter)) {
        store.append(at, &txn("own", at).bytes).and_then(|()| store.sync()).expect("log");
    }
    drop(store);

    for (name, content) in files_of_other_server {
        fs::write(file(name), content).expect("write");
    }
    fs::remove_file(file("log.100000001")).expect("remove");
    fs::write(file("snapshot.0"), "damaged").expect("write");

    let mut store = Store::open(FileDisk, cfg);
    store.recover(TreeSnapshot::default).expect_err("it is damaged");
    store.begin_resync(0, "", None).expect("begin the resync");
    store.recover(TreeSnapshot::default).expect("quarantine the files").history
}

/// Fault: a resync took the zxid of such a hard state as exact, although the start had not. The member could then vote for a
/// candidate that lacked writes which it had acknowledged.
#[test]
fn a_resync_requires_no_position_from_a_hard_state_that_another_server_has_outdated() {
    let no_other_server = history_during_a_resync(&[]);
    let in_the_same_epoch = history_during_a_resync(&[("clean", "100000009")]);
    let in_a_later_epoch = history_during_a_resync(&[("acceptedEpoch", "4"), ("currentEpoch", "4")]);

    assert_eq!(no_other_server, HistoryState::AwaitsResync((Epoch::new(1), zxid(1, 6))));
    assert_eq!([in_the_same_epoch, in_a_later_epoch], [HistoryState::Blank; 2]);
}

#[test]
fn a_member_that_gives_up_requires_nothing_and_keeps_its_files_through_each_power_cut() {
    for (after, is_in_resync) in (1..150).flat_map(|after| [(after, false), (after, true)]) {
        let disk = two_logs();
        flip(&disk, LAST_LOG, 40);
        if is_in_resync {
            let mut store = Store::open(disk.clone(), config());
            assert!(store.recover(TreeSnapshot::default).is_err());
            store.begin_resync(0, "", None).expect("a mark");
        }
        let give_up = |disk: &MemDisk| {
            let mut store = Store::open(disk.clone(), config());
            match store.recover(TreeSnapshot::default) {
                Ok(found) if found.resync.is_none() => Ok(found),
                _ => store.give_up(0).and_then(|()| store.recover(TreeSnapshot::default)),
            }
        };
        disk.fail_after(after);
        let is_done = give_up(&disk).is_ok();
        assert!(is_done || after < 149, "the last cut comes after the end");
        disk.power_cut(Survival::Nothing);
        let found = give_up(&disk).expect("nothing fails");
        assert_eq!(
            (found.history, found.resync, found.last_logged),
            (HistoryState::Intact, None, Zxid::ZERO),
            "after {after}"
        );
        let kept = retained(&disk, &config(), zk_store::RetainedKind::Kept);
        let has_log = |name: &String| disk.open(format!("/data/{name}/{LAST_LOG}").as_ref(), false).is_ok();
        assert!(kept.iter().any(has_log), "after {after}: {kept:?}");
    }
}

#[test]
fn a_server_without_fsyncs_keeps_no_record() {
    let disk = two_logs();
    recovered_with(&disk, StoreConfig { force_sync: false, ..config() });
    assert!(!names(&disk).iter().any(|name| name.starts_with("promises")));
}

/// Fault: a purge trusted the snapshots that its process had written, and removed the only intact ones.
#[test]
fn a_purge_reads_the_snapshots_that_it_keeps() {
    let disk = two_logs();
    let (mut store, _) = recovered(&disk);
    for counter in 4..=6 {
        snapshot(&mut store, zxid(1, counter));
        flip(&disk, &format!("snapshot.10000000{counter}"), 40);
    }
    assert_eq!(store.purge(3).expect("purge"), Vec::<std::path::PathBuf>::new());
}

/// Fault: after a kill, a member took committed writes that its leader lacked for an unfinished tail, and raised no alarm.
#[test]
fn the_record_has_what_was_committed_at_the_last_sync_until_a_cut_takes_it_back() {
    let disk = two_logs();
    let (mut store, _) = recovered(&disk);
    store.learn_committed(zxid(1, 7));
    log(&mut store, 1, 7..=8);
    store.learn_committed(zxid(1, 8));
    let (mut store, found) = recovered(&disk);
    assert_eq!(found.committed, zxid(1, 7));
    store.truncate(zxid(1, 5)).expect("cut");
    log(&mut store, 1, 6..=8);
    assert_eq!(recovered(&disk).1.committed, zxid(1, 5));
}

/// A member that has cut its log at 1/5 for the leader of epoch 2, and the bytes of that log before.
fn cut_for_epoch_2() -> (MemDisk, Vec<u8>) {
    let disk = two_logs();
    let (mut store, _) = recovered(&disk);
    let before = read(&disk, LAST_LOG);
    accept(&mut store, 2);
    store.truncate(zxid(1, 5)).expect("cut");
    store.write_current_epoch(Epoch::new(2)).expect("enter the epoch");
    (disk, before)
}

#[test]
fn a_log_that_has_its_cut_end_again_is_refused_and_adds_nothing_to_the_last_acked_zxid() {
    let (disk, before) = cut_for_epoch_2();
    recovered(&disk);
    write(&disk, LAST_LOG, &before);
    assert!(refused(&disk).to_string().contains("this member has cut it at 0x100000005"));
    assert_eq!(damage_of(&disk), Some(Some((Epoch::new(2), zxid(1, 5)))));
}

/// Fault: the writes of a standalone Java server passed for a stale log.
#[test]
fn a_standalone_server_may_go_on_behind_a_cut() {
    let (disk, _) = cut_for_epoch_2();
    let record = ["promises", "promises-copy"].map(|name| (name, read(&disk, name)));
    log(&mut recovered(&disk).0, 1, 6..=7);
    assert_eq!(recovered(&disk).1.last_logged, zxid(1, 7), "this server");
    record.iter().for_each(|(name, bytes)| write(&disk, name, bytes));
    assert_eq!(recovered(&disk).1.last_logged, zxid(1, 7), "another server");
}

/// Fault: the files of a restore by hand passed for a stale log.
#[test]
fn a_restore_may_bring_a_cut_end_back() {
    let dir = tempfile::tempdir().expect("a directory");
    let open = || {
        let config = StoreConfig { prealloc_bytes: 256, asks_voters: true, ..StoreConfig::new(dir.path()) };
        let mut store = Store::open(FileDisk, config);
        store.recover(TreeSnapshot::default).map(|found| (store, found.last_logged)).expect("usable")
    };
    let (mut store, _) = open();
    store.write_snapshot(&tree_snapshot("own", Zxid::ZERO), Zxid::ZERO).expect("snapshot");
    store.write_accepted_epoch(Epoch::new(2)).expect("accept");
    for at in [zxid(1, 1), zxid(1, 2)] {
        store.append(at, &txn("own", at).bytes).and_then(|()| store.sync()).expect("log");
    }
    let files = ["snapshot.0", "log.100000001"].map(|name| dir.path().join("version-2").join(name));
    let backup = files.each_ref().map(|path| fs::read(path).expect("read"));
    store.truncate(zxid(1, 1)).and_then(|()| store.write_current_epoch(Epoch::new(2))).expect("cut");
    sleep(Duration::from_millis(50));
    for (path, bytes) in files.iter().zip(backup) {
        fs::remove_file(path).and_then(|()| fs::write(path, bytes)).expect("restore");
    }
    assert_eq!(open().1, zxid(1, 2));
}

/// Fault: after a crash before the marker file of its resync, the member started with the epoch of its hard state.
#[test]
fn a_member_that_requires_an_earlier_epoch_does_not_start_with_its_files() {
    let disk = two_logs();
    let (mut store, _) = recovered(&disk);
    accept(&mut store, 4);
    store.write_current_epoch(Epoch::new(4)).expect("enter the epoch");
    let intact = read(&disk, LAST_LOG);
    remove(&disk, LAST_LOG);
    let required = Some((Epoch::new(3), zxid(1, 6)));
    store = Store::open(disk.clone(), config());
    store.recover(TreeSnapshot::default).expect_err("it is damaged");
    store.begin_resync(0, "", required).expect("mark");
    disk.remove("/data/resync".as_ref()).expect("remove the mark");
    write(&disk, LAST_LOG, &intact);
    assert_eq!(damage_of(&disk), Some(required));
}

/// A member of an ensemble that has logged up to 1/8 a second ago, and its logs and first record when it had 1/7.
fn member_at_8() -> (MemDisk, Store<MemDisk>, [File; 2]) {
    let disk = two_logs();
    let (mut store, _) = recovered(&disk);
    log(&mut store, 1, 7..=7);
    let earlier = ["log.100000007", "promises"].map(|name| (name, read(&disk, name)));
    log(&mut store, 1, 8..=8);
    sync_hard_state(&disk, &config()).expect("sync");
    (disk, store, earlier)
}

/// Fault: only the volume of the logs was restored to an older state, and the member voted without acknowledged writes.
#[test]
fn the_second_copy_shows_logs_that_have_gone_back_with_the_first() {
    let (disk, _, earlier) = member_at_8();
    earlier.iter().for_each(|(name, bytes)| write(&disk, name, bytes));
    for _ in 0..2 {
        let (_, member) = recovered_with(&disk, StoreConfig { asks_voters: true, ..config() });
        assert_eq!(
            member.history,
            HistoryState::Unverified(UnverifiedHistory { is_restored: true, at_most: None }),
            "also after a restart"
        );
        assert!(member.repairs.contains(&Repair::BackupRestored { logged: zxid(1, 8), last: zxid(1, 7) }));
    }
    let report = zk_store::check::check_dir(&disk, &StoreConfig { asks_voters: true, ..config() });
    assert!(format!("{report:?}").contains("had logged at least 0x100000008"), "{report:?}");

    let alone = Store::open(disk.clone(), config()).recover(TreeSnapshot::default).map(drop);
    assert!(
        alone.is_err_and(|refusal| refusal.to_string().contains("has logged 0x100000008")),
        "it can ask no voter"
    );
}

#[test]
fn a_power_cut_may_tear_the_log_and_the_first_copy_together() {
    let (disk, mut store, _) = member_at_8();
    log(&mut store, 1, 9..=9);
    disk.power_cut(Survival::Nothing);
    flip(&disk, "promises", 30);
    flip(&disk, "log.100000007", log_len(&disk, "log.100000007") - 3);
    let (_, found) = recovered_with(&disk, StoreConfig { asks_voters: true, ..config() });
    assert_eq!(found.last_logged, zxid(1, 8));
}

/// Fault: a start kept such a log as it read it, and a power cut could bring its records back.
#[test]
fn a_start_makes_an_emptied_log_behind_the_snapshot_durable() {
    let disk = two_logs();
    snapshot(&mut recovered(&disk).0, zxid(1, 6));
    let log = Path::new("/data/version-2").join(LAST_LOG);
    disk.open(&log, true).and_then(|mut file| file.set_len(16)).expect("cut");
    recovered(&disk);
    disk.power_cut(Survival::Nothing);
    assert_eq!(read(&disk, LAST_LOG).len(), 16);
}

#[test]
fn a_start_and_a_check_report_a_damaged_copy_of_the_record() {
    for name in ["promises", "promises-copy"] {
        let (disk, ..) = member_at_8();
        flip(&disk, name, 30);
        let file = Path::new("/data/version-2").join(name);
        let report = zk_store::check::check_dir(&disk, &config()).expect("readable");
        assert!(report.is_usable() && format!("{report:?}").contains("hard state is corrupt"));
        assert!(recovered(&disk).1.repairs.contains(&Repair::HardStateRenewed { file }));
    }
}

/// Fault: generations began again after a resync, so a first copy from before it hid the loss of the new logs.
#[test]
fn a_first_copy_from_before_a_resync_does_not_count() {
    let disk = two_logs();
    (0..10).for_each(|_| drop(recovered(&disk)));
    let earlier = read(&disk, "promises");
    recovered(&disk).0.begin_resync(1_000, "", None).expect("mark");
    let (mut store, _) = recovered(&disk);
    store
        .install_snapshot(&tree_snapshot("leader", zxid(1, 6)), zxid(1, 6), &[], Epoch::new(1))
        .expect("install");
    log(&mut store, 1, 7..=8);
    sync_hard_state(&disk, &config()).expect("sync");
    write(&disk, "promises", &earlier);
    remove(&disk, "log.100000007");
    assert!(refused(&disk).to_string().contains("this member has logged 0x100000008"));
}

/// Fault: without a hard state, a member that had copied an unproven tree counted as an independent replica after a restart.
#[test]
fn a_copy_stays_one_after_a_restart_also_without_fsyncs() {
    for force_sync in [true, false] {
        let (disk, cfg) = (MemDisk::new(), StoreConfig { force_sync, ..config() });
        for is_copy in [true, false] {
            recovered_with(&disk, cfg.clone()).0.record_copy(is_copy).expect("a mark");
            assert_eq!(recovered_with(&disk, cfg.clone()).1.is_copy, is_copy, "forceSync {force_sync}");
        }
    }
}

/// Fault: the member could not show that the leader had its writes, so it kept a copy of its files, which raises an alert.
#[test]
fn a_member_that_loses_only_the_first_copy_keeps_its_lineage() {
    let dir = tempfile::tempdir().expect("a directory");
    let cfg = StoreConfig { prealloc_bytes: 256, asks_voters: true, ..StoreConfig::new(dir.path()) };
    let lineage = Lineage { has_other_voters: true, ..Lineage::default() };

    let mut store = Store::open(FileDisk, cfg.clone());
    store.recover(TreeSnapshot::default).expect("a new directory");
    store.write_snapshot(&tree_snapshot("own", Zxid::ZERO), Zxid::ZERO).expect("snapshot");
    store.write_accepted_epoch(Epoch::new(1)).expect("accept");
    store.record_lineage(&lineage);
    store.append(zxid(1, 1), &txn("own", zxid(1, 1)).bytes).and_then(|()| store.sync()).expect("log");
    drop(store);
    fs::write(dir.path().join("version-2/promises"), "damaged").expect("write");

    for _ in 0..2 {
        let found = Store::open(FileDisk, cfg.clone()).recover(TreeSnapshot::default).expect("usable");
        let unverified = UnverifiedHistory { is_restored: false, at_most: None };
        assert_eq!((found.history, &found.lineage), (HistoryState::Unverified(unverified), &lineage));
    }
}
