//! The output of commands: text as the shell of upstream prints it, or one line of JSON for each command.
//!
//! In text, lists are printed line by line, so a large tree is never held in memory. Messages go to standard error, as
//! in upstream. Other clients wrote much of the output, so control characters never reach a terminal.

use std::io::{self, IsTerminal, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Map, Value, json};
use zk_jute::records::Stat;
use zk_server::clock::java_date;
use zk_text::{Json, Lines};

use crate::failure::Failure;
use crate::progress::ProgressLine;

/// How the data of nodes is shown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Encoding {
    Plain,
    Base64,
    Hex,
}

/// Receives the results of a command.
pub(crate) struct Output {
    /// The JSON of the present command, with `--json`.
    document: Option<Map<String, Value>>,
    pub(crate) progress: ProgressLine,
    is_terminal: bool,
}

impl Output {
    pub(crate) fn new(json: bool) -> Self {
        Self {
            document: json.then(Map::new),
            progress: ProgressLine::new(),
            is_terminal: io::stdout().is_terminal(),
        }
    }

    pub(crate) const fn is_json(&self) -> bool {
        self.document.is_some()
    }

    /// A result that only JSON has.
    pub(crate) fn field(&mut self, key: &str, value: impl Into<Value>) {
        if let Some(document) = &mut self.document {
            document.insert(key.to_owned(), value.into());
        }
    }

    /// One result: a line of text, or a field.
    pub(crate) fn say(&mut self, key: &str, text: &str, value: impl Into<Value>) -> io::Result<()> {
        match &mut self.document {
            Some(document) => {
                document.insert(key.to_owned(), value.into());
                Ok(())
            }
            None => print(text),
        }
    }

    /// One of many results of a kind: a line of text, or an item of a list.
    pub(crate) fn push(&mut self, key: &str, text: &str, value: impl Into<Value>) -> io::Result<()> {
        match &mut self.document {
            Some(document) => {
                let list = document.entry(key).or_insert_with(|| Value::Array(Vec::new()));
                if let Value::Array(list) = list {
                    list.push(value.into());
                }
                Ok(())
            }
            None => {
                if self.is_terminal {
                    self.progress.clear();
                }
                print(text)
            }
        }
    }

    /// A heading above a list. Only in text.
    pub(crate) fn heading(&mut self, text: &str) -> io::Result<()> {
        if self.document.is_some() { Ok(()) } else { print(text) }
    }

    /// A message that upstream prints on standard error.
    pub(crate) fn note(&mut self, key: &str, text: &str, value: impl Into<Value>) {
        match &mut self.document {
            Some(document) => {
                document.insert(key.to_owned(), value.into());
            }
            None => complain(text),
        }
    }

    /// The data of a node. Missing data is `null`. A file or another program gets all bytes unchanged.
    pub(crate) fn data(&mut self, data: Option<&[u8]>, encoding: Encoding) -> io::Result<()> {
        let Some(bytes) = data else { return self.say("data", "null", Value::Null) };
        match encoding {
            Encoding::Base64 => self.say("dataBase64", &BASE64.encode(bytes), BASE64.encode(bytes)),
            Encoding::Hex if self.document.is_none() => self.say("data", &hex_dump(bytes), Value::Null),
            Encoding::Plain | Encoding::Hex => match (std::str::from_utf8(bytes), self.document.is_some()) {
                (Ok(text), true) => self.say("data", "", text),
                (Err(_), true) => self.say("dataBase64", "", BASE64.encode(bytes)),
                (_, false) if self.is_terminal => print(&String::from_utf8_lossy(bytes)),
                (_, false) => {
                    let mut out = io::stdout();
                    out.write_all(bytes)?;
                    out.write_all(b"\n")
                }
            },
        }
    }

