//! A file system that is really full: no acknowledged write is lost, the other members continue, and the member
//! recovers. And a small one, which a small tree never fills.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use zk_jute::OpCode;

use crate::common::client::{Client, set_request};
use crate::common::ensemble::{Ensemble, is_synced};
use crate::common::process::{IGNORE_SPACE, LIMIT, Member, eventually, server};

/// A file system of a few megabytes, unmounted when dropped.
struct SmallDisk {
    dir: PathBuf,
}

impl SmallDisk {
    /// # Panics
    /// This process may not mount file systems. The test must not pass then.
    fn mount(dir: &Path, mebibytes: u32) -> Self {
        std::fs::create_dir_all(dir).expect("directory");
        let options = format!("size={mebibytes}m");
        let mounted = Command::new("mount").args(["-t", "tmpfs", "-o", &options, "tmpfs"]).arg(dir).status();
        assert!(
            mounted.is_ok_and(|status| status.success()),
            "mounting a small tmpfs failed: these tests need root"
        );
        Self { dir: dir.to_owned() }
    }

    fn grow(&self, mebibytes: u32) {
        let grown =
            Command::new("mount").args(["-o", &format!("remount,size={mebibytes}m")]).arg(&self.dir).status();
        assert!(grown.is_ok_and(|status| status.success()));
    }

    /// Fills the file system.
    fn fill(&self) {
        let path = self.dir.join("ballast");
        let mut file = std::fs::File::create(path).expect("ballast");
        for chunk in [vec![1; 1 << 16], vec![1; 512], vec![1; 1]] {
            while std::io::Write::write_all(&mut file, &chunk).is_ok() {}
        }
    }

    fn free_bytes(&self) -> u64 {
        let stat = rustix::fs::statvfs(&self.dir).expect("statvfs");
        stat.f_bavail * stat.f_frsize
    }

    fn free(&self) {
        std::fs::remove_file(self.dir.join("ballast")).expect("ballast");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Lazily, because a process that is being killed may still have open files.
        let _ = Command::new("umount").arg("-l").arg(&self.dir).status();
    }
}

/// Writes until `count` writes are acknowledged or one fails. Returns the number of acknowledged ones.
fn write_some(client: &mut Client, prefix: &str, count: usize) -> usize {
    (0..count).take_while(|index| client.create(&format!("/{prefix}{index}"), &[b'z'; 2000]).is_ok()).count()
}

/// Writes as soon as the server notices the free space. It checks several times a second, and refuses writes until
/// then.
fn write_with_headroom(client: &mut Client, prefix: &str, count: usize) {
    for index in 0..count {
        eventually("there is free space again", || {
            client.create(&format!("/{prefix}{index}"), &[b'z'; 2000]).is_ok()
        });
    }
}

fn assert_all(client: &mut Client, prefix: &str, count: usize) {
    client.sync("/").expect("sync");
    let children = client.children("/").expect("children");
    for index in 0..count {
        assert!(
            children.contains(&format!("{prefix}{index}")),
            "/{prefix}{index} was acknowledged and is gone"
        );
    }
}

#[test]
fn a_standalone_server_on_a_full_disk_loses_nothing_acknowledged_and_serves_again_once_there_is_headroom() {
    let dir = tempfile::tempdir().expect("directory");
    let disk = SmallDisk::mount(&dir.path().join("data"), 8);
    let mut member = Member::new(dir.path(), "");
    let mut client = member.start();
    let before = write_some(&mut client, "before", 100);
    assert_eq!(before, 100);
    disk.fill();
    let until_full = write_some(&mut client, "full", 1000);
    assert!(until_full < 1000, "the disk is full");
    disk.free();
    if !member.is_running() {
        member.wait();
        member.spawn(&[]);
    }
    let mut client = member.client();
    assert_all(&mut client, "before", before);
    assert_all(&mut client, "full", until_full);
    write_with_headroom(&mut client, "after", 10);
    assert_eq!(member.terminate(), Some(0));
    let mut client = member.start();
    assert_all(&mut client, "before", before);
    assert_all(&mut client, "full", until_full);
    assert_all(&mut client, "after", 10);
}

