//! Why `spec.config` refuses a key. `tests/operator/resource/config.rs` tests that each setting of the server is allowed or has a
//! reason here.

use serde_json::{Value, json};

use super::config_keys::config_keys;

/// Reasons, each with its keys. A key that ends with a dot stands for all that begin with it.
const REASONS: &[(&str, &[&str])] = &[
    ("write it without the prefix zookeeper.", &["zookeeper."]),
    (
        "the operator chooses the members; use spec.replicas and spec.observers",
        &[
            "server.",
            "group.",
            "weight.",
            "dynamicConfigFile",
            "electionAlg",
            "observerMasterPort",
            "oraclePath",
            "peerType",
            "reconfigEnabled",
            "standaloneEnabled",
            "version",
        ],
    ),
    (
        "the operator chooses addresses and ports; use spec.service",
        &[
            "clientPort",
            "clientPortAddress",
            "multiAddress.",
            "quorumListenOnAllIPs",
            "secureClientPort",
            "secureClientPortAddress",
        ],
    ),
    ("the operator manages the volumes; use spec.storage", &["dataDir", "dataLogDir", "datadir.", "disk."]),
    (
        "the operator and the probes depend on the admin port; for Prometheus use spec.metrics",
        &["admin.", "IPAuthenticationProvider.", "metricsProvider."],
    ),
    (
        "the operator sets up TLS; use spec.tls",
        &["ssl.", "client.", "fips-mode", "portUnification", "sslQuorum", "sslQuorumReloadCertFiles"],
    ),
    (
        "the operator sets up authentication; use spec.auth",
        &[
            "authProvider.",
            "sasl.",
            "ensembleAuthName",
            "java.security.auth.",
            "sessionRequireClientSASLAuth",
        ],
    ),
    ("the name and the namespace of the resource are the id", &["ensemble.id"]),
    ("use `kubectl zk restore`", &["data.restoreId"]),
    ("the operator tells each member the zone of its node", &["keeper.availabilityZone"]),
    ("members authenticate each other by certificates; use spec.tls.quorum", &["quorum.auth."]),
    (
        "the operator generates the password of an administrator",
        &["DigestAuthenticationProvider.superPasswordFile", "SASLAuthenticationProvider."],
    ),
    (
        "it could lose data or turn its protection off",
        &[
            "data.unusable",
            "db.autocreate",
            "forceSync",
            "jute.maxbuffer.extrasize",
            "serializeLastProcessedZxid.",
            "skipACL",
            "snapshot.trust.empty",
        ],
    ),
    (
        "during a rolling restart, members would disagree about the credentials of clients",
        &["DigestAuthenticationProvider.digestAlg"],
    ),
    ("set ssl.crl or ssl.quorum.crl", &["com.sun.net.ssl.checkRevocation"]),
    ("the members generate their own secret", &["sessionSecretFile"]),
    (
        "a leader that serves no clients is not ready, so the PodDisruptionBudget would block every node drain",
        &["leaderServes"],
    ),
];
const UNKNOWN: &str = "zk-server does not know it or does not need it";
/// Where a user finds the allowed keys.
const HINT: &str = "the page Server settings of the manual lists the allowed keys";

/// The CEL rule that refuses all other keys than [`config_keys`]. Its message names one of them, and the reason.
pub(super) fn rule() -> Value {
    let covers = |listed: &&str| {
        if listed.ends_with('.') {
            format!("key.startsWith('{listed}')")
        } else {
            format!("key == '{listed}'")
        }
    };
    let case = |(reason, keys): &(&str, &[&str])| {
        format!("{} ? '{reason}' : ", keys.iter().map(covers).collect::<Vec<_>>().join(" || "))
    };
    let cases: String = REASONS.iter().map(case).collect();
    let allowed = format!("key in ['{}']", allowed_keys().join("', '"));
    // Keys have no length limit, so the API server refuses `+` as too costly. It accepts `format`.
    let message = format!("'%s may not be set: %s ({HINT})'.format([key, {cases}'{UNKNOWN}'])");
    json!({
        "rule": format!("self.all(key, {allowed})"),
        "messageExpression": format!("self.map(key, !({allowed}), {message})[0]"),
        // For a key with a line break, which a message must not have.
        "message": format!("a key may not be set ({HINT})"),
    })
}

/// The names of the keys that may be set.
fn allowed_keys() -> Vec<&'static str> {
    config_keys().map(|key| key.name).collect()
}
