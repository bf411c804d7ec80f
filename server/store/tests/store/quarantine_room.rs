//! A quarantine gives up only files that the leader's history replaces, and only if that makes room.

use std::cell::Cell;

use crate::common::*;
use zk_jute::{Epoch, Zxid};
use zk_store::mem_disk::Survival;
use zk_store::{MemDisk, Store};

const ALL: [&str; 3] = ["snapshot.0", "log.100000001", "log.100000004"];

/// Has logged 1/7, knows that 1/5 is committed, and has set its files aside because of `harm`.
fn debtor(harm: fn(&MemDisk, &mut Store<MemDisk>)) -> (MemDisk, Store<MemDisk>) {
    let disk = MemDisk::new();
    let (mut store, _) = recovered(&disk);
    snapshot(&mut store, Zxid::ZERO);
    accept(&mut store, 1);
    log(&mut store, 1, 1..=3);
    store.roll().expect("roll");
    store.learn_committed(zxid(1, 5));
    log(&mut store, 1, 4..=7);
    harm(&disk, &mut store);
    let mut store = Store::open(disk.clone(), config());
    drop(store.recover(Image::default));
    store.begin_resync(0, "", None).expect("begin");
    store.recover(Image::default).expect("recover");
    (disk, store)
}

fn damage(disk: &MemDisk, _: &mut Store<MemDisk>) {
    flip(disk, ALL[2], 40);
}

fn removed(store: &mut Store<MemDisk>, end: u32, bytes: u64, has_room: &dyn Fn() -> bool) -> Vec<String> {
    let Some(spare) = store.spare_files(&[zxid(1, end), zxid(2, 1)]).expect("list") else {
        return Vec::new();
    };
    let paths = store.remove_spare_files(&spare, bytes, has_room).expect("remove");
    paths.iter().map(|path| path.file_name().expect("name").to_string_lossy().into_owned()).collect()
}

/// Fault: a zxid of a later epoch counted as proof, and the last copy of a commit was removed.
#[test]
fn a_quarantine_keeps_each_file_with_a_write_that_the_leader_lacks() {
    for (end, gone) in [(4, &ALL[..0]), (5, &ALL[..2]), (6, &ALL[..2]), (7, &ALL[..])] {
        assert_eq!(removed(&mut debtor(damage).1, end, 0, &|| false), gone, "the leader ends at 1/{end}");
    }
}

#[test]
fn a_quarantine_stays_whole_if_its_data_has_diverged_or_a_user_has_set_it_aside() {
    let diverge = |disk: &MemDisk, store: &mut Store<MemDisk>| {
        store.mark_diverged().expect("mark");
        damage(disk, store);
    };
    for (_, mut store) in [debtor(diverge), debtor(|_, _| ())] {
        assert_eq!(removed(&mut store, 7, 0, &|| false), ALL[..0]);
    }
}

#[test]
fn a_quarantine_gives_up_no_more_than_the_installation_needs() {
    let (disk, mut store) = debtor(damage);
    disk.set_capacity(Some(disk.used()));
    assert_eq!(removed(&mut store, 7, disk.used(), &|| false), ALL[..0], "that would not make room");
    let is_asked = Cell::new(false);
    assert_eq!(removed(&mut store, 7, 10, &|| is_asked.replace(true)), ALL[..1]);

    disk.set_capacity(None);
    disk.power_cut(Survival::Nothing);
    let (mut store, found) = recovered(&disk);
    assert_eq!(found.owed.map(|(_, zxid)| zxid), Some(zxid(1, 7)), "the debt stays");
    store.install_snapshot(&image("leader", zxid(1, 7)), zxid(1, 7), &[], Epoch::new(1)).expect("install");
    assert_eq!(removed(&mut store, 7, 0, &|| false), ALL[..0], "it has a history again");
}
