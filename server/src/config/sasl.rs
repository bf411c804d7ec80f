//! The SASL settings: who may log in, according to the file of `java.security.auth.login.config`, and who must.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::RwLock;
use zk_core::sasl::Credentials;
use zk_gssapi::{Account, Tickets};
use zk_text::jaas::{self, Module};

use super::principal::{PrincipalNames, parse_rules};
use super::properties::PropertyOrigin;
use super::source::{Settings, read_text};

/// The key that names the file. Java reads it from the command line alone; here `zoo.cfg` may contain it too.
pub(super) const LOGIN_CONFIG: &str = "java.security.auth.login.config";

/// The key that names a separate file for the logins between members. Upstream has no such key.
const QUORUM_LOGIN_CONFIG: &str = "quorum.auth.loginConfig";

/// Logins of clients and of members.
#[derive(Clone, Default, Debug)]
pub struct SaslConfig {
    /// Logins of clients (section `Server`). `None`: the server answers a SASL request without a token, and the
    /// client stays unauthenticated.
    pub clients: Option<LoginConfig>,
    /// The JAAS file with that section.
    pub file: Option<PathBuf>,
    /// The place of the first error, while the running server refuses a change of that file. All clones share it.
    pub refused_at: Arc<RwLock<Option<String>>>,
    /// `quorum.auth.enableSasl`.
    pub quorum: Option<QuorumSasl>,
}

/// How clients or members log in to this server. As upstream, one section offers one mechanism.
#[derive(Clone, Debug)]
pub enum LoginConfig {
    /// With a password (`DigestLoginModule`).
    Digest(Arc<Credentials>),
    /// With a ticket (`Krb5LoginModule`).
    Kerberos(KerberosConfig),
}

/// The Kerberos service of this server.
#[derive(Clone, Debug)]
pub struct KerberosConfig {
    /// `service/host`, with or without its realm.
    pub principal: String,
    /// The keytab; `None` for the default keytab of the machine.
    pub keytab: Option<String>,
    /// Names of clients in ACLs. `None` for members, which keep their whole principal.
    pub names: Option<PrincipalNames>,
}

/// SASL between members.
#[derive(Clone, Debug)]
pub struct QuorumSasl {
    /// Logins that this member accepts (section `QuorumServer`).
    pub server: LoginConfig,
    /// `quorum.auth.serverRequireSasl`: members must log in.
    pub server_required: bool,
    /// The login of this member at others (section `QuorumLearner`), with `quorum.auth.learnerRequireSasl`.
    pub learner: Option<ClientLoginMethod>,
}

/// How this program logs in to servers, as a member or as a client.
#[derive(Clone, Debug)]
pub enum ClientLoginMethod {
    Digest(Arc<Credentials>),
    Kerberos {
        account: Account,
        /// The principal that the server must have, with `_HOST` for the host of the server.
        service: String,
    },
}

/// The login of a client.
#[derive(Clone, Debug)]
pub struct ClientLoginConfig {
    pub proof: ClientLoginMethod,
    /// `sasl.client.canonicalize.hostname`: the principal of the server contains the name that its address resolves
    /// to. Only for Kerberos.
    pub canonicalize: bool,
}

