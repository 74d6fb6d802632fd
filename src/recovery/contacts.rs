//! Finds the other servers that answer, in this server's cluster and in the clusters that gossip has met.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use futures_util::future::join_all;
use quorate_autojoin::bootstrap::Offer;
use quorate_base::datadir::PeerAddress;
use quorate_base::types::ClusterId;
use quorate_cluster::membership::conflicts::FRESH;
use quorate_gossip::ConflictKind;
use quorate_server::protocol::call;

use crate::server::ServerRecovery;
use crate::succession::TIMEOUT;

/// A server that has answered.
pub(crate) struct Contact {
    pub(crate) addr: SocketAddr,
    pub(crate) offer: Offer,
}

impl Contact {
    /// This server's cluster, if that names `own` as replaced.
    pub(crate) fn successor_of(&self, own: ClusterId) -> Option<ClusterId> {
        let theirs = self.offer.cluster?;
        (theirs != own && self.offer.predecessors.contains(own)).then_some(theirs)
    }
}

impl ServerRecovery {
    /// Asks all other servers that this one knows of.
    pub(crate) async fn contacts(&self) -> Vec<Contact> {
        let mut addresses = self.known_servers();
        let met = self.met().into_keys().map(|agent| self.servers_of(agent));
        addresses.extend(join_all(met.collect::<Vec<_>>()).await.concat());
        let asked = addresses.into_iter().map(|addr| self.contact(addr));
        let answers = join_all(asked.collect::<Vec<_>>()).await;
        answers.into_iter().flatten().collect()
    }

    /// The server ports that raft or gossip list.
    pub(crate) fn known_servers(&self) -> BTreeSet<SocketAddr> {
        let in_raft = self.raft.status().peers.into_iter();
        let members = self.cluster.gossip.servers();
        let in_gossip = members.iter().filter_map(|member| member.info.server());
        in_raft
            .map(|server| server.peer.rpc_addr)
            .chain(in_gossip.map(|role| role.rpc_addr))
            .collect()
    }

    /// The server ports of the cluster of the agent with this gossip address.
    pub(crate) async fn servers_of(&self, agent: SocketAddr) -> Vec<SocketAddr> {
        let lineage = self.cluster.gossip.lineage(agent).await;
        let servers = lineage.map_or_default(|(_, servers)| servers);
        servers.iter().map(|(_, _, rpc_addr)| *rpc_addr).collect()
    }

    /// The gossip addresses of the servers of the latest cluster that gossip has met, and that replaces `own`.
    pub(crate) async fn servers_of_successor(&self, own: ClusterId) -> Vec<PeerAddress> {
        let asked = self.met().into_iter().map(async |(agent, cluster)| {
            let (predecessors, servers) = self.cluster.gossip.lineage(agent).await?;
            predecessors.contains(own).then_some((cluster, servers))
        });
        let found = join_all(asked.collect::<Vec<_>>()).await;
        let latest = found
            .into_iter()
            .flatten()
            .max_by_key(|(cluster, _)| cluster.number());
        let servers = latest.map_or_default(|(_, servers)| servers);
        servers.iter().map(|(id, addr, _)| (*id, *addr)).collect()
    }

    /// `None` unless another server answers at `addr`, in any cluster.
    pub(crate) async fn contact(&self, addr: SocketAddr) -> Option<Contact> {
        let own = self.cluster.gossip.own();
        if own.server().is_some_and(|role| role.rpc_addr == addr) {
            return None;
        }
        let pool = self.cluster.router.pool().without_cluster();
        let offer = call::predecessors().send(&pool, addr, TIMEOUT).await.ok()?;
        Some(Contact { addr, offer })
    }

    /// The agents of other clusters that gossip has met lately, by their addresses.
    pub(crate) fn met(&self) -> BTreeMap<SocketAddr, ClusterId> {
        let seen = self.cluster.gossip.conflicts().borrow().clone();
        let fresh = seen.iter().filter(|seen| {
            seen.conflict.kind == ConflictKind::Cluster && seen.last_seen.elapsed() < FRESH
        });
        let others = fresh.map(|seen| &seen.conflict.theirs);
        others
            .filter_map(|other| Some((other.addr, other.cluster?)))
            .collect()
    }
}
