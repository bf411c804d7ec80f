//! How this server treats each key of upstream 3.10. Those with an effect are in the table of `zk_settings`. Any other key gives a warning.

use zk_settings::Topic;

use super::tls_side::Side;

/// How this server treats a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Treatment {
    /// Read into [`super::Config`].
    Used,
    /// Gives a warning with the reason.
    NoEffect { why: &'static str },
    /// Asks for a protection that this server does not have. Refused, unless its value asks for none.
    Protection { harmless: &'static str },
    /// Names a class that authenticates clients. Gives a warning unless the class is built in.
    Provider,
    /// Changes how the members reach a majority. Refused, because members that disagree on that can lose data.
    Refused { why: &'static str },
    /// A detail of TLS that has no effect while the ports of its side do not use TLS.
    TlsDetail(Side),
}

use Treatment::{NoEffect, Protection, Provider, Refused, TlsDetail, Used};

/// Why keys have no effect. A key that ends with a dot stands for all that begin with it.
pub(super) const NO_EFFECT: &[(&str, &[&str])] = &[
    (
        "this server has no Java thread pools or request processors",
        &[
            "commitProcessor.",
            "follower.skipLearnerRequestToNextProcessor",
            "forward_learner_requests_to_commit_processor_disabled",
            "intBufferStartingSizeBytes",
            "metricsProvider.maxQueueSize",
            "metricsProvider.numWorkerThreads",
            "metricsProvider.workerShutdownTimeoutMs",
            "quorum.cnxn.threads.size",
            "request_throttle_stall_time",
            "request_throttler.shutdownTimeout",
        ],
    ),
    (
        "this server has one network stack, which supports TLS and never blocks",
        &[
            "admin.httpVersion",
            "clientCnxnSocket",
            "follower.nodelay",
            "leader.closeSocketAsync",
            "leader.nodelay",
            "learner.asyncSending",
            "learner.closeSocketAsync",
            "metricsProvider.httpVersion",
            "netty.",
            "nio.",
            "serverCnxnFactory",
            "ssl.sslProvider",
        ],
    ),
    (
        "the server syncs all waiting transactions as soon as the disk is free",
        &["flushDelay", "maxBatchSize", "maxWriteQueuePollTime"],
    ),
    ("this server does not cache answers", &["maxGetChildrenResponseCacheSize", "maxResponseCacheSize"]),
    (
        "watches and requests end together with their connection",
        &[
            "bitHashCacheSize",
            "maxInProcessingDeadWatchers",
            "request_stale_connection_check",
            "watchManagerName",
            "watcherCleanIntervalInSeconds",
            "watcherCleanThreadsNum",
            "watcherCleanThreshold",
        ],
    ),
    (
        "a member tries each address in turn, within cnxTimeout and connectToLearnerMasterLimit",
        &[
            "leaderConnectDelayDuringRetryMs",
            "multiAddress.reachabilityCheckEnabled",
            "multiAddress.reachabilityCheckTimeoutMs",
            "quorumCnxnTimeoutMs",
        ],
    ),
    (
        "observers reconnect at once; leader.maxConcurrentSnapSyncs limits their load on the leader",
        &["observer.election.DelayMs", "observer.reconnectDelayMs"],
    ),
    ("observers always write transactions to their disk", &["observer.syncEnabled", "syncEnabled"]),
    (
        "commitLogCount and snapshotSizeFactor decide which history a learner gets",
        &["forceSnapshotSync", "observerMaster.sizeLimit", "snapsync.enabled"],
    ),
    ("the server always checks the order of transactions", &["skipTxnZxidCheck"]),
    (
        "this server limits the answer of each multiRead by itself, see docs/reference/java.md",
        &["multiRead.maxOps", "multiRead.maxResponseBytes"],
    ),
    (
        "this server has no thread that renews Kerberos tickets, and gets one when it needs it",
        &["kerberos.minReLoginTimeMs", "kerberos.shutdownTimeoutMs", "kinit", "requireKerberosConfig"],
    ),
    (
        "the quantiles of this server have no time window",
        &["metricsProvider.prometheusMetricsSummaryRotateIntervalSeconds"],
    ),
    (
        "members use the host names of the server lines in principals; write canonical names there",
        &["kerberos.canonicalizeHostNames"],
    ),
    (
        "the server logs to standard error, and RUST_LOG sets the level",
        &[
            "audit.impl.class",
            "leader.ackLoggingFrequency",
            "log.",
            "log4j.",
            "messageTracker.",
            "pathStats.",
            "root.logger",
        ],
    ),
    (
        "there is no JVM; docs/reference/metrics.md names the series that replace those of JVM and JMX",
        &["jmx.", "metricsProvider.exportJvmInfo"],
    ),
];

/// Headings of the administrator's guide that look like keys, with the keys that they describe.
const HEADINGS: &[(&str, &str)] = &[
    ("advancedFlowControlEnabled", "netty.advancedFlowControl.enabled"),
    ("connectionDecreaseRatio", "connection_throttle_decrease_ratio"),
    ("connectionDropDecrease", "connection_throttle_drop_decrease"),
    ("connectionDropIncrease", "connection_throttle_drop_increase"),
    ("connectionFreezeTime", "connection_throttle_freeze_time"),
    ("connectionMaxTokens", "connection_throttle_tokens"),
    ("connectionTokenFillCount", "connection_throttle_fill_count"),
    ("connectionTokenFillTime", "connection_throttle_fill_time"),
    ("maxConcurrentDiffSyncs", "leader.maxConcurrentDiffSyncs"),
    ("maxConcurrentSnapSyncs", "leader.maxConcurrentSnapSyncs"),
    ("maxTimeToWaitForEpoch", "leader.maxTimeToWaitForEpoch"),
    ("outstandingHandshake.limit", "netty.server.outstandingHandshake.limit"),
    ("requestStaleConnectionCheck", "request_stale_connection_check"),
    ("requestStaleLatencyCheck", "request_stale_latency_check"),
    ("requestThrottleDropStale", "request_throttle_drop_stale"),
    ("requestThrottleLimit", "request_throttle_max_requests"),
    ("requestThrottleStallTime", "request_throttle_stall_time"),
    ("throttledOpWaitTime", "throttled_op_wait_time"),
];

/// Keys that are followed by a number.
const FAMILIES: &[&str] = &["server.", "group.", "weight.", "superUser."];

const REFUSED: &[(&str, &str)] = &[(
    "oraclePath",
    "this server does not support an oracle, so one of two members could never lead alone; run three members, or remove the key",
)];

const PROTECTION: &[(&str, &str)] = &[
    ("ssl.authProvider", "x509"),
    ("ssl.context.supplier.class", ""),
    ("ssl.quorum.context.supplier.class", ""),
];

/// The side of a key that is a detail of TLS.
fn tls_detail(key: &str) -> Option<Side> {
    match key {
        "client.certReload" | "X509AuthenticationProvider.superUser" => Some(Side::Client),
        "sslQuorumReloadCertFiles" => Some(Side::Quorum),
        "metricsProvider.ssl.need.client.auth" | "metricsProvider.ssl.want.client.auth" => {
            Some(Side::Metrics)
        }
        _ => [Side::Quorum, Side::Metrics, Side::Client]
            .into_iter()
            .find(|side| key.starts_with(side.prefix()) && entry(key).is_some()),
    }
}

/// The row of `key` in the table. The details of TLS for metrics have those of the client port, except for
/// the stores of single roles.
pub(super) fn entry(key: &str) -> Option<&'static zk_settings::Key> {
    let for_clients = || {
        let detail = key.strip_prefix(Side::Metrics.prefix())?;
        let is_for_one_role = detail.starts_with("client.") || detail.starts_with("server.");
        if is_for_one_role { None } else { zk_settings::find(&format!("ssl.{detail}")) }
    };
    zk_settings::find(key).or_else(for_clients).map(|(_, key)| key)
}

/// The keys that have an effect, without numbered families and the details of TLS for metrics.
pub fn with_effect() -> impl Iterator<Item = String> {
    zk_settings::keys()
        .filter(|(topic, _)| *topic != Topic::ClientPrograms)
        .map(|(_, key)| key.name.to_owned())
}

/// How this server treats `key` (without the prefix `zookeeper.`), or `None` if upstream 3.10 does not know it either.
pub fn treatment(key: &str) -> Option<Treatment> {
    let value_of = |table: &[(&'static str, &'static str)]| {
        table.iter().find(|(known, _)| *known == key).map(|(_, default)| *default)
    };
    let is_used = zk_settings::find(key).is_some_and(|(topic, _)| topic != Topic::ClientPrograms);
    if let Some(side) = tls_detail(key) {
        Some(TlsDetail(side))
    } else if is_used || is_listed(FAMILIES, key) {
        Some(Used)
    } else if let Some(why) = value_of(REFUSED) {
        Some(Refused { why })
    } else if let Some(harmless) = value_of(PROTECTION) {
        Some(Protection { harmless })
    } else if key.starts_with("authProvider.") {
        Some(Provider)
    } else {
        NO_EFFECT.iter().find(|(_, keys)| is_listed(keys, key)).map(|(why, _)| NoEffect { why })
    }
}

/// True if `key` is in `list`. An entry that ends with a dot stands for all keys that begin with it.
pub(super) fn is_listed(list: &[&str], key: &str) -> bool {
    list.iter().any(|entry| if entry.ends_with('.') { key.starts_with(entry) } else { key == *entry })
}

/// The key that was meant, if `written` has another letter case, is quoted, or is a heading of the guide.
pub(super) fn intended(written: &str) -> Option<String> {
    let lower = written.trim_matches(['"', '\'', '-']).to_ascii_lowercase();
    let bare =
        ["zookeeper.", "dzookeeper."].iter().find_map(|prefix| lower.strip_prefix(prefix)).unwrap_or(&lower);
    let numbered = FAMILIES.iter().chain(&["authProvider."]).find_map(|family| {
        let number = bare.strip_prefix(&family.to_ascii_lowercase())?;
        Some(format!("{family}{number}"))
    });
    let heading = HEADINGS.iter().find(|(heading, _)| heading.eq_ignore_ascii_case(bare));
    let mut all = zk_settings::keys().map(|(_, key)| key.name).chain(PROTECTION.iter().map(|(key, _)| *key));
    let known = all.find(|key| key.eq_ignore_ascii_case(bare)).map(str::to_owned);
    known.or(heading.map(|(_, key)| (*key).to_owned())).or(numbered).filter(|key| key != written)
}
