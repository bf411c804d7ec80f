//! Checks the Secret of `spec.auth` before a member meets it.
//!
//! A new pod gets the present content of a Secret at once, and a running pod only after a minute or so. The reports of running
//! members would therefore come too late to stop a restart, and there are none while all members are down.

use std::collections::BTreeMap;

use zk_text::jaas;

use crate::template::secrets::{LOGIN, USERS_SECTION};

/// Why no member can start with the Secret of `spec.auth`. `file` gives the content of one of its keys. The text quotes no
/// content.
///
/// A member checks more, such as the classes of the modules, and reports what it refuses.
pub fn fault<'a>(file: impl FnOnce(&str) -> Option<&'a [u8]>) -> Option<String> {
    let Some(bytes) = file(LOGIN) else { return Some(format!("it has no key {LOGIN}")) };
    let text = zk_text::file::decode(bytes);

    // Only a member knows its system properties, so each `${NAME}` counts as set.
    let names = text.split("${").skip(1).filter_map(|rest| rest.split_once('}'));
    let properties: BTreeMap<String, String> =
        names.map(|(name, _)| (name.to_owned(), String::new())).collect();

    match jaas::parse(&text, &properties) {
        Ok(sections) if sections.contains_key(USERS_SECTION) => None,
        Ok(_) => Some(format!("{LOGIN} has no section {USERS_SECTION}")),
        Err((line, why)) => Some(format!("line {line} of {LOGIN}: {why}")),
    }
}
