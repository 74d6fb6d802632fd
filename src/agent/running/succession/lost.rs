//! Asks the cloud whether the machines of a cluster are gone.
//!
//! The cloud has to say so twice. The head's list may be out of date, so neither gossip nor the join
//! sources may know of another server.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_providers::{Fate, Host, Instance, MachineId, OwnCloud};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::agent::membership::evidence::Evidence;
use crate::agent::running::Parts;
use crate::agent::running::cloud::report;
use crate::backup::observed::CloudReport;
use crate::backup::{Head, Server};
use crate::cloud::{CONFIRMATION, Report};
use crate::gossip::members::alive;
use crate::host::lock;
use crate::serve::backups::Stores;
use crate::types::{MemberStatus, chain, short_list};

/// No cloud denies a machine that has existed for this long.
pub(super) const NEW_MACHINE_TIME: Duration = Duration::from_mins(5);

/// Asks the cloud about the servers of a cluster.
pub(super) struct Witness<'a> {
    parts: &'a Parts,
    stores: &'a Stores,
    evidence: watch::Receiver<Evidence>,
    /// The servers that were all gone in each round since that time.
    gone: Option<(Vec<Server>, Instant)>,
}

impl<'a> Witness<'a> {
    pub(super) fn new(
        parts: &'a Parts,
        stores: &'a Stores,
        evidence: watch::Receiver<Evidence>,
    ) -> Self {
        Self {
            parts,
            stores,
            evidence,
            gone: None,
        }
    }

    pub(super) fn forget(&mut self) {
        self.gone = None;
        lock(&self.parts.backups.existing_machines).clear();
    }

    /// Asks about these `servers` of the head's cluster.
    pub(super) async fn report(&mut self, head: &Head, servers: &[Server]) -> CloudReport {
        let before = self.gone.take();
        let before = before.filter(|(gone, _)| servers.iter().all(|server| gone.contains(server)));
        let mut lag = match Box::pin(self.ask_cloud(servers)).await {
            Ok((lag, existing)) if existing.is_empty() => lag,
            Ok((_, existing)) => {
                let existing = short_list(existing);
                return CloudReport::Exists(format!(
                    "these machines still exist, running or stopped: {existing}"
                ));
            }
            Err(why) => return CloudReport::Unknown(why),
        };
        if head.has_old_machines && servers.iter().all(|server| head.servers.contains(server)) {
            lag = lag.saturating_sub(NEW_MACHINE_TIME);
        }
        let since = before.map_or_else(Instant::now, |(_, since)| since);
        self.gone = Some((servers.to_vec(), since));
        let left = lag.max(CONFIRMATION).saturating_sub(since.elapsed());
        // Moved disks with a leader have their quorum here, so other machines cannot have one.
        if self.parts.raft_view.borrow().leader.is_none() {
            let found = Box::pin(self.find_others()).await;
            if let Err(why) = self.find_unlisted(head, servers).and(found) {
                return CloudReport::OtherMachines(why);
            }
        }
        if left.is_zero() {
            return CloudReport::Gone;
        }
        CloudReport::Unconfirmed {
            is_slow: left > CONFIRMATION,
        }
    }

    /// Fails if gossip knows a failed server of the head's cluster that is not accounted for.
    fn find_unlisted(&self, head: &Head, asked: &[Server]) -> Result<(), String> {
        let is_listed = |id| {
            asked
                .iter()
                .chain(&head.servers)
                .any(|server| server.raft_id == id)
        };
        let known = self.parts.gossip.servers();
        let unlisted = known.iter().filter(|member| {
            member.says.cluster == Some(head.cluster)
                && member.status == MemberStatus::Failed
                && member
                    .says
                    .server()
                    .is_some_and(|role| !is_listed(role.raft_id))
        });
        let unlisted = short_list(unlisted.map(|member| &member.says.name));
        // The head of a lost cluster lists only its survivors.
        if unlisted.is_empty() || head.is_lost() {
            return Ok(());
        }
        Err(format!(
            "its clients know servers that its list lacks: {unlisted}"
        ))
    }

