//! Formats a log line as text or JSON.
//!
//! The format is Consul's (Go's `hclog`), except that line breaks in values are escaped. So one
//! line is always one event, and a crafted name or error cannot forge log lines.

use std::borrow::Cow;
use std::fmt::{self, Write};
use std::time::SystemTime;

use serde_json::{Map, Value};

use super::Level;
use super::time::{Precision, format_time};

/// The log output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Format {
    /// Consul's text format. The default.
    #[default]
    Text,
    /// One JSON object per line, with Consul's keys (`-log-json`).
    Json,
}

/// Fields in the order they were given.
pub(super) type Fields = Vec<(&'static str, Value)>;

/// One event, ready to be written.
#[derive(Debug, Clone)]
pub(super) struct Line<'a> {
    pub(super) time: SystemTime,
    pub(super) level: Level,
    /// The target of the `tracing` event. It is either a logger name, such as `agent`, or a module
    /// path.
    pub(super) target: &'a str,
    pub(super) message: String,
    pub(super) fields: Fields,
}

impl Line<'_> {
    /// Formats the line, including the trailing newline.
    pub(super) fn render(self, format: Format) -> String {
        let mut out = String::with_capacity(160);
        let written = match format {
            Format::Text => self.write_text(&mut out),
            Format::Json => self.write_json(&mut out),
        };
        // Writing to a `String` cannot fail, so an error must come from formatting one of the
        // logged values.
        if written.is_err() {
            out.push_str("(a field cannot be written)");
        }
        out.push('\n');
        out
    }

    fn write_text(&self, out: &mut String) -> fmt::Result {
        out.push_str(&format_time(self.time, Precision::Millis));
        let level = match self.level {
            Level::Trace => "[TRACE]",
            Level::Debug => "[DEBUG]",
            Level::Info => "[INFO] ",
            Level::Warn => "[WARN] ",
            Level::Error => "[ERROR]",
        };
        write!(out, " {level} {}: ", logger(self.target))?;
        write_escaped(out, &self.message)?;
        if !self.fields.is_empty() {
            out.push(':');
        }
        for (name, value) in &self.fields {
            write!(out, " {name}=")?;
            match value {
                Value::String(text) if needs_quotes(text) => {
                    out.push('"');
                    write_escaped(out, &text.replace('\\', "\\\\").replace('"', "\\\""))?;
                    out.push('"');
                }
                Value::String(text) => out.push_str(text),
                other => write!(out, "{other}")?,
            }
        }
        Ok(())
    }

    fn write_json(self, out: &mut String) -> fmt::Result {
        let mut object = Map::new();
        for (name, value) in self.fields {
            object.insert(name.to_owned(), value);
        }
        let standard = [
            ("@level", self.level.as_str().to_owned()),
            ("@message", self.message),
            ("@module", logger(self.target).into_owned()),
            ("@timestamp", format_time(self.time, Precision::Micros)),
        ];
        for (name, text) in standard {
            object.insert(name.to_owned(), Value::String(text));
        }
        write!(out, "{}", Value::Object(object))
    }
}

/// Maps a `tracing` target to a logger name in Consul's style: `quorate::join` becomes
/// `agent.join`. Dependencies keep their own names.
fn logger(target: &str) -> Cow<'_, str> {
    let mut path = target.split("::");
    match (path.next(), path.next()) {
        (Some("quorate"), None | Some("agent")) => "agent".into(),
        (Some("quorate"), Some("raft")) => "agent.server.raft".into(),
        (Some("quorate"), Some(module)) => format!("agent.{module}").into(),
        (Some("quorate_providers"), _) => "agent.providers".into(),
        (_, Some(_)) => target.replace("::", ".").into(),
        (_, None) => target.into(),
    }
}

/// As in `hclog`, values with whitespace, quotes or control characters are quoted.
fn needs_quotes(text: &str) -> bool {
    text.chars()
        .any(|c| c.is_whitespace() || c.is_control() || c == '"')
}

/// Writes a string with control characters escaped in Rust's syntax. Common escapes, such as `\n`,
/// look the same as in Consul's logs.
fn write_escaped(out: &mut String, text: &str) -> fmt::Result {
    for c in text.chars() {
        if c.is_control() {
            write!(out, "{}", c.escape_default())?;
        } else {
            out.push(c);
        }
    }
    Ok(())
}
