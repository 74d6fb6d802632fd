//! Decides which servers may get the data and a vote (ADR 76).
//!
//! A server's copy holds every token, so default deny would protect nothing if any machine could
//! become one. Where server names are verified, the certificate decides. Otherwise a new server must be
//! named by a join source or a `join` of a server that is admitted.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_autojoin::bootstrap::Expectation;
use quorate_base::acl::ApiCaller;
use quorate_base::host::sleep_to_tick;
use quorate_base::log::debug;
use quorate_base::tls::Tls;
use quorate_base::types::{Health, Member, NodeId, Warning, WarningCode, short_list};
use quorate_cluster::membership::evidence::Evidence;
use quorate_cluster::peers::other_server_ports;
use quorate_cluster::tasks::publish;
use quorate_gossip::members::alive_servers;
use quorate_gossip::{Gossip, StoredMembers};
use quorate_raft::Raft;
use quorate_server::protocol::call;
use quorate_server::rpc::Pool;
use quorate_server::serve::admitted::AdmittedServers;
use quorate_state::SERF_HEALTH;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::expectation::expectation;

/// How often a server asks the others while it keeps one out.
const ROUND: Duration = Duration::from_secs(1);
/// It allows one lost packet.
const TIMEOUT: Duration = Duration::from_secs(2);

/// How long a `join` waits to be admitted. The servers may first have to look up their join sources.
const JOIN_PATIENCE: Duration = Duration::from_secs(5);

/// What the admission needs of the agent.
#[derive(Debug)]
pub struct Inputs {
    pub denies: bool,
    pub tls: Tls,
    pub raft: Raft,
    pub gossip: Gossip,
    pub pool: Pool,
    pub evidence: watch::Receiver<Evidence>,
    pub admitted: Arc<AdmittedServers>,
}

/// One server's admission of the others.
#[derive(Debug)]
pub struct ServerAdmission {
    inputs: Inputs,
    /// Whether a join source or a `join` has led to another server.
    has_named_one: AtomicBool,
    keeps_out: watch::Sender<bool>,
    /// Whether the cluster's servers keep this one out.
    is_kept_out: AtomicBool,
}

impl ServerAdmission {
    pub fn new(inputs: Inputs) -> Self {
        Self {
            inputs,
            has_named_one: AtomicBool::new(false),
            keeps_out: watch::Sender::new(false),
            is_kept_out: AtomicBool::new(false),
        }
    }

    /// The admitted servers; `None` if all are admitted.
    pub fn admitted(&self) -> Option<BTreeSet<NodeId>> {
        let inputs = &self.inputs;
        let is_enforced = inputs.denies && inputs.tls.lets_plain_be_server();
        inputs.admitted.enforce(is_enforced);
        if !is_enforced {
            return None;
        }
        let members = inputs.gossip.servers();
        let own = inputs.gossip.own();
        let evidence = inputs.evidence.borrow();
        let founds_alone = own.server().map(expectation) == Some(Expectation::Servers(1));
        // The others were told to join this one, which has no data yet, and only their networks to go by.
        let awaits_founders = own.cluster.is_none()
            && !founds_alone
            && evidence.is_first_round_over
            && evidence.listed.is_empty()
            && !evidence.has_provider
            && !self.has_named_one.load(Ordering::Relaxed);
        let named = alive_servers(&members).filter(|(member, _)| {
            awaits_founders && inputs.gossip.trust().is_near(member.info.gossip_addr.ip())
                || member.info.node_id == own.node_id
                || evidence.listed.contains(&member.info.gossip_addr)
                || own.cluster.is_some() && member.info.cluster == own.cluster
        });
        inputs
            .admitted
            .add(named.map(|(member, _)| member.info.node_id));
        drop(evidence);
        let peers = inputs.raft.status().peers.into_iter();
        inputs.admitted.add(peers.map(|entry| entry.peer.node_id));
        inputs.admitted.all()
    }

