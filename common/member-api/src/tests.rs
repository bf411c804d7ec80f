use serde_json::{Value, json};

use crate::{MemberData, Role, ServerStatus, Zxid};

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

#[test]
fn the_state_that_a_member_reports_wins_over_its_text_and_its_list() {
    for (state, awaited, expected) in [
        (Some("unverified"), json!([]), MemberData::Unverified),
        (Some("of_a_newer_server"), json!([]), MemberData::Unverified),
        (Some("damaged"), json!([2]), MemberData::Damaged),
        (Some("diverged"), json!([]), MemberData::Diverged),
        // The last release reports no state.
        (None, json!([]), MemberData::Damaged),
        (None, json!([2]), MemberData::Unverified),
    ] {
        let mut answer = released();
        (answer["data_error"], answer["awaited_members"]) = (json!("a text"), awaited);
        if let Some(state) = state {
            answer["data_problem"] = json!({ "state": state, "cause": "a cause", "advice": null });
        }
        assert_eq!(read(answer).expect("a server status").data(), expected, "{state:?}");
    }
}
