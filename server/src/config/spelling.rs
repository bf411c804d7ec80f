//! Finds the key that a user has meant by one with a wrong, missing, doubled or swapped letter.

use zk_settings::{JavaSource, Key};

use super::keys::{entry, treatment};
use super::tls_side::Side;

/// The prefix that the flag of a JVM needs for most keys.
const PREFIX: &str = "zookeeper.";
const PROVIDERS: &str = "authProvider.";

/// With more edits, real keys of other programs and of old guides would match, such as `quorum.auth.learner.loginContext`.
const EDITS_MAX: usize = 2;
/// A key below this length gets one edit, because two would turn `ssl.crl` into `ssl.ca`.
const SHORT_KEY: usize = 9;

/// The key that is nearest to `written`, which may have the prefix `zookeeper.`. `None` if none is near, or if `written` is a key.
pub(super) fn nearest_key(written: &str) -> Option<String> {
    let is_known = treatment(written).is_some() || entry(written).is_some();
    // Other formats begin a comment with `;` or `//`.
    let is_comment = written.starts_with([';', '/']);
    if is_known || is_comment {
        return None;
    }

    let spellings = |key: &str| vec![key.to_owned(), format!("{PREFIX}{key}")];
    nearest(written, spellings)
}

/// As [`nearest_key`], for the flag of a JVM, where a name without the prefix belongs to another program. Returns the key
/// and the name of its flag.
pub(super) fn nearest_flag(written: &str) -> Option<(String, String)> {
    let flag_of = |key: &str| match entry(key) {
        Some(Key { origin: JavaSource::BareProperty, .. }) => key.to_owned(),
        _ => format!("{PREFIX}{key}"),
    };

    let key = nearest(written, |key| vec![flag_of(key)])?;
    let flag = flag_of(&key);
    Some((key, flag))
}

fn nearest(written: &str, spellings: impl Fn(&str) -> Vec<String>) -> Option<String> {
    let lower = written.to_ascii_lowercase();

    let mut matches = Vec::new();
    for key in candidates(written) {
        let allowed = if key.len() < SHORT_KEY { 1 } else { EDITS_MAX };
        for spelling in spellings(&key) {
            // The distance takes time in proportion to both lengths, and a line of the file can have any length.
            if spelling.len().abs_diff(lower.len()) > allowed {
                continue;
            }
            let edits = strsim::osa_distance(&lower, &spelling.to_ascii_lowercase());
            if edits <= allowed {
                matches.push((edits, key.clone()));
            }
        }
    }
    matches.into_iter().min().map(|(_, key)| key)
}

/// All keys with an effect. Those of the providers end in any name, so they take the end of `written`.
fn candidates(written: &str) -> Vec<String> {
    let mut keys = Vec::new();
    for (_, key) in zk_settings::keys() {
        keys.push(key.name.to_owned());
        if let Some(detail) = key.name.strip_prefix(Side::Client.prefix()) {
            let for_metrics = format!("{}{detail}", Side::Metrics.prefix());
            keys.extend(entry(&for_metrics).is_some().then_some(for_metrics));
        }
    }

    if let Some((_, name)) = written.rsplit_once('.') {
        keys.push(format!("{PROVIDERS}{name}"));
    }
    keys
}
