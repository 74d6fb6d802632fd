//! The `config explain` command. It prints the value of each agent setting, and says which file,
//! flag or default supplied that value.

use clap::{ArgMatches, Args as _, Command, FromArgMatches as _};
use quorate_config as config;
use serde_json::json;

use super::agent::{check_query, config_failure};
use super::format::{Format, print_json};
use super::table::columns;
use super::{Failure, World};

/// Builds the `config` command. Its `explain` subcommand accepts all flags of `agent`.
pub(super) fn command() -> Command {
    let explain = Format::augment_args(config::command())
        .name("explain")
        .about("Show every setting with its value, and the file and line, flag or default that set it")
        .long_about(
            "Show every setting with its value, and the file and line, flag or default that set it. \
             Takes the flags of `agent`, and starts nothing. Secrets are hidden.",
        )
        .after_help("Example:\n  quorate config explain -config-dir /etc/consul.d");
    Command::new("config")
        .about("Explain the configuration of an agent")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(explain)
}

/// Prints the settings. `matches` holds the parsed arguments of `config explain`.
pub(super) fn run(matches: &ArgMatches, world: &mut World) -> Result<(), Failure> {
    let explained =
        config::explain(matches, check_query).map_err(|errors| config_failure(&errors))?;
    if Format::from_arg_matches(matches).is_ok_and(Format::is_json) {
        let object = |one: &config::Explained| json!({"Key": one.key, "Value": one.value, "From": one.from, "Note": one.note});
        return print_json(&explained.iter().map(object).collect::<Vec<_>>(), world);
    }
    let row = |one: config::Explained| {
        let from = one.from.join(", ");
        let note = one.note.map_or_default(|note| format!(" ({note})"));
        vec![
            one.key.to_owned(),
            one.value.to_string(),
            format!("{from}{note}"),
        ]
    };
    for line in columns(&explained.into_iter().map(row).collect::<Vec<_>>()) {
        world.out.line(line.trim_end());
    }
    Ok(())
}
