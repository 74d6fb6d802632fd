//! Everything that the checks look at.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use quorate_base::types::{ClusterId, Reason, Warning, WarningCode};

use super::{Readiness, Refused, ServerReport, Source, Voter};

/// A snapshot of the agent's state, from which the checks work out why it is or is not ready.
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is a fact of its own, and any of them may hold with any other"
)]
#[derive(Debug, Clone, Default)]
pub struct Facts {
    /// Whether this agent is a server rather than a client.
    pub is_server: bool,
    /// This agent's progress in leaving the cluster, one line per step; `None` if the agent is not
    /// leaving.
    pub leaving: Option<Vec<String>>,
    /// Set if this agent was permanently removed from its cluster.
    pub removed: Option<Readiness>,
    /// The cluster this agent is in.
    pub cluster: Option<ClusterId>,
    /// Whether this agent is the only live member in its gossip member list.
    pub is_alone: bool,
    /// Whether this agent is a server and knows of a leader.
    pub is_led: bool,
    /// Whether this agent has caught up with the cluster. Its node must be in the catalog. The
    /// agent must also have applied all log entries that were already committed when it learned of
    /// the leader.
    pub is_current: bool,
    /// Set if another agent has refused this agent. Holds the reason for the latest refusal.
    pub refusal: Option<Readiness>,
    /// Set if this agent has not joined a cluster yet, and has found two different clusters.
    pub ambiguity: Option<Readiness>,
    /// Describes the agents that this agent recently turned away because of their id, name or
    /// datacenter. The list has no duplicates.
    pub strangers: Vec<Readiness>,
    /// How many more servers `bootstrap_expect` requires.
    pub lacking: usize,
    /// Whether this agent was recently contacted by agents that use a different gossip encryption
    /// key, or no key.
    pub is_called_with_another_key: bool,
    /// Set if this agent could not connect to a server because their TLS settings do not match.
    pub tls_called: Option<Readiness>,
    /// A TLS mismatch on an incoming connection.
    pub tls_caller: Option<Readiness>,
    /// This server's progress in bootstrapping a cluster, such as "waiting for servers". It is
    /// `None` on a client.
    pub founding: Option<Readiness>,
    /// The voters of this server's cluster.
    pub voters: Vec<Voter>,
    /// Other servers that should have connected to this server's RPC port, but have not. They are
    /// alive according to gossip, so they probably cannot reach the port.
    pub not_calling: Vec<String>,
    /// Set if the leader cannot reach this server's RPC port. This is inferred when other servers
    /// report a leader, and that leader's raft configuration includes this server, yet nothing
    /// arrives from the leader.
    pub cut_off: Option<Readiness>,
    /// Set if this server hears from the leader but cannot reach the leader's RPC port.
    pub leader_unreached: Option<Readiness>,
    /// Names of the other servers that are alive in gossip.
    pub servers: Vec<String>,
    /// The known servers that gossip no longer considers alive. Each pair holds a server's name and
    /// a text with its address and gossip status.
    pub gone: Vec<(String, String)>,
    /// The readiness status that this client last fetched from a server, or an error if no server
    /// answered. This field is `None` until the first request finishes, and is unused on servers.
    pub told: Option<Result<ServerReport, String>>,
    /// The status of each join source.
    pub sources: Vec<Source>,
    /// This agent's name.
    pub name: String,
    /// This server's advertised server address.
    pub rpc_addr: Option<SocketAddr>,
    /// The server ports of the other live servers, by name.
    pub server_ports: BTreeMap<String, ProbedServer>,
    /// What other servers have just reported: the leader, or all while there is no cluster.
    pub reported: BTreeMap<String, Readiness>,
    /// Whether this server's raft id belongs to another live server.
    pub is_copy: bool,
    /// Whether this server left its cluster in its last run, and has had no leader since.
    pub has_left: bool,
    /// Set on a server from its start until the cluster can count on it.
    pub awaited: Option<Awaited>,
    /// Whether this server's certificate comes from a secret file.
    pub has_secret_file: bool,
    /// Whether the last failed handshake was due to the dates of a certificate.
    pub has_wrong_dates: bool,
    /// Whether this agent has no gossip key, no certificate and no way to enrol.
    pub lacks_credentials: bool,
    /// Why this server could not write its bootstrap record.
    pub disk_error: Option<String>,
    /// Set on a leader whose log entries do not get through.
    pub stall: Option<Stall>,
    /// The servers whose fsyncs take more than a second, as far as this server knows.
    pub slow_disks: Vec<String>,
    /// Whether writes through this agent have timed out repeatedly.
    pub writes_keep_failing: bool,
    /// What the last lookup of each `retry_join` entry has noted, by the entry's name.
    pub lookups: BTreeMap<String, LookupNotes>,
    /// Join addresses that accept connections, but do not speak the gossip protocol.
    pub foreign: Vec<SocketAddr>,
    /// Join addresses that have neither accepted nor refused the last connection.
    pub timed_out: Vec<SocketAddr>,
    /// Set on a new server that is listed at an address on which it does not listen.
    pub unbound: Option<Warning>,
    /// The names of the clients among the join addresses.
    pub listed_clients: Vec<String>,
    /// Set if a cluster has no live server: the clients that still belong to it.
    pub clients_of_lost_cluster: Option<Vec<String>>,
    /// Whether this server forms no cluster because it remembers the one from before its reset.
    pub remembers_cluster: bool,
    /// Whether no live server is in a cluster.
    pub servers_are_blank: bool,
    /// The URL at which this server looks for a backup to restore.
    pub restores_from: Option<String>,
    /// Whether it has found that store empty.
    pub is_store_empty: bool,
    /// How this client's last enrolment has failed.
    pub enrolment: Option<Reason>,
    /// The command that resets this agent, with its data directory.
    pub reset_command: Option<String>,
    /// What the agent's other tasks have observed.
    pub warnings: BTreeMap<WarningCode, Warning>,
}

