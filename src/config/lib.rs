//! Loads an agent's configuration. It parses defaults, files and flags, merges them with the
//! `figment` crate, and validates the result to produce a [`Config`]. The [`SETTINGS`] table
//! defines the name of every setting.
//!
//! Precedence, merge rules, names, defaults and messages follow Consul. Environment variables are
//! not read. An unsupported Consul setting causes a warning, or an error if ignoring it would be
//! unsafe.
//!
//! This crate writes no files and opens no ports. It returns warnings instead of logging them.
//!
//! This crate is a part of `quorate` and promises nothing. Programs depend on `quorate`.

mod acl;
mod acl_rules;
mod backup;
mod checked;
mod cloud;
mod command;
mod decode;
mod definition;
mod dns;
mod enrolment;
mod error;
mod explain;
mod files;
mod flags_file;
mod http;
mod join_source;
mod layer;
mod limits;
mod loaded_files;
mod machine;
mod macros;
mod mask;
mod merged;
mod nearest;
mod network;
mod place;
mod report;
mod rule_forms;
mod secret;
mod services;
pub mod settings;
mod syntax;
mod telemetry;
mod template;
pub mod testing;
#[cfg(test)]
mod tests;
mod tls;
mod token_rule;

// The tests need the built-in providers, which register themselves when they are linked.
#[cfg(test)]
use quorate_providers as _;

pub use acl::{AclConfig, DownPolicy};
pub use acl_rules::AclRules;
pub use backup::BackupConfig;
pub(crate) use backup::Destinations;
pub use checked::{BootstrapSafety, Config, Mode, Ports, Texts};
pub use cloud::CloudConfig;
pub use command::{CommandLine, command};
pub use dns::{DnsConfig, RecursorStrategy, Soa};
pub use enrolment::{
    Authorization, CaDigests, EnrolmentConfig, JoinRule, Platform, PlatformRule, ProofKind,
    SecureJoin,
};
pub use error::{ConfigError, ConfigErrors};
pub use explain::{Explained, explain};
pub use http::{ApiAddress, ApiPlace, ApiPort, HttpConfig, UnixSockets, WRITE_BYTES_MAX};
pub use join_source::JoinSource;
pub use limits::{RateConfig, RateMode};
pub use loaded_files::LoadedFiles;
pub use machine::host_node_id;
pub use nearest::{nearest, replacing_join};
pub use quorate_base::types::duration::parse_unsigned as parse_duration;
pub use quorate_base::types::parse_switch;
pub use rule_forms::{AZURE_AUDIENCE, azure_application};
pub use secret::GossipKey;
pub use services::{Definitions, ScriptChecks, UiConfig};
pub use settings::{Kind, SETTINGS, Setting};
pub use telemetry::TelemetryConfig;
pub use tls::{TlsBlock, TlsBlocks};
pub use token_rule::TokenRule;

use std::path::PathBuf;

use clap::ArgMatches;

use layer::Layers;
use machine::Machine;
use merged::Merged;
use place::Place;
use report::Report;
use syntax::{Format, Tree};

/// A function that validates a `provider=...` string without contacting the provider. The error
/// says what is wrong, and contains no credentials.
pub type QueryCheck = fn(&str) -> Result<(), String>;

/// A configuration and its warnings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Loaded {
    /// The configuration.
    pub config: Config,
    /// Warnings about the configuration. The caller should log them once logging is set up.
    /// Warnings that also exist in Consul use Consul's wording.
    pub warnings: Vec<String>,
}

/// The other name of [`Config`], which the examples show too.
pub type AgentConfig = Config;

/// Loads the configuration from the agent's flags and from the files named in those flags.
/// `matches` is the result of parsing the arguments with [`command()`]. On a machine without
/// exactly one private address, a setting has to name the advertised one.
///
/// # Errors
/// Every error in the configuration.
pub fn load(matches: &ArgMatches, check_query: QueryCheck) -> Result<Loaded, ConfigErrors> {
    let loaded = Unchecked::from_matches(matches)?.check(check_query)?;
    for_embedding(loaded, &Machine::here())
}

impl Config {
    /// Calls [`load`], and returns the configuration and its warnings as a pair.
    ///
    /// # Errors
    /// Every error in the configuration.
    pub fn load(
        matches: &ArgMatches,
        check_query: QueryCheck,
    ) -> Result<(Self, Vec<String>), ConfigErrors> {
        load(matches, check_query).map(|loaded| (loaded.config, loaded.warnings))
    }
}

