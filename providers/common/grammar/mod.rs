//! The grammar of a config string: `key=value key="quoted value" ...`.
//!
//! This module converts between text and key-value pairs. It does no I/O and knows nothing about
//! providers. The rules and errors follow go-discover (`config.go` at commit 010b5c1), so that
//! users can reuse their existing strings.
//!
//! There are three differences from go-discover. Escape sequences must decode to valid UTF-8.
//! Everything that this module writes can be parsed again. The string's length and its number of
//! keys are limited.

mod error;
mod picture;
mod quoted;
#[cfg(test)]
mod tests;

pub use error::{Broken, GrammarError, Mistake};
pub(crate) use error::{sanitized, sanitized_name};
pub(crate) use picture::{MASK, visible};
pub use picture::{Picture, is_plain};

use std::fmt;
use std::ops::Range;

/// Maximum length of a config string in bytes. Real strings have a few hundred bytes, and larger
/// values belong in files.
pub const TEXT_BYTES_MAX: usize = 16 << 10;

/// Maximum number of keys in a config string. No provider accepts even half this many.
pub const KEYS_MAX: usize = 64;

/// Unique keys with their values, in the order written.
pub type Pairs = Vec<(String, String)>;

/// A `key=value` pair and its position in the config string, including any quotes.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Pair {
    pub(crate) key: String,
    pub(crate) key_at: Range<usize>,
    pub(crate) value: String,
    pub(crate) value_at: Range<usize>,
}

/// The result of parsing a config string: the first syntax error, if any, and the pairs before it.
pub(crate) struct Reading {
    pub(crate) pairs: Vec<Pair>,
    pub(crate) error: Option<GrammarError>,
}

/// Reads the pairs of a config string in their order, with their positions, up to the first error.
pub(crate) fn read(text: &str) -> Reading {
    let mut pairs = Vec::new();
    let outcome = if text.len() > TEXT_BYTES_MAX {
        let bytes = text.len();
        let at = text.floor_char_boundary(TEXT_BYTES_MAX);
        Err((at, Mistake::TooLong { bytes }))
    } else {
        read_pairs(text, &mut pairs)
    };
    let error = outcome.err();
    Reading {
        pairs,
        error: error.map(|(at, mistake)| GrammarError::new(text, at, mistake)),
    }
}

fn read_pairs(text: &str, pairs: &mut Vec<Pair>) -> Result<(), (usize, Mistake)> {
    let mut lexer = Lexer::new(text);
    while let Some(token) = lexer.next() {
        let after = pairs.last().map_or("", |pair| &pair.key).to_owned();
        let key_at = token.at;
        let key = match token.kind {
            TokenKind::Text(key) => key,
            TokenKind::Equals => return Err((key_at.start, Mistake::BareEquals { after })),
            TokenKind::Broken(why, at) => return Err((at, Mistake::BadKey { after, why })),
        };
        if pairs.iter().any(|known| known.key == key) {
            return Err((key_at.start, Mistake::DuplicateKey { key }));
        }
        if pairs.len() == KEYS_MAX {
            return Err((key_at.start, Mistake::TooManyKeys));
        }
        let Some((TokenKind::Equals, equals_at)) = lexer.next().map(|token| (token.kind, token.at))
        else {
            return Err((key_at.start, Mistake::MissingEquals { key, after }));
        };
        let Some(Token { kind, at: value_at }) = lexer.next() else {
            return Err((equals_at.end, Mistake::MissingValue { key, after }));
        };
        let value = match kind {
            TokenKind::Text(value) => value,
            TokenKind::Equals => {
                return Err((value_at.start, Mistake::MissingValue { key, after }));
            }
            TokenKind::Broken(why, at) => return Err((at, Mistake::BadValue { key, why })),
        };
        pairs.push(Pair {
            key,
            key_at,
            value,
            value_at,
        });
    }
    Ok(())
}

/// Formats `pairs` as a config string that [`read`] reads back unchanged. The keys must be unique.
#[doc(hidden)]
pub fn write<'a>(
    f: &mut impl fmt::Write,
    pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> fmt::Result {
    for (index, (key, value)) in pairs.into_iter().enumerate() {
        if index > 0 {
            f.write_char(' ')?;
        }
        quoted::write(f, key)?;
        f.write_char('=')?;
        quoted::write(f, value)?;
    }
    Ok(())
}

struct Token {
    kind: TokenKind,
    at: Range<usize>,
}

enum TokenKind {
    Text(String),
    Equals,
    /// An invalid quoted string: what is wrong, and the byte offset of the error.
    Broken(Broken, usize),
}

/// Splits a config string into tokens, ignoring leading and trailing white space.
struct Lexer<'a> {
    text: &'a str,
    at: usize,
    end: usize,
}

impl<'a> Lexer<'a> {
    fn new(text: &'a str) -> Self {
        let end = text.trim_end().len();
        let at = end - text.trim().len();
        Self { text, at, end }
    }

    /// Returns the next token. Spaces separate tokens, but tabs and line breaks do not. This
    /// matches go-discover.
    fn next(&mut self) -> Option<Token> {
        let rest = self.text.get(self.at..self.end)?;
        let token = rest.trim_start_matches(' ');
        let start = self.at + (rest.len() - token.len());
        let (kind, len) = if token.is_empty() {
            return None;
        } else if token.starts_with('=') {
            (TokenKind::Equals, 1)
        } else if let Some(inside) = token.strip_prefix('"') {
            match quoted::read(inside) {
                Ok((text, len)) => (TokenKind::Text(text), len + 2),
                Err((why, offset)) => {
                    let at = offset.map_or(start, |offset| start + 1 + offset);
                    (TokenKind::Broken(why, at), token.len())
                }
            }
        } else {
            let end = token.find([' ', '=']).unwrap_or(token.len());
            let bare = token.get(..end).unwrap_or(token);
            (TokenKind::Text(bare.trim().to_owned()), end)
        };
        self.at = start + len;
        Some(Token {
            kind,
            at: start..self.at,
        })
    }
}
