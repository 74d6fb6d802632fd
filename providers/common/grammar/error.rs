//! Syntax errors in a `key=value ...` config string, with their position.
//!
//! This module does no I/O. It reports the same kinds of errors as go-discover, but adds the
//! position. Key names quoted in an error are truncated and sanitised to fit on one log line.

use std::fmt;

use super::picture::{MASK, is_plain};
use super::{KEYS_MAX, TEXT_BYTES_MAX};

/// Maximum length of a key or provider name in an error message, in characters. The longest valid
/// key has 30 characters.
const NAME_CHARS_MAX: usize = 60;

/// The keys that users repeat in order to select fewer machines.
const TAG_KEYS: &[&str] = &[
    "label_key",
    "label_value",
    "tag_key",
    "tag_name",
    "tag_value",
];

/// Why a quoted string is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Broken {
    /// The closing quote is missing.
    #[error("the closing quote is missing")]
    Unbalanced,
    /// The input ends after a backslash.
    #[error("the text ends with a backslash")]
    Unterminated,
    /// The string contains a raw line break, an escape sequence that is invalid in Go, or escapes
    /// that decode to invalid UTF-8.
    #[error("an escape, line break or byte is not allowed in quotes")]
    Syntax,
}

/// The kind of syntax error in a `key=value ...` config string.
///
/// A variant's `after` field is the key of the preceding pair, or empty if there is none.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mistake {
    /// A key is not followed by `=`.
    MissingEquals {
        /// The key.
        key: String,
        /// The key of the previous pair.
        after: String,
    },
    /// A key has no value: `key=` is followed by another `=` or by the end of the string.
    MissingValue {
        /// The key.
        key: String,
        /// The key of the previous pair.
        after: String,
    },
    /// A key occurs twice.
    DuplicateKey {
        /// The key.
        key: String,
    },
    /// A quoted value is invalid.
    BadValue {
        /// The key.
        key: String,
        /// What is wrong.
        why: Broken,
    },
    /// The parser expected a key but found `=`. The usual cause is an unquoted value such as
    /// `a=b=c`.
    BareEquals {
        /// The key of the previous pair.
        after: String,
    },
    /// A quoted key is invalid.
    BadKey {
        /// The key of the previous pair.
        after: String,
        /// What is wrong.
        why: Broken,
    },
    /// The text has more than [`TEXT_BYTES_MAX`] bytes.
    TooLong {
        /// Its length in bytes.
        bytes: usize,
    },
    /// There are more than [`KEYS_MAX`] keys.
    TooManyKeys,
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MissingEquals { key, .. } if key == MASK => {
                f.write_str("a word without `=`; a value with spaces needs double quotes")
            }
            Self::MissingEquals { key, .. } => {
                let key = sanitized_name(key);
                write!(
                    f,
                    "`{key}` has no `=`; a value with spaces needs double quotes"
                )
            }
            Self::MissingValue { key, .. } if key == MASK => {
                f.write_str("a word and `=` without a value; an empty one is written as \"\"")
            }
            Self::MissingValue { key, .. } => {
                let key = sanitized_name(key);
                write!(f, "`{key}=` has no value; an empty one is written as \"\"")
            }
            Self::DuplicateKey { key } if TAG_KEYS.contains(&key.as_str()) => write!(
                f,
                "`{key}` is given twice; a query takes one tag, and `network=` narrows it to one \
                 VPC or range of addresses"
            ),
            Self::DuplicateKey { key } => write!(f, "`{}` is given twice", sanitized_name(key)),
            Self::BadValue { key, why } => {
                write!(f, "the value of `{}`: {why}", sanitized_name(key))
            }
            Self::BareEquals { after } => {
                let after = sanitized_name(after);
                write!(
                    f,
                    "unexpected `=` after `{after}`; a value with `=` needs double quotes"
                )
            }
            Self::BadKey { after, why } => {
                write!(f, "the key after `{}`: {why}", sanitized_name(after))
            }
            Self::TooLong { bytes } => {
                write!(
                    f,
                    "the string has {bytes} bytes; at most {TEXT_BYTES_MAX} are allowed"
                )
            }
            Self::TooManyKeys => write!(f, "more than {KEYS_MAX} keys"),
        }
    }
}

/// Prepares untrusted text for a message: removes line breaks and other controls, Unicode's
/// bidirectional ones included, and shortens it to `chars_max` characters and an ellipsis.
pub(crate) fn sanitized(text: &str, chars_max: usize) -> String {
    let mut plain = text.chars().filter(|c| is_plain(*c));
    let kept: String = plain.by_ref().take(chars_max).collect();
    if plain.next().is_some() {
        kept + "..."
    } else {
        kept
    }
}

/// Prepares the name of a key or provider for a message.
pub(crate) fn sanitized_name(name: &str) -> String {
    sanitized(name, NAME_CHARS_MAX)
}

/// The first syntax error in a config string. The message may quote keys, but never values.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("character {character}: {mistake}")]
pub struct GrammarError {
    at: usize,
    character: usize,
    mistake: Mistake,
}

impl GrammarError {
    /// Creates an error located at byte offset `at` of `text`.
    pub(super) fn new(text: &str, at: usize, mistake: Mistake) -> Self {
        let before = text.char_indices().take_while(|(byte, _)| *byte < at);
        Self {
            at,
            character: before.count() + 1,
            mistake,
        }
    }

    /// Returns the byte offset of the error in the config string. If the string ends too early, the
    /// offset is the string's length.
    ///
    /// The offset points at the start of the offending text. That may be a key (without `=`,
    /// repeated, or over the limit on keys), a stray `=`, or the token found instead of a value. In
    /// a quoted string, it may be the unclosed opening quote, an invalid escape sequence or a line
    /// break.
    pub const fn at(&self) -> usize {
        self.at
    }

    /// The error's position in the config string, in characters, counted from 1.
    pub const fn character(&self) -> usize {
        self.character
    }

    /// What is wrong there.
    pub const fn mistake(&self) -> &Mistake {
        &self.mistake
    }

    /// Applies `change` to each key name stored in the error.
    pub(crate) fn map_names(mut self, change: impl Fn(&mut String)) -> Self {
        match &mut self.mistake {
            Mistake::MissingEquals { key, after } | Mistake::MissingValue { key, after } => {
                change(key);
                change(after);
            }
            Mistake::DuplicateKey { key } | Mistake::BadValue { key, .. } => change(key),
            Mistake::BareEquals { after } | Mistake::BadKey { after, .. } => change(after),
            Mistake::TooLong { .. } | Mistake::TooManyKeys => {}
        }
        self
    }
}