/// 32 random hexadecimal digits, from the system.
///
/// # Panics
/// The system has no random bytes.
pub fn nonce() -> String {
    let mut bytes = [0; 16];
    let read = rustix::rand::getrandom(&mut bytes, rustix::rand::GetRandomFlags::empty());
    assert_eq!(read, Ok(bytes.len()), "the system has no random bytes");
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(super) fn read_sasl(settings: &mut Settings, distributed: bool) -> SaslConfig {
    let errors_before = settings.errors.len();
    let mut sections = read_sections(settings, LOGIN_CONFIG);
    let is_unreadable = settings.errors.len() > errors_before;
    let named = settings.text("sasl.serverconfig");
    let name = settings.text_or_default("sasl.serverconfig");
    let clients = match sections.get(&name) {
        Some(modules) => {
            let names = read_names(settings);
            read_login(settings, &name, modules, Some(names))
        }
        None if named.is_some() => {
            missing(settings, "sasl.serverconfig", &[LOGIN_CONFIG], &name);
            None
        }
        None => None,
    };
    let required = settings.flag("sessionRequireClientSASLAuth");
    if required && clients.is_none() && !is_unreadable {
        // As upstream, a warning and no error: clients get the error.
        let why = lacks(settings, &[LOGIN_CONFIG], &name);
        let text = format!("sessionRequireClientSASLAuth=true refuses all clients: {why}");
        settings.warn(settings.place("sessionRequireClientSASLAuth"), text);
    }
    if !required && clients.is_none() && sections.contains_key("KafkaServer") {
        let text = format!(
            "no client can authenticate with SASL: the JAAS file is that of a Kafka broker, and has no section {name}"
        );
        settings.warn(settings.place(LOGIN_CONFIG), text);
    }
    sections.extend(read_sections(settings, QUORUM_LOGIN_CONFIG));

    // `read_sections` has reported a fault in the name.
    let file = file_name(settings, LOGIN_CONFIG).ok().flatten().map(|name| path_of(&name).to_owned());
    SaslConfig {
        clients,
        file,
        refused_at: Arc::default(),
        quorum: read_quorum(settings, &sections, distributed),
    }
}

/// `None` only together with an error in `settings`.
fn read_login(
    settings: &mut Settings,
    section: &str,
    modules: &[Module],
    names: Option<PrincipalNames>,
) -> Option<LoginConfig> {
    if let Some(module) = modules.iter().find(|module| is_kerberos(module)) {
        let (principal, keytab) = read_kerberos(settings, section, module)?;
        return Some(LoginConfig::Kerberos(KerberosConfig { principal, keytab, names }));
    }
    let mut users = users(settings, section, modules);
    if names.is_some()
        && let Some(password) = settings.text("SASLAuthenticationProvider.superPassword")
    {
        users.0.entry("super".to_owned()).and_modify(|known| *known = password);
    }
    Some(LoginConfig::Digest(Arc::new(users)))
}

fn is_kerberos(module: &Module) -> bool {
    module.class.ends_with(".Krb5LoginModule")
}

fn read_names(settings: &mut Settings) -> PrincipalNames {
    const RULES: &str = "security.auth_to_local";
    let rules = settings.text_or_default(RULES);
    let rules = parse_rules(&rules).unwrap_or_else(|error| {
        settings.error(settings.place(RULES), format!("{RULES}: {error:#}"));
        Vec::new()
    });
    PrincipalNames {
        rules,
        remove_host: settings.flag("kerberos.removeHostFromPrincipal"),
        remove_realm: settings.flag("kerberos.removeRealmFromPrincipal"),
    }
}

/// The key that names the Kerberos configuration. The library finds that file by an environment variable of its own.
const KRB5_CONFIG: &str = "java.security.krb5.conf";

/// The principal and its keytab.
fn read_kerberos(
    settings: &mut Settings,
    section: &str,
    module: &Module,
) -> Option<(String, Option<String>)> {
    let option = |key: &str| module.options.get(key).cloned();
    let mut fault = |what: &str| {
        let text = format!("{LOGIN_CONFIG}: Krb5LoginModule in section {section}: {what}");
        settings.error(settings.place(LOGIN_CONFIG), text);
    };
    if option("useKeyTab").is_none_or(|value| !value.eq_ignore_ascii_case("true")) {
        fault("a server's keys come from a file: set useKeyTab=true and keyTab");
    }
    let principal = option("principal").filter(|principal| principal.contains('/'));
    if principal.is_none() {
        fault("set principal to the service's, such as zookeeper/host.example.com@EXAMPLE.COM");
    }
    if other_krb5_config(settings).is_some() {
        let text =
            format!("{KRB5_CONFIG} has no effect: the environment variable KRB5_CONFIG names the file");
        settings.warn(settings.place(KRB5_CONFIG), text);
    }
    Some((principal?, option("keyTab")))
}

/// What `${NAME}` can stand for, in a JAAS file and in its name.
fn jaas_properties(settings: &Settings) -> BTreeMap<String, String> {
    let mut properties = settings.java_properties.clone();
    properties.extend(settings.all());
    properties
}

/// The name of the JAAS file that `key` names, if it is set.
fn file_name(settings: &mut Settings, key: &str) -> Result<Option<String>, &'static str> {
    let Some(name) = settings.text(key) else { return Ok(None) };
    jaas::expand(&name, &jaas_properties(settings)).map(Some)
}

