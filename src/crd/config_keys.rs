//! The `zoo.cfg` keys that a user may set in `spec.config`, with their allowed values.
//!
//! `config_refusals` says why each other key is refused.
//!
//! No other table exists. The CEL rules are generated from this one, and the offline rules read it.
//! `tests/resource/config.rs` tests each key at its limits and beyond, in both sets of rules and in zk-server's own
//! parser.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use zk_member_api::RELOADED_KEYS;

use super::config_values::ValueKind;

/// One allowed key.
#[derive(Clone, Copy, Debug)]
pub struct ConfigKey {
    /// The key as `zoo.cfg` spells it.
    pub name: &'static str,
    /// The form of its value.
    pub kind: ValueKind,
}

const fn number(name: &'static str, min: u64, max: u64) -> ConfigKey {
    ConfigKey { name, kind: ValueKind::Number { min, max } }
}

const fn flag(name: &'static str) -> ConfigKey {
    ConfigKey { name, kind: ValueKind::Bool }
}

const fn fraction(name: &'static str) -> ConfigKey {
    ConfigKey { name, kind: ValueKind::Fraction }
}

const fn text(name: &'static str, example: &'static str) -> ConfigKey {
    ConfigKey { name, kind: ValueKind::Text { example } }
}

const BILLION: u64 = 999_999_999;
const PEBIBYTE: u64 = 1 << 50;
/// The default `minSessionTimeout` in ticks.
const MIN_TICKS: u32 = 2;
/// The default `maxSessionTimeout` in ticks.
const MAX_TICKS: u32 = 20;
/// The default `tickTime` in milliseconds.
const TICK_MS: u32 = 2000;
/// The message for session timeouts that contradict each other.
const TIMEOUTS_MESSAGE: &str = "minSessionTimeout (by default 2 ticks) must not be larger than maxSessionTimeout \
                                (by default 20 ticks)";

/// All keys that `spec.config` accepts.
pub const CONFIG_KEYS: &[ConfigKey] = &[
    ConfigKey { name: "4lw.commands.whitelist", kind: ValueKind::Words },
    flag("DigestAuthenticationProvider.enabled"),
    ConfigKey { name: "DigestAuthenticationProvider.superDigest", kind: ValueKind::Digest },
    text("X509AuthenticationProvider.superUser", "CN=admin"),
    number("admin.rateLimiterIntervalInMS", 0, BILLION),
    flag("admin.snapshot.enabled"),
    flag("allowSaslFailedClients"),
    flag("announceClientAddresses"),
    flag("audit.enable"),
    number("autopurge.purgeInterval", 0, 8760),
    number("autopurge.snapRetainCount", 3, 10_000),
    number("clientPortListenBacklog", 1, 65_535),
    flag("clientTcpKeepAlive"),
    flag("closeSessionTxn.enabled"),
    number("cnxTimeout", 1, 600_000),
    // For values below 500, the server uses 500.
    number("commitLogCount", 500, 10_000_000),
    number("connectToLearnerMasterLimit", 1, 10_000),
    fraction("connection_throttle_decrease_ratio"),
    fraction("connection_throttle_drop_decrease"),
    fraction("connection_throttle_drop_increase"),
    number("connection_throttle_fill_count", 1, BILLION),
    number("connection_throttle_fill_time", 1, BILLION),
    number("connection_throttle_freeze_time", 0, BILLION),
    number("connection_throttle_global_session_weight", 1, BILLION),
    number("connection_throttle_local_session_weight", 1, BILLION),
    number("connection_throttle_renew_session_weight", 1, BILLION),
    number("connection_throttle_tokens", 0, BILLION),
    flag("connection_throttle_weight_enabled"),
    flag("digest.enabled"),
    number("electionPortBindRetry", 0, BILLION),
    flag("emulate353TTLNodes"),
    flag("enableEagerACLCheck"),
    flag("enforce.auth.enabled"),
    text("enforce.auth.schemes", "digest,ip"),
    flag("enforceQuota"),
    flag("extendedTypesEnabled"),
    number("fastleader.maxNotificationInterval", 1, 3_600_000),
    number("fastleader.minNotificationInterval", 1, 3_600_000),
    number("fsync.warningthresholdms", 1, BILLION),
    number("globalOutstandingLimit", 1, 10_000_000),
    flag("holdConnections"),
    number("initLimit", 1, 10_000),
    text("java.security.krb5.conf", "/etc/krb5/krb5.conf"),
    // Four times the size of a packet must fit into an i32.
    number("jute.maxbuffer", 1024, 536_870_911),
    number("jvm.pause.info-threshold.ms", 1, BILLION),
    flag("jvm.pause.monitor"),
    number("jvm.pause.sleep.time.ms", 1, BILLION),
    number("jvm.pause.warn-threshold.ms", 1, BILLION),
    flag("keeper.extensions"),
    flag("kerberos.removeHostFromPrincipal"),
    flag("kerberos.removeRealmFromPrincipal"),
    number("largeRequestMaxBytes", 1, BILLION),
    number("largeRequestThreshold", 0, BILLION),
    number("leader.maxConcurrentDiffSyncs", 1, 10_000),
    number("leader.maxConcurrentSnapSyncs", 1, 10_000),
    number("leader.maxTimeToWaitForEpoch", 1, 3_600_000),
    text("letAnySaslUserDoX", "anyone"),
    flag("localSessionsEnabled"),
    flag("localSessionsUpgradingEnabled"),
    number("maxClientCnxns", 0, 10_000_000),
    number("maxCnxns", 0, 10_000_000),
    number("maxSessionTimeout", 1, BILLION),
    number("memory.dataMaxBytes", 1 << 20, PEBIBYTE / 2),
    number("memory.limitBytes", 64 << 20, PEBIBYTE / 2),
    number("minSessionTimeout", 1, BILLION),
    number("netty.server.outstandingHandshake.limit", 0, 10_000_000),
    number("nio.sessionlessCnxnTimeout", 1, BILLION),
    number("preAllocSize", 64, 1_048_576),
    flag("readonlymode.enabled"),
    flag("request_stale_latency_check"),
    flag("request_throttle_drop_stale"),
    number("request_throttle_max_requests", 0, BILLION),
    text("security.auth_to_local", "DEFAULT"),
    number("selfCheck.intervalMs", 1000, 86_400_000),
    number("snapCount", 2, BILLION),
    number("snapSizeLimitInKb", 0, BILLION),
    ConfigKey { name: "snapshot.compression.method", kind: ValueKind::OneOf(&["gz", "snappy"]) },
    fraction("snapshotSizeFactor"),
    flag("ssl.allowReverseDnsLookup"),
    text("ssl.ciphersuites", "TLS_AES_256_GCM_SHA384"),
    flag("ssl.clientHostnameVerification"),
    flag("ssl.crl"),
    text("ssl.enabledProtocols", "TLSv1.2,TLSv1.3"),
    number("ssl.handshakeDetectionTimeoutMillis", 1, 600_000),
    flag("ssl.hostnameVerification"),
    flag("ssl.ocsp"),
    text("ssl.quorum.ciphersuites", "TLS_AES_256_GCM_SHA384"),
    flag("ssl.quorum.crl"),
    text("ssl.quorum.enabledProtocols", "TLSv1.2,TLSv1.3"),
    number("ssl.quorum.handshakeDetectionTimeoutMillis", 1, 600_000),
    flag("ssl.quorum.ocsp"),
    text("superUser", "admin"),
    number("syncLimit", 1, 10_000),
    flag("tcpKeepAlive"),
    number("throttled_op_wait_time", 0, BILLION),
    number("tickTime", 50, 600_000),
    number("txnLogSizeLimitInKb", 0, BILLION),
    number("znode.container.checkIntervalMs", 1, 86_400_000),
    number("znode.container.maxNeverUsedIntervalMs", 0, BILLION),
    number("znode.container.maxPerMinute", 1, 60_000_000),
];

