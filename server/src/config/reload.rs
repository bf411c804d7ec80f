//! Reads the configuration again while the server runs.

use std::collections::BTreeSet;

use zk_member_api::RELOADED_KEYS;

use super::build::{load_text, properties_with, settings_of, text_of};
use super::environment::Sources;
use super::follow;
use super::properties::Property;
use super::reloadable::Reloadable;
use super::reloadable::{read_reloadable, values};
use super::settings::Config;
use super::source::{Diagnostic, canonical};

const SECRET_FILE: &str = "sessionSecretFile";

/// The files as they were at one moment.
#[derive(Clone, PartialEq, Eq)]
pub struct Reading {
    text: Result<String, Vec<Diagnostic>>,
    /// Only to notice a change of `sessionSecretFile`.
    secret: Option<String>,
}

impl Reading {
    /// Reads the files.
    pub fn of(sources: &Sources, config: &Config) -> Self {
        let secret = config.live.get().properties.get(SECRET_FILE).and_then(|file| zk_text::read(file).ok());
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
        let (changed, needs_restart): (BTreeSet<String>, BTreeSet<String>) =
            changed_keys(config, text).into_iter().partition(|key| RELOADED_KEYS.contains(&key.as_str()));
        let mut warnings = Vec::new();
        if !changed.is_empty() || !needs_restart.is_empty() {
            warnings = load_text(sources, text)?.warnings;
        }
        let is_about = |warning: &Diagnostic, key: &String| warning.message.contains(key.as_str());
        warnings.retain(|warning| changed.union(&needs_restart).any(|key| is_about(warning, key)));
        let reloads = |property: &Property| RELOADED_KEYS.contains(&canonical(&property.key).as_str());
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
        new.facts.needs_restart = needs_restart.into_iter().collect();
        if settings.errors.is_empty() { Ok((new, warnings)) } else { Err(settings.errors) }
    }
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
