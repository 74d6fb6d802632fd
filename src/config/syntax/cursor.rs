//! Reads a document one character at a time, and keeps track of line and column.

use std::str::Chars;

use super::{Position, SyntaxError};

/// A position in a document.
pub(super) struct Cursor<'a> {
    /// The length of the whole document in bytes.
    len: usize,
    rest: Chars<'a>,
    pos: Position,
}

impl<'a> Cursor<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self {
            len: text.len(),
            rest: text.chars(),
            pos: Position::START,
        }
    }

    /// The position of the next character.
    pub(super) const fn pos(&self) -> Position {
        self.pos
    }

    /// The text that has not been read yet.
    pub(super) fn rest(&self) -> &'a str {
        self.rest.as_str()
    }

    /// The next character, without reading it.
    pub(super) fn peek(&self) -> Option<char> {
        self.rest.clone().next()
    }

    /// Reads the next character.
    pub(super) fn next(&mut self) -> Option<char> {
        let character = self.rest.next()?;
        if character == '\n' {
            self.pos.line += 1;
            self.pos.column = 1;
        } else {
            self.pos.column += 1;
        }
        Some(character)
    }

    /// Reads up to a byte offset in the document, and returns its position.
    pub(super) fn advance_to(&mut self, offset: usize) -> Position {
        while self.len - self.rest().len() < offset && self.next().is_some() {}
        self.pos
    }

    /// If the remaining input starts with `text`, consumes `text` and returns true.
    pub(super) fn eat(&mut self, text: &str) -> bool {
        let is_next = self.rest().starts_with(text);
        if is_next {
            text.chars().for_each(|_| {
                self.next();
            });
        }
        is_next
    }

    /// Reads characters while the condition holds.
    pub(super) fn take_while(&mut self, is_valid: impl Fn(char) -> bool) -> &'a str {
        let before = self.rest();
        while self.peek().is_some_and(&is_valid) {
            self.next();
        }
        let taken = before.len() - self.rest().len();
        before.get(..taken).unwrap_or_default()
    }

    /// Reads up to, but not including, the next newline.
    pub(super) fn take_line(&mut self) -> &'a str {
        self.take_while(|c| c != '\n')
    }

    /// An error at the next character.
    pub(super) fn fail<T>(&self, why: impl Into<String>) -> Result<T, SyntaxError> {
        fail_at(self.pos, why)
    }

    /// Fails with an error saying that `wanted` was expected, and what was found instead.
    pub(super) fn unexpected<T>(&self, wanted: &str) -> Result<T, SyntaxError> {
        match self.peek() {
            Some(found) => self.fail(format!("expected {wanted}, found {found:?}")),
            None => self.fail(format!("expected {wanted}, found the end of the file")),
        }
    }
}

/// An error at a position.
pub(super) fn fail_at<T>(pos: Position, why: impl Into<String>) -> Result<T, SyntaxError> {
    let why = why.into();
    Err(SyntaxError { pos, why })
}

/// Explains a word without quotes. Templates in Python write `True`, `False` and `None`.
pub(super) fn bare_word(word: &str) -> &'static str {
    match word.to_ascii_lowercase().as_str() {
        "true" => "a boolean is written in lower case: true",
        "false" => "a boolean is written in lower case: false",
        "none" | "null" | "nil" => {
            "this is not a value; leave the key out, or put a string in quotes"
        }
        _ => "a string needs quotes",
    }
}