/// An ensemble in which each member has a small disk of its own.
fn ensemble_on_small_disks(dir: &Path, mebibytes: u32) -> (Ensemble, Vec<SmallDisk>) {
    let member_dir = |id: usize| dir.join(id.to_string());
    let disks = (1..=3).map(|id| SmallDisk::mount(&member_dir(id).join("data"), mebibytes)).collect();
    (Ensemble::new(3, member_dir, ""), disks)
}

/// Fault: the quarantine left no space for the leader's snapshot, so the two members that were up never served.
#[test]
fn a_damaged_member_is_repaired_although_its_files_fill_most_of_the_volume() {
    for (setting, leader_grows) in [("", false), ("data.unusable=wait\n", false), ("", true)] {
        let dir = tempfile::tempdir().expect("directory");
        let member_dir = |id: usize| dir.path().join(id.to_string());
        let data = member_dir(1).join("data");
        let disk = SmallDisk::mount(&data, 48);
        let mut ensemble = Ensemble::new(3, member_dir, &format!("snapCount=20\n{setting}"));
        ensemble.start();
        let mut client = ensemble.members[0].client();
        for index in 0..60 {
            client.create(&format!("/n{index}"), &vec![b'z'; 100_000]).expect("create");
        }
        for _ in 0..60 {
            client.set("/n0", &vec![b'y'; 100_000]).expect("set");
        }
        ensemble.members.iter_mut().for_each(|member| assert_eq!(member.terminate(), Some(0)));
        let files = std::fs::read_dir(data.join("version-2")).expect("list").map(|file| file.expect("entry"));
        for file in files.filter(|file| file.metadata().expect("size").len() > 50_000) {
            let mut bytes = std::fs::read(file.path()).expect("read");
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
            std::fs::write(file.path(), bytes).expect("write");
        }
        let ballast = disk.free_bytes().saturating_sub(1 << 20);
        std::fs::write(data.join("ballast"), vec![1; ballast as usize]).expect("ballast");
        if leader_grows {
            let others = &mut ensemble.members[1..];
            others.iter_mut().for_each(|member| member.spawn(&[]));
            let mut client = others[0].client();
            // The tree is then larger than the whole volume, whatever the quarantine gives up.
            for index in 0..45 {
                client.create(&format!("/large{index}"), &vec![b'x'; 1_000_000]).expect("create");
            }
            others.iter_mut().for_each(|member| assert_eq!(member.terminate(), Some(0)));
        }
        ensemble.members[..2].iter_mut().for_each(|member| member.spawn(&[]));
        if leader_grows {
            let member = &ensemble.members[0];
            eventually("the snapshot does not fit", || {
                member.log().contains("no space left")
                    && member.server_status().is_some_and(|server_status| server_status["disk_full"] == true)
            });
            disk.grow(256);
        }
        if !setting.is_empty() {
            eventually("the member accepts a resync", || {
                let asked = server(&["resync", "--config"]).arg(&ensemble.members[0].config).output();
                asked.is_ok_and(|output| output.status.success())
            });
        }
        ensemble.members[..2].iter().for_each(|member| eventually("it serves", || is_synced(member)));
        assert_all(&mut ensemble.members[0].client(), "n", 60);
    }
}

