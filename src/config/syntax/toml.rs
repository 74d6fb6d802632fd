//! Parses TOML 1.0 with the `toml` crate, and converts the crate's byte offsets to lines and
//! columns.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::cursor::fail_at;
use super::{Entry, Position, SyntaxError, Tree};

/// Parses a document.
pub(super) fn parse(text: &str) -> Result<Vec<Entry>, SyntaxError> {
    let lines = Lines::new(text);
    let document = DeTable::parse(text).map_err(|error| SyntaxError {
        pos: lines.pos(error.span().unwrap_or_default().start),
        why: error.message().lines().collect::<Vec<_>>().join(", "),
    })?;
    entries(document.get_ref(), &lines)
}

fn entries(table: &DeTable<'_>, lines: &Lines<'_>) -> Result<Vec<Entry>, SyntaxError> {
    let mut entries = Vec::new();
    for (key, value) in table {
        entries.push(Entry {
            pos: lines.pos(key.span().start),
            key: key.get_ref().clone().into_owned(),
            value: tree(value, lines)?,
        });
    }
    Ok(entries)
}

fn tree(value: &Spanned<DeValue<'_>>, lines: &Lines<'_>) -> Result<Tree, SyntaxError> {
    let fail = |why: &str| fail_at(lines.pos(value.span().start), why);
    match value.get_ref() {
        DeValue::Boolean(boolean) => Ok(Tree::Bool(*boolean)),
        DeValue::String(text) => Ok(Tree::Text(text.clone().into_owned())),
        DeValue::Integer(number) => i64::from_str_radix(number.as_str(), number.radix())
            .map(Tree::Integer)
            .or_else(|_overflow| fail("this number is too large")),
        DeValue::Float(number) => match number.as_str().parse::<f64>() {
            Ok(number) if number.is_finite() => Ok(Tree::Float(number)),
            _ => fail("infinite numbers and NaN are not allowed"),
        },
        DeValue::Datetime(_) => fail("a date or time needs quotes"),
        DeValue::Table(table) => entries(table, lines).map(Tree::Block),
        DeValue::Array(array) => {
            let mut items = Vec::new();
            for item in array {
                items.push((lines.pos(item.span().start), tree(item, lines)?));
            }
            Ok(Tree::List(items))
        }
    }
}

/// Finds the line and column of a byte.
struct Lines<'a> {
    text: &'a str,
    is_ascii: bool,
    /// The byte offset of the start of each line, from the second line on.
    starts: Vec<usize>,
}

impl<'a> Lines<'a> {
    fn new(text: &'a str) -> Self {
        Self {
            text,
            is_ascii: text.is_ascii(),
            starts: text.match_indices('\n').map(|(at, _)| at + 1).collect(),
        }
    }

    fn pos(&self, offset: usize) -> Position {
        let before = self.starts.partition_point(|start| *start <= offset);
        let last = before.checked_sub(1).and_then(|at| self.starts.get(at));
        let start = last.copied().unwrap_or_default();
        let bytes = offset.saturating_sub(start);
        let chars = match self.text.get(start..offset) {
            Some(line) if !self.is_ascii => line.chars().count(),
            _ => bytes,
        };
        Position {
            line: before + 1,
            column: chars + 1,
        }
    }
}