    /// Tells whether a member may get the data and a vote, if it is a server.
    pub fn verdict(&self) -> impl Fn(&Member) -> bool {
        let admitted = self.admitted();
        let trust = self.inputs.gossip.trust();
        move |member| {
            let is_named = |all: &BTreeSet<NodeId>| all.contains(&member.info.node_id);
            member.info.server().is_none_or(|role| {
                !trust.forbids(role.rpc_addr.ip()) && admitted.as_ref().is_none_or(is_named)
            })
        }
    }

    /// The live servers that may not.
    pub fn kept_out(&self) -> Vec<Member> {
        let members = self.inputs.gossip.servers();
        let admits = self.verdict();
        let kept_out = alive_servers(&members).filter(|(member, _)| !admits(member));
        kept_out.map(|(member, _)| member.clone()).collect()
    }

    /// Admits those of these members that are servers, because the operator has named them.
    pub fn admit(&self, members: &[NodeId]) {
        let servers = servers_among(&self.inputs.gossip, members);
        self.has_named_one
            .fetch_or(!servers.is_empty(), Ordering::Relaxed);
        self.inputs.admitted.add(servers);
    }

    /// Takes the members that an operator's `join` has reached.
    ///
    /// # Errors
    /// If this server is new, and the cluster's servers keep it out.
    pub async fn joined(&self, members: &[NodeId]) -> Result<(), String> {
        let gossip = &self.inputs.gossip;
        if gossip.own().cluster.is_some() || cluster_servers(gossip).is_empty() {
            self.admit(members);
            return Ok(());
        }
        // This server cannot check the caller's token, so the caller vouches for nobody here.
        let admitted = async {
            while self.ask_whether_kept_out().await {
                sleep(ROUND / 4).await;
            }
        };
        timeout(JOIN_PATIENCE, admitted).await.map_err(|_elapsed| {
            let Warning { line, advice } = self.own_warning();
            format!("joined, but {line}. {advice}")
        })
    }

    async fn ask_whether_kept_out(&self) -> bool {
        let Inputs { gossip, pool, .. } = &self.inputs;
        let own = gossip.own();
        if own.cluster.is_some() {
            return false;
        }
        let admitted = admitted_by(&cluster_servers(gossip), pool).await;
        !admitted.is_empty() && !admitted.contains(&own.node_id)
    }

    fn own_warning(&self) -> Warning {
        let own = self.inputs.gossip.own().gossip_addr;
        Warning::new(
            "the cluster's servers have not admitted this server",
            format!(
                "Run `quorate join {own}` on one of them, or `quorate join` with one of their \
                 addresses here, with a token that has `operator:write`. Or let their `retry_join` \
                 list this server."
            ),
        )
    }

    /// Whether a server is kept out, or a caller was refused for its address a moment ago. A join
    /// source may have begun to list that machine.
    pub(crate) fn keeps_out(&self) -> watch::Receiver<bool> {
        self.keeps_out.subscribe()
    }

    /// Takes over whom the admitted servers admit, until the agent stops.
    pub async fn run(self: Arc<Self>) {
        let Inputs { gossip, pool, .. } = &self.inputs;
        let mut servers = gossip.watch_servers();
        loop {
            if !self.kept_out().is_empty() {
                let admitted = self.admitted().unwrap_or_default();
                let others =
                    other_server_ports(gossip, |server| admitted.contains(&server.info.node_id));
                self.inputs.admitted.add(admitted_by(&others, pool).await);
            }
            let is_kept_out = self.ask_whether_kept_out().await;
            self.is_kept_out.store(is_kept_out, Ordering::Relaxed);
            let refused = gossip
                .trust()
                .refused(WarningCode::MachinesCannotJoin.clear_after());
            publish(
                &self.keeps_out,
                refused.is_some() || !self.kept_out().is_empty(),
            );
            tokio::select! {
                Ok(()) = servers.changed() => {}
                () = sleep_to_tick(ROUND) => {}
            }
        }
    }

