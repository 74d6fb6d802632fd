//! Parses TOML 1.0 with the `toml` crate, and converts the crate's byte offsets to lines and
//! columns.

use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use toml::Spanned;

use super::{Entry, Position, SyntaxError, Tree};

/// Parses a document.
pub(super) fn parse(text: &str) -> Result<Vec<Entry>, SyntaxError> {
    let lines = Lines::new(text);
    match toml::from_str(text) {
        Ok(Item::Table(pairs)) => Ok(pairs.into_iter().map(|p| p.locate(&lines)).collect()),
        Ok(Item::Plain(_) | Item::Array(_)) => Ok(Vec::new()),
        Err(error) => Err(SyntaxError {
            pos: lines.pos(error.span().unwrap_or_default().start),
            why: one_line(error.message()),
        }),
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

/// Joins the lines of an error message from the `toml` crate.
fn one_line(message: &str) -> String {
    message.lines().collect::<Vec<_>>().join(", ")
}

/// A value from the `toml` crate, with byte offsets.
enum Item {
    Plain(Tree),
    Array(Vec<Spanned<Self>>),
    Table(Vec<Pair>),
}

struct Pair {
    key: Spanned<String>,
    item: Item,
}

impl Pair {
    fn locate(self, lines: &Lines<'_>) -> Entry {
        Entry {
            pos: lines.pos(self.key.span().start),
            key: self.key.into_inner(),
            value: self.item.locate(lines),
        }
    }
}

impl Item {
    fn locate(self, lines: &Lines<'_>) -> Tree {
        match self {
            Self::Plain(tree) => tree,
            Self::Table(pairs) => Tree::Block(pairs.into_iter().map(|p| p.locate(lines)).collect()),
            Self::Array(items) => {
                let locate = |item: Spanned<Self>| {
                    let pos = lines.pos(item.span().start);
                    (pos, item.into_inner().locate(lines))
                };
                Tree::List(items.into_iter().map(locate).collect())
            }
        }
    }
}

impl<'de> Deserialize<'de> for Item {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ItemVisitor)
    }
}

struct ItemVisitor;

impl<'de> Visitor<'de> for ItemVisitor {
    type Value = Item;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a value")
    }

    fn visit_bool<E>(self, v: bool) -> Result<Item, E> {
        Ok(Item::Plain(Tree::Bool(v)))
    }

    fn visit_i64<E>(self, v: i64) -> Result<Item, E> {
        Ok(Item::Plain(Tree::Integer(v)))
    }

    fn visit_f64<E: serde::de::Error>(self, v: f64) -> Result<Item, E> {
        if v.is_finite() {
            return Ok(Item::Plain(Tree::Float(v)));
        }
        Err(E::custom("infinite numbers and NaN are not allowed"))
    }

    fn visit_str<E>(self, v: &str) -> Result<Item, E> {
        Ok(Item::Plain(Tree::Text(v.to_owned())))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Item, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = seq.next_element()? {
            items.push(item);
        }
        Ok(Item::Array(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Item, A::Error> {
        let mut pairs = Vec::new();
        while let Some(key) = map.next_key::<Spanned<String>>()? {
            let item = map.next_value()?;
            pairs.push(Pair { key, item });
        }
        Ok(Item::Table(pairs))
    }
}
