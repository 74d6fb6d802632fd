//! Parses a command line with clap, or returns the help or error message to print instead.

use std::ffi::OsString;

use clap::error::{ContextKind, ErrorKind};
use clap::{ArgMatches, Command};

use super::dashes::{FlagError, from_go_style};
use super::{AGENT, DONE, FAILED, NO_COMMAND, World, absent, agent, help};

/// Flags that print the version. They are used without a subcommand, as in `quorate -v`.
const VERSION: [&str; 4] = ["-v", "--v", "-version", "--version"];

const HELP: [&str; 3] = ["-h", "-help", "--help"];

/// In Consul, this flag adds tab completion to the user's shell start-up files. Quorate accepts it
/// so that installation scripts keep working, but only prints setup instructions.
const AUTOCOMPLETE: [&str; 2] = ["-autocomplete-install", "--autocomplete-install"];

/// A help or error message to print instead of running a command.
#[derive(Debug)]
pub(super) struct EarlyExit {
    text: String,
    code: u8,
}

impl EarlyExit {
    const fn new(text: String, code: u8) -> Self {
        Self { text, code }
    }

    /// Prints requested help on standard output, and errors on standard error. Returns the exit
    /// code.
    pub(super) fn print(self, world: &mut World) -> u8 {
        let text = self.text.trim_end();
        if self.code == DONE {
            world.out.line(text);
        } else {
            world.out.problem(text);
        }
        self.code
    }
}

/// Parses a command line. The first word is the name of the program.
pub(super) fn parse(
    command: &mut Command,
    mut words: Vec<OsString>,
) -> Result<ArgMatches, EarlyExit> {
    if let Some(word) = words.get_mut(1)
        && VERSION.iter().any(|name| word == name)
    {
        *word = "version".into();
    }
    if words
        .get(1)
        .is_some_and(|word| AUTOCOMPLETE.iter().any(|name| word == name))
    {
        let text = "No file was changed; `quorate completion -h` shows how to set up completion.";
        return Err(EarlyExit::new(text.to_owned(), DONE));
    }
    if words.get(1).is_some_and(|word| word == "help") {
        words.remove(1);
        words.push("--help".into());
    }
    // `consul --help members` shows the help of `members`. The entrypoint of Consul's image relies
    // on it to tell commands from other programs.
    if let [_, help, rest @ ..] = words.as_slice()
        && HELP.iter().any(|name| help == name)
        && rest
            .first()
            .is_some_and(|it| command.find_subcommand(it).is_some())
    {
        let help = words.remove(1);
        words.push(help);
    }
    if let Some(text) = absent::explain(&words) {
        return Err(EarlyExit::new(text, NO_COMMAND));
    }
    let is_command = words
        .get(1)
        .is_some_and(|word| command.find_subcommand(word).is_some());
    let wrong = if is_command { FAILED } else { NO_COMMAND };
    let (converted, errors) = from_go_style(command, words.clone());
    if !errors.is_empty() {
        let below = named(command, &words);
        let name = below.get_bin_name().unwrap_or_else(|| below.get_name());
        let line = |error: &FlagError| match error {
            FlagError::Unknown { nearest: None, .. } => {
                format!("{error}; `{name} -h` lists the flags")
            }
            _ => error.to_string(),
        };
        let mut lines: Vec<String> = errors.iter().map(line).collect();
        // Also report invalid values of `agent` flags. clap accepts any string for those flags, so
        // run the configuration loader to check them.
        if let Ok(matches) = command.try_get_matches_from_mut(converted)
            && let Some(matches) = matches.subcommand_matches(AGENT)
        {
            lines.extend(agent::invalid_values(matches));
        }
        return Err(EarlyExit::new(lines.join("\n"), wrong));
    }
    let parsed = command.try_get_matches_from_mut(converted);
    parsed.map_err(
        |error| match (error.kind(), error.get(ContextKind::InvalidSubcommand)) {
            (ErrorKind::DisplayHelp, _) => EarlyExit::new(error.to_string(), DONE),
            (ErrorKind::InvalidSubcommand, Some(word)) => {
                let text = help::unknown(named(command, &words), &word.to_string());
                EarlyExit::new(text, wrong)
            }
            _ => EarlyExit::new(error.to_string(), wrong),
        },
    )
}

/// The subcommand that a command line begins with, such as `kv get` for `quorate kv get a`.
pub(super) fn named<'c>(root: &'c Command, words: &[OsString]) -> &'c Command {
    let mut below = root;
    for word in words.iter().skip(1) {
        let Some(found) = below.find_subcommand(word) else {
            break;
        };
        below = found;
    }
    below
}
