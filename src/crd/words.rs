//! The words in a status on which programs decide.

use std::fmt::{self, Display, Formatter};

use serde::de::DeserializeOwned;
use serde::de::value::{Error, StrDeserializer};
use serde::{Deserialize, Serialize};

use super::annotations;

/// A word of the vocabulary `T`, or any other text. Another version of the operator may have written the status.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(from = "String", into = "String", bound = "T: Clone + Display + DeserializeOwned")]
pub enum Word<T> {
    Known(T),
    Other(String),
}

impl<T> Word<T> {
    /// Whether there is no word.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        matches!(self, Self::Other(text) if text.is_empty())
    }
}

impl<T> Default for Word<T> {
    fn default() -> Self {
        Self::Other(String::new())
    }
}

impl<T: PartialEq> PartialEq<T> for Word<T> {
    fn eq(&self, other: &T) -> bool {
        matches!(self, Self::Known(word) if word == other)
    }
}

impl<T: Display + DeserializeOwned> From<String> for Word<T> {
    fn from(text: String) -> Self {
        let word = T::deserialize(StrDeserializer::<Error>::new(&text)).ok();
        word.filter(|word| word.to_string() == text).map_or(Self::Other(text), Self::Known)
    }
}

impl<T: Display> From<Word<T>> for String {
    fn from(word: Word<T>) -> Self {
        word.to_string()
    }
}

impl<T: Display> Display for Word<T> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Known(word) => word.fmt(f),
            Self::Other(text) => f.write_str(text),
        }
    }
}

/// Where the rollout stands.
#[derive(Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The ensemble has no data yet.
    Bootstrapping,
    /// Every member runs the template.
    Complete,
    /// A step was just decided.
    Progressing,
    /// The next step waits for its gate.
    Waiting,
    /// `spec.rollout.paused` or the pause annotation is set.
    Paused,
    /// A member fails at the target revision, so no other member gets it. Or the rollout has made no progress within its
    /// deadline.
    Stalled,
    /// A supervised rollout waits for approval before it restarts the leader.
    AwaitingApproval,
    /// `spec.hibernate` is true.
    Hibernating,
}

impl Phase {
    /// Every phase.
    pub const ALL: [Self; 8] = [
        Self::Bootstrapping,
        Self::Complete,
        Self::Progressing,
        Self::Waiting,
        Self::Paused,
        Self::Stalled,
        Self::AwaitingApproval,
        Self::Hibernating,
    ];
}

impl Display for Phase {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        // The variant's name is the phase's name.
        write!(f, "{self:?}")
    }
}

/// The states of a member on which programs decide. Every other state is a text for people.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberState {
    /// It has joined some time ago, and nothing is wrong with it.
    #[serde(rename = "in sync")]
    InSync,
    /// Its data differs from the majority's.
    #[serde(rename = "divergent")]
    Divergent,
    /// It takes no clients until other members confirm its data.
    #[serde(rename = "in doubt")]
    InDoubt,
}

impl Display for MemberState {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A request that users make by annotation.
#[derive(Serialize, Deserialize, Clone, Copy, Debug, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum RequestKind {
    Fence,
    Resync,
    Replace,
    Recover,
    Move,
    Lead,
    Backup,
    Drill,
}

impl RequestKind {
    /// The annotation that carries such a request.
    #[must_use]
    pub const fn annotation(self) -> &'static str {
        match self {
            Self::Fence => annotations::FENCE,
            Self::Resync => annotations::RESYNC,
            Self::Replace => annotations::REPLACE,
            Self::Recover => annotations::RECOVER,
            Self::Move => annotations::MOVE,
            Self::Lead => annotations::LEAD,
            Self::Backup => annotations::BACKUP,
            Self::Drill => annotations::DRILL,
        }
    }
}

impl Word<RequestKind> {
    /// Whether the annotation `key` carries requests of this kind.
    #[must_use]
    pub fn is_in(&self, key: &str) -> bool {
        matches!(self, Self::Known(kind) if kind.annotation() == key)
    }
}

impl Display for RequestKind {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use zk_member_api::Role;

    use super::*;

    #[test]
    fn a_word_of_another_version_is_written_as_it_was_read() {
        for text in ["leader", "witness", ""] {
            let role: Word<Role> = serde_json::from_value(json!(text)).expect("any text");
            assert_eq!((role == Role::Leader, json!(role)), (text == "leader", json!(text)));
        }
        assert_eq!(Word::<MemberState>::from("in sync".to_owned()), MemberState::InSync);
        assert_eq!(json!(Word::Known(RequestKind::Recover)), "recover");
    }
}
