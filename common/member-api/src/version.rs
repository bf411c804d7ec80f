//! Which versions of zk-server keep this contract.

/// The oldest version of zk-server whose answers this crate reads.
pub const OLDEST_SERVER: &str = "0.5.0";

/// Whether `version`, as a server reports it or as the tag of an image, is below [`OLDEST_SERVER`]. False for a text that is no
/// version, such as `latest`.
#[must_use]
pub fn is_too_old(version: &str) -> bool {
    major_and_minor(version).is_some_and(|version| Some(version) < major_and_minor(OLDEST_SERVER))
}

fn major_and_minor(version: &str) -> Option<(u64, u64)> {
    let mut numbers = version.trim_start_matches('v').split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::is_too_old;

    #[test]
    fn versions_are_compared_as_numbers_and_other_tags_pass() {
        for version in ["0.1.0", "0.4.9-rc.1", "v0.4"] {
            assert!(is_too_old(version), "{version}");
        }
        for version in ["0.5.0", "0.5.0-1a2b3c", "0.10.0", "1.0.0", "latest", "0", ""] {
            assert!(!is_too_old(version), "{version}");
        }
    }
}