    /// A node's metadata, under upstream's names.
    pub(crate) fn stat(&mut self, stat: &Stat) -> io::Result<()> {
        if self.document.is_some() {
            return self.say("stat", "", stat_json(stat));
        }
        let mut out = io::stdout();
        writeln!(out, "cZxid = 0x{:x}\nctime = {}", stat.czxid, java_date(stat.ctime))?;
        writeln!(out, "mZxid = 0x{:x}\nmtime = {}", stat.mzxid, java_date(stat.mtime))?;
        writeln!(out, "pZxid = 0x{:x}\ncversion = {}", stat.pzxid, stat.cversion)?;
        writeln!(out, "dataVersion = {}\naclVersion = {}", stat.version, stat.aversion)?;
        writeln!(out, "ephemeralOwner = 0x{:x}", stat.ephemeral_owner)?;
        writeln!(out, "dataLength = {}\nnumChildren = {}", stat.data_length, stat.num_children)
    }

    /// The command failed.
    pub(crate) fn fail(&mut self, failure: &Failure) {
        match &mut self.document {
            // Programs read errors from standard output. If it is closed, there is no other place to report to.
            Some(_) => drop(print_json(&failure.to_json())),
            None => complain(&failure.to_string()),
        }
    }

    /// Ends the output of the command.
    pub(crate) fn finish(&mut self) -> io::Result<()> {
        match &mut self.document {
            Some(document) => print_json(&Value::Object(std::mem::take(document))),
            None => Ok(()),
        }
    }
}

/// Prints a line on standard output.
fn print(text: &str) -> io::Result<()> {
    writeln!(io::stdout(), "{}", Lines(text))
}

fn print_json(value: &Value) -> io::Result<()> {
    writeln!(io::stdout(), "{}", Json(&value.to_string()))
}

/// Prints a line on standard error. If that is closed, there is no other place to report to.
pub(crate) fn complain(text: &str) {
    // Standard error has no buffer, so `writeln!` would let other output into the middle of the line.
    let _ = io::stderr().write_all(format!("{}\n", Lines(text)).as_bytes());
}

fn stat_json(stat: &Stat) -> Value {
    json!({
        "cZxid": format!("0x{:x}", stat.czxid),
        "ctime": stat.ctime,
        "mZxid": format!("0x{:x}", stat.mzxid),
        "mtime": stat.mtime,
        "pZxid": format!("0x{:x}", stat.pzxid),
        "cversion": stat.cversion,
        "dataVersion": stat.version,
        "aclVersion": stat.aversion,
        "ephemeralOwner": format!("0x{:x}", stat.ephemeral_owner),
        "dataLength": stat.data_length,
        "numChildren": stat.num_children,
    })
}

/// Sixteen bytes a row with borders, as `prettyHexDump` of netty. Empty data gives no output.
fn hex_dump(bytes: &[u8]) -> String {
    if bytes.is_empty() {
        return String::new();
    }
    let columns: String = (0..16).map(|column| format!("  {column:x}")).collect();
    let (wide, rule) = ("-".repeat(49), format!("+--------+{}+{}+", "-".repeat(49), "-".repeat(16)));
    let mut out = format!("         +{wide}+\n         |{columns} |\n{rule}");
    for (row, chunk) in bytes.chunks(16).enumerate() {
        let hex: String = chunk.iter().map(|byte| format!(" {byte:02x}")).collect();
        let text: String = chunk.iter().map(|byte| printable(*byte)).collect();
        out.push_str(&format!("\n|{:08x}|{hex:<48} |{text:<16}|", row * 16));
    }
    format!("{out}\n{rule}")
}

const fn printable(byte: u8) -> char {
    if byte <= 0x1f || byte >= 0x7f { '.' } else { byte as char }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dump_has_rows_of_sixteen() {
        let dump = hex_dump(b"0123456789abcdef\n");
        let rows: Vec<&str> = dump.lines().collect();
        assert_eq!(rows.len(), 6);
        assert_eq!(rows[3], "|00000000| 30 31 32 33 34 35 36 37 38 39 61 62 63 64 65 66 |0123456789abcdef|");
        assert_eq!(rows[4], format!("|00000010| 0a{}|.               |", " ".repeat(46)));
        assert!(rows.iter().all(|row| row.len() == rows[3].len() || row.len() == 60));
    }
}
