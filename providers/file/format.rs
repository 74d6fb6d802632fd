//! Parses the content of a file: JSON, YAML, or one host per line.
//!
//! This module does no I/O. Errors are sentence fragments such as "is empty", which the caller
//! prefixes with "the list".

use std::path::Path;

use crate::Instance;
use crate::common::list::{self, Entry};
use crate::common::yaml;

/// The format of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Json,
    Yaml,
    Lines,
}

impl Format {
    /// Chooses the file's format. `word` is the format given in the query, if any. Otherwise the
    /// file extension decides.
    pub(super) fn choose(word: Option<&str>, path: &Path) -> Self {
        let ending = path.extension().and_then(|ending| ending.to_str());
        let ending = ending.map(str::to_lowercase);
        match (word, ending.as_deref()) {
            (Some("yaml"), _) => Self::Yaml,
            (Some("lines"), _) => Self::Lines,
            (Some("json"), _) | (_, Some("json")) => Self::Json,
            (_, Some("yaml" | "yml")) => Self::Yaml,
            _ => Self::Lines,
        }
    }
}

/// Parses the hosts in a file's content. Empty content is an error, because another program may
/// still be writing the file.
pub(super) fn instances(
    format: Format,
    text: &str,
    call: &'static str,
) -> Result<Vec<Instance>, String> {
    if text.trim().is_empty() {
        return Err("is empty; write `[]` or a comment line for no hosts".to_owned());
    }
    let list: Vec<Entry> = match format {
        Format::Lines => return lines(text, call),
        Format::Json => {
            serde_json::from_str(text).map_err(|error| format!("is invalid: {error}"))?
        }
        Format::Yaml => {
            let value = yaml::parse(text)?;
            serde_json::from_value(value).map_err(|error| format!("is invalid: {error}"))?
        }
    };
    list::instances(list, call)
}

/// Parses one host per line, each with an optional port. `#` begins a comment.
fn lines(text: &str, call: &'static str) -> Result<Vec<Instance>, String> {
    let mut instances = Vec::new();
    for (line, number) in text.lines().zip(1_u32..) {
        let host = line
            .split_once('#')
            .map_or(line, |(host, _comment)| host)
            .trim();
        if !host.is_empty() {
            let one = list::instance(host, call);
            instances.push(one.map_err(|why| format!("{why} (line {number})"))?);
        }
    }
    Ok(instances)
}
