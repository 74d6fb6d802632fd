//! Carries out a succession: takes the operator's command, spreads it among the servers, and moves
//! a client to the new cluster. [`consider`] holds the rules.
//!
//! An agent that drops a cluster restarts itself, so that no member list, cache or blocking query
//! of that cluster remains. Its services are on disk.

#[path = "restore/advice.rs"]
mod advice;
#[path = "restore/at_bootstrap.rs"]
pub(crate) mod at_bootstrap;
#[path = "restore/clients.rs"]
mod clients;
#[path = "restore/cloud/mod.rs"]
mod cloud;
mod command;
#[path = "restore/hold.rs"]
pub(crate) mod hold;
#[path = "restore/member.rs"]
mod member;
#[path = "restore/observe.rs"]
mod observe;
#[path = "restore/partners.rs"]
mod partners;
#[path = "restore/role.rs"]
mod role;
#[path = "restore/uninitialised.rs"]
mod uninitialised;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_autojoin::bootstrap::{Follower, Offer, Predecessors, ReplacementDecision, consider};
use quorate_base::datadir::{DataDirError, PeerAddress};
use quorate_base::host::sleep_to_tick;
use quorate_base::log::warn;
use quorate_base::types::{ClusterId, FleetInterval, Member, Reason, chain};
use quorate_gossip::ConflictKind;
use quorate_gossip::members::{alive_servers, other_servers};
use quorate_server::protocol::call;
use rand::seq::IteratorRandom as _;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::components::Components;
use crate::error::End;
use crate::membership::evidence::Evidence;
use crate::membership::{cluster_id, conflicts};

/// How often an agent that does not serve looks for a successor.
const POLL_INTERVAL: FleetInterval = FleetInterval {
    least: Duration::from_secs(1),
    per_second: 500,
};
/// How often a server that serves compares its record with those of the other servers.
const SHARE_INTERVAL: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(1);
/// Longer than an election. A client looks for its leader twice, this far apart, before it leaves. A
/// server that has no leader for this long counts as a survivor.
const ELECTION: Duration = Duration::from_secs(3);

/// Runs until the agent stops.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(crate) async fn run(components: Arc<Components>, evidence: watch::Receiver<Evidence>) {
    // Until then, a client may not know the servers of its own cluster.
    conflicts::sources_tried(evidence).await;
    loop {
        let is_ready = || components.why.readiness().reason == Reason::Ready;
        if is_ready() {
            sleep_to_tick(SHARE_INTERVAL).await;
        } else {
            let fleet = components
                .raft()
                .map_or_else(|| components.peers.fleet(), |_| 0);
            let jitter = rand::random_range(0.75..=1.0);
            sleep(POLL_INTERVAL.at(fleet).mul_f64(jitter)).await;
        }
        components.resume_succession().await;
        let mut done = Ok(());
        if let Some(raft) = components.raft() {
            done = components.ask_own_servers().await.map(drop);
            done = done.and(Box::pin(components.follow_successor(raft)).await);
        }
        if !is_ready() && (!components.is_server() || components.membership.cluster().is_none()) {
            done = done.and(components.ask_other_cluster().await);
        }
        if let Err(error) = done {
            warn!(target: "agent", error = %chain(&error), "cannot record a succession, will retry");
            sleep(SHARE_INTERVAL).await;
        }
    }
}

impl Components {
    async fn record(&self, more: Predecessors) -> Result<(), DataDirError> {
        let before = self.membership.predecessors();
        if before.merged(&more) == before {
            return Ok(());
        }
        self.membership.add_predecessors(more).await?;
        let all = self.membership.predecessors();
        warn!(target: "agent", detail = %all, "recorded the clusters that were replaced");
        let has_new_cluster = all.len() > before.len();
        self.gossip.set_predecessors(all);
        if self.membership.cluster().is_none() && has_new_cluster {
            self.restart_ignoring(&BTreeSet::new()).await?;
        }
        Ok(())
    }

    /// Restarts a blank agent with an empty member list, which the clients of `strays` stay out of.
    async fn restart_ignoring(&self, strays: &BTreeSet<ClusterId>) -> Result<(), DataDirError> {
        let all = &self.membership.strays | strays;
        if !all.is_empty() {
            let stored = self
                .dir
                .work(move |dir| dir.store(cluster_id::STRAYS, &all));
            stored.await?;
        }
        let _already_ending = self.end.try_send(End::Restart);
        Ok(())
    }

    /// Takes over the records of the servers in the member list. Returns whether one that is in a
    /// cluster has answered.
    async fn ask_own_servers(&self) -> Result<bool, DataDirError> {
        let members = self.gossip.servers();
        let servers = other_servers(&members, self.gossip.own().node_id);
        let addresses = servers.filter_map(|server| Some(server.info.server()?.rpc_addr));
        let asked =
            addresses.map(|addr| call::predecessors().send(self.router.pool(), addr, TIMEOUT));
        let offers = join_all(asked).await;
        let held = self.membership.predecessors().held();
        if let Some((wan, held)) = self.router.datacenters().zip(held)
            && offers.iter().all(Result::is_ok)
            && offers
                .iter()
                .flatten()
                .all(|offer| offer.predecessors.names(held))
        {
            wan.note_shared_hold(held);
        }
        let answered = offers.iter().flatten().any(|offer| offer.cluster.is_some());
        for offer in offers.into_iter().flatten() {
            let known = self.membership.predecessors();
            if known.merged(&offer.predecessors) != known {
                self.take(&offer, Vec::new()).await?;
            }
        }
        Ok(answered)
    }

