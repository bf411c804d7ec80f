use serde_json::{Value, json};

use crate::{Role, ServerStatus, Zxid};

/// The answer of a leader of three, recorded from zk-server 0.5.0.
fn released() -> Value {
    serde_json::from_str(include_str!("../tests/released.json")).expect("JSON")
}

fn read(answer: Value) -> serde_json::Result<ServerStatus> {
    serde_json::from_value(answer)
}

#[test]
fn an_answer_of_the_last_release_is_read_and_each_field_is_written_alike() {
    let server_status = read(released()).expect("a server status");
    assert_eq!((server_status.role, &server_status.synced_voters[..]), (Role::Leader, &[1, 2, 3][..]));
    let written = json!(server_status);
    for (field, value) in released().as_object().expect("fields") {
        // Every command of the admin port adds the first two. No operator reads the third, which repeats names of `set_aside`.
        if !["command", "error", "kept_histories"].contains(&field.as_str()) {
            assert_eq!(written.get(field), Some(value), "{field}");
        }
    }
}

/// Fault: an answer without `fenced` or `digest_mismatches` counted as that of a healthy member.
#[test]
fn a_missing_field_is_an_error_or_none() {
    for field in released().as_object().expect("fields").keys() {
        let mut answer = released();
        answer.as_object_mut().expect("fields").remove(field);
        match read(answer) {
            Ok(server_status) => assert_eq!(json!(server_status)[field], Value::Null, "{field}"),
            Err(error) => assert_eq!(error.to_string(), format!("missing field `{field}`")),
        }
    }
}

#[test]
fn words_of_a_newer_server_and_the_zxid_without_history_are_read() {
    let mut answer = released();
    answer["role"] = json!("witness");
    answer["new_field"] = json!([1]);
    answer["zxid_logged"] = json!("0xffffffffffffffff");
    let server_status = read(answer).expect("a server status");
    assert_eq!((server_status.role, server_status.zxid_logged), (Role::Unknown, Zxid(-1)));
}
