//! The TLS and SASL settings of `zk-cli`, with the keys of the Java client (`ZKClientConfig`, `ClientX509Util`,
//! `ZooKeeperSaslClient`). Stores, versions and cipher suites are read as for the server.

use std::path::PathBuf;

use tokio_rustls::rustls::{SupportedCipherSuite, SupportedProtocolVersion};
use zk_core::config::SuperPassword;

use super::SUPER_PASSWORD_FILE;
use super::environment::Sources;
use super::properties::{self, PropertyOrigin};
use super::sasl::{ClientLoginConfig, LOGIN_CONFIG, other_krb5_config, read_client_login};
use super::source::{Diagnostic, Settings, read_text};
use super::tls::{
    RevocationCheck, StoreConfig, read_cipher_suites, read_key_store, read_revocation, read_store,
    read_versions,
};

/// How a client authenticates itself and the server.
#[derive(Clone, Debug, Default)]
pub struct ClientSecurity {
    /// `client.secure`.
    pub tls: Option<ClientTlsConfig>,
    /// Section `Client` of the file that `java.security.auth.login.config` names.
    pub login: Option<ClientLoginConfig>,
    /// The `digest` credentials of the administrator, from the same file as the server's.
    pub super_login: Option<String>,
    /// What the user should know about `login`, such as that it names another user than the one that was asked for.
    pub login_warnings: Vec<Diagnostic>,
    /// `java.security.krb5.conf`, if the environment variable `KRB5_CONFIG` does not name the same file.
    pub krb5_config: Option<String>,
    /// `jute.maxbuffer`; 0 if it is not set.
    pub max_buffer: usize,
}

/// The `ssl.*` settings of a client.
#[derive(Clone, Debug)]
pub struct ClientTlsConfig {
    /// The certificate for servers that ask for one. As in upstream, a client does not need one.
    pub key_store: Option<StoreConfig>,
    pub trust_store: StoreConfig,
    pub versions: Vec<&'static SupportedProtocolVersion>,
    pub cipher_suites: Vec<SupportedCipherSuite>,
    /// `ssl.hostnameVerification`: the certificate of the server must be for the name that the client connects to.
    pub verify_servers: bool,
    pub revocation: RevocationCheck,
}

/// Reads `file` (upstream's `-client-configuration`), which takes precedence over `defines` (`key=value` of `-D`),
/// and these over `JVMFLAGS` and `CLIENT_JVMFLAGS`.
///
/// # Errors
/// All errors, each with its place.
pub fn load(file: Option<PathBuf>, defines: Vec<String>) -> Result<ClientSecurity, Vec<Diagnostic>> {
    let explicit_sources =
        ["-D".to_owned(), file.as_ref().map(|file| file.display().to_string()).unwrap_or_default()];
    let mut settings = collect(file, defines)?;
    let tls = if settings.flag("client.secure") { read_tls(&mut settings) } else { None };

    let earlier_warnings = settings.warnings.len();
    let is_inherited = !explicit_sources.contains(&settings.place(LOGIN_CONFIG).source.to_string());
    let login = read_client_login(&mut settings, is_inherited);
    let login_warnings = settings.warnings.split_off(earlier_warnings);

    let super_login = read_super_login(&mut settings);
    let krb5_config = other_krb5_config(&mut settings);
    let max_buffer = settings
        .number_within("jute.maxbuffer", 0..=i64::from(i32::MAX))
        .and_then(|most| most.try_into().ok())
        .unwrap_or(0);
    if settings.errors.is_empty() {
        Ok(ClientSecurity { tls, login, super_login, login_warnings, krb5_config, max_buffer })
    } else {
        Err(settings.errors)
    }
}

fn read_super_login(settings: &mut Settings) -> Option<String> {
    let file = settings.text(SUPER_PASSWORD_FILE)?;
    match zk_text::file::read_token(&file) {
        Ok(password) => Some(SuperPassword::login(&password)),
        Err(error) => {
            settings.error(
                settings.place(SUPER_PASSWORD_FILE),
                format!("{SUPER_PASSWORD_FILE}: {file}: {error}"),
            );
            None
        }
    }
}

/// As [`load`], for the proxy, which uses only TLS. Also returns the warnings.
///
/// # Errors
/// All errors, each with its place.
pub fn load_for_proxy(
    file: Option<PathBuf>,
    defines: Vec<String>,
) -> Result<(Option<ClientTlsConfig>, Vec<Diagnostic>), Vec<Diagnostic>> {
    const SWITCHES: [&str; 2] = ["client.secure", "com.sun.net.ssl.checkRevocation"];
    let mut settings = collect(file, defines)?;
    let secure = settings.flag_if_set("client.secure");
    for (key, _) in settings.family("").into_iter().filter(|(key, _)| !SWITCHES.contains(&key.as_str())) {
        let place = settings.place(&key);
        if !key.starts_with("ssl.") {
            settings.warn(place, format!("{key} has no effect: the proxy reads client.secure and ssl.*"));
        } else if secure.is_none() {
            settings.error(place, format!("{key} needs zookeeper.client.secure=true, or false for no TLS"));
        }
    }
    let tls = if secure == Some(true) { read_tls(&mut settings) } else { None };
    if settings.errors.is_empty() { Ok((tls, settings.warnings)) } else { Err(settings.errors) }
}

fn collect(file: Option<PathBuf>, defines: Vec<String>) -> Result<Settings, Vec<Diagnostic>> {
    let sources =
        Sources { defines, env_flags: super::JvmFlags::read("CLIENT_JVMFLAGS"), ..Sources::default() };
    let mut all = sources.properties_outside_the_file();
    let name = file.as_ref().map_or_else(|| "-D".to_owned(), |file| file.display().to_string());
    if let Some(file) = &file {
        all.extend(properties::parse(&name, &read_text(file)?));
    }
    let mut settings = Settings::without_key_checks(PropertyOrigin::whole(&name), all);
    settings.java_properties = sources.java_properties();
    sources.report_hidden(&mut settings);
    sources.report_misspelled_flags(&mut settings);
    for (key, _) in settings.family("") {
        settings.check_spelling(&key);
        settings.refuse_garbled(&key);
    }
    Ok(settings)
}

/// `None` only together with an error in `settings`.
fn read_tls(settings: &mut Settings) -> Option<ClientTlsConfig> {
    let trust_store = read_store(settings, "ssl.trustStore");
    if settings.raw("ssl.trustStore.location").is_none() {
        let text =
            "zookeeper.client.secure=true needs zookeeper.ssl.trustStore.location: the trusted certificates";
        settings.error(settings.place("client.secure"), text.to_owned());
    }
    settings.refuse_missing_protection("ssl.context.supplier.class");

    let has_client_store = settings.raw("ssl.client.keyStore.location").is_some();
    let key_store = if has_client_store { "ssl.client.keyStore" } else { "ssl.keyStore" };
    Some(ClientTlsConfig {
        key_store: read_key_store(settings, key_store),
        versions: read_versions(settings, "ssl.enabledProtocols", "ssl.protocol"),
        cipher_suites: read_cipher_suites(settings, "ssl.ciphersuites"),
        verify_servers: settings.flag("ssl.hostnameVerification"),
        revocation: read_revocation(settings, "ssl."),
        trust_store: trust_store?,
    })
}
