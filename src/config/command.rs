//! The command line of the agent. Its flags are generated from the table of settings.

use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches, Command};
use quorate_base::types::{Address, parse_switch};

use super::error::ConfigError;
use super::mask;
use super::settings::{self, Kind, Setting};

/// Flags that have no equivalent in a configuration file. Each string is both the flag's name and
/// its clap id.
const DEV: &str = "dev";
const CONFIG_FILE: &str = "config-file";
const CONFIG_DIR: &str = "config-dir";
const CONFIG_FORMAT: &str = "config-format";
const HCL: &str = "hcl";

/// The clap id for positional arguments. `agent` takes none, and collects them only to report an
/// error.
const EXTRA: &str = "extra";

/// The `--help` heading for flags that say where the configuration comes from, such as
/// `-config-file`.
const SOURCES_HEADING: &str = "Configuration sources";

/// Builds the clap command for `agent`.
///
/// Every flag accepts any string at this stage. [`load`](super::load) validates the values later,
/// so that it can report all errors together.
pub fn command() -> Command {
    Command::new("agent")
        .about("Run an agent")
        .long_about(
            "Run an agent until it is told to stop.\n\nSettings come from the defaults, then \
             files and directories in the order given, then flags, then -hcl; the last one wins. \
             Lists are concatenated, with values from flags first. Flags take one dash or two.",
        )
        .after_help("Example:\n  quorate agent -config-dir=/etc/quorate.d")
        .args_override_self(true)
        .args(source_args())
        .args(settings::all().filter_map(setting_arg))
        .arg(
            Arg::new(EXTRA)
                .num_args(0..)
                .action(ArgAction::Append)
                .hide(true),
        )
}

fn source_args() -> [Arg; 5] {
    let arg = |name: &'static str| Arg::new(name).long(name).help_heading(SOURCES_HEADING);
    [
        switch(arg(DEV)).help(
            "Run a single-server cluster in memory, listening only on 127.0.0.1. For development \
             only: no data is saved.",
        ),
        arg(CONFIG_FILE)
            .value_name("PATH")
            .value_parser(clap::value_parser!(PathBuf))
            .action(ArgAction::Append)
            .help("File to read settings from: .hcl, .json or .toml. May be repeated."),
        arg(CONFIG_DIR)
            .value_name("PATH")
            .value_parser(clap::value_parser!(PathBuf))
            .action(ArgAction::Append)
            .help(
                "Directory whose .hcl, .json and .toml files are read in alphabetical order. May \
                 be repeated.",
            ),
        arg(CONFIG_FORMAT)
            .value_name("FORMAT")
            .help("Format of all files, regardless of their extension: hcl, json or toml."),
        arg(HCL)
            .value_name("TEXT")
            .action(ArgAction::Append)
            .help("Settings in HCL, applied after all other sources. May be repeated."),
    ]
}

/// A flag that may be given alone, or as `=true` or `=false`.
fn switch(arg: Arg) -> Arg {
    arg.num_args(0..=1)
        .require_equals(true)
        .default_missing_value("true")
        .value_name("BOOL")
}

fn setting_arg(setting: &Setting) -> Option<Arg> {
    let flag = setting.flag?;
    let default = setting
        .default
        .map_or_default(|default| format!(" [default: {default}]"));
    let arg = Arg::new(flag)
        .long(flag)
        .help_heading(setting.heading)
        .hide(!setting.is_used())
        .help(format!("{}{default}", setting.doc));
    Some(match setting.kind {
        Kind::Switch => switch(arg),
        Kind::Integer => arg.value_name("NUMBER").allow_negative_numbers(true),
        Kind::Duration => arg.value_name("DURATION"),
        Kind::Text => arg.value_name("TEXT"),
        Kind::List => arg.value_name("TEXT").action(ArgAction::Append),
        Kind::Map => arg.value_name("NAME:VALUE").action(ArgAction::Append),
    })
}