/// Fault: the member refused a resync although its older snapshots could make room for it.
#[test]
fn a_resync_counts_the_files_that_its_quarantine_can_give_up() {
    let dir = tempfile::tempdir().expect("directory");
    let member_dir = |id: usize| dir.path().join(id.to_string());
    let disk = SmallDisk::mount(&member_dir(1).join("data"), 48);
    let mut ensemble = Ensemble::new(3, member_dir, "");
    ensemble.start();
    let mut client = ensemble.members[1].client();
    (0..55).for_each(|index| client.create(&format!("/n{index}"), &vec![b'z'; 100_000]).expect("create"));
    let leave_4_mib = || {
        let ballast = vec![1; disk.free_bytes() as usize - (4 << 20)];
        std::fs::write(disk.dir.join("ballast"), ballast).expect("ballast");
    };
    let resync = |member: &Member| server(&["resync", "--config"]).arg(&member.config).output().expect("run");
    let member = &mut ensemble.members[0];
    eventually("it has the data", || is_synced(member) && member.client().get("/n54").is_ok());
    leave_4_mib();
    let refusal = String::from_utf8(resync(member).stderr).expect("text");
    assert!(refusal.contains("grow the volume"), "{refusal}");

    disk.free();
    for start in 0..2 {
        member.client().create(&format!("/start{start}"), b"").expect("create");
        assert_eq!(member.terminate(), Some(0));
        let snapshots = |member: &Member| member.log().matches("snapshot written").count();
        let before = snapshots(member);
        member.spawn(&[]);
        eventually("it has written a snapshot", || is_synced(member) && snapshots(member) > before);
    }
    leave_4_mib();
    assert!(resync(member).status.success());
    eventually("the resync ends", || {
        member.server_status().is_some_and(|server_status| server_status["resync"]["phase"] == "Done")
    });
    assert_all(&mut member.client(), "start", 2);
}

/// Faults: the quarantine of a resync filled a volume of the advised size. So did snapshots and logs that outran the purge.
#[test]
fn a_volume_of_the_advised_size_takes_a_flood_beside_a_quarantine() {
    let dir = tempfile::tempdir().expect("directory");
    let member_dir = |id: usize| dir.path().join(id.to_string());
    let _disks: Vec<_> = (1..=3).map(|id| SmallDisk::mount(&member_dir(id).join("data"), 48)).collect();
    let mut ensemble = Ensemble::new(3, member_dir, "tickTime=2000\n");
    ensemble.start();
    let leader = ensemble.leader();
    let [resynced, down] = ensemble.others(leader)[..] else { panic!("two followers") };
    let (mut client, data) = (ensemble.members[leader].client(), vec![b'z'; 100_000]);
    (0..55).for_each(|index| client.create(&format!("/n{index}"), &data).expect("create"));
    let mut flood = || {
        for _ in 0..10 {
            (0..40).for_each(|_| _ = client.send(OpCode::SetData, &set_request("/n0", &data)).expect("send"));
            (0..40).for_each(|_| _ = client.receive().expect("an answer"));
        }
    };
    flood();
    let asked = server(&["resync", "--config"]).arg(&ensemble.members[resynced].config).output();
    assert!(asked.is_ok_and(|output| output.status.success()));
    let member = &ensemble.members[resynced];
    eventually("the resync ends", || {
        member.server_status().is_some_and(|server_status| server_status["resync"]["phase"] == "Done")
    });
    assert_eq!(ensemble.members[down].terminate(), Some(0));
    flood();
    assert!(ensemble.members.iter().all(|member| !member.log().contains("no space left")));
    let log = ensemble.members[resynced].log();
    assert!(log.contains("removed files from the quarantine") && !log.contains("has its last state"));
}

/// Restarts the member if it exited, as an operator would when there is space.
fn bring_back(ensemble: &mut Ensemble, index: usize) {
    eventually("the member takes part again", || {
        let member = &mut ensemble.members[index];
        if !member.is_running() {
            member.wait();
            member.spawn(&[]);
        }
        is_synced(member)
    });
}

