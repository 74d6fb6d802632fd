//! Lets a healthy leader put the questions of a restore to the cloud, and warn of what would block it.
//!
//! This runs beside the manifest's task, because a slow cloud must not delay an objection.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_base::host::lock;
use quorate_base::types::Warning;
use quorate_server::serve::backups::Stores;
use tokio::time::{Instant, sleep};

use super::CloudCheck;
use super::leftovers::Leftovers;
use crate::restore::advice::NEEDS_OPERATOR;
use crate::restore::observe::READ_INTERVAL;
use crate::server::ServerRecovery;

/// A restore outlasts a machine that boots or shuts down, and a passing error of the cloud. Those take
/// less than this.
const PASSING: Duration = Duration::from_mins(2);

/// Runs until the agent stops, or returns at once if the settings rule an automatic restore out.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(crate) async fn forecast(recovery: &ServerRecovery, stores: &Stores) {
    let raft = &recovery.raft;
    let backups = &recovery.backups;
    if !backups.obeys_store || !recovery.config.cloud.enabled {
        return;
    }
    let cloud_check = CloudCheck::new(recovery, stores);
    let mut silent_since = BTreeMap::new();
    let mut failing_since = None::<Instant>;
    loop {
        sleep(READ_INTERVAL).await;
        let manifest = lock(&backups.manifest).clone();
        let manifest = match manifest {
            Some(manifest) if raft.status().is_leader() => manifest,
            _ => {
                silent_since = BTreeMap::new();
                failing_since = None;
                *lock(&backups.forecast) = None;
                continue;
            }
        };
        let asked = async {
            recovery.ask_cloud(&manifest.servers).await?;
            // A server that is down is no leftover while it belongs to the cluster.
            let mut known = cloud_check.answering();
            let servers = raft.status().peers;
            known.extend(servers.iter().map(|server| server.peer.rpc_addr.ip()));
            cloud_check
                .leftovers(&manifest, &manifest.servers, known)
                .await
        };
        let warning = match Box::pin(asked).await {
            Ok(found) => {
                failing_since = None;
                lasting(found, &mut silent_since)
            }
            Err(_) if failing_since.get_or_insert_with(Instant::now).elapsed() < PASSING => {
                continue;
            }
            Err(why) => Some(Warning::new(
                format!(
                    "{NEEDS_OPERATOR}, because they must know that these servers are gone, and {why}"
                ),
                "Let the servers ask their cloud; `quorate preflight` tries that. Where no cloud can \
                 be asked, a restore needs `quorate operator raft recover`.",
            )),
        };
        *lock(&backups.forecast) = warning;
    }
}

/// The warning for the leftovers, apart from machines that have not been silent for long.
fn lasting(mut found: Leftovers, silent_since: &mut BTreeMap<String, Instant>) -> Option<Warning> {
    silent_since.retain(|name, _| found.machines.contains(name));
    found.machines.retain(|name| {
        let since = silent_since.entry(name.clone());
        since.or_insert_with(Instant::now).elapsed() >= PASSING
    });
    let (cause, remedy) = found.describe()?;
    let line = format!("{cause}, so {NEEDS_OPERATOR}");
    Some(Warning::new(line, format!("If {remedy}.")))
}
