//! Asks the servers, the store and other clusters for the facts of a recovery. It changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use quorate_backup::bucket::BucketError;
use quorate_backup::decide::missing;
use quorate_backup::recovery::{CloudAnswer, Facts, Member, OtherCluster};
use quorate_backup::{Location, Server};
use quorate_base::types::{ClusterId, RaftId};
use quorate_cluster::Cluster;
use quorate_cluster::membership::conflicts::FRESH;
use quorate_gossip::members::alive_servers;
use quorate_raft::offline::EntryId;
use quorate_server::protocol::call;
use tokio::time::timeout;

use super::sides::addresses_of;
use super::store::STORE_TIMEOUT;
use crate::backups::upload::describe;
use crate::contacts::Contact;
use crate::disk::former;
use crate::restore::cloud::CloudError;
use crate::restore::partners::{found_by_others, peers};
use crate::server::ServerRecovery;
use crate::votes::known_successor;

/// How long a cloud that hangs may delay the command.
const CLOUD_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a survivor may take to replay its log, or to write a record.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// The facts, and what the command needs beyond the plan.
pub(super) struct Survey {
    pub(super) facts: Facts,
    /// Where the other servers of this cluster have answered.
    pub(super) addresses: BTreeMap<RaftId, SocketAddr>,
    /// The addresses from `retry_join` at which no agent has answered.
    pub(super) silent_addresses: BTreeSet<SocketAddr>,
    /// `None` if this server has no store.
    pub(super) store: Option<Location>,
    /// When the newest backup was taken; `None` also if its header cannot be read. A plan may restore
    /// another backup.
    pub(super) newest_backup_age: Option<Duration>,
}

/// A server, and its address unless it is this one.
pub(super) type Recipient = (RaftId, Option<SocketAddr>);

impl Survey {
    /// The servers of this cluster that have answered.
    pub(super) fn best_first(&self) -> Vec<Recipient> {
        let Some(member) = &self.facts.member else {
            return Vec::new();
        };
        let best = member.best().map(|best| best.raft_id);
        let ids = member.servers.iter().map(|one| one.raft_id);
        let locate = |id| (id, self.addresses.get(&id).copied());
        let mut all: Vec<_> = ids.map(locate).collect();
        all.sort_by_key(|(server, _)| Some(*server) != best);
        all
    }
}

impl ServerRecovery {
    pub(super) async fn survey(&self) -> Survey {
        let predecessors = self.cluster.membership.predecessors();
        let is_released = |old: &ClusterId| predecessors.clients_follow(*old) == Some(true);
        let (released, held) = predecessors.clusters().into_iter().partition(is_released);
        let mut survey = Survey {
            facts: Facts {
                own: self.as_server(),
                member: None,
                set_aside: None,
                manifest: None,
                has_other_sources: false,
                newest: None,
                store_error: None,
                backup_elsewhere: found_by_others(&self.cluster).await,
                cloud: CloudAnswer::Disabled,
                strangers: BTreeSet::new(),
                running: Vec::new(),
                held,
                released,
            },
            addresses: BTreeMap::new(),
            silent_addresses: {
                let evidence = self.cluster.evidence.borrow();
                &evidence.listed - &evidence.reached
            },
            store: self.config.backup.locations().next().cloned(),
            newest_backup_age: None,
        };
        if let Err(error) = Box::pin(self.read_store(&mut survey)).await {
            survey.facts.store_error = Some(error.to_string());
        }
        if let Some(cluster_id) = self.cluster.membership.cluster() {
            Box::pin(self.ask_servers(cluster_id, &mut survey)).await;
        } else {
            let servers = self.cluster.gossip.servers();
            let alive = alive_servers(&servers).map(|(server, _)| &server.info);
            let running = alive.filter(|server| server.cluster.is_some());
            survey.facts.running = running.map(|server| server.name.to_string()).collect();
            survey.facts.strangers = self.successions.heard_from_clients().await;
            survey.facts.strangers.extend(enrolling(&self.cluster));
        }
        let mut lost = self.successions.follower().await.heard;
        if let Some(member) = &survey.facts.member {
            // The servers may have formed an empty cluster after a reset.
            lost.clone_from(&survey.facts.strangers);
            lost.extend(member.others.keys());
            lost.retain(|old| !predecessors.contains(*old));
        }
        survey.facts.set_aside = self.dir.work(move |dir| former::find(dir, &lost)).await;
        survey.facts.strangers.retain(|old| !is_released(old));
        if self.config.cloud.enabled {
            survey.facts.cloud = Box::pin(self.ask_about_old_machines(&survey.facts)).await;
        }
        survey
    }

