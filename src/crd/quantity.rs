//! Kubernetes quantities: sizes of volumes (`10Gi`, `1.5T`), and other amounts (`500m`, `64e6`) as far as they need to
//! be compared.

use std::str::FromStr;

/// An amount in bytes, exact to the byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Quantity(u128);

/// The pattern with which the API server checks sizes. [`Quantity::from_str`] accepts the same texts.
pub(crate) const PATTERN: &str = r"^[0-9]{1,15}(\.[0-9]{1,3})?(Ki|Mi|Gi|Ti|Pi|Ei|k|M|G|T|P|E)?$";

const SUFFIXES: [(&str, u128); 13] = [
    ("Ki", 1 << 10),
    ("Mi", 1 << 20),
    ("Gi", 1 << 30),
    ("Ti", 1 << 40),
    ("Pi", 1 << 50),
    ("Ei", 1 << 60),
    ("k", 1_000),
    ("M", 1_000_000),
    ("G", 1_000_000_000),
    ("T", 1_000_000_000_000),
    ("P", 1_000_000_000_000_000),
    ("E", 1_000_000_000_000_000_000),
    ("", 1),
];
/// The largest amount in Kubernetes, in thousandths.
const LARGEST: u128 = i64::MAX as u128 * 1000;

impl Quantity {
    /// The amount in bytes.
    #[must_use]
    pub fn bytes(self) -> u128 {
        self.0
    }
}

/// Pattern of every amount that Kubernetes can read, for CPU and memory.
pub(crate) const AMOUNT: &str =
    r"^[+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?([0-9]+(\.[0-9]*)?|\.[0-9]+))?$";

/// A size in bytes, with the largest suffix that needs no decimals.
#[must_use]
pub fn in_words(bytes: u64) -> String {
    const UNITS: [(u64, &str); 3] = [(1 << 40, "Ti"), (1 << 30, "Gi"), (1 << 20, "Mi")];
    let unit = UNITS.into_iter().find(|(unit, _)| bytes > 0 && bytes.is_multiple_of(*unit));
    unit.map_or_else(|| bytes.to_string(), |(unit, name)| format!("{}{name}", bytes / unit))
}

/// The same text for all forms of an amount: the number of thousandths. `1`, `1000m` and `1.0` are equal. A text that
/// is not an amount stays as it is.
#[must_use]
pub fn canonical(text: &str) -> String {
    thousandths(text).map_or_else(
        || text.to_owned(),
        |(negative, amount)| format!("{}{amount}", if negative { "-" } else { "" }),
    )
}

/// The shortest usual form of an amount, such as `1`, `500m` or `64Mi`. It is the same for all forms of the amount. A
/// text that is not an amount stays as it is.
#[must_use]
pub fn shortest(text: &str) -> String {
    let Some((negative, amount)) = thousandths(text) else { return text.to_owned() };
    let units = SUFFIXES.iter().map(|(suffix, unit)| (*suffix, unit * 1000)).chain([("m", 1)]);
    let whole = units.filter(|(_, unit)| amount.is_multiple_of(*unit));
    let texts = whole.map(|(suffix, unit)| (suffix, (amount / unit).to_string()));
    // Zero is equally short with any suffix.
    let best = texts.min_by_key(|(suffix, digits)| (digits.len(), amount == 0 && !suffix.is_empty()));
    best.map_or_else(
        || text.to_owned(),
        |(suffix, digits)| format!("{}{digits}{suffix}", if negative { "-" } else { "" }),
    )
}

/// Whether the amount is negative, and its size in thousandths. As Kubernetes documents, a more precise amount is
/// rounded up, and a larger one becomes the largest amount.
#[must_use]
pub fn thousandths(text: &str) -> Option<(bool, u128)> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let end = unsigned.find(|c: char| c != '.' && !c.is_ascii_digit()).unwrap_or(unsigned.len());
    let (number, suffix) = unsigned.split_at(end);
    let (whole, decimals) = number.split_once('.').unwrap_or((number, ""));
    let decimals = decimals.trim_end_matches('0');
    let digits: u128 = match format!("{whole}{decimals}") {
        // `.0` is a number, and `.` is not.
        none if none.is_empty() && number.contains('0') => 0,
        digits => digits.parse().ok()?,
    };
    let (unit, power) = match suffix {
        "n" => (1, -9),
        "u" => (1, -6),
        "m" => (1, -3),
        suffix => match SUFFIXES.iter().find(|(known, _)| *known == suffix) {
            Some((_, unit)) => (*unit, 0),
            None => (1, suffix.strip_prefix(['e', 'E'])?.parse::<i32>().ok()?),
        },
    };
    let amount = digits.checked_mul(unit)?;
    let power = i64::from(power) + 3 - i64::try_from(decimals.len()).ok()?;
    let shift = u32::try_from(power.unsigned_abs()).ok().and_then(|power| 10_u128.checked_pow(power));
    let amount = match (shift, power < 0) {
        _ if amount == 0 => 0,
        (Some(shift), false) => amount.checked_mul(shift).unwrap_or(LARGEST),
        (None, false) => LARGEST,
        (Some(shift), true) => amount.div_ceil(shift),
        (None, true) => 1,
    };
    Some((amount != 0 && text.starts_with('-'), amount.min(LARGEST)))
}