#[test]
fn a_follower_on_a_full_disk_leaves_and_rejoins_while_the_others_serve() {
    let dir = tempfile::tempdir().expect("directory");
    let (mut ensemble, disks) = ensemble_on_small_disks(dir.path(), 12);
    ensemble.start();
    let leader = ensemble.leader();
    let full = ensemble.others(leader)[0];
    let mut client = ensemble.members[leader].client();
    assert_eq!(write_some(&mut client, "before", 50), 50);
    disks[full].fill();
    assert_eq!(write_some(&mut client, "while", 300), 300, "the others serve");
    eventually("the member says that its disk is full", || {
        let member = &mut ensemble.members[full];
        !member.is_running()
            || member.server_status().is_some_and(|server_status| server_status["disk_full"] == true)
    });
    assert!(ensemble.members[full].log().contains("no space left"), "the disk really was full");
    disks[full].free();
    bring_back(&mut ensemble, full);
    let mut client = ensemble.members[full].client();
    assert_all(&mut client, "before", 50);
    assert_all(&mut client, "while", 300);
}

#[test]
fn a_leader_on_a_full_disk_gives_way_and_nothing_acknowledged_is_lost() {
    let dir = tempfile::tempdir().expect("directory");
    let (mut ensemble, disks) = ensemble_on_small_disks(dir.path(), 12);
    ensemble.start();
    let leader = ensemble.leader();
    let mut client = ensemble.members[leader].client();
    assert_eq!(write_some(&mut client, "before", 50), 50);
    disks[leader].fill();
    let until_full = write_some(&mut client, "full", 1000);
    let others = ensemble.others(leader);
    let mut client = Client::connect_within(ensemble.members[others[0]].client_port, LIMIT);
    eventually("the others serve", || {
        write_some(&mut client, "while", 1) == 1 || {
            client = Client::connect_within(ensemble.members[others[0]].client_port, LIMIT);
            false
        }
    });
    // The leader hands over if it notices the full disk before an append fails.
    let log = ensemble.members[leader].log();
    let noticed = log.contains("no space left") || log.contains("disk.criticalBytes");
    assert!(until_full < 1000 && noticed, "the disk really was full");
    disks[leader].free();
    bring_back(&mut ensemble, leader);
    for index in 0..3 {
        let mut client = ensemble.members[index].client();
        assert_all(&mut client, "before", 50);
        assert_all(&mut client, "full", until_full);
    }
}

#[test]
fn an_election_with_a_full_disk_writes_its_epoch_files_from_the_reserve() {
    let dir = tempfile::tempdir().expect("directory");
    let (mut ensemble, disks) = ensemble_on_small_disks(dir.path(), 12);
    ensemble.start();
    let leader = ensemble.leader();
    let others = ensemble.others(leader);
    let mut client = ensemble.members[leader].client();
    assert_eq!(write_some(&mut client, "before", 20), 20);
    disks[others[0]].fill();
    ensemble.members[leader].kill();
    // Both remaining members are needed for a quorum, so the one with the full disk must get through the change of
    // epoch.
    eventually("the survivors elect a leader and accept its epoch", || {
        let epochs: Vec<_> = others
            .iter()
            .filter_map(|index| ensemble.members[*index].server_status())
            .filter(|server_status| {
                server_status["synced"] == true
                    && server_status["accepted_epoch_disk"] == server_status["accepted_epoch"]
            })
            .map(|server_status| server_status["accepted_epoch"].clone())
            .collect();
        epochs.len() == 2 && epochs[0] == epochs[1]
    });
    disks[others[0]].free();
    let mut client = ensemble.members[others[0]].client();
    assert_all(&mut client, "before", 20);
    write_with_headroom(&mut client, "after", 10);
}

