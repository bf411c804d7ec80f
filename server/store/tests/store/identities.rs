//! A start tells restored files from the member's own by their identities, whatever their times are.

use std::fs::{self, File};
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, SystemTime};

use crate::common::*;
use tempfile::TempDir;
use zk_jute::damage::{HistoryState, UnverifiedHistory};
use zk_jute::{Epoch, Zxid};
use zk_store::{FileDisk, Store, StoreConfig};

const HOUR: Duration = Duration::from_secs(3_600);
const RESTORED: HistoryState =
    HistoryState::Unverified(UnverifiedHistory { is_restored: true, at_most: None });

/// The directory of a member with other voters. It has real files, because only those have identities and times.
struct Directory(TempDir);

impl Directory {
    /// The member has a snapshot of nothing, and has logged and committed 1/1.
    fn new() -> Self {
        let directory = Self(tempfile::tempdir().expect("a directory"));
        let (mut store, _) = directory.start();
        store.write_snapshot(&tree_snapshot("own", Zxid::ZERO), Zxid::ZERO).expect("a snapshot");
        store.write_accepted_epoch(Epoch::new(1)).expect("the accepted epoch");
        store.write_current_epoch(Epoch::new(1)).expect("the current epoch");
        commit(&mut store, 1);
        directory
    }

    fn start(&self) -> (Store<FileDisk>, HistoryState) {
        // Two files that are created within one tick of the kernel's clock can have the same identity.
        sleep(Duration::from_millis(20));
        let cfg = StoreConfig { prealloc_bytes: 256, asks_voters: true, ..StoreConfig::new(self.0.path()) };
        let mut store = Store::open(FileDisk, cfg);
        let history = store.recover(TreeSnapshot::default).expect("usable files").history;
        (store, history)
    }

    fn files(&self, prefixes: &[&str]) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.0.path().join("version-2")).expect("a list").flatten();
        let is_wanted = |name: &str| prefixes.iter().any(|prefix| name.starts_with(prefix));
        entries
            .filter(|entry| is_wanted(&entry.file_name().to_string_lossy()))
            .map(|entry| entry.path())
            .collect()
    }

    fn back_up(&self, prefixes: &[&str]) -> Vec<(PathBuf, Vec<u8>)> {
        self.files(prefixes).into_iter().map(|path| (path.clone(), fs::read(path).expect("a file"))).collect()
    }

    /// Removes the snapshots and logs, and copies the `backup` in.
    fn restore(&self, backup: &[(PathBuf, Vec<u8>)]) {
        sleep(Duration::from_millis(20));
        self.files(&["log.", "snapshot."]).iter().for_each(|path| fs::remove_file(path).expect("removed"));
        backup.iter().for_each(|(path, bytes)| fs::write(path, bytes).expect("written"));
    }

    fn set_hard_state_time(&self, time: SystemTime) {
        for path in self.files(&["promises"]) {
            File::open(path).and_then(|file| file.set_modified(time)).expect("a new time");
        }
    }
}

fn commit(store: &mut Store<FileDisk>, counter: u32) {
    let at = zxid(1, counter);
    store.append(at, &txn("own", at).bytes).and_then(|()| store.sync()).expect("logged");
    store.record_committed(at).expect("committed");
}

/// Fault: a member whose clock was set back took its files for a copy, and waited for an absent voter.
#[test]
fn the_own_files_are_intact_whatever_the_clock_has_said() {
    for time in [SystemTime::now() - HOUR, SystemTime::now() + HOUR] {
        let directory = Directory::new();
        directory.set_hard_state_time(time);
        assert_eq!(directory.start().1, HistoryState::Intact);
    }
}

#[test]
fn restored_files_are_unverified_whatever_the_clock_has_said() {
    let (history, all) = (&["log.", "snapshot."][..], &[""][..]);
    for (prefixes, restarts) in [(history, false), (all, false), (all, true)] {
        let directory = Directory::new();
        let (mut store, _) = directory.start();
        let backup = directory.back_up(prefixes);
        if restarts {
            store = directory.start().0;
        }
        commit(&mut store, 2);
        drop(store);

        directory.restore(&backup);
        directory.set_hard_state_time(SystemTime::now() + HOUR);
        assert_eq!(directory.start().1, RESTORED, "{prefixes:?}, restarts: {restarts}");
    }
}

#[test]
fn a_server_that_does_not_renew_the_list_leaves_intact_files() {
    let directory = Directory::new();
    let (mut store, _) = directory.start();
    let list = directory.0.path().join("version-2/identities");
    let aside = directory.0.path().join("aside");
    fs::rename(&list, &aside).expect("moved");

    // That server writes a snapshot, and purges all that the list has.
    sleep(Duration::from_millis(20));
    let purged = directory.files(&["log.", "snapshot."]);
    store.write_snapshot(&tree_snapshot("own", zxid(1, 1)), zxid(1, 1)).expect("a snapshot");
    commit(&mut store, 2);
    drop(store);
    purged.iter().for_each(|path| fs::remove_file(path).expect("removed"));

    fs::rename(&aside, &list).expect("moved back");
    assert_eq!(directory.start().1, HistoryState::Intact);
}