/// Only `quorate agent` picks its address and watches its files. Other programs need a default
/// address.
fn for_embedding(mut loaded: Loaded, machine: &Machine) -> Result<Loaded, ConfigErrors> {
    if loaded.config.advertise_addr.is_unspecified() {
        return Err(ConfigErrors::one(
            machine.no_default_address(loaded.config.bind_addr),
        ));
    }
    loaded.config.picks_address = false;
    loaded.config.files = LoadedFiles::default();
    Ok(loaded)
}

/// Validates configuration files and directories, and returns their settings and warnings. `format`
/// is the value of `-config-format`, if given.
///
/// # Errors
/// Returns every error found. Validation does not depend on the local host name or addresses.
pub fn check_files(
    paths: &[PathBuf],
    format: Option<&str>,
    check_query: QueryCheck,
) -> Result<(Config, Vec<String>), ConfigErrors> {
    if paths.is_empty() {
        return Err(ConfigErrors::one(ConfigError::NoFiles));
    }
    let given = CommandLine {
        format: format.map(ToOwned::to_owned),
        ..CommandLine::of_paths(paths.to_vec())
    };
    given.check_anywhere(check_query)
}

impl CommandLine {
    /// Loads the settings and their warnings, without regard to this machine's name and addresses.
    pub fn check_anywhere(
        self,
        check_query: QueryCheck,
    ) -> Result<(Config, Vec<String>), ConfigErrors> {
        let (loaded, _merged) = load_given(self, check_query, &Machine::any())?;
        let flaws = loaded.config.enrolment.secure_join.flaws().into_iter();
        let flaws = flaws.map(|(text, from)| ConfigError::Conflict { text, from });
        ConfigErrors::from_list(flaws.collect()).map_or(Ok((loaded.config, loaded.warnings)), Err)
    }
}

/// Reads the service definitions from the given files and directories. The files need not form a
/// complete agent configuration.
///
/// # Errors
/// Every error in the files.
pub fn load_services(paths: &[PathBuf]) -> Result<Vec<serde_json::Value>, ConfigErrors> {
    let given = CommandLine {
        paths: paths.to_vec(),
        // Loading fails without a `data_dir`, so supply a dummy path. Nothing is written there.
        fragments: vec!["data_dir = \"/\"".to_owned()],
        ..CommandLine::default()
    };
    let (loaded, _merged) = load_given(given, |_| Ok(()), &Machine::any())?;
    Ok(loaded.config.definitions.services)
}

fn load_given(
    given: CommandLine,
    check_query: QueryCheck,
    machine: &Machine,
) -> Result<(Loaded, Merged), ConfigErrors> {
    Unchecked::read(given)?.check_on(machine, check_query)
}

/// The settings for the agent's own addresses.
const OWN_ADDRESSES: [&str; 8] = [
    "bind_addr",
    "advertise_addr",
    "advertise_addr_wan",
    "serf_lan",
    "client_addr",
    "addresses.http",
    "addresses.https",
    "addresses.dns",
];

/// A setting whose template names an interface that has no address.
pub struct MissingInterface {
    pub description: String,
    /// Whether the agent can start on the setting's other addresses, and restart when this one comes.
    /// With `-dev` it cannot, because a restart would lose its data.
    pub is_optional: bool,
}

/// The settings of all flags and files, before they are checked against a machine.
pub struct Unchecked {
    merged: Merged,
    report: Report,
    dev: bool,
    files: LoadedFiles,
    pub paths: Vec<PathBuf>,
}

impl Unchecked {
    pub fn from_matches(matches: &ArgMatches) -> Result<Self, ConfigErrors> {
        Self::read(CommandLine::from_matches(matches))
    }

    pub fn read(given: CommandLine) -> Result<Self, ConfigErrors> {
        // A stray positional argument stops flag parsing, so any flags after it were not read. Report
        // the stray argument and stop. Validating without those flags could give misleading errors.
        if let Some(error) = given.extra_error() {
            return Err(ConfigErrors::one(error));
        }
        let mut report = Report::default();
        let dev = is_dev(given.dev.as_deref(), &mut report);
        let mut layers = Layers::new(&mut report);
        add_defaults(dev, &mut layers);
        let paths = given.paths.clone();
        let mut loaded_files = LoadedFiles::default();
        loaded_files.add(&paths);
        add_sources(given, &mut layers);
        let merged = layers
            .finish()
            .and_then(Merged::new)
            .map_err(ConfigErrors::one)?;
        files::warn_of_skipped(&merged, &mut report);
        Ok(Self {
            merged,
            report,
            dev,
            files: loaded_files,
            paths,
        })
    }

