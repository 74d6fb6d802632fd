//! Asks the cloud whether the machines of a cluster are gone.
//!
//! The cloud has to say so twice. The manifest's list may be out of date, so there must be no
//! [`leftovers`] either.

mod forecast;
mod leftovers;

pub(super) use forecast::forecast;

use std::time::Duration;

use quorate_backup::observed::CloudReport;
use quorate_backup::{Machine, Manifest, Server};
use quorate_base::types::{chain, short_list};
use quorate_directory::{CONFIRMATION, Verdict};
use quorate_discovery::MachineId;
use quorate_server::serve::backups::Stores;
use tokio::time::Instant;

use crate::server::ServerRecovery;

/// No cloud denies a machine that has existed for this long.
pub(super) const NEW_MACHINE_TIME: Duration = Duration::from_mins(5);

/// Why the cloud cannot confirm that a cluster's machines are gone.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CloudError {
    #[error("no cloud can confirm that, because cloud.enabled is off")]
    Disabled,
    #[error(
        "no cloud can confirm that: none was detected, cloud.provider names none, and a \
         provider's list may be filtered"
    )]
    Undetected,
    #[error("the cloud cannot be asked: {0}")]
    Request(String),
    #[error("this server has not learnt its own machine yet")]
    OwnMachineUnknown,
    #[error("the cloud also denies this server's own machine")]
    OwnMachineDenied,
    #[error("the machine of {server} is not recorded")]
    MachineUnrecorded { server: String },
    #[error("the cloud cannot tell for {server}: {why}")]
    NoVerdict { server: String, why: String },
    #[error("retry_join cannot list all machines: {0}")]
    PartialList(String),
}

/// Asks the cloud about the servers of a cluster.
pub(super) struct CloudCheck<'a> {
    recovery: &'a ServerRecovery,
    stores: &'a Stores,
    /// The servers that were all gone in each round since that time.
    gone: Option<(Vec<Server>, Instant)>,
}

impl<'a> CloudCheck<'a> {
    pub(super) const fn new(recovery: &'a ServerRecovery, stores: &'a Stores) -> Self {
        Self {
            recovery,
            stores,
            gone: None,
        }
    }

    pub(super) fn forget(&mut self) {
        self.gone = None;
    }

    /// Asks about these `servers` of the manifest's cluster, no more often than the cloud allows.
    pub(super) async fn report(&mut self, manifest: &Manifest, servers: &[Server]) -> CloudReport {
        let before = self.gone.take();
        let before = before.filter(|(gone, _)| servers.iter().all(|server| gone.contains(server)));
        let (mut lag, existing) = match Box::pin(self.recovery.ask_cloud(servers)).await {
            Ok(answer) => answer,
            Err(why) => return CloudReport::Unknown(why.to_string()),
        };
        if !existing.is_empty() {
            let existing = short_list(existing);
            return CloudReport::Exists(format!(
                "these machines still exist, running or stopped: {existing} (one that runs may lack \
                 the tag that retry_join searches for)"
            ));
        }
        if manifest.has_old_machines
            && servers
                .iter()
                .all(|server| manifest.servers.contains(server))
        {
            lag = lag.saturating_sub(NEW_MACHINE_TIME);
        }
        let since = before.map_or_else(Instant::now, |(_, since)| since);
        self.gone = Some((servers.to_vec(), since));
        let is_confirmed = since.elapsed() >= lag.max(CONFIRMATION);
        // Moved disks with a leader have their quorum here, so other machines cannot have one.
        let has_quorum = self.recovery.cluster.membership.cluster() == Some(manifest.cluster)
            && self.recovery.cluster.raft_view.borrow().leader.is_some();
        if !has_quorum {
            let listed = [servers, &manifest.servers].concat();
            let found = Box::pin(self.leftovers(manifest, &listed, self.answering())).await;
            if let Some(why) =
                found.map_or_else(|why| Some(why.to_string()), |found| found.obstacle())
            {
                return CloudReport::OtherMachines(why);
            }
        }
        if is_confirmed {
            CloudReport::Gone
        } else {
            CloudReport::Unconfirmed
        }
    }
}

impl ServerRecovery {
    /// Returns for how long the cloud has to repeat that the machines are gone, and the machines that it lists.
    pub(crate) async fn ask_cloud(
        &self,
        servers: &[Server],
    ) -> Result<(Duration, Vec<String>), CloudError> {
        if servers.is_empty() {
            return Ok((Duration::ZERO, Vec::new()));
        }
        let config = &self.config.cloud;
        if !config.enabled {
            return Err(CloudError::Disabled);
        }
        let unasked = |error| CloudError::Request(chain(&error));
        let named = config.provider.as_deref();
        let cloud = self.directory.own_cloud(named, &self.queries()).await;
        let cloud = cloud.map_err(|error| match config.provider {
            Some(_) => unasked(error),
            None => CloudError::Undetected,
        })?;
        let own = self.machine.id();
        if own.id.is_empty() {
            return Err(CloudError::OwnMachineUnknown);
        }
        let mut machines = Vec::new();
        for Server { name, machine, .. } in servers {
            let machine = machine.clone().filter(|known| known.cloud == cloud.name());
            let Machine { scope, id, .. } =
                machine.ok_or_else(|| CloudError::MachineUnrecorded {
                    server: name.clone(),
                })?;
            machines.push(MachineId { scope, id });
        }
        let findings = self.directory.verdicts(&cloud, &own, &machines).await;
        let findings = findings.map_err(unasked)?;
        let mut longest = Duration::ZERO;
        let mut existing = Vec::new();
        for ((server, finding), machine) in servers.iter().zip(findings).zip(machines) {
            match (finding.verdict, finding.error) {
                (Verdict::Gone(evidence), _) => longest = longest.max(evidence.confirmation()),
                (Verdict::Unknown, Some(error)) => {
                    return Err(CloudError::NoVerdict {
                        server: server.name.clone(),
                        why: chain(&error),
                    });
                }
                (Verdict::Unknown, None) => {
                    return Err(CloudError::OwnMachineDenied);
                }
                _ => existing.push(format!("{} ({})", server.name, machine.id)),
            }
        }
        Ok((longest, existing))
    }
}
