//! The properties of all sources under their canonical names, and all errors and warnings about them.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;

use zk_text::file::{GARBLED, is_garbled};

use super::keys::{self, Treatment};
use super::properties::{Property, PropertyOrigin};
use super::secrets::{masked, shown};
use super::spelling::nearest_key;
use super::strictness::{asks_for_protection, meaning, system_name};
use super::tls_side::{Side, TlsSides};

/// The class that registers the scheme `ensemble`, without its package.
pub(super) const ENSEMBLE_PROVIDER: &str = "EnsembleAuthenticationProvider";

/// The class that registers the scheme `key`, without its package.
pub(super) const KEY_PROVIDER: &str = "KeyAuthenticationProvider";

/// The class that registers the scheme `sasl`, without its package.
pub(super) const SASL_PROVIDER: &str = "SASLAuthenticationProvider";

/// The class that registers the scheme `x509`, without its package.
pub(super) const X509_PROVIDER: &str = "X509AuthenticationProvider";

/// One error or warning, with its place.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Diagnostic {
    pub origin: PropertyOrigin,
    pub message: String,
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&masked(&format!("{}: {}", self.origin, self.message)))
    }
}

/// Reads a file of the configuration.
///
/// # Errors
/// The file cannot be read.
pub(super) fn read_text(file: &Path) -> Result<String, Vec<Diagnostic>> {
    zk_text::file::read(file).map_err(|error| {
        let origin = PropertyOrigin::whole(&file.display().to_string());
        vec![Diagnostic { origin, message: format!("cannot be read: {error}") }]
    })
}

/// All properties, and the errors and warnings so far. The last source of a key takes precedence.
#[derive(Debug)]
pub struct Settings {
    values: BTreeMap<String, Property>,
    /// The place of errors about missing keys.
    main: PropertyOrigin,
    /// Further system properties of a JVM, which the JAAS file may refer to.
    pub(super) java_properties: BTreeMap<String, String>,
    /// Keys whose bad value is an error, also where a start tolerates it.
    pub(super) strict: BTreeSet<String>,
    pub errors: Vec<Diagnostic>,
    pub warnings: Vec<Diagnostic>,
}

impl Settings {
    /// Takes properties in the order of rising precedence, and checks their keys. `main` names the configuration
    /// file.
    pub fn new(main: PropertyOrigin, mut properties: Vec<Property>) -> Self {
        let is_sensitive =
            |key: &str| key.strip_prefix("zookeeper.").is_some_and(|name| SENSITIVE_KEYS.contains(&name));
        properties.retain(|Property { key, origin, .. }| origin.source != main.source || !is_sensitive(key));
        let mut settings = Self::without_key_checks(main, properties);
        settings.check_keys();
        settings
    }

    /// As [`Self::new`] without a check of the keys, for clients and tools, which have other keys than a server.
    pub fn without_key_checks(main: PropertyOrigin, properties: Vec<Property>) -> Self {
        let mut settings = Self {
            values: BTreeMap::new(),
            main,
            java_properties: BTreeMap::new(),
            strict: BTreeSet::new(),
            errors: Vec::new(),
            warnings: Vec::new(),
        };
        for mut property in properties {
            property.key = canonical(&property.key);
            settings.insert(property);
        }
        settings
    }

    fn insert(&mut self, property: Property) {
        if let Some(earlier) = self.values.get(&property.key)
            && earlier.value != property.value
        {
            let text = format!(
                "{} is also set at {} (to {:?}); this one wins",
                property.key,
                earlier.origin,
                shown(&property.key, &earlier.value)
            );
            self.warn(property.origin.clone(), text);
        }
        self.values.insert(property.key.clone(), property);
    }

