//! Times for people: UTC, as logs and file names have it.

/// A wall clock time in milliseconds since 1970 as `2026-01-31T12:00:00.000Z`. Beyond the year 9999, it stays a number.
pub fn utc(ms: i64) -> String {
    jiff::Timestamp::from_millisecond(ms).map_or_else(|_| format!("{ms} ms"), |time| format!("{time:.3}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_gregorian_utc_also_around_leap_days_and_before_1970() {
        for (ms, text) in [
            (0, "1970-01-01T00:00:00.000Z"),
            (-1, "1969-12-31T23:59:59.999Z"),
            (951_827_696_789, "2000-02-29T12:34:56.789Z"),
            (951_868_800_000, "2000-03-01T00:00:00.000Z"),
            (1_772_323_199_000, "2026-02-28T23:59:59.000Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
        ] {
            assert_eq!(utc(ms), text, "{ms}");
        }
        assert_eq!(utc(i64::MAX), "9223372036854775807 ms");
        assert_eq!(utc(i64::MIN), "-9223372036854775808 ms");
    }
}
