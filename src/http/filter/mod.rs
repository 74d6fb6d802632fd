//! Filter expressions, as in `?filter=Status == 4 and Name matches "^web"`.
//!
//! The language is that of go-bexpr. A *selector*, such as `Name`, is the path of a field in the
//! JSON response. The operators are `==`, `!=`, `in`, `contains`, `is empty` and `matches`.
//! The last four have negated forms, such as `not in` and `is not empty`.
//!
//! Expressions can be combined with `not`, `and`, `or` and parentheses. Quotes around values are
//! optional. A numeric field can only be compared with a number.
//!
//! The length and nesting depth of a filter are limited. So is the compiled size of its regular
//! expressions, because matching time grows with that size times the length of the input.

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

/// Maximum total size of a filter's compiled regular expressions, in bytes. The budget is split
/// equally among the expressions.
///
/// At this size, testing one cluster member takes under a millisecond, and a pattern can still list
/// a hundred node names.
const PATTERNS_BYTES: usize = 32 * 1024;

/// Maximum number of capture groups in a regular expression, counting the whole match as one.
/// Matching needs memory proportional to the number of groups times the number of automaton states.
const GROUPS_MAX: usize = 32;

/// An error from parsing a filter, or from applying it to an object.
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
    /// The filter names a field that the object lacks, or an operator does not suit its field.
    pub(super) fn matches(&self, object: &Value) -> Result<bool, FilterError> {
        self.0.matches(object)
    }
}
