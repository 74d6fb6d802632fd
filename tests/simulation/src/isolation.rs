//! Checks that one machine's fault costs no other machine anything: no session, no place in DNS,
//! and no leader.
//!
//! A computer is *exposed* while it may lose something: it does not run, its clock is wrong, the
//! whole network is bad, or a cut separates it from a majority of the servers. A slow or hung disk
//! does not expose a computer. Neither does the lack of a leader.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::FutureExt as _;
use quorate::http::{Consistency, Found, Read};
use quorate::state::{Answer, Query, SessionsOf};
use quorate::types::{Health, NodeId, SessionId};

use crate::clients::SERVICE;
use crate::computer::Computer;
use crate::net::Net;
use crate::oracle::configuration;
use crate::story;

/// How long a computer stays exposed once it is ready again, in milliseconds. TCP takes up to 5 s to
/// resend, and a verdict that was reached during the fault must still be committed.
const GRACE_MS: u64 = 10_000;

/// An agent this young may have been down since the last look, in milliseconds.
const RESTART_MS: u64 = 1_000;

/// What the computers of one family have had so far.
#[derive(Debug, Default)]
pub struct Isolation {
    nodes: BTreeMap<usize, Node>,
    /// The sessions, and the nodes on which DNS finds the service, each with their raft index.
    sessions: (u64, BTreeSet<SessionId>),
    in_dns: (u64, BTreeSet<NodeId>),
    /// The leader and its term.
    leader: Option<(usize, u64)>,
    /// When that leader was elected, or last had a fault.
    leads_since: u64,
}

#[derive(Debug, Default)]
struct Node {
    /// When its agent started; none until one has run.
    started: Option<u64>,
    /// Whether it has been exposed, and has not been ready since.
    is_returning: bool,
    exposed_until: u64,
    /// What it had when it was last looked at while not exposed.
    session: Option<SessionId>,
    was_in_dns: bool,
}

impl Isolation {
    /// Looks at the state of `leader`, a computer's index and its term.
    pub fn check(
        &mut self,
        family: &[(usize, &Computer)],
        net: &Net,
        leader: Option<(usize, u64)>,
    ) {
        let find = |at| family.iter().find(|it| it.0 == at).map(|it| it.1);
        if let Some(leader) = leader.and_then(|(at, _)| find(at)) {
            self.read_state(leader);
        }
        let servers = family.iter().map(|it| it.1);
        let servers: Vec<_> = servers
            .filter(|it| it.is_server() && it.is_member())
            .collect();
        for (at, computer) in family {
            self.check_node(*at, computer, is_exposed(computer, &servers, net));
        }
        let (now, before) = (story::now(), std::mem::replace(&mut self.leader, leader));
        let old = before
            .and_then(|(at, _)| find(at))
            .filter(|it| can_lead(it, &servers, net));
        if let Some(old) = old
            && before != leader
            && now > self.leads_since + GRACE_MS
        {
            let name = &old.role.name;
            story::fail(&format!(
                "isolation: {name} lost the leadership without a fault"
            ));
        }
        if old.is_none() || before != leader {
            self.leads_since = now;
        }
    }

    /// Whether a computer holds its session, and DNS finds its service.
    pub fn is_served(&self, computer: &Computer) -> bool {
        let has_session = computer
            .session()
            .is_some_and(|id| self.sessions.1.contains(&id));
        has_session
            && computer
                .agent()
                .is_some_and(|it| self.in_dns.1.contains(&it.id))
    }

    /// Takes what a server has, unless a newer state has been seen.
    fn read_state(&mut self, server: &Computer) {
        if let Some(found) = read(server, Query::Sessions(SessionsOf::All))
            && let Answer::Sessions(all) = found.answer
            && found.index >= self.sessions.0
        {
            self.sessions = (found.index, all.iter().map(|it| it.session.id).collect());
        }
        let service = Some(SERVICE.to_owned());
        if let Some(found) = read(server, Query::Instances { service })
            && let Answer::Instances(all) = found.answer
            && found.index >= self.in_dns.0
        {
            let healthy = all.iter().filter(|it| it.health() != Health::Critical);
            self.in_dns = (
                found.index,
                healthy.filter_map(|it| it.node.info.id).collect(),
            );
        }
    }

    fn check_node(&mut self, at: usize, computer: &Computer, is_exposed: bool) {
        let (node, now) = (self.nodes.entry(at).or_default(), story::now());
        let before = node.started;
        node.started = computer.agent().map(|it| it.started).or(before);
        let has_restarted = before.is_some() && before != node.started;
        node.is_returning = has_restarted
            || is_exposed && node.started.is_some()
            || node.is_returning && !computer.is_ready();
        if node.is_returning {
            node.exposed_until = now + GRACE_MS;
        }
        let Some(agent) = computer.agent().filter(|_| now >= node.exposed_until) else {
            (node.session, node.was_in_dns) = (None, false);
            return;
        };
        let name = &computer.role.name;
        if node
            .session
            .is_some_and(|id| !self.sessions.1.contains(&id))
        {
            story::fail(&format!(
                "isolation: {name} lost its session without a fault"
            ));
        }
        let is_in_dns = self.in_dns.1.contains(&agent.id);
        if node.was_in_dns && !is_in_dns {
            story::fail(&format!("isolation: {name} left DNS without a fault"));
        }
        node.session = computer.session().filter(|id| self.sessions.1.contains(id));
        node.was_in_dns = is_in_dns;
    }
}

fn is_exposed(computer: &Computer, servers: &[&Computer], net: &Net) -> bool {
    let is_linked = |server: &&&Computer| net.is_linked(computer.ip, server.ip);
    let reached = servers
        .iter()
        .filter(is_linked)
        .filter(|it| it.is_running());
    let is_cut_off =
        !servers.iter().all(|it| is_linked(&it)) && reached.count() * 2 <= servers.len();
    !computer.is_member()
        || !computer.is_running()
        || computer.clock.is_wrong()
        || !net.is_calm()
        || is_cut_off
}

/// Whether a leader and a majority of its voters are free of faults and reach each other.
fn can_lead(leader: &Computer, servers: &[&Computer], net: &Net) -> bool {
    let is_well = |it: &Computer| {
        it.is_member()
            && it.is_running()
            && it
                .agent()
                .is_some_and(|agent| agent.started + RESTART_MS < story::now())
            && it.disk.is_healthy()
            && !it.clock.is_wrong()
            && net.is_linked(leader.ip, it.ip)
    };
    let peers = configuration(leader).map(|it| it.peers).unwrap_or_default();
    let voters: Vec<_> = peers.iter().filter(|peer| peer.is_voter).collect();
    let is_voter = |it: &Computer| voters.iter().any(|peer| peer.address.ip() == it.ip);
    let well = servers.iter().filter(|it| is_voter(it) && is_well(it));
    net.is_calm() && is_well(leader) && well.count() * 2 > voters.len()
}

/// Reads a server's own state, which takes no time.
fn read(server: &Computer, query: Query) -> Option<Found> {
    let read = Read {
        query,
        consistency: Consistency::Stale,
        min_index: None,
        wait: Duration::ZERO,
    };
    server.with(|node| node.read(read).now_or_never())??.ok()
}
