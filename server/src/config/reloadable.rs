//! The settings that change while the server runs: those of [`zk_settings::reloaded`].

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use zk_core::client::ConnectionRules;
use zk_core::session::{Derivation, SessionPasswords};
use zk_member_api::ReloadStatus;

use super::properties;
use super::source::{Settings, canonical};
use super::throttle::read_connections;

/// The settings in force. All clones see a change.
#[derive(Clone, Debug)]
pub struct Live(Arc<RwLock<Arc<Reloadable>>>);

impl Live {
    pub(super) fn new(settings: Reloadable) -> Self {
        Self(Arc::new(RwLock::new(Arc::new(settings))))
    }

    pub fn get(&self) -> Arc<Reloadable> {
        self.0.read().clone()
    }

    pub fn set(&self, settings: Reloadable) {
        *self.0.write() = Arc::new(settings);
    }
}

/// One version of these settings.
#[derive(Clone, Debug)]
pub struct Reloadable {
    /// `maxClientCnxns`: connections from one address; 0: no limit.
    pub max_per_ip: usize,
    /// `maxCnxns`: connections in all; 0: by the memory limit.
    pub max_total: usize,
    /// Milliseconds.
    pub min_session_timeout: i32,
    /// Milliseconds.
    pub max_session_timeout: i32,
    /// `connection_throttle_*`; `None`: no limit.
    pub connection_throttle: Option<ConnectionRules>,
    /// `netty.server.outstandingHandshake.limit`; 0: no limit.
    pub handshakes_max: usize,
    /// `sessionSecretFile`.
    pub session_passwords: SessionPasswords,
    /// Whether that key is set. Its file then decides about all passwords, even if it has only the line `upstream`.
    pub has_secret_file: bool,
    /// `autopurge.snapRetainCount`, at least 3.
    pub snap_retain_count: usize,
    /// `autopurge.purgeInterval`; `None`: never.
    pub purge_interval: Option<Duration>,
    /// `4lw.commands.whitelist`.
    pub words: WordList,
    /// All properties as given, for `/commands/system_properties`.
    pub properties: BTreeMap<String, String>,
    pub reload_status: ReloadStatus,
}

/// Reads these settings. `text` is that of the file.
pub(super) fn read_reloadable(settings: &mut Settings, tick_ms: u64, text: &str) -> Reloadable {
    let tick = i64::try_from(tick_ms).unwrap_or(i64::MAX);
    let mut timeout =
        |key, ticks: i64| settings.number_if_set(key).filter(|set| *set != -1).unwrap_or(tick * ticks);
    let (min, max) = (timeout("minSessionTimeout", 2), timeout("maxSessionTimeout", 20));
    if min > max {
        let text = format!("minSessionTimeout {min} is larger than maxSessionTimeout {max}");
        let key = if settings.raw("minSessionTimeout").is_some() {
            "minSessionTimeout"
        } else {
            "maxSessionTimeout"
        };
        settings.error(settings.place(key), text);
    }
    let retain = settings.number("autopurge.snapRetainCount");
    let mut written = values(text);
    let value = |key: &zk_settings::Key| (key.name.to_owned(), written.remove(key.name).unwrap_or_default());
    Reloadable {
        max_per_ip: read_limit(settings, "maxClientCnxns"),
        max_total: read_limit(settings, "maxCnxns"),
        min_session_timeout: i32::try_from(min).unwrap_or(i32::MAX),
        max_session_timeout: i32::try_from(max).unwrap_or(i32::MAX),
        connection_throttle: read_connections(settings),
        handshakes_max: read_limit(settings, "netty.server.outstandingHandshake.limit"),
        session_passwords: read_session_passwords(settings),
        has_secret_file: settings.text("sessionSecretFile").is_some(),
        words: read_words(settings),
        snap_retain_count: usize::try_from(retain).unwrap_or(usize::MAX),
        purge_interval: settings.interval_or_off("autopurge.purgeInterval"),
        properties: settings.all(),
        reload_status: ReloadStatus {
            settings: zk_settings::reloaded().map(value).collect(),
            ..ReloadStatus::default()
        },
    }
}

/// A limit of connections; 0 means no limit.
fn read_limit(settings: &mut Settings, key: &str) -> usize {
    usize::try_from(settings.number_or_off(key)).unwrap_or(usize::MAX)
}

/// The allowed four-letter words. Read-only mode allows `isro`, because clients use it to find a member that accepts
/// writes (upstream `FourLetterCommands`).
fn read_words(settings: &mut Settings) -> WordList {
    let mut list = settings.text("4lw.commands.whitelist").unwrap_or_default();
    if settings.flag("readonlymode.enabled") {
        list.push_str(",isro");
    }
    WordList::parse(&list)
}

/// The keys of a file with their values.
pub(super) fn values(text: &str) -> BTreeMap<String, String> {
    properties::parse("", text)
        .into_iter()
        .map(|property| (canonical(&property.key), property.value))
        .collect()
}

/// Which four-letter words are answered.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WordList {
    All,
    Only(BTreeSet<String>),
}

impl WordList {
    /// True if `word` may be executed. `srvr` always may: upstream's own start script depends on it.
    pub fn allows(&self, word: &str) -> bool {
        match self {
            Self::All => true,
            Self::Only(words) => word == "srvr" || words.contains(word),
        }
    }

    /// Reads the comma-separated value; `*` means all.
    pub fn parse(text: &str) -> Self {
        let words: BTreeSet<String> =
            text.split(',').map(|word| word.trim().to_owned()).filter(|word| !word.is_empty()).collect();
        if words.contains("*") { Self::All } else { Self::Only(words) }
    }
}

/// The line that selects the derivation of the Java server.
const UPSTREAM: &str = "upstream";
/// Shortest secret, in bytes. A shorter one can be found by trying all.
const SECRET_MIN: usize = 16;

/// Reads `sessionSecretFile`, the secret that the passwords of sessions are derived from.
///
/// New passwords use the first line, and passwords of the other lines are accepted too. Any fault is
/// an error in `settings`, because a member with another secret than the others ends sessions.
pub(super) fn read_session_passwords(settings: &mut Settings) -> SessionPasswords {
    let Some(file) = settings.text("sessionSecretFile").map(PathBuf::from) else {
        return SessionPasswords::default();
    };
    let read = zk_text::file::read_secret(&file).map_err(|error| match error.kind() {
        std::io::ErrorKind::InvalidData => format!(
            "cannot be read: {error}. But do not convert a secret of random bytes, because that ends all sessions: rotate it with \
             the version that has used it"
        ),
        _ => format!("cannot be read: {error}"),
    });
    read.and_then(|text| parse_session_secrets(&text)).unwrap_or_else(|why| {
        let text = format!("sessionSecretFile: {} {why}", file.display());
        settings.error(settings.place("sessionSecretFile"), text);
        SessionPasswords::default()
    })
}

fn parse_session_secrets(text: &str) -> Result<SessionPasswords, String> {
    let mut derivations = Vec::new();
    for (index, line) in text.lines().enumerate() {
        match line.trim() {
            "" => {}
            UPSTREAM => derivations.push(Derivation::Upstream),
            secret if secret.len() < SECRET_MIN => {
                let line = index + 1;
                return Err(format!("has a secret of less than {SECRET_MIN} characters in line {line}"));
            }
            secret => derivations.push(Derivation::Secret(secret.as_bytes().to_vec())),
        }
    }
    let mut derivations = derivations.into_iter();
    let given = derivations.next().ok_or("holds no secret")?;
    Ok(SessionPasswords { given, also_accepted: derivations.collect() })
}
