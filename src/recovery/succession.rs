//! Records which clusters were replaced, takes that record from other servers, and moves a client to
//! the new cluster. [`consider`] holds the rules.
//!
//! An agent that drops a cluster restarts itself, so that no member list, cache or blocking query
//! of that cluster remains. Its services are on disk.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_autojoin::bootstrap::{Follower, Offer, Predecessors, ReplacementDecision, consider};
use quorate_base::datadir::{DataDir, DataDirError, PeerAddress};
use quorate_base::log::warn;
use quorate_base::types::{ClusterId, Member};
use quorate_cluster::membership::cluster_id;
use quorate_cluster::{Cluster, End};
use quorate_enrol::Joiner;
use quorate_formation::bootstrap::BootstrapDriver;
use quorate_gossip::ConflictKind;
use quorate_gossip::members::{alive_servers, other_servers};
use quorate_server::protocol::call;
use rand::seq::IteratorRandom as _;
use tokio::time::sleep;

/// How often a server that serves compares its record with those of the other servers.
pub(crate) const SHARE_INTERVAL: Duration = Duration::from_secs(5);
pub(crate) const TIMEOUT: Duration = Duration::from_secs(1);
/// Longer than an election. A client looks for its leader twice, this far apart, before it leaves. A
/// server that has no leader for this long counts as a survivor.
pub(crate) const ELECTION: Duration = Duration::from_secs(3);

/// Makes the next start call these servers first. The other addresses stay, in case these servers move
/// before the restart. Does blocking I/O.
pub(crate) fn remember_first(
    dir: &DataDir,
    mut servers: Vec<PeerAddress>,
) -> Result<(), DataDirError> {
    let mut others = dir.peers()?;
    others.retain(|(_, addr)| servers.iter().all(|(_, server)| server != addr));
    servers.extend(others);
    dir.store_peers(&servers)
}

/// One agent's record of the clusters that its own has replaced, and its search for a successor.
#[derive(Debug, Clone)]
pub(crate) struct Successions {
    pub(crate) cluster: Cluster,
    pub(crate) dir: DataDir,
    /// Set on a client that gets its certificate from the servers.
    pub(crate) joiner: Option<Arc<Joiner>>,
    /// `None` on a client.
    pub(crate) bootstrap: Option<Arc<BootstrapDriver>>,
}

impl Successions {
    pub(crate) async fn record(&self, more: Predecessors) -> Result<(), DataDirError> {
        let before = self.cluster.membership.predecessors();
        if before.merged(&more) == before {
            return Ok(());
        }
        self.cluster.membership.add_predecessors(more).await?;
        let all = self.cluster.membership.predecessors();
        warn!(target: "agent", detail = %all, "recorded the clusters that were replaced");
        let has_new_cluster = all.len() > before.len();
        self.cluster.gossip.set_predecessors(all);
        if self.cluster.membership.cluster().is_none() && has_new_cluster {
            self.restart_ignoring(&BTreeSet::new()).await?;
        }
        Ok(())
    }

    /// Restarts a blank agent with an empty member list, which the clients of `ignored` stay out of.
    pub(crate) async fn restart_ignoring(
        &self,
        ignored: &BTreeSet<ClusterId>,
    ) -> Result<(), DataDirError> {
        let all = &self.cluster.membership.ignored_clusters | ignored;
        if !all.is_empty() {
            let stored = self
                .dir
                .work(move |dir| dir.store(cluster_id::IGNORED_CLUSTERS, &all));
            stored.await?;
        }
        self.cluster.tasks.end_agent(End::Restart);
        Ok(())
    }

