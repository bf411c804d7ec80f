//! The `zoo.cfg` keys that a user may set in `spec.config`, with their allowed values.
//!
//! `config_refusals` says why each other key is refused.
//!
//! The CEL rules follow from the table in `zk_settings`.
//! `tests/operator/resource/config.rs` tests each key at its limits and beyond, with these rules and in zk-server's own
//! parser.

use std::sync::LazyLock;

use zk_settings::{Key, KeyKind, Spec};

use super::config_values::ValueKind;

/// One allowed key.
#[derive(Clone, Copy, Debug)]
pub struct ConfigKey {
    /// The key as `zoo.cfg` spells it.
    pub name: &'static str,
    /// The form of its value.
    pub kind: ValueKind,
}

/// The default `minSessionTimeout` in ticks.
const MIN_TICKS: u32 = 2;
/// The default `maxSessionTimeout` in ticks.
const MAX_TICKS: u32 = 20;
/// The default `tickTime` in milliseconds.
const TICK_MS: u32 = 2000;
/// The message for session timeouts that contradict each other.
const TIMEOUTS_MESSAGE: &str = "minSessionTimeout (by default 2 ticks) must not be larger than maxSessionTimeout \
                                (by default 20 ticks)";

/// All keys that `spec.config` accepts, in the order of their names.
pub fn config_keys() -> impl Iterator<Item = ConfigKey> {
    zk_settings::keys().filter_map(|(_, key)| ConfigKey::of(key))
}

impl ConfigKey {
    fn of(key: &Key) -> Option<Self> {
        let kind = match (key.spec?, key.kind) {
            (Spec::Within(min, max), _) => ValueKind::Number { min, max },
            (Spec::Like(example), _) => ValueKind::Text { example },
            (Spec::Words, _) => ValueKind::Words,
            (Spec::Digest, _) => ValueKind::Digest,
            (Spec::Plain, KeyKind::Flag) => ValueKind::Bool,
            (Spec::Plain, KeyKind::OneOf(words)) => ValueKind::OneOf(words),
            (Spec::Plain, KeyKind::Fraction | KeyKind::Decimal) => ValueKind::Fraction,
            (Spec::Plain, KeyKind::Number { .. } | KeyKind::Text) => return None,
        };
        Some(Self { name: key.name, kind })
    }

    /// The key called `name`, if it may be set.
    #[must_use]
    pub fn find(name: &str) -> Option<Self> {
        Self::of(zk_settings::find(name)?.1)
    }

    /// The keys that may be set, and that members reload.
    pub fn reloaded() -> impl Iterator<Item = &'static str> {
        static KEYS: LazyLock<Vec<&str>> =
            LazyLock::new(|| zk_settings::reloaded().filter_map(ConfigKey::of).map(|key| key.name).collect());
        KEYS.iter().copied()
    }

    /// Whether `name` is one of them.
    #[must_use]
    pub fn reloads(name: &str) -> bool {
        Self::reloaded().any(|key| key == name)
    }
}

/// The CEL rules for the values of `spec.config`, each with its message.
pub(super) fn rules() -> Vec<(String, String)> {
    let value = |key: ConfigKey| {
        let value = format!("self['{}']", key.name);
        let rule = format!("!('{}' in self) || ({})", key.name, key.kind.rule(&value));
        (rule, format!("{} must be {}", key.name, key.kind))
    };
    let mut rules: Vec<_> = config_keys().map(value).collect();
    let given = |key: &str, otherwise: &str| format!("('{key}' in self ? int(self['{key}']) : {otherwise})");
    let tick = given("tickTime", &TICK_MS.to_string());
    let min = given("minSessionTimeout", &format!("{MIN_TICKS} * {tick}"));
    let max = given("maxSessionTimeout", &format!("{MAX_TICKS} * {tick}"));
    rules.push((format!("{min} <= {max}"), TIMEOUTS_MESSAGE.to_owned()));
    rules
}
