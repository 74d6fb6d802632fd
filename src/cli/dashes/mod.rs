//! Rewrites Go-style arguments such as `-node a` to the form that clap expects, `--node=a`.
//!
//! Consul parses its arguments with Go's `flag` package. There, `-name` and `--name` mean the same.
//! A value can be written as `-name value` or `-name=value`, but a boolean value needs the `=`.
//! Flag parsing stops at `--`, or at the first argument that is not a flag.
//!
//! This module does no I/O.

use std::any::TypeId;
use std::error::Error as _;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

use clap::builder::PossibleValue;
use clap::{Arg, ArgAction, Command};
use quorate_config::{nearest, parse_switch, replacing_join};

/// Without these flags, a command would print a secret, work on another directory, or make a new token.
const PATHS_THAT_MATTER: [&str; 3] = ["out", "data-dir", "join-token-file"];

/// An invalid command-line flag. If Go's `flag` package has an error for the same mistake, this
/// error's message starts with Go's wording.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum FlagError {
    /// The command has no such flag.
    #[error("flag provided but not defined: -{name}{}", did_you_mean(name, nearest.as_deref()))]
    Unknown {
        /// The given name, without dashes.
        name: String,
        /// The flag that may have been meant.
        nearest: Option<String>,
    },
    /// The last argument is a flag that needs a value.
    #[error("flag needs an argument: -{name}")]
    NoValue { name: String },
    /// A boolean flag with a value other than true or false.
    #[error("invalid boolean value {value:?} for -{name}; use true or false")]
    Switch { name: String, value: String },
    /// Three dashes, or no name before the `=`.
    #[error("bad flag syntax: {word}")]
    Syntax { word: String },
    /// A value that the flag does not accept.
    #[error("invalid value {value:?} for flag -{name}: {why}")]
    Value {
        name: String,
        value: String,
        /// What is wrong, or what to write.
        why: String,
    },
    /// A flag that is not UTF-8.
    #[error("flag is not UTF-8: {word}")]
    Encoding {
        /// The word, with invalid bytes replaced.
        word: String,
    },
}

fn did_you_mean(name: &str, nearest: Option<&str>) -> String {
    if let Some(entry) = replacing_join(name) {
        return format!("; write -retry-join \"{entry}\"");
    }
    nearest.map_or_default(|name| format!("; did you mean -{name}?"))
}

/// Converts Go-style arguments such as `-node a` to clap's form, `--node=a`. The first item of
/// `words` is the program name.
///
/// Flags of subcommands are converted too. A flag whose value is optional has to be declared with
/// `require_equals`. `-h` and `-help` become clap's own flag, unless the command
/// has flags with these names.
///
/// Arguments that Go's parser would reject are dropped and returned as errors. If an unknown flag
/// is followed by a word without a dash, that word is taken to be the flag's value.
pub(super) fn from_go_style(
    mut command: &Command,
    words: impl IntoIterator<Item = OsString>,
) -> (Vec<OsString>, Vec<FlagError>) {
    let mut words = Vec::from_iter(words).into_iter();
    let mut converted: Vec<OsString> = words.next().into_iter().collect();
    let mut errors = Vec::new();
    let mut follows_unknown = false;
    while let Some(word) = words.next() {
        if word == "--" {
            converted.push(word);
            break;
        }
        let may_be_value = std::mem::take(&mut follows_unknown);
        let flag = match split(&word) {
            Ok(flag) => flag,
            Err(error) => {
                errors.push(error);
                continue;
            }
        };
        if let Some((name, value)) = flag {
            if may_be_value && name.starts_with(|c: char| c.is_ascii_digit()) {
                continue;
            }
            match convert_flag(command, name, value, &mut words) {
                Ok(word) => converted.extend(word),
                Err(error) => {
                    follows_unknown = value.is_none() && matches!(error, FlagError::Unknown { .. });
                    errors.push(error);
                }
            }
            continue;
        }
        if let Some(inner) = command.find_subcommand(&word) {
            command = inner;
            converted.push(word);
            continue;
        }
        if may_be_value {
            continue;
        }
        // Go stops parsing flags at the first positional argument. Insert `--` to make clap do the
        // same. If a subcommand is expected here, omit the `--` so that clap reports an unknown
        // subcommand.
        if !command.has_subcommands() {
            if asks_for_help(command, words.as_slice()) {
                converted.push(OsString::from("--help"));
            }
            converted.push(OsString::from("--"));
        }
        converted.push(word);
        break;
    }
    converted.extend(words);
    (converted, errors)
}

/// As in Consul, a help flag also counts among the `arguments`, up to a `--`. The arguments of a
/// program that the command runs, such as `df -h`, are left to that program.
fn asks_for_help(command: &Command, arguments: &[OsString]) -> bool {
    let mut before_dashes = arguments.iter().take_while(|word| *word != "--");
    !matches!(command.get_name(), "lock" | "watch")
        && before_dashes.any(|word| matches!(word.to_str(), Some("-h" | "-help" | "--help")))
}