#[test]
fn a_snapshot_that_finds_no_headroom_costs_nothing_but_a_log_line() {
    let dir = tempfile::tempdir().expect("directory");
    // 900 KiB for snapshots; the logs are elsewhere. The first snapshot is due after 500 to 1000 nodes of 2 KB.
    let disk = SmallDisk::mount(&dir.path().join("data"), 4);
    std::fs::write(disk.dir.join("ballast"), vec![0_u8; (4096 - 900) << 10]).expect("ballast");
    let logs = dir.path().join("logs");
    std::fs::create_dir(&logs).expect("directory");
    let mut member =
        Member::new(dir.path(), &format!("{IGNORE_SPACE}\nsnapCount=1000\ndataLogDir={}", logs.display()));
    let mut client = member.start();
    // The server may look at the disk in the moment in which the snapshot has filled it.
    write_with_headroom(&mut client, "n", 1500);
    eventually("the snapshot failed", || {
        member.log().lines().any(|line| line.contains("snapshot failed") && line.contains("no space left"))
    });
    assert!(member.is_running(), "a failed snapshot ends nothing");
    disk.free();
    member.kill();
    let mut client = member.start();
    assert_all(&mut client, "n", 1500);
}

/// The values of a usual `zoo.cfg`, in place of those for quick tests.
const USUAL: &str = "tickTime=2000\npreAllocSize=65536";

/// Overwrites `/n` with about `mebibytes` in all. Each member has twelve clients that do not wait for each answer, so
/// the writes under way are as large as a volume.
fn overwrite(members: &[&Member], mebibytes: usize, largest: usize) {
    let requests = [largest, 100, largest / 10, 1_000].map(|size| set_request("/n", &vec![b'o'; size]));
    let round = 4 * (largest + largest / 10);
    let rounds = (mebibytes << 20).div_ceil(12 * members.len() * round);
    std::thread::scope(|scope| {
        for member in members.iter().cycle().take(12 * members.len()) {
            let (mut client, requests) = (member.client(), &requests);
            scope.spawn(move || {
                for _ in 0..rounds {
                    for request in requests.iter().cycle().take(16) {
                        client.send(OpCode::SetData, request).expect("sent");
                    }
                    (0..16).for_each(|_| assert_eq!(client.receive().expect("reply").header.err, 0));
                }
            });
        }
    });
}

fn assert_had_headroom(member: &Member) {
    let log = member.log();
    let faults = ["no space left", "disk.criticalBytes", "snapshot failed", "purge failed"];
    assert_eq!(faults.iter().find(|text| log.contains(**text)), None);
}

/// `ZK_OVERWRITE_MIB=7200` runs an hour's worth of 2 MiB a second.
#[test]
#[ignore = "slow"]
fn overwrites_of_many_times_the_volume_all_succeed() {
    let mebibytes = std::env::var("ZK_OVERWRITE_MIB").map_or(300, |text| text.parse().expect("a number"));
    let dir = tempfile::tempdir().expect("directory");
    let member_dir = |id: usize| dir.path().join(id.to_string());
    let _disks: Vec<_> = (1..=3).map(|id| SmallDisk::mount(&member_dir(id).join("data"), 100)).collect();
    let mut ensemble = Ensemble::new(3, member_dir, USUAL);
    ensemble.start();
    let leader = ensemble.leader();
    let &[stays, leaves] = &ensemble.others(leader)[..] else { unreachable!("two members follow") };
    ensemble.members[leader].client().create("/n", b"").expect("created");
    overwrite(&ensemble.members.iter().collect::<Vec<_>>(), mebibytes, 1_000_000);

    // What the follower misses would not fit its volume as a log.
    ensemble.members[leaves].kill();
    overwrite(&[&ensemble.members[leader], &ensemble.members[stays]], 100, 1_000_000);
    ensemble.members[leaves].spawn(&[]);
    eventually("the follower is back", || is_synced(&ensemble.members[leaves]));
    overwrite(&[&ensemble.members[leaves]], 30, 500_000);
    ensemble.members.iter().for_each(assert_had_headroom);
}

