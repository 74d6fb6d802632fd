//! Formats timestamps as RFC 3339 in UTC.

use std::time::{Duration, SystemTime};

use time::UtcDateTime;
use time::macros::format_description;

/// How many decimal places a timestamp shows after the seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Precision {
    /// Three digits, as in a text line.
    Millis,
    /// Six digits, as in a JSON line.
    Micros,
}

/// Formats a time as RFC 3339 in UTC, limited to the years 1970 to 9999.
pub(super) fn format_time(time: SystemTime, precision: Precision) -> String {
    let since = time.duration_since(SystemTime::UNIX_EPOCH);
    let since = since.unwrap_or_default().try_into();
    let time = UtcDateTime::UNIX_EPOCH.saturating_add(since.unwrap_or(time::Duration::MAX));
    let format = match precision {
        Precision::Millis => format_description!(
            "[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond digits:3]Z"
        ),
        Precision::Micros => format_description!(
            "[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond digits:6]Z"
        ),
    };
    // This cannot fail: a `UtcDateTime` has every part of these formats.
    time.format(format).unwrap_or_default()
}

/// Formats a Unix time in milliseconds as an RFC 3339 timestamp in UTC, such as
/// `1970-01-01T00:00:01.500Z`.
pub fn rfc3339(since_ms: u64) -> String {
    let time = SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(since_ms));
    format_time(time.unwrap_or(SystemTime::UNIX_EPOCH), Precision::Millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(millis: u64, precision: Precision) -> String {
        let time = SystemTime::UNIX_EPOCH + Duration::from_millis(millis);
        format_time(time, precision)
    }

    /// Expected values from `date -u -d @SECONDS`.
    #[test]
    fn timestamps_match_known_values() {
        let rows = [
            (0, "1970-01-01T00:00:00.000Z"),
            (951_782_399_999, "2000-02-28T23:59:59.999Z"),
            (951_782_400_000, "2000-02-29T00:00:00.000Z"),
            (951_868_800_000, "2000-03-01T00:00:00.000Z"),
            (1_735_787_045_678, "2025-01-02T03:04:05.678Z"),
            (1_735_689_599_000, "2024-12-31T23:59:59.000Z"),
            (4_107_542_400_000, "2100-03-01T00:00:00.000Z"),
            (4_107_456_000_000, "2100-02-28T00:00:00.000Z"),
        ];
        for (millis, expected) in rows {
            assert_eq!(text(millis, Precision::Millis), expected);
        }
        assert_eq!(text(7, Precision::Micros), "1970-01-01T00:00:00.007000Z");
        assert_eq!(rfc3339(1_735_787_045_678), "2025-01-02T03:04:05.678Z");
    }

    /// Compares with a naive calendar that counts day by day.
    #[test]
    fn dates_match_naive_calendar_for_400_years() {
        let is_leap = |year| year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
        let mut expected = (1970, 1, 1);
        for days in 0..146_097 {
            let (year, month, day) = expected;
            let midnight = format!("{year}-{month:02}-{day:02}T00:00:00.000Z");
            assert_eq!(rfc3339(days * 86_400_000), midnight);
            let length = match month {
                2 if is_leap(year) => 29,
                2 => 28,
                4 | 6 | 9 | 11 => 30,
                _ => 31,
            };
            expected = match (month, day) {
                (12, 31) => (year + 1, 1, 1),
                (_, last) if last == length => (year, month + 1, 1),
                _ => (year, month, day + 1),
            };
        }
    }

    #[test]
    fn time_after_9999_is_clamped() {
        assert_eq!(rfc3339(u64::MAX), "9999-12-31T23:59:59.999Z");
    }

    #[test]
    fn clock_before_1970_does_not_panic() {
        let time = SystemTime::UNIX_EPOCH - Duration::from_secs(1);
        let out = format_time(time, Precision::Millis);
        assert_eq!(out, "1970-01-01T00:00:00.000Z");
    }
}