/// Java also takes a URL, and a second `=` that excludes other files.
fn path_of(name: &str) -> &Path {
    name.trim_start_matches('=').trim_start_matches("file:").as_ref()
}

fn read_sections(settings: &mut Settings, key: &str) -> BTreeMap<String, Vec<Module>> {
    let file = match file_name(settings, key) {
        Ok(Some(file)) => file,
        Ok(None) => return BTreeMap::new(),
        Err(fault) => {
            settings.error(settings.place(key), format!("{key}: {fault}"));
            return BTreeMap::new();
        }
    };

    let text = match read_text(path_of(&file)) {
        Ok(text) => text,
        Err(faults) => {
            settings.errors.extend(faults);
            return BTreeMap::new();
        }
    };

    jaas::parse(&text, &jaas_properties(settings)).unwrap_or_else(|(line, fault)| {
        settings.error(PropertyOrigin { source: file.into(), line }, fault.to_owned());
        BTreeMap::new()
    })
}

fn missing(settings: &mut Settings, key: &str, files: &[&str], section: &str) {
    let text = format!("{key}: {}", lacks(settings, files, section));
    settings.error(settings.place(key), text);
}

/// Why there is no JAAS section of this name. `files` are the keys whose files may have it.
fn lacks(settings: &Settings, files: &[&str], section: &str) -> String {
    match files.iter().find(|key| settings.raw(key).is_some()) {
        Some(key) => format!("the file of {key} has no section {section}"),
        None => format!("{LOGIN_CONFIG} is not set: name a JAAS file with the section {section}"),
    }
}

/// The options `user_NAME=PASSWORD` of a section.
fn users(settings: &mut Settings, section: &str, modules: &[Module]) -> Credentials {
    check_modules(settings, section, modules);
    let options = modules.iter().flat_map(|module| &module.options);
    let users =
        options.filter_map(|(key, value)| Some((key.strip_prefix("user_")?.to_owned(), value.clone())));
    Credentials(users.collect())
}

fn check_modules(settings: &mut Settings, section: &str, modules: &[Module]) {
    // A Java server takes only the users from Kafka's two modules, and checks DIGEST-MD5 logins against them.
    let lists = [".DigestLoginModule", ".PlainLoginModule", ".ScramLoginModule"];
    for module in modules.iter().filter(|module| !lists.iter().any(|name| module.class.ends_with(name))) {
        let text = format!(
            "{LOGIN_CONFIG}: section {section} asks for {}, but DigestLoginModule and Krb5LoginModule are all that is built in",
            module.class
        );
        settings.error(settings.place(LOGIN_CONFIG), text);
    }
}