#[test]
fn a_small_volume_for_the_logs_alone_does_not_fill_up() {
    let dir = tempfile::tempdir().expect("directory");
    let logs = SmallDisk::mount(&dir.path().join("logs"), 10);
    let extra = format!("{USUAL}\ndataLogDir={}\nautopurge.snapRetainCount=6", logs.dir.display());
    let mut member = Member::new(dir.path(), &extra);
    member.start().create("/n", b"").expect("created");
    overwrite(&[&member], 50, 20_000);
    assert_had_headroom(&member);
    let names = std::fs::read_dir(member.data().join("version-2")).expect("directory").flatten();
    assert!(names.filter(|file| file.file_name().to_string_lossy().starts_with("snapshot.")).count() >= 6);
}

#[test]
fn a_server_whose_log_has_filled_the_volume_makes_headroom_without_any_request() {
    let dir = tempfile::tempdir().expect("directory");
    let disk = SmallDisk::mount(&dir.path().join("data"), 16);
    let mut member = Member::new(dir.path(), IGNORE_SPACE);
    let mut client = member.start();
    client.create("/n", b"").expect("created");
    while disk.free_bytes() > 300_000 {
        client.set("/n", &[b'o'; 20_000]).expect("written");
    }
    member.kill();

    let mut member = Member::new(dir.path(), "");
    member.spawn(&[]);
    eventually("the space was critical", || member.log().contains("disk.criticalBytes"));
    eventually("the old log is gone", || disk.free_bytes() > 8 << 20);
    let mut client = member.client();
    assert_eq!(client.get("/n").expect("read"), [b'o'; 20_000]);
    write_with_headroom(&mut client, "after", 1);
}

/// Fault: writes that did not grow were admitted until the disk was full.
#[test]
fn overwrites_leave_the_last_space_to_deletes() {
    let dir = tempfile::tempdir().expect("directory");
    let disk = SmallDisk::mount(&dir.path().join("data"), 100);
    let mut member = Member::new(dir.path(), "");
    let mut client = member.start();
    (0..10).for_each(|n| client.create(&format!("/{n}"), &vec![1; 500_000]).expect("create"));
    let ballast = usize::try_from(disk.free_bytes()).expect("small") - (2 << 20);
    std::fs::write(disk.dir.join("ballast"), vec![1; ballast]).expect("ballast");
    eventually("the guard acts", || member.log().contains("below disk.criticalBytes"));
    client.set("/0", &[2; 1000]).expect("a small write goes on");
    let refusal = (0..100).find_map(|_| client.set("/1", &vec![2; 500_000]).err()).expect("a refusal");
    assert_eq!(refusal.to_string(), "error -1");
    client.set("/0", b"").expect("a write without data goes on");
    (0..10).for_each(|n| delete(&mut client, format!("/{n}")));
    eventually("the guard ends", || client.create("/new", b"data").is_ok());
    assert!(!member.log().contains("no space left"), "{}", member.log());
}

/// Creates nodes of 200 kB until one is refused, and returns their number. The pace leaves the members time to measure their disks.
fn create_until_refused(client: &mut Client) -> usize {
    let refused = (0..2000).find_map(|index| {
        std::thread::sleep(Duration::from_millis(20));
        client
            .create(&format!("/n{index}"), &vec![b'z'; 200_000])
            .err()
            .map(|error| (index, error.to_string()))
    });
    let (count, refusal) = refused.expect("a refusal");
    assert_eq!(refusal, "error -1");
    count
}

fn delete(client: &mut Client, path: String) {
    let delete = zk_jute::request::Request::Delete { path: path.into(), version: -1 };
    client.call(OpCode::Delete, &delete).expect("delete");
}

