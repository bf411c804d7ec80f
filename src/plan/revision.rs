//! The name of a *template*, which is all that a member starts with. A rollout restarts the members whose revision is not the
//! wanted one.
//!
//! A revision is ten hexadecimal digits, which `template_hash` computes. A suffix from `transition` may follow, as in
//! `0123456789-tls2`.

/// Identifies one template: the image, the shared settings, the resource requests and limits, the additions to pods,
/// the restart annotations, and what the operator renders for all ensembles.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Revision(String);

impl Revision {
    /// Reads a revision back from the `text` in a status, a label or an annotation.
    #[must_use]
    pub fn recorded(text: &str) -> Self {
        Self(text.to_owned())
    }

    /// The hash alone, for tables. It differs between the stages too.
    #[must_use]
    pub fn hash_text(&self) -> &str {
        self.0.split('-').next().unwrap_or_default()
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
