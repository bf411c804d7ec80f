//! Scripted tests of the backup agent, with a simulated ensemble, object store and clock.
//!
//! The random runs of the model have an oracle that checks restores. It does not judge when the agent must refuse, report a
//! problem, or delete a backup. So each test here sets up one such situation, and asserts what the agent does.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use serde_json::json;
use zk_store::log_segment;

use super::ensemble::Ensemble;
use super::oracle::at_once;
use super::ports::Port;
use super::run::{PACE, Run};
use super::world::World;
use crate::archive::ScanDepth;
use crate::format::FolderName;
use crate::{Archive, ReplayTarget, Retention, Schedule, Time, WriterStatus, drill};

const MINUTE: Duration = Duration::from_secs(60);
const DAY_MS: i64 = 86_400_000;

impl World {
    /// Backups as an agent of format 1 wrote them.
    pub(super) fn write_format_1(&mut self) {
        let mut since = None;
        for _ in 0..=self.below(3) {
            let ((zxid, snapshot), time) =
                (self.ensemble.snapshot(self.ensemble.leader), Time(self.clock().0 + 1).ceil());
            let folder = format!("zoo/uid/{}", FolderName { time, zxid });
            self.put(&format!("{folder}/snapshot.{:x}", zxid.0), snapshot.into());
            let manifest = json!({ "format": 1, "uid": "uid", "since": *since.get_or_insert(time), "gap": null, "request": null });
            self.put(&format!("{folder}/backup.json"), manifest.to_string().into());
            for _ in 0..self.below(4) {
                let pause = Duration::from_millis(self.below(3000));
                self.now += pause;
                self.write();
                let txn = self.ensemble.states[self.ensemble.present()].txn.clone().expect("a write");
                self.put(&format!("{folder}/log.{:x}", txn.zxid().0), log_segment::encode([&txn]).into());
            }
            self.now += Duration::from_millis(1500);
        }
    }
}

impl Run {
    /// An agent that takes a snapshot each minute.
    fn scenario(retention: Option<Retention>) -> Self {
        let mut run = Self::new(1);
        (run.settings.schedule, run.settings.retention) = (Schedule::Every(MINUTE), retention);
        run.settings.log_bytes_max = u64::MAX;
        run.start();
        run
    }

    /// Writes each ten seconds. Returns the leader's time in the middle.
    fn work(&mut self, minutes: u32) -> Time {
        for _ in 0..minutes * 6 {
            self.world.lock().write();
            self.pass(MINUTE / 6);
        }
        self.world.lock().clock() - MINUTE * minutes / 2
    }

    fn status(&self) -> WriterStatus {
        self.agents[0].writer.status()
    }

    fn refusal(&self, target: ReplayTarget) -> String {
        self.oracle.restore(target).err().expect("a refusal")
    }

    fn objects(&self, part: &str) -> Vec<String> {
        self.world.lock().paths().into_iter().filter(|path| path.contains(part)).collect()
    }
}

fn keep(minutes: u32, minimum: usize) -> Option<Retention> {
    Some(Retention { window: MINUTE * minutes, minimum, earlier_ensembles: false })
}

#[test]
fn a_time_that_the_leaders_clock_showed_twice_is_refused_with_both_points() {
    for offsets in [[DAY_MS, 0], [-DAY_MS, 0], [0, -200_000]] {
        let mut run = Run::scenario(None);
        let before = run.work(6) + MINUTE;
        let times = offsets.map(|offset| {
            run.world.lock().set_clock(offset);
            run.work(2)
        });
        let twice = if offsets[0] < 0 { before } else { times[1] };
        let refusal = run.refusal(ReplayTarget::Time(twice));
        assert!(refusal.contains("was set back") && refusal.contains(" and "), "{offsets:?}: {refusal}");
        assert!(run.status().gap.is_some_and(|gap| gap.contains("set back")), "{offsets:?}");
        assert!(run.oracle.restore(ReplayTarget::End).is_ok());
    }
}

