//! Collects the facts about a server's raft node and its bootstrap.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quorate_autojoin::why::{Facts, Stall, unbound_warning};
use quorate_base::host::Host;
use quorate_base::types::Member;
use quorate_cluster::Cluster;
use quorate_gossip::members::{alive, alive_servers, holder};
use quorate_raft::{Raft, Status};
use quorate_recovery::RecoveryStatus;

/// A disk with faster fsyncs cannot hold up an election or an entry for long enough to be reported.
const SLOW_DISK: Duration = Duration::from_secs(1);

/// Adds what only a server can observe.
pub(super) fn add_facts(
    facts: &mut Facts,
    cluster: &Cluster,
    recovery: &RecoveryStatus,
    host: &dyn Host,
    raft: &Raft,
    status: &Status,
) {
    let own = cluster.gossip.own();
    let members = cluster.gossip.servers();
    if status.leader.is_some() {
        cluster.membership.has_left.store(false, Relaxed);
    }
    facts.has_left = cluster.membership.has_left.load(Relaxed);
    facts.slow_disks = raft.slow_disks(status, SLOW_DISK);
    facts.stall = stall(cluster, status, &facts.slow_disks);
    let listed = status.peer(status.id).map(|own| own.peer.name.as_str());
    let holder = holder(&members, status.id, listed);
    facts.is_copy = holder.is_some_and(|holder| holder.info.node_id != own.node_id);
    if let Some((_, leader)) = &status.leader {
        // The leader may have changed since the others were asked.
        facts.reported.retain(|name, _| *name == leader.name);
    } else if own.cluster.is_none() {
        let members = cluster.gossip.members();
        facts.listed_clients = listed_clients(cluster, &members);
        let listed = cluster.evidence.borrow().listed.clone();
        if !listed.contains(&own.gossip_addr) {
            let bound = cluster.gossip.local_addr();
            facts.unbound = unbound_warning(bound, listed, &host.addresses());
        }
        facts.clients_of_lost_cluster = clients_of_lost_cluster(&members);
        facts.restores_from.clone_from(&recovery.store_url);
        facts.is_store_empty = recovery.is_store_empty;
    }
}

fn stall(cluster: &Cluster, status: &Status, slow_disks: &[String]) -> Option<Stall> {
    let stalled = cluster.peers.table(|table, _| table.stalled());
    let others = status.peers.iter().filter(|peer| peer.id != status.id);
    let behind = others.filter(|peer| stalled.contains(&peer.id));
    let mut behind: Vec<String> = behind.map(|peer| peer.peer.name.clone()).collect();
    behind.retain(|name| !slow_disks.contains(name));
    behind.sort();
    (status.is_leader() && !stalled.is_empty()).then(|| Stall {
        behind,
        stops_writes: stalled.contains(&status.id),
    })
}

fn listed_clients(cluster: &Cluster, members: &[Member]) -> Vec<String> {
    let listed = &cluster.evidence.borrow().listed;
    let clients = alive(members).filter(|member| member.info.server().is_none());
    let clients = clients.filter(|member| listed.contains(&member.info.gossip_addr));
    clients.map(|member| member.info.name.to_string()).collect()
}

/// The live clients of the other members' cluster, if none of its servers is alive.
fn clients_of_lost_cluster(members: &[Member]) -> Option<Vec<String>> {
    let served: BTreeSet<_> = alive_servers(members)
        .map(|(server, _)| server.info.cluster)
        .collect();
    let mut clusters = members.iter().filter_map(|member| member.info.cluster);
    let cluster = clusters.find(|cluster| !served.contains(&Some(*cluster)))?;
    let clients = alive(members).filter(|member| member.info.cluster == Some(cluster));
    Some(clients.map(|client| client.info.name.to_string()).collect())
}
