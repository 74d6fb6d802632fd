//! Lets a healthy leader put the questions of a restore to the cloud, and warn of what would block it.
//!
//! This runs beside the manifest's task, because a slow cloud must not delay an objection.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_backup::Manifest;
use quorate_base::host::lock;
use quorate_base::types::Warning;
use quorate_raft::Raft;
use quorate_server::serve::backups::Stores;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::super::advice::NEEDS_OPERATOR;
use super::super::observe::READ_INTERVAL;
use super::ask_cloud;
use super::leftovers::{Leftovers, answering};
use crate::components::Components;
use crate::membership::evidence::Evidence;

/// A restore outlasts a machine that boots or shuts down, and a passing error of the cloud. Those take
/// less than this.
const PASSING: Duration = Duration::from_mins(2);

/// One server's task.
pub(crate) struct Forecast<'a> {
    components: &'a Components,
    stores: &'a Stores,
    raft: &'a Raft,
    evidence: watch::Receiver<Evidence>,
    /// Since when each machine has not answered.
    silent_since: BTreeMap<String, Instant>,
    failing_since: Option<Instant>,
}

impl<'a> Forecast<'a> {
    pub(crate) const fn new(
        components: &'a Components,
        stores: &'a Stores,
        raft: &'a Raft,
        evidence: watch::Receiver<Evidence>,
    ) -> Self {
        Self {
            components,
            stores,
            raft,
            evidence,
            silent_since: BTreeMap::new(),
            failing_since: None,
        }
    }

    /// Runs until the agent stops, or returns at once if the settings rule an automatic restore out.
    #[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
    pub(crate) async fn run(mut self) {
        let (backups, config) = (&self.components.backups, &self.components.config);
        if !backups.obeys_store || !config.cloud.enabled {
            return;
        }
        loop {
            sleep(READ_INTERVAL).await;
            let manifest = lock(&backups.manifest).clone();
            let Some(manifest) = manifest.filter(|_| self.raft.status().is_leader()) else {
                self.silent_since.clear();
                self.failing_since = None;
                *lock(&backups.forecast) = None;
                continue;
            };
            let warning = match Box::pin(self.ask(&manifest)).await {
                Ok(warning) => {
                    self.failing_since = None;
                    warning
                }
                Err(_)
                    if self
                        .failing_since
                        .get_or_insert_with(Instant::now)
                        .elapsed()
                        < PASSING =>
                {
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

    /// Fails if the cloud cannot answer.
    async fn ask(&mut self, manifest: &Manifest) -> Result<Option<Warning>, String> {
        let Self {
            components, stores, ..
        } = *self;
        ask_cloud(components, stores, &manifest.servers).await?;
        // A server that is down is no leftover while it belongs to the cluster.
        let mut known = answering(components, &self.evidence);
        let servers = self.raft.status().peers;
        known.extend(servers.iter().map(|server| server.peer.rpc_addr.ip()));
        let mut found =
            Leftovers::find(components, stores, manifest, &manifest.servers, known).await?;

        self.silent_since
            .retain(|name, _| found.machines.contains(name));
        found.machines.retain(|name| {
            let since = self
                .silent_since
                .entry(name.clone())
                .or_insert_with(Instant::now);
            since.elapsed() >= PASSING
        });
        Ok(found.describe().map(|(cause, remedy)| {
            Warning::new(
                format!("{cause}, so {NEEDS_OPERATOR}"),
                format!("If {remedy}."),
            )
        }))
    }
}