fn read_quorum(
    settings: &mut Settings,
    sections: &BTreeMap<String, Vec<Module>>,
    distributed: bool,
) -> Option<QuorumSasl> {
    const ENABLE: &str = "quorum.auth.enableSasl";
    let enabled = settings.flag(ENABLE);
    let server_required = settings.flag("quorum.auth.serverRequireSasl");
    let learner_required = settings.flag("quorum.auth.learnerRequireSasl");
    for (key, set, other, needed) in [
        ("quorum.auth.serverRequireSasl", server_required, ENABLE, enabled),
        ("quorum.auth.learnerRequireSasl", learner_required, ENABLE, enabled),
        (
            "quorum.auth.serverRequireSasl",
            server_required,
            "quorum.auth.learnerRequireSasl",
            learner_required,
        ),
    ] {
        if set && !needed {
            settings.error(settings.place(key), format!("{key}=true needs {other}=true"));
        }
    }
    if !enabled {
        return None;
    }
    if !distributed {
        settings.warn(settings.place(ENABLE), format!("{ENABLE} has no effect: the server runs standalone"));
        return None;
    }
    let mut section = |key: &str| {
        let name = settings.text_or_default(key);
        let found = sections.get(&name);
        if found.is_none() {
            missing(settings, key, &[QUORUM_LOGIN_CONFIG, LOGIN_CONFIG], &name);
        }
        found.map(|modules| (name, modules))
    };
    let server = section("quorum.auth.server.saslLoginContext");
    let learner = section("quorum.auth.learner.saslLoginContext");
    let (server, (name, modules)) = (server?, learner?);
    let learner = read_learner(settings, &name, modules, learner_required);
    Some(QuorumSasl {
        server: read_login(settings, &server.0, server.1, None)?,
        server_required,
        learner: learner.filter(|_| learner_required),
    })
}

fn read_learner(
    settings: &mut Settings,
    section: &str,
    modules: &[Module],
    required: bool,
) -> Option<ClientLoginMethod> {
    if let Some(module) = modules.iter().find(|module| is_kerberos(module)) {
        let (principal, keytab) = read_kerberos(settings, section, module)?;
        let service = settings.text_or_default("quorum.auth.kerberos.servicePrincipal");
        let account = Account { principal: Some(principal), tickets: vec![Tickets::Keytab(keytab)] };
        return Some(ClientLoginMethod::Kerberos { account, service });
    }
    read_password(settings, section, modules, required).map(ClientLoginMethod::Digest)
}

/// The options `username` and `password` of a section.
fn read_password(
    settings: &mut Settings,
    section: &str,
    modules: &[Module],
    required: bool,
) -> Option<Arc<Credentials>> {
    check_modules(settings, section, modules);
    let option = |key: &str| modules.iter().find_map(|module| module.options.get(key).cloned());
    let login = option("username").zip(option("password"));
    if required && login.is_none() {
        let text = format!("{LOGIN_CONFIG}: section {section} has no username and password");
        settings.error(settings.place(LOGIN_CONFIG), text);
    }
    login.map(|login| Arc::new(Credentials([login].into())))
}

/// The login of a client: section `Client`, or the one that `sasl.clientconfig` names. `None` without that section,
/// and with `sasl.client=false`. `is_inherited`: a variable names the file, and not the command line.
pub(super) fn read_client_login(settings: &mut Settings, is_inherited: bool) -> Option<ClientLoginConfig> {
    if !settings.flag("sasl.client") {
        return None;
    }

    let earlier_errors = settings.errors.len();
    let sections = read_sections(settings, LOGIN_CONFIG);
    // `JVMFLAGS` is for the server too, and only the server's user may read its passwords. Java's client goes on as well.
    if is_inherited {
        for fault in settings.errors.split_off(earlier_errors) {
            settings.warn(fault.origin, format!("{}; the client goes on without this file", fault.message));
        }
    }

    let named = settings.text("sasl.clientconfig");
    let name = settings.text_or_default("sasl.clientconfig");
    let Some(modules) = sections.get(&name) else {
        if named.is_some() {
            missing(settings, "sasl.clientconfig", &[LOGIN_CONFIG], &name);
        }
        return read_servers_user(settings);
    };
    if let Some(module) = modules.iter().find(|module| is_kerberos(module)) {
        let account = read_account(settings, &name, module)?;
        let proof = ClientLoginMethod::Kerberos { account, service: read_service(settings) };
        let canonicalize = settings.flag("sasl.client.canonicalize.hostname");
        return Some(ClientLoginConfig { proof, canonicalize });
    }
    let credentials = read_password(settings, &name, modules, true)?;
    Some(ClientLoginConfig { proof: ClientLoginMethod::Digest(credentials), canonicalize: false })
}

