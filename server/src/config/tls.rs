//! `ssl.*` and `ssl.quorum.*` (upstream `X509Util`, `ClientX509Util`, `QuorumX509Util`): the TLS settings of the
//! ports for clients and for members. [`crate::tls`] reads the key stores that are named here.
//!
//! Each [`Side`] has the same keys below a prefix of its own. For example, `ssl.keyStore.location` is the certificate for clients,
//! and `ssl.quorum.keyStore.location` the one for other members.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::{CipherSuite, SupportedCipherSuite, SupportedProtocolVersion, version};

use super::HostPort;
use super::source::Settings;
use super::tls_side::Side;

/// `ssl.handshakeDetectionTimeoutMillis` if it is not above 0.
const DETECTION_MS: i64 = 5000;

/// The ports that use TLS, and their certificates. By default none does.
#[derive(Clone, Debug, Default)]
pub struct Protection {
    /// From the line of this member, or from `secureClientPort` and `secureClientPortAddress`.
    pub secure_client_port: Option<HostPort>,
    /// `client.portUnification`: the plain client port accepts connections with and without TLS.
    pub client_unified: bool,
    /// `client.forceTls`: the plain client port accepts only TLS. Upstream has no such key. Members know the plain
    /// ports of each other, so the port cannot simply be left out where members change.
    pub client_forced: bool,
    /// For both of the above.
    pub client: Option<TlsConfig>,
    /// The same settings while no port uses them, if a `reconfig` can give this member a secure client port.
    pub client_after_reconfig: Option<TlsConfig>,
    /// `sslQuorum`: this member connects to others with TLS.
    pub quorum_dials: bool,
    /// `portUnification`: this member accepts others with and without TLS.
    pub quorum_unified: bool,
    /// For both of the above.
    pub quorum: Option<TlsConfig>,
    /// `admin.forceHttps`, `admin.portUnification`: the admin port uses HTTPS with the certificates of the quorum
    /// ports.
    pub admin: Option<TlsConfig>,
    /// The admin port accepts HTTP too.
    pub admin_unified: bool,
    /// Neither key is set, and the member has a key store. So its admin port offers HTTPS beside HTTP, if the store can be used.
    pub admin_offer: Option<TlsConfig>,
}

/// Reads which ports use TLS, and the settings of those that do. `distributed` is false for a standalone server, which has no quorum ports.
pub(super) fn read_protection(
    settings: &mut Settings,
    secure_client_port: Option<HostPort>,
    distributed: bool,
) -> Protection {
    let client_unified = settings.flag("client.portUnification");
    let client_forced = settings.flag("client.forceTls");
    let client = (secure_client_port.is_some() || client_unified || client_forced)
        .then(|| read(settings, Side::Client));

    // A `reconfig` can add a secure client port while the server runs, and the server reads its TLS settings only at the start.
    let may_get_port = client.is_none() && distributed && settings.flag("reconfigEnabled");
    let client_after_reconfig = if may_get_port { read_if_complete(settings, Side::Client) } else { None };

    let quorum_dials = settings.flag("sslQuorum");
    let quorum_unified = settings.flag("portUnification");
    let quorum = (distributed && (quorum_dials || quorum_unified)).then(|| read(settings, Side::Quorum));

    let https = settings.flag("admin.forceHttps");
    let unification = settings.flag_if_set("admin.portUnification");
    let admin_unified = unification == Some(true);
    let admin = read_admin_tls(settings, https || admin_unified);

    let client = client.flatten();
    let is_decided = https || unification.is_some();
    let admin_offer = if is_decided { None } else { read_admin_offer(settings, client.as_ref()) };

    Protection {
        secure_client_port,
        client_unified,
        client_forced,
        client,
        client_after_reconfig,
        quorum_dials,
        quorum_unified,
        quorum: quorum.flatten(),
        admin,
        admin_unified: admin_unified && !https,
        admin_offer,
    }
}

/// The TLS settings of the admin port. As upstream, it takes the key store and the trust store of the members.
fn read_admin_tls(settings: &mut Settings, uses_tls: bool) -> Option<TlsConfig> {
    let of_members =
        if uses_tls && !admin_lacks_store(settings) { read(settings, Side::Quorum) } else { None };
    for_admin_port(settings, of_members)
}

