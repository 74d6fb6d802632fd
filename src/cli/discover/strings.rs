//! Finds the `provider=...` strings in the words of a command line.
//!
//! The shell splits an unquoted string such as `provider=aws region=eu-west-1` into several
//! arguments. This module joins them again. Each further `provider=` starts a new string.
//!
//! The shell also strips the quotes from `tag_value="a b"`, so this module puts them back. It does
//! no I/O.

use quorate_discovery::read_pairs;

/// Groups command-line arguments into `provider=...` strings, keeping their order. The result is
/// empty only if `words` is empty.
pub(super) fn of_words(words: &[String]) -> Vec<String> {
    let starts = words.iter().filter(|word| names_provider(word)).count();
    let mut strings: Vec<Vec<&str>> = Vec::new();
    let mut is_begun = false;
    for word in words {
        let begins = starts > 1 && names_provider(word);
        match strings.last_mut() {
            Some(last) if !(begins && is_begun) => last.push(word),
            _ => strings.push(vec![word]),
        }
        is_begun |= begins;
    }
    strings.iter().map(|words| joined(words)).collect()
}

fn joined(words: &[&str]) -> String {
    match words {
        [only] => (*only).to_owned(),
        several => {
            let pieces: Vec<String> = several.iter().map(|word| piece(word)).collect();
            pieces.join(" ")
        }
    }
}

/// Whether a word begins a `provider=...` string.
fn names_provider(word: &str) -> bool {
    match read_pairs(word) {
        Ok(pairs) => pairs.iter().any(|(key, _)| key == "provider"),
        Err(_) => word.split(' ').any(|part| part.starts_with("provider=")),
    }
}

/// Prepares a command-line word for use in a `provider=...` string. Restores any quotes that the
/// shell removed, so `tag_value=a b` becomes `tag_value="a b"`.
fn piece(word: &str) -> String {
    if read_pairs(word).is_ok() {
        return word.to_owned();
    }
    match word.split_once('=') {
        Some((key, value)) if is_bare(key) && is_plain(value) => {
            format!("{key}=\"{}\"", value.replace('\\', "\\\\"))
        }
        _ => word.to_owned(),
    }
}

fn is_bare(key: &str) -> bool {
    !key.is_empty() && !key.contains([' ', '"'])
}

/// Returns whether the value of a `key=value` argument may be wrapped in quotes. A malformed value,
/// such as `=x` or `a"b`, must stay unquoted so that the parser reports the mistake.
fn is_plain(value: &str) -> bool {
    !value.is_empty() && !value.starts_with([' ', '=']) && !value.contains(['"', '\n'])
}

#[cfg(test)]
mod tests {
    use super::*;

    type Words = &'static [&'static str];

    #[test]
    fn arguments_join_into_query_strings() {
        let rows: &[(Words, Words)] = &[
            (&[""], &[""]),
            (&["provider=a x=1"], &["provider=a x=1"]),
            (&["provider=a", "x=1"], &["provider=a x=1"]),
            (&["x=1", "provider=a"], &["x=1 provider=a"]),
            (&["provider", "=", "a"], &["provider = a"]),
            (
                &["provider=a x=1", "provider=b y=2"],
                &["provider=a x=1", "provider=b y=2"],
            ),
            (
                &["x=1", "provider=a", "y=2", "provider=b", "z=3"],
                &["x=1 provider=a y=2", "provider=b z=3"],
            ),
            (
                &["provider=a x", "provider=b"],
                &["provider=a x", "provider=b"],
            ),
            (&["provider=a provider=b"], &["provider=a provider=b"]),
            (&["provider=a", "x=b c"], &["provider=a x=\"b c\""]),
            (&["provider=a", r"x=b= \c"], &[r#"provider=a x="b= \\c""#]),
            (&["provider=a", "x=\"b c\""], &["provider=a x=\"b c\""]),
            (&["provider=a", "x==b"], &["provider=a x==b"]),
            (&["x=b c"], &["x=b c"]),
            (&[], &[]),
        ];
        for (words, wanted) in rows {
            let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
            assert_eq!(of_words(&words), *wanted, "{words:?}");
        }
    }
}
