//! Parses the output of a program: words, JSON lines, or a JSON list.
//!
//! This module does no I/O. Errors are sentence fragments such as "is empty", which the caller
//! prefixes with "the output".

use crate::common::host_port;
use crate::common::list::{self, Entry};
use crate::{Host, Instance};

/// Parses a program's standard output into instances.
pub(super) fn instances(stdout: &[u8], call: &'static str) -> Result<Vec<Instance>, String> {
    let text = crate::decode_text(stdout).map_err(|_no_text| "is not UTF-8")?;
    let text = text.trim();
    if text.is_empty() {
        return Err("is empty; print `[]` for no addresses".to_owned());
    }
    let invalid = |error: serde_json::Error| format!("is invalid: {error}");
    // A leading `[` does not imply JSON: it also starts an IPv6 address such as `[fd00::1]:8301`.
    // So a JSON error is reported only if the output looks like a JSON list.
    match serde_json::from_str::<Vec<Entry>>(text) {
        Ok(list) => return list::instances(list, call),
        Err(error) if is_json_list(text) => return Err(invalid(error)),
        Err(_no_list) => {}
    }
    if text.starts_with('{') {
        let lines = text.lines().filter(|line| !line.trim().is_empty());
        let entries: Result<Vec<Entry>, _> = lines.map(serde_json::from_str).collect();
        return list::instances(entries.map_err(invalid)?, call);
    }
    text.split_whitespace()
        .map(|word| address(word, call))
        .collect()
}

/// Returns `true` if `text` starts like a JSON array, as opposed to an address such as `[::1]:80`.
fn is_json_list(text: &str) -> bool {
    let inside = text.strip_prefix('[').map(str::trim_start);
    inside.is_some_and(|inside| inside.starts_with(['"', '{', '[', ']']))
}

/// Parses one word of the program's output as `ip`, `ip:port` or `name:port`, optionally in double
/// quotes. A name needs a port. Otherwise the words of a stray log message would be taken for host
/// names.
fn address(word: &str, call: &'static str) -> Result<Instance, String> {
    let word = word.strip_circumfix('"', '"').unwrap_or(word);
    if word.contains('%') {
        return Err(format!(
            "has `{word}`, which others cannot reach: its zone is this machine's"
        ));
    }
    match host_port::parse(word)? {
        (Host::Name(_), None) => Err(format!(
            "has `{word}`, which is neither an address nor a name with a port"
        )),
        _ => list::instance(word, call),
    }
}
