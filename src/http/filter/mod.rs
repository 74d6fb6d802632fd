//! Filter expressions, as in `?filter=Status == 4 and Name matches "^web"`.
//!
//! The language is that of go-bexpr. Selectors name fields in the JSON of the response. Operators
//! are `==`, `!=`, `in`, `contains`, `is empty` and `matches`, which can be negated by `not`.
//! Expressions are joined by `and` and `or`, and grouped by parentheses. Values may be written
//! without quotes. A value that is compared with a number must be a number. The length and nesting
//! of an expression are limited, and so is the compiled size of its regular expressions: matching
//! may take one step for each character and each state of the expression.

mod lexer;
mod matching;
mod parse;
#[cfg(test)]
mod tests;

use regex_lite::Regex;
use serde_json::Value;

/// Maximum length of an expression, in bytes. Long enough to name a hundred nodes.
const BYTES_MAX: usize = 8 * 1024;

/// How deep parentheses and negations may be nested.
const DEPTH_MAX: usize = 32;

/// Maximum number of regular expressions in a filter, well above what real filters need.
const PATTERNS_MAX: usize = 16;

/// Maximum total size of a filter's compiled regular expressions, in bytes. Each gets an equal
/// share. The limit keeps matching under a millisecond per member, and still fits a pattern that
/// lists a hundred nodes.
const PATTERNS_BYTES: usize = 32 * 1024;

/// Maximum number of capture groups in a regular expression, counting the whole match as one.
/// Matching needs memory proportional to the number of groups times the number of automaton states.
const GROUPS_MAX: usize = 32;

/// Why an expression is invalid, or does not fit the objects that it is applied to.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum FilterError {
    #[error("expression is too long: {0} bytes, at most {BYTES_MAX} bytes are allowed")]
    Long(usize),
    #[error("parentheses and `not` are nested more than {DEPTH_MAX} deep")]
    Deep,
    #[error("`matches` is used {0} times, at most {PATTERNS_MAX} are allowed")]
    Patterns(usize),
    #[error("expected {expected}, found {found}")]
    Unexpected {
        expected: &'static str,
        found: String,
    },
    #[error("unterminated quoted string")]
    Open,
    #[error("regular expression {pattern:?}: {why}")]
    Pattern { pattern: String, why: String },
    #[error("Selector {0:?} is not valid")]
    Selector(String),
    #[error("{operator} cannot be applied to {selector:?}, which is {kind}")]
    Kind {
        selector: String,
        operator: &'static str,
        kind: &'static str,
    },
    #[error("{selector:?} is a number, and {value:?} is not")]
    Number { selector: String, value: String },
}

/// A parsed expression.
#[derive(Debug)]
pub(super) struct Filter(Expression);

#[derive(Debug)]
enum Expression {
    /// All of these match.
    All(Vec<Self>),
    /// One of these matches.
    Any(Vec<Self>),
    Not(Box<Self>),
    Match(Match),
}

/// A field and a condition.
#[derive(Debug)]
struct Match {
    selector: Vec<String>,
    test: Test,
    is_negated: bool,
}

#[derive(Debug)]
enum Test {
    Equals(String),
    Contains(String),
    IsEmpty,
    Matches(Regex),
}

impl Filter {
    /// Parses an expression.
    ///
    /// # Errors
    /// The expression is too long, nested too deeply, or invalid.
    pub(super) fn new(text: &str) -> Result<Self, FilterError> {
        if text.len() > BYTES_MAX {
            return Err(FilterError::Long(text.len()));
        }
        parse::parse(lexer::tokenize(text)?).map(Self)
    }

    /// Whether an object matches.
    ///
    /// # Errors
    /// The object has no such field, or the operator cannot be applied to it.
    pub(super) fn matches(&self, object: &Value) -> Result<bool, FilterError> {
        self.0.matches(object)
    }
}
