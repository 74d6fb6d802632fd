//! Collects the observations that the checks need beyond the public `Facts`.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quorate_api::backups::BackupAvailability;
use quorate_autojoin::why::{LostCluster, Observations, ProbedServer, Stall, unbound_warning};
use quorate_base::host::lock;
use quorate_base::types::{Member, Reason};
use quorate_gossip::members::{alive, alive_servers, holder, other_servers};
use quorate_raft::Status;

use crate::components::Components;
use crate::server::bootstrap::BootstrapDriver;

/// A disk with faster fsyncs cannot hold up an election or an entry for long enough to be reported.
const SLOW_DISK: Duration = Duration::from_secs(1);

pub(super) fn gather(components: &Components, enrolment: Option<Reason>) -> Observations {
    let (own, members) = (components.gossip.own(), components.gossip.servers());
    let status = components.raft().map(quorate_raft::Raft::status);
    let servers = other_servers(&members, own.node_id).filter_map(|member| {
        let role = member.says.server()?;
        let error = components
            .peers
            .table(|table, _| table.failure(role.raft_id));
        let addr = role.rpc_addr;
        Some((member.says.name.to_string(), ProbedServer { addr, error }))
    });
    let mut observations = Observations {
        name: own.name.to_string(),
        rpc_addr: own.server().map(|role| role.rpc_addr),
        servers: servers.collect(),
        reported: components.why.reported.borrow().clone(),
        has_secret_file: components.tls.secret().is_some(),
        has_wrong_dates: components
            .tls
            .troubles(Duration::MAX)
            .first()
            .is_some_and(|trouble| trouble.fault.is_about_dates()),
        lacks_credentials: components.joiner.is_none()
            && components.gossip.keys().is_none()
            && components.tls.has_no_ca(),
        servers_are_blank: alive_servers(&members).all(|(it, _)| it.says.cluster.is_none()),
        disk_error: components.bootstrap().and_then(BootstrapDriver::disk_error),
        writes_keep_failing: components.peers.write_timeouts() > 1,
        foreign: foreign(components),
        warnings: components.why.warnings.now(),
        enrolment,
        ..Observations::default()
    };
    for entry in components.why.source_statuses.borrow().iter() {
        observations
            .lookups
            .insert(entry.now().name, entry.notes.clone());
        observations.timed_out.extend(&entry.timed_out);
    }
    if let Some((raft, status)) = components.raft().zip(status) {
        if status.leader.is_some() {
            components.membership.has_left.store(false, Relaxed);
        }
        observations.has_left = components.membership.has_left.load(Relaxed);
        observations.slow_disks = raft.slow_disks(&status, SLOW_DISK);
        observations.stall = stall(components, &status, &observations.slow_disks);
        let listed = status.peer(status.id).map(|it| it.peer.name.as_str());
        observations.is_copy =
            holder(&members, status.id, listed).is_some_and(|it| it.says.node_id != own.node_id);
        if let Some((_, leader)) = &status.leader {
            // The leader may have changed since the others were asked.
            observations.reported.retain(|name, _| *name == leader.name);
        } else if own.cluster.is_none() {
            let members = components.gossip.members();
            observations.listed_clients = listed_clients(components, &members);
            let listed = components.evidence.borrow().listed.clone();
            if !listed.contains(&own.gossip_addr) {
                let bound = components.gossip.local_addr();
                observations.unbound = unbound_warning(bound, listed, &components.host.addresses());
            }
            observations.lost_cluster = lost_cluster(&members);
            observations.restores_from =
                (components.backups.first_url()).filter(|_| components.backups.restores);
            observations.is_store_empty =
                *lock(&components.backups.finding) == BackupAvailability::Empty;
        }
    }
    observations
}

fn stall(components: &Components, status: &Status, slow_disks: &[String]) -> Option<Stall> {
    let stalled = components.peers.table(|table, _| table.stalled());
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

/// The join addresses of other programs. An agent that was stopping looks the same, so members are
/// left out.
fn foreign(components: &Components) -> Vec<SocketAddr> {
    let members = components.gossip.roster();
    let statuses = components.why.source_statuses.borrow();
    let all = statuses.iter().flat_map(|status| &status.foreign);
    let is_member = |addr| members.iter().any(|it| it.says.gossip_addr == addr);
    all.copied().filter(|addr| !is_member(*addr)).collect()
}

fn listed_clients(components: &Components, members: &[Member]) -> Vec<String> {
    let listed = &components.evidence.borrow().listed;
    let clients = alive(members).filter(|member| member.says.server().is_none());
    let clients = clients.filter(|member| listed.contains(&member.says.gossip_addr));
    clients.map(|member| member.says.name.to_string()).collect()
}

/// The cluster of the other members, if none of its servers is alive, and its live clients.
fn lost_cluster(members: &[Member]) -> Option<LostCluster> {
    let served: BTreeSet<_> = alive_servers(members)
        .map(|(it, _)| it.says.cluster)
        .collect();
    let mut clusters = members.iter().filter_map(|member| member.says.cluster);
    let cluster = clusters.find(|cluster| !served.contains(&Some(*cluster)))?;
    let clients = alive(members).filter(|member| member.says.cluster == Some(cluster));
    Some(LostCluster {
        id: cluster,
        clients: clients.map(|client| client.says.name.to_string()).collect(),
    })
}
