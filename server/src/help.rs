//! The groups and the examples in the help of `zk-server`.

use zk_text::help::{Entry, Group};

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
            Entry::new(
                "why",
                &[
                    "--config zoo.cfg session",
                    "--config zoo.cfg session 0x2000a41b7c30007",
                    "--config zoo.cfg election",
                ],
            ),
            Entry::new(
                "top",
                &[
                    "--config zoo.cfg",
                    "--config zoo.cfg --by path --once",
                    "--config zoo.cfg --lacking tls,auth",
                ],
            ),
            Entry::new("du", &["--config zoo.cfg", "--config zoo.cfg /clickhouse --depth 2 --sort nodes"]),
            Entry::new("locks", &["--config zoo.cfg /app/locks"]),
            Entry::new("limits", &["--config zoo.cfg"]),
            Entry::new("diff", &["--config zoo.cfg", "--config zoo.cfg /app --kept"]),
            Entry::new(
                "history",
                &["--config zoo.cfg /app/config", "--config zoo.cfg /app --recursive --backups"],
            ),
            Entry::new(
                "get",
                &["--config zoo.cfg /app/config --at 13:00", "--config zoo.cfg /app/config --at 2h --stat"],
            ),
        ],
    ),
    (
        "Maintain",
        &[
            Entry::new("resign", &["--config zoo.cfg --successor 2"]),
            Entry::new("fence", &["--config zoo.cfg --reason maintenance"]),
            Entry::new("unfence", &["--config zoo.cfg"]),
            Entry::new("reconfig", &["--config zoo.cfg --remove 3"]),
            Entry::new("rebalance", &["--config zoo.cfg --dry-run", "--config zoo.cfg"]),
            Entry::new("purge", &["--config zoo.cfg"]).discards(),
        ],
    ),
    (
        "Repair",
        &[
            Entry::new(
                "undelete",
                &[
                    "--config zoo.cfg /app/config --at 14:00",
                    "--config zoo.cfg /app/config --at 0x500001a2f --apply",
                ],
            ),
            Entry::new("resync", &["--config zoo.cfg"]).discards(),
            Entry::new("trust", &["--config zoo.cfg"]).discards(),
            Entry::new("aside", &["--config zoo.cfg"]),
            Entry::new("discard", &["cut-100000007 --config zoo.cfg"]).discards(),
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
