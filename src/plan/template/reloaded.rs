//! The settings of `spec.config` that members reload, and their lines in `zoo.cfg`.

use std::collections::BTreeMap;

use zk_crd::ConfigKey;

/// Each of these keys with its value, which is empty if the key is not set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reloaded(pub BTreeMap<String, String>);

impl Reloaded {
    /// These settings among `all`.
    pub(crate) fn among<'a>(all: impl Iterator<Item = (&'a str, &'a str)>) -> Self {
        let unset = ConfigKey::reloaded().map(|key| (key, ""));
        let set = all.filter(|(key, _)| ConfigKey::reloads(key));
        Self(unset.chain(set).map(|(key, value)| (key.to_owned(), value.trim().to_owned())).collect())
    }

    /// `text`, a `zoo.cfg` that the operator wrote, with these settings. None if it has them already.
    #[must_use]
    pub fn put_into(&self, text: &str) -> Option<String> {
        if Self::among(text.lines().filter_map(|line| line.split_once('='))) == *self {
            return None;
        }
        let stays = |line: &&str| line.split_once('=').is_none_or(|(key, _)| !ConfigKey::reloads(key));
        let others = text.lines().filter(stays).map(|line| format!("{line}\n"));
        let set = self.0.iter().filter(|(_, value)| !value.is_empty());
        Some(others.chain(set.map(|(key, value)| format!("{key}={value}\n"))).collect())
    }
}
