//! Splits a filter expression into tokens.

use super::FilterError;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Token {
    Open,
    Close,
    OpenIndex,
    CloseIndex,
    Equal,
    NotEqual,
    /// A quoted string.
    Quoted(String),
    /// A selector, a keyword, a number or an unquoted string.
    Bare(String),
}

impl Token {
    /// Describes a token, or the end of the input, for error messages.
    pub(super) fn shown(token: Option<&Self>) -> String {
        match token {
            None => "the end".to_owned(),
            Some(Self::Open) => "`(`".to_owned(),
            Some(Self::Close) => "`)`".to_owned(),
            Some(Self::OpenIndex) => "`[`".to_owned(),
            Some(Self::CloseIndex) => "`]`".to_owned(),
            Some(Self::Equal) => "`==`".to_owned(),
            Some(Self::NotEqual) => "`!=`".to_owned(),
            Some(Self::Quoted(text)) => format!("{text:?}"),
            Some(Self::Bare(text)) => format!("`{text}`"),
        }
    }
}

pub(super) fn tokenize(text: &str) -> Result<Vec<Token>, FilterError> {
    let mut tokens = Vec::new();
    let mut rest = text.trim_start();
    while let Some(first) = rest.chars().next() {
        let (token, after) = match first {
            '"' => quoted(rest)?,
            '`' => raw(rest)?,
            _ => symbol(rest).map_or_else(|| bare(rest), Ok)?,
        };
        tokens.push(token);
        rest = after.trim_start();
    }
    Ok(tokens)
}

fn symbol(rest: &str) -> Option<(Token, &str)> {
    let symbols = [
        ("(", Token::Open),
        (")", Token::Close),
        ("[", Token::OpenIndex),
        ("]", Token::CloseIndex),
        ("==", Token::Equal),
        ("!=", Token::NotEqual),
    ];
    symbols
        .into_iter()
        .find_map(|(text, token)| Some((token, rest.strip_prefix(text)?)))
}

/// Reads a double-quoted string. A backslash escapes the next character.
fn quoted(rest: &str) -> Result<(Token, &str), FilterError> {
    let mut text = String::new();
    let mut chars = rest.get(1..).unwrap_or_default().chars();
    while let Some(c) = chars.next() {
        match c {
            '"' => return Ok((Token::Quoted(text), chars.as_str())),
            '\\' => {
                let escaped = chars.next().ok_or(FilterError::Open)?;
                // Only quotes and backslashes are unescaped; other escapes are preserved for
                // regular expressions.
                if !matches!(escaped, '"' | '\\') {
                    text.push('\\');
                }
                text.push(escaped);
            }
            other => text.push(other),
        }
    }
    Err(FilterError::Open)
}

fn raw(rest: &str) -> Result<(Token, &str), FilterError> {
    let inner = rest.get(1..).unwrap_or_default();
    let (text, after) = inner.split_once('`').ok_or(FilterError::Open)?;
    Ok((Token::Quoted(text.to_owned()), after))
}

fn bare(rest: &str) -> Result<(Token, &str), FilterError> {
    let is_end = |c: char| c.is_whitespace() || "()[]=!\"`'".contains(c);
    let (text, after) = rest.split_at(rest.find(is_end).unwrap_or(rest.len()));
    if text.is_empty() {
        let found = rest.chars().next().map_or_default(String::from);
        return Err(FilterError::Unexpected {
            expected: "a selector, an operator, or a value in double quotes or backticks",
            found: format!("`{found}`"),
        });
    }
    Ok((Token::Bare(text.to_owned()), after))
}
