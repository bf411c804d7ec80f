//! The container image of zk-server for resources that name none. The operator's flag `--server-image` sets it.
//!
//! A status records this image as part of the operator's release, so that a later operator knows what the members run.

use std::str::FromStr;

use zk_crd::ZkEnsembleSpec;

/// The repository if the operator has no `--server-image`. A status that records only a tag means this one, so it cannot change.
const REPOSITORY: &str = "ghcr.io/zkensemble/zk-server";

const MAX_TAG_LENGTH: usize = 128;

/// The repository for resources without `spec.image`, and the tag for those without `spec.version`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerImage {
    repository: String,
    tag: String,
}

impl Default for ServerImage {
    fn default() -> Self {
        Self::recorded(env!("CARGO_PKG_VERSION"))
    }
}

impl ServerImage {
    /// The image of the members of an ensemble with this `spec`.
    #[must_use]
    pub fn of(&self, spec: &ZkEnsembleSpec) -> String {
        if let Some(image) = &spec.image {
            return image.clone();
        }
        let tag = spec.version.as_ref().unwrap_or(&self.tag);
        format!("{}:{tag}", self.repository)
    }

    /// Reads the text of [`Self::record`].
    pub(super) fn recorded(text: &str) -> Self {
        let (repository, tag) = text.rsplit_once(':').unwrap_or((REPOSITORY, text));
        Self { repository: repository.to_owned(), tag: tag.to_owned() }
    }

    /// The text for a status. It leaves out the default repository, as the stored statuses do.
    pub(super) fn record(&self) -> String {
        if self.repository == REPOSITORY { self.tag.clone() } else { self.to_string() }
    }
}

impl std::fmt::Display for ServerImage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.repository, self.tag)
    }
}

impl FromStr for ServerImage {
    type Err = &'static str;

    /// Reads `REPOSITORY[:TAG]`. Without a tag, the image has the version of this operator.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.contains('@') {
            return Err(
                "it cannot have a digest, because spec.version replaces the tag: put the digest into spec.image",
            );
        }

        let (repository, tag) = match text.rsplit_once(':') {
            // A colon before a slash begins the port of the registry, not a tag.
            Some((repository, tag)) if !tag.contains('/') => (repository, tag),
            _ => (text, env!("CARGO_PKG_VERSION")),
        };
        if !is_repository(repository) {
            return Err(
                "the repository must be a name such as registry.example.com:5000/zkensemble/zk-server",
            );
        }
        if !is_word(tag, "._-") || tag.starts_with(['.', '-']) || tag.len() > MAX_TAG_LENGTH {
            return Err("the tag must be a word of at most 128 letters, digits and the signs . _ -");
        }
        Ok(Self { repository: repository.to_owned(), tag: tag.to_owned() })
    }
}

/// Whether `text` has the form `[REGISTRY/]PATH`. Only the registry may have a port or an IPv6 address.
fn is_repository(text: &str) -> bool {
    let path = match text.split_once('/') {
        Some((registry, _)) if !is_word(registry, "._-:[]") => return false,
        Some((_, path)) => path,
        None => text,
    };
    path.split('/').all(|part| is_word(part, "._-"))
}

/// Whether `text` is not empty, and has only letters, digits and `signs`.
fn is_word(text: &str, signs: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || signs.contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_of_a_registry_is_not_a_tag() {
        let own = env!("CARGO_PKG_VERSION");
        for (text, repository, tag) in [
            ("zk-server", "zk-server", own),
            ("my-host:5000/a/zk-server", "my-host:5000/a/zk-server", own),
            ("my-host:5000/zk-server:1.0-rc.1", "my-host:5000/zk-server", "1.0-rc.1"),
            ("[fd00::1]:5000/zk:1", "[fd00::1]:5000/zk", "1"),
        ] {
            let image: ServerImage = text.parse().expect(text);
            assert_eq!((image.repository.as_str(), image.tag.as_str()), (repository, tag));
        }
        assert_eq!(REPOSITORY.parse(), Ok(ServerImage::default()));
    }

    #[test]
    fn a_text_that_names_no_image_is_refused() {
        for text in [
            "",
            ":1",
            "zk:",
            "zk:-1",
            "zk:1:2",
            "host//zk",
            "host/zk/",
            "https://host/zk",
            "a b",
            "zk@sha256:00",
        ] {
            assert!(text.parse::<ServerImage>().is_err(), "{text}");
        }
    }
}