    /// Takes over the records of the servers in the member list. Returns whether one that is in a
    /// cluster has answered.
    pub(crate) async fn ask_own_servers(&self) -> Result<bool, DataDirError> {
        let members = self.cluster.gossip.servers();
        let servers = other_servers(&members, self.cluster.gossip.own().node_id);
        let addresses = servers.filter_map(|server| Some(server.info.server()?.rpc_addr));
        let asked = addresses
            .map(|addr| call::predecessors().send(self.cluster.router.pool(), addr, TIMEOUT));
        let offers = join_all(asked).await;
        let held = self.cluster.membership.predecessors().held();
        if let Some((wan, held)) = self.cluster.router.datacenters().zip(held)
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
            let known = self.cluster.membership.predecessors();
            if known.merged(&offer.predecessors) != known {
                self.take(&offer, Vec::new()).await?;
            }
        }
        Ok(answered)
    }

    /// Asks an agent of another cluster whether that is a successor, and lets a server confirm it.
    /// The first step needs the gossip key, and the second a server's certificate.
    pub(crate) async fn ask_other_cluster(&self) -> Result<(), DataDirError> {
        // Two statements: gossip publishes conflicts under its lock, which `own` takes too.
        let seen = self.cluster.gossip.conflicts().borrow().clone();
        let own = self.cluster.gossip.own();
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
        let Some((claimed, servers)) = self.cluster.gossip.lineage(addr).await else {
            return Ok(());
        };
        let server = servers.iter().choose(&mut rand::rng());
        if !claimed.concerns(&self.follower().await) {
            return Ok(());
        }
        let Some((_, _, addr)) = server else {
            return Ok(());
        };
        let pool = self.cluster.router.pool().without_cluster();
        let ask = || call::predecessors().send(&pool, *addr, TIMEOUT);
        let homes = servers.iter().map(|(id, addr, _)| (*id, *addr)).collect();
        if let Ok(offer) = ask().await {
            return self.take(&offer, homes).await;
        }
        let addresses = servers.iter().map(|(_, _, addr)| *addr);
        if self.enrol_at_successor(addresses.collect()).await
            && let Ok(offer) = ask().await
        {
            // The client has just looked for its leader twice, so it need not wait again.
            let decision = self.decide(&offer).await;
            return self.carry_out(decision, &offer, homes).await;
        }
        Ok(())
    }

    /// Lets an enrolled client get a certificate that the successor accepts. Returns whether it has
    /// found its own cluster without a leader twice, [`ELECTION`] apart.
    async fn enrol_at_successor(&self, servers: Vec<SocketAddr>) -> bool {
        let (Some(joiner), Some(own)) = (&self.joiner, self.cluster.membership.cluster()) else {
            return false;
        };
        let before = self.led().await;
        sleep(ELECTION).await;
        let has_leader = before.contains(&own) || self.led().await.contains(&own);
        Box::pin(joiner.follow(servers, has_leader)).await;
        !has_leader
    }

    /// Acts on an offer. `homes` are servers of the cluster that made it.
    async fn take(&self, offer: &Offer, homes: Vec<PeerAddress>) -> Result<(), DataDirError> {
        let mut decision = self.decide(offer).await;
        if matches!(decision, ReplacementDecision::Follow(_)) {
            sleep(ELECTION).await;
            decision = self.decide(offer).await;
        }
        self.carry_out(decision, offer, homes).await
    }

    async fn carry_out(
        &self,
        decision: ReplacementDecision,
        offer: &Offer,
        homes: Vec<PeerAddress>,
    ) -> Result<(), DataDirError> {
        let next = match decision {
            ReplacementDecision::Record(more) => return self.record(more).await,
            ReplacementDecision::Follow(next) => next,
        };
        let predecessors = offer.predecessors.clone();
        self.cluster
            .membership
            .add_predecessors(predecessors)
            .await?;
        let stored = self.dir.work(move |dir| {
            remember_first(dir, homes)?;
            dir.store(cluster_id::RECORD, &next)
        });
        stored.await?;
        warn!(target: "agent", cluster_id = %next, "following the successor of this client's cluster");
        self.cluster.tasks.end_agent(End::Restart);
        std::future::pending().await
    }

    async fn decide(&self, offer: &Offer) -> ReplacementDecision {
        let agent = self.follower().await;
        let led = self.led().await;
        consider(&Follower { led, ..agent }, offer)
    }

    /// This agent as the rules see it, before it has looked for leaders.
    pub(crate) async fn follower(&self) -> Follower {
        let mut heard = self.cluster.gossip.heard_of();
        heard.extend(
            self.cluster
                .gossip
                .members()
                .iter()
                .filter_map(|member| member.info.cluster),
        );
        if let Some(bootstrap) = &self.bootstrap {
            heard.extend(bootstrap.clusters().await);
        }
        Follower {
            is_server: self.cluster.is_server(),
            cluster: self.cluster.membership.cluster(),
            heard,
            led: BTreeSet::new(),
        }
    }

    /// The clusters that this blank server knows only through clients or failed servers.
    pub(crate) async fn heard_from_clients(&self) -> BTreeSet<ClusterId> {
        let mut heard = self.follower().await.heard;
        let members = self.cluster.gossip.members();
        heard.retain(|cluster| {
            let is_of_it = |member: &Member| member.info.cluster == Some(*cluster);
            // An ignored cluster comes back only through a server, which may not be a member yet.
            let is_through_server =
                self.cluster.membership.disregards(*cluster) && !members.iter().any(is_of_it);
            !is_through_server && !alive_servers(&members).any(|(server, _)| is_of_it(server))
        });
        heard
    }

    /// The clusters of which a known server names a leader. Failed servers are asked too, because
    /// gossip may be blocked while the server port works.
    async fn led(&self) -> BTreeSet<ClusterId> {
        let members = self.cluster.gossip.servers();
        let asked = members.iter().map(|member| async move {
            let addr = member.info.server()?.rpc_addr;
            let offer = call::predecessors().send(self.cluster.router.pool(), addr, TIMEOUT);
            let offer = offer.await.ok()?;
            if offer.has_leader {
                offer.cluster
            } else {
                None
            }
        });
        join_all(asked).await.into_iter().flatten().collect()
    }
}
