//! Stands between the join sources and the bootstrap, on a server that has a secret file or admits nodes.
//!
//! The bootstrap counts a source as resolved only after its addresses were asked for their gossip keys.
//! Otherwise new servers with a retired key would take the old ones for unreachable, and could outvote
//! them. The gate also tells the bootstrap which addresses are clients that wait to enrol.
//!
//! Nothing here needs a leader: a replacement server is needed most when there is none.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_base::host::sleep_to_tick;
use quorate_base::log::info;
use quorate_base::types::Reason;
use quorate_cluster::Cluster;
use quorate_cluster::membership::evidence::Evidence;
use quorate_cluster::membership::gossip_keys::{self, KEYS_TIMEOUT};
use quorate_config::Config;
use quorate_gossip::Keys;
use quorate_gossip::members::alive;
use quorate_server::protocol::call;
use rand::seq::SliceRandom as _;
use tokio::sync::watch;

use crate::join::SourceStatus;

/// How often the gossip keys are compared with other servers'.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// How many addresses are asked at once. A join source may list many clients, too.
const ASKED_MAX: usize = 16;

/// The ports that other servers are assumed to have: this server's own.
#[derive(Clone, Copy)]
struct Ports {
    gossip: u16,
    server: u16,
}

/// Passes the evidence on once its addresses were asked for their gossip keys.
pub(crate) struct EvidenceGate {
    has_secret: bool,
    ports: Ports,
    found: watch::Receiver<Evidence>,
    asked: watch::Sender<Evidence>,
}

impl EvidenceGate {
    /// Returns `None` if this agent needs no gate.
    pub(crate) fn new(config: &Config, found: watch::Receiver<Evidence>) -> Option<Self> {
        let has_secret = config.secret.is_set();
        if !has_secret && !config.enrolment.admits_nodes() {
            return None;
        }
        let asked = watch::Sender::new(found.borrow().clone());
        Some(Self {
            has_secret,
            ports: Ports {
                gossip: config.ports.serf_lan,
                server: config.ports.server,
            },
            found,
            asked,
        })
    }

    pub(crate) fn output(&self) -> watch::Receiver<Evidence> {
        self.asked.subscribe()
    }

    /// Runs until the agent stops.
    pub(crate) async fn run(self, cluster: Cluster, sources: watch::Receiver<Vec<SourceStatus>>) {
        tokio::join!(self.pass_doubts(), self.pass_asked(&cluster, &sources));
    }

    /// A silent address delays the asking, but has to count as a possible server at once.
    async fn pass_doubts(&self) {
        let mut found = self.found.clone();
        while found.changed().await.is_ok() {
            let latest = found.borrow_and_update().clone();
            self.asked
                .send_if_modified(|evidence| evidence.add_doubts(&latest));
        }
    }

    async fn pass_asked(&self, cluster: &Cluster, sources: &watch::Receiver<Vec<SourceStatus>>) {
        let mut found = self.found.clone();
        let mut mismatches = 0;
        loop {
            tokio::select! {
                changed = found.changed() => if changed.is_err() { return },
                () = sleep_to_tick(POLL_INTERVAL) => {}
            }
            let mut evidence = found.borrow_and_update().clone();
            if self.has_secret {
                let before = mismatches;
                mismatches = cluster.gossip.counters().turned_key;
                Box::pin(fetch_keys(
                    cluster,
                    self.ports,
                    &evidence,
                    mismatches > before,
                ))
                .await;
            }
            let clients = waiting_clients(cluster, sources, &evidence);
            evidence.reached.extend(clients);
            evidence.add_doubts(&found.borrow());
            if *self.asked.borrow() != evidence {
                self.asked.send_replace(evidence);
            }
        }
    }
}

/// The listed addresses at which an agent with another gossip key answers, if their host has asked
/// to enrol and is listed only once. Servers never enrol.
fn waiting_clients(
    cluster: &Cluster,
    sources: &watch::Receiver<Vec<SourceStatus>>,
    evidence: &Evidence,
) -> Vec<SocketAddr> {
    let Some(local) = cluster.local() else {
        return Vec::new();
    };
    if cluster.membership.cluster().is_some() {
        return Vec::new();
    }
    let is_client = |addr: &SocketAddr| {
        let host = SocketAddr::new(addr.ip(), 0)..=SocketAddr::new(addr.ip(), u16::MAX);
        local.issuer().joiners.is_awaited_by(addr.ip()) && evidence.listed.range(host).count() == 1
    };
    let shown: Vec<_> = sources.borrow().iter().map(SourceStatus::now).collect();
    let refused = shown.into_iter().flat_map(|source| source.refused);
    let refused = refused.filter(|refusal| refusal.reason == Reason::KeyMismatch);
    let addresses = refused.filter_map(|refusal| refusal.address.parse::<SocketAddr>().ok());
    addresses.filter(is_client).collect()
}

