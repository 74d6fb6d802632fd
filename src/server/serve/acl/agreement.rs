//! Keeps a server that has lost its `acl` block from opening the cluster, and finds the servers whose
//! default policy differs (ADR 38).
//!
//! A server that has denied by default remembers that in its data directory. A new server learns it
//! from the others, and serves nothing until it has asked them.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_base::acl::{ApiCaller, DefaultPolicy};
use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::host::lock;
use quorate_base::types::{Announcement, NodeId};
use quorate_config::AclConfig;
use quorate_gossip::Gossip;
use quorate_gossip::members::other_servers;

use crate::protocol::call;
use crate::rpc::Pool;

/// The record that exists while this server must not start without a stated policy.
pub const RECORD: &str = "default-deny";

/// How long to wait for another server. Chosen: far above a round trip on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(5);

/// `None` if no ACLs are enforced.
type Policy = Option<DefaultPolicy>;

/// The live servers that have answered, with their generations.
type Answers = HashMap<NodeId, Answer>;

#[derive(Debug, Clone, Copy)]
struct Answer {
    generation: u64,
    policy: Policy,
}

/// The default policy of another server.
#[derive(Debug)]
pub struct ServerPolicy {
    pub name: String,
    pub policy: Policy,
}

/// Records that the cluster denies by default. Does blocking I/O.
pub fn remember_deny(dir: &DataDir) -> Result<(), DataDirError> {
    dir.store(RECORD, &())
}

/// What a server knows about the default policies of the other servers.
#[derive(Debug)]
pub(crate) struct Agreement {
    /// Whether this server's own policy may overrule the one that the state records.
    is_settled: AtomicBool,
    others: Mutex<Answers>,
}

/// The facts about this server.
#[derive(Debug, Clone, Copy)]
pub(super) struct Own {
    pub(super) enforced: Policy,
    pub(super) recorded: Policy,
}

/// The result of a comparison.
#[derive(Debug)]
pub struct Comparison {
    pub own: Policy,
    /// The servers with another policy, by name.
    pub different: Vec<ServerPolicy>,
    /// Whether this server would open a cluster that denies by default, without having been told to.
    pub must_stop: bool,
    /// Whether this server enforces nothing, while its cluster and at least half of the servers deny.
    /// Their agents accept no answer from it.
    pub must_not_lead: bool,
}

impl Agreement {
    pub(super) fn new(config: &AclConfig) -> Self {
        let denies = config.default_policy() == Some(DefaultPolicy::Deny);
        Self {
            is_settled: AtomicBool::new(config.is_stated || denies),
            others: Mutex::default(),
        }
    }

    pub(super) fn is_settled(&self) -> bool {
        self.is_settled.load(Ordering::Relaxed)
    }

    /// Whether another server has said that it enforces ACLs; `None` if it has not answered.
    pub(super) fn enforces(&self, server: NodeId) -> Option<bool> {
        Some(lock(&self.others).get(&server)?.policy.is_some())
    }

    /// Asks the live servers for their policies. One that agrees is asked only once per start.
    pub(super) async fn compare(
        &self,
        own: Own,
        leader: SocketAddr,
        gossip: &Gossip,
        pool: &Pool,
    ) -> Comparison {
        let members = gossip.servers();
        let own_id = gossip.own().node_id;
        let before = lock(&self.others).clone();
        let others: Vec<_> = other_servers(&members, own_id)
            .map(|member| &*member.info)
            .collect();
        let mut asking = Vec::new();
        for info in &others {
            let known = before
                .get(&info.node_id)
                .filter(|answer| answer.generation == info.generation);
            asking.push(async move {
                let known = known.map(|answer| answer.policy);
                if known == Some(own.enforced) {
                    return known;
                }
                ask(info, pool).await.or(known)
            });
        }
        let answers = others.iter().zip(join_all(asking).await);
        let mut known = HashMap::new();
        let mut different = Vec::new();
        for (info, policy) in answers.filter_map(|(info, policy)| Some((info, policy?))) {
            let generation = info.generation;
            known.insert(info.node_id, Answer { generation, policy });
            different.extend((policy != own.enforced).then(|| ServerPolicy {
                name: info.name.to_string(),
                policy,
            }));
        }
        different.sort_by(|a, b| a.name.cmp(&b.name));
        let deny = Some(DefaultPolicy::Deny);
        let denying = different
            .iter()
            .filter(|server| server.policy == deny)
            .count();
        let is_denied = denying > 0;
        let must_not_lead =
            own.enforced.is_none() && own.recorded == deny && denying * 2 > known.len();
        let mut servers = members.iter().filter_map(|member| member.info.server());
        let has_heard_all =
            known.len() == others.len() && servers.any(|role| role.rpc_addr == leader);
        // Without that record, the others are only beginning to deny, or this server lags behind.
        let must_stop = is_denied && own.recorded == deny && !self.is_settled();
        if has_heard_all && !is_denied {
            self.is_settled.store(true, Ordering::Relaxed);
        }
        *lock(&self.others) = known;
        Comparison {
            own: own.enforced,
            different,
            must_stop,
            must_not_lead,
        }
    }
}

/// Asks a server for its policy, which is part of the anonymous token's rights.
async fn ask(server: &Announcement, pool: &Pool) -> Option<Policy> {
    let caller = ApiCaller::server();
    let to = server.server()?.rpc_addr;
    let grant = call::resolve(None).send_for(&caller, pool, to, TIMEOUT);
    Some(grant.await.ok()?.default)
}
