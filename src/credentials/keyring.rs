//! Changes the gossip keys of all members, gives them to agents that may have them, and keeps the keys
//! current that come from the servers.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all, ready};
use quorate_api::AccessControl as _;
use quorate_api::enrolment::Operation;
use quorate_base::acl::ApiCaller;
use quorate_base::log::info;
use quorate_base::tls::Tls;
use quorate_base::types::{Announcement, FleetInterval, short_list};
use quorate_cluster::Cluster;
use quorate_cluster::membership::gossip_keys::{self, KEYS_TIMEOUT};
use quorate_cluster::peers::other_server_ports;
use quorate_config::Config;
use quorate_gossip::{KeyChange, KeyringReport, Keys, MemberKeys};
use quorate_server::protocol::{KeyOffer, Request, Response, call};
use quorate_server::rpc::{Caller, Certified};
use quorate_server::serve::handlers::{Handler, failed};
use quorate_server::serve::local::Local;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::access::Access;

/// The pause after a client has asked for the gossip keys. Chosen: half the time that a probe waits
/// for its answer, so that a second try comes before any suspicion.
const KEYS_PAUSE: Duration = Duration::from_millis(250);

/// How often an agent with several keys checks whether it has missed the removal of one. A change of
/// the keys reaches all members that answer within this time.
const REMOVAL_CHECK: FleetInterval = FleetInterval {
    least: Duration::from_secs(5),
    per_second: 100,
};

/// The timeout for asking a server that gossip lists as failed. It allows one lost packet.
const SERVER_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a change of the keys would not reach enough servers.
#[derive(Debug, thiserror::Error)]
enum ReachError {
    #[error("cannot list the servers: {0}")]
    Unlisted(String),
    #[error("gossip does not reach the servers at {0}, so the others are no majority")]
    NoMajority(String),
    #[error("the server at {0} runs, but gossip does not reach it; repair that, or stop it")]
    RunsUnreached(SocketAddr),
}

/// The gossip keys of the whole cluster.
#[derive(Debug, Clone)]
pub struct Keyring {
    cluster: Cluster,
    access: Access,
    /// Whether the keys come from an enrolment or a secret file, and not from the settings.
    has_issued_keys: bool,
}

impl Keyring {
    pub(crate) const fn new(cluster: Cluster, access: Access, has_issued_keys: bool) -> Self {
        Self {
            cluster,
            access,
            has_issued_keys,
        }
    }

    /// Lists the keys of all members, after making `change` if there is one.
    pub async fn change(&self, caller: &ApiCaller, change: Option<KeyChange>) -> KeyringReport {
        let gossip = &self.cluster.gossip;
        if change.is_some()
            && self.has_issued_keys
            && let Err(why) = self.reaches_servers(caller).await
        {
            let own = MemberKeys {
                member: Arc::new(gossip.own()),
                keys: Err(why.to_string()),
            };
            return KeyringReport {
                members: vec![own],
                skipped: Vec::new(),
            };
        }
        gossip
            .keyring(change, |failed| self.fetching_keys(caller, failed))
            .await
    }

    /// The names of those members that fetch gossip keys as soon as they lack one.
    /// Without an answer from the leader, nobody counts.
    async fn fetching_keys(
        &self,
        caller: &ApiCaller,
        mut members: Vec<Arc<Announcement>>,
    ) -> BTreeSet<String> {
        members.retain(|member| member.server().is_none());
        if members.is_empty() {
            return BTreeSet::new();
        }
        let names = members
            .iter()
            .map(|member| member.name.to_string())
            .collect();
        let json = self
            .cluster
            .router
            .ask_for(
                self.access.identify(caller),
                call::enrolment(Operation::GettingKeys(names)),
            )
            .await;
        let names = json
            .ok()
            .and_then(|json| serde_json::from_str(json.expose()).ok());
        names.unwrap_or_default()
    }

    /// Fails unless gossip reaches a majority of the voters, and each one that runs. Servers take the
    /// gossip keys of a majority, or else the leader's, which could otherwise undo a change.
    async fn reaches_servers(&self, caller: &ApiCaller) -> Result<(), ReachError> {
        let voters = self
            .cluster
            .router
            .ask_for(self.access.identify(caller), call::peers())
            .await;
        let alive = self.cluster.router.servers();
        let mut missing = voters.map_err(|error| ReachError::Unlisted(error.to_string()))?;
        let all = missing.len();
        missing.retain(|voter| !alive.contains(voter));
        if !missing.is_empty() && missing.len() * 2 >= all {
            return Err(ReachError::NoMajority(short_list(&missing)));
        }
        for server in missing {
            let asked = call::leader().send(self.cluster.router.pool(), server, SERVER_TIMEOUT);
            if asked.await.is_ok() {
                return Err(ReachError::RunsUnreached(server));
            }
        }
        Ok(())
    }
}

