//! The sources of properties other than the file: `-D`, and the variables that hold the flags of a JVM.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zk_jute::ServerId;

use super::jvm_flags::{JvmFlags, Word, text_of};
use super::keys::{entry, intended};
use super::properties::{self, Property, PropertyOrigin};
use super::source::{Settings, canonical};
use super::spelling::nearest_flag;
use super::strictness::java_spelling;
use super::tls_side::TlsSides;

/// The sources of properties. Later ones take precedence: environment, `-D`, file. As upstream, a key of the file
/// overwrites the system property of the same name.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    pub file: Option<PathBuf>,
    /// `key=value` texts of `-D`.
    pub defines: Vec<String>,
    /// Lines `key=value` (`ZK_JAVA_PROPS`).
    pub env_properties: Option<String>,
    pub env_flags: JvmFlags,
    /// True if `zkEnv.sh` has run, which reads `java.env` and `zookeeper-env.sh`.
    pub by_script: bool,
    /// The id of this server, if the platform sets it. `myid` must then be missing or have the same id.
    pub my_id: Option<ServerId>,
    /// The namespace of this pod (`ZKENSEMBLE_NAMESPACE`).
    pub namespace: Option<String>,
}

impl Sources {
    /// The sources of this process.
    pub fn from_env(file: Option<PathBuf>, defines: Vec<String>) -> Self {
        Self {
            file,
            defines,
            env_properties: text_of("ZK_JAVA_PROPS"),
            env_flags: JvmFlags::read("SERVER_JVMFLAGS"),
            by_script: std::env::var_os("ZOOBINDIR").is_some(),
            my_id: None,
            namespace: text_of("ZKENSEMBLE_NAMESPACE").filter(|name| !name.is_empty()),
        }
    }

    fn flags(&self) -> impl Iterator<Item = Property> {
        self.env_flags
            .words
            .iter()
            .filter_map(|word| Some(define(word.variable, word.text.strip_prefix("-D")?)))
    }

    fn lines(&self) -> impl Iterator<Item = Property> {
        self.env_properties.iter().flat_map(|text| properties::parse("ZK_JAVA_PROPS", text))
    }

    /// The system properties that a JVM would have, apart from those of the file.
    pub(super) fn java_properties(&self) -> BTreeMap<String, String> {
        let user = [("user.home", "HOME"), ("user.name", "USER"), ("user.dir", "PWD")];
        let user = user.into_iter().filter_map(|(key, name)| Some((key.to_owned(), text_of(name)?)));
        let separators = ["/", "file.separator"].map(|key| (key.to_owned(), "/".to_owned()));
        user.chain(separators).chain(self.flags().map(|property| (property.key, property.value))).collect()
    }

    /// Warns of each key that works here, and that a Java server would not read from its source. Members would differ without a sign.
    pub(super) fn warn_of_differences(&self, in_file: &[Property], settings: &mut Settings) {
        for (variable, text) in &self.env_flags.mistakes {
            settings.warn(PropertyOrigin::whole(variable), text.clone());
        }
        // The operator writes the file, and no Java server reads that.
        let lines = in_file.iter().filter(|_| self.namespace.is_none()).map(|line| (line.clone(), true));
        for (Property { key, origin, .. }, is_line) in lines.chain(self.flags().map(|flag| (flag, false))) {
            let name = canonical(&key);
            let Some(spelling) = java_spelling(&name, &key, is_line) else { continue };
            let text = if settings.place(&name) == origin {
                let effect = if key == name {
                    "works in this server".to_owned()
                } else {
                    format!("is read as {name}")
                };
                format!("{key} {effect}, and a Java server ignores it here: write {spelling}, or remove it")
            } else {
                format!("{key} has no effect here, as in a Java server: write {spelling}")
            };
            settings.warn(origin, text);
        }
    }

    /// Reports each setting that a variable mentions and does not set, whatever hides it.
    pub(super) fn report_hidden(&self, settings: &mut Settings) {
        let words = &self.env_flags.words;
        for (at, Word { variable, text, has_quoted_value }) in words.iter().enumerate() {
            // A space after the equals sign has made a word of the value.
            let value = words.get(at + 1).filter(|next| text.ends_with('=') && !next.text.starts_with('-'));
            let whole = format!("{text}{}", value.map_or("", |next| &next.text));
            for (key, value) in hidden(&whole, text.starts_with("-D") && value.is_none()) {
                let form = "write each flag as -DKEY=VALUE, between spaces and outside of quotes";
                let (origin, message) =
                    (PropertyOrigin::whole(variable), format!("{key} has no effect: {form}"));
                if *has_quoted_value || passes_flags_on(text) {
                    // It may be the option of another program.
                    settings.warn(origin, message);
                } else {
                    settings.report_lost(origin, &key, &value, message);
                }
            }
        }
        for Property { key, value, origin } in self.lines() {
            let line = format!("{key}={value}").replace([',', ';'], " ");
            for (key, value) in hidden(&line, key.starts_with(char::is_alphabetic)) {
                let message =
                    format!("{key} has no effect: write each KEY=VALUE on a line of its own, without -D");
                settings.report_lost(origin.clone(), &key, &value, message);
            }
        }
    }

