//! `provider=exec`: runs a program and reads addresses from its output.
//!
//! The protocol is that of <https://github.com/hashicorp/go-netaddrs>, accessed in 2026. On
//! success, the program prints addresses separated by white space and exits with code 0. On
//! failure, it prints the reason on standard error and exits with another code. This provider also
//! supports ports, JSON output, quotes in the command, and an exit code for incomplete results.
//!
//! The output is rejected if it is empty or contains any invalid word. To report no addresses, the
//! program prints `[]`.
//!
//! The command is not passed to a shell. To protect secrets, the program inherits only `PATH`,
//! `HOME`, `LANG` and the variables listed in the `environment` key. Errors quote the last line of
//! the program's standard error, so the program must not print secrets there.

mod argv;
mod printed;
#[cfg(test)]
mod tests;

use std::time::Duration;

use crate::common::keys::check_number;
use crate::common::program::{self, kind, with_exit_status};
use crate::{
    ADDRESS_KEYS, About, Command, Definition, Key, Kind, Lookup, Query, ResolveError, Seen,
};

const NAME: &str = "exec";

const ABOUT: About = About {
    finds: "the addresses that a program prints",
    credentials: "the program's own; `environment` names the variables that it needs",
    permissions: "running the program, which must not be writable for every user",
    link: "https://github.com/hashicorp/go-netaddrs",
};

const KEYS: &[Key] = &[
    Key::filled(
        "command",
        "absolute path of the program and its arguments, with quotes as in a shell; no shell runs",
    )
    .checked(|text| argv::split(text).map(drop)),
    Key::optional(
        "environment",
        "variables to pass on, separated by commas, besides `PATH`, `HOME` and `LANG`",
    )
    .checked(check_names),
    Key::optional(
        "partial_code",
        "exit code with which the program reports an incomplete list",
    )
    .checked(|text| check_number(text, 1..=255)),
    Key::optional(
        "timeout",
        "seconds until the program and its children are killed; default: 27, which is 90 % of the lookup timeout",
    )
    .checked(check_timeout),
];

/// The operation name shown in errors and diagnostic output.
const CALL: &str = "run the program";

pub(crate) const PROVIDER: Definition = Definition {
    keys: &[KEYS, ADDRESS_KEYS],
    ..Definition::new(NAME, &ABOUT, |lookup, seen| Box::pin(read(lookup, seen)))
};

async fn read(lookup: Lookup<'_>, seen: &mut Seen) -> Result<(), ResolveError> {
    let command = command(lookup)?;
    let program = command.argv.first().cloned().unwrap_or_default();
    let error = |kind| ResolveError::new(kind, NAME, CALL).with("program", &program);
    let mut stderr = Vec::new();
    let output = lookup.io.exec().run(command, None, &mut stderr).await;
    let output = output.map_err(|cause| {
        program::with_last_line(error(kind(&cause)), &stderr).with_source(cause)
    })?;
    let is_partial = output.code == code(lookup.query) && output.code.is_some();
    if output.code != Some(0) && !is_partial {
        return Err(with_exit_status(error(Kind::Unavailable), &output));
    }
    let instances = printed::instances(&output.stdout, CALL).map_err(|why| {
        with_exit_status(
            error(Kind::Answer).with("reply", &format!("the output {why}")),
            &output,
        )
    })?;
    seen.instances.extend(instances);
    if is_partial {
        seen.gap(
            "part of the program's results",
            with_exit_status(error(Kind::Unavailable), &output),
        );
    }
    Ok(())
}

fn command(lookup: Lookup<'_>) -> Result<Command, ResolveError> {
    let text = lookup.query.value("command").unwrap_or_default();
    let argv = argv::split(text).map_err(|why| {
        let error = ResolveError::new(Kind::Query, NAME, "check the query");
        error.with("command", &why)
    })?;
    let mut command = program::command(
        lookup.io,
        lookup.limits,
        argv,
        lookup.query.items("environment"),
    );
    command.deadline =
        timeout(lookup.query).map_or(command.deadline, |it| it.min(command.deadline));
    Ok(command)
}

fn code(query: &Query) -> Option<i32> {
    query.value("partial_code")?.parse().ok()
}

fn timeout(query: &Query) -> Option<Duration> {
    let seconds = query.value("timeout")?.parse().ok()?;
    Some(Duration::from_secs(seconds))
}

fn check_timeout(text: &str) -> Result<(), String> {
    match text.parse::<u16>() {
        Ok(seconds) if seconds > 0 => Ok(()),
        _ => Err(format!(
            "must be a number of seconds from 1 to 65535, not `{text}`"
        )),
    }
}

fn check_names(list: &str) -> Result<(), String> {
    let is_name = |name: &str| {
        let letters = |c: u8| c.is_ascii_alphanumeric() || c == b'_';
        !name.is_empty() && name.bytes().all(letters)
    };
    match list.split(',').map(str::trim).find(|name| !is_name(name)) {
        Some(wrong) => Err(format!("has `{wrong}`, which is not a variable name")),
        None => Ok(()),
    }
}
