//! A strict parser for JSON (RFC 8259): no comments, no trailing commas, one object and nothing
//! after it.
//!
//! `serde_json` is not used here, because it does not report the line number of each value. Error
//! messages need those numbers. Tests check that this parser agrees with `serde_json`.

use super::cursor::{Cursor, bare_word, fail_at};
use super::{Entry, Format, Position, SyntaxError, Tree, check_depth, number, quoted};

/// Parses a JSON document. A file that is read as HCL may be written in JSON too. In that case
/// `format` is `Hcl`, and trailing commas are allowed, as in Consul.
pub(super) fn parse(text: &str, format: Format) -> Result<Vec<Entry>, SyntaxError> {
    let mut cursor = Cursor::new(text);
    skip_whitespace(&mut cursor);
    let opened = cursor.pos();
    if !cursor.eat("{") {
        return cursor.unexpected("`{`");
    }
    let entries = object(&mut cursor, 1, opened, format)?;
    skip_whitespace(&mut cursor);
    match cursor.peek() {
        None => Ok(entries),
        Some(_) => cursor.fail("unexpected content after the closing brace"),
    }
}

fn skip_whitespace(cursor: &mut Cursor<'_>) {
    cursor.take_while(|c| matches!(c, ' ' | '\t' | '\r' | '\n'));
}

/// Parses entries until the closing brace. The opening brace was read already.
fn object(
    cursor: &mut Cursor<'_>,
    depth: usize,
    opened: Position,
    format: Format,
) -> Result<Vec<Entry>, SyntaxError> {
    check_depth(depth, opened)?;
    let mut entries = Vec::new();
    skip_whitespace(cursor);
    if cursor.eat("}") {
        return Ok(entries);
    }
    loop {
        skip_whitespace(cursor);
        let pos = cursor.pos();
        if cursor.peek() != Some('"') {
            return cursor.unexpected("a key in quotes");
        }
        let key = quoted::parse_json(cursor)?;
        skip_whitespace(cursor);
        if !cursor.eat(":") {
            return cursor.unexpected("`:`");
        }
        skip_whitespace(cursor);
        let value = value(cursor, depth, format)?;
        entries.push(Entry { key, pos, value });
        if is_last(cursor, "}", opened, format)? {
            return Ok(entries);
        }
    }
}

fn list(
    cursor: &mut Cursor<'_>,
    depth: usize,
    opened: Position,
    format: Format,
) -> Result<Tree, SyntaxError> {
    check_depth(depth, opened)?;
    let mut items = Vec::new();
    skip_whitespace(cursor);
    if cursor.eat("]") {
        return Ok(Tree::List(items));
    }
    loop {
        skip_whitespace(cursor);
        let pos = cursor.pos();
        items.push((pos, value(cursor, depth, format)?));
        if is_last(cursor, "]", opened, format)? {
            return Ok(Tree::List(items));
        }
    }
}

/// Consumes the comma or closing bracket after an item. Returns true if the list or object ended.
fn is_last(
    cursor: &mut Cursor<'_>,
    closing: &str,
    opened: Position,
    format: Format,
) -> Result<bool, SyntaxError> {
    skip_whitespace(cursor);
    let comma = cursor.pos();
    if cursor.eat(",") {
        skip_whitespace(cursor);
        let is_trailing = cursor.eat(closing);
        if is_trailing && !matches!(format, Format::Hcl) {
            return fail_at(comma, "JSON allows no comma after the last item; remove it");
        }
        return Ok(is_trailing);
    }
    if cursor.eat(closing) {
        return Ok(true);
    }
    match cursor.peek() {
        Some(_) => cursor.unexpected(&format!("`,` or `{closing}`")),
        None => fail_at(
            opened,
            format!("`{closing}` is missing for the bracket opened here"),
        ),
    }
}

fn value(cursor: &mut Cursor<'_>, depth: usize, format: Format) -> Result<Tree, SyntaxError> {
    let pos = cursor.pos();
    match cursor.peek() {
        Some('"') => quoted::parse_json(cursor).map(Tree::Text),
        Some('{') => {
            cursor.next();
            object(cursor, depth + 1, pos, format).map(Tree::Block)
        }
        Some('[') => {
            cursor.next();
            list(cursor, depth + 1, pos, format)
        }
        Some('-' | '0'..='9') => {
            let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '+' | '-');
            match number::parse_json(cursor.take_while(is_valid)) {
                Some(number) => Ok(number),
                None => fail_at(pos, "this is not a number"),
            }
        }
        Some(c) if c.is_ascii_alphabetic() => match cursor.take_while(char::is_alphanumeric) {
            "true" => Ok(Tree::Bool(true)),
            "false" => Ok(Tree::Bool(false)),
            "null" => Ok(Tree::Null),
            word => fail_at(pos, bare_word(word)),
        },
        _ => cursor.unexpected("a value"),
    }
}
