//! Ages and names of members, as users read them.

use k8s_openapi::jiff::Timestamp;
use zk_crd::ZkEnsembleStatus;

/// The time from `since` to `now`, in its largest unit.
#[must_use]
pub fn age(since: Timestamp, now: Timestamp) -> String {
    match now.duration_since(since).as_secs().max(0) {
        seconds @ ..60 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", seconds / 60),
        seconds @ ..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} d", seconds / 86_400),
    }
}

/// The first `max` characters of `text`, and `mark` if it has more.
#[must_use]
pub fn shortened(text: &str, max: usize, mark: &str) -> String {
    text.char_indices().nth(max).map_or_else(|| text.to_owned(), |(at, _)| format!("{}{mark}", &text[..at]))
}

/// Puts the names of pods in place of `member 2`, and of the ids in `members [1, 2]` and `voters [1, 2]`. Messages of conditions
/// have ids, as the logs of the servers do. It does the same for the id at the end of a command of the plugin.
#[must_use]
pub fn with_pod_names(text: &str, status: &ZkEnsembleStatus) -> String {
    let name = |id: &str| Some(status.members.iter().find(|row| row.id.to_string() == id)?.name.as_str());
    let command = |part: &str| {
        let (head, id) = part.rsplit_once(' ').filter(|_| part.starts_with("kubectl zk "))?;
        Some(format!("{head} {}", name(id)?))
    };
    let parts: Vec<String> =
        text.split('`').map(|part| command(part).unwrap_or_else(|| part.to_owned())).collect();
    let text = parts.join("`");
    let (mut named, mut rest) = (String::new(), text.as_str());
    let next = |rest: &str| {
        ["member ", "members [", "voters ["]
            .into_iter()
            .filter_map(|word| Some((rest.find(word)?, word)))
            .min()
    };
    while let Some((at, word)) = next(rest) {
        let after = &rest[at + word.len()..];
        let found = match word.strip_suffix('[') {
            Some(noun) => after.split_once(']').and_then(|(ids, tail)| {
                let names: Vec<&str> = ids.split(", ").map(name).collect::<Option<_>>()?;
                Some((format!("{noun}{}", names.join(", ")), tail))
            }),
            None => {
                let tail = after.trim_start_matches(|letter: char| letter.is_ascii_digit());
                name(&after[..after.len() - tail.len()]).map(|name| (name.to_owned(), tail))
            }
        };
        let (words, tail) = found.unwrap_or_else(|| (word.to_owned(), after));
        named += &rest[..at];
        named += &words;
        rest = tail;
    }
    named + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ids_of_members_become_names() {
        let status = zk_crd::strict::sample("{ members: [{ id: 1, name: zoo-0 }, { id: 2, name: zoo-1 }] }")
            .expect("a status");
        for (text, expected) in [
            ("member 2 waits for member 1", "zoo-1 waits for zoo-0"),
            ("run `kubectl zk move zoo 2`, not `sleep 2`", "run `kubectl zk move zoo zoo-1`, not `sleep 2`"),
            ("members [1, 2] and voters [2]", "members zoo-0, zoo-1 and voters zoo-1"),
            (
                "no member leads; member 21, members [1, 9], voters [ä",
                "no member leads; member 21, members [1, 9], voters [ä",
            ),
        ] {
            assert_eq!(with_pod_names(text, &status), expected);
        }
    }
}