/// The login as a user of the section `Server` in the file `sasl.users`: `sasl.user` if it is there, or else the first by name.
///
/// A missing `sasl.user` is only a warning, because `kubectl zk cli` passes the superuser, which may be a Kerberos principal.
fn read_servers_user(settings: &mut Settings) -> Option<ClientLoginConfig> {
    const USER: &str = "sasl.user";
    const USERS: &str = "sasl.users";
    let modules = read_sections(settings, USERS).remove("Server")?;
    let options = modules.iter().flat_map(|module| &module.options);
    let mut users: BTreeMap<_, _> = options
        .filter_map(|(key, value)| Some((key.strip_prefix("user_")?.to_owned(), value.clone())))
        .collect();

    let wanted = settings.text(USER);
    let Some((name, password)) =
        wanted.as_ref().and_then(|name| users.remove_entry(name)).or_else(|| users.pop_first())
    else {
        // With Kerberos, the administrator is the only login that a member's files offer.
        if settings.raw(super::SUPER_PASSWORD_FILE).is_some() {
            return None;
        }
        settings.error(
            settings.place(USERS),
            format!("the members have no user with a password: put your own credentials into the JAAS file of -D{LOGIN_CONFIG}"),
        );
        return None;
    };
    if let Some(wanted) = wanted
        && wanted != name
    {
        let message =
            format!("the section Server has no user {wanted}, so the client authenticates as {name}");
        settings.warn(settings.place(USER), message);
    }

    Some(ClientLoginConfig {
        proof: ClientLoginMethod::Digest(Arc::new(Credentials([(name, password)].into()))),
        canonicalize: false,
    })
}

/// The Kerberos account of a user. As in Java, existing tickets take precedence over a keytab.
fn read_account(settings: &mut Settings, section: &str, module: &Module) -> Option<Account> {
    let option = |key: &str| module.options.get(key).cloned();
    let is_set = |key: &str| option(key).is_some_and(|value| value.eq_ignore_ascii_case("true"));
    let cache = is_set("useTicketCache").then(|| Tickets::Cache(option("ticketCache")));
    let keytab = is_set("useKeyTab").then(|| Tickets::Keytab(option("keyTab")));
    let tickets: Vec<_> = cache.into_iter().chain(keytab).collect();
    if tickets.is_empty() {
        let text = format!(
            "{LOGIN_CONFIG}: Krb5LoginModule in section {section} asks for no password: set useTicketCache=true, or useKeyTab=true and keyTab"
        );
        settings.error(settings.place(LOGIN_CONFIG), text);
        return None;
    }
    Some(Account { principal: option("principal"), tickets })
}

/// The principal that a client expects of its server (upstream `SaslServerPrincipal`).
fn read_service(settings: &mut Settings) -> String {
    if let Some(principal) = settings.text("server.principal") {
        return principal;
    }
    let name = settings.text("sasl.client.username").unwrap_or_else(|| "zookeeper".to_owned());
    let realm = settings.text("server.realm").map(|realm| format!("@{realm}")).unwrap_or_default();
    format!("{name}/_HOST{realm}")
}

/// The `krb5.conf` of the configuration, if the library would read another file.
pub(super) fn other_krb5_config(settings: &mut Settings) -> Option<String> {
    let read = std::env::var("KRB5_CONFIG").unwrap_or_else(|_| "/etc/krb5.conf".to_owned());
    settings.text(KRB5_CONFIG).filter(|path| *path != read)
}
