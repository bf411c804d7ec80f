//! A member makes room for a restore in place: once, and across a power cut after every disk operation.

use std::path::Path;

use zk_jute::{Epoch, Zxid};
use zk_store::mem_disk::Survival;
use zk_store::{Disk, MemDisk, Store, StoreConfig, highest_retained_epoch, make_room_for_restore};

use crate::common::*;

fn cfg(split: bool) -> StoreConfig {
    StoreConfig { prealloc_bytes: 200, log_dir: if split { "/log" } else { "/data" }.into(), ..config() }
}

/// Starts a member, and lets it log four transactions of `epoch`.
fn serve(disk: &MemDisk, split: bool, epoch: u32) -> Store<MemDisk> {
    let mut store = Store::open(disk.clone(), cfg(split));
    store.recover(TreeSnapshot::default).expect("recover");
    snapshot(&mut store, Zxid::ZERO);
    accept(&mut store, epoch);
    log(&mut store, epoch, 1..=4);
    store.write_current_epoch(Epoch::new(epoch)).expect("current epoch");
    store
}

fn fenced_member(split: bool) -> MemDisk {
    let disk = MemDisk::new();
    serve(&disk, split, 3).fence("it differs").expect("fence");
    disk
}

fn files(disk: &MemDisk, folder: &str, split: bool) -> Vec<String> {
    let roots = if split { &["/data", "/log"][..] } else { &["/data"] };
    let names = roots.iter().flat_map(|root| disk.list(&Path::new(root).join(folder)).unwrap_or_default());
    names.filter(|name| name != ".reserve").collect()
}

#[test]
fn a_later_start_keeps_the_restored_data_and_the_next_restore_retains_it() {
    let disk = fenced_member(false);
    let make_room = |id| make_room_for_restore(&disk, &cfg(false), id, true).expect("room");

    assert_eq!(make_room("first").as_deref(), Some("replaced-first"));
    drop(serve(&disk, false, 7));
    assert_eq!(make_room("first"), None);
    assert_eq!(highest_retained_epoch(&disk, &cfg(false)), Epoch::new(3));
    assert_eq!(recovered_with(&disk, cfg(false)).1.last_logged, zxid(7, 4));

    assert_eq!(make_room("second").as_deref(), Some("replaced-second"));
    assert!(files(&disk, "replaced-first", false).contains(&"log.300000001".to_owned()));
    assert!(files(&disk, "replaced-second", false).contains(&"log.700000001".to_owned()));
}

#[test]
fn a_power_cut_after_any_disk_operation_loses_no_file_and_the_next_start_goes_on() {
    for split in [false, true] {
        let disk = fenced_member(split);
        let (old_files, before) = (files(&disk, "version-2", split), disk.changes());
        make_room_for_restore(&disk, &cfg(split), "id", true).expect("nothing fails");
        let steps = disk.changes() - before;
        assert!(steps > 5 && old_files.len() > 2, "{steps}, {old_files:?}");

        for (after, seed) in (1..=steps).flat_map(|after| (0..8).map(move |seed| (after, seed))) {
            let disk = fenced_member(split);
            disk.fail_after(after);
            let _ = make_room_for_restore(&disk, &cfg(split), "id", true);
            disk.power_cut(if seed == 0 {
                Survival::Nothing
            } else {
                Survival::Some { seed: seed * 977 + after }
            });

            make_room_for_restore(&disk, &cfg(split), "id", true).expect("the next start");

            let (case, retained) = (format!("{split}, {after}, {seed}"), files(&disk, "replaced-id", split));
            assert!(old_files.iter().all(|file| retained.contains(file)), "{case}: {retained:?}");
            let (_, found) = recovered_with(&disk, cfg(split));
            assert_eq!(
                (found.last_logged, found.accepted, found.fence),
                (Zxid::ZERO, Epoch::new(0), None),
                "{case}"
            );
        }
    }
}
