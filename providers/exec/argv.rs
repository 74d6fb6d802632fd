//! Splits a command line into arguments. Quoting works as in a POSIX shell; nothing is expanded.

/// Splits a command line into the program and its arguments. An error is a phrase that the caller
/// prints after the name of the invalid query key.
pub(super) fn split(text: &str) -> Result<Vec<String>, String> {
    let words =
        shlex::split(text).ok_or("has a quote that is not closed, or ends with a backslash")?;
    // A comment would swallow arguments unnoticed, as it swallows this added one.
    if shlex::split(&format!("{text} end")).as_ref() == Some(&words) {
        return Err("has a word that begins with `#`; put it in quotes".to_owned());
    }
    match words.first() {
        None => Err("names no program".to_owned()),
        Some(program) if !program.starts_with('/') => Err(format!(
            "must begin with the absolute path of a program, not `{program}`"
        )),
        Some(_program) => Ok(words),
    }
}
