//! Tests how local mode handles files, without a server.

use std::fs;
use std::path::PathBuf;

use zk_crd::strict;
use zk_plan::{
    Ensemble, Layout, MemberId, Membership, Objects, Observed, Revision, Step, Timestamp, Zxid, plan,
};

use super::directory::Root;
use super::file_directory;
use super::source::{ManifestEdit, ManifestFile};
use super::supervisor::{Launch, ProcessEvent, Supervisor};

const THREE: &str = include_str!("../../../examples/three-members.yaml");
const NAME: &str = "three-members";

struct Place {
    directory: tempfile::TempDir,
    root: Root,
    layout: Layout,
    objects: Objects,
}

fn place() -> Place {
    let directory = tempfile::tempdir().expect("a directory");
    let root = Root::open(Some(directory.path())).expect("the root");
    let ensemble = strict::read(THREE).expect("the example");
    let layout =
        Layout::Machine { base_port: 2181, root: root.path().display().to_string(), secrets: String::new() };
    let objects = Objects::of(
        &ensemble,
        Revision::of(&Ensemble::from(&ensemble)),
        &Membership::wanted(&ensemble.spec),
        &layout,
    );
    Place { directory, root, layout, objects }
}

impl Place {
    /// Carries out what the planner decides from the directories. Returns its reason, or what it waits for.
    fn bootstrap(&self) -> Result<String, String> {
        let stored = Some(self.root.histories(NAME).expect("readable"));
        let observed = Observed { stored, ..Observed::new(self.layout.clone()) };
        let planned = plan(
            &Ensemble::from(&strict::read(THREE).expect("the example")),
            &observed,
            Timestamp::UNIX_EPOCH,
        );
        let [Step::Record { begun, .. }] = planned.steps[..] else { return Err(planned.summary) };
        self.root
            .bootstrap(&strict::read(THREE).expect("the example"), &planned.objects, begun)
            .expect("it is written");
        Ok(planned.summary)
    }

    fn data(&self, id: u64) -> PathBuf {
        self.directory.path().join(format!("{NAME}-{id}/data"))
    }

    /// Members that may begin without data.
    fn marked(&self) -> Vec<u64> {
        (1..=3).filter(|id| self.data(*id).join("initialize").exists()).collect()
    }
}

#[test]
fn the_first_bootstrap_marks_every_member() {
    let place = place();
    place.bootstrap().expect("it works");
    assert_eq!(place.marked(), [1, 2, 3]);
    assert_eq!(place.root.membership(NAME).expect("a record"), Some(place.objects.membership()));
}

/// Fault: only the members with data got no marker. The others could elect each other without data, and replace the
/// history of a member that started later.
#[test]
fn data_of_a_majority_keeps_the_marker_from_all_members() {
    let place = place();
    for id in [1, 3] {
        fs::create_dir_all(place.data(id).join("version-2")).expect("data");
    }
    let done = place.bootstrap().expect("it works");
    assert_eq!(place.marked(), [] as [u64; 0]);
    assert!(done.contains(&format!("found data in {NAME}-1, {NAME}-3")), "{done}");
}

/// Fault: if only a minority had data, the others either began without it, which lost the data, or had no vote. Then no
/// member could lead, and no message said why. The data of a removed member counts, too.
#[test]
fn data_of_a_minority_is_no_bootstrap_and_says_what_to_do() {
    for id in [1, 5] {
        let place = place();
        fs::create_dir_all(place.data(id).join("version-2")).expect("data");
        let Err(text) = place.bootstrap() else { panic!("member {id} has data") };
        assert!(
            text.contains(&format!("there is data in {NAME}-{id}, and 2 of 3 voters must have it")),
            "{text}"
        );
        assert_eq!(place.marked(), [] as [u64; 0]);
        assert_eq!(place.root.membership(NAME).expect("readable"), None, "nothing is recorded");
    }
}

/// Fault: an interrupted bootstrap leaves markers, and the user copies data here before the next one.
#[test]
fn markers_left_before_data_was_brought_are_removed() {
    let place = place();
    place.bootstrap().expect("it works");
    fs::remove_file(place.directory.path().join(format!("{NAME}.membership.yaml"))).expect("no record");
    for id in [1, 2] {
        fs::create_dir_all(place.data(id).join("version-2")).expect("data");
    }
    place.bootstrap().expect("it works");
    assert_eq!(place.marked(), [] as [u64; 0]);
}

/// Fault: the operator ended before it recorded a change of the membership. It then started members with the old
/// configuration, and a member that had once been alone was alone again.
#[test]
fn the_newest_members_are_those_that_any_of_them_has_on_disk() {
    let place = place();
    place.bootstrap().expect("it works");
    let at = |name: &str| place.directory.path().join(format!("{NAME}-2")).join(name);
    let lines = "server.1=a:1:2:participant;127.0.0.1:3\nserver.101=a:4:5:observer;127.0.0.1:6\n";
    fs::write(at("zoo.cfg.dynamic.10000000a"), lines).expect("a committed configuration");
    let of_first = place.directory.path().join(format!("{NAME}-1/zoo.cfg.dynamic.10000000a"));
    fs::write(of_first, lines.lines().next().expect("a line")).expect("a copy that is cut");
    fs::write(at("zoo.cfg.dynamic.100000009"), "server.3=a:1:2:participant").expect("an older one");
    fs::write(at("zoo.cfg.dynamic.next"), "server.9=a:1:2:participant").expect("a proposed one");
    let mut found = place.root.membership(NAME).expect("readable").expect("members");
    assert_eq!((found.voters, found.observers), ([MemberId(1)].into(), [MemberId(101)].into()));
    assert_eq!(found.version, Zxid(0x1_0000_000a));
    found = Membership { version: Zxid(0x2_0000_0001), ..place.objects.membership() };
    place.root.record(NAME, &found).expect("it is recorded");
    assert_eq!(place.root.membership(NAME).expect("readable"), Some(found));
}