/// A flag: its name, and its value if one follows after `=`.
type Flag<'w> = (&'w str, Option<&'w str>);

/// Splits a flag into its name and its value; `None` if the word is not a flag.
fn split(word: &OsStr) -> Result<Option<Flag<'_>>, FlagError> {
    let is_flag = word.as_encoded_bytes().starts_with(b"-") && word != "-";
    if !is_flag {
        return Ok(None);
    }
    let Some(text) = word.to_str() else {
        let word = word.to_string_lossy().into_owned();
        return Err(FlagError::Encoding { word });
    };
    let bare = text.strip_prefix("--").or_else(|| text.strip_prefix('-'));
    let bare = bare.unwrap_or(text);
    if bare.is_empty() || bare.starts_with(['-', '=']) {
        return Err(FlagError::Syntax {
            word: text.to_owned(),
        });
    }
    Ok(Some(match bare.split_once('=') {
        Some((name, value)) => (name, Some(value)),
        None => (bare, None),
    }))
}

/// Converts a Go-style flag such as `-name` to clap's syntax. If the flag's value is a separate
/// argument, takes that argument from `words`.
fn convert_flag(
    command: &Command,
    name: &str,
    value: Option<&str>,
    words: &mut impl Iterator<Item = OsString>,
) -> Result<Option<OsString>, FlagError> {
    let Some(arg) = command.get_arguments().find(|arg| is_named(arg, name)) else {
        if matches!(name, "h" | "help") {
            return Ok(Some("--help".into()));
        }
        let names = command.get_arguments().filter_map(Arg::get_long);
        return Err(FlagError::Unknown {
            name: name.to_owned(),
            nearest: nearest(name, names).map(str::to_owned),
        });
    };
    let dashed = match (arg.get_long(), arg.get_short()) {
        (Some(long), _) => format!("--{long}"),
        (None, Some(short)) => format!("-{short}"),
        (None, None) => format!("--{name}"),
    };
    let name = name.to_owned();
    if !arg.get_action().takes_values() {
        let value = value.unwrap_or("true");
        let is_on = parse_switch(value).ok_or_else(|| FlagError::Switch {
            name,
            value: value.to_owned(),
        })?;
        return Ok(is_on.then(|| OsString::from(dashed)));
    }
    let mut converted = OsString::from(dashed);
    let value = match value {
        Some(value) => OsString::from(value),
        None if has_optional_value(arg) => return Ok(Some(converted)),
        None => words
            .next()
            .ok_or_else(|| FlagError::NoValue { name: name.clone() })?,
    };
    // Ignore an empty path: scripts pass `-ca-file="$CA"` even if `CA` is unset.
    let is_one_path = arg.get_value_parser().type_id() == TypeId::of::<PathBuf>()
        && matches!(arg.get_action(), ArgAction::Set);
    if is_one_path && value.is_empty() {
        if !PATHS_THAT_MATTER.contains(&name.as_str()) {
            return Ok(None);
        }
        let (value, why) = (String::new(), super::values::EMPTY.to_owned());
        return Err(FlagError::Value { name, value, why });
    }
    if let Some(why) = why_invalid(arg, &value) {
        let value = value.to_string_lossy().into_owned();
        return Err(FlagError::Value { name, value, why });
    }
    converted.push("=");
    converted.push(value);
    Ok(Some(converted))
}

/// Validates `value` for the flag `arg`, and returns a message if the value is invalid. clap stops
/// at its first error, so values are checked one at a time in order to report every error.
fn why_invalid(arg: &Arg, value: &OsStr) -> Option<String> {
    let alone = Arg::new("value")
        .value_parser(arg.get_value_parser().clone())
        .ignore_case(arg.is_ignore_case_set());
    let command = Command::new("").no_binary_name(true).arg(alone);
    let error = command
        .try_get_matches_from([OsStr::new("--"), value])
        .err()?;
    let possible = arg.get_possible_values();
    let possible: Vec<&str> = possible.iter().map(PossibleValue::get_name).collect();
    Some(match error.source() {
        Some(why) if why.is::<std::num::ParseIntError>() => format!("{why}; expected an integer"),
        Some(why) => why.to_string(),
        // The value is an empty path or is not UTF-8. Let clap report the error later.
        None if possible.is_empty() => return None,
        None => format!("expected one of {}", possible.join(", ")),
    })
}

fn is_named(arg: &Arg, name: &str) -> bool {
    let mut letters = name.chars();
    let letter = letters.next().filter(|_| letters.next().is_none());
    let aliases = arg.get_all_aliases().unwrap_or_default();
    arg.get_long() == Some(name)
        || aliases.contains(&name)
        || (letter.is_some() && arg.get_short() == letter)
}

/// Whether the value is optional.
fn has_optional_value(arg: &Arg) -> bool {
    arg.get_num_args()
        .is_some_and(|range| range.min_values() == 0)
}

#[cfg(test)]
mod tests;