#[test]
fn the_points_that_a_refusal_names_can_be_restored() {
    let mut run = Run::scenario(None);
    let middle = run.work(5);
    run.agents.clear();
    let folder = run.objects("backup.json")[2].replace("/backup.json", "");
    run.world.lock().folders.remove(&folder);
    let refusal = run.refusal(ReplayTarget::Time(middle + MINUTE / 6));
    let words: Vec<&str> = refusal.split([' ', ')']).collect();
    let times = words.iter().filter_map(|word| word.parse().ok().map(ReplayTarget::Time));
    let zxids = words
        .windows(2)
        .filter(|pair| pair[0] == "(zxid")
        .filter_map(|pair| pair[1].parse().ok().map(ReplayTarget::Zxid));
    let named: Vec<ReplayTarget> = times.chain(zxids).collect();
    assert_eq!(named.len(), 4, "{refusal}");
    assert!(named.iter().all(|target| run.oracle.restore(*target).is_ok()), "{refusal}");
}

#[test]
fn damage_of_an_old_backup_is_found_in_turn_and_by_a_drill() {
    let mut run = Run::scenario(None);
    run.work(3);
    let (first, segment) = (run.status().first, run.objects("/log.")[0].clone());
    let mut bytes = run.world.lock().get(&segment).expect("a segment").to_vec();
    bytes[30] ^= 1;
    run.world.lock().put(&segment, bytes.into());
    let port = Port::new(&run.world, None);
    let rows = at_once(drill(&Archive::new(port.clone(), port, "zoo", "uid"))).expect("a listing").backups;
    assert_eq!(rows.iter().map(|row| row.damage.is_some()).collect::<Vec<_>>()[..3], [true, false, false]);
    run.pass(PACE.verify * 2);
    let status = run.status();
    assert!(
        status.first > first
            && status.gap.is_some_and(|gap| gap.contains(&segment))
            && status.damaged.len() == 1
    );
}

/// Fault: each written segment counted as a conflict. After 17 of them, the copy failed, and blamed the members for being behind.
#[test]
fn one_copy_catches_up_with_a_backlog_of_many_segments() {
    let mut run = Run::scenario(None);
    run.pass(MINUTE / 6);
    run.agents.clear();

    let mebibyte = Bytes::from(vec![1; 1 << 20]);
    let last_zxid = {
        let mut world = run.world.lock();
        let clock = world.clock();
        (0..280).for_each(|_| world.ensemble.create(clock, Some(mebibyte.clone())));
        world.ensemble.states[world.ensemble.present()].zxid
    };

    // The new agent has time for its first copy, and not for a second one.
    run.start();
    let mut problems = Vec::new();
    for _ in 0..100 {
        run.pass(PACE.copy / 101);
        problems.extend(run.status().problem);
    }

    assert_eq!(problems.first(), None);
    assert_eq!(run.status().last_zxid, Some(last_zxid));
    assert!(run.objects("/log.").len() > 17, "{:?}", run.objects("/log."));
}

/// Fault: each new backup took the only check between two snapshots. The older ones stayed unchecked, so the status stood still.
#[test]
fn the_status_advances_and_a_drill_ends_if_a_backup_takes_longer_than_its_interval() {
    let mut run = Run::scenario(None);
    run.work(3);
    run.agents.clear();
    run.settings.schedule = Schedule::Every(Duration::from_millis(1));
    run.settings.drill = Some("today".to_owned());
    run.start();

    let mut shown = None;
    for minute in 1..=3 {
        run.work(1);
        let status = run.status();
        assert!(status.snapshot > shown, "after {minute} min, the last backup is still {shown:?}");
        shown = status.snapshot;
    }
    assert_eq!(run.status().drill.as_deref(), Some("today"));
}

#[test]
fn one_wrong_clock_deletes_nothing_and_two_leave_the_minimum() {
    for (agent, leader, left) in [(365, 0, 5..9), (0, 365, 5..9), (365, 365, 3..4)] {
        let mut run = Run::scenario(keep(60, 3));
        run.work(5);
        run.agents[0].port.offset.store(agent * DAY_MS, Ordering::Relaxed);
        run.world.lock().set_clock(leader * DAY_MS);
        run.pass(MINUTE / 2);
        assert_eq!(run.status().clock_error.is_some(), agent != leader);
        assert!(
            left.contains(&run.objects("backup.json").len()),
            "{agent}, {leader}: {:?}",
            run.objects("backup.json")
        );
    }
}

#[test]
fn retention_keeps_the_backup_that_stands_in_for_a_damaged_one() {
    let mut run = Run::scenario(keep(3, 1));
    let early = run.work(3) + MINUTE / 2;
    let snapshot = run.objects("snapshot.")[1].clone();
    run.world.lock().unreadable.insert(snapshot);
    run.pass(MINUTE + MINUTE / 2);
    assert!(run.oracle.restore(ReplayTarget::Time(early - MINUTE / 4)).is_ok());
    run.work(3);
    assert!(run.refusal(ReplayTarget::Time(early)).contains("the backups begin at"));
    assert_eq!(run.status().damaged, [] as [String; 0]);
}