/// Answers another agent's request for the gossip keys.
#[derive(Debug)]
pub(crate) struct KeysHandler {
    pub(crate) cluster: Cluster,
    pub(crate) local: Local,
    pub(crate) tls: Tls,
}

impl Handler for KeysHandler {
    fn answer<'a>(
        &'a self,
        sender: &'a Caller,
        _user: &'a ApiCaller,
        request: &'a Request,
    ) -> Option<BoxFuture<'a, Response>> {
        matches!(request, Request::GossipKeys).then(|| ready(self.offer(sender)).boxed())
    }
}

impl KeysHandler {
    /// Only a server with a verified certificate gets the keys, and a node whose enrolment includes them.
    fn offer(&self, sender: &Caller) -> Response {
        if sender.certified == Certified::Node {
            if !self
                .local
                .issuer()
                .nodes
                .gives_keys_to(sender.remote.party.name.as_str())
            {
                return failed("this node was issued only a certificate");
            }
        } else if self.tls.lets_plain_be_server() {
            return failed("this server does not verify other servers");
        }
        let id = self.cluster.membership.cluster();
        Response::GossipKeys(gossip_keys::offer(&self.cluster.gossip, id))
    }
}

/// Takes the keys of this client's server whenever a live member has others. Unlike an enrolment,
/// that needs no proof and no leader, so it is done before the client is taken for failed.
pub(crate) async fn follow_keys(cluster: Cluster) {
    let (adopted, mut unstored) = watch::channel(());
    let fetching = async {
        while !adopted.is_closed() {
            cluster.gossip.doubted_keys().await;
            if fetch_keys(&cluster).await {
                adopted.send_replace(());
            }
            sleep(KEYS_PAUSE).await;
        }
    };
    // The next step of a key change can come before a slow disk has stored the last one.
    let storing = async {
        while unstored.changed().await.is_ok() {
            cluster.gossip.store_keys().await;
        }
    };
    tokio::join!(fetching, storing);
}

/// Drops the keys that were removed while this agent was away. It still shares the primary key with
/// the others, so no mismatch would tell it.
#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
pub(crate) async fn drop_removed_keys(cluster: Cluster, settings: watch::Receiver<Arc<Config>>) {
    loop {
        let before = cluster.gossip.keys().filter(|keys| keys.all().count() > 1);
        let fleet = cluster.clients_sharing_budget();
        sleep(REMOVAL_CHECK.at(fleet)).await;
        // An operator who changes the keys by reloads does so on one agent after the other.
        if let Some(own) = before
            && settings.borrow().encrypt_accept.is_empty()
            && let Some(theirs) = Box::pin(keys_of_servers(&cluster)).await
            && theirs.is_part_of(&own)
            && cluster.gossip.keys() == Some(own)
        {
            info!(target: "agent", "dropped gossip keys that the servers have removed");
            cluster.gossip.adopt_keys(Some(theirs));
            cluster.gossip.store_keys().await;
        }
    }
}

/// The keys of this client's server, or those that a majority of the servers has without this one.
async fn keys_of_servers(cluster: &Cluster) -> Option<Keys> {
    let keys_of = |offer: KeyOffer| {
        let keys = gossip_keys::of_offer(&offer)?;
        gossip_keys::outranks(&offer, cluster.membership.cluster()).then_some(keys)
    };
    if !cluster.is_server() {
        return keys_of(cluster.router.ask(call::gossip_keys()).await.ok()?);
    }
    let addresses = other_server_ports(&cluster.gossip, |_| true).into_iter();
    let asked =
        addresses.map(|to| call::gossip_keys().send(cluster.router.pool(), to, KEYS_TIMEOUT));
    let offers = join_all(asked).await.into_iter().flatten();
    let all: Vec<Keys> = offers.filter_map(keys_of).collect();
    let servers = cluster.raft_view.borrow().peers.len();
    let is_shared = |keys: &&Keys| all.iter().filter(|other| other == keys).count() * 2 > servers;
    all.iter().find(is_shared).cloned()
}

/// Asks a server for its keys. Returns whether this client has switched to them.
async fn fetch_keys(cluster: &Cluster) -> bool {
    // Not the keys after the answer: a keyring operation may have overtaken that.
    let before = cluster.gossip.keys();
    if let Some(keys) = keys_of_servers(cluster).await
        && before.as_ref() != Some(&keys)
        && !cluster.gossip.has_retired(&keys)
    {
        info!(target: "agent", key = %keys.own().fingerprint(), "took the gossip keys from a server");
        cluster.gossip.adopt_keys(Some(keys));
        return true;
    }
    false
}
