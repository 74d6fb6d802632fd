//! Reads the values of arguments. An unset variable, an empty file or a zero is never taken for "everything" or
//! "for ever", because that is what a script passes after one of its steps has failed.

use std::fs::File;
use std::io::Read;

use quorate_config::parse_duration;
use quorate_discovery::decode_text;

use super::{Failure, World};

/// How much of a file with text is read. The agent refuses a body long before that.
const TEXT_BYTES_MAX: u64 = 8 << 20;

pub(super) const EMPTY: &str = "it is empty; give it a value, or leave the flag out";

/// The parser of a flag that narrows or limits something, so that an empty value would lift the limit.
pub(super) fn filled(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() {
        return Err(EMPTY);
    }
    Ok(text.to_owned())
}

/// The parser of a token's lifetime. The API takes zero for no limit.
pub(super) fn lifetime(text: &str) -> Result<String, &'static str> {
    match parse_duration(text) {
        Ok(time) if !time.is_zero() => Ok(text.to_owned()),
        _ => Err("give a time above zero, such as 30m or 8h"),
    }
}

/// Whether an argument names a file or standard input, instead of being the data itself.
fn is_source(argument: &str) -> bool {
    argument == "-" || argument.starts_with('@')
}

/// Returns the bytes that a DATA argument stands for. `@FILE` reads a file and `-` reads standard
/// input, each up to `limit` bytes. Any other argument is the data itself.
pub(super) fn read_data(data: &str, limit: u64, world: &mut World) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let mut read = |from: &mut dyn Read| from.take(limit).read_to_end(&mut bytes);
    if let Some(path) = data.strip_prefix('@') {
        File::open(path)
            .and_then(|mut file| read(&mut file))
            .map_err(Failure::context(&format!(
                "Error! Failed to read file {path}"
            )))?;
    } else if data == "-" {
        read(&mut *world.stdin).map_err(Failure::context("Error! Failed to read stdin"))?;
    } else {
        return Ok(data.into());
    }
    Ok(bytes)
}

/// Reads an argument that is text, `@FILE`, or `-` for standard input. The last two must not be blank.
pub(super) fn read_text(argument: &str, world: &mut World) -> Result<String, Failure> {
    let text = decode_text(&read_data(argument, TEXT_BYTES_MAX, world)?);
    let text = text.map_err(|error| Failure::new(format!("Error! The input {error}")))?;
    if is_source(argument) && text.trim().is_empty() {
        let source = argument.strip_prefix('@').unwrap_or("Standard input");
        return Err(Failure::new(format!(
            "Error! {source} is empty, so nothing was changed"
        )));
    }
    Ok(text)
}

/// Like [`read_text`], for a secret, which has no white space around it.
pub(super) fn read_secret(argument: &str, world: &mut World) -> Result<String, Failure> {
    Ok(read_text(argument, world)?.trim().to_owned())
}

/// The argument by which [`read_text`] reads a FILE argument, in which `-` is standard input.
pub(super) fn as_source(file: &str) -> String {
    if file == "-" {
        file.to_owned()
    } else {
        format!("@{file}")
    }
}