/// The gossip addresses and server ports of the servers that raft or gossip knows, alive or not.
fn known_servers(cluster: &Cluster, ports: Ports) -> BTreeMap<SocketAddr, SocketAddr> {
    let peers = cluster.raft_view.borrow().peers.clone();
    let port = ports.gossip;
    let in_raft = peers
        .into_iter()
        .map(|(_, to)| (SocketAddr::new(to.ip(), port), to));
    let members = cluster.gossip.servers();
    let info = members.iter().map(|member| &member.info);
    let in_gossip = info.filter_map(|server| Some((server.gossip_addr, server.server()?.rpc_addr)));
    in_raft.chain(in_gossip).collect()
}

/// The gossip keys of another server.
#[derive(Clone)]
struct Offered {
    /// Its gossip address, and its server port.
    addr: SocketAddr,
    to: SocketAddr,
    /// Whether its keys count even if no majority has them.
    suffices: bool,
    alive: usize,
    keys: Option<Keys>,
}

/// Asks the hosts that gossip does not reach for their keys, if this server may lack them: it is new
/// or alone, or it has just met other keys (`has_mismatch`) and gossips with no majority.
async fn fetch_keys(cluster: &Cluster, ports: Ports, evidence: &Evidence, has_mismatch: bool) {
    let own = cluster.membership.cluster();
    let is_alone = own.is_none() || cluster.gossip.is_alone();
    if !is_alone && (!has_mismatch || is_majority(cluster, &cluster.router.servers())) {
        return;
    }
    let mut known = known_servers(cluster, ports);
    if !has_mismatch {
        known.clear();
    }
    let members = cluster.gossip.members();
    let is_alive =
        |addr: &SocketAddr| alive(&members).any(|member| member.info.gossip_addr == *addr);
    let listed = evidence
        .listed
        .iter()
        .filter(|addr| !known.contains_key(addr));
    let port = ports.server;
    let listed = listed.map(|addr| (*addr, SocketAddr::new(addr.ip(), port)));
    let all = listed.chain(known.clone());
    let mut targets: Vec<_> = all.filter(|(addr, _)| !is_alive(addr)).collect();
    targets.shuffle(&mut rand::rng());
    targets.sort_by_key(|(addr, _)| !known.contains_key(addr));
    let pool = &cluster.router.pool().without_cluster();
    let asked = targets
        .into_iter()
        .take(ASKED_MAX)
        .map(|(addr, to)| async move {
            let suffices =
                is_alone || call::leader().send(pool, to, KEYS_TIMEOUT).await.ok()? == Some(to);
            let offer = call::gossip_keys().send(pool, to, KEYS_TIMEOUT).await.ok();
            let offer = offer.filter(|offer| gossip_keys::outranks(offer, own))?;
            let alive = offer.alive;
            let keys = gossip_keys::of_offer(&offer);
            Some(Offered {
                addr,
                to,
                suffices,
                alive,
                keys,
            })
        });
    let offers: Vec<Offered> = join_all(asked).await.into_iter().flatten().collect();
    let Some(Offered { addr, keys, .. }) = best_offer(cluster, &offers).cloned() else {
        return;
    };
    if keys.is_some() && keys != cluster.gossip.keys() {
        cluster.gossip.adopt_keys(keys);
        cluster.gossip.store_keys().await;
        info!(target: "agent", %addr, "took the gossip keys from another server");
    }
    cluster.gossip.join(&[addr]).await;
}

/// Every change of the keys has reached a majority of the servers, so a majority has the current ones,
/// whoever leads. Where no side is a majority, the leader's keys count, so that two sides never swap,
/// unless this server has seen them removed.
fn best_offer<'a>(cluster: &Cluster, offers: &'a [Offered]) -> Option<&'a Offered> {
    let is_shared = |offer: &Offered| {
        let same = offers.iter().filter(|other| other.keys == offer.keys);
        is_majority(cluster, &same.map(|other| other.to).collect::<Vec<_>>())
    };
    let is_retired = |offer: &Offered| offer.keys.iter().any(|key| cluster.gossip.has_retired(key));
    let valid = offers
        .iter()
        .filter(|offer| offer.suffices && !is_retired(offer) || is_shared(offer));
    valid.max_by_key(|offer| (is_shared(offer), offer.alive))
}

/// Whether the servers with these server ports are more than half of the raft configuration.
fn is_majority(cluster: &Cluster, servers: &[SocketAddr]) -> bool {
    let peers = &cluster.raft_view.borrow().peers;
    peers
        .iter()
        .filter(|(_, addr)| servers.contains(addr))
        .count()
        * 2
        > peers.len()
}
