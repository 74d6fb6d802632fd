//! Parses templates.

use std::iter::Peekable;
use std::mem::take;
use std::str::Chars;

/// Maximum nesting of blocks and parentheses. Real templates use one level.
const DEPTH_MAX: usize = 8;

/// A part of a template.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Node {
    /// Plain text.
    Text(String),
    /// The result of a pipeline.
    Show(Pipeline),
    /// A block, with what comes before and after its `else`.
    Block(Keyword, Pipeline, Vec<Self>, Vec<Self>),
}

/// The word that opens a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Keyword {
    Range,
    If,
    With,
}

/// A block whose `end` has not come yet.
struct Open {
    keyword: Keyword,
    pipeline: Pipeline,
    /// The nodes before the block.
    outer: Vec<Node>,
    /// The nodes before its `else`, once that has come.
    body: Option<Vec<Node>>,
    /// It was opened by `else if` or `else with`, and so its `end` closes the outer block too.
    is_chained: bool,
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
    let mut open: Vec<Open> = Vec::new();
    let mut nodes = Vec::new();
    let mut rest = text;
    let mut is_trimmed = false;
    while let Some((before, after)) = rest.split_once("{{") {
        let (inside, after) = cut_action(after)?;
        push_text(&mut nodes, before, is_trimmed, inside.starts_with("- "));
        let inside = inside.trim_prefix("- ");
        (rest, is_trimmed) = (after, inside.ends_with(" -"));
        action(
            inside.trim_suffix(" -").trim(),
            false,
            &mut open,
            &mut nodes,
        )?;
    }
    push_text(&mut nodes, rest, is_trimmed, false);
    if open.is_empty() {
        Ok(nodes)
    } else {
        Err("has a template whose `range`, `if` or `with` has no `{{ end }}`".to_owned())
    }
}

/// Parses the text between `{{` and `}}`. `nodes` are those of the innermost open block.
fn action(
    text: &str,
    is_chained: bool,
    open: &mut Vec<Open>,
    nodes: &mut Vec<Node>,
) -> Result<(), String> {
    let (word, rest) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
    let keyword = match word {
        "range" => Keyword::Range,
        "if" => Keyword::If,
        "with" => Keyword::With,
        _ if is_chained => return Err("has a template with words after `else`".to_owned()),
        "else" => {
            let block = open.last_mut().filter(|block| block.body.is_none());
            block.ok_or("has a template with an unmatched `else`")?.body = Some(take(nodes));
            return match rest.trim() {
                "" => Ok(()),
                rest => action(rest, true, open, nodes),
            };
        }
        "end" if rest.is_empty() => return close(open, nodes),
        _ if text.starts_with("/*") => return Ok(()),
        _ => return pipeline(text).map(|it| nodes.push(Node::Show(it))),
    };
    if open.len() == DEPTH_MAX {
        return Err("has a template that nests too deep".to_owned());
    }
    open.push(Open {
        keyword,
        pipeline: pipeline(rest)?,
        outer: take(nodes),
        body: None,
        is_chained,
    });
    Ok(())
}

fn close(open: &mut Vec<Open>, nodes: &mut Vec<Node>) -> Result<(), String> {
    let block = open.pop().ok_or("has a template with an unmatched `end`")?;
    let last = std::mem::replace(nodes, block.outer);
    let (body, otherwise) = match block.body {
        Some(body) => (body, last),
        None => (last, Vec::new()),
    };
    nodes.push(Node::Block(block.keyword, block.pipeline, body, otherwise));
    if block.is_chained {
        return close(open, nodes);
    }
    Ok(())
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
        None if chars.peek() == Some(&'$') => {
            Err("has a template with a variable, which is not supported; use `with`".to_owned())
        }
        None => Err("has a template with an unexpected character".to_owned()),
        Some('.') if word == "." => Ok(Term::Dot),
        Some(c) if c.is_ascii_alphabetic() => Ok(Term::Word(word)),
        Some(_) => Ok(Term::Text(word)),
    }
}
