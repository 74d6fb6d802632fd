//! Properties that hold for any bytes that are parsed as a config string. Both the fuzz target and
//! the ordinary tests include this file, so that the tests run the corpus too.

use std::fmt::Write as _;

use quorate_discovery::{KEYS_MAX, TEXT_BYTES_MAX, is_secret, read_pairs, redact};
use quorate_providers::{Query, QueryError, picture};

/// The longest text that is also tested with every character escaped, which makes it ten times as
/// long. A string may have 16 KiB.
const ESCAPED_BYTES_MAX: usize = 1_000;

/// Panics if one of the properties does not hold.
pub(crate) fn holds(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let shown = redact(&text);
    let query = Query::parse(&text);
    is_one_line(&query);
    match read_pairs(&text) {
        Ok(pairs) => {
            assert!(pairs.len() <= KEYS_MAX && text.len() <= TEXT_BYTES_MAX);
            if text.len() <= ESCAPED_BYTES_MAX {
                assert_eq!(read_pairs(&escaped(&pairs)), Ok(pairs), "{text:?}");
            }
            // Only for a valid query can the masked text be read back: in others, even the names
            // of keys may be hidden.
            if let Ok(query) = query {
                assert!(read_pairs(&shown).is_ok(), "{shown:?}");
                assert!(!is_secret(query.provider(), "provider"));
                assert!(Query::parse(&query.to_string()).is_ok(), "{query}");
            }
        }
        Err(error) => {
            assert!(text.is_char_boundary(error.at()), "{error}");
            let is_plain = !error.to_string().contains(char::is_control);
            assert!(is_plain && error.to_string().len() < 1_000, "{error}");
            let error = QueryError::Grammar(error);
            let picture = picture(&text, &error).expect("a mistake has a place");
            assert_eq!(query, Err(error));
            let line = picture.line();
            assert!(
                line.chars().count() < 200 && !line.contains(char::is_control),
                "{line}"
            );
            assert!(picture.column() <= 2 * line.chars().count(), "{picture}");
        }
    }
}

/// Checks that an error is a single line of limited length.
fn is_one_line(query: &Result<Query, QueryError>) {
    let line = query.as_ref().err().map_or_default(ToString::to_string);
    assert!(!line.contains(breaks_lines), "{line:?}");
    assert!(line.chars().count() < 2_000, "{line}");
}

/// Whether a character ends a line or changes its direction.
fn breaks_lines(c: char) -> bool {
    c.is_control() || "\u{2028}\u{2029}\u{202e}\u{2066}".contains(c)
}

/// The pairs with every character escaped.
fn escaped(pairs: &[(String, String)]) -> String {
    let quoted = |part: &str| {
        let mut text = String::from("\"");
        for c in part.chars() {
            write!(text, "\\U{:08x}", u32::from(c)).expect("a string takes all");
        }
        text + "\""
    };
    let pair = |(key, value): &(String, String)| format!("{}={}", quoted(key), quoted(value));
    pairs.iter().map(pair).collect::<Vec<_>>().join(" ")
}