    fn check_keys(&mut self) {
        let all: Vec<Property> = self.values.values().cloned().collect();
        for Property { key, value, origin } in all {
            let treatment = keys::treatment(&key);
            // An unknown key has no effect, and may be a comment of another format.
            if treatment.is_some() {
                self.refuse_garbled(&key);
            }
            if treatment.is_some() && value.starts_with(['"', '\'']) && value.ends_with(['"', '\'']) {
                self.warn(origin.clone(), format!("{key}: the quotes are part of the value"));
            }
            match treatment {
                None if self.check_spelling(&key) => {}
                None => self.warn(origin, format!("unknown key {key}: it has no effect")),
                Some(Treatment::NoEffect { why }) => self.warn(origin, format!("{key} has no effect: {why}")),
                // A warning, as upstream. This is safe: no client gets an identity of a scheme that does not exist.
                Some(Treatment::Provider) if !is_builtin_provider(&value) => {
                    let text =
                        format!("{key}: {value} is not built in: clients that use its scheme are refused");
                    self.warn(origin, text);
                }
                Some(Treatment::Protection { .. }) => self.refuse_missing_protection(&key),
                Some(Treatment::Refused { why }) if !value.is_empty() => {
                    self.error(origin, format!("{key}={value}: {why}"));
                }
                Some(
                    Treatment::Used
                    | Treatment::TlsDetail(_)
                    | Treatment::Provider
                    | Treatment::Refused { .. },
                ) => {}
            }
        }
    }

    /// Reports an error if the value of `key` could not be decoded. It would name another file, or be another password.
    pub(super) fn refuse_garbled(&mut self, key: &str) {
        if self.raw(key).is_some_and(|property| is_garbled(&property.value)) {
            self.error(self.place(key), format!("{key} {GARBLED}"));
        }
    }

    /// Reports an error if `key` asks for a protection that upstream has and this program lacks.
    pub(super) fn refuse_missing_protection(&mut self, key: &str) {
        let Some(Treatment::Protection { harmless }) = keys::treatment(key) else { return };
        let Some(Property { value, origin, .. }) = self.values.get(key).cloned() else { return };
        if value.eq_ignore_ascii_case(harmless) {
            return;
        }

        let text = format!(
            "{key}={value} asks for protection this server does not implement yet; remove it to run without"
        );
        self.error(origin, text);
    }

    /// Warns of each key for TLS whose ports do not use TLS. `awaits_reconfig`: a `reconfig` can still open a secure client port.
    pub(super) fn warn_of_unused_tls_keys(&mut self, tls: TlsSides, awaits_reconfig: bool) {
        let all: Vec<Property> = self.values.values().cloned().collect();
        for Property { key, origin, .. } in all {
            let Some(Treatment::TlsDetail(side)) = keys::treatment(&key) else { continue };
            if tls.contains(side) {
                continue;
            }
            if side == Side::Client && awaits_reconfig {
                self.warn(
                    origin,
                    format!("{key} takes effect only when a reconfig gives this server a secure client port"),
                );
                continue;
            }

            let missing = match side {
                Side::Client => "none of secureClientPort, client.portUnification and client.forceTls",
                Side::Quorum => "neither sslQuorum nor portUnification",
                Side::Metrics => "no metricsProvider.httpsPort",
            };
            self.warn(origin, format!("{key} has no effect: {missing} is set"));
        }
    }

    /// Reports `key` if another key was meant, and returns whether it did. A Java server ignores such a key, so it must not
    /// begin to work here: `datalogdir` would hide the logs.
    pub(super) fn check_spelling(&mut self, key: &str) -> bool {
        let (intended, message) = if let Some(intended) = keys::intended(key) {
            let message = format!("{key} has no effect: write {intended}");
            (intended, message)
        } else if let Some(nearest) = nearest_key(key) {
            let message = format!("unknown key {key}: write {nearest}, or remove it");
            (nearest, message)
        } else {
            return false;
        };

        let (place, value) = (self.place(key), self.text(key).unwrap_or_default());
        self.report_lost(place, &intended, &value, message);
        true
    }

    /// Reports a failed attempt to set `key` to `value`. If that asks for a protection and no source sets `key`, it is an error.
    pub(super) fn report_lost(&mut self, origin: PropertyOrigin, key: &str, value: &str, message: String) {
        if self.raw(key).is_none() && asks_for_protection(key, value) {
            self.error(origin, message);
        } else {
            self.warn(origin, message);
        }
    }

    /// Reports that a required key is not set. `what` describes its value.
    pub(super) fn missing(&mut self, key: &str, what: &str) {
        let meant_by = |written: &str| keys::intended(written).or_else(|| nearest_key(written));
        match self.values.keys().find(|written| meant_by(written).as_deref() == Some(key)) {
            Some(written) => {
                self.error(self.place(written), format!("{key} is not set: write {key}, not {written}"))
            }
            None => self.error(self.place(key), format!("{key} is not set: {what}")),
        }
    }