    /// Says that this server is kept out, or names those that it keeps out. A new one lacks the others'
    /// word for the latter.
    pub fn warning(&self) -> Option<Warning> {
        if self.is_kept_out.load(Ordering::Relaxed) {
            return Some(self.own_warning());
        }
        let has_cluster = self.inputs.gossip.own().cluster.is_some();
        let mut kept_out = self.kept_out();
        kept_out.retain(|server| has_cluster || server.info.cluster.is_none());
        let first = kept_out.first()?.info.gossip_addr;
        let names = kept_out
            .iter()
            .map(|server| format!("{} ({})", server.info.name, server.info.gossip_addr));
        let advice = if self.inputs.gossip.trust().forbids(first.ip()) {
            "Add its network to `serf_lan_allowed_cidrs` on all agents, if it is yours.".to_owned()
        } else {
            format!(
                "If it is yours, run `quorate join {first}` on a server of the cluster, or let that \
                 server's `retry_join` list it. With `verify_server_hostname` or a secret file, the \
                 certificate decides instead."
            )
        };
        let names = short_list(names);
        Some(Warning::new(
            format!("these servers get no data and no vote: {names}"),
            advice,
        ))
    }
}

impl ServerAdmission {
    /// Whether a stored public address is that of a client that has failed. Contacting the address
    /// would admit its next owner.
    pub(crate) fn is_vacated(&self, ip: IpAddr) -> bool {
        let state = self.inputs.raft.shared_state();
        let has_failed = |node| state.health(node, SERF_HEALTH) == Some(Health::Critical);
        !self.inputs.gossip.trust().is_near(ip)
            && state.nodes_at(ip).any(has_failed)
            && !self.has_one_at(ip)
    }
}

impl StoredMembers for ServerAdmission {
    /// Only the leader gives a node this check, so external nodes do not count. Neither do failed
    /// clients, because clouds give their public addresses to other customers.
    fn has_one_at(&self, ip: IpAddr) -> bool {
        let state = self.inputs.raft.shared_state();
        let mut nodes = state.nodes_at(ip);
        nodes.any(|node| state.health(node, SERF_HEALTH) == Some(Health::Passing))
            || (self.inputs.raft.status().peers.iter()).any(|entry| entry.peer.rpc_addr.ip() == ip)
    }
}

/// After an operator's `join`, asks the cluster's servers to admit the two ends of it. They do so if
/// the caller has `operator:write`.
pub(crate) async fn tell_servers(
    gossip: &Gossip,
    pool: &Pool,
    caller: &ApiCaller,
    joined: &[NodeId],
) {
    let new = servers_among(gossip, &[joined, &[gossip.own().node_id]].concat());
    if new.is_empty() || caller.is_anonymous() {
        return;
    }
    // The token goes to no server that has merely appeared in gossip.
    let told = cluster_servers(gossip).into_iter().map(async |to| {
        let admitting = call::admit_servers(new.clone()).send_for(caller, pool, to, TIMEOUT);
        if let Err(error) = admitting.await {
            debug!(target: "agent", server = %to, %error, "a server has not admitted the joined servers");
        }
    });
    join_all(told.collect::<Vec<_>>()).await;
}

/// The servers that any of these admits.
async fn admitted_by(servers: &[SocketAddr], pool: &Pool) -> Vec<NodeId> {
    let ask = |to: &SocketAddr| call::admitted_servers().send(pool, *to, TIMEOUT);
    let answers = join_all(servers.iter().map(ask)).await;
    answers.into_iter().flatten().flatten().collect()
}

fn servers_among(gossip: &Gossip, members: &[NodeId]) -> Vec<NodeId> {
    let roster = gossip.roster();
    let role = |id| roster.get(id)?.info.server();
    let is_server = |id: &NodeId| role(*id).is_some();
    members.iter().copied().filter(is_server).collect()
}

fn cluster_servers(gossip: &Gossip) -> Vec<SocketAddr> {
    other_server_ports(gossip, |server| server.info.cluster.is_some())
}
