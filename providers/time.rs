//! Time formats for signatures, and durations as Go writes them.
//!
//! This module does no I/O.

use std::time::{Duration, SystemTime};

/// The names of months in HTTP dates.
const MONTHS: [&str; 12] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
];

/// A time in UTC, such as `2026-12-18T17:30:00Z` (RFC 3339). The first ten characters are the date.
pub(crate) fn rfc3339(time: SystemTime) -> String {
    // Let `httpdate` do the calendar arithmetic, then rearrange the parts of its output, such as
    // `Fri, 18 Dec 2026 17:30:00 GMT`.
    let text = httpdate::fmt_http_date(time);
    let mut words = text.split(' ').skip(1);
    let mut word = || words.next().unwrap_or_default();
    let (day, month, year, clock) = (word(), word(), word(), word());
    let month = MONTHS.iter().take_while(|name| **name != month).count() + 1;
    format!("{year}-{month:02}-{day}T{clock}Z")
}

/// Parses a duration such as `5s` or `1m30s`. The error message is printed after the key's name.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let read = || {
        let mut seconds = 0.0;
        let mut rest = text;
        while !rest.is_empty() {
            let is_digit = |c: char| c.is_ascii_digit() || c == '.';
            let unit_at = rest.find(|c| !is_digit(c))?;
            let (number, after) = rest.split_at_checked(unit_at)?;
            let next_at = after.find(is_digit).unwrap_or(after.len());
            let (unit, after) = after.split_at_checked(next_at)?;
            let scale = match unit {
                "ms" => 0.001,
                "s" => 1.0,
                "m" => 60.0,
                "h" => 3_600.0,
                _ => return None,
            };
            seconds += number.parse::<f64>().ok()? * scale;
            rest = after;
        }
        Duration::try_from_secs_f64(seconds).ok()
    };
    let found = read().filter(|time| !time.is_zero());
    found.ok_or_else(|| format!("is a time above zero such as `5s` or `1m30s`, not `{text}`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_date_is_that_of_the_calendar() {
        let rows = [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_400, "2000-02-29T00:00:00Z"),
            (1_551_113_065, "2019-02-25T16:44:25Z"),
            (1_798_675_199, "2026-12-30T23:59:59Z"),
        ];
        for (seconds, wanted) in rows {
            let time = SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
            assert_eq!(rfc3339(time), wanted);
        }
    }

    #[test]
    fn durations_are_read_as_go_writes_them() {
        let rows = [
            ("5s", 5_000),
            ("1m30s", 90_000),
            ("1.5h", 5_400_000),
            ("20ms", 20),
        ];
        for (text, millis) in rows {
            assert_eq!(duration(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        for text in [
            "",
            "5",
            "0s",
            "s",
            "-1s",
            "5 s",
            "1y",
            "1.2.3s",
            "999999999999999999999h",
        ] {
            assert!(duration(text).is_err(), "{text}");
        }
    }
}
