//! The forms of the values in `spec.config`, each as a CEL rule and in words.

/// Pattern of a user and a digest, which is 20 bytes in Base64.
const DIGEST: &str = "^[0-9A-Za-z._-]{1,64}:[0-9A-Za-z+/]{27}=$";

/// Pattern of a list of words, or `*`.
const WORDS: &str = r"^([*]|[ ]*[0-9A-Za-z]+[ ]*(,[ ]*[0-9A-Za-z]+[ ]*)*)$";

/// The form of a configuration value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueKind {
    /// A whole number in this range, both ends included.
    Number { min: u64, max: u64 },
    /// `true` or `false`.
    Bool,
    /// A comma-separated list of words, or `*`.
    Words,
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// A user and the digest of its password, as `zk-cli digest` and upstream's `DigestAuthenticationProvider` print it.
    Digest,
    /// A decimal number from 0 to 1.
    Fraction,
    /// Printable ASCII, which only the server can judge. A backslash would be an escape in `zoo.cfg`.
    Text { example: &'static str },
}

impl ValueKind {
    /// A CEL expression that is true if the string `value` is allowed for this kind.
    pub(super) fn rule(self, value: &str) -> String {
        match self {
            Self::Number { min, max } => {
                format!(
                    "{value}.matches('^[0-9]{{1,{}}}$') && int({value}) >= {min} && int({value}) <= {max}",
                    digits(max)
                )
            }
            Self::Fraction => format!("{value}.matches('^(0([.][0-9]+)?|1([.]0+)?)$')"),
            Self::Text { .. } => format!(r"{value}.matches('^[!-~][ -~]*$') && !{value}.contains('\\')"),
            Self::Bool => format!("{value} in ['true', 'false']"),
            Self::Words => format!("{value}.matches('{WORDS}')"),
            Self::OneOf(words) => format!("{value} in ['{}']", words.join("', '")),
            Self::Digest => format!("{value}.matches('{DIGEST}')"),
        }
    }
}

impl std::fmt::Display for ValueKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Number { min, max } => write!(f, "a whole number from {min} to {max}"),
            Self::Fraction => write!(f, "a number from 0 to 1, such as 0.25"),
            Self::Text { example } => write!(f, "ASCII text without a backslash, such as {example}"),
            Self::Bool => write!(f, "true or false"),
            Self::Words => write!(f, "a comma-separated list of commands, or *"),
            Self::OneOf(words) => write!(f, "{}", words.join(" or ")),
            Self::Digest => write!(f, "a user and a digest, as in super:xQJmxLMiHGwaqBvst5y6rkB6HQs="),
        }
    }
}

/// The most digits of a number up to `max`, with leading zeros. The bound keeps `int()` in the CEL rule from failing.
fn digits(max: u64) -> usize {
    max.to_string().len().max(9)
}