/// The TLS that the admin port offers unasked, so that the token need not travel in the clear. No key asks for it, so a
/// mistake in the stores is no error.
fn read_admin_offer(settings: &mut Settings, of_clients: Option<&TlsConfig>) -> Option<TlsConfig> {
    if !settings.flag("admin.enableServer") {
        return None;
    }

    // The CAs for clients sign for more than members, so there only the name shows that a command has reached one.
    let of_clients = of_clients.map(|tls| TlsConfig { verify_servers: true, ..tls.clone() });
    let has_own_store = settings.raw("ssl.quorum.keyStore.location").is_some();
    let of_members = if has_own_store { read_if_complete(settings, Side::Quorum) } else { None };
    let stores = of_members.or(of_clients);

    // A caller without TLS may wait as long before its first byte as on a port without a key store.
    let detection_limit = Duration::from_millis(settings.number("admin.idleTimeout").unsigned_abs());
    Some(TlsConfig { detection_limit, ..for_admin_port(settings, stores)? })
}

/// Adapts the settings of another port to the callers of the admin port.
fn for_admin_port(settings: &mut Settings, other: Option<TlsConfig>) -> Option<TlsConfig> {
    let client_auth = if settings.flag("admin.needClientAuth") { ClientAuth::Need } else { ClientAuth::None };

    // Its callers are not members, so the checks for members do not apply. Upstream's admin port also ignores
    // `client.keyStore` and `server.trustStore`.
    Some(TlsConfig {
        client_auth,
        verify_clients: false,
        revocation: RevocationCheck::None,
        client_key_store: None,
        server_trust_store: None,
        ..other?
    })
}

/// True if the admin port should use TLS and has no key. As upstream, the server then runs without that port.
pub(super) fn admin_lacks_store(settings: &mut Settings) -> bool {
    const STORE: &str = "ssl.quorum.keyStore.location";
    let asked =
        ["admin.forceHttps", "admin.portUnification"].into_iter().find(|key| settings.flag_or(key, false));
    let Some(key) = asked.filter(|_| settings.raw(STORE).is_none()) else { return false };
    settings.warn(settings.place(key), format!("{key}=true needs {STORE}: the admin port stays closed"));
    true
}

/// Reads settings that no port needs yet. So a mistake in them is no error, and gives None.
fn read_if_complete(settings: &mut Settings, side: Side) -> Option<TlsConfig> {
    let other_errors = std::mem::take(&mut settings.errors);
    let config = read(settings, side);
    let own_errors = std::mem::replace(&mut settings.errors, other_errors);
    config.filter(|_| own_errors.is_empty())
}

/// The TLS settings of one side.
#[derive(Clone, Debug)]
pub struct TlsConfig {
    pub side: Side,
    /// `keyStore.*`: the private key and the certificates of this server.
    pub key_store: StoreConfig,
    /// `client.keyStore.*`: replaces `key_store` when this member connects to another.
    pub client_key_store: Option<StoreConfig>,
    /// `trustStore.*`: the trusted certificates. `None` only if no check needs them.
    pub trust_store: Option<StoreConfig>,
    /// `server.trustStore.*`: replaces `trust_store` for the connections that this server accepts.
    pub server_trust_store: Option<StoreConfig>,
    /// `enabledProtocols`, or else what `protocol` implies.
    pub versions: Vec<&'static SupportedProtocolVersion>,
    /// `ciphersuites`, in the order of preference.
    pub cipher_suites: Vec<SupportedCipherSuite>,
    /// `clientAuth`.
    pub client_auth: ClientAuth,
    /// `hostnameVerification`: the certificate of a server must be for the name that this side connects to.
    pub verify_servers: bool,
    /// `clientHostnameVerification`: the certificate of a client must be for the name or address of a member, or for
    /// the address that it connects from.
    pub verify_clients: bool,
    /// `allowReverseDnsLookup`: both checks also accept the name that the address resolves to.
    pub reverse_lookup: bool,
    pub revocation: RevocationCheck,
    /// `handshakeDetectionTimeoutMillis`: how long the server waits for the first byte, which shows whether a
    /// connection uses TLS.
    pub detection_limit: Duration,
    /// `client.certReload`, `sslQuorumReloadCertFiles`: the server reloads changed files.
    pub reload: bool,
}

