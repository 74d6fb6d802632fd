//! Decides whether the cluster that a backup belongs to is lost, so that new servers may replace it.
//!
//! Silence proves nothing. The cloud has to report every listed server as gone, twice. The list may be
//! out of date, so neither gossip nor the join sources may know of another server.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_providers::{Fate, Host, Instance, MachineId, OwnCloud};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::agent::membership::evidence::Evidence;
use crate::agent::running::Parts;
use crate::agent::running::cloud::report;
use crate::backup::Server;
use crate::cloud::{CONFIRMATION, ROUND_PAUSE, Report};
use crate::gossip::members::alive;
use crate::host::lock;
use crate::serve::backups::Stores;
use crate::types::{ClusterId, MemberStatus, chain, short_list};

/// Asks the cloud about the servers of a cluster.
pub(super) struct Witness<'a> {
    pub(super) parts: &'a Parts,
    pub(super) stores: &'a Stores,
    evidence: watch::Receiver<Evidence>,
    /// The servers that were all gone in each round since that time.
    gone: Option<(Vec<Server>, Instant)>,
    /// When the cloud's API may be called again, however often the caller asks.
    next_call: Instant,
}

impl<'a> Witness<'a> {
    pub(super) fn new(
        parts: &'a Parts,
        stores: &'a Stores,
        evidence: watch::Receiver<Evidence>,
    ) -> Self {
        // A blank server restarts itself when it records a predecessor, which may follow a call.
        let may_have_called = parts.membership.predecessors().held().is_some();
        let mut next_call = Instant::now();
        if may_have_called {
            next_call += ROUND_PAUSE;
        }
        Self {
            parts,
            stores,
            evidence,
            gone: None,
            next_call,
        }
    }

    /// Returns how much longer the cloud has to say that all `servers` of `old` are gone. `listed`
    /// also has those that are accounted for.
    ///
    /// # Errors
    /// Says why the cluster may still exist.
    pub(super) async fn time_left(
        &mut self,
        old: ClusterId,
        servers: &[Server],
        listed: &[Server],
    ) -> Result<Duration, String> {
        sleep_until(self.next_call).await;
        let before = self
            .gone
            .take()
            .filter(|(gone, _)| servers.iter().all(|server| gone.contains(server)));
        let (asked_at, known) = (Instant::now(), self.parts.gossip.servers());
        let unlisted = known.iter().filter(|it| {
            let is_listed = |id| {
                servers
                    .iter()
                    .chain(listed)
                    .any(|server| server.raft_id == id)
            };
            it.says.cluster == Some(old)
                && it.status == MemberStatus::Failed
                && it.says.server().is_some_and(|it| !is_listed(it.raft_id))
        });
        let unlisted = short_list(unlisted.map(|it| &it.says.name));
        if !unlisted.is_empty() {
            return Err(format!(
                "its clients know servers that its list lacks: {unlisted}"
            ));
        }
        let lag = Box::pin(self.ask_cloud(servers)).await?;
        let since = before.map_or(asked_at, |it| it.1);
        self.gone = Some((servers.to_vec(), since));
        // Replacements that still boot do not set the confirmation back.
        Box::pin(self.find_others()).await?;
        Ok(lag.max(CONFIRMATION).saturating_sub(asked_at - since))
    }

    /// Asks the cloud only so that `replace-cluster` can refuse while the machines exist.
    pub(super) async fn look_for_machines(&mut self, servers: &[Server]) {
        sleep_until(self.next_call).await;
        drop(Box::pin(self.ask_cloud(servers)).await);
    }

    /// Fails unless all are gone. Returns for how long the cloud may say that of one that exists.
    async fn ask_cloud(&mut self, servers: &[Server]) -> Result<Duration, String> {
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
        let answers = cloud.states(&own, &machines).await;
        self.next_call = Instant::now() + ROUND_PAUSE;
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
        if existing.is_empty() {
            return Ok(longest);
        }
        let existing = short_list(existing);
        Err(format!(
            "these machines still exist, running or stopped: {existing}"
        ))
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
