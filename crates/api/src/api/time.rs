//! Reads times in RFC 3339, such as `2030-01-31T12:00:00Z`.

use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// Returns milliseconds since 1970. `None` if the text is not a time since then.
pub fn unix_millis(text: &str) -> Option<u64> {
    let moment = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    u64::try_from(moment.unix_timestamp_nanos().div_euclid(1_000_000)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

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