impl FromStr for Quantity {
    type Err = &'static str;

    /// Parses digits, up to three decimals and one suffix.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const WRONG: &str = "must be a size such as 10Gi";
        let (number, unit) = SUFFIXES
            .iter()
            .find_map(|(suffix, unit)| Some((text.strip_suffix(suffix)?, *unit)))
            .ok_or(WRONG)?;
        let (whole, decimals) = number.split_once('.').unwrap_or((number, "0"));
        let digits = |part: &str, max: usize| {
            (1..=max).contains(&part.len()) && part.bytes().all(|b| b.is_ascii_digit())
        };
        if !digits(whole, 15) || !digits(decimals, 3) {
            return Err(WRONG);
        }
        // 15 digits times 2^60 is far below 2^127: no overflow.
        let whole: u128 = whole.parse().map_err(|_| WRONG)?;
        let thousandths: u128 = format!("{decimals:0<3}").parse().map_err(|_| WRONG)?;
        Ok(Self(whole * unit + (thousandths * unit).div_ceil(1000)))
    }
}

#[cfg(test)]
mod tests {
    use super::{canonical, in_words, shortest};

    #[test]
    fn sizes_are_written_as_people_do() {
        assert_eq!([in_words(3 << 30), in_words(1536 << 20), in_words(1000)], ["3Gi", "1536Mi", "1000"]);
        assert_eq!([in_words(100_000 << 40), in_words(0)], ["100000Ti", "0"]);
    }

    #[test]
    fn equal_amounts_have_one_text() {
        for equal in [
            "1 1000m 1.0 +1 1. 01 1e0 1000000u 1000000000n",
            "500m 0.5 .5 5e-1 5E-1 0.0005k 500e-3 0.50000 500000u",
            "64M 64e6 64E6 64e+6 0.064G 64000k 64000000 6.4e7 64000000000m",
            "1Gi 1024Mi 1048576Ki 1073741824 1.0Gi 1.000000000000000000000000000000000000000000Gi",
            "1E 1e18 1E18 1E+18 1000P 1.0E 0.001E21",
            "1Ei 1024Pi 1152921504606846976",
            "-1 -1000m -1.0 -01 -.001k",
            "0 -0 +0 0. .0 0Gi 0m 0n 0e99",
            // Kubernetes rounds up to thousandths, and its largest amount is 2^63-1.
            "1m 0.1m 0.9m 1000u 1u 1n 0.0001 1e-99 1e-2147483648",
            "9223372036854775807 8Ei 10E 99999P 9e20 1e39 1e99 1e2147483647 99999999999999999999",
        ] {
            let (first, rest) = equal.split_once(' ').expect("several");
            for text in rest.split(' ') {
                assert_eq!((canonical(text), shortest(text)), (canonical(first), first.to_owned()), "{text}");
            }
        }
        for (one, other) in [("1", "1m"), ("1", "-1"), ("1M", "1Mi"), ("1E", "1Ei"), ("1m", "1001u")] {
            assert_ne!(canonical(one), canonical(other), "{one} {other}");
            assert_ne!(shortest(one), shortest(other), "{one} {other}");
        }
    }

    /// Revisions contain these texts. A member restarts when its revision changes.
    #[test]
    fn the_texts_of_usual_amounts_never_change() {
        assert_eq!(["1", "500m", "1.5Gi"].map(canonical), ["1000", "500", "1610612736000"]);
        for usual in ["0", "1", "10", "100m", "1500m", "64Mi", "100Mi", "1000Mi", "1Gi", "1M", "1G", "-1"] {
            assert_eq!(shortest(usual), usual);
        }
    }

    #[test]
    fn what_is_no_amount_equals_itself_alone() {
        for text in [
            "",
            ".",
            "+",
            "-",
            "e3",
            "1e",
            "1ee3",
            "1e3.5",
            "1 ",
            " 1",
            "1.2.3",
            "1Xi",
            "--1",
            "1ki",
            "1e99999999999",
            "ä",
            "1ä",
        ] {
            assert_eq!((canonical(text), shortest(text)), (text.to_owned(), text.to_owned()));
        }
        let long = "9".repeat(50);
        assert_eq!(canonical(&long), long);
    }
}
