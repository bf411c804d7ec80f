//! With any content of the data directory, a start either serves or names the file that prevents it. It never panics.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::common::client::Client;
use crate::common::process::{Member, free_port};

/// Contents that replace a file.
const DAMAGES: [(&str, Option<&[u8]>); 7] = [
    ("nothing", Some(b"")),
    ("a word", Some(b"word\n")),
    ("a number that is too large", Some(b"4294967296\n")),
    ("the largest number there is", Some(b"9223372036854775807\n")),
    ("a negative number", Some(b"-9223372036854775808\n")),
    ("bytes that are no text", Some(&[0xff; 600])),
    ("a directory", None),
];

fn files_below(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("an entry").path());
    entries.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

fn copy(from: &Path, to: &Path) {
    for file in files_below(from) {
        let target = to.join(file.strip_prefix(from).expect("below it"));
        fs::create_dir_all(target.parent().expect("a parent")).expect("create");
        fs::copy(&file, target).expect("copy");
    }
}

/// Starts a member. Returns whether it serves or exits by itself; `None` if it does neither.
fn serves(member: &mut Member) -> Option<bool> {
    member.spawn(&[]);
    let began = Instant::now();
    while member.is_running() {
        if Client::connect(member.client_port).is_ok() {
            return Some(true);
        }
        if began.elapsed() > Duration::from_secs(10) {
            member.kill();
            return None;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
    Some(false)
}

#[test]
#[ignore = "slow"]
fn a_start_serves_or_names_the_file_whatever_is_in_it() {
    let dir = tempfile::tempdir().expect("directory");
    let extra = format!(
        "standaloneEnabled=false\ninitLimit=5\nsyncLimit=2\nserver.1=127.0.0.1:{}:{}",
        free_port(),
        free_port()
    );
    let mut member = Member::new(dir.path(), &extra);
    fs::write(member.data().join("myid"), "1\n").expect("myid");
    // Two starts leave logs, a snapshot after the first log, epoch files, and the marker of a clean stop.
    for start in 0..2 {
        member.start().create(&format!("/from-{start}"), b"x").expect("create");
        assert_eq!(member.terminate(), Some(0), "{}", member.log());
    }
    let (data, whole) = (member.data(), dir.path().join("whole"));
    copy(&data, &whole);
    let files = files_below(&whole);
    assert!(files.len() > 6, "{files:?}");
    let mut refused = 0;
    for file in files {
        for (what, bytes) in DAMAGES {
            fs::remove_dir_all(&data).expect("remove");
            copy(&whole, &data);
            let inside = file.strip_prefix(&whole).expect("below it");
            let damaged = data.join(inside);
            fs::remove_file(&damaged).expect("remove");
            match bytes {
                Some(bytes) => fs::write(&damaged, bytes).expect("write"),
                None => fs::create_dir(&damaged).expect("create"),
            }
            let served = serves(&mut member);
            let status = match served {
                Some(true) => member.terminate(),
                Some(false) => member.wait().code(),
                None => None,
            };
            let log = member.log();
            let name = inside.file_name().and_then(|name| name.to_str()).expect("a name");
            let context = format!("{} with {what}: {status:?}\n{log}", inside.display());
            assert!(!log.contains("PANIC") && !log.contains("panicked"), "{context}");
            assert!(served.is_some(), "neither serves nor ends: {context}");
            assert!(served == Some(true) || log.contains(name), "{context}");
            refused += u32::from(served == Some(false));
            member.forget_log();
        }
    }
    assert!(refused > 5, "only {refused} were refused");
}
