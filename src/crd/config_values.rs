//! The forms of the values in `spec.config`, each as an offline check and as a CEL rule.

/// Pattern of a user and a digest, which is 20 bytes in Base64.
const DIGEST: &str = "^[0-9A-Za-z._-]{1,64}:[0-9A-Za-z+/]{27}=$";

/// Pattern of a list of words, or `*`. [`ValueKind::accepts`] accepts the same values.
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
    /// Whether `value` is allowed for this kind.
    #[must_use]
    pub fn accepts(self, value: &str) -> bool {
        match self {
            Self::Number { min, max } => {
                let plain =
                    (1..=digits(max)).contains(&value.len()) && value.bytes().all(|b| b.is_ascii_digit());
                plain && value.parse::<u64>().is_ok_and(|n| (min..=max).contains(&n))
            }
            Self::Fraction => match value.split_once('.').unwrap_or((value, "0")) {
                (_, "") => false,
                ("0", digits) => digits.bytes().all(|b| b.is_ascii_digit()),
                (whole, digits) => whole == "1" && digits.bytes().all(|b| b == b'0'),
            },
            Self::Text { .. } => {
                value.starts_with(|c| c != ' ')
                    && value.chars().all(|c| (' '..='~').contains(&c) && c != '\\')
            }
            Self::Bool => matches!(value, "true" | "false"),
            Self::Words => value == "*" || value.split(',').all(|word| is_word(word.trim_matches(' '))),
            Self::OneOf(words) => words.contains(&value),
            Self::Digest => value.split_once(':').is_some_and(|(user, digest)| {
                let name = |b: u8| b.is_ascii_alphanumeric() || b"._-".contains(&b);
                let base64 = |b: u8| b.is_ascii_alphanumeric() || b"+/".contains(&b);
                let digest = digest.strip_suffix('=').unwrap_or_default();
                (1..=64).contains(&user.len())
                    && user.bytes().all(name)
                    && digest.len() == 27
                    && digest.bytes().all(base64)
            }),
        }
    }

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

fn is_word(word: &str) -> bool {
    !word.is_empty() && word.bytes().all(|b| b.is_ascii_alphanumeric())
}

/// The most digits of a number up to `max`, with leading zeros. The bound keeps `int()` in the CEL rule from failing.
fn digits(max: u64) -> usize {
    max.to_string().len().max(9)
}
