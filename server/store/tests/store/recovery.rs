//! What a start makes of every state a directory can be found in.

use crate::common::*;
use zk_jute::{Epoch, Zxid};
use zk_store::{Compression, Disk, MemDisk, Repair, Store, StoreConfig, StoreError};

#[test]
fn an_empty_directory_is_an_empty_database_only_if_it_may_be() {
    let disk = MemDisk::new();
    assert!(!recovered(&disk).1.history.is_missing(), "db.autocreate is on by default");
    let strict = StoreConfig { autocreate: false, ..config() };
    assert!(recovered_with(&disk, strict.clone()).1.history.is_missing());
    drop(disk.create("/data/initialize".as_ref()).expect("create"));
    disk.sync_dir("/data".as_ref()).expect("sync");
    let (mut store, found) = recovered_with(&disk, strict.clone());
    assert!(!found.history.is_missing());
    assert!(disk.exists("/data/initialize".as_ref()).expect("exists"), "kept until there is history");
    log(&mut store, 1, 1..=1);
    assert!(!disk.exists("/data/initialize".as_ref()).expect("exists"), "gone once there is history");
    assert!(!recovered_with(&disk, strict).1.history.is_missing());
}

#[test]
fn what_was_synced_comes_back_in_order_with_the_newest_snapshot() {
    let disk = two_logs();
    let (_, found) = recovered(&disk);
    assert_eq!(found.tree_snapshot.label(), label("own", zxid(1, 3)));
    assert_eq!(found.snapshot_zxid, Some(zxid(1, 3)));
    assert_eq!(found.snapshot_tail.last_processed, Some(zxid(1, 3)));
    assert_eq!(zxids(&found), [zxid(1, 4), zxid(1, 5), zxid(1, 6)]);
    assert_eq!(found.tail[0], txn("own", zxid(1, 4)));
    assert_eq!((found.accepted, found.current), (Epoch::new(1), Epoch::ZERO));
    assert_eq!(found.repairs, []);
}

#[test]
fn a_torn_record_at_the_end_of_the_newest_log_is_cut_wherever_it_is_torn() {
    let whole = log_len(&two_logs(), "log.100000004");
    let third = whole - record_len();
    for cut in third + 8..whole {
        let disk = two_logs();
        forget_hard_state(&disk);
        let data = read(&disk, "log.100000004")[..cut].to_vec();
        write(&disk, "log.100000004", &data);
        let (_, found) = recovered(&disk);
        assert_eq!(found.last_logged, zxid(1, 5), "cut at {cut}");
        assert!(
            matches!(&found.repairs[..], [Repair::TornTailCut { offset, .. }] if *offset == third as u64),
            "{:?}",
            found.repairs
        );
        assert_eq!(recovered(&disk).1.repairs, [], "repaired once");
    }
}

#[test]
fn every_flipped_bit_of_the_last_record_is_noticed() {
    let whole = log_len(&two_logs(), "log.100000004");
    for offset in whole - record_len()..whole {
        let disk = two_logs();
        flip(&disk, "log.100000004", offset);
        refused(&disk);
        forget_hard_state(&disk);
        let (_, found) = recovered(&disk);
        assert_eq!(found.last_logged, zxid(1, 5), "flipped at {offset}");
        assert_eq!(found.repairs.len(), 1);
    }
}

#[test]
fn damage_below_the_clean_marker_is_no_torn_tail_and_nothing_is_cut() {
    let disk = two_logs();
    let (mut store, found) = recovered(&disk);
    store.write_clean_marker(found.last_logged).expect("marker");
    drop(store);
    let last = log_len(&disk, "log.100000004") - record_len();
    flip(&disk, "log.100000004", last + 20);
    let error = refused(&disk);
    assert!(matches!(&error, StoreError::Corrupt { offset, .. } if *offset == last as u64), "{error}");
    assert!(error.to_string().contains("this member has logged 0x100000006"), "{error}");
}

#[test]
fn a_log_without_records_is_removed() {
    for content in [&b""[..], b"ZKLG\0", b"ZKLG\0\0\0\x02\0\0\0\0\0\0\0\0", &[0; 300]] {
        let disk = two_logs();
        write(&disk, "log.100000007", content);
        let (mut store, found) = recovered(&disk);
        assert_eq!(found.last_logged, zxid(1, 6));
        let expected = [Repair::EmptyLogRemoved { file: path("log.100000007"), len: content.len() as u64 }];
        assert_eq!(found.repairs, expected);
        log(&mut store, 1, 7..=7);
        assert_eq!(recovered(&disk).1.last_logged, zxid(1, 7));
    }
}

