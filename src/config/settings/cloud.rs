//! Settings for what an agent learns from its cloud, and for plug-ins that find peers.

use std::path::PathBuf;
use std::time::Duration;

use quorate_base::types::chain;
use quorate_discovery::plugins;

use super::needs::{CLIENT, CLOUD};
use super::reader::{Reader, duration};
use crate::{JoinSource, Mode};

settings! {
    /// Folder with provider plug-ins. A program quorate-provider-NAME in it makes provider=NAME work.
    "provider_dir" => cloud.provider_dir = provider_dir;

    /// Read this machine's zone and instance id from the cloud or the provider's list, and act on
    /// termination notices. Servers also remove the members whose machines are terminated. Set it
    /// on all agents.
    "cloud.enabled" => cloud.enabled, default("false");

    /// The cloud of this machine: aws, azure, gce, k8s or the name of a plug-in. By default it is detected.
    "cloud.provider" => cloud.provider = provider, needs(&[CLOUD]);

    /// In Azure, read termination notices from the Scheduled Events service. Reading them turns
    /// that service on for the whole scale set, and Azure then delays the VM restarts that you
    /// request by up to 15 minutes.
    "cloud.azure_scheduled_events" => cloud.azure_scheduled_events, default("false"),
        needs(&[CLOUD]);

    /// Region of this node. It overrides what the cloud says.
    "locality.region" => cloud.region;

    /// Zone of this node. It overrides what the cloud says.
    "locality.zone" => cloud.zone;

    /// On a client: remove this node from the member list and the catalog once it has been failed
    /// for this long, instead of after reconnect_timeout.
    "advertise_reconnect_timeout" => cloud.reconnect_timeout = reconnect_timeout, needs(&[CLIENT]);
}

fn provider(it: &mut Reader<'_>) -> Option<String> {
    let name = it.text()?.to_owned();
    if ["aws", "azure", "gce", "k8s"].contains(&name.as_str()) {
        return Some(name);
    }
    let folder = it.config.cloud.provider_dir.clone().unwrap_or_default();
    if !plugins::names(&folder).is_ok_and(|names| names.contains(&name)) {
        it.refuse(
            it.value()?,
            "is not aws, azure, gce, k8s or a plug-in in provider_dir",
        );
    } else if let Err(error) = plugins::load(&folder, &format!("provider={name}")) {
        it.report.warn(format!(
            "cloud.provider has no effect for now: {}",
            chain(&error)
        ));
    }
    Some(name)
}

/// Earlier versions ignored this setting, so no value of it stops the agent.
fn reconnect_timeout(it: &mut Reader<'_>) -> Option<Duration> {
    let why = match duration(it.text()?) {
        _ if it.config.mode == Mode::Server => return None,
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
///
/// A plug-in changes without the configuration, so only `validate` takes its faults as errors. An
/// agent may have its data or another source, and goes on.
pub(super) fn check_query(reader: &mut Reader<'_>, text: &str) -> Result<(), String> {
    let check = reader.check_query;
    if !JoinSource::needs_plugin(text) {
        return check(text);
    }
    let Some(folder) = &reader.config.cloud.provider_dir else {
        return check(text).map_err(|why| format!("{why} (a plug-in needs `provider_dir`)"));
    };
    let with_hint = |why: String| match plugins::hint(folder, text) {
        Some(hint) => format!("{why}; {hint}"),
        None => why,
    };
    let loaded = plugins::load(folder, text).map_err(|error| chain(&error));
    match loaded.and_then(|()| check(text).map_err(with_hint)) {
        Err(why) if !reader.machine.is_placeholder => {
            let setting = reader.setting.key;
            reader
                .report
                .warn(format!("an entry of {setting} finds nobody for now: {why}"));
            Ok(())
        }
        checked => checked,
    }
}
