//! Asks the servers, the store and other clusters for the facts of a recovery. It changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_autojoin::bootstrap::Offer;
use quorate_backup::Location;
use quorate_backup::bucket::BucketError;
use quorate_backup::recovery::{Facts, Member};
use quorate_base::host::lock;
use quorate_base::types::{ClusterId, RaftId};
use quorate_cluster::Cluster;
use quorate_cluster::membership::conflicts::FRESH;
use quorate_gossip::ConflictKind;
use quorate_gossip::members::alive_servers;
use quorate_raft::Raft;
use quorate_server::protocol::call;
use tokio::time::timeout;

use super::store::STORE_TIMEOUT;
use crate::disk::former;
use crate::restore::partners::found_by_others;
use crate::server::ServerRecovery;
use crate::succession::TIMEOUT;

/// How long a survivor may take to replay its log, or to write a record.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// The facts, and what the command needs beyond the plan.
pub(super) struct Survey {
    pub(super) facts: Facts,
    /// Where the other servers of this cluster have answered.
    pub(super) addresses: BTreeMap<RaftId, SocketAddr>,
    pub(super) store: Option<Location>,
    /// When the newest backup was taken; `None` also if its header cannot be read. A plan may restore
    /// another backup.
    pub(super) newest_backup_age: Option<Duration>,
}

/// A server, and its address unless it is this one.
pub(super) type Recipient = (RaftId, Option<SocketAddr>);

/// A server that has answered.
pub(super) struct Contact {
    pub(super) addr: SocketAddr,
    pub(super) offer: Offer,
}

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
                newest: None,
                store_error: None,
                backup_elsewhere: found_by_others(&self.cluster).await,
                existing_machines: lock(&self.backups.existing_machines).clone(),
                strangers: BTreeSet::new(),
                running: Vec::new(),
                held,
                released,
            },
            addresses: BTreeMap::new(),
            store: None,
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
            lost = &survey.facts.strangers | &member.others;
            lost.retain(|old| !predecessors.contains(*old));
        }
        survey.facts.set_aside = self.dir.work(move |dir| former::find(dir, &lost)).await;
        survey.facts.strangers.retain(|old| !is_released(old));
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
        survey.facts.manifest = Some(manifest);
        Ok(())
    }

    async fn ask_servers(&self, cluster_id: ClusterId, survey: &mut Survey) {
        let raft = &self.raft;
        let backups = &self.backups;
        let state = raft.shared_state();
        let contacts = Box::pin(contacts(&self.cluster, raft)).await;
        let mut member = Member {
            cluster: cluster_id,
            servers: self.describe_data().await.into_iter().collect(),
            unasked: Vec::new(),
            successor: successor(cluster_id, &contacts),
            others: BTreeSet::new(),
            has_moved: backups.state().has_moved,
            is_fenced: backups.state().is_fenced,
            obeys_store: backups.obeys_store,
            awaits_restore: backups.awaits_restore(raft) && !backups.may_be_replaced(),
            has_data: state.key_count() > 0 || state.restore_index() > 0,
        };
        let facts = &mut survey.facts;
        facts
            .strangers
            .clone_from(&self.cluster.membership.ignored_clusters);
        facts.strangers.extend(enrolling(&self.cluster));
        facts.strangers.extend(met(&self.cluster).into_values());
        facts.strangers.remove(&cluster_id);
        for Contact { addr, offer } in contacts {
            let Some(theirs) = offer.cluster else {
                continue;
            };
            if theirs != cluster_id {
                facts.strangers.remove(&theirs);
                member.others.insert(theirs);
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
        facts.member = Some(member);
    }
}

/// Asks the other servers that raft or gossip list, and those of the clusters that gossip has met.
pub(super) async fn contacts(cluster: &Cluster, raft: &Raft) -> Vec<Contact> {
    let status = raft.status();
    let members = cluster.gossip.servers();
    let in_raft = status.peers.iter().map(|server| server.peer.rpc_addr);
    let mut addresses: BTreeSet<_> = in_raft.collect();
    let in_gossip = members.iter().filter_map(|member| member.info.server());
    addresses.extend(in_gossip.map(|role| role.rpc_addr));
    let lineages = met(cluster)
        .into_keys()
        .map(|addr| cluster.gossip.lineage(addr));
    let lineages = join_all(lineages.collect::<Vec<_>>()).await;
    for (_, servers) in lineages.into_iter().flatten() {
        addresses.extend(servers.into_iter().map(|(_, _, rpc_addr)| rpc_addr));
    }
    let own = cluster.gossip.own().server().map(|role| role.rpc_addr);
    addresses.retain(|addr| Some(*addr) != own);
    let pool = &cluster.router.pool().without_cluster();
    let asked = addresses.into_iter().map(|addr| async move {
        let offer = call::predecessors().send(pool, addr, TIMEOUT).await.ok()?;
        Some(Contact { addr, offer })
    });
    let answers = join_all(asked.collect::<Vec<_>>()).await;
    answers.into_iter().flatten().collect()
}

/// A cluster with a leader that has replaced `own`.
pub(super) fn successor(own: ClusterId, contacts: &[Contact]) -> Option<ClusterId> {
    let offers = contacts.iter().map(|contact| &contact.offer);
    offers
        .filter(|offer| offer.has_leader && offer.predecessors.contains(own))
        .find_map(|offer| offer.cluster.filter(|cluster| *cluster != own))
}

/// The agents of other clusters that gossip has met lately, by their addresses.
pub(super) fn met(cluster: &Cluster) -> BTreeMap<SocketAddr, ClusterId> {
    let seen = cluster.gossip.conflicts().borrow().clone();
    let fresh = seen.iter().filter(|seen| {
        seen.conflict.kind == ConflictKind::Cluster && seen.last_seen.elapsed() < FRESH
    });
    let others = fresh.map(|seen| &seen.conflict.theirs);
    others
        .filter_map(|other| Some((other.addr, other.cluster?)))
        .collect()
}

/// The cluster of a client that has lately been refused an enrolment for it.
fn enrolling(cluster: &Cluster) -> Option<ClusterId> {
    let local = cluster.local()?;
    local.issuer().joiners.other_cluster(FRESH)
}