#[test]
fn a_missing_log_is_a_gap() {
    let disk = two_logs();
    remove(&disk, "snapshot.100000003");
    remove(&disk, "log.100000001");
    match refused(&disk) {
        StoreError::Gap { after, found, file } => {
            assert_eq!((after, found), (Zxid::ZERO, Some(zxid(1, 4))));
            assert_eq!(file, path("log.100000004"));
        }
        other => panic!("{other}"),
    }
}

#[test]
fn repeated_records_are_skipped_and_different_ones_refused() {
    let disk = two_logs();
    let (first, second) = (read(&disk, "log.100000001"), read(&disk, "log.100000004"));
    let (first_len, second_len) = (log_len(&disk, "log.100000001"), log_len(&disk, "log.100000004"));
    let twice = [&second[..second_len], &second[16..second_len]].concat();
    write(&disk, "log.100000004", &twice);
    let (_, found) = recovered(&disk);
    assert_eq!(zxids(&found), [zxid(1, 4), zxid(1, 5), zxid(1, 6)]);
    let file = path("log.100000004");
    assert_eq!(found.repairs, [Repair::DuplicatesSkipped { file, count: 3, first: zxid(1, 4) }]);

    let other = other_txn_log();
    let mixed = [&second[..second_len], &other[16..]].concat();
    write(&disk, "log.100000004", &mixed);
    assert!(refused(&disk).to_string().contains("different transaction 0x100000006"));

    // Across files, of which the later repeats the earlier.
    remove(&disk, "snapshot.100000003");
    let later = [&second[..second_len], &first[16..first_len]].concat();
    write(&disk, "log.100000004", &later);
    let (_, found) = recovered(&disk);
    assert_eq!(zxids(&found), (1..=6).map(|counter| zxid(1, counter)).collect::<Vec<_>>());
    let file = path("log.100000004");
    assert_eq!(found.repairs, [Repair::DuplicatesSkipped { file, count: 3, first: zxid(1, 1) }]);
}

/// A log with another transaction of zxid 1:6.
fn other_txn_log() -> Vec<u8> {
    let disk = MemDisk::new();
    let (mut store, _) = recovered(&disk);
    accept(&mut store, 1);
    store
        .install_snapshot(&tree_snapshot("own", zxid(1, 5)), zxid(1, 5), &[], Epoch::new(1))
        .expect("install");
    store.append(zxid(1, 6), &txn("other", zxid(1, 6)).bytes).expect("append");
    store.sync().expect("sync");
    let len = log_len(&disk, "log.100000006");
    read(&disk, "log.100000006")[..len].to_vec()
}

#[test]
fn a_damaged_newest_snapshot_is_replaced_by_an_older_one_that_the_logs_cover() {
    let len = read(&two_logs(), "snapshot.100000003").len();
    for offset in 0..len {
        let disk = two_logs();
        flip(&disk, "snapshot.100000003", offset);
        let (_, found) = recovered(&disk);
        assert_eq!(found.snapshot_zxid, Some(Zxid::ZERO), "flipped at {offset}");
        assert_eq!(zxids(&found).len(), 6);
        assert!(matches!(&found.repairs[..], [Repair::SnapshotSkipped { .. }]), "{:?}", found.repairs);
    }
    for cut in 0..len - 34 {
        let disk = two_logs();
        let data = read(&disk, "snapshot.100000003")[..cut].to_vec();
        write(&disk, "snapshot.100000003", &data);
        let after_first_seal = len - 33 - 21;
        if cut != after_first_seal {
            assert_eq!(recovered(&disk).1.snapshot_zxid, Some(Zxid::ZERO), "cut at {cut}");
        }
    }
}

#[test]
fn a_damaged_snapshot_that_the_logs_do_not_cover_is_refused() {
    let disk = two_logs();
    remove(&disk, "log.100000001");
    flip(&disk, "snapshot.100000003", 40);
    let error = refused(&disk);
    assert!(
        matches!(&error, StoreError::Corrupt { file, .. } if *file == path("snapshot.100000003")),
        "{error}"
    );
    assert!(error.to_string().contains("history has a gap after 0x0: "), "{error}");

    let disk = two_logs();
    remove(&disk, "log.100000001");
    remove(&disk, "log.100000004");
    flip(&disk, "snapshot.100000003", 40);
    let error = refused(&disk);
    assert!(
        matches!(&error, StoreError::Corrupt { what, .. } if what.contains("history ends at 0x0")),
        "{error}"
    );
}

