//! The rules of the request pipeline: switches, and how clients must authenticate.

use std::sync::Arc;

use zk_core::config::{DigestAlgorithm, Rules, SuperPassword};
use zk_core::pipeline::auth::CHROOT_SCHEME;
use zk_core::tree::{MAX_EXTENDED_SERVER_ID, MAX_OLD_TTL_SERVER_ID};
use zk_jute::ServerId;

use super::settings::ClientPortConfig;
use super::source::{ENSEMBLE_PROVIDER, KEY_PROVIDER, SASL_PROVIDER, Settings, X509_PROVIDER};
use super::tls_side::TlsSides;

pub(super) fn read_rules(settings: &mut Settings, client: &ClientPortConfig, tls: TlsSides) -> Rules {
    let x509 = has_provider(settings, X509_PROVIDER) || tls.client;
    let digest_algorithm = read_digest_algorithm(settings);
    let ensemble_names = read_ensemble_names(settings);
    let (extended_types, old_ttls) = read_node_types(settings);
    let required_schemes = read_required_schemes(settings, digest_algorithm.is_some(), x509);
    let enforce_chroots = settings.flag("enforceChroots");
    Rules {
        skip_acl: settings.disables_protection("skipACL", "yes"),
        eager_acl_check: settings.flag("enableEagerACLCheck"),
        extended_types,
        old_ttls,
        announce_client_addresses: settings.flag("announceClientAddresses"),
        keeper_extensions: settings.flag("keeper.extensions"),
        enforce_quota: settings.flag("enforceQuota"),
        reconfig_enabled: settings.flag("reconfigEnabled"),
        standalone_enabled: settings.flag("standaloneEnabled"),
        multi_address: settings.flag("multiAddress.enabled"),
        read_only_mode: settings.flag("readonlymode.enabled"),
        local_sessions: settings.flag("localSessionsEnabled"),
        local_sessions_upgrading: settings.flag("localSessionsUpgradingEnabled"),
        audit: settings.flag("audit.enable"),
        digest_enabled: settings.flag("digest.enabled"),
        close_session_txn: settings.flag("closeSessionTxn.enabled"),
        step_nodes: Rules::default().step_nodes,
        close_nodes: None,
        enforce_chroots,
        digest_algorithm,
        super_digest: settings.text("DigestAuthenticationProvider.superDigest").map(Into::into),
        super_password: SuperPassword::default(),
        x509,
        x509_super_user: settings.text("X509AuthenticationProvider.superUser").map(Into::into),
        key: has_provider(settings, KEY_PROVIDER),
        sasl: has_provider(settings, SASL_PROVIDER),
        sasl_super_users: read_super_users(settings),
        any_sasl_user: settings.text("letAnySaslUserDoX").map(Into::into),
        allow_sasl_failed: settings.flag("allowSaslFailedClients"),
        required_schemes,
        ensemble_names,
        max_buffer: client.max_buffer,
        container_check_ms: settings.number("znode.container.checkIntervalMs").unsigned_abs(),
        container_max_per_minute: settings.number("znode.container.maxPerMinute").unsigned_abs(),
        container_max_never_used_ms: settings.number("znode.container.maxNeverUsedIntervalMs").unsigned_abs(),
    }
}

/// The operator requires logins only in the last step of a rollout, and has a condition for this mistake. So its members only warn.
pub(super) fn check_confinement(settings: &mut Settings, rules: &Rules, has_operator: bool) {
    let accepts = |scheme: &str| rules.required_schemes.contains(&scheme.into());
    // Each client has an address, and any password is a login of the scheme digest.
    if rules.enforce_chroots && (!accepts(CHROOT_SCHEME) || accepts("digest") || accepts("ip")) {
        let text = "enforceChroots would not confine a client with a wrong password: set enforce.auth.enabled, add chroot to \
                    enforce.auth.schemes, and remove digest and ip from it";
        let (report, place) =
            (if has_operator { Settings::warn } else { Settings::error }, settings.place("enforceChroots"));
        report(settings, place, text.to_owned());
    }
}

