//! Reads the configuration again while the server runs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use zk_core::session::{Derivation, SessionPasswords};

use super::build::{file_name, load_text, properties_with, settings_of, text_of};
use super::environment::Sources;
use super::follow;
use super::properties::{self, Property, PropertyOrigin};
use super::reloadable::Reloadable;
use super::reloadable::{read_reloadable, values};
use super::sasl::{LoginConfig, read_sasl};
use super::settings::Config;
use super::source::{Diagnostic, canonical};

const SECRET_FILE: &str = "sessionSecretFile";
const RETAIN: &str = "autopurge.snapRetainCount";

/// The files as they were at one moment.
#[derive(Clone, PartialEq, Eq)]
pub struct FileContents {
    text: Result<String, Vec<Diagnostic>>,
    /// Only to notice a change of `sessionSecretFile`.
    secret: Option<String>,
}

impl FileContents {
    /// Reads the files.
    pub fn of(sources: &Sources, config: &Config) -> Self {
        let secret = config
            .live
            .get()
            .properties
            .get(SECRET_FILE)
            .and_then(|file| zk_text::file::read_secret(file).ok());
        Self { text: text_of(sources), secret }
    }

    /// The settings that follow from it for a server that started with `config`, and their new warnings. All other keys keep the
    /// values of the start, also where a default depends on them.
    ///
    /// # Errors
    /// A start would refuse the file, or a changed key has a bad value.
    pub fn settings(
        &self,
        sources: &Sources,
        config: &Config,
    ) -> Result<(Reloadable, Vec<Diagnostic>), Vec<Diagnostic>> {
        let text = self.text.as_ref().map_err(Clone::clone)?;
        if let Some(sign) = sign_of_damage(config, text) {
            let origin = PropertyOrigin::whole(&file_name(sources));
            return Err(vec![Diagnostic {
                origin,
                message: format!("the file seems to be cut off: {sign}"),
            }]);
        }
        let (changed, mut needs_restart): (BTreeSet<String>, BTreeSet<String>) =
            changed_keys(config, text).into_iter().partition(|key| zk_settings::reloads(key));
        let mut warnings = Vec::new();
        if !changed.is_empty() || !needs_restart.is_empty() {
            warnings = load_text(sources, text)?.warnings;
        }
        let is_about = |warning: &Diagnostic, key: &String| warning.message.contains(key.as_str());
        warnings.retain(|warning| changed.union(&needs_restart).any(|key| is_about(warning, key)));
        let reloads = |property: &Property| zk_settings::reloads(&canonical(&property.key));
        let mut all = properties_with(sources, &config.initial_text);
        let overlay = follow::split_off(&mut all);
        all.retain(|property| !reloads(property));
        all.extend(properties_with(sources, text).into_iter().filter(reloads));
        all.extend(overlay.into_iter().filter(|_| config.following.is_some()));
        let mut settings = settings_of(sources, all);
        settings.strict = changed;
        let mut new = read_reloadable(&mut settings, config.peer.tick_ms, text);
        let old = config.live.get();
        let (given, passwords) = (&old.session_passwords.given, &new.session_passwords);
        if settings.errors.is_empty()
            && old.properties.get(SECRET_FILE) != new.properties.get(SECRET_FILE)
            && *given != passwords.given
            && !passwords.also_accepted.contains(given)
        {
            let text = "this change would end all sessions. Keep the present secret as a line of the file, or restart";
            settings.error(settings.place(SECRET_FILE), format!("{SECRET_FILE}: {text}"));
        }
        if is_cut_off(passwords, &old.session_passwords) {
            let text = format!(
                "{SECRET_FILE}: the file seems to be cut off: it has only the beginning of a present secret"
            );
            settings.error(settings.place(SECRET_FILE), text);
        }
        // A purge cannot be undone, so only a value lowers this.
        if settings.raw(RETAIN).is_none() && new.snap_retain_count < old.snap_retain_count {
            new.snap_retain_count = old.snap_retain_count;
            needs_restart.insert(RETAIN.to_owned());
        }
        new.reload_status.needs_restart = needs_restart.into_iter().collect();
        if settings.errors.is_empty() { Ok((new, warnings)) } else { Err(settings.errors) }
    }
}

