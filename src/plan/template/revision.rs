//! The revision of a template. Two templates have the same revision exactly if no restart is needed between them.

/// Identifies one template: the image, the shared settings, the resource requests and limits, the additions to pods,
/// the restart annotations, and what the operator renders for all ensembles.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Revision(String);

impl Revision {
    /// The revision that an adapter recorded as `text`.
    #[must_use]
    pub fn recorded(text: &str) -> Self {
        Self(text.to_owned())
    }

    /// The revision as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl std::fmt::Display for Revision {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}
