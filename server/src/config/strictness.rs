//! Whether a bad value stops the start. Upstream parses some keys itself and refuses bad values. It stores all others as
//! system properties, and Java reads a bad number as the default and every word but `true` as false.

use super::keys::is_listed;

/// What a bad value of a key leads to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Strictness {
    /// An error.
    Strict,
    /// An error, unless the value clearly turns the protection off.
    Protection,
    /// A warning. The server does what the value means, because upstream's reading would protect less.
    AsMeant,
    /// A warning, and upstream's reading.
    Lenient,
}

/// The keys that upstream's `QuorumPeerConfig` parses. They do not become system properties.
const PARSED: &[&str] = &[
    "autopurge.",
    "clientPort",
    "clientPortAddress",
    "clientPortListenBacklog",
    "connectToLearnerMasterLimit",
    "dataDir",
    "dataLogDir",
    "dynamicConfigFile",
    "electionAlg",
    "initLimit",
    "localSessionsEnabled",
    "localSessionsUpgradingEnabled",
    "maxClientCnxns",
    "maxSessionTimeout",
    "metricsProvider.",
    "minSessionTimeout",
    "multiAddress.",
    "observerMasterPort",
    "peerType",
    "portUnification",
    "quorum.",
    "quorumListenOnAllIPs",
    "reconfigEnabled",
    "secureClientPort",
    "secureClientPortAddress",
    "sslQuorum",
    "sslQuorumReloadCertFiles",
    "standaloneEnabled",
    "syncEnabled",
    "syncLimit",
    "tickTime",
];

/// Keys that upstream does not have.
const OWN: &[&str] = &[
    "admin.restore.sessions",
    "client.forceTls",
    "data.unusable",
    "disk.",
    "ensemble.id",
    "holdConnections",
    "keeper.",
    "selfCheck.",
];

/// Keys that ask for encryption or authentication.
const PROTECTION: &[&str] = &[
    "admin.forceHttps",
    "admin.needClientAuth",
    "client.forceTls",
    "client.secure",
    "enforce.auth.",
    "java.security.auth.login.config",
    "quorum.auth.",
    "sasl.client",
    "secureClientPort",
    "sessionRequireClientSASLAuth",
    "sessionSecretFile",
    "ssl.",
    "sslQuorum",
];

const AS_MEANT: &[&str] = &["admin.enableServer", "audit.enable", "digest.enabled"];

impl Strictness {
    pub(super) fn of(key: &str) -> Self {
        [
            (PARSED, Self::Strict),
            (OWN, Self::Strict),
            (PROTECTION, Self::Protection),
            (AS_MEANT, Self::AsMeant),
        ]
        .into_iter()
        .find_map(|(list, strictness)| is_listed(list, key).then_some(strictness))
        .unwrap_or(Self::Lenient)
    }
}

/// True if `key=value` asks for encryption or authentication. A store does not: without it, TLS is off or fails.
pub(super) fn asks_for_protection(key: &str, value: &str) -> bool {
    is_listed(PROTECTION, key)
        && !key.contains("Store.")
        && !value.is_empty()
        && meaning(value) != Some(false)
}

/// The name of `key` among the system properties of a Java server.
pub(super) fn system_name(key: &str) -> Option<String> {
    let unprefixed = ["java.", "jute.maxbuffer", "readonlymode.", "znode."];
    (!is_listed(PARSED, key) && !is_listed(&unprefixed, key)).then(|| format!("zookeeper.{key}"))
}

/// A value without the quotes and the comment that other formats allow.
pub(super) fn bare(value: &str) -> &str {
    value.split(['#', ';']).next().unwrap_or_default().trim().trim_matches(['"', '\''])
}

/// Whether a value means on or off.
pub(super) fn meaning(value: &str) -> Option<bool> {
    match bare(value).to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Some(true),
        "false" | "no" | "off" | "0" => Some(false),
        _ => None,
    }
}
