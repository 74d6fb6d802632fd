//! Reads the local state that decides whether the agent must join again: which members are alive,
//! which have left, and whether there is a leader.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_autojoin::join::Event;
use quorate_autojoin::why::ServerReport;
use quorate_base::types::MemberStatus;
use quorate_cluster::membership::conflicts::ambiguity;
use quorate_gossip::Roster;
use quorate_gossip::members::{alive, other_servers};
use tokio::time::Instant;

use super::JoinDriver;
use super::lookup::Source;

/// After this long without a leader, the agent looks for other agents again, for example through
/// `retry_join`. A normal election ends sooner.
const LEADERLESS: Duration = Duration::from_secs(10);

impl JoinDriver {
    /// Filters the addresses saved by the previous run, so that the agent does not contact members
    /// that have left, or the next owner of a public address. Any other kind of `entry` is returned unchanged.
    pub(super) fn without_left_members(&self, entry: Source) -> Source {
        let Source::Remembered(mut peers) = entry else {
            return entry;
        };
        let members = self.inputs.gossip.members();
        let has_left = |addr: &SocketAddr| {
            let mut here = members
                .iter()
                .filter(|member| member.info.gossip_addr == *addr);
            here.next_back()
                .is_some_and(|member| member.status == MemberStatus::Left)
        };
        let admission = self.inputs.admission.as_deref();
        let is_vacated =
            |addr: &SocketAddr| admission.is_some_and(|server| server.is_vacated(addr.ip()));
        peers.retain(|addr| !has_left(addr) && !is_vacated(addr));
        Source::Remembered(peers)
    }

    /// Addresses at which this agent itself is reached.
    pub(super) fn own(&self) -> BTreeSet<SocketAddr> {
        BTreeSet::from([
            self.inputs.gossip.local_addr(),
            self.inputs.gossip.own().gossip_addr,
        ])
    }

    /// Gossip addresses of the live members.
    pub(super) fn alive(&self) -> BTreeSet<SocketAddr> {
        let members = self.inputs.gossip.members();
        alive(&members)
            .map(|member| member.info.gossip_addr)
            .collect()
    }

    /// The number of agents by which a provider's pace is divided. Servers go first, so they count
    /// only each other.
    pub(super) fn sharing_quota(&self) -> usize {
        match self.inputs.raft {
            Some(_) => self.servers_before + 1,
            None => self.inputs.gossip.roster().alive(),
        }
    }

    /// Tells the engine of a client how many members would pass on what they find.
    pub(super) fn check_fleet(&mut self, members: &Roster) {
        // An agent that has met two clusters does not gossip, so it is on its own.
        let is_torn =
            self.inputs.membership.cluster().is_none() && ambiguity(&self.inputs.gossip).is_some();
        let count = if is_torn { 1 } else { members.alive() };
        let actions = self.engine.set_members(count);
        if !actions.is_empty() {
            self.perform(actions);
        }
    }

    pub(super) fn check_members(&mut self, members: &Roster) {
        self.check_fleet(members);
        let own = self.inputs.gossip.own().node_id;
        let is_alone = members.is_alone(own);
        if is_alone != self.was_alone {
            self.was_alone = is_alone;
            self.handle(if is_alone {
                Event::Isolated
            } else {
                Event::Met
            });
        }
        let servers = other_servers(members.servers(), own).count();
        if servers < self.servers_before && servers < self.servers_min() {
            self.handle(Event::BelowFloor);
        }
        self.servers_before = servers;
        self.check_leader();
    }

    /// Returns how many other servers must be alive. Below this number, the agent starts joining
    /// again. A server needs all other voters, and a client needs one server.
    fn servers_min(&self) -> usize {
        match &self.inputs.raft {
            Some(raft) => raft.status().voters().count().saturating_sub(1),
            None => 1,
        }
    }

    /// Returns the time at which the agent will stop waiting for a leader and search for other
    /// agents again. Returns `None` while a leader is known.
    pub(super) fn leader_due(&self) -> Option<Instant> {
        self.leaderless.map(|since| since + LEADERLESS)
    }

    pub(super) fn check_leader(&mut self) {
        let has_leader = if self.inputs.raft.is_some() {
            self.inputs.raft_view.borrow().leader.is_some()
        } else {
            let has_server = self.inputs.membership.cluster().is_some() && self.servers_before > 0;
            has_server && !self.server_reports_no_leader()
        };
        // Also at the loss of a leader, so that each search begins without the pauses of earlier calls.
        if has_leader || self.leaderless.is_none() {
            self.inputs.lookup.directory().forget_throttling();
            self.unenrolled_since = None;
        }
        match (has_leader, self.leaderless) {
            (true, Some(_)) => {
                self.leaderless = None;
                self.handle(Event::LeaderKnown);
            }
            (false, None) => self.leaderless = Some(Instant::now()),
            (false, Some(since)) if since.elapsed() >= LEADERLESS => {
                self.leaderless = Some(Instant::now());
                self.handle(Event::LeaderLost);
            }
            _ => {}
        }
    }

    /// Returns `true` if this client asked a server for its status, and the server reported no
    /// leader. The client may then find a working cluster at other addresses.
    fn server_reports_no_leader(&self) -> bool {
        let reported = self.inputs.server_status.borrow();
        let readiness = reported
            .as_ref()
            .and_then(|reported| reported.as_ref().ok());
        readiness.is_some_and(ServerReport::is_leaderless)
    }
}
