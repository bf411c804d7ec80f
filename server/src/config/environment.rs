//! The sources of properties other than the file: `-D`, and the variables that hold the flags of a JVM.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zk_jute::ServerId;

use super::properties::{self, Origin, Property};
use super::source::Settings;

/// The sources of properties. Later ones take precedence: environment, `-D`, file. As upstream, a key of the file
/// overwrites the system property of the same name.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    pub file: Option<PathBuf>,
    /// `key=value` texts of `-D`.
    pub defines: Vec<String>,
    /// Lines `key=value` (`ZK_JAVA_PROPS`).
    pub env_properties: Option<String>,
    /// A Java command line (`SERVER_JVMFLAGS`, then `JVMFLAGS`), of which only the `-Dkey=value` words count.
    pub env_flags: Vec<String>,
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
        let flags = ["SERVER_JVMFLAGS", "JVMFLAGS"].iter().filter_map(|name| std::env::var(name).ok());
        Self {
            file,
            defines,
            env_properties: std::env::var("ZK_JAVA_PROPS").ok(),
            env_flags: flags.collect(),
            by_script: std::env::var_os("ZOOBINDIR").is_some(),
            my_id: None,
            namespace: std::env::var("ZKENSEMBLE_NAMESPACE").ok().filter(|name| !name.is_empty()),
        }
    }

    fn flags(&self) -> impl Iterator<Item = &str> {
        self.env_flags.iter().flat_map(|flags| flags.split_whitespace())
    }

    /// The system properties that a JVM would have, apart from those of the file.
    pub(super) fn java_properties(&self) -> BTreeMap<String, String> {
        let user = [("user.home", "HOME"), ("user.name", "USER"), ("user.dir", "PWD")];
        let user =
            user.into_iter().filter_map(|(key, name)| Some((key.to_owned(), std::env::var(name).ok()?)));
        let separators = ["/", "file.separator"].map(|key| (key.to_owned(), "/".to_owned()));
        let flags =
            self.flags().filter_map(|word| word.strip_prefix("-D")).map(|word| define("JVMFLAGS", word));
        user.chain(separators).chain(flags.map(|property| (property.key, property.value))).collect()
    }

    /// Warns of files and flags that a Java server would use and this process does not.
    pub(super) fn warn_of_unused(&self, settings: &mut Settings) {
        let folder = self.file.as_deref().and_then(Path::parent).filter(|_| !self.by_script);
        let scripts =
            folder.iter().flat_map(|folder| ["java.env", "zookeeper-env.sh"].map(|name| folder.join(name)));
        for script in scripts.filter(|script| script.exists()) {
            let text = "has no effect unless you start the server with zkServer.sh";
            settings.warn(Origin::whole(&script.display().to_string()), text.to_owned());
        }
        for flag in ["-javaagent", "-Dcom.sun.management.jmxremote.port"] {
            if self.flags().any(|word| word.starts_with(flag)) {
                let text =
                    format!("{flag} has no effect: there is no JVM; docs/metrics.md names the replacements");
                settings.warn(Origin::whole("JVMFLAGS"), text);
            }
        }
    }

    pub(super) fn properties_outside_the_file(&self) -> Vec<Property> {
        let words = self.flags().filter_map(|word| word.strip_prefix("-D")).filter(|word| is_ours(word));
        let mut found: Vec<_> = words.map(|word| define("JVMFLAGS", word)).collect();
        if let Some(text) = &self.env_properties {
            found.extend(properties::parse("ZK_JAVA_PROPS", text));
        }
        found.extend(self.defines.iter().map(|word| define("-D", word)));
        found
    }
}

/// True for the properties of ZooKeeper. `JVMFLAGS` may contain properties for Java itself.
fn is_ours(word: &str) -> bool {
    const PREFIXES: [&str; 6] = [
        "zookeeper.",
        "jute.",
        "znode.",
        "readonlymode.",
        "java.security.auth.login.config=",
        "java.security.krb5.conf=",
    ];
    PREFIXES.iter().any(|prefix| word.starts_with(prefix))
}

fn define(source: &str, word: &str) -> Property {
    let (key, value) = word.split_once('=').unwrap_or((word, "true"));
    Property { key: key.trim().to_owned(), value: value.trim().to_owned(), origin: Origin::whole(source) }
}
