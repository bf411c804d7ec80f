//! Hides the secret settings wherever a configuration is shown.

use std::collections::BTreeMap;

use super::properties;

/// Shown in place of a secret.
const HIDDEN: &str = "********";

/// True if the value of `key`, as parsed, must never be shown.
fn is_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    key.contains("password") || key.contains("passwd") || key.contains("digest") && key.contains("super")
}

/// The value of `key`, or [`HIDDEN`] if it is secret.
pub(super) fn shown<'a>(key: &str, value: &'a str) -> &'a str {
    if is_secret(key) { HIDDEN } else { value }
}

/// `text` without the value of each `KEY=VALUE` or `KEY:VALUE` that is secret. A typing mistake can make one a part of another setting.
pub(super) fn masked(text: &str) -> String {
    let mask = |word: &str| {
        let has_secret = |at: &usize| {
            let key = word[..*at].rsplit(['/', '=', ':']).next().unwrap_or_default();
            is_secret(key) && at + 1 < word.len()
        };
        let cut = word.match_indices(['=', ':']).map(|(at, _)| at).find(has_secret);
        cut.map_or_else(|| word.to_owned(), |at| format!("{}{HIDDEN}", &word[..=at]))
    };
    text.split(' ').map(mask).collect::<Vec<_>>().join(" ")
}

/// Properties for display.
pub fn without_secrets(properties: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    properties.iter().map(|(key, value)| (masked(key), masked(shown(key, value)))).collect()
}

/// The text of a configuration file with its secrets hidden, in whatever syntax they are written. It has no comments,
/// because people keep old passwords there. Upstream shows all.
pub fn text_without_secrets(text: &str) -> String {
    let secret: BTreeMap<usize, String> = properties::parse("", text)
        .into_iter()
        .filter(|property| is_secret(&property.key))
        .map(|property| (property.origin.line, property.key))
        .collect();
    let mut out = String::with_capacity(text.len());
    let mut lines = text.lines().enumerate();
    while let Some((index, line)) = lines.next() {
        if line.trim_start().starts_with(['#', '!']) {
            continue;
        }
        let (mut whole, mut last) = (format!("{line}\n"), line);
        while properties::is_continued(last)
            && let Some((_, next)) = lines.next()
        {
            whole.extend([next, "\n"]);
            last = next;
        }
        out.push_str(&secret.get(&(index + 1)).map_or(whole, |key| format!("{key}={HIDDEN}\n")));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_hidden_however_it_is_written() {
        let text = "# a comment\ntickTime=2000\nssl.keyStore.password = hunter2\nssl.trustStore.password hunter2\n\
                    ssl.quorum.keyStore.pass\\u0077ord=hunter2\nssl.quorum.trustStore.password=hun\\\n  ter2\n\
                    DigestAuthenticationProvider.superDigest:super:hunter2=\nclientPort=2181";
        let shown = text_without_secrets(text);
        assert_eq!(
            shown,
            "tickTime=2000\nssl.keyStore.password=********\nssl.trustStore.password=********\n\
             ssl.quorum.keyStore.password=********\nssl.quorum.trustStore.password=********\n\
             DigestAuthenticationProvider.superDigest=********\nclientPort=2181\n"
        );
    }

    #[test]
    fn comments_are_left_out_but_not_the_second_line_of_a_value() {
        let text = "#ssl.keyStore.password=old\n  ! it was hunter2 \\\ndataDir=/data/\\\n#1\n";
        assert_eq!(text_without_secrets(text), "dataDir=/data/\\\n#1\n");
    }
}