impl TlsConfig {
    /// The store with the authorities of those that connect to this server.
    pub fn store_for_accepting(&self) -> Option<&StoreConfig> {
        self.server_trust_store.as_ref().or(self.trust_store.as_ref())
    }

    /// All stores that are set.
    pub fn stores(&self) -> impl Iterator<Item = &StoreConfig> {
        let optional = [&self.client_key_store, &self.trust_store, &self.server_trust_store];
        optional.into_iter().flatten().chain([&self.key_store])
    }
}

/// Whether and how certificates are checked for revocation.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum RevocationCheck {
    #[default]
    None,
    /// `crl`.
    Lists,
    /// `ocsp`, with or without `crl`.
    RespondersThenLists,
}

/// Whether clients must show a certificate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClientAuth {
    None,
    Want,
    Need,
}

/// A file with keys or certificates.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StoreConfig {
    /// The key that names it, for messages.
    pub key: String,
    pub path: PathBuf,
    /// `keyStore.keyLocation`: the private key, if it is not in the file of the certificates. Upstream has no such
    /// key. It is for tools that write `tls.crt` and `tls.key`.
    pub key_path: Option<PathBuf>,
    pub kind: StoreKind,
    pub password: Password,
}

/// Formats of key stores. PKCS12 and JKS are one kind here: `keytool` writes PKCS12 whatever the name of the file,
/// and Java reads both.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StoreKind {
    Pem,
    Java,
}

/// Where the password of a store is.
#[derive(Clone, PartialEq, Eq)]
pub enum Password {
    Text(String),
    File(PathBuf),
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(_) => f.write_str("Text(..)"),
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
        }
    }
}

/// Reads the settings of a side that uses TLS. `None` only together with an error in `settings`.
pub(super) fn read(settings: &mut Settings, side: Side) -> Option<TlsConfig> {
    let key = |name: &str| format!("{}{name}", side.prefix());
    let client_auth = match side {
        Side::Metrics => read_scraper_auth(settings),
        Side::Client | Side::Quorum => read_client_auth(settings, &key("clientAuth")),
    };
    let key_store = read_key_store(settings, &key("keyStore"));
    let trust_store = read_store(settings, &key("trustStore"));
    // Only a member connects to others, and upstream's port for metrics has no stores for single roles.
    let client_key_store =
        if side == Side::Quorum { read_key_store(settings, &key("client.keyStore")) } else { None };
    let server_trust_store =
        if side == Side::Metrics { None } else { read_store(settings, &key("server.trustStore")) };

    if side != Side::Metrics {
        warn_of_missing_location(settings, &key("client.keyStore"), &key("keyStore"));
        warn_of_missing_location(settings, &key("server.trustStore"), &key("trustStore"));
    }

    if key_store.is_none() {
        settings.missing(&key("keyStore.location"), "the key of this server and its certificates");
    }
    // A member always checks the certificates of the members that it connects to.
    let needs_trust_store =
        side == Side::Quorum || (client_auth != ClientAuth::None && server_trust_store.is_none());
    if needs_trust_store && trust_store.is_none() {
        settings.missing(&key("trustStore.location"), "the trusted certificates");
    }

    let (verify_servers, verify_clients) = read_verification(settings, side);
    let detection = settings.number(&key("handshakeDetectionTimeoutMillis"));
    let detection = if detection < 1 { DETECTION_MS } else { detection };
    let reload = match side {
        Side::Client => settings.flag("client.certReload"),
        Side::Quorum => settings.flag("sslQuorumReloadCertFiles"),
        Side::Metrics => true,
    };
    Some(TlsConfig {
        side,
        client_key_store,
        trust_store,
        server_trust_store,
        versions: read_versions(settings, &key("enabledProtocols"), &key("protocol")),
        cipher_suites: read_cipher_suites(settings, &key("ciphersuites")),
        client_auth,
        verify_servers,
        verify_clients,
        reverse_lookup: settings.flag(&key("allowReverseDnsLookup")),
        revocation: read_revocation(settings, side.prefix()),
        detection_limit: Duration::from_millis(detection.unsigned_abs()),
        reload,
        key_store: key_store?,
    })
}

