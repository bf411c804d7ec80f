//! Formats of values in the output of the offline tools: names as in the tools of upstream, and zxids, sessions and
//! digests in hexadecimal, as users search for them.

use std::borrow::Cow;
use std::fmt::Write as _;

use base64::Engine as _;
use serde_json::{Value, json};
use zk_jute::OpCode;
use zk_jute::consts::perms;
use zk_jute::records::Acl;

/// Name of a transaction's type (upstream `Request.op2String`).
pub(super) fn op_name(op: i32) -> Cow<'static, str> {
    let Some(known) = OpCode::from_i32(op).filter(|op| !op.is_keepers()) else {
        return format!("unknown {op}").into();
    };
    Cow::Borrowed(match known {
        OpCode::Create => "create",
        OpCode::Create2 => "create2",
        OpCode::CreateContainer => "createContainer",
        OpCode::CreateTtl => "createTTL",
        OpCode::Delete => "delete",
        OpCode::DeleteContainer => "deleteContainer",
        OpCode::SetData => "setData",
        OpCode::Reconfig => "reconfig",
        OpCode::SetAcl => "setACL",
        OpCode::Check => "check",
        OpCode::Multi => "multi",
        OpCode::CreateSession => "createSession",
        OpCode::CloseSession => "closeSession",
        OpCode::Error => "error",
        // These requests are never logged.
        _ => return format!("unlogged {known:?}").into(),
    })
}

/// A path or an id that fits on one line. Escapes control characters, which no valid path has.
pub(super) fn printable(text: &str) -> Cow<'_, str> {
    if !text.contains(char::is_control) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len());
    for char in text.chars() {
        match char.is_control() {
            true => out.extend(char.escape_default()),
            false => out.push(char),
        }
    }
    Cow::Owned(out)
}

/// An ACL list as the command line client takes it: `scheme:id:cdrwa`, entries separated by commas.
pub(super) fn acl_text(list: &[Acl]) -> String {
    let mut out = String::new();
    for acl in list {
        if !out.is_empty() {
            out.push(',');
        }
        let (scheme, id) = (printable(&acl.id.scheme), printable(&acl.id.id));
        let _ = write!(out, "{scheme}:{id}:{}", perms_text(acl.perms));
    }
    out
}

/// An ACL list as JSON.
pub(super) fn acl_json(list: &[Acl]) -> Value {
    let entry = |acl: &Acl| json!({ "scheme": &*acl.id.scheme, "id": &*acl.id.id, "perms": acl.perms });
    list.iter().map(entry).collect::<Vec<_>>().into()
}

fn perms_text(bits: i32) -> String {
    let letters = [
        (perms::CREATE, 'c'),
        (perms::DELETE, 'd'),
        (perms::READ, 'r'),
        (perms::WRITE, 'w'),
        (perms::ADMIN, 'a'),
    ];
    letters.into_iter().filter(|(bit, _)| bits & bit != 0).map(|(_, letter)| letter).collect()
}

/// Data as JSON: text where it is text, base64 where it is not, null for null.
pub(super) fn bytes_json(bytes: Option<&[u8]>) -> Value {
    match bytes {
        None => Value::Null,
        Some(bytes) => match std::str::from_utf8(bytes) {
            Ok(text) => text.into(),
            Err(_) => json!({ "base64": base64::engine::general_purpose::STANDARD.encode(bytes) }),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_never_breaks_a_line() {
        assert_eq!(printable("/a b/ü"), "/a b/ü");
        assert_eq!(printable("/a\n/b\u{1b}"), "/a\\n/b\\u{1b}");
    }

    #[test]
    fn acls_read_as_the_command_line_client_writes_them() {
        let mut list = vec![Acl::open(), Acl::open()];
        list[1].perms = perms::READ | perms::CREATE;
        assert_eq!(acl_text(&list), "world:anyone:cdrwa,world:anyone:cr");
        assert_eq!(acl_text(&[]), "");
    }
}
