//! A parser for HCL 1, the dialect that Consul uses. HCL 2 is another language.
//!
//! The parser follows the grammar of hashicorp/hcl version 1 (`parser.objectList`, `objectItem`,
//! `object`, `listType`). An entry is either `key = value` or `key1 key2 { ... }`. Commas and
//! newlines between entries are optional, and keys may be quoted. As the only extension, an
//! unquoted key may contain dots: `a.b = 1` means `a { b = 1 }`.

use super::cursor::{Cursor, bare_word, fail_at};
use super::{Entry, Position, SyntaxError, Tree, check_depth, number, quoted};

/// Parses a document.
pub(super) fn parse(text: &str) -> Result<Vec<Entry>, SyntaxError> {
    let cursor = Cursor::new(text);
    Parser { cursor }.entries(0, None)
}

/// A key with its position.
type Key = (String, Position);

struct Parser<'a> {
    cursor: Cursor<'a>,
}

impl Parser<'_> {
    /// Parses the entries of a block, up to its closing brace. The block begins at `opened`. At the
    /// top level, parses to the end of the input.
    fn entries(
        &mut self,
        depth: usize,
        opened: Option<Position>,
    ) -> Result<Vec<Entry>, SyntaxError> {
        check_depth(depth, self.cursor.pos())?;
        let mut entries = Vec::new();
        loop {
            self.skip_whitespace()?;
            match (self.cursor.peek(), opened) {
                (None, None) => return Ok(entries),
                (None, Some(pos)) => {
                    return fail_at(pos, "the block that begins here is not closed");
                }
                (Some('}'), Some(_)) => {
                    self.cursor.next();
                    return Ok(entries);
                }
                _ => entries.push(self.entry(depth)?),
            }
            self.skip_whitespace()?;
            self.cursor.eat(",");
        }
    }

    /// Parses the keys and the value of an entry.
    fn entry(&mut self, depth: usize) -> Result<Entry, SyntaxError> {
        let mut keys = self.key()?;
        loop {
            self.skip_whitespace()?;
            let pos = self.cursor.pos();
            check_depth(depth + keys.len(), pos)?;
            match self.cursor.peek() {
                Some('{' | '=') => break,
                Some('"') => keys.extend(self.key()?),
                Some(c) if is_key_start(c) => keys.extend(self.key()?),
                _ => return self.cursor.unexpected("`=` or `{`"),
            }
        }
        // A block needs no `=`.
        self.cursor.eat("=");
        self.skip_whitespace()?;
        let pos = self.cursor.pos();
        let value = self.value(depth + keys.len())?;
        nest(keys, value, pos)
    }

    /// Parses a key. An unquoted key such as `a.b` is split at the dots, giving one key per nesting
    /// level.
    fn key(&mut self) -> Result<Vec<Key>, SyntaxError> {
        let pos = self.cursor.pos();
        match self.cursor.peek() {
            Some('"') => Ok(vec![(quoted::parse_hcl(&mut self.cursor)?, pos)]),
            Some(c) if is_key_start(c) => {
                let word = self.cursor.take_while(is_key_part);
                let part = |part: &str| (part.to_owned(), pos);
                Ok(word.split('.').map(part).collect())
            }
            _ => self.cursor.unexpected("a key"),
        }
    }

    /// Parses a value. If the value is a block or list, `depth` is its nesting level.
    fn value(&mut self, depth: usize) -> Result<Tree, SyntaxError> {
        let pos = self.cursor.pos();
        match self.cursor.peek() {
            Some('"') => quoted::parse_hcl(&mut self.cursor).map(Tree::Text),
            Some('<') => quoted::parse_heredoc(&mut self.cursor).map(Tree::Text),
            Some('[') => self.list(depth),
            Some('{') => {
                self.cursor.next();
                self.entries(depth, Some(pos)).map(Tree::Block)
            }
            Some('-' | '0'..='9') => {
                let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '+' | '-');
                let text = self.cursor.take_while(is_valid);
                match number::parse_hcl(text) {
                    Some(number) => Ok(number),
                    None => fail_at(pos, "this is not a number; a string needs quotes"),
                }
            }
            Some(c) if is_key_start(c) => match self.cursor.take_while(is_key_part) {
                "true" => Ok(Tree::Bool(true)),
                "false" => Ok(Tree::Bool(false)),
                word => fail_at(pos, bare_word(word)),
            },
            _ => self.cursor.unexpected("a value"),
        }
    }

    fn list(&mut self, depth: usize) -> Result<Tree, SyntaxError> {
        let opened = self.cursor.pos();
        check_depth(depth, opened)?;
        self.cursor.next();
        let mut items = Vec::new();
        loop {
            self.skip_whitespace()?;
            if self.cursor.eat("]") {
                return Ok(Tree::List(items));
            }
            // Templates that leave out an element write spare commas, and Consul accepts them.
            if self.cursor.eat(",") {
                continue;
            }
            if self.cursor.peek().is_none() {
                return fail_at(opened, "the list that begins here is not closed");
            }
            let pos = self.cursor.pos();
            items.push((pos, self.value(depth + 1)?));
            self.skip_whitespace()?;
            let is_last = !self.cursor.eat(",");
            if is_last && !matches!(self.cursor.peek(), Some(']') | None) {
                return self.cursor.unexpected("`,` or `]`");
            }
        }
    }

    /// Skips white space and comments.
    fn skip_whitespace(&mut self) -> Result<(), SyntaxError> {
        loop {
            self.cursor
                .take_while(|c| matches!(c, ' ' | '\t' | '\r' | '\n'));
            if self.cursor.peek() == Some('#') || self.cursor.rest().starts_with("//") {
                self.cursor.take_line();
            } else if self.cursor.rest().starts_with("/*") {
                self.skip_long_comment()?;
            } else {
                return Ok(());
            }
        }
    }

    fn skip_long_comment(&mut self) -> Result<(), SyntaxError> {
        let opened = self.cursor.pos();
        self.cursor.eat("/*");
        while !self.cursor.eat("*/") {
            if self.cursor.next().is_none() {
                return fail_at(opened, "the comment that begins here is not closed");
            }
        }
        Ok(())
    }
}

/// Nests a value under its keys. For example, `a b { ... }` becomes `a { b { ... } }`.
fn nest(keys: Vec<Key>, value: Tree, pos: Position) -> Result<Entry, SyntaxError> {
    let mut keys = keys.into_iter();
    let Some((key, pos)) = keys.next() else {
        return fail_at(pos, "a key is missing");
    };
    let value = keys.rev().fold(value, |value, (key, pos)| {
        Tree::Block(vec![Entry { key, pos, value }])
    });
    Ok(Entry { key, pos, value })
}

fn is_key_start(c: char) -> bool {
    c.is_alphabetic() || c == '_'
}

fn is_key_part(c: char) -> bool {
    is_key_start(c) || c.is_numeric() || matches!(c, '-' | '.')
}