fn archive_of(run: &Run, uid: &str) -> Archive<Port, Port> {
    let port = Port::new(&run.world, None);
    Archive::new(port.clone(), port, "zoo", uid)
}

fn record_namespace(run: &Run, uid: &str, namespace: &str) {
    at_once(archive_of(run, uid).record_origin(&json!({ "namespace": namespace }))).expect("the store works");
}

#[test]
fn only_the_newest_origin_counts_and_a_damaged_one_hides_no_backup() {
    let mut run = Run::scenario(None);
    run.work(2);
    ["first", "second", "second"].iter().for_each(|namespace| record_namespace(&run, "uid", namespace));
    let listed = |run: &Run| at_once(crate::list(&archive_of(run, "uid"))).expect("a listing");

    assert_eq!(run.objects("origin."), ["zoo/uid/origin.2.json"]);
    assert_eq!(listed(&run).origin, Some(json!({ "namespace": "second" })));

    run.world.lock().put("zoo/uid/origin.3.json", Bytes::from_static(br#"{"namespace":"third"}"#));
    let listing = listed(&run);
    assert!(listing.origin.is_none() && !listing.backups.is_empty(), "{listing:?}");
    assert!(listing.foreign.concat().contains("origin.3.json: its checksum is wrong"), "{listing:?}");
}

#[test]
fn backups_of_an_earlier_ensemble_go_only_on_request_and_when_they_have_expired() {
    for (asked, minutes, days_ahead, its_namespace, stay) in [
        (false, 2, 0, None, true),
        (true, 60, 0, None, true),
        (true, 60, 40, None, true),
        (true, 2, 0, None, false),
        (true, 2, 0, Some("staging"), false),
        (true, 2, 0, Some("production"), true),
    ] {
        let mut run = Run::scenario(None);
        run.work(2);
        run.agents.clear();
        // The next agent belongs to another ensemble of the same name.
        let old = run.world.lock().folders.clone();
        run.world.lock().folders.clear();
        for (folder, objects) in old {
            for (name, (bytes, _)) in objects {
                let fields = serde_json::from_slice::<crate::format::BackupManifest>(&bytes).ok();
                let moved = fields.map(|fields| {
                    crate::format::seal(&crate::format::BackupManifest { uid: "old".to_owned(), ..fields })
                });
                run.world
                    .lock()
                    .put(&format!("{}/{name}", folder.replace("/uid", "/old")), moved.unwrap_or(bytes));
            }
        }
        record_namespace(&run, "uid", "staging");
        its_namespace.inspect(|namespace| record_namespace(&run, "old", namespace));
        run.settings.retention =
            keep(minutes, 2).map(|retention| Retention { earlier_ensembles: asked, ..retention });
        run.start();
        run.agents[0].port.offset.store(days_ahead * DAY_MS, Ordering::Relaxed);
        run.world.lock().set_clock(days_ahead * DAY_MS);
        run.work(8);
        assert_eq!(!run.objects("zoo/old/").is_empty(), stay, "{asked}, {minutes}");
    }
}

#[test]
fn an_upgraded_agent_goes_on_without_a_gap() {
    for seed in 0..20 {
        let mut run = Run::new(seed);
        run.settings.retention = None;
        run.world.lock().write_format_1();
        let begins = run
            .world
            .lock()
            .folders
            .keys()
            .next()
            .and_then(|folder| FolderName::read(folder.rsplit('/').next()?));
        run.start();
        run.work(4);
        let status = run.status();
        assert_eq!(
            (status.first, status.gap, status.unverified),
            (begins.map(|name| name.time), None, 0),
            "seed {seed}"
        );
    }
}

#[test]
fn a_backup_without_its_manifest_is_no_draft() {
    let mut run = Run::scenario(None);
    let middle = run.work(3);
    let snapshots = run.objects("snapshot.");
    for path in run.objects("backup.json").into_iter().chain(run.objects("/index.")) {
        run.world.lock().remove(&path);
    }
    run.work(3);
    assert!(snapshots.iter().all(|snapshot| run.objects(snapshot).len() == 1));
    assert!(run.oracle.restore(ReplayTarget::Time(middle)).is_ok());
}

#[test]
fn clocks_that_were_behind_delete_no_recent_backup() {
    let mut run = Run::scenario(keep(60, 1));
    let early = run.work(3);
    let before = run.objects("backup.json");
    for offset in [-90 * DAY_MS, 0] {
        run.agents[0].port.offset.store(offset, Ordering::Relaxed);
        run.world.lock().set_clock(offset);
        run.work(2);
    }
    assert!(before.iter().all(|manifest| run.objects(manifest).len() == 1));
    assert!(run.refusal(ReplayTarget::Time(early)).contains("was set back"));
}

#[test]
fn a_small_step_back_adds_no_later_write_to_a_time() {
    let mut run = Run::scenario(None);
    run.pass(PACE.copy + MINUTE / 60);
    let time = run.status().last.expect("a range");
    let before = run.oracle.restore(ReplayTarget::Time(time)).expect("a tree").summary;
    run.world.lock().set_clock(-9000);
    run.world.lock().write();
    run.pass(MINUTE / 2);
    assert_eq!(run.oracle.restore(ReplayTarget::Time(time)).expect("a tree").summary, before);
}

#[test]
fn a_clock_that_was_ahead_without_a_write_leaves_all_times_valid() {
    let mut run = Run::scenario(None);
    run.work(2);
    let first = run.status().first;
    run.world.lock().set_clock(365 * DAY_MS);
    run.pass(MINUTE);
    run.world.lock().set_clock(0);
    let (backups, later) = (run.objects("backup.json").len(), run.work(3));
    assert_eq!((run.status().first, run.status().gap), (first, None));
    assert!(
        run.oracle.restore(ReplayTarget::Time(later)).is_ok()
            && run.objects("backup.json").len() > backups + 1
    );
}

#[test]
fn a_log_that_no_member_can_read_does_not_stop_new_backups() {
    let mut run = Run::scenario(None);
    run.work(1);
    run.world.lock().logs_fail = true;
    (0..3).for_each(|_| run.world.lock().write());
    run.pass(MINUTE * 2);
    let status = run.status();
    assert!(status.problem.is_none() && status.gap.is_some_and(|gap| gap.contains("corrupt")));
}

/// Fault: such a restore lacked the last write of an epoch, and succeeded.
#[test]
fn a_restore_is_refused_if_nothing_proves_the_end_of_an_epoch() {
    for digests in [false, true] {
        let run = Run::new(1);
        let mut world = run.world.lock();
        world.folders.clear();
        world.ensemble = Ensemble::new(world.true_time(), digests);
        world.write_format_1();
        let folder = world.folders.keys().next_back().expect("a backup").clone();
        let before = world.ensemble.states[world.ensemble.present()].zxid;
        world.ensemble.elect(1);
        world.write();
        let txn = world.ensemble.states[world.ensemble.present()].txn.clone().expect("a write");
        world.put(&format!("{folder}/log.{:x}", txn.zxid().0), log_segment::encode([&txn]).into());
        drop(world);

        let restored = run.oracle.restore(ReplayTarget::End);
        if digests {
            assert_eq!(restored.expect("format 1 restores").summary.zxid.0, txn.zxid().0);
            continue;
        }
        let refusal = restored.err().expect("a refusal").to_string();
        assert!(
            refusal.contains("may be missing") && refusal.contains(&format!("zxid {before}")),
            "{refusal}"
        );
        assert!(run.oracle.restore(ReplayTarget::Zxid(before)).is_ok());
    }
}

/// Fault: on Azure with a hierarchical namespace, each expired backup cost a request at every copy.
#[test]
fn the_empty_folders_of_deleted_backups_are_read_only_in_a_full_scan() {
    let mut run = Run::scenario(None);
    run.work(3);
    let port = Port::new(&run.world, None);
    let archive = Archive::new(port.clone(), port.clone(), "zoo", "uid");
    let listings = |depth| {
        at_once(archive.scan(depth)).expect("a scan");
        port.listings.swap(0, Ordering::Relaxed)
    };
    let (full, quick) = (listings(ScanDepth::All), listings(ScanDepth::Newest));

    let oldest = archive.catalog().backups[0].name;
    for days in 1..=300 {
        let name = FolderName { time: Time(oldest.time.0 - days * DAY_MS), ..oldest };
        run.world.lock().folders.entry(format!("zoo/uid/{name}")).or_default();
    }

    assert_eq!(listings(ScanDepth::All), full + 300);
    assert_eq!(listings(ScanDepth::Newest), quick);
}