    /// Returns for how long the cloud may deny a machine that exists, and the machines that it lists.
    async fn ask_cloud(&self, servers: &[Server]) -> Result<(Duration, Vec<String>), String> {
        let config = &self.parts.config.cloud;
        if !config.enabled {
            return Err("no cloud can confirm that, because cloud.enabled is off".to_owned());
        }
        let unasked = |error| format!("the cloud cannot be asked: {}", chain(&error));
        let cloud = OwnCloud::find(
            &self.stores.io,
            config.provider.as_deref(),
            &self.stores.queries,
        )
        .await;
        let (cloud, own) = (cloud.map_err(unasked)?, self.parts.machine.id());
        if own.id.is_empty() {
            return Err("this server has not learnt its own machine yet".to_owned());
        }
        // The answer about this running machine shows whether the cloud's answers can be trusted.
        let mut machines = vec![own.clone()];
        for Server { name, machine, .. } in servers {
            let machine = machine.clone().filter(|it| it.cloud == cloud.name());
            let it = machine.ok_or_else(|| format!("the machine of {name} is not recorded"))?;
            let (scope, id) = (it.scope, it.id);
            machines.push(MachineId { scope, id });
        }
        self.parts.machine.take_turn().await;
        let answers = cloud.states(&own, &machines).await;
        let answers = answers.map_err(unasked)?;
        let parts = answers
            .split_first()
            .filter(|it| it.1.len() == servers.len());
        let (own, answers) = parts.ok_or("the cloud's answer is incomplete")?;
        let (mut longest, mut existing) = (Duration::ZERO, Vec::new());
        for ((server, answer), machine) in servers.iter().zip(answers).zip(machines.iter().skip(1))
        {
            match (report(answer, own), answer.as_ref().and(own.as_ref())) {
                (Report::Gone { lag }, _) => longest = longest.max(lag),
                (Report::Exists, _) => existing.push(format!("{} ({})", server.name, machine.id)),
                (Report::Unknown, Err(error)) => {
                    let (name, error) = (&server.name, chain(error));
                    return Err(format!("the cloud cannot tell for {name}: {error}"));
                }
                (Report::Unknown, Ok(_)) => {
                    return Err("the cloud also denies this server's own machine".to_owned());
                }
            }
        }
        lock(&self.parts.backups.existing_machines).clone_from(&existing);
        Ok((longest, existing))
    }

    /// Fails if a join source has a machine, even a stopped one, at which no agent has answered.
    async fn find_others(&self) -> Result<(), String> {
        let (io, mut others) = (self.stores.io.clone().with_stopped_machines(), Vec::new());
        for query in &self.stores.queries {
            let unread = |error: String| format!("retry_join cannot list all machines: {error}");
            let answer = quorate_providers::resolve(query, &io).await;
            let answer = answer.map_err(|it| unread(chain(&it)))?;
            if let Some(gap) = answer.gaps.first() {
                return Err(unread(chain(&gap.error)));
            }
            let (members, evidence) = (self.parts.gossip.members(), self.evidence.borrow());
            let known = alive(&members).map(|it| &it.says.gossip_addr);
            let known: BTreeSet<_> = known
                .chain(&evidence.reached)
                .map(std::net::SocketAddr::ip)
                .collect();
            let is_other = |(machine, _): &&(Instance, Fate)| {
                let mut hosts = machine.addresses.iter().map(|it| &it.host);
                machine.dropped.is_none()
                    && !hosts.any(|it| matches!(it, Host::Ip(ip) if known.contains(ip)))
            };
            others.extend(answer.seen.iter().filter(is_other).map(|it| it.0.label()));
        }
        if others.is_empty() {
            return Ok(());
        }
        let others = short_list(others);
        Err(format!(
            "retry_join also finds machines that do not answer, running or stopped: {others} \
             (normal while replacements boot)"
        ))
    }
}
