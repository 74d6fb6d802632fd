//! Formats timestamps for request signatures, and parses Go-style durations such as `1h30m`.
//!
//! This module does no I/O.

use std::time::{Duration, SystemTime};

use time::UtcDateTime;
use time::macros::format_description;

/// A time in UTC, such as `2026-12-18T17:30:00Z` (RFC 3339). The first ten characters are the date.
#[doc(hidden)]
pub fn rfc3339(time: SystemTime) -> String {
    let format = format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]Z");
    // Formatting fails only if the format names a part that the value lacks.
    UtcDateTime::from(time).format(format).unwrap_or_default()
}

/// Each unit of a duration with its length in nanoseconds.
const UNITS: &[(&str, u128)] = &[
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("μs", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
];

/// Maximum number of digits on each side of the decimal point. Enough for any duration, and few
/// enough that the arithmetic cannot overflow.
const DIGITS_MAX: usize = 20;

/// Parses a duration in the format of Go's `time.ParseDuration`, such as `5s` or `1h30m`. A unit is
/// required, except for a plain `0`. Negative durations are errors.
///
/// # Errors
/// A message that says what is wrong, and how to write a duration.
pub fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    let text = text.strip_prefix('+').unwrap_or(text);
    if text == "0" {
        return Ok(Duration::ZERO);
    }
    if text.is_empty() {
        return Err("is empty; write a number and a unit, such as 30s or 1h30m");
    }
    if text.starts_with('-') {
        return Err("must not be negative");
    }
    let mut rest = text;
    let mut nanos = 0_u128;
    while !rest.is_empty() {
        let (part, after) = parse_part(rest)?;
        nanos = nanos.saturating_add(part);
        rest = after;
    }
    let nanos = u64::try_from(nanos).map_err(|_too_long| "is longer than 584 years")?;
    Ok(Duration::from_nanos(nanos))
}

/// Parses one number with its unit. Returns the nanoseconds and the rest of the text.
fn parse_part(text: &str) -> Result<(u128, &str), &'static str> {
    const SYNTAX: &str = "write numbers with units (ns, us, ms, s, m, h), such as 30s or 1h30m";
    let number_len = text.find(|c: char| !c.is_ascii_digit() && c != '.');
    let (number, rest) = text.split_at(number_len.unwrap_or(text.len()));
    let unit_len = rest.find(|c: char| c.is_ascii_digit() || c == '.');
    let (unit, rest) = rest.split_at(unit_len.unwrap_or(rest.len()));
    if unit.is_empty() {
        return Err("has no unit; write one, such as 30s or 1h30m");
    }
    let scale = UNITS.iter().find(|(name, _)| *name == unit);
    let (_, scale) = scale.ok_or(SYNTAX)?;
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let is_empty = whole.is_empty() && fraction.is_empty();
    if is_empty || fraction.contains('.') || whole.len().max(fraction.len()) > DIGITS_MAX {
        return Err(SYNTAX);
    }
    let whole: u128 = format!("0{whole}").parse().map_err(|_no_number| SYNTAX)?;
    let part: u128 = format!("0{fraction}")
        .parse()
        .map_err(|_no_number| SYNTAX)?;
    let places = fraction.chars().fold(1_u128, |places, _| places * 10);
    Ok((whole * scale + part * scale / places, rest))
}

/// Parses the value of a timeout key. The error message is printed after the key's name.
#[doc(hidden)]
pub fn duration(text: &str) -> Result<Duration, String> {
    let parsed = parse_duration(text).ok().filter(|time| !time.is_zero());
    parsed.ok_or_else(|| format!("must be a positive duration such as `5s`, not `{text}`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rfc3339_matches_known_dates() {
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
    fn durations_parse_in_go_format() {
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