/// What a server that has just started still waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Awaited {
    Entries,
    Vote,
}

/// Another server, and the error of the last request to its server port.
#[derive(Debug, Clone)]
pub struct ProbedServer {
    pub addr: SocketAddr,
    pub error: Option<String>,
}

/// What a provider says beside its addresses or its error.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LookupNotes {
    /// The remedy for a failed, partial or empty answer.
    pub remedy: Option<String>,
    /// The query that `provider=auto` ran.
    pub auto_query: Option<String>,
    /// The machines that were seen starting or stopped, each with a command that leaves it out, if there is one.
    pub awaited: BTreeMap<String, Option<String>>,
}

/// Log entries that have waited for seconds, although heartbeats are answered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stall {
    /// The servers that do not acknowledge them, and report no slow disk.
    pub behind: Vec<String>,
    /// Whether no entry is committed any more.
    pub stops_writes: bool,
}

impl Facts {
    /// What a live server has last told this client.
    pub(super) fn answer(&self) -> Option<&ServerReport> {
        let told = self.told.as_ref()?.as_ref().ok();
        told.filter(|_| !self.servers.is_empty())
    }

    /// Why none of the live servers has answered this client.
    pub(super) fn silence(&self) -> Option<&String> {
        let error = self.told.as_ref()?.as_ref().err();
        error.filter(|_| !self.is_server && !self.servers.is_empty())
    }

    /// Whether this server, or the server that this client has asked, knows a leader.
    pub(super) fn has_leader(&self) -> bool {
        if self.is_server {
            return self.is_led;
        }
        self.answer().is_some_and(ServerReport::has_leader)
    }

    /// Whether the agent is in a cluster, and has caught up with its leader.
    pub(super) fn is_caught_up(&self) -> bool {
        self.cluster.is_some() && self.has_leader() && self.is_current
    }

    /// The state of the bootstrap, if it is one of `reasons`.
    pub(super) fn bootstrap_in(&self, reasons: &[Reason]) -> Option<&Readiness> {
        let state = self.founding.as_ref();
        state.filter(|state| reasons.contains(&state.reason))
    }

    /// The state of a bootstrap that lacks servers, or their answers.
    pub(super) fn waiting_bootstrap(&self) -> Option<&Readiness> {
        self.bootstrap_in(&[Reason::WaitingForServers, Reason::WaitingUnknownPeers])
    }

    /// The join addresses that have refused this agent.
    pub(super) fn refusals(&self) -> impl Iterator<Item = &Refused> {
        self.sources.iter().flat_map(|source| &source.refused)
    }

    pub(super) fn refused_for(&self, reason: Reason) -> Option<&Refused> {
        self.refusals().find(|refusal| refusal.reason == reason)
    }
}