impl ConfigKey {
    /// The key called `name`, if it may be set.
    #[must_use]
    pub fn find(name: &str) -> Option<&'static Self> {
        CONFIG_KEYS.iter().find(|key| key.name == name)
    }

    /// The keys that may be set, and that members reload.
    pub fn reloaded() -> impl Iterator<Item = &'static str> {
        static KEYS: LazyLock<Vec<&str>> = LazyLock::new(|| {
            RELOADED_KEYS.iter().copied().filter(|name| ConfigKey::find(name).is_some()).collect()
        });
        KEYS.iter().copied()
    }

    /// Whether `name` is one of them.
    #[must_use]
    pub fn reloads(name: &str) -> bool {
        Self::reloaded().any(|key| key == name)
    }
}

/// The CEL rules for the values of `spec.config`, each with its message.
pub(super) fn rules() -> Vec<(String, String)> {
    let value = |key: &ConfigKey| {
        let value = format!("self['{}']", key.name);
        let rule = format!("!('{}' in self) || ({})", key.name, key.kind.rule(&value));
        (rule, format!("{} must be {}", key.name, key.kind))
    };
    let mut rules: Vec<_> = CONFIG_KEYS.iter().map(value).collect();
    let given = |key: &str, otherwise: &str| format!("('{key}' in self ? int(self['{key}']) : {otherwise})");
    let tick = given("tickTime", &TICK_MS.to_string());
    let min = given("minSessionTimeout", &format!("{MIN_TICKS} * {tick}"));
    let max = given("maxSessionTimeout", &format!("{MAX_TICKS} * {tick}"));
    rules.push((format!("{min} <= {max}"), TIMEOUTS_MESSAGE.to_owned()));
    rules
}

/// The message for values that are valid one by one and contradict each other. None if they do not.
pub(super) fn contradiction(config: &BTreeMap<String, String>) -> Option<&'static str> {
    // A value that is not a number has its own message.
    let given = |key: &str, otherwise: u32| match config.get(key) {
        Some(value) => value.parse::<u32>().ok(),
        None => Some(otherwise),
    };
    let tick = given("tickTime", TICK_MS)?;
    let min = given("minSessionTimeout", tick.saturating_mul(MIN_TICKS))?;
    let max = given("maxSessionTimeout", tick.saturating_mul(MAX_TICKS))?;
    (min > max).then_some(TIMEOUTS_MESSAGE)
}
