//! The answer to a question, as it waits for its caller.

use std::sync::Arc;

use serde::{Serialize, Serializer};
use serde_json::value::{RawValue, to_raw_value};

/// The text of a JSON value. A tree of values would take ten to twenty times the memory, and each clone as much again.
#[derive(Clone, Debug)]
pub struct Answer(Arc<RawValue>);

impl Answer {
    /// # Panics
    /// If the type of `value` has no form in JSON, as a map with structs as keys.
    #[must_use]
    pub fn of(value: &impl Serialize) -> Self {
        Self(to_raw_value(value).expect("each answer has a form in JSON").into())
    }
}

impl PartialEq for Answer {
    fn eq(&self, other: &Self) -> bool {
        self.0.get() == other.0.get()
    }
}

impl Serialize for Answer {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}
