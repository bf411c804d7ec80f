//! Numbers, times and reports for people. All text from an ensemble is escaped on its way out.

use std::io::{IsTerminal as _, Write as _, stderr, stdout};

use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::{Value, json};
use zk_member_api::insight::{AuthMethod, Client, Protection, ZkNodeLogin};
use zk_text::{Json, Lines, Plain, table};

/// Moves the cursor to the start of its line, and clears that.
const CLEAR_LINE: &str = "\r\x1b[K";

pub(crate) fn now_ms() -> i64 {
    Timestamp::now().as_millisecond()
}

/// With a comma after each thousand.
pub(crate) fn count(number: u64) -> String {
    if number < 1000 { number.to_string() } else { format!("{},{:03}", count(number / 1000), number % 1000) }
}

pub(crate) fn counted(number: u64, what: &str) -> String {
    format!("{} {what}{}", count(number), if number == 1 { "" } else { "s" })
}

pub(crate) fn bytes(number: u64) -> String {
    match [(30, "GiB"), (20, "MiB"), (10, "KiB")].into_iter().find(|(shift, _)| number >> shift > 0) {
        Some((shift, unit)) => format!(
            "{:.*} {unit}",
            usize::from(number >> shift < 10),
            number as f64 / (1_u64 << shift) as f64
        ),
        None => format!("{number} B"),
    }
}

pub(crate) fn span(ms: u64) -> String {
    match ms {
        0..1000 => format!("{ms} ms"),
        1000..120_000 => format!("{:.1} s", ms as f64 / 1000.0),
        120_000..7_200_000 => format!("{} min", (ms + 30_000) / 60_000),
        _ => format!("{} h", ms.saturating_add(1_800_000) / 3_600_000),
    }
}

/// In the zone of this machine, and in a form that `--at` takes.
pub(crate) fn time(ms: i64) -> String {
    let zoned = Timestamp::from_millisecond(ms).map(|time| time.to_zoned_datetime(TimeZone::system()));
    zoned.map_or_else(|_| format!("{ms} ms since 1970"), |time| time.strftime("%F %T%.3f").to_string())
}

/// The name of the zone of [`time`].
pub(crate) fn zone(ms: i64) -> String {
    TimeZone::system()
        .to_offset_info(Timestamp::from_millisecond(ms).unwrap_or_default())
        .abbreviation()
        .to_owned()
}

/// The heading of a column of times.
pub(crate) fn time_heading() -> String {
    format!("TIME ({})", jiff::ZonedDateTime::now().strftime("%Z"))
}

/// A time for JSON.
pub(crate) fn stamp(ms: i64) -> Value {
    json!(Timestamp::from_millisecond(ms).ok().map(|time| format!("{time:.3}")))
}

pub(crate) fn client(client: &Client) -> String {
    if client.identity.is_empty() {
        client.address.clone()
    } else {
        format!("{} ({})", client.address, client.identity)
    }
}

/// The cells of the columns `TLS` and `AUTH`.
pub(crate) fn protection(protection: Option<&Protection>) -> [String; 2] {
    let Some(Protection { tls, auth, zk_nodes }) = protection else {
        return ["unknown"; 2].map(str::to_owned);
    };
    let login = |login: &ZkNodeLogin| {
        format!(" {}{}", login.name, if login.is_previous { " (previous password)" } else { "" })
    };
    let zk_nodes = format!("ZkNode{}", zk_nodes.iter().map(login).collect::<String>());
    let name = |method: &AuthMethod| match method {
        AuthMethod::Sasl => "SASL",
        AuthMethod::ZkNode => &zk_nodes,
        AuthMethod::Certificate => "Certificate",
        AuthMethod::Administrator => "administrator",
        AuthMethod::Unverified => "unverified",
        AuthMethod::Other => "other",
    };
    let methods = auth.iter().map(name).collect::<Vec<_>>().join(",");
    [if *tls { "yes" } else { "no" }.to_owned(), if auth.is_empty() { "none".to_owned() } else { methods }]
}

pub(crate) fn or_dash(text: Option<String>) -> String {
    text.filter(|text| !text.is_empty()).unwrap_or_else(|| "-".to_owned())
}

/// Replaces the line of progress. An empty text removes it. Only a terminal gets it.
pub(crate) fn progress(text: &str) {
    if stderr().is_terminal() {
        let _ = write!(stderr(), "{CLEAR_LINE}{}", Plain(&text.chars().take(79).collect::<String>()));
    }
}

/// Prints a line on standard error. If that is closed, there is no other place to report to.
pub(crate) fn note(text: &str) {
    progress("");
    let _ = writeln!(stderr(), "{}", Plain(text));
}

/// The result of a command, in both forms.
pub(crate) struct CommandReport {
    pub(crate) json: Value,
    text: Vec<u8>,
    /// False gives the exit code 1.
    pub(crate) is_success: bool,
}

impl CommandReport {
    pub(crate) const fn new(json: Value) -> Self {
        Self { json, text: Vec::new(), is_success: true }
    }

    pub(crate) fn line(&mut self, text: &str) {
        self.text.extend(format!("{}\n", Plain(text)).bytes());
    }

    pub(crate) fn table<const N: usize>(
        &mut self,
        headings: [&str; N],
        rows: impl IntoIterator<Item = [String; N]>,
    ) {
        self.text.extend(table::aligned([headings.map(str::to_owned)].into_iter().chain(rows)).bytes());
    }

    /// Appends the text of `next`, after an empty line, and its JSON fields.
    pub(crate) fn append(&mut self, next: Self) {
        if !self.text.is_empty() && !next.text.is_empty() {
            self.text.push(b'\n');
        }
        self.text.extend(next.text);
        if let (Some(fields), Value::Object(more)) = (self.json.as_object_mut(), next.json) {
            fields.extend(more);
        }
    }

    /// The data of a node. A file or another program gets exactly its bytes.
    pub(crate) fn data(&mut self, data: &[u8]) {
        if stdout().is_terminal() {
            self.text.extend(format!("{}\n", Lines(&String::from_utf8_lossy(data))).bytes());
        } else {
            self.text.extend(data);
        }
    }

    /// The reader may be `head`, so a failed write is no error.
    pub(crate) fn print(mut self, warnings: &[String], as_json: bool) {
        if as_json {
            self.json["warnings"] = json!(warnings);
            self.text = Json(&format!("{:#}\n", self.json)).to_string().into_bytes();
        }
        let _ = stdout().write_all(&self.text).and_then(|()| stdout().flush());
        warnings.iter().filter(|_| !as_json).for_each(|warning| note(&format!("warning: {warning}")));
    }
}
