//! How `provider=exec` and the plug-ins start a program, and report its failure.

use std::collections::BTreeMap;

use crate::{Command, ExecError, Io, Kind, Limits, Output, ResolveError};

/// The variables that every program gets.
const VARIABLES: &[&str] = &["PATH", "HOME", "LANG"];

/// The default `PATH` for the program.
pub const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The command that runs `argv` within the limits of a lookup. It also gets the variables `more`.
pub fn command<'a>(
    io: &Io,
    limits: &Limits,
    argv: Vec<String>,
    more: impl Iterator<Item = &'a str>,
) -> Command {
    let names = VARIABLES.iter().copied().chain(more);
    let passed = names.filter_map(|name| Some((name.to_owned(), io.environment().value(name)?)));
    let mut environment: BTreeMap<String, String> = passed.collect();
    let path = || PATH.to_owned();
    environment.entry("PATH".to_owned()).or_insert_with(path);
    Command {
        argv,
        environment,
        // Limit the program to 90% of the lookup's timeout. If the program hangs, the error then names
        // the program and is not just a generic lookup timeout.
        deadline: limits.deadline.mul_f64(0.9),
        output_bytes_max: limits.body_bytes,
    }
}

pub const fn kind(error: &ExecError) -> Kind {
    match error {
        ExecError::Deadline { .. } => Kind::Timeout,
        ExecError::TooLarge { .. } => Kind::Answer,
        ExecError::Unsafe { .. } => Kind::Denied,
        ExecError::Failed { .. } => Kind::Unavailable,
    }
}

/// Adds the program's exit code and the last line of its stderr to `error`.
pub fn with_exit_status(error: ResolveError, output: &Output) -> ResolveError {
    let end = output.code.map_or_else(
        || "ended by a signal".to_owned(),
        |code| format!("exit code {code}"),
    );
    with_last_line(error.with("end", &end), &output.stderr)
}

/// Adds the last line of a program's stderr to `error`.
pub fn with_last_line(error: ResolveError, stderr: &[u8]) -> ResolveError {
    let text = String::from_utf8_lossy(stderr);
    match text.lines().map(str::trim).rfind(|line| !line.is_empty()) {
        Some(line) => error.with("message", line),
        None => error,
    }
}
