//! Reads and writes times in RFC 3339, such as `2030-01-31T12:00:00Z`.

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// Returns milliseconds since 1970. `None` if the text is not a time since then.
pub fn unix_millis(text: &str) -> Option<u64> {
    let moment = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    u64::try_from(moment.unix_timestamp_nanos().div_euclid(1_000_000)).ok()
}

/// Writes seconds since 1970. A time beyond the calendar gives 1970.
pub fn date(seconds: u64) -> String {
    let date = i64::try_from(seconds).ok().and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok());
    let date = date.unwrap_or(OffsetDateTime::UNIX_EPOCH);
    let (year, month, day) = date.to_calendar_date();
    let (hour, minute, second) = date.to_hms();
    format!("{year:04}-{:02}-{day:02}T{hour:02}:{minute:02}:{second:02}Z", u8::from(month))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_those_of_the_calendar() {
        assert_eq!(date(0), "1970-01-01T00:00:00Z");
        assert_eq!(date(951_827_696), "2000-02-29T12:34:56Z");
        assert_eq!(date(u64::MAX), date(0));
    }

    #[test]
    fn moments_are_read_in_every_zone() {
        for (text, millis) in [
            ("1970-01-01T00:00:00Z", Some(0)),
            ("2000-02-29T12:34:56.789Z", Some(951_827_696_789)),
            ("2000-02-29T13:34:56.7+01:00", Some(951_827_696_700)),
            ("2000-02-29T11:04:56-01:30", Some(951_827_696_000)),
            ("2001-02-29T00:00:00Z", None),
            ("1969-12-31T23:59:59Z", None),
            ("2000-02-29", None),
            ("2000-02-29T12:34:56", None),
            ("soon", None),
            ("2030-268-01T00:00:00Z", None),
            ("2030-01-257T256:00:00Z", None),
            ("2030-01-01T00:00:00+99:99", None),
            ("2030-01-01T00:00:00.123xZ", None),
            ("9999-12-31T23:59:59-01:00", Some(253_402_304_399_000)),
            ("2000-02-29T+1:34:56Z", None),
        ] {
            assert_eq!(unix_millis(text), millis, "{text}");
        }
    }
}