/// Fault: a leader with a larger volume filled those of its followers to the last byte. Then no member served, not even deletes.
#[test]
fn a_leader_refuses_the_data_for_which_no_quorum_has_room() {
    for is_one_down in [false, true] {
        let dir = tempfile::tempdir().expect("directory");
        let (mut ensemble, disks) = ensemble_on_small_disks(dir.path(), 60);
        ensemble.start();
        let leader = ensemble.leader();
        let [full, other] = ensemble.others(leader)[..] else { panic!("two followers") };
        disks[leader].grow(400);
        if is_one_down {
            assert_eq!(ensemble.members[other].terminate(), Some(0));
        }

        let mut client = ensemble.members[leader].client();
        let count = create_until_refused(&mut client);
        let says_full =
            || ensemble.members[leader].server_status().map(|status| status["quorum_disk_full"] == true);
        eventually("the leader names the cause", || says_full() == Some(true));
        delete(&mut client, format!("/n{}", count - 1));
        eventually("it logs it", || {
            ensemble.members[leader].log().contains("too few followers have free disk space")
        });
        assert_all(&mut ensemble.members[full].client(), "n", count - 1);

        disks[full].grow(400);
        write_with_headroom(&mut client, "after", 10);
        assert_eq!(says_full(), Some(false), "one follower with room is enough");
        assert!(!ensemble.members[full].log().contains("no space left"));
    }
}

/// Fault: the member reckoned with the size of its last snapshot, found no room for another, and refused writes for good.
#[test]
fn writes_return_when_most_of_the_data_that_filled_the_volume_is_deleted() {
    let dir = tempfile::tempdir().expect("directory");
    let _disk = SmallDisk::mount(&dir.path().join("data"), 100);
    let mut member = Member::new(dir.path(), "");
    let mut client = member.start();
    let count = create_until_refused(&mut client);

    let kept = count / 10;
    (kept..count).for_each(|index| delete(&mut client, format!("/n{index}")));
    eventually("a large write fits again", || client.create("/large", &vec![b'z'; 900_000]).is_ok());

    member.kill();
    assert_all(&mut member.start(), "n", kept);
}

/// Fault: two full members passed the lead on to a Java member, which judges no disk and filled theirs.
#[test]
fn a_leader_with_a_full_disk_stays_if_writes_need_that_disk() {
    let dir = tempfile::tempdir().expect("directory");
    let (mut ensemble, disks) = ensemble_on_small_disks(dir.path(), 100);
    ensemble.start();
    let leader = ensemble.leader();

    for index in [ensemble.others(leader)[0], leader] {
        let ballast = vec![1; disks[index].free_bytes() as usize - (2 << 20)];
        std::fs::write(disks[index].dir.join("ballast"), ballast).expect("ballast");
        eventually("the guard acts", || ensemble.members[index].log().contains("below disk.criticalBytes"));
        // The leader learns of it with the next heartbeat, and a handover would begin at once.
        std::thread::sleep(Duration::from_secs(2));
    }

    let refusal = ensemble.members[leader].client().create("/new", b"data").expect_err("a refusal");
    assert_eq!(refusal.to_string(), "error -1");
    assert!(!ensemble.members[leader].log().contains("resigned"));
}

/// Fault: the follower was offered the same DIFF again and again, and kept the snapshots of data that no longer existed.
#[test]
fn a_follower_that_has_filled_its_volume_returns_when_the_data_is_deleted() {
    let dir = tempfile::tempdir().expect("directory");
    let (mut ensemble, disks) = ensemble_on_small_disks(dir.path(), 60);
    ensemble.start();
    let leader = ensemble.leader();
    let [small, other] = ensemble.others(leader)[..] else { panic!("two followers") };
    [leader, other].into_iter().for_each(|index| disks[index].grow(400));

    let mut client = ensemble.members[leader].client();
    let mut count = 0;
    let mut create = || {
        client.create(&format!("/n{count}"), &vec![b'z'; 200_000]).expect("the others have room");
        count += 1;
    };
    eventually("the follower has no space", || {
        (0..3).for_each(|_| create());
        ensemble.members[small].log().contains("no space left")
    });
    (0..5).for_each(|_| create());

    (1..count).for_each(|index| delete(&mut client, format!("/n{index}")));
    eventually("it is back with room", || {
        is_synced(&ensemble.members[small]) && disks[small].free_bytes() > 30 << 20
    });
    assert_all(&mut ensemble.members[small].client(), "n", 1);
}
