//! The ServiceAccount of the members' pods. Members never connect to the API server, so the account has no token.

use serde_json::{Value, json};

pub(super) fn body() -> Value {
    json!({ "automountServiceAccountToken": false })
}
