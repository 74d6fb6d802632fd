//! Converts parsed values to the type of their setting.
//!
//! The conversion is more lenient than Consul's: for example, it accepts `"8500"` as a number. It
//! still rejects ambiguous values. A boolean never becomes a string or a number, and an empty
//! string never becomes 0 or false.

use figment::value::{Dict, Value};
use quorate_base::types::parse_switch;

use super::place::Place;
use super::settings::{ANY_PORT, Kind, Setting};
use super::syntax::{self, Entry, Tree};
use super::{definition, mask};

/// A value with the wrong type.
pub(super) struct ShapeError {
    /// Where the value was set.
    pub(super) place: Place,
    /// The rejected value, formatted for the error message.
    pub(super) found: String,
}

/// The result of decoding a setting. On success, each value is paired with the place where it was
/// set. The error describes the first value that has the wrong type.
type Decoded = Result<Vec<(Value, Place)>, ShapeError>;

/// Converts a parsed value to the setting's type. Lists and maps are split into their elements, so
/// that each element keeps its own file position. `null` yields nothing.
pub(super) fn decode(setting: &Setting, tree: Tree, place: &Place) -> Decoded {
    match (setting.kind, tree) {
        (_, Tree::Null) => Ok(Vec::new()),
        (Kind::List, tree) if setting.is_nested => decode_blocks(tree, place),
        (_, tree) if setting.is_nested => Ok(vec![(definition::value(tree), place.clone())]),
        (Kind::List, tree) => decode_list(tree, place),
        (Kind::Map, Tree::Text(pair)) if matches!(place, Place::Flag(_)) => {
            Ok(vec![(cut_pair(&pair), place.clone())])
        }
        (Kind::Map, tree) => decode_map(tree, place),
        (_, Tree::Text(text))
            if text == ANY_PORT
                && setting.key.starts_with("ports.")
                && setting.key != "ports.serf_wan" =>
        {
            Ok(vec![(Value::from(text), place.clone())])
        }
        (kind, tree) => {
            let scalar = match kind {
                Kind::Switch => to_switch(&tree).map(Value::from),
                Kind::Integer => to_integer(&tree).map(Value::from),
                _ => to_text(&tree).map(Value::from),
            };
            let value = scalar.ok_or_else(|| shape(&tree, place))?;
            Ok(vec![(value, place.clone())])
        }
    }
}

fn decode_list(tree: Tree, place: &Place) -> Decoded {
    let items = match tree {
        Tree::Text(text) if text.is_empty() => return Ok(Vec::new()),
        Tree::List(items) => items.into_iter().map(|(pos, item)| (item, place.at(pos))),
        other => return Ok(vec![(element(&other, place)?, place.clone())]),
    };
    items
        .map(|(item, place)| Ok((element(&item, &place)?, place)))
        .collect()
}

fn element(tree: &Tree, place: &Place) -> Result<Value, ShapeError> {
    let text = to_text(tree).ok_or_else(|| shape(tree, place))?;
    Ok(Value::from(vec![text]))
}

fn decode_map(tree: Tree, place: &Place) -> Decoded {
    match tree {
        Tree::Block(entries) => {
            let pair = |entry: Entry| {
                let place = place.at(entry.pos);
                let text = match &entry.value {
                    Tree::Null => String::new(),
                    other => to_text(other).ok_or_else(|| shape(other, &place))?,
                };
                Ok((one_pair(entry.key, text), place))
            };
            entries.into_iter().map(pair).collect()
        }
        Tree::List(items) => {
            let blocks = items.into_iter();
            let decoded = blocks.map(|(pos, item)| decode_map(item, &place.at(pos)));
            Ok(decoded.collect::<Result<Vec<_>, _>>()?.concat())
        }
        other => Err(shape(&other, place)),
    }
}

fn decode_blocks(tree: Tree, place: &Place) -> Decoded {
    match tree {
        Tree::List(items) => {
            let blocks = items.into_iter();
            let decoded = blocks.map(|(pos, item)| decode_blocks(item, &place.at(pos)));
            Ok(decoded.collect::<Result<Vec<_>, _>>()?.concat())
        }
        block @ Tree::Block(_) => {
            let value = Value::from(vec![definition::value(block)]);
            Ok(vec![(value, place.clone())])
        }
        other => Err(shape(&other, place)),
    }
}

/// Splits `name:value`. The value may contain more colons, and may be missing.
fn cut_pair(pair: &str) -> Value {
    let (name, value) = pair.split_once(':').unwrap_or((pair, ""));
    one_pair(name.to_owned(), value.to_owned())
}

fn one_pair(name: String, value: String) -> Value {
    Dict::from([(name, Value::from(value))]).into()
}

fn shape(tree: &Tree, place: &Place) -> ShapeError {
    ShapeError {
        place: place.clone(),
        found: show(tree),
    }
}

/// Formats a value for an error message, with credentials redacted.
pub(super) fn show(tree: &Tree) -> String {
    match tree {
        Tree::Null => "null".to_owned(),
        Tree::Bool(value) => value.to_string(),
        Tree::Integer(value) => value.to_string(),
        Tree::Float(value) => value.to_string(),
        Tree::Text(text) => format!("{:?}", mask::brief(text)),
        Tree::List(_) => "a list".to_owned(),
        Tree::Block(_) => "a block".to_owned(),
    }
}

fn to_switch(tree: &Tree) -> Option<bool> {
    match tree {
        Tree::Bool(value) => Some(*value),
        Tree::Integer(value) => Some(*value != 0),
        Tree::Text(text) => parse_switch(text),
        Tree::Null | Tree::Float(_) | Tree::List(_) | Tree::Block(_) => None,
    }
}

fn to_integer(tree: &Tree) -> Option<i64> {
    match tree {
        Tree::Integer(value) => Some(*value),
        Tree::Float(value) if value.fract() == 0.0 => format!("{value:.0}").parse().ok(),
        Tree::Text(text) => syntax::parse_integer(text.trim()),
        Tree::Null | Tree::Bool(_) | Tree::Float(_) | Tree::List(_) | Tree::Block(_) => None,
    }
}

fn to_text(tree: &Tree) -> Option<String> {
    match tree {
        Tree::Text(text) => Some(text.clone()),
        Tree::Integer(value) => Some(value.to_string()),
        Tree::Float(value) => Some(value.to_string()),
        Tree::Null | Tree::Bool(_) | Tree::List(_) | Tree::Block(_) => None,
    }
}
