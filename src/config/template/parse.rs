//! Parses templates.

use std::iter::Peekable;
use std::str::Chars;

/// Maximum nesting of `range` and parentheses. Real templates use one level.
const DEPTH_MAX: usize = 8;

/// A part of a template.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Node {
    /// Plain text.
    Text(String),
    /// The result of a pipeline.
    Show(Pipeline),
    /// A `range` loop, whose body is repeated for each interface.
    Each(Pipeline, Vec<Self>),
}

/// A template pipeline, such as `a | b`. Each command receives the result of the previous command.
pub(super) type Pipeline = Vec<Vec<Term>>;

/// A term in a command.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Term {
    /// The name of a function.
    Word(String),
    /// A string or a number.
    Text(String),
    /// `.`
    Dot,
    /// A pipeline in parentheses.
    Inner(Pipeline),
}

/// Parses a string with templates.
pub(super) fn parse(text: &str) -> Result<Vec<Node>, String> {
    let mut open: Vec<(Pipeline, Vec<Node>)> = Vec::new();
    let mut nodes = Vec::new();
    let mut rest = text;
    let mut is_trimmed = false;
    while let Some((before, after)) = rest.split_once("{{") {
        let (inside, after) = cut_action(after)?;
        let (inside, trims_before) = match inside.strip_prefix("- ") {
            Some(inside) => (inside, true),
            None => (inside, false),
        };
        push_text(&mut nodes, before, is_trimmed, trims_before);
        let (inside, trims_after) = match inside.strip_suffix(" -") {
            Some(inside) => (inside, true),
            None => (inside, false),
        };
        (rest, is_trimmed) = (after, trims_after);
        let inside = inside.trim();
        if inside == "end" {
            let (pipeline, outer) = open.pop().ok_or("has a template with an unmatched `end`")?;
            let inner = std::mem::replace(&mut nodes, outer);
            nodes.push(Node::Each(pipeline, inner));
        } else if let Some(over) = inside.strip_prefix("range ") {
            if open.len() == DEPTH_MAX {
                return Err("has a template that nests too deep".to_owned());
            }
            open.push((pipeline(over)?, std::mem::take(&mut nodes)));
        } else if !inside.starts_with("/*") {
            nodes.push(Node::Show(pipeline(inside)?));
        }
    }
    push_text(&mut nodes, rest, is_trimmed, false);
    if open.is_empty() {
        Ok(nodes)
    } else {
        Err("has a template whose `range` has no `{{ end }}`".to_owned())
    }
}

fn push_text(nodes: &mut Vec<Node>, text: &str, trim_start: bool, trim_end: bool) {
    let text = if trim_start { text.trim_start() } else { text };
    let text = if trim_end { text.trim_end() } else { text };
    if !text.is_empty() {
        nodes.push(Node::Text(text.to_owned()));
    }
}

/// Splits a string at the `}}` that closes a template action. Braces in quotes do not count.
fn cut_action(text: &str) -> Result<(&str, &str), String> {
    let mut quote = None;
    let mut is_escaped = false;
    for (at, c) in text.char_indices() {
        match quote {
            Some('"') if is_escaped => is_escaped = false,
            Some('"') if c == '\\' => is_escaped = true,
            Some(open) if c == open => quote = None,
            Some(_) => {}
            None if c == '"' || c == '`' => quote = Some(c),
            None => {
                if let Some(after) = text.get(at..).and_then(|rest| rest.strip_prefix("}}")) {
                    return Ok((text.get(..at).unwrap_or_default(), after));
                }
            }
        }
    }
    Err("has a template that is not closed by }}".to_owned())
}

fn pipeline(text: &str) -> Result<Pipeline, String> {
    let mut chars = text.chars().peekable();
    let pipeline = commands(&mut chars, 0)?;
    match chars.next() {
        None => Ok(pipeline),
        Some(_) => Err("has a template with an unmatched `)`".to_owned()),
    }
}

/// Parses commands up to a closing parenthesis or the end of the input. The parenthesis is not
/// consumed.
fn commands(chars: &mut Peekable<Chars<'_>>, depth: usize) -> Result<Pipeline, String> {
    if depth > DEPTH_MAX {
        return Err("has a template that nests too deep".to_owned());
    }
    let mut pipeline = vec![Vec::new()];
    while let Some(c) = chars.peek().copied() {
        let term = match c {
            ')' => break,
            '|' => {
                chars.next();
                pipeline.push(Vec::new());
                continue;
            }
            c if c.is_whitespace() => {
                chars.next();
                continue;
            }
            '(' => {
                chars.next();
                let inner = commands(chars, depth + 1)?;
                if chars.next() != Some(')') {
                    return Err("has a template with an unmatched `(`".to_owned());
                }
                Term::Inner(inner)
            }
            '"' | '`' => Term::Text(quoted(chars)?),
            _ => word(chars)?,
        };
        if let Some(command) = pipeline.last_mut() {
            command.push(term);
        }
    }
    Ok(pipeline)
}

/// Parses a quoted string. The next character is its first quote.
fn quoted(chars: &mut Peekable<Chars<'_>>) -> Result<String, String> {
    let quote = chars.next();
    let mut text = String::new();
    while let Some(c) = chars.next() {
        match c {
            c if Some(c) == quote => return Ok(text),
            '\\' if quote == Some('"') => text.extend(chars.next()),
            c => text.push(c),
        }
    }
    Err("has a template with a quote that is not closed".to_owned())
}

fn word(chars: &mut Peekable<Chars<'_>>) -> Result<Term, String> {
    let is_part = |c: &char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '+' | '_');
    let mut word = String::new();
    while let Some(c) = chars.next_if(is_part) {
        word.push(c);
    }
    match word.chars().next() {
        None => Err("has a template with an unexpected character".to_owned()),
        Some('.') if word == "." => Ok(Term::Dot),
        Some(c) if c.is_ascii_alphabetic() => Ok(Term::Word(word)),
        Some(_) => Ok(Term::Text(word)),
    }
}
