//! Parses JSON (RFC 8259) with `jsonc-parser`, which reports the position of every value.

use jsonc_parser::ast::{Object, Value};
use jsonc_parser::common::Ranged as _;
use jsonc_parser::errors::{ParseError, ParseErrorKind};
use jsonc_parser::{CollectOptions, ParseOptions, ParseStringErrorKind, parse_to_ast};

use super::cursor::{Cursor, bare_word, fail_at};
use super::{Entry, Format, SyntaxError, Tree, check_depth, number};

/// Parses a document, which has to be one object. A file that is read as HCL may be written in JSON
/// too. In that case `format` is `Hcl`, and trailing commas are allowed, as in Consul.
pub(super) fn parse(text: &str, format: Format) -> Result<Vec<Entry>, SyntaxError> {
    let options = ParseOptions {
        allow_trailing_commas: format == Format::Hcl,
        allow_bare_decimal_point_numbers: false,
        allow_comments: false,
        allow_extended_string_escapes: false,
        allow_hexadecimal_numbers: false,
        allow_loose_object_property_names: false,
        allow_missing_commas: false,
        allow_non_finite_numbers: false,
        allow_single_quoted_strings: false,
        allow_unary_plus_numbers: false,
    };
    let document = parse_to_ast(text, &CollectOptions::default(), &options);
    let mut cursor = Cursor::new(text);
    match document.map_err(|error| explain(text, &error))?.value {
        Some(Value::Object(object)) => entries(object, 1, &mut cursor),
        other => {
            cursor.advance_to(other.map_or(0, |value| value.start()));
            cursor.unexpected("`{`")
        }
    }
}

fn explain(text: &str, error: &ParseError) -> SyntaxError {
    let mut cursor = Cursor::new(text);
    let pos = cursor.advance_to(error.range().start);
    let why = match error.kind() {
        ParseErrorKind::UnexpectedWord => {
            bare_word(cursor.take_while(char::is_alphanumeric)).to_owned()
        }
        // The library's message quotes the escape, which may be part of a secret.
        ParseErrorKind::String(ParseStringErrorKind::InvalidUnicodeEscapeSequence(_)) => {
            "the escape is not a Unicode character".to_owned()
        }
        kind => kind.to_string().to_lowercase().replace("json", "JSON"),
    };
    SyntaxError { pos, why }
}

fn entries(
    object: Object<'_>,
    depth: usize,
    cursor: &mut Cursor<'_>,
) -> Result<Vec<Entry>, SyntaxError> {
    check_depth(depth, cursor.advance_to(object.start()))?;
    let mut entries = Vec::new();
    for property in object.properties {
        entries.push(Entry {
            pos: cursor.advance_to(property.start()),
            key: property.name.into_string(),
            value: tree(property.value, depth, cursor)?,
        });
    }
    Ok(entries)
}

fn tree(value: Value<'_>, depth: usize, cursor: &mut Cursor<'_>) -> Result<Tree, SyntaxError> {
    let pos = cursor.advance_to(value.start());
    match value {
        Value::NullKeyword(_) => Ok(Tree::Null),
        Value::BooleanLit(boolean) => Ok(Tree::Bool(boolean.value)),
        Value::StringLit(string) => Ok(Tree::Text(string.value.into_owned())),
        Value::NumberLit(literal) => number::parse_json(literal.value)
            .map_or_else(|| fail_at(pos, "this number is too large"), Ok),
        Value::Object(object) => entries(object, depth + 1, cursor).map(Tree::Block),
        Value::Array(array) => {
            check_depth(depth + 1, pos)?;
            let mut items = Vec::new();
            for item in array.elements {
                let pos = cursor.advance_to(item.start());
                items.push((pos, tree(item, depth + 1, cursor)?));
            }
            Ok(Tree::List(items))
        }
    }
}
