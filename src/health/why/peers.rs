//! Readiness messages derived from probing other servers.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use quorate_autojoin::peers::{LEADER_SILENT_AFTER, Leader, UNCALLED_AFTER};
use quorate_autojoin::why::{Readiness, ServerWord};
use quorate_base::types::{MemberStatus, Reason, join_with};
use quorate_cluster::Cluster;

use crate::status::Why;

/// Builds the status message saying that the leader cannot reach this server at `own`. Other
/// servers may disagree on who leads, so `leaders` can have several entries.
pub(super) fn port_unreached(own: SocketAddr, leaders: &BTreeSet<Leader>) -> Readiness {
    let described = leaders
        .iter()
        .map(|leader| format!("{} at {}", leader.name, leader.addr));
    let names = leaders.iter().map(|leader| leader.name.clone());
    Readiness {
        reason: Reason::PortUnreached,
        line: format!(
            "other servers have the leader {}, but nothing from it has reached this server's port \
             {own} for {} s; open that port for it, or correct `advertise_addr`",
            join_with(described, " or "),
            UNCALLED_AFTER.as_secs()
        ),
        missing: names.collect(),
    }
}

/// Builds the status message for a one-way network failure: this server receives heartbeats from
/// the leader, but cannot connect to it.
pub(super) fn leader_unreached(leader: &Leader) -> Readiness {
    let Leader { name, addr, .. } = leader;
    Readiness {
        reason: Reason::PortUnreached,
        line: format!(
            "heartbeats from the leader {name} arrive, but its server port {addr} has not \
             answered for {} s, so requests through this server fail; open that port for this \
             server, or correct `advertise_addr` of {name}",
            LEADER_SILENT_AFTER.as_secs()
        ),
        missing: vec![name.clone()],
    }
}

/// Asks every server for its readiness status. A server takes its own without asking.
pub(crate) async fn of_servers(cluster: &Cluster, why: &Why) -> Vec<ServerWord> {
    let Cluster { peers, gossip, .. } = cluster;
    let own = cluster.is_server().then(|| why.readiness());
    let members = gossip.servers();
    let own_id = gossip.own().node_id;
    let probes = peers.table(|table, _| table.servers().collect());
    peers.probe(probes).await;
    let reasons = members.iter().filter_map(|member| {
        let server = member.info.server()?;
        let readiness = match &own {
            Some(own) if member.info.node_id == own_id => Ok(own.clone()),
            _ if member.status == MemberStatus::Alive => {
                peers.table(|table, _| table.reason(server.raft_id))
            }
            _ => Err(format!(
                "not queried: its gossip status is {}",
                member.status.as_str()
            )),
        };
        Some(ServerWord {
            name: member.info.name.to_string(),
            node_id: member.info.node_id,
            address: server.rpc_addr,
            readiness,
        })
    });
    let mut reasons: Vec<ServerWord> = reasons.collect();
    reasons.sort_by(|a, b| a.name.cmp(&b.name));
    reasons
}
