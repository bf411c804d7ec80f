//! Whether a bad value stops the start, and the names and words that go with that.

use zk_settings::{JavaSource, OnBadValue, Topic, boolean};

use super::keys::{entry, is_listed};

/// Upstream's `QuorumPeerConfig` parses all keys with these beginnings, also those that are not in the table.
const PARSED: &[&str] = &["autopurge.", "metricsProvider.", "multiAddress.", "quorum.", "syncEnabled"];

/// What a bad value of `key` leads to.
pub(super) fn if_bad(key: &str) -> OnBadValue {
    if is_listed(PARSED, key) {
        OnBadValue::Strict
    } else {
        entry(key).map_or(OnBadValue::Lenient, zk_settings::Key::bad)
    }
}

/// Keys for TLS or authentication that the table lists under another topic.
const ALSO_PROTECT: &[&str] = &[
    "admin.actsTokenFile",
    "admin.portUnification",
    "authProvider.",
    "metricsProvider.httpsPort",
    "metricsProvider.ssl.",
];

/// Keys of these topics that only grant rights or tune the server. It protects no less without them.
const PROTECT_NOTHING: &[&str] = &[
    "allowSaslFailedClients",
    "DigestAuthenticationProvider.superDigest",
    "DigestAuthenticationProvider.superPasswordFile",
    "enableEagerACLCheck",
    "IPAuthenticationProvider.usexforwardedfor",
    "letAnySaslUserDoX",
    "netty.server.outstandingHandshake.limit",
    "SASLAuthenticationProvider.superPassword",
    "skipACL",
    "superUser",
    "X509AuthenticationProvider.superUser",
];

/// Keys that are stricter with `false` than by default.
const PROTECT_WHEN_OFF: &[&str] =
    &["DigestAuthenticationProvider.enabled", "fips-mode", "ssl.quorum.allowReverseDnsLookup"];

/// True if `key=value` asks for encryption or authentication.
pub(super) fn asks_for_protection(key: &str, value: &str) -> bool {
    if value.is_empty() || is_listed(PROTECT_NOTHING, key) {
        return false;
    }
    if is_listed(PROTECT_WHEN_OFF, key) {
        return meaning(value) == Some(false);
    }

    // Without most stores, TLS is off or fails. But without `server.trustStore`, another store decides who gets in.
    let fails_without_it = key.contains("Store.") && !key.ends_with("server.trustStore.location");
    if fails_without_it || meaning(value) == Some(false) {
        return false;
    }

    let is_about_protection = match zk_settings::find(key) {
        Some((topic, row)) => row.protects || matches!(topic, Topic::Tls | Topic::Authentication),
        None => key.starts_with("ssl."),
    };
    is_about_protection || is_listed(ALSO_PROTECT, key)
}

/// The name of `key` among the system properties of a Java server.
pub(super) fn system_name(key: &str) -> Option<String> {
    let is_bare = entry(key).map_or(key.starts_with("java."), |key| {
        matches!(key.origin, JavaSource::Parsed | JavaSource::BareProperty)
    });
    (!is_bare && !is_listed(PARSED, key)).then(|| format!("zookeeper.{key}"))
}

/// How to give a Java server the key `name`, if it ignores the way in which that is `written` in the file or in a flag.
pub(super) fn java_spelling(name: &str, written: &str, in_file: bool) -> Option<String> {
    let (line, is_bare) = (format!("{name} in zoo.cfg"), written == name);
    match entry(name)?.origin {
        JavaSource::BareProperty => (in_file || !is_bare).then(|| format!("-D{name} in JVMFLAGS")),
        _ if in_file => (!is_bare).then_some(line),
        // Only these have a system property as their default.
        JavaSource::Parsed if !name.starts_with("multiAddress.") => Some(line),
        _ => is_bare.then(|| format!("-Dzookeeper.{name}")),
    }
}

/// A value without the quotes and the comment that other formats allow.
pub(super) fn bare(value: &str) -> &str {
    value.split(['#', ';']).next().unwrap_or_default().trim().trim_matches(['"', '\''])
}

/// Whether a value means on or off.
pub(super) fn meaning(value: &str) -> Option<bool> {
    boolean(bare(value))
}
