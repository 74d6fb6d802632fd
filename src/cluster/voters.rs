//! Converts the member list and raft's status to the facts that autopilot takes.

use std::time::Duration;

use quorate_autojoin::autopilot::{Candidate, Outlook, Peer as AutopilotPeer, Server, Zones};
use quorate_base::types::Member;
use quorate_gossip::Gossip;
use quorate_gossip::members::alive_servers;
use quorate_raft::{Raft, Status};
use quorate_server::serve::local::Local;
use quorate_server::serve::stopping::draining_servers;

/// A peer that responded to raft within this time (about ten heartbeats) counts as alive,
/// regardless of its gossip status.
pub const ANSWERING: Duration = Duration::from_secs(2);

/// The zones of the servers in the raft configuration, from the entry `tag` of their nodes' metadata.
/// So every leader decides alike, whatever its own settings. With an empty tag, none has a zone.
pub fn zones(raft: &Raft, tag: &str) -> Zones {
    let state = raft.shared_state();
    let zone = |entry: &quorate_raft::PeerStatus| {
        Some((
            entry.id,
            state.node_meta(entry.peer.node_id, tag)?.to_owned(),
        ))
    };
    Zones {
        of: raft.status().peers.iter().filter_map(zone).collect(),
    }
}

/// The servers of the member list.
pub fn servers(members: &[Member]) -> Vec<Server> {
    members.iter().filter_map(as_server).collect()
}

fn as_server(member: &Member) -> Option<Server> {
    let role = member.info.server()?;
    Some(Server {
        raft_id: role.raft_id,
        node_id: member.info.node_id,
        name: member.info.name.clone(),
        addr: role.rpc_addr,
        cluster: member.info.cluster,
        status: member.status,
    })
}

/// The raft configuration in the form that autopilot uses.
pub fn peers(status: &Status) -> Vec<AutopilotPeer> {
    let answers = |ago: Option<Duration>| ago.is_some_and(|ago| ago <= ANSWERING);
    let peers = status.peers.iter();
    peers
        .map(|entry| AutopilotPeer {
            raft_id: entry.id,
            name: entry.peer.name.clone(),
            addr: entry.peer.rpc_addr,
            is_voter: entry.is_voter,
            matched: entry.matched.unwrap_or(0),
            is_answering: answers(entry.last_answer),
            last_answer: entry.last_answer,
        })
        .collect()
}

/// The other voters, and how long each is expected to run.
pub fn other_voters(local: &Local, gossip: &Gossip) -> Vec<Candidate> {
    let raft = local.raft();
    let status = raft.status();
    let members = gossip.servers();
    let draining = draining_servers(raft);
    let stopping = local.stopping_servers.ids(&members);
    let candidate = |peer: AutopilotPeer| {
        let is_alive = alive_servers(&members).any(|(_, role)| role.raft_id == peer.raft_id);
        let outlook = if !is_alive {
            Outlook::Gone
        } else if stopping.contains(&peer.raft_id) {
            Outlook::Stops
        } else if draining.contains(&peer.raft_id) {
            Outlook::Drains
        } else {
            Outlook::Stays
        };
        Candidate { peer, outlook }
    };
    let mut voters = peers(&status);
    voters.retain(|peer| peer.is_voter && peer.raft_id != status.id);
    voters.into_iter().map(candidate).collect()
}
