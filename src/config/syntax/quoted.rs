//! Quoted strings and heredocs of HCL 1.

use super::cursor::{Cursor, fail_at};
use super::{Position, SyntaxError};

const NOT_CLOSED: &str = "the string that begins here has no closing quote on its line";

/// Parses a quoted string of HCL 1. The cursor is at the opening quote.
///
/// Escape sequences are the same as in Go. HCL 1 leaves interpolation to the application, so
/// `${...}` is copied verbatim, even if it contains quotes or newlines (hashicorp/hcl,
/// `scanner.scanString`).
pub(super) fn parse_hcl(cursor: &mut Cursor<'_>) -> Result<String, SyntaxError> {
    let opened = cursor.pos();
    cursor.next();
    let mut text = String::new();
    loop {
        let pos = cursor.pos();
        match cursor.next() {
            None | Some('\n') => return fail_at(opened, NOT_CLOSED),
            Some('"') => return Ok(text),
            Some('\\') => text.push(hcl_escape(cursor, pos)?),
            Some('$') if cursor.peek() == Some('{') => {
                text.push('$');
                copy_interpolation(cursor, opened, &mut text)?;
            }
            Some(c) => text.push(c),
        }
    }
}

/// Copies `{...}` with all braces in it.
fn copy_interpolation(
    cursor: &mut Cursor<'_>,
    opened: Position,
    text: &mut String,
) -> Result<(), SyntaxError> {
    let mut depth = 0_usize;
    loop {
        let Some(c) = cursor.next() else {
            return fail_at(opened, "the string that begins here has `${` and no `}`");
        };
        text.push(c);
        match c {
            '{' => depth += 1,
            '}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth == 0 {
            return Ok(());
        }
    }
}

fn hcl_escape(cursor: &mut Cursor<'_>, pos: Position) -> Result<char, SyntaxError> {
    if matches!(cursor.peek(), Some('0'..='7')) {
        let character = take_code(cursor, 3, 8).and_then(char::from_u32);
        return character.map_or_else(|| fail_at(pos, "an octal escape needs three digits"), Ok);
    }
    match cursor.next() {
        Some(character @ ('"' | '\\')) => Ok(character),
        Some('a') => Ok('\u{7}'),
        Some('b') => Ok('\u{8}'),
        Some('f') => Ok('\u{c}'),
        Some('n') => Ok('\n'),
        Some('r') => Ok('\r'),
        Some('t') => Ok('\t'),
        Some('v') => Ok('\u{b}'),
        Some('x') => hex_escape(cursor, pos, 2),
        Some('u') => hex_escape(cursor, pos, 4),
        Some('U') => hex_escape(cursor, pos, 8),
        _ => fail_at(
            pos,
            "unknown escape in a string; double a literal backslash",
        ),
    }
}

fn hex_escape(cursor: &mut Cursor<'_>, pos: Position, len: usize) -> Result<char, SyntaxError> {
    let code = take_code(cursor, len, 16);
    match code.and_then(char::from_u32) {
        Some(found) => Ok(found),
        None => fail_at(pos, "the escape is not a Unicode character"),
    }
}

fn take_code(cursor: &mut Cursor<'_>, len: usize, radix: u32) -> Option<u32> {
    (0..len).try_fold(0_u32, |code, _| {
        let digit = cursor.peek()?.to_digit(radix)?;
        cursor.next();
        code.checked_mul(radix)?.checked_add(digit)
    })
}

/// Parses a heredoc of HCL 1, `<<MARK` or `<<-MARK`. The cursor is at the first `<`.
///
/// The string consists of all lines before the closing `MARK`, including the final newline. With
/// `<<-`, the indentation of the closing `MARK` is stripped from every line. If any line lacks that
/// indentation, nothing is stripped (hashicorp/hcl, `token.unindentHeredoc`).
pub(super) fn parse_heredoc(cursor: &mut Cursor<'_>) -> Result<String, SyntaxError> {
    let opened = cursor.pos();
    if !cursor.eat("<<") {
        return cursor.unexpected("`<<`");
    }
    let is_indented = cursor.eat("-");
    let mark = cursor.take_line().trim_end_matches('\r');
    let is_valid = |c: char| c.is_alphanumeric() || c == '_' || c == '-';
    if mark.is_empty() || !mark.chars().all(is_valid) {
        return fail_at(
            opened,
            "`<<` needs a delimiter of letters and digits, then a new line",
        );
    }
    let mut lines = Vec::new();
    let indent = loop {
        if cursor.next().is_none() {
            return fail_at(opened, format!("unterminated heredoc: `{mark}` is missing"));
        }
        let line = cursor.take_while(|c| c != '\n');
        let bare = line.trim_end_matches('\r');
        match bare.strip_suffix(mark) {
            Some(indent) if indent.chars().all(|c| c == ' ' || c == '\t') => break indent,
            _ => lines.push(bare),
        }
    };
    let has_indent = lines.iter().all(|line| line.starts_with(indent));
    let cut = if is_indented && has_indent {
        indent
    } else {
        ""
    };
    let mut text = String::new();
    for line in lines {
        text.push_str(line.strip_prefix(cut).unwrap_or(line));
        text.push('\n');
    }
    Ok(text)
}