    /// A setting that names an interface which has no address now; a required one comes first.
    /// Returns `None` if the files have errors, so that nobody waits to be told of those.
    pub fn missing_interface(&self) -> Option<MissingInterface> {
        if !self.report.errors.is_empty() {
            return None;
        }
        let machine = Machine::here();
        let missing = OWN_ADDRESSES.into_iter().filter_map(|key| {
            let text = self.merged.find(key)?.as_str()?;
            let other_addresses = machine.expand(text).ok()?;
            template::lacks_named_interface(text, &machine.interfaces).then(|| MissingInterface {
                description: format!("{key} = {text} {}", machine.no_match_reason()),
                is_optional: !self.dev && !other_addresses.trim().is_empty(),
            })
        });
        missing.min_by_key(|missing| missing.is_optional)
    }

    /// Whether a template for one of the agent's own addresses gives an IPv6 address now.
    pub fn selects_ipv6(&self) -> bool {
        let machine = Machine::here();
        let is_ipv6 = |word: &str| word.parse::<std::net::Ipv6Addr>().is_ok();
        OWN_ADDRESSES
            .into_iter()
            .filter_map(|key| self.merged.find(key)?.as_str())
            .filter(|text| text.contains("{{"))
            .filter_map(|text| machine.expand(text).ok())
            .any(|expanded| expanded.split_whitespace().any(is_ipv6))
    }

    pub fn check(self, check_query: QueryCheck) -> Result<Loaded, ConfigErrors> {
        let lacks_interface = self.missing_interface().is_some_and(|it| it.is_optional);
        let files = self.files.clone();
        let (mut loaded, _merged) = self.check_on(&Machine::here(), check_query)?;
        loaded.config.files = files;
        loaded.config.lacks_interface = lacks_interface;
        Ok(loaded)
    }

    fn check_on(
        self,
        machine: &Machine,
        check_query: QueryCheck,
    ) -> Result<(Loaded, Merged), ConfigErrors> {
        let mut report = self.report;
        let found = report.errors.len();
        let checked = settings::read(&self.merged, machine, check_query, self.dev, &mut report);
        report.drop_consequences(found);
        if let Some(config) = &checked {
            files::refuse_unused_secret(&self.paths, config, &mut report);
        }
        if let Some(errors) = ConfigErrors::from_list(report.errors) {
            return Err(errors);
        }
        let defect = || ConfigErrors::one(ConfigError::Merge { key: String::new() });
        let mut config = checked.ok_or_else(defect)?;
        if config.auto_reload_config {
            config.config_paths = self.paths;
        }
        let warnings = report.warnings;
        Ok((Loaded { config, warnings }, self.merged))
    }
}

fn is_dev(text: Option<&str>, report: &mut Report) -> bool {
    let Some(text) = text else {
        return false;
    };
    let parsed = parse_switch(text);
    if parsed.is_none() {
        report.error(ConfigError::Shape {
            place: "-dev".to_owned(),
            key: "dev".to_owned(),
            wanted: Kind::Switch.wanted(),
            found: format!("{text:?}"),
        });
    }
    parsed.unwrap_or_default()
}

fn add_defaults(dev: bool, layers: &mut Layers<'_>) {
    for setting in SETTINGS.iter() {
        if let Some(default) = setting.default {
            layers.add_value(setting, Tree::Text(default.to_owned()), &Place::Default);
        }
        if let Some(default) = setting.dev.filter(|_| dev) {
            layers.add_value(setting, Tree::Text(default.to_owned()), &Place::Flag("dev"));
        }
    }
}

/// Adds all sources of settings in merge order. Flags that append to a list, such as `-retry-join`,
/// come first. Then come the files, the remaining flags, and finally the `-hcl` fragments.
fn add_sources(given: CommandLine, layers: &mut Layers<'_>) {
    let (lists, others): (Vec<_>, Vec<_>) = given
        .flags
        .into_iter()
        .partition(|(setting, _)| setting.kind == Kind::List);
    let add_flags = |flags: Vec<(&'static Setting, String)>, layers: &mut Layers<'_>| {
        for (setting, text) in flags {
            let place = Place::Flag(setting.flag.unwrap_or_default());
            layers.add_value(setting, Tree::Text(text), &place);
        }
    };
    add_flags(lists, layers);
    let format = given.format.as_deref().map(|word| {
        let found = word.to_owned();
        Format::from_name(word).ok_or(ConfigError::Format { found })
    });
    match format.transpose() {
        Err(error) => layers.report().error(error),
        Ok(format) => {
            for file in files::find(&given.paths, format, layers.report()) {
                files::add(&file, layers);
            }
        }
    }
    add_flags(others, layers);
    for (at, text) in given.fragments.iter().enumerate() {
        let place = Place::start_of(format!("-hcl#{}", at + 1));
        files::add_text(text, Format::Hcl, &place, layers);
    }
}