    async fn read_store(&self, survey: &mut Survey) -> Result<(), BucketError> {
        let Some((bucket, Some(manifest))) = self.open_store().await? else {
            return Ok(());
        };
        let newest = bucket.newest(&manifest).await?;
        if let Some(name) = newest.map(|newest| newest.name.to_string())
            && let Ok(Ok((header, ..))) = timeout(STORE_TIMEOUT, bucket.header(&name)).await
        {
            let now_ms = self.clock.now_ms();
            let age = Duration::from_millis(now_ms.saturating_sub(header.taken_ms));
            survey.newest_backup_age = Some(age);
        }
        survey.store = Some(bucket.location.clone());
        survey.facts.newest = newest;
        // Each server may have its own list, and a member is no stranger to its cluster's store.
        if let Some(stores) = &self.stores
            && self.cluster.membership.cluster() != Some(manifest.cluster)
        {
            let (own, sources) = (&survey.facts.own, stores.sources());
            let has_other = manifest.has_other_sources(own, &sources, &self.join_addresses());
            survey.facts.has_other_sources = has_other;
        }
        survey.facts.manifest = Some(manifest);
        Ok(())
    }

    /// What this server knows about its cluster before it has asked any other.
    async fn as_member(&self, cluster_id: ClusterId) -> Member {
        let raft = &self.raft;
        let backups = &self.backups;
        let state = raft.shared_state();
        let known = self.dir.work(move |dir| known_successor(dir, cluster_id));
        Member {
            cluster: cluster_id,
            servers: self.describe_data().await.into_iter().collect(),
            unasked: Vec::new(),
            summary: self.summary().await,
            others: BTreeMap::new(),
            known_successor: known.await,
            has_moved: backups.state().has_moved,
            is_fenced: backups.state().is_fenced,
            obeys_store: backups.obeys_store,
            awaits_restore: backups.awaits_restore(raft) && !backups.may_be_replaced(),
            has_data: state.key_count() > 0 || state.restore_index() > 0,
        }
    }

    async fn ask_servers(&self, cluster_id: ClusterId, survey: &mut Survey) {
        let contacts = Box::pin(self.contacts()).await;
        let mut member = Box::pin(self.as_member(cluster_id)).await;
        let facts = &mut survey.facts;
        facts
            .strangers
            .clone_from(&self.cluster.membership.ignored_clusters);
        facts.strangers.extend(enrolling(&self.cluster));
        facts.strangers.extend(self.met().into_values());
        facts.strangers.remove(&cluster_id);
        for &Contact { addr, ref offer } in &contacts {
            let Some(theirs) = offer.cluster else {
                continue;
            };
            if theirs != cluster_id {
                facts.strangers.remove(&theirs);
                let other = member.others.entry(theirs).or_default();
                other.has_leader |= offer.has_leader;
                other.replaces_own |= offer.predecessors.contains(cluster_id);
                if !facts.released.contains(&theirs) {
                    facts.running.push(addr.to_string());
                }
                continue;
            }
            let asked = call::survivor().send(self.cluster.router.pool(), addr, ANSWER_TIMEOUT);
            match asked.await {
                // A server may answer at two addresses.
                Ok(found)
                    if member
                        .servers
                        .iter()
                        .any(|one| one.raft_id == found.raft_id) => {}
                Ok(found) if found.cluster == cluster_id => {
                    survey.addresses.insert(found.raft_id, addr);
                    member.servers.push(found);
                }
                _ => member.unasked.push(addr.to_string()),
            }
        }
        member.servers.sort_by(|a, b| a.name.cmp(&b.name));
        if !member.others.is_empty() {
            let own_logs = self.last_entries(&member, &survey.addresses).await;
            for (theirs, other) in &mut member.others {
                let servers = addresses_of(*theirs, &contacts);
                Box::pin(self.compare(cluster_id, &own_logs, &servers, other)).await;
            }
        }
        facts.member = Some(member);
    }

