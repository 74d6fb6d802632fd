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
    /// Its value as JSON, with secrets and credentials masked.
    pub value: Value,
    /// The files with line and column, the flags or the default from which it came; empty if it was
    /// derived from other settings or has no value.
    pub from: Vec<String>,
    /// Why it has no effect, if it has none.
    pub note: Option<String>,
}

/// Like [`load`](super::load), but explains every setting. Settings of Consul that have no effect
/// are included only if they were given.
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
        _ if is_default => None,
        Verdict::Works | Verdict::Refused(_) => None,
        Verdict::Idle(why) => Some(format!("nothing to do: {why}")),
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