/// Fault: a member's log grew without a limit, on the disk with the data.
#[test]
fn a_members_log_is_bounded() {
    let place = place();
    place.bootstrap().expect("it works");
    let member = format!("{NAME}-1");
    let log = place.root.log(&member).expect("the log");
    let path = place.directory.path().join(&member).join("server.log");
    let size = |path: &PathBuf| fs::metadata(path).expect("the file").len();
    log.set_len(1000).expect("a short log");
    place.root.trim_log(&member).expect("it works");
    assert_eq!(size(&path), 1000, "a short one stays");
    log.set_len(40 << 20).expect("a long log");
    place.root.trim_log(&member).expect("it works");
    assert_eq!(size(&path), 0);
    assert_eq!(size(&path.with_extension("log.1")), 16 << 20, "the end is kept");
    std::io::Write::write_all(&mut &log, b"next\n").expect("the member writes on");
    assert_eq!(fs::read(&path).expect("the log"), b"next\n");
}

fn source(directory: &tempfile::TempDir) -> (ManifestFile, PathBuf) {
    let path = directory.path().join("ensemble.yaml");
    fs::write(&path, THREE).expect("the file");
    (ManifestFile::open(&path).expect("a valid file"), path)
}

#[test]
fn a_resource_that_windows_powershell_saved_is_read() {
    let directory = tempfile::tempdir().expect("a directory");
    let (clean, path) = source(&directory);
    let text = format!("\u{feff}{}", THREE.replace('\n', "\r\n"));
    fs::write(&path, text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).expect("UTF-16");
    assert_eq!(ManifestFile::open(&path).expect("valid").ensemble().spec, clean.ensemble().spec);
}

#[test]
fn a_comment_in_latin_1_is_harmless_and_a_value_is_refused_with_its_line() {
    let directory = tempfile::tempdir().expect("a directory");
    let (_, path) = source(&directory);
    let open = |note: &[u8]| {
        let head =
            b"# f\xfcr\napiVersion: zkensemble.dev/v1alpha1\nkind: ZkEnsemble\nspec: {} # f\xc3\xbcr\n";
        let metadata = b"metadata: { name: zoo, annotations: { note: ";
        fs::write(&path, [&head[..], metadata, note, b" } }\n"].concat()).expect("the file");
        ManifestFile::open(&path).map(|_| ()).map_err(|error| error.root_cause().to_string())
    };
    assert_eq!(open("für".as_bytes()), Ok(()));
    assert_eq!(open(b"f\xfcr"), Err(format!("line 5 {}", zk_text::file::GARBLED)));
}

/// Fault: an edit that is not text, or a file without read permission, was never reported.
#[test]
fn an_edit_that_cannot_be_read_is_refused_once_and_the_next_one_is_taken() {
    let directory = tempfile::tempdir().expect("a directory");
    let (mut source, path) = source(&directory);
    fs::write(&path, b"\0\0\xff").expect("no text");
    assert!(source.poll().is_none(), "half an edit, perhaps");
    let Some(ManifestEdit::Refused(why)) = source.poll() else { panic!("the fault is reported") };
    assert!(why.contains("cannot be read"), "{why}");
    assert!(source.poll().is_none(), "it is reported once");
    fs::write(&path, THREE.replace("100000", "50000")).expect("a valid edit");
    assert!(source.poll().is_none());
    assert!(matches!(source.poll(), Some(ManifestEdit::Accepted)));
    assert_eq!(source.ensemble().spec.config["snapCount"], "50000");
}

#[test]
fn a_file_that_is_away_for_one_poll_is_an_editors_rename() {
    let directory = tempfile::tempdir().expect("a directory");
    let (mut source, path) = source(&directory);
    fs::remove_file(&path).expect("gone");
    assert!(source.poll().is_none());
    fs::write(&path, THREE).expect("back");
    assert!(source.poll().is_none());
    assert!(source.poll().is_none());
}

/// Fault: for a file named without a directory, `local:zk-server` was looked up in `$PATH`.
#[test]
fn a_path_in_a_file_without_a_directory_is_beside_the_file() {
    let beside = file_directory("x.yaml".as_ref()).expect("a directory");
    assert_eq!(beside, std::env::current_dir().expect("the directory"));
}

/// Fault: local mode did not wait for a member that it killed at exit. The member continued to write to a directory
/// that was being removed.
#[tokio::test]
async fn a_supervisor_that_is_dropped_leaves_no_process() {
    use std::os::unix::fs::PermissionsExt as _;
    let directory = tempfile::tempdir().expect("a directory");
    let binary = directory.path().join("fake");
    fs::write(&binary, "#!/bin/sh\nexec sleep 600\n").expect("the script");
    fs::set_permissions(&binary, fs::Permissions::from_mode(0o755)).expect("it may run");
    let launch = Launch {
        id: MemberId(1),
        uid: "1-1".to_owned(),
        revision: Revision::recorded("x"),
        binary,
        zoo_cfg: directory.path().join("zoo.cfg"),
        log: fs::File::create(directory.path().join("log")).expect("the log"),
    };
    let (supervisor, event) = Supervisor::start(launch, Timestamp::now());
    let ProcessEvent::Started { pid } = event else { panic!("it runs") };
    drop(supervisor);
    assert!(!PathBuf::from(format!("/proc/{pid}")).exists(), "process {pid} is there, or waits to be reaped");
}
