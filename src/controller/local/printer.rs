//! The output of local mode: lines with the seconds since the start, and the table of members when a row changes.
//!
//! If the terminal or the pipe is closed (`| head`), only the printing ends. The members continue to run.

use std::io::Write as _;
use std::time::Instant;

use zk_crd::{MemberStatus, ZkEnsembleStatus};
use zk_plan::Revision;
use zk_text::{Plain, table};

/// Prints text, and remembers it so that the same message is not repeated.
pub(super) struct Printer {
    start: Instant,
    said: String,
    rows: Vec<[String; 4]>,
}

const HEADER: [&str; 8] = ["ID", "ROLE", "EPOCH", "ZXID", "LAG", "DISK", "REVISION", "STATE"];

impl Printer {
    pub(super) fn new() -> Self {
        Self { start: Instant::now(), said: String::new(), rows: Vec::new() }
    }

    /// Prints one line, whatever text it contains.
    pub(super) fn say(&mut self, text: &str) {
        self.lines(&Plain(text).to_string());
    }

    /// Prints several lines. They must not contain text from members.
    pub(super) fn lines(&mut self, text: &str) {
        print(&format!("[{:7.1}s] {text}\n", self.start.elapsed().as_secs_f64()));
    }

    /// Prints a step. After that, an earlier reason for waiting is printed again.
    pub(super) fn step(&mut self, text: &str) {
        self.say(text);
        self.said.clear();
    }

    /// Prints a line, unless it is the last one that this function printed.
    pub(super) fn once(&mut self, kind: &str, text: &str) {
        let line = format!("{kind}: {text}");
        if self.said != line {
            self.say(&line);
            self.said = line;
        }
    }

    /// Prints the table if a row has changed. Changes of only its zxid, lag or used disk space do not count, because
    /// they are frequent.
    pub(super) fn table(&mut self, status: &ZkEnsembleStatus) {
        let rows: Vec<[String; 4]> = status.members.iter().map(key).collect();
        if rows == self.rows {
            return;
        }
        self.rows = rows;
        print(&table(status));
    }
}

/// Prints text, and ignores errors. `println!` would panic if the output is closed.
pub(super) fn print(text: &str) {
    let mut out = std::io::stdout().lock();
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}

fn key(member: &MemberStatus) -> [String; 4] {
    [member.role.to_string(), shown(member.epoch), member.revision.clone(), member.state.to_string()]
}

fn shown<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

fn table(status: &ZkEnsembleStatus) -> String {
    let mut lines = vec![HEADER.map(str::to_owned)];
    lines.extend(status.members.iter().map(|member| {
        let role = if member.role.is_empty() { "-".to_owned() } else { member.role.to_string() };
        [
            member.id.to_string(),
            role,
            shown(member.epoch),
            shown(member.zxid.as_ref()),
            shown(member.lag),
            shown(member.disk.as_ref()),
            Revision::recorded(&member.revision).hash_text().to_owned(),
            member.state.to_string(),
        ]
    }));
    table::aligned(lines.into_iter()).lines().map(|line| format!("    {line}\n")).collect()
}