    /// The sides that use TLS. `has_secure_port`: the member has a secure client port, from its line or from a key.
    pub(super) fn tls_sides(&self, has_secure_port: bool) -> TlsSides {
        TlsSides {
            client: has_secure_port || self.keys_enable_tls(Side::Client),
            quorum: self.keys_enable_tls(Side::Quorum),
            metrics: self.keys_enable_tls(Side::Metrics),
        }
    }

    /// True if a key enables TLS for a port of this side. The member's server line can do that too.
    pub(super) fn keys_enable_tls(&self, side: Side) -> bool {
        let keys: &[&str] = match side {
            Side::Client => &["secureClientPort", "client.portUnification", "client.forceTls"],
            Side::Quorum => &["sslQuorum", "portUnification", "admin.forceHttps", "admin.portUnification"],
            Side::Metrics => &["metricsProvider.httpsPort"],
        };
        let set = |key: &&str| self.raw(key).is_some_and(|set| meaning(&set.value) != Some(false));
        keys.iter().any(set)
    }

    /// Adds an error. Some keys are read in two places, so a message that exists already is not added again.
    pub fn error(&mut self, origin: PropertyOrigin, message: String) {
        add(&mut self.errors, Diagnostic { origin, message });
    }

    /// Adds a warning, as [`Self::error`].
    pub fn warn(&mut self, origin: PropertyOrigin, message: String) {
        add(&mut self.warnings, Diagnostic { origin, message });
    }

    /// The property as written, unless it is absent or empty.
    pub fn raw(&self, key: &str) -> Option<&Property> {
        self.values.get(key).filter(|property| !property.value.is_empty())
    }

    /// Properties whose key starts with `prefix`, with the rest of their key.
    pub fn family(&self, prefix: &str) -> Vec<(String, Property)> {
        let with =
            self.values.values().filter_map(|p| Some((p.key.strip_prefix(prefix)?.to_owned(), p.clone())));
        with.collect()
    }

    /// Every property under its name in the file, and under its name as a system property of a Java server.
    pub fn all(&self) -> BTreeMap<String, String> {
        let names = |key: &str| system_name(key).into_iter().chain([key.to_owned()]);
        self.values.values().flat_map(|p| names(&p.key).map(|name| (name, p.value.clone()))).collect()
    }

    /// The place of `key`, or the file as a whole if the key is missing.
    pub fn place(&self, key: &str) -> PropertyOrigin {
        self.values.get(key).map_or_else(|| self.main.clone(), |property| property.origin.clone())
    }

    /// Text, if set.
    pub fn text(&self, key: &str) -> Option<String> {
        self.raw(key).map(|property| property.value.clone())
    }
}

fn add(all: &mut Vec<Diagnostic>, one: Diagnostic) {
    if !all.contains(&one) {
        all.push(one);
    }
}

/// Keys that disable a protection, or name a super user. Upstream adds `zookeeper.` to each key of the file, so a key
/// that has the prefix there has no effect. This server accepts it for other keys. These must not begin to work because
/// a Java server was replaced.
const SENSITIVE_KEYS: [&str; 7] = [
    "skipACL",
    "forceSync",
    "snapshot.trust.empty",
    "DigestAuthenticationProvider.superDigest",
    "SASLAuthenticationProvider.superPassword",
    "X509AuthenticationProvider.superUser",
    "superUser",
];

/// The name of a key in the file. Keys of `-D` have the prefix that upstream adds to keys of the file.
pub(super) fn canonical(key: &str) -> String {
    key.strip_prefix("zookeeper.").unwrap_or(key).to_owned()
}

/// True if the class that `authProvider.N` names is built in.
fn is_builtin_provider(class: &str) -> bool {
    let builtin = [
        "DigestAuthenticationProvider",
        "IPAuthenticationProvider",
        ENSEMBLE_PROVIDER,
        KEY_PROVIDER,
        SASL_PROVIDER,
        X509_PROVIDER,
    ];
    builtin.iter().any(|name| class.ends_with(name))
}
