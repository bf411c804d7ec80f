//! The groups and the examples in the help of `zk-server`.

use zk_usage::{Entry, Group};

pub(crate) const GROUPS: &[Group] = &[
    (
        "Run",
        &[
            Entry::new("start", &["--config zoo.cfg"]),
            Entry::new("initialize", &["--config zoo.cfg"]),
            Entry::new("drain", &["--config zoo.cfg --timeout 30"]),
            Entry::new("proxy", &["--members zk1,zk2,zk3"]),
        ],
    ),
    (
        "Inspect",
        &[
            Entry::new("status", &["--config zoo.cfg", "--config zoo.cfg -o json"]),
            Entry::new("setting", &["dataDir --config zoo.cfg"]),
            Entry::new("why", &[]),
            Entry::new("top", &[]),
            Entry::new("du", &[]),
            Entry::new("locks", &[]),
            Entry::new("limits", &[]),
            Entry::new("diff", &[]),
            Entry::new("history", &[]),
            Entry::new("get", &[]),
        ],
    ),
    (
        "Maintain",
        &[
            Entry::new("resign", &["--config zoo.cfg --successor 2"]),
            Entry::new("fence", &["--config zoo.cfg --reason maintenance"]),
            Entry::new("unfence", &["--config zoo.cfg"]),
            Entry::new("reconfig", &["--config zoo.cfg --remove 3"]),
            Entry::new("rebalance", &[]),
            Entry::new("purge", &["--config zoo.cfg"]).discards(),
        ],
    ),
    (
        "Repair",
        &[
            Entry::new("undelete", &[]),
            Entry::new("resync", &["--config zoo.cfg"]).discards(),
            Entry::new("trust", &["--config zoo.cfg"]).discards(),
        ],
    ),
    (
        "Work on files",
        &[
            Entry::new("check", &["--config zoo.cfg", "/var/lib/zookeeper -o json"]),
            Entry::new("dump", &["version-2/log.100000001"]),
            Entry::new("compare", &["snapshot.100000020 snapshot.200000010"]),
            Entry::new("summary", &["snapshot.200000010 /app 2"]),
            Entry::new("repair-log", &["version-2/log.100000001"]).discards(),
            Entry::new("cleanup", &["--config zoo.cfg -n 3"]).discards(),
        ],
    ),
    ("Other", &[Entry::new("completion", &["bash"]), Entry::new("version", &[""])]),
];