/// How clients log in according to the JAAS `file` as it is now, for a server that started with `config` and with such logins.
///
/// # Errors
/// A start would refuse the file, or it has lost the section for clients.
pub fn present_login(
    sources: &Sources,
    config: &Config,
    file: &Path,
) -> Result<LoginConfig, Vec<Diagnostic>> {
    let mut all = properties_with(sources, &config.initial_text);
    follow::split_off(&mut all);
    let mut settings = settings_of(sources, all);
    let sasl = read_sasl(&mut settings, config.sasl.quorum.is_some());
    if !settings.errors.is_empty() {
        return Err(settings.errors);
    }

    // A start tolerates this. But a file that a full disk has left empty must not lock all users out.
    sasl.clients.ok_or_else(|| {
        let origin = PropertyOrigin::whole(&file.display().to_string());
        let message = "the file has lost the section with the users. If you meant that, restart the server";
        vec![Diagnostic { origin, message: message.to_owned() }]
    })
}

/// Why `text` is probably only a part of what was written, as after a full disk or a crash.
fn sign_of_damage(config: &Config, text: &str) -> Option<&'static str> {
    let (started, new) = (values(&config.initial_text), values(text));
    let has_members = |keys: &BTreeMap<String, String>| {
        keys.keys().any(|key| key.starts_with("server.") || key == "dynamicConfigFile")
    };
    let ends_line = |text: &str| text.ends_with(['\n', '\r']);
    let (live, changed) = (config.live.get(), changed_keys(config, text));
    let in_force = &live.reload_status.settings;
    let mut known = in_force.iter().chain(started.iter().filter(|(key, _)| !in_force.contains_key(*key)));
    let is_shorter = |(key, old): (&String, &String)| match new.get(key) {
        Some(new) => new != old && old.starts_with(new) && text.ends_with(new),
        None => !old.is_empty() && (in_force.contains_key(key) || changed.contains(key)),
    };
    // A cut brings no new key.
    let is_new = |last: &Property| {
        !last.value.is_empty()
            && known.clone().all(|(key, old)| *key != canonical(&last.key) || old.is_empty())
    };
    let ends_in_new_key = properties::parse("", text).last().is_some_and(is_new);
    if text.contains('\0') && !config.initial_text.contains('\0') {
        Some("it contains NUL bytes")
    } else if has_members(&started) && !has_members(&new) {
        Some("it has lost its members. If you meant that, restart the server")
    } else if ends_line(&config.initial_text) && !ends_line(text) && !ends_in_new_key && known.any(is_shorter)
    {
        Some("a setting is missing or shorter, and the last line has no end. If you meant that, end the line")
    } else {
        None
    }
}

fn is_cut_off(new: &SessionPasswords, old: &SessionPasswords) -> bool {
    let secrets = |passwords: &SessionPasswords| -> Vec<Vec<u8>> {
        let all = passwords.also_accepted.iter().chain([&passwords.given]);
        all.filter_map(|one| if let Derivation::Secret(secret) = one { Some(secret.clone()) } else { None })
            .collect()
    };
    let (new, old) = (secrets(new), secrets(old));
    new.iter().any(|part| {
        !old.contains(part) && old.iter().any(|whole| whole.starts_with(part) && !new.contains(whole))
    })
}

/// The keys of `text` that have changed since the start, without those that a reconfiguration edits.
fn changed_keys(config: &Config, text: &str) -> BTreeSet<String> {
    let (old, new) = (values(&config.initial_text), values(text));
    let reconfigures = config.storage.member_files.is_some() && new.contains_key("dynamicConfigFile");
    let own_edit = |key: &str| {
        let moved = key == "dynamicConfigFile" || !new.contains_key(key);
        reconfigures
            && moved
            && (follow::describes_members(key) || matches!(key, "clientPort" | "clientPortAddress"))
    };
    let keys = old.keys().chain(new.keys());
    keys.filter(|key| old.get(*key) != new.get(*key) && !own_edit(key)).cloned().collect()
}