/// Whether clients may create TTL nodes, and whether the server recognizes those of version 3.5.3.
pub(super) fn read_node_types(settings: &mut Settings) -> (bool, bool) {
    let extended = settings.flag("extendedTypesEnabled");
    (extended, settings.flag("emulate353TTLNodes") && extended)
}

/// Session ids begin with the id of their server, and must not look like the owner of a TTL node (upstream
/// `validateServerId`).
pub(super) fn check_id(settings: &mut Settings, my_id: ServerId, rules: &Rules) {
    let (key, most) = match (rules.old_ttls, rules.extended_types) {
        (true, _) => ("emulate353TTLNodes", MAX_OLD_TTL_SERVER_ID),
        (false, true) => ("extendedTypesEnabled", MAX_EXTENDED_SERVER_ID),
        (false, false) => return,
    };
    if my_id.0 > most {
        let text =
            format!("{key}=true, and this is server {}: the id must not be above {most} then", my_id.0);
        settings.error(settings.place(key), text);
    }
}

fn read_digest_algorithm(settings: &mut Settings) -> Option<DigestAlgorithm> {
    let algorithm = settings.choice("DigestAuthenticationProvider.digestAlg", &DigestAlgorithm::NAMES);
    settings.flag("DigestAuthenticationProvider.enabled").then_some(algorithm)
}

/// The schemes that clients must use. As upstream, a scheme that no client can use is an error.
fn read_required_schemes(settings: &mut Settings, digest: bool, x509: bool) -> Vec<Arc<str>> {
    let (origin, schemes) = match settings.flag("sessionRequireClientSASLAuth") {
        true => ("sessionRequireClientSASLAuth", vec!["sasl".into()]),
        false if settings.flag("enforce.auth.enabled") => {
            ("enforce.auth.schemes", list(settings, "enforce.auth.schemes"))
        }
        false => return Vec::new(),
    };
    if schemes.is_empty() {
        let text =
            "enforce.auth.enabled=true needs enforce.auth.schemes: some of chroot, digest, ip, sasl, x509";
        settings.error(settings.place("enforce.auth.enabled"), text.to_owned());
    }
    let sasl = has_provider(settings, SASL_PROVIDER);
    let key = has_provider(settings, KEY_PROVIDER);
    let provider = |class| format!("add authProvider.1=org.apache.zookeeper.server.auth.{class}");
    for scheme in &schemes {
        let (is_available, remedy) = match &**scheme {
            "digest" | CHROOT_SCHEME => (digest, "set DigestAuthenticationProvider.enabled=true".to_owned()),
            "key" => (key, provider(KEY_PROVIDER)),
            "sasl" => (sasl, provider(SASL_PROVIDER)),
            "x509" => (x509, provider(X509_PROVIDER)),
            other => (other == "ip", "use chroot, digest, ip, key, sasl or x509".to_owned()),
        };
        if !is_available {
            settings.error(
                settings.place(origin),
                format!("{origin}: the scheme {scheme:?} is not available here: {remedy}"),
            );
        }
    }
    schemes
}

/// The names of the scheme `ensemble`. As upstream, the scheme exists only if its provider is configured.
fn read_ensemble_names(settings: &mut Settings) -> Option<Vec<Arc<str>>> {
    let names = list(settings, "ensembleAuthName");
    if has_provider(settings, ENSEMBLE_PROVIDER) {
        return Some(names);
    }
    if !names.is_empty() {
        let text = format!("ensembleAuthName has no effect without authProvider.1=...{ENSEMBLE_PROVIDER}");
        settings.warn(settings.place("ensembleAuthName"), text);
    }
    None
}

/// `superUser` and `superUser.N`.
fn read_super_users(settings: &Settings) -> Vec<Arc<str>> {
    let numbered = settings.family("superUser.").into_iter().map(|(_, property)| property.value);
    settings.text("superUser").into_iter().chain(numbered).map(Into::into).collect()
}

/// True if a key `authProvider.N` names this class.
fn has_provider(settings: &Settings, class: &str) -> bool {
    settings.family("authProvider.").iter().any(|(_, provider)| provider.value.ends_with(class))
}

/// The values of a list with commas.
fn list(settings: &Settings, key: &str) -> Vec<Arc<str>> {
    let text = settings.text(key).unwrap_or_default();
    text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(Into::into).collect()
}