/// The fault: a leader's snapshot stands for what the logs lack. Without it an older one and the log of the next epoch
/// passed for an intact history, because the first of an epoch follows whatever came before.
#[test]
fn history_without_a_damaged_snapshot_must_pass_exactly_through_its_zxid() {
    // As a Java server leaves it: 1:1 to 1:3, the leader's snapshot at 1:9, then 2:1.
    let bridged = |at: Zxid| {
        let (disk, mut store) = two_epochs(3);
        snapshot(&mut store, at);
        disk
    };
    for at in [zxid(1, 9), zxid(2, 0)] {
        let disk = bridged(at);
        assert_eq!(recovered(&disk).1.snapshot_zxid, Some(at));
        let name = format!("snapshot.{:x}", at.0);
        flip(&disk, &name, 40);
        let error = refused(&disk);
        assert!(matches!(&error, StoreError::Corrupt { file, .. } if *file == path(&name)), "{error}");
        assert!(error.to_string().contains("history goes from 0x100000003 to 0x200000001"), "{error}");
    }
    // Logged exactly: nothing can be missing. Of several that are damaged each must be.
    let disk = bridged(zxid(1, 3));
    flip(&disk, "snapshot.100000003", 40);
    assert_eq!(recovered(&disk).1.last_logged, zxid(2, 2));
    let (mut store, _) = recovered(&disk);
    snapshot(&mut store, zxid(2, 2));
    write(&disk, "snapshot.100000009", b"torn");
    flip(&disk, "snapshot.200000002", 40);
    assert!(refused(&disk).to_string().contains("snapshot.100000009"));
    remove(&disk, "snapshot.100000009");
    assert_eq!(recovered(&disk).1.last_logged, zxid(2, 2));
}

/// Records the transactions that a recovery applies.
struct Applied {
    rejects: bool,
    zxids: Vec<Zxid>,
}

impl zk_jute::tree_snapshot::LogSink for Applied {
    type Database = Vec<Zxid>;

    fn txn(&mut self, txn: zk_jute::txn::LoggedTxn) {
        self.zxids.push(txn.zxid());
    }

    fn finish(self, rest: &[zk_jute::txn::LoggedTxn]) -> Result<Vec<Zxid>, String> {
        if self.rejects { Err(format!("rejected with {} after it", rest.len())) } else { Ok(self.zxids) }
    }
}

#[test]
fn only_the_end_of_a_long_log_and_what_is_held_stay_in_memory() {
    use zk_jute::tree_snapshot::UnappliedTail;
    let disk = two_logs();
    remove(&disk, "snapshot.100000003");
    let split = |replay_bytes, unapplied| {
        let mut store = Store::open(disk.clone(), StoreConfig { replay_bytes, ..config() });
        let open = |_, _| Ok(Applied { rejects: false, zxids: Vec::new() });
        let found = store.recover_as(unapplied, TreeSnapshot::default, open)?;
        let all = found.tree_snapshot.iter().copied().chain(found.tail.iter().map(|txn| txn.header.zxid));
        assert!(all.eq((1..=6).map(|counter| zxid(1, counter))));
        Ok::<_, StoreError>(found.tail.len())
    };
    let unapplied = |counter, bytes| Some(UnappliedTail { after: zxid(1, counter), bytes });
    let cases = [
        (1 << 20, None, 6),
        (1300, None, 2),
        (0, None, 1),
        (0, unapplied(2, 1 << 20), 4),
        (0, unapplied(2, 1300), 2),
    ];
    for (replay_bytes, unapplied, stay) in cases {
        assert_eq!(split(replay_bytes, unapplied).expect("usable"), stay, "{replay_bytes} {unapplied:?}");
    }

    // A record that contradicts one that has left the memory.
    log(&mut recovered(&disk).0, 1, 7..=9);
    let newest = read(&disk, "log.100000007");
    let mixed = [&newest[..log_len(&disk, "log.100000007")], &other_txn_log()[16..]].concat();
    write(&disk, "log.100000007", &mixed);
    let error = split(0, None).expect_err("two histories");
    assert!(error.to_string().contains("different transaction 0x100000006"), "{error}");
}

