//! Settings for what an agent learns from its cloud, and for plug-ins that find peers.

use std::path::PathBuf;
use std::time::Duration;

use quorate_providers::{Kind, plugins};

use super::reader::{Reader, duration};
use crate::config::Mode;

settings! {
    /// Learn the zone and the instance from the machine, and act on the cloud's notices. On servers,
    /// also spread the voters over the zones, and remove the members whose machines are terminated.
    "cloud.enabled" => cloud.enabled, default("false");

    /// The cloud of this machine: aws, azure, gce or k8s. By default it is recognised from the
    /// machine's firmware and variables.
    "cloud.provider" => cloud.provider = |it| it.parse(provider);

    /// In Azure, also poll the scheduled events. That switches them on for the whole scale set, and
    /// a restart by a user then waits for up to 15 minutes.
    "cloud.azure_scheduled_events" => cloud.azure_scheduled_events, default("false");

    /// Region of this node. It overrides what the cloud says.
    "locality.region" => cloud.region;

    /// Zone of this node. It overrides what the cloud says.
    "locality.zone" => cloud.zone;

    /// On a client: remove this node from the member list and the catalog once it has been failed
    /// for this long, instead of after reconnect_timeout.
    "advertise_reconnect_timeout" => cloud.reconnect_timeout = reconnect_timeout;

    /// Folder with provider plug-ins. A program quorate-provider-NAME in it makes provider=NAME work.
    "provider_dir" => cloud.provider_dir = provider_dir;
}

fn provider(word: &str) -> Result<String, &'static str> {
    let is_known = ["aws", "azure", "gce", "k8s"].contains(&word);
    is_known
        .then(|| word.to_owned())
        .ok_or("is not aws, azure, gce or k8s")
}

/// Earlier versions ignored this setting, so no value of it stops the agent.
fn reconnect_timeout(it: &mut Reader<'_>) -> Option<Duration> {
    let why = match duration(it.text()?) {
        _ if it.config.mode == Mode::Server => "autopilot removes dead servers".to_owned(),
        Ok(time) => return Some(time).filter(|it| !it.is_zero()),
        Err(why) => format!("it {why}"),
    };
    it.report
        .warn(format!("advertise_reconnect_timeout has no effect: {why}"));
    None
}

fn provider_dir(it: &mut Reader<'_>) -> Option<PathBuf> {
    let folder = PathBuf::from(it.text()?);
    if let Err(error) = plugins::names(&folder) {
        it.report.warn(format!(
            "provider_dir {} cannot be read: {error}",
            folder.display()
        ));
    }
    Some(folder)
}

/// Checks a `provider=...` string, after loading the plug-in that it names.
pub(super) fn check_query(it: &mut Reader<'_>, text: &str) -> Result<(), String> {
    let folder = it.config.cloud.provider_dir.as_deref();
    match folder.map(|folder| plugins::load(folder, text)) {
        // A slow disk must not keep an agent from starting.
        Some(Err(error)) if error.kind() == Kind::Timeout => {
            it.report.warn(format!(
                "{error}; the string's keys were not checked, and the agent asks the plug-in again \
                 before each lookup"
            ));
            Ok(())
        }
        Some(Err(error)) => {
            let cause = std::error::Error::source(&error);
            Err(cause.map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}")))
        }
        _ => (it.check_query)(text).map_err(|why| {
            match folder.and_then(|it| plugins::hint(it, text)) {
                Some(hint) => format!("{why}; {hint}"),
                None => why,
            }
        }),
    }
}
