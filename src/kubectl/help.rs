//! The groups and the examples in the help of `kubectl zk`.

use zk_usage::{Entry, Group};

pub(super) const GROUPS: &[Group] = &[
    (
        "Inspect",
        &[
            Entry::new("status", &["zoo", "-A -o json"]),
            Entry::new("why", &[]),
            Entry::new("top", &[]),
            Entry::new("du", &[]),
            Entry::new("locks", &[]),
            Entry::new("limits", &[]),
            Entry::new("diff", &[]),
            Entry::new("history", &[]),
            Entry::new("get", &[]),
            Entry::new("check", &["zoo zoo-1"]),
            Entry::new("cli", &[]),
            Entry::new("report", &["zoo"]),
        ],
    ),
    (
        "Maintain",
        &[
            Entry::new("restart", &["zoo --wait"]),
            Entry::new("pause", &["zoo"]),
            Entry::new("resume", &["zoo"]),
            Entry::new("approve", &["zoo"]),
            Entry::new("drain", &["zoo zoo-1"]),
            Entry::new("move", &["zoo zoo-1 --wait"]).discards(),
            Entry::new("rebalance", &[]),
            Entry::new("promote", &["zoo"]),
        ],
    ),
    (
        "Repair",
        &[
            Entry::new("fence", &["zoo zoo-1"]),
            Entry::new("unfence", &["zoo"]),
            Entry::new("undelete", &[]),
            Entry::new("resync", &["zoo zoo-1 --wait"]).discards(),
            Entry::new("replace", &["zoo zoo-1 --wait", "zoo --cancel"]).discards(),
            Entry::new("lead", &["zoo zoo-2"]).discards(),
            Entry::new("recover", &["zoo zoo-2"]).discards(),
        ],
    ),
    (
        "Back up and restore",
        &[
            Entry::new("backup", &["zoo"]),
            Entry::new("backups", &["zoo", "--from s3://backups/zookeeper"]),
            Entry::new("drill", &["zoo"]),
            Entry::new("export", &["zoo zoo.snapshot"]),
            Entry::new("restore", &["copy zoo.snapshot"]),
        ],
    ),
    ("Other", &[Entry::new("completion", &["bash"]), Entry::new("version", &[""])]),
];
