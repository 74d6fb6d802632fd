//! Renders a config string for an error message, with a caret (`^`) under the error's position.
//!
//! This module does no I/O. Secrets are masked, and the caret stays in the right column. Characters
//! that break the line or change its direction are replaced, and a long string is cut around the
//! caret.

use std::fmt;
use std::ops::Range;

use unicode_width::UnicodeWidthChar as _;

/// The mask for secrets.
pub(crate) const MASK: &str = "****";

/// How many columns of a long config string to show before and after a syntax error. Together they
/// fill one line of a wide terminal.
const COLUMNS_MAX: (usize, usize) = (100, 60);

/// Marks a place where the text was cut.
const CUT: char = '…';

/// A config string with an error position. `Display` writes the string, then a line with a `^`
/// under that position.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Picture {
    line: String,
    column: usize,
}

impl Picture {
    /// Renders `text` with a `^` under byte offset `at`, which may be the end of the text. Replaces
    /// each byte range in `masked` with `****`. The ranges must be sorted and must not overlap.
    pub(crate) fn new(text: &str, at: usize, masked: &[Range<usize>]) -> Self {
        let mut cells = Vec::new();
        let mut caret = None;
        for (byte, c) in text.char_indices() {
            let mask = masked.iter().find(|range| range.contains(&byte));
            // If `at` is inside a redacted secret, put the caret under the start of its `****`.
            if caret.is_none() && mask.map_or(byte + 1, |range| range.end) > at {
                caret = Some(cells.len());
            }
            match mask {
                None => cells.push(visible(c)),
                Some(range) if range.start == byte => cells.extend(MASK.chars()),
                Some(_) => {}
            }
        }
        let caret = caret.unwrap_or(cells.len());
        Self::around(&cells, caret)
    }

    /// Truncates a long line, keeping the text around the error position `caret`.
    fn around(cells: &[char], caret: usize) -> Self {
        let (before, from) = cells.split_at_checked(caret).unwrap_or((cells, &[]));
        let (before_max, from_max) = COLUMNS_MAX;
        let kept = before.len() - fitting(before.iter().rev(), before_max);
        let rendered = fitting(from.iter(), from_max);
        let mut line = String::new();
        if kept > 0 {
            line.push(CUT);
        }
        line.extend(before.get(kept..).unwrap_or_default());
        let column = line.chars().map(width).sum();
        line.extend(from.get(..rendered).unwrap_or_default());
        if rendered < from.len() {
            line.push(CUT);
        }
        Self { line, column }
    }

    /// The config string on one line, with secrets replaced by `****`, and truncated if long.
    pub fn line(&self) -> &str {
        &self.line
    }

    /// The error's position in `line`, in terminal columns counted from 0. `Display` prints a `^`
    /// under that position.
    pub const fn column(&self) -> usize {
        self.column
    }
}

impl fmt::Display for Picture {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n{:2$}^", self.line, "", self.column)
    }
}

/// Returns how many of `chars` fit into `columns`. Zero-width characters, such as combining marks,
/// count as one column so that the line's length stays bounded.
fn fitting<'a>(chars: impl Iterator<Item = &'a char>, columns: usize) -> usize {
    let mut taken = 0;
    chars
        .take_while(|c| {
            taken += width(**c).max(1);
            taken <= columns
        })
        .count()
}

fn width(c: char) -> usize {
    c.width().unwrap_or(1)
}

/// Whether a character is safe to print unchanged. For example, line breaks and bidirectional
/// controls are not.
pub fn is_plain(c: char) -> bool {
    visible(c) == c
}

/// The character, or a visible replacement.
pub(crate) fn visible(c: char) -> char {
    let code = u32::from(c);
    match c {
        // Unicode has a visible symbol for each of these control characters, at U+2400 plus its
        // code.
        '\0'..='\u{1f}' => char::from_u32(0x2400 + code).unwrap_or(char::REPLACEMENT_CHARACTER),
        '\u{7f}' => '\u{2421}',
        '\u{80}'..='\u{9f}' | '\u{2028}' | '\u{2029}' => char::REPLACEMENT_CHARACTER,
        // Characters that change the direction of the following text.
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
            char::REPLACEMENT_CHARACTER
        }
        _ => c,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drawn(text: &str, at: usize, masked: Option<&Range<usize>>) -> String {
        Picture::new(text, at, &masked.cloned().into_iter().collect::<Vec<_>>()).to_string()
    }

    #[test]
    fn caret_aligns_with_character() {
        let rows = [
            ("", 0, "\n^"),
            ("a=b", 0, "a=b\n^"),
            ("a=b", 2, "a=b\n  ^"),
            ("a=", 2, "a=\n  ^"),
            ("é=1 x", 5, "é=1 x\n    ^"),
            ("日本=1 x", 9, "日本=1 x\n       ^"),
            ("e\u{301}=1 x", 6, "e\u{301}=1 x\n    ^"),
            ("😀=1 x", 7, "😀=1 x\n     ^"),
            ("a=1\t b", 5, "a=1␉ b\n     ^"),
            ("a=\u{202e}x y", 7, "a=\u{fffd}x y\n     ^"),
        ];
        for (text, at, wanted) in rows {
            assert_eq!(drawn(text, at, None), wanted, "{text:?}");
        }
    }

    #[test]
    fn caret_accounts_for_masked_text() {
        let text = "k=hush x";
        let mask = || Some(&(2..6));
        assert_eq!(drawn(text, 7, mask()), "k=**** x\n       ^");
        assert_eq!(drawn("k=日本 x", 9, Some(&(2..8))), "k=**** x\n       ^");
        assert_eq!(drawn("k=x y", 4, Some(&(2..3))), "k=**** y\n       ^");
        // The position inside a secret is not shown.
        assert_eq!(drawn(text, 4, mask()), "k=**** x\n  ^");
        assert_eq!(drawn(text, 2, mask()), "k=**** x\n  ^");
        assert_eq!(drawn("k=hush", 6, mask()), "k=****\n      ^");
        assert_eq!(drawn("k=hush=", 6, Some(&(2..6))), "k=****=\n      ^");
    }

    #[test]
    fn long_text_is_cut_around_caret() {
        let text = format!("{} x {}", "a".repeat(500), "日".repeat(500));
        let picture = Picture::new(&text, 501, &[]);
        assert!(picture.line().starts_with("…a") && picture.line().ends_with("日…"));
        assert!(picture.line().chars().count() < 170, "{picture}");
        let under = picture.line().chars().nth(picture.column());
        assert_eq!(under, Some('x'), "{picture}");
        let marks = "\u{301}".repeat(5_000);
        let picture = Picture::new(&format!("{marks}x{marks}"), marks.len(), &[]);
        assert!(picture.line().chars().count() < 170, "{picture}");
    }
}