/// The fault: a snapshot that is not what it claims ended the start although an older one was there.
#[test]
fn a_snapshot_that_its_reader_rejects_is_replaced_by_an_older_one_and_is_not_one_that_a_purge_keeps() {
    let disk = two_logs();
    let rejecting = |disk: &MemDisk, bad: Vec<Zxid>| {
        let mut store = Store::open(disk.clone(), config());
        let found = store.recover_as(None, TreeSnapshot::default, |_, at| {
            assert!(at.is_none_or(|(at, footer)| footer.last_processed == Some(at)));
            Ok(Applied { rejects: at.is_some_and(|(at, _)| bad.contains(&at)), zxids: Vec::new() })
        });
        found.map(|found| (store, found))
    };
    let (mut store, found) = rejecting(&disk, vec![zxid(1, 3)]).expect("the older one does");
    assert_eq!((found.snapshot_zxid, found.tail.len()), (Some(Zxid::ZERO), 6));
    let file = path("snapshot.100000003");
    assert_eq!(found.repairs, [Repair::SnapshotSkipped { file, why: "rejected with 3 after it".to_owned() }]);
    for at in 4..=5 {
        snapshot(&mut store, zxid(1, at));
    }
    assert_eq!(store.purge(3).expect("purge"), [path("snapshot.100000003")], "three others are good");

    let disk = two_logs();
    remove(&disk, "log.100000001");
    let error = rejecting(&disk, vec![zxid(1, 3)]).map(drop).expect_err("1 to 3 are gone");
    assert!(
        error.to_string().contains("rejected with 3 after it; without it history is incomplete"),
        "{error}"
    );
}

#[test]
fn logs_without_any_snapshot_are_history_only_if_they_begin_at_the_beginning() {
    let disk = MemDisk::new();
    let (mut store, _) = recovered(&disk);
    log(&mut store, 4, 1..=3);
    assert_eq!(zxids(&recovered(&disk).1).len(), 3, "this store knows that 4:1 was the first ever");
    remove(&disk, "origin");
    assert!(refused(&disk).to_string().contains("set snapshot.trust.empty=true"));
    let trusting = StoreConfig { trust_empty: true, ..config() };
    assert_eq!(recovered_with(&disk, trusting).1.last_logged, zxid(4, 3));
    assert_eq!(recovered(&disk).1.last_logged, zxid(4, 3), "it has to be vouched for once only");
}

#[test]
fn leftovers_of_interrupted_writes_are_removed_and_reported() {
    let disk = two_logs();
    for name in ["acceptedEpoch.tmp", "currentEpoch.tmp", ".snapshot.5.3.tmp", ".snapshot.installing"] {
        write(&disk, name, b"7");
    }
    write(&disk, "notes.tmp", b"not ours");
    let (_, found) = recovered(&disk);
    assert_eq!(found.repairs.len(), 4, "{:?}", found.repairs);
    assert_eq!(
        (found.accepted, found.current),
        (Epoch::new(1), Epoch::ZERO),
        "a .tmp file is never believed"
    );
    assert!(names(&disk).contains(&"notes.tmp".to_owned()));
    assert_eq!(recovered(&disk).1.repairs, []);
}

#[test]
fn accepted_below_current_or_below_the_log_is_raised_on_disk() {
    let disk = two_logs();
    forget_hard_state(&disk);
    write(&disk, "currentEpoch", b"3\n");
    let (_, found) = recovered(&disk);
    assert_eq!((found.accepted, found.current), (Epoch::new(3), Epoch::new(3)));
    assert_eq!(read(&disk, "acceptedEpoch"), b"3");
    assert!(matches!(found.repairs[..], [Repair::AcceptedRaised { to, .. }] if to == Epoch::new(3)));
    forget_hard_state(&disk);
    write(&disk, "acceptedEpoch", b"0");
    write(&disk, "currentEpoch", b"0");
    let (_, found) = recovered(&disk);
    assert_eq!(
        (found.accepted, found.current),
        (Epoch::new(1), Epoch::new(1)),
        "both are older than the log"
    );
    forget_hard_state(&disk);
    write(&disk, "currentEpoch", b"0");
    let (_, found) = recovered(&disk);
    assert_eq!(
        (found.accepted, found.current),
        (Epoch::new(1), Epoch::ZERO),
        "a synchronization was interrupted"
    );
}

