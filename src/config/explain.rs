//! Explains the value of each setting, and where it came from.

use clap::ArgMatches;
use serde_json::Value;

use super::command::CommandLine;
use super::error::ConfigErrors;
use super::machine::Machine;
use super::merged::{Merged, plain_text};
use super::settings::{self, Setting, Verdict};
use super::{Config, QueryCheck, load_given, mask};

/// The value of one setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Explained {
    /// Its name in files.
    pub key: &'static str,
    /// The setting's value as JSON, with secrets and credentials redacted.
    pub value: Value,
    /// Where the value came from: file positions, flags or the default. Empty if the setting was
    /// derived from other settings or has no value.
    pub from: Vec<String>,
    /// If the setting has no effect, an explanation of why.
    pub note: Option<String>,
}

/// Loads the configuration like [`load`](super::load), and returns each setting's value and origin.
/// Consul settings that Quorate ignores are listed only if the user set them.
///
/// # Errors
/// Every error in the configuration.
pub fn explain(
    matches: &ArgMatches,
    check_query: QueryCheck,
) -> Result<Vec<Explained>, ConfigErrors> {
    let given = CommandLine::from_matches(matches);
    let (loaded, merged) = load_given(given, check_query, &Machine::here())?;
    Ok(settings::all()
        .filter_map(|setting| one(setting, &loaded.config, &merged))
        .collect())
}

fn one(setting: &Setting, config: &Config, merged: &Merged) -> Option<Explained> {
    let from = merged.places(setting.key);
    let is_default = from.iter().all(|place| place == "default");
    let note = match setting.verdict {
        _ if setting.key == "advertise_addr" && config.advertise_addr.is_unspecified() => {
            Some("the agent picks one when it starts".to_owned())
        }
        _ if is_default => None,
        Verdict::Refused(_) => None,
        Verdict::Works => settings::unmet_need(setting, config, merged)
            .map(|need| format!("{} {}", need.consequence.unwrap_or("no effect"), need.when)),
        Verdict::Idle(why) => Some(format!("ignored: {why}")),
        Verdict::Missing(what) => Some(format!("no effect: {what}")),
    };
    let value = match (setting.show, merged.find(setting.key)) {
        (Some(show), _) => show(config),
        (None, None) => return None,
        (None, Some(_)) if setting.is_secret => mask::HIDDEN.into(),
        (None, Some(value)) => mask::brief(&plain_text(value)).into(),
    };
    Some(Explained {
        key: setting.key,
        value,
        from,
        note,
    })
}