    /// Reports each flag that looks like that of another program only because of a slip, such as `-Dzookeper.KEY`.
    pub(super) fn report_misspelled_flags(&self, settings: &mut Settings) {
        for Property { key, value, origin } in self.flags().filter(|flag| !is_ours(&flag.key)) {
            let Some((intended, flag)) = nearest_flag(&key) else { continue };
            let message = format!("unknown key {key}: write {flag}, or remove it");
            settings.report_lost(origin, &intended, &value, message);
        }
    }

    /// Warns of files and flags that a Java server would use and this process does not.
    pub(super) fn warn_of_unused(&self, settings: &mut Settings) {
        let folder = self.file.as_deref().and_then(Path::parent).filter(|_| !self.by_script);
        let scripts =
            folder.iter().flat_map(|folder| ["java.env", "zookeeper-env.sh"].map(|name| folder.join(name)));
        for script in scripts.filter(|script| script.exists()) {
            let text = "has no effect unless you start the server with zkServer.sh";
            settings.warn(PropertyOrigin::whole(&script.display().to_string()), text.to_owned());
        }
        for flag in ["-javaagent", "-Dcom.sun.management.jmxremote.port"] {
            if let Some(word) = self.env_flags.words.iter().find(|word| word.text.starts_with(flag)) {
                let text = format!(
                    "{flag} has no effect: there is no JVM; docs/reference/metrics.md names the replacements"
                );
                settings.warn(PropertyOrigin::whole(word.variable), text);
            }
        }
    }

    /// Warns of flags that restrict TLS in a JVM. Each also concerns the other programs in that JVM, so it does not stop the start.
    pub(super) fn warn_of_tls_flags(&self, settings: &mut Settings, tls: TlsSides) {
        const PREFIXES: [&str; 6] = [
            "jdk.tls.",
            "jdk.certpath.",
            "javax.net.ssl.",
            "java.security.properties",
            "com.sun.security.",
            "ocsp.",
        ];
        // This server never renegotiates.
        const FULFILLED: &str = "jdk.tls.rejectClientInitiatedRenegotiation";

        if tls.is_empty() {
            return;
        }
        for Property { key, origin, .. } in self.flags() {
            if key != FULFILLED && PREFIXES.iter().any(|prefix| key.starts_with(prefix)) {
                let text = format!(
                    "{key} has no effect: there is no JVM; set versions, cipher suites, stores and revocation with the keys below ssl. and ssl.quorum."
                );
                settings.warn(origin, text);
            }
        }
    }

    pub(super) fn properties_outside_the_file(&self) -> Vec<Property> {
        let mut found: Vec<_> = self.flags().filter(|flag| is_ours(&flag.key)).collect();
        found.extend(self.lines());
        found.extend(self.defines.iter().map(|word| define("-D", word)));
        found
    }
}

/// True for a property of another program whose value is a list of JVM flags, such as `-Dchild.options=-Dkey=value`.
fn passes_flags_on(flag: &str) -> bool {
    let Some((key, value)) = flag.strip_prefix("-D").and_then(|property| property.split_once('=')) else {
        return false;
    };
    !is_ours(key) && (value.starts_with("-D") || value.starts_with("-X"))
}

/// The settings that `text` mentions before any comment. If it `is_well_formed`, other checks cover the first one.
fn hidden(text: &str, is_well_formed: bool) -> Vec<(String, String)> {
    let text = text.replace("-D", " -D");
    let parts = text.split_whitespace().skip(is_well_formed.into()).take_while(|part| *part != "#");
    parts.filter_map(mentioned).collect()
}

/// The known key and its value, if `part` is `KEY=VALUE` or `-DKEY=VALUE` with any quotes and dashes.
fn mentioned(part: &str) -> Option<(String, String)> {
    let (written, value) = part.trim_matches(|letter: char| !letter.is_alphanumeric()).split_once('=')?;
    let names = [written].into_iter().chain(written.strip_prefix('D'));
    let key = names
        .map(|name| intended(name).unwrap_or_else(|| name.to_owned()))
        .find(|key| entry(key).is_some())?;
    Some((key, value.to_owned()))
}

/// True for the properties of ZooKeeper. `JVMFLAGS` may contain properties for Java itself.
fn is_ours(key: &str) -> bool {
    const PREFIXES: [&str; 7] = [
        "zookeeper.",
        "jute.",
        "znode.",
        "readonlymode.",
        "java.security.auth.login.config",
        "java.security.krb5.conf",
        "com.sun.net.ssl.",
    ];
    PREFIXES.iter().any(|prefix| key.starts_with(prefix))
}

fn define(source: &str, word: &str) -> Property {
    let (key, value) = word.split_once('=').unwrap_or((word, "true"));
    Property {
        key: key.trim().to_owned(),
        value: value.trim().to_owned(),
        origin: PropertyOrigin::whole(source),
    }
}
