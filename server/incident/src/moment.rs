//! The value of `--at`.

use std::str::FromStr;

use jiff::tz::TimeZone;
use jiff::{Span, Timestamp, Zoned, civil};
use zk_member_api::Zxid;
use zk_member_api::insight::At;

const FORMS: &str = "expected a zxid such as 0x500001a2f, an age such as 10m, or a time such as 14:00 or \"2027-01-31 14:00:30\"";

/// A point of the past, as a user names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Moment {
    At(At),
    /// Milliseconds before now.
    Ago(i64),
}

impl Moment {
    /// `now_ms` is by the clock of the leader, because transactions have its times.
    pub(crate) const fn at(self, now_ms: i64) -> At {
        match self {
            Self::At(at) => at,
            Self::Ago(ms) => At::Time(now_ms.saturating_sub(ms)),
        }
    }

    fn read(text: &str, now: &Zoned) -> Result<Self, String> {
        let time = |time: Timestamp| Self::At(At::Time(time.as_millisecond()));
        let local = |day_and_time: civil::DateTime| {
            let found = now.time_zone().to_ambiguous_timestamp(day_and_time).unambiguous();
            found.map_err(|_| {
                "summer time begins or ends then: add the offset, as in 2027-10-31T02:30:00+02:00".to_owned()
            })
        };
        if text.starts_with("0x") || text.starts_with("0X") {
            return text[2..]
                .parse()
                .ok()
                .filter(|zxid: &Zxid| zxid.0 >= 0)
                .map(|zxid| Self::At(At::Zxid(zxid)))
                .ok_or(FORMS.to_owned());
        }
        // Digits alone could be a time, a zxid or seconds.
        if text.bytes().all(|byte| byte.is_ascii_digit()) {
            return Err(FORMS.to_owned());
        }
        if let Ok(found) = text.parse().or_else(|_| text.replace(" UTC", "Z").parse()) {
            return Ok(time(found));
        }
        if let Some(clock) = text.strip_suffix(" UTC").filter(|clock| !clock.ends_with(" UTC")) {
            return Self::read(clock, &now.with_time_zone(TimeZone::UTC));
        }
        if let Ok(day_and_time) = text.parse() {
            return local(day_and_time).map(time);
        }
        if text.contains(':') {
            let padded = if text.find(':') == Some(1) { format!("0{text}") } else { text.to_owned() };
            let is_plain = padded.bytes().all(|byte| byte.is_ascii_digit() || b":.,".contains(&byte));
            let clock: civil::Time = padded.parse().ok().filter(|_| is_plain).ok_or(FORMS)?;
            let day = if clock <= now.time() { Ok(now.date()) } else { now.date().yesterday() };
            return local(day.map_err(|error| error.to_string())?.to_datetime(clock)).map(time);
        }
        let earlier = text.parse::<Span>().and_then(|age| now.checked_sub(age.abs())).map_err(|_| FORMS)?;
        Ok(Self::Ago(now.timestamp().as_millisecond() - earlier.timestamp().as_millisecond()))
    }
}

impl FromStr for Moment {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::read(text.trim(), &Zoned::now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_people_type_them() {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").expect("a zone");
        let now = "2027-01-31T13:30:00Z".parse::<Timestamp>().expect("a time").to_zoned(zone);
        let time = |text: &str| {
            Ok(Moment::At(At::Time(text.parse::<Timestamp>().expect("a time").as_millisecond())))
        };
        for (text, expected) in [
            ("14:00", time("2027-01-31T13:00:00Z")),
            ("9:05:01.5", time("2027-01-31T08:05:01.5Z")),
            ("13:10 UTC", time("2027-01-31T13:10:00Z")),
            ("23:50", time("2027-01-30T22:50:00Z")),
            ("2027-01-02 14:00:30.123", time("2027-01-02T13:00:30.123Z")),
            ("2027-01-02 14:00:30,123", time("2027-01-02T13:00:30.123Z")),
            ("2027-01-02 14:00 UTC", time("2027-01-02T14:00:00Z")),
            ("2027-01-02T14:00:30-05:00", time("2027-01-02T19:00:30Z")),
            ("10m", Ok(Moment::Ago(600_000))),
            ("-1h30m", Ok(Moment::Ago(5_400_000))),
            ("2 days ago", Ok(Moment::Ago(172_800_000))),
            ("0x500001A2f", Ok(Moment::At(At::Zxid(Zxid(0x5_0000_1a2f))))),
        ] {
            assert_eq!(Moment::read(text, &now), expected, "{text}");
        }
        for wrong in [
            "",
            "1400",
            "20270102",
            "25:00",
            "14:00+05:00",
            "2:00pm",
            "0x",
            "yesterday",
            "2026-10-25 02:30",
            "99999y",
        ] {
            assert!(Moment::read(wrong, &now).is_err(), "{wrong}");
        }
    }
}