    /// Asks an agent of another cluster whether that is a successor, and lets a server confirm it.
    /// The first step needs the gossip key, and the second a server's certificate.
    async fn ask_other_cluster(&self) -> Result<(), DataDirError> {
        // Two statements: gossip publishes conflicts under its lock, which `own` takes too.
        let seen = self.gossip.conflicts().borrow().clone();
        let own = self.gossip.own();
        let conflicts = seen.iter().map(|seen| &seen.conflict);
        let others = conflicts
            .filter(|conflict| {
                matches!(
                    conflict.kind,
                    ConflictKind::Cluster | ConflictKind::AmbiguousCluster
                )
            })
            .flat_map(|conflict| [conflict.ours.addr, conflict.theirs.addr])
            .filter(|addr| *addr != own.gossip_addr);
        let Some(addr) = others.choose(&mut rand::rng()) else {
            return Ok(());
        };
        let Some((claimed, servers)) = self.gossip.lineage(addr).await else {
            return Ok(());
        };
        let server = servers.iter().choose(&mut rand::rng());
        let (Some((_, _, addr)), true) = (server, claimed.concerns(&self.follower().await)) else {
            return Ok(());
        };
        let pool = self.router.pool().without_cluster();
        let Ok(offer) = call::predecessors().send(&pool, *addr, TIMEOUT).await else {
            let addresses = servers.iter().map(|(_, _, addr)| *addr);
            self.enrol_at_successor(addresses.collect()).await;
            return Ok(());
        };
        let homes = servers.iter().map(|(id, addr, _)| (*id, *addr));
        self.take(&offer, homes.collect()).await
    }

    /// Lets an enrolled client get a certificate that the successor accepts. The next round then
    /// gets the offer.
    async fn enrol_at_successor(&self, servers: Vec<SocketAddr>) {
        let (Some(joiner), Some(own)) = (&self.joiner, self.membership.cluster()) else {
            return;
        };
        let before = self.led().await;
        sleep(ELECTION).await;
        let has_leader = before.contains(&own) || self.led().await.contains(&own);
        Box::pin(joiner.follow(servers, has_leader)).await;
    }

    /// Acts on an offer. `homes` are servers of the cluster that made it.
    async fn take(&self, offer: &Offer, mut homes: Vec<PeerAddress>) -> Result<(), DataDirError> {
        let mut decision = self.decide(offer).await;
        if matches!(decision, ReplacementDecision::Follow(_)) {
            sleep(ELECTION).await;
            decision = self.decide(offer).await;
        }
        let next = match decision {
            ReplacementDecision::Record(more) => return self.record(more).await,
            ReplacementDecision::Follow(next) => next,
        };
        let predecessors = offer.predecessors.clone();
        self.membership.add_predecessors(predecessors).await?;
        let stored = self.dir.work(move |dir| {
            // Keep the other clients, in case these servers move before the restart.
            let mut others = dir.peers()?;
            others.retain(|(_, addr)| homes.iter().all(|(_, server)| server != addr));
            homes.extend(others);
            dir.store_peers(&homes)?;
            dir.store(cluster_id::RECORD, &next)
        });
        stored.await?;
        warn!(target: "agent", cluster_id = %next, "following the successor of this client's cluster");
        let _already_ending = self.end.try_send(End::Restart);
        std::future::pending().await
    }

    async fn decide(&self, offer: &Offer) -> ReplacementDecision {
        let (agent, led) = (self.follower().await, self.led().await);
        consider(&Follower { led, ..agent }, offer)
    }

    /// This agent as the rules see it, before it has looked for leaders.
    async fn follower(&self) -> Follower {
        let mut heard = self.gossip.heard_of();
        heard.extend(
            self.gossip
                .members()
                .iter()
                .filter_map(|member| member.info.cluster),
        );
        if let Some(bootstrap) = self.bootstrap() {
            heard.extend(bootstrap.clusters().await);
        }
        Follower {
            is_server: self.is_server(),
            cluster: self.membership.cluster(),
            heard,
            led: BTreeSet::new(),
        }
    }

    /// The clusters that this blank server knows only through clients or failed servers.
    async fn heard_from_clients(&self) -> BTreeSet<ClusterId> {
        let mut heard = self.follower().await.heard;
        let members = self.gossip.members();
        heard.retain(|cluster| {
            let is_of_it = |member: &Member| member.info.cluster == Some(*cluster);
            // An ignored cluster comes back only through a server, which may not be a member yet.
            let is_through_server =
                self.membership.disregards(*cluster) && !members.iter().any(is_of_it);
            !is_through_server && !alive_servers(&members).any(|(server, _)| is_of_it(server))
        });
        heard
    }

    /// The clusters of which a known server names a leader. Failed servers are asked too, because
    /// gossip may be blocked while the server port works.
    async fn led(&self) -> BTreeSet<ClusterId> {
        let members = self.gossip.servers();
        let asked = members.iter().map(|member| async move {
            let addr = member.info.server()?.rpc_addr;
            let offer = call::predecessors().send(self.router.pool(), addr, TIMEOUT);
            let offer = offer.await.ok()?;
            offer.cluster.filter(|_| offer.has_leader)
        });
        join_all(asked).await.into_iter().flatten().collect()
    }
}
