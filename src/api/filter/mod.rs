//! Filter expressions, as in `?filter=Status == 4 and Name matches "^web"`.
//!
//! The language is that of go-bexpr. A *selector*, such as `Name`, is the path of a field in the
//! JSON response. The operators are `==`, `!=`, `in`, `contains`, `is empty` and `matches`.
//! The last four have negated forms, such as `not in` and `is not empty`.
//!
//! Expressions can be combined with `not`, `and`, `or` and parentheses. Quotes around values are
//! optional. A numeric field can only be compared with a number.
//!
//! An expression is compiled against the fields of a type ([`fields`]). So a wrong selector or
//! operator is an error even if the list is empty, and no item is converted to JSON.
//!
//! The length and nesting depth of a filter are limited. So is the compiled size of its regular
//! expressions, because matching time grows with that size times the length of the input.

pub mod fields;
mod lexer;
pub mod matching;
mod parse;
#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::time::{Duration, Instant};

use regex_lite::Regex;

use super::NodeError;
use matching::{Compiled, Condition, Predicate};

/// Maximum length of an expression, in bytes. Long enough to name a hundred nodes.
const BYTES_MAX: usize = 8 * 1024;

/// How deep parentheses and negations may be nested.
const DEPTH_MAX: usize = 32;

/// Maximum number of regular expressions in a filter, well above what real filters need.
const PATTERNS_MAX: usize = 16;

/// Maximum size of one compiled regular expression, in bytes. That is enough for a hundred node
/// names, or for `[a-z0-9.-]{1,253}` twice.
const PATTERN_BYTES_MAX: usize = 64 * 1024;

/// How long a filter may take for one list. Ordinary filters take milliseconds for 100,000 items.
const TIME_MAX: Duration = Duration::from_secs(3);

/// Maximum number of capture groups in a regular expression, counting the whole match as one.
/// Matching needs memory proportional to the number of groups times the number of automaton states.
const GROUPS_MAX: usize = 32;

/// An error from parsing a filter, or from applying it to an object.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FilterError {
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
    #[error("{selector:?} is {kind}, and {value:?} is not")]
    Value {
        selector: String,
        kind: &'static str,
        value: String,
    },
    #[error("it ran for more than {} s; simplify it, or select fewer items", TIME_MAX.as_secs())]
    Slow,
}

impl From<FilterError> for NodeError {
    fn from(error: FilterError) -> Self {
        Self::Invalid(format!(
            "Failed to create boolean expression evaluator: {error}"
        ))
    }
}

#[derive(Debug)]
enum Expression {
    /// All of these match.
    All(Vec<Self>),
    /// One of these matches.
    Any(Vec<Self>),
    Not(Box<Self>),
    Match(Condition),
}

#[derive(Debug)]
enum Test {
    Equals(String),
    Contains(String),
    IsEmpty,
    Matches(Regex),
}

/// Keeps the items that match the expression `text`. An empty text keeps all items.
///
/// # Errors
/// See [`apply`].
pub fn retain<T: 'static>(
    items: &mut Vec<T>,
    text: &str,
    fields: fn(Condition) -> Compiled<T>,
) -> Result<(), FilterError> {
    if text.is_empty() {
        return Ok(());
    }
    apply(text, fields, |matches| items.retain(matches))
}

/// Compiles the expression `text`, and passes it to `scan`.
///
/// # Errors
/// The expression is too long, nested too deeply or invalid, does not suit `fields`, or is too slow.
pub(crate) fn apply<T: 'static, R>(
    text: &str,
    fields: fn(Condition) -> Compiled<T>,
    scan: impl FnOnce(&dyn Fn(&T) -> bool) -> R,
) -> Result<R, FilterError> {
    if text.len() > BYTES_MAX {
        return Err(FilterError::Long(text.len()));
    }
    let matches = parse::parse(lexer::tokenize(text)?)?.compile(fields)?;
    let (deadline, is_late) = (Instant::now() + TIME_MAX, Cell::new(false));
    // Reading the clock costs more than a short expression.
    let can_be_slow = cost(text, 1) > 1;
    let result = scan(&|item| {
        is_late.set(can_be_slow && Instant::now() > deadline);
        !is_late.get() && matches(item)
    });
    if is_late.get() {
        Err(FilterError::Slow)
    } else {
        Ok(result)
    }
}

/// Estimates the work of filtering this many rows, as a number of plain rows.
pub fn cost(text: &str, rows: usize) -> usize {
    // A regular expression can take milliseconds for a single item, so it is never small work.
    let patterns = 16 * text.matches("matches").count();
    (rows + patterns).saturating_mul(1 + text.len() / 256 + patterns)
}

impl Expression {
    fn compile<T: 'static>(self, fields: fn(Condition) -> Compiled<T>) -> Compiled<T> {
        let each = |parts: Vec<Self>| -> Result<Vec<Predicate<T>>, FilterError> {
            parts.into_iter().map(|part| part.compile(fields)).collect()
        };
        Ok(match self {
            Self::All(parts) => {
                let parts = each(parts)?;
                Box::new(move |item| parts.iter().all(|part| part(item)))
            }
            Self::Any(parts) => {
                let parts = each(parts)?;
                Box::new(move |item| parts.iter().any(|part| part(item)))
            }
            Self::Not(part) => {
                let part = part.compile(fields)?;
                Box::new(move |item| !part(item))
            }
            Self::Match(condition) => fields(condition)?,
        })
    }
}