/// As upstream, a store for one role counts only with a location. Without one, its `fallback` decides, which the user may not expect.
fn warn_of_missing_location(settings: &mut Settings, store: &str, fallback: &str) {
    if settings.raw(&format!("{store}.location")).is_some() {
        return;
    }
    if let Some((_, written)) = settings.family(&format!("{store}.")).into_iter().next() {
        settings.warn(
            written.origin,
            format!("{store}.location is empty or not set, so {fallback} is used in its place"),
        );
    }
}

fn read_client_auth(settings: &mut Settings, key: &str) -> ClientAuth {
    let words = [("need", ClientAuth::Need), ("want", ClientAuth::Want), ("none", ClientAuth::None)];
    settings.choice(key, &words)
}

/// The client authentication of the metrics port. `need` takes precedence over `want`.
fn read_scraper_auth(settings: &mut Settings) -> ClientAuth {
    let need = settings.flag("metricsProvider.ssl.need.client.auth");
    let want = settings.flag("metricsProvider.ssl.want.client.auth");
    match (need, want) {
        (true, _) => ClientAuth::Need,
        (false, true) => ClientAuth::Want,
        (false, false) => ClientAuth::None,
    }
}

/// Whether host names are verified, for servers and for clients. Upstream never verifies them between members in its
/// FIPS mode, which is the default. Here members verify them when a key says so, and by default with
/// `fips-mode=false`.
fn read_verification(settings: &mut Settings, side: Side) -> (bool, bool) {
    if side == Side::Metrics {
        return (false, false);
    }
    let by_default = side == Side::Client || !settings.flag("fips-mode");
    let servers = settings.flag_or(&format!("{}hostnameVerification", side.prefix()), by_default);
    let clients = settings.flag(&format!("{}clientHostnameVerification", side.prefix()));
    (servers, servers && clients)
}

/// Reads the revocation settings of the side with this `prefix`.
pub(super) fn read_revocation(settings: &mut Settings, prefix: &str) -> RevocationCheck {
    // Upstream's port for metrics belongs to Jetty, which does not read the flag of the JVM.
    let by_default = prefix != Side::Metrics.prefix() && settings.flag("com.sun.net.ssl.checkRevocation");
    let lists = settings.flag_or(&format!("{prefix}crl"), by_default);
    match settings.flag(&format!("{prefix}ocsp")) {
        true => RevocationCheck::RespondersThenLists,
        false if lists => RevocationCheck::Lists,
        false => RevocationCheck::None,
    }
}

pub(super) fn read_store(settings: &mut Settings, name: &str) -> Option<StoreConfig> {
    let key = format!("{name}.location");
    let path = PathBuf::from(settings.text(&key)?);
    let kinds = [("PEM", StoreKind::Pem), ("PKCS12", StoreKind::Java), ("JKS", StoreKind::Java)];
    let kind = settings
        .choice_if_set(&format!("{name}.type"), &kinds)
        .or_else(|| kind_by_name(&path))
        .or_else(|| kind_by_content(&path));
    if kind.is_none()
        && let Err(error) = std::fs::File::open(&path)
    {
        settings.error(settings.place(&key), format!("{key}: cannot read {}: {error}", path.display()));
    } else if kind.is_none() {
        let text = format!(
            "{key}: the type of {} is not known by its name (.pem, .p12, .jks): set {name}.type to PEM, PKCS12 or JKS",
            path.display()
        );
        settings.error(settings.place(&key), text);
    }
    let password = match settings.text(&format!("{name}.passwordPath")) {
        Some(file) => Password::File(file.into()),
        None => Password::Text(settings.text(&format!("{name}.password")).unwrap_or_default()),
    };
    Some(StoreConfig { key, path, key_path: None, kind: kind?, password })
}

