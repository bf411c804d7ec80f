//! Notices data that a Java server has stored under another spelling of a path.
//!
//! Java reads `zoo.cfg` as Latin-1, and this server reads it as UTF-8. So with `dataDir=/srv/données` in UTF-8, Java has its
//! files in `/srv/donnÃ©es`, and this server would begin with an empty tree beside them.

use std::path::Path;

use super::source::Settings;

/// Refuses the directory in `key` if only Java's spelling of it has data, and warns if both have.
pub(super) fn check_java_spelling(settings: &mut Settings, key: &str) {
    let Some(path) = settings.text(key) else { return };
    if path.is_ascii() {
        return;
    }

    let java_path: String = path.bytes().map(char::from).collect();
    if !has_data(&java_path) {
        return;
    }

    let message = format!(
        "{key}: a Java server reads this file as Latin-1, and has stored data in {java_path:?} instead of {path:?}. \
         To use that data, write {key}={}",
        escaped(&java_path)
    );
    if has_data(&path) {
        settings.warn(settings.place(key), message);
    } else {
        settings.error(settings.place(key), message);
    }
}

fn has_data(directory: &str) -> bool {
    Path::new(directory).join("version-2").read_dir().is_ok_and(|mut files| files.next().is_some())
}

/// Writes `path` with the `\uXXXX` escapes of a properties file. The result is ASCII, so both servers read the same path.
fn escaped(path: &str) -> String {
    path.chars()
        .map(|letter| match letter {
            ' '..='~' if letter != '\\' => letter.to_string(),
            _ => format!("\\u{:04x}", u32::from(letter)),
        })
        .collect()
}
