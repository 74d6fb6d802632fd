//! Hides secrets in what a plug-in prints. This module does no I/O.
//!
//! Libraries differ in which characters they escape, so each character of a secret is matched in
//! any of its spellings: in a URL, in a quoted string, or in HTML.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};

use crate::grammar::MASK;

/// A text that is not a declared secret in full is hidden from this length. Chosen so that values
/// such as `1` and `false` do not garble a message.
pub(super) const BYTES_MIN: usize = 6;

/// Finds some secrets in texts.
pub(super) struct Scrubber(Vec<Pattern>);

/// For each character of a text, the ways to write it.
struct Pattern(Vec<Vec<String>>);

impl Scrubber {
    pub(super) fn new<'a>(secrets: impl Iterator<Item = &'a str>) -> Self {
        let forms = secrets.filter(|secret| !secret.is_empty()).flat_map(forms);
        Self(
            forms
                .map(|form| Pattern(form.chars().map(spellings).collect()))
                .collect(),
        )
    }

    /// Replaces each secret in `text` with the mask.
    pub(super) fn scrub(&self, text: &str) -> String {
        let mut shown = String::new();
        let mut hidden_until = 0;
        for (at, character) in text.char_indices() {
            let end = self
                .0
                .iter()
                .filter_map(|pattern| pattern.end(text, at))
                .max();
            match end {
                _ if at < hidden_until => {}
                Some(_) => shown.push_str(MASK),
                None => shown.push(character),
            }
            hidden_until = hidden_until.max(end.unwrap_or_default());
        }
        shown
    }
}

impl Pattern {
    /// Where the longest match that begins at `start` ends.
    fn end(&self, text: &str, start: usize) -> Option<usize> {
        let (first, others) = self.0.split_first()?;
        let mut ends: Vec<usize> = ends_of(first, text, start).collect();
        for spellings in others {
            if ends.is_empty() {
                break;
            }
            ends = ends
                .iter()
                .flat_map(|at| ends_of(spellings, text, *at))
                .collect();
            ends.sort_unstable();
            ends.dedup();
        }
        ends.into_iter().max()
    }
}

/// The ends of those `spellings` that `text` has at `start`.
fn ends_of(spellings: &[String], text: &str, start: usize) -> impl Iterator<Item = usize> {
    spellings.iter().filter_map(move |spelling| {
        let end = start + spelling.len();
        let found = text.get(start..end)?;
        // Hexadecimal digits come in both cases.
        let is_escape = spelling.len() > 1 && found.eq_ignore_ascii_case(spelling);
        (is_escape || found == spelling).then_some(end)
    })
}

/// The secret, its lines, and its part of a Base64 text such as that of `user:password`.
fn forms(secret: &str) -> Vec<String> {
    let mut forms: Vec<String> = secret.lines().map(|line| line.trim().to_owned()).collect();
    for offset in 0..3_usize {
        let shifted = " ".repeat(offset) + secret;
        // The digits at both ends also depend on the secret's neighbours.
        let own = (offset * 4).div_ceil(3)..shifted.len() * 4 / 3;
        for engine in [STANDARD_NO_PAD, URL_SAFE_NO_PAD] {
            forms.extend(engine.encode(&shifted).get(own.clone()).map(str::to_owned));
        }
    }
    forms.retain(|form| form.len() >= BYTES_MIN);
    forms.push(secret.to_owned());
    forms.sort();
    forms.dedup();
    forms
}

fn spellings(character: char) -> Vec<String> {
    let plain = character.to_string();
    if character.is_ascii_alphanumeric() {
        return vec![plain];
    }
    let bytes = |prefix: &str| {
        let escaped = plain.bytes().map(|byte| format!("{prefix}{byte:02x}"));
        escaped.collect::<Vec<_>>().concat()
    };
    let units = plain.encode_utf16().map(|unit| format!("\\u{unit:04x}"));
    let named = match character {
        ' ' => "+",
        '&' => "&amp;",
        '"' => "&quot;",
        '<' => "&lt;",
        '>' => "&gt;",
        _ => &plain,
    };
    vec![
        bytes("%"),
        bytes("%25"),
        bytes("\\x"),
        units.collect::<Vec<_>>().concat(),
        format!("\\{character}"),
        character.escape_default().to_string(),
        format!("&#{};", u32::from(character)),
        format!("&#x{:x};", u32::from(character)),
        named.to_owned(),
        plain,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_is_hidden_in_every_spelling() {
        for (secret, printed, wanted) in [
            ("a/b+c=", "?t=a%2Fb%2Bc%3D&x", "?t=****&x"),
            ("a/b+c=", "a/b%2bc%3d a%252Fb%252Bc%253D", "**** ****"),
            ("a/b+c=", r"a\/b+c\u003d", "****"),
            ("a/b+c=", "a/b+c", "a/b+c"),
            ("é &%25", r"%C3%A9+%26%2525 \u00e9 &amp;%25", "**** ****"),
            ("password", "dXNlcjpwYXNzd29yZA==", "dXNlcjp****A=="),
            ("line one\nline two", "bad: line two", "bad: ****"),
            ("abab", "ababab", "****"),
            ("", "text", "text"),
        ] {
            let scrubber = Scrubber::new(std::iter::once(secret));
            assert_eq!(scrubber.scrub(printed), wanted);
        }
    }
}