/// Reads a key store. Its private key may be in a separate file.
pub(super) fn read_key_store(settings: &mut Settings, name: &str) -> Option<StoreConfig> {
    let store = read_store(settings, name);
    let key = format!("{name}.keyLocation");
    let key_path = settings.text(&key).map(PathBuf::from);
    if key_path.is_some() && store.as_ref().is_some_and(|store| store.kind == StoreKind::Java) {
        let text = format!("{key}: only the key of a PEM store can be in a file of its own");
        settings.error(settings.place(&key), text);
    }
    Some(StoreConfig { key_path, ..store? })
}

fn kind_by_name(path: &Path) -> Option<StoreKind> {
    match path.extension()?.to_ascii_lowercase().to_str()? {
        "pem" => Some(StoreKind::Pem),
        "p12" | "pfx" | "jks" => Some(StoreKind::Java),
        _ => None,
    }
}

/// Kubernetes calls its PEM files `tls.crt` and `ca.crt`.
fn kind_by_content(path: &Path) -> Option<StoreKind> {
    zk_text::file::read(path).ok()?.contains("-----BEGIN ").then_some(StoreKind::Pem)
}

/// The versions that `enabledProtocols` lists. Without that key, those that upstream enables for `protocol`: the
/// named version, and 1.2 with 1.3.
pub(super) fn read_versions(
    settings: &mut Settings,
    enabled: &str,
    protocol: &str,
) -> Vec<&'static SupportedProtocolVersion> {
    if let Some(listed) = settings.text(enabled) {
        let (known, old): (Vec<&str>, Vec<&str>) =
            listed.split(',').map(str::trim).partition(|word| matches!(*word, "TLSv1.2" | "TLSv1.3"));
        if known.is_empty() {
            let text = format!(
                "{enabled}: {listed:?} has neither TLSv1.2 nor TLSv1.3, and no other version is supported"
            );
            settings.error(settings.place(enabled), text);
        } else if !old.is_empty() {
            settings.warn(settings.place(enabled), format!("{enabled}: {} is not supported", old.join(", ")));
        }
        let named = |name| known.contains(&name);
        let all = [("TLSv1.3", &version::TLS13), ("TLSv1.2", &version::TLS12)];
        return all.into_iter().filter(|(name, _)| named(name)).map(|(_, version)| version).collect();
    }
    // The names of `SSLContext.getInstance`, and whether such a context has TLS 1.3.
    let contexts = [("TLSv1.3", true), ("TLSv1.2", false), ("TLS", true), ("SSL", true), ("Default", true)];
    match settings.choice(protocol, &contexts) {
        true => vec![&version::TLS13, &version::TLS12],
        false => vec![&version::TLS12],
    }
}

/// Reads cipher suites by the names of Java, which are the registered ones.
pub(super) fn read_cipher_suites(settings: &mut Settings, key: &str) -> Vec<SupportedCipherSuite> {
    let all = ring::ALL_CIPHER_SUITES;
    let Some(listed) = settings.text(key) else { return all.to_vec() };
    let mut found = Vec::new();
    for listed in listed.split(',').map(str::trim).filter(|name| !name.is_empty()) {
        // Java has other names for the oldest suites.
        let name = &listed.replacen("SSL_", "TLS_", 1);
        if let Some(suite) = all.iter().find(|suite| java_name(suite.suite()) == *name) {
            found.push(*suite);
        } else if is_registered(name) {
            let text = format!("{key}: {listed} is ignored: this server does not support it");
            settings.warn(settings.place(key), text);
        } else {
            let known: Vec<String> = all.iter().map(|suite| java_name(suite.suite())).collect();
            let text = format!("{key}: {listed:?} is not known: {}", known.join(", "));
            settings.error(settings.place(key), text);
        }
    }
    if found.is_empty() {
        settings.error(settings.place(key), format!("{key}: {listed:?} has no supported suite"));
    }
    found
}

/// The registered name of a suite. For TLS 1.3, rustls adds the version to it.
fn java_name(suite: CipherSuite) -> String {
    suite.as_str().unwrap_or_default().replacen("TLS13_", "TLS_", 1)
}

/// True for any registered suite, supported or not: lists for Java contain many that rustls lacks.
fn is_registered(name: &str) -> bool {
    (0..=u16::MAX).any(|code| java_name(CipherSuite::from(code)) == name)
}
