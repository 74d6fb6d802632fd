//! Reads and writes durations the way Consul's clients write them.
//!
//! The parser itself lives in the providers crate, because that crate parses the durations in
//! `provider=...` strings.

use std::time::Duration;

pub use quorate_discovery::parse_duration as parse_unsigned;

/// A duration in whole milliseconds, capped at `u64::MAX`.
pub fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// Parses a duration from an API request. A negative duration counts as zero. Returns `None` if the
/// text is invalid.
pub fn parse(text: &str) -> Option<Duration> {
    match text.strip_prefix('-') {
        Some(rest) => parse_unsigned(rest).ok().map(|_| Duration::ZERO),
        None => parse_unsigned(text).ok(),
    }
}

/// Reads a duration that is either a string such as `10s` or a number of nanoseconds.
pub fn from_json(value: &serde_json::Value) -> Option<Duration> {
    if let Some(text) = value.as_str() {
        return parse(text);
    }
    let truncated = || value.as_f64()?.trunc().to_string().parse().ok();
    value.as_u64().or_else(truncated).map(Duration::from_nanos)
}

/// Whether a value that [`from_json`] reads as zero is in fact negative.
pub fn is_negative(value: &serde_json::Value) -> bool {
    let magnitude = value.as_str().and_then(|text| text.strip_prefix('-'));
    magnitude.is_some_and(|text| parse(text).is_some_and(|it| !it.is_zero()))
}

/// Formats a duration as Go does, such as `1h1m1s`. A duration under a second looks like `15.25ms`.
pub fn format(time: Duration) -> String {
    let fraction = |whole: u128, digits: usize, unit: &str| {
        let text = format!("{whole:0width$}", width = digits + 1);
        let (number, part) = text
            .split_at_checked(text.len() - digits)
            .unwrap_or((&text, ""));
        match part.trim_end_matches('0') {
            "" => format!("{number}{unit}"),
            part => format!("{number}.{part}{unit}"),
        }
    };
    let nanos = time.as_nanos();
    match nanos {
        0 => "0s".to_owned(),
        1..1_000 => format!("{nanos}ns"),
        1_000..1_000_000 => fraction(nanos, 3, "\u{b5}s"),
        1_000_000..1_000_000_000 => fraction(nanos, 6, "ms"),
        _ => {
            let minutes = time.as_secs() / 60;
            let rest = nanos - u128::from(minutes) * 60_000_000_000;
            let seconds = fraction(rest, 9, "s");
            match (minutes / 60, minutes % 60) {
                (0, 0) => seconds,
                (0, minutes) => format!("{minutes}m{seconds}"),
                (hours, minutes) => format!("{hours}h{minutes}m{seconds}"),
            }
        }
    }
}

/// Formats a duration in the largest unit that divides it exactly, such as `90s` or `2h`. [`parse`]
/// accepts the result.
pub fn format_short(time: Duration) -> String {
    const UNITS: [(&str, u128); 6] = [
        ("h", 3_600_000_000_000),
        ("m", 60_000_000_000),
        ("s", 1_000_000_000),
        ("ms", 1_000_000),
        ("μs", 1_000),
        ("ns", 1),
    ];
    let nanos = time.as_nanos();
    let fits = |(_, scale): &&(&str, u128)| nanos.is_multiple_of(*scale);
    match UNITS.iter().find(fits) {
        Some((unit, scale)) if nanos > 0 => format!("{}{unit}", nanos / scale),
        _ => "0s".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn durations_parse_as_in_go() {
        let rows = [
            ("0", Some(0)),
            ("5s", Some(5_000)),
            ("1m30s", Some(90_000)),
            ("1.5h", Some(5_400_000)),
            ("100ms", Some(100)),
            (".5s", Some(500)),
            ("2000us", Some(2)),
            ("2000\u{b5}s", Some(2)),
            ("5000000ns", Some(5)),
            ("+3s", Some(3_000)),
            ("-3s", Some(0)),
            ("", None),
            ("-", None),
            ("5", None),
            (".s", None),
            ("s", None),
            ("1.2.3s", None),
            ("5d", None),
            ("5 s", None),
            ("1e3s", None),
            ("99999999999h", None),
        ];
        for (text, millis) in rows {
            assert_eq!(parse(text), millis.map(Duration::from_millis), "{text:?}");
        }
        assert!(parse_unsigned("-3s").is_err());
    }

    #[test]
    fn durations_format_as_in_go() {
        let rows = [
            (0, "0s"),
            (7, "7ns"),
            (1_500, "1.5\u{b5}s"),
            (200_000_000, "200ms"),
            (15_250_000, "15.25ms"),
            (1_000_000_000, "1s"),
            (1_050_000_000, "1.05s"),
            (60_000_000_000, "1m0s"),
            (3_661_000_000_000, "1h1m1s"),
            (604_800_000_000_000, "168h0m0s"),
        ];
        for (nanos, text) in rows {
            assert_eq!(format(Duration::from_nanos(nanos)), text);
        }
    }

    proptest! {
        #[test]
        fn durations_round_trip(nanos in 0..1_000_000_000_000_000_u64) {
            let time = Duration::from_nanos(nanos);
            prop_assert_eq!(parse(&format(time)), Some(time));
            prop_assert_eq!(parse_unsigned(&format_short(time)), Ok(time));
        }

        #[test]
        fn arbitrary_text_does_not_panic(text in "[-+.0-9a-z\u{b5} ]{0,40}|.{0,20}") {
            let _parsed = parse(&text);
        }
    }
}
