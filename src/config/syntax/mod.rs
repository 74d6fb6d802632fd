//! Parses HCL, JSON and TOML configuration files into a common tree type.
//!
//! The tree records the line and column of every key and value, for use in error messages. This
//! module handles only syntax. [`layer`](super::layer) maps the keys to settings.

mod cursor;
mod hcl;
mod json;
mod number;
mod quoted;
#[cfg(test)]
mod tests;
mod toml;

/// Maximum nesting of blocks and lists. Settings need only a few levels, and the recursive parser
/// must stop long before the stack is full.
const DEPTH_MAX: usize = 32;

/// A position in a document. Lines and columns count from 1, columns in characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Position {
    pub line: usize,
    pub column: usize,
}

impl Position {
    /// The first character.
    pub(super) const START: Self = Self { line: 1, column: 1 };
}

/// A syntax error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SyntaxError {
    pub pos: Position,
    /// The error message. It quotes at most one character of the input, because the input may
    /// contain secrets.
    pub why: String,
}

/// A key with its value.
#[derive(Clone, PartialEq)]
#[cfg_attr(test, derive(Debug))]
pub(super) struct Entry {
    /// The key as written, without quotes.
    pub key: String,
    /// The position of the key.
    pub pos: Position,
    pub value: Tree,
}

/// A parsed configuration value. It implements `Debug` only in tests, because any string in it may
/// be a secret.
#[derive(Clone, PartialEq)]
#[cfg_attr(test, derive(Debug))]
pub(super) enum Tree {
    /// JSON's `null`.
    Null,
    Bool(bool),
    /// A number without a fraction.
    Integer(i64),
    /// A number with a fraction or an exponent.
    Float(f64),
    /// A string, with its escapes decoded.
    Text(String),
    /// Values in order, each with its position.
    List(Vec<(Position, Self)>),
    /// A block's entries, in document order. A key may occur more than once.
    Block(Vec<Entry>),
}

/// The formats of configuration files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    /// HCL 1, as Consul reads it. A document that begins with a brace is JSON.
    Hcl,
    /// JSON (RFC 8259).
    Json,
    /// TOML 1.0.
    Toml,
}

impl Format {
    /// The format for a value of `-config-format`, or for the extension of a file name.
    pub(super) fn from_name(name: &str) -> Option<Self> {
        match name.to_lowercase().as_str() {
            "hcl" => Some(Self::Hcl),
            "json" => Some(Self::Json),
            "toml" => Some(Self::Toml),
            _ => None,
        }
    }

    /// Parses a document. An empty one has no entries.
    ///
    /// # Errors
    /// The first syntax error, or nesting that is too deep.
    pub(super) fn parse(self, text: &str) -> Result<Vec<Entry>, SyntaxError> {
        let body = text.trim_ascii_start();
        let parsed = match self {
            _ if body.is_empty() => Ok(Vec::new()),
            Self::Hcl if body.starts_with('{') => json::parse(text, self),
            Self::Hcl => hcl::parse(text),
            Self::Json => json::parse(text, self),
            Self::Toml => toml::parse(text),
        };
        parsed.map_err(|mut error| {
            if let Some(cause) = self.cause(text, error.pos) {
                error.why = format!("{}; {cause}", error.why);
            }
            error
        })
    }

    /// Returns a hint if the syntax error at `pos` looks like a copy-and-paste mistake, such as
    /// curly quotes from a web page or word processor.
    fn cause(self, text: &str, pos: Position) -> Option<&'static str> {
        let (_, line) = (1..).zip(text.lines()).find(|(at, _)| pos.line.eq(at))?;
        let rest = (1..)
            .zip(line.chars())
            .skip_while(|(at, _)| pos.column.gt(at));
        let rest: String = rest.map(|(_, c)| c).take(3).collect();
        match rest.chars().next()? {
            '\u{a0}' | '\u{200b}' | '\u{202f}' => {
                Some("replace this non-breaking or invisible space with a plain one")
            }
            '\u{2018}'..='\u{201e}' => Some("replace typographic quotes with \""),
            '`' if rest == "```" => Some("remove the lines of the Markdown code block"),
            '/' | '#' if matches!(self, Self::Json) => Some("JSON has no comments"),
            _ => None,
        }
    }
}

/// Parses an integer in HCL 1 notation. This is also used when a numeric setting is given as a
/// string.
pub(super) fn parse_integer(text: &str) -> Option<i64> {
    match number::parse_hcl(text)? {
        Tree::Integer(number) => Some(number),
        _ => None,
    }
}

/// Refuses nesting deeper than [`DEPTH_MAX`].
fn check_depth(depth: usize, pos: Position) -> Result<(), SyntaxError> {
    if depth <= DEPTH_MAX {
        return Ok(());
    }
    let why = format!("blocks and lists nest deeper than {DEPTH_MAX}");
    Err(SyntaxError { pos, why })
}
