//! Splits a command line into arguments. Quoting works as in a shell; nothing is expanded.
//!
//! This module does no I/O. Rules: POSIX, Shell Command Language, section 2.2, accessed in 2026.
//! Nothing is special between single quotes. Between double quotes, a backslash escapes `"`, `\`,
//! `$` and a backquote; outside quotes it escapes any character. Variables, patterns and operators
//! have no meaning.

/// Splits a command line into the program and its arguments. An error is a phrase that the caller
/// prints after the name of the invalid query key.
pub(super) fn split(text: &str) -> Result<Vec<String>, String> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut rest = text.chars();
    while let Some(c) = rest.next() {
        match c {
            c if c.is_whitespace() => words.extend(word.take()),
            '\0' => return Err("has a zero byte in it".to_owned()),
            '\'' => single(&mut rest, word.get_or_insert_default())?,
            '"' => double(&mut rest, word.get_or_insert_default())?,
            '\\' => {
                let escaped = rest.next().ok_or("ends with a backslash")?;
                word.get_or_insert_default().push(escaped);
            }
            c => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    match words.first() {
        None => Err("names no program".to_owned()),
        Some(program) if !program.starts_with('/') => Err(format!(
            "must begin with the absolute path of a program, not `{program}`"
        )),
        Some(_program) => Ok(words),
    }
}

fn single(rest: &mut impl Iterator<Item = char>, word: &mut String) -> Result<(), String> {
    for c in rest {
        if c == '\'' {
            return Ok(());
        }
        word.push(c);
    }
    Err("has a single quote that is not closed".to_owned())
}

fn double(rest: &mut impl Iterator<Item = char>, word: &mut String) -> Result<(), String> {
    while let Some(c) = rest.next() {
        match c {
            '"' => return Ok(()),
            '\\' => match rest.next() {
                Some(escaped @ ('"' | '\\' | '$' | '`')) => word.push(escaped),
                Some(other) => word.extend(['\\', other]),
                None => break,
            },
            c => word.push(c),
        }
    }
    Err("has a double quote that is not closed".to_owned())
}