/// The arguments of `quorate agent`, not yet validated.
#[derive(Clone, Default)]
pub struct CommandLine {
    /// The value of `-dev`.
    pub dev: Option<String>,
    /// Paths of `-config-file` and `-config-dir`, in the order given.
    pub paths: Vec<PathBuf>,
    /// The value of `-config-format`.
    pub format: Option<String>,
    /// The configuration snippets passed with `-hcl` flags, in command-line order.
    pub(super) fragments: Vec<String>,
    /// The settings that were given as flags, with their values, in the order of `settings::all`.
    pub(super) flags: Vec<(&'static Setting, String)>,
    /// The positional arguments.
    pub(super) extra: Vec<String>,
}

impl CommandLine {
    /// A command line that names only files and folders.
    pub fn of_paths(paths: Vec<PathBuf>) -> Self {
        Self {
            paths,
            ..Self::default()
        }
    }

    /// Extracts the flags of `quorate agent` from a parsed command line. The parser does not have
    /// to be [`command()`]: a flag that the parser does not define counts as not given.
    pub fn from_matches(matches: &ArgMatches) -> Self {
        let flags = settings::all().flat_map(|setting| {
            let texts = setting.flag.map_or_default(|flag| texts(matches, flag));
            texts.into_iter().map(move |text| (setting, text))
        });
        Self {
            dev: texts(matches, DEV).pop(),
            paths: paths(matches),
            format: texts(matches, CONFIG_FORMAT).pop(),
            fragments: texts(matches, HCL),
            flags: flags.collect(),
            extra: texts(matches, EXTRA),
        }
    }

    /// Returns an error if there are positional arguments, which `quorate agent` does not accept.
    /// Flag parsing stops at the first such argument, as in Go, so any later flags were not read.
    pub(super) fn extra_error(&self) -> Option<ConfigError> {
        let first = self.extra.first()?;
        let extra = self.extra.join(" ");
        let mut lists = self
            .flags
            .iter()
            .filter(|(setting, _)| setting.kind == Kind::List);
        let query = lists
            .clone()
            .find(|(_, text)| text.starts_with("provider=") && !text.contains(char::is_whitespace));
        let (arguments, hint) =
            if let Some((setting, query)) = query.filter(|_| first.contains('=')) {
                // The user probably forgot to quote a `provider=...` string, so the shell split it.
                // Put it back together before redacting, because the provider determines which keys
                // are secret.
                let shown = mask::query(&format!("{query} {extra}"));
                let shown = shown
                    .strip_prefix(query.as_str())
                    .map(|rest| rest.trim().to_owned());
                let flag = setting.flag.unwrap_or_default();
                (
                    shown.unwrap_or_else(|| mask::query(&extra)),
                    format!("; put the whole string in quotes: -{flag} \"{query} ...\""),
                )
            } else {
                let listed = lists.next_back().and_then(|(setting, _)| setting.flag);
                let hint = match listed.filter(|_| first.parse::<Address>().is_ok()) {
                    Some(flag) => format!("; repeat -{flag} before each address"),
                    None if parse_switch(first).is_some() => {
                        "; a boolean flag takes its value after `=`, as in -server=false".to_owned()
                    }
                    None => String::new(),
                };
                (mask::query(&extra), hint)
            };
        Some(ConfigError::Arguments { arguments, hint })
    }
}

fn texts(matches: &ArgMatches, id: &str) -> Vec<String> {
    let found = matches.try_get_many::<String>(id).ok().flatten();
    found.into_iter().flatten().cloned().collect()
}

/// Returns the paths from all `-config-file` and `-config-dir` flags, in command-line order.
fn paths(matches: &ArgMatches) -> Vec<PathBuf> {
    let mut found: Vec<(usize, PathBuf)> = Vec::new();
    for id in [CONFIG_FILE, CONFIG_DIR] {
        let paths = matches.try_get_many::<PathBuf>(id).ok().flatten();
        if let Some((paths, at)) = paths.zip(matches.indices_of(id)) {
            found.extend(at.zip(paths.cloned()));
        }
    }
    found.sort();
    found.into_iter().map(|(_, path)| path).collect()
}