#[test]
fn an_unreadable_epoch_file_is_named_with_its_content() {
    let disk = two_logs();
    forget_hard_state(&disk);
    write(&disk, "acceptedEpoch", b"");
    assert!(refused(&disk).to_string().contains("acceptedEpoch"));
    write(&disk, "acceptedEpoch", b"7");
    write(&disk, "currentEpoch", b"1x");
    let error = refused(&disk).to_string();
    assert!(error.contains("currentEpoch") && error.contains("1x"), "{error}");
    write(&disk, "acceptedEpoch", b"1");
    let (_, found) = recovered(&disk);
    assert_eq!(found.current, Epoch::new(1), "accepted and log agree");
    assert!(matches!(found.repairs[..], [Repair::EpochDerived { value, .. }] if value == Epoch::new(1)));
}

#[test]
fn mixed_up_directories_are_refused() {
    let split = StoreConfig { log_dir: "/log".into(), ..config() };
    let disk = MemDisk::new();
    let (mut store, _) = recovered_with(&disk, split.clone());
    snapshot(&mut store, Zxid::ZERO);
    log(&mut store, 1, 1..=2);
    assert_eq!(recovered_with(&disk, split.clone()).1.last_logged, zxid(1, 2));
    let swapped = StoreConfig { data_dir: "/log".into(), log_dir: "/data".into(), ..config() };
    let error = Store::open(disk, swapped).recover(TreeSnapshot::default).expect_err("mixed up");
    assert!(matches!(&error, StoreError::Config { what } if what.contains("snapshot.0")), "{error}");
}

#[test]
fn the_clean_marker_is_reported_and_gone_before_the_next_append() {
    let disk = two_logs();
    let (mut store, _) = recovered(&disk);
    store.write_clean_marker(zxid(1, 6)).expect("mark");
    let (mut store, found) = recovered(&disk);
    assert_eq!(found.clean, Some(zxid(1, 6)));
    assert_eq!(recovered(&disk).1.clean, Some(zxid(1, 6)), "a start alone changes nothing");
    append(&mut store, zxid(1, 7));
    assert_eq!(recovered(&disk).1.clean, None);
}

#[test]
fn gzip_snapshots_of_upstream_are_read_and_cut_ones_are_not() {
    use std::io::Write;
    let disk = two_logs();
    let plain = read(&disk, "snapshot.100000003");
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    encoder.write_all(&plain).expect("compress");
    let zipped = encoder.finish().expect("compress");
    remove(&disk, "snapshot.100000003");
    write(&disk, "snapshot.100000003.gz", &zipped);
    let (_, found) = recovered(&disk);
    assert_eq!(found.tree_snapshot.label(), label("own", zxid(1, 3)));
    for cut in [5, zipped.len() / 2, zipped.len() - 4] {
        write(&disk, "snapshot.100000003.gz", &zipped[..cut]);
        assert_eq!(recovered(&disk).1.snapshot_zxid, Some(Zxid::ZERO), "cut at {cut}");
    }
}

#[test]
fn compressed_snapshots_are_written_and_read_back_whole_or_not_at_all() {
    for (compression, name) in
        [(Compression::Gzip, "snapshot.100000003.gz"), (Compression::Snappy, "snapshot.100000003.snappy")]
    {
        let disk = two_logs();
        remove(&disk, "snapshot.100000003");
        let (mut store, _) = recovered_with(&disk, StoreConfig { compression, ..config() });
        store.write_snapshot(&tree_snapshot("own", zxid(1, 3)), zxid(1, 3)).expect("write");
        let whole = read(&disk, name);
        assert_eq!(recovered(&disk).1.snapshot_zxid, Some(zxid(1, 3)), "{name}");
        for cut in [5, 17, whole.len() / 2, whole.len() - 4] {
            write(&disk, name, &whole[..cut]);
            assert_eq!(recovered(&disk).1.snapshot_zxid, Some(Zxid::ZERO), "{name} cut at {cut}");
        }
    }
}

/// Fault: the log of a Java server of its own, whose counter overflowed into the epoch, was refused as a gap.
#[test]
fn a_counter_that_ran_over_into_the_epoch_is_no_gap() {
    let disk = MemDisk::new();
    let (mut store, _) = recovered(&disk);
    snapshot(&mut store, zxid(1, u32::MAX - 1));
    drop(store);
    let (mut store, _) = recovered(&disk);
    accept(&mut store, 2);
    for at in [zxid(1, u32::MAX), zxid(2, 0), zxid(2, 1)] {
        append(&mut store, at);
    }
    store.sync().expect("sync");
    assert_eq!(recovered(&disk).0.last_durable(), zxid(2, 1));
}