    /// The last log entries of this server and of those at `addresses`. A server of 0.9 does not tell.
    async fn last_entries(
        &self,
        member: &Member,
        addresses: &BTreeMap<RaftId, SocketAddr>,
    ) -> Vec<Option<EntryId>> {
        let mut entries = vec![member.summary.last_entry];
        for addr in addresses.values() {
            let summary = self.summary_at(*addr).await;
            entries.push(summary.and_then(|summary| summary.last_entry));
        }
        entries
    }

    /// Adds what the `servers` of another cluster say about its data.
    async fn compare(
        &self,
        own: ClusterId,
        own_logs: &[Option<EntryId>],
        servers: &[SocketAddr],
        other: &mut OtherCluster,
    ) {
        for addr in servers {
            // A server that lags behind would understate its side.
            let summaries = other.summary.take().into_iter();
            let summaries = summaries.chain(self.summary_at(*addr).await);
            other.summary = summaries.max_by_key(|summary| summary.index);
        }
        if other.replaces_own
            && let Some(continued) = self.continuation_at(servers).await
        {
            let mut logs = own_logs.iter();
            other.has_all_writes = logs.all(|last| last.is_some() && continued.covers(own, *last));
        }
    }

    async fn ask_about_old_machines(&self, facts: &Facts) -> CloudAnswer {
        let mut present = vec![facts.own.clone()];
        let peers = peers(&self.cluster, &self.backups).await;
        present.extend(peers.into_iter().map(|peer| peer.server));
        let absent = missing(&self.old_servers(facts), &present);
        let (recorded, unrecorded): (Vec<_>, Vec<_>) = absent
            .into_iter()
            .partition(|server| server.machine.is_some());
        let asked = timeout(CLOUD_TIMEOUT, Box::pin(self.ask_cloud(&recorded))).await;
        match (asked, unrecorded.into_iter().next()) {
            (Err(_elapsed), _) => CloudAnswer::Failed("the cloud does not answer".to_owned()),
            (Ok(Err(error)), _) => CloudAnswer::Failed(error.to_string()),
            (Ok(Ok((_, existing))), _) if !existing.is_empty() => CloudAnswer::Exist(existing),
            (Ok(Ok(_)), Some(Server { name, .. })) => {
                CloudAnswer::Failed(CloudError::MachineUnrecorded { server: name }.to_string())
            }
            (Ok(Ok(_)), None) => {
                CloudAnswer::Gone(recorded.into_iter().map(|server| server.name).collect())
            }
        }
    }

    /// The servers that could go on as the old cluster, or as the cluster that has the store. Those of a
    /// cluster that answers are left out, because the operator sees them.
    fn old_servers(&self, facts: &Facts) -> Vec<Server> {
        let member = facts.member.as_ref();
        let is_own_gone = member.is_some_and(|member| !member.has_quorum() || member.has_moved);
        let mut servers = Vec::new();
        if let Some(manifest) = &facts.manifest {
            let is_asked = match member {
                Some(member) if member.cluster == manifest.cluster => is_own_gone,
                Some(member) => !member.others.contains_key(&manifest.cluster),
                None => true,
            };
            if is_asked {
                servers.clone_from(&manifest.servers);
            }
        }
        let is_split = member.is_some_and(|member| {
            let other = facts.other_side(member);
            other.is_some_and(|other| member.others.contains_key(&other))
        });
        if is_split {
            return Vec::new();
        }
        if is_own_gone {
            for voter in self.raft.status().voters() {
                let is_listed =
                    |server: &Server| server.raft_id == voter.id && server.machine.is_some();
                if !servers.iter().any(is_listed) {
                    servers.retain(|server| server.raft_id != voter.id);
                    servers.push(describe(&self.raft, voter));
                }
            }
        }
        servers
    }
}

/// The cluster of a client that has lately been refused an enrolment for it.
fn enrolling(cluster: &Cluster) -> Option<ClusterId> {
    let local = cluster.local()?;
    local.issuer().joiners.other_cluster(FRESH)
}
