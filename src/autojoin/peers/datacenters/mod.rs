//! The table of datacenters: which cluster has which name, and which of its servers answer (ADR 45).
//!
//! A datacenter enters the table only through [`Table::admit`], after this server has connected to
//! it, or from a server of the own cluster that has done so. Every other address is a hint.

mod hints;
mod message;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::types::{ClusterId, Datacenter, Member, MemberStatus};
use serde::{Deserialize, Serialize};

use hints::Hints;
pub use message::{Claim, Link, Listed, Listing, Rejection};

/// Maximum number of other datacenters. Each costs a server one small request per second.
pub(crate) const DATACENTERS_MAX: usize = 128;
/// Maximum number of servers that are kept of one datacenter: seven, and their replacements.
const SERVERS_MAX: usize = 16;
/// Maximum number of removed clusters that are remembered.
const REMOVALS_MAX: usize = 256;
/// For how many rounds the other servers of this cluster are told to forget a datacenter.
const FORGETTING_ROUNDS: u32 = 60;
const HOUR: Duration = Duration::from_hours(1);

/// An address to exchange tables with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Contact {
    pub addr: SocketAddr,
    /// The datacenter that is expected there, if any.
    pub name: Option<Datacenter>,
    /// The digest of the listing that this address sent last; 0 for none.
    pub digest: u64,
    /// Whether the other side should connect back. It is false for such a connection, so that two
    /// servers that refuse each other do not go on for ever.
    pub invites: bool,
}

/// A successful exchange.
#[derive(Debug, Clone)]
pub struct Met {
    pub name: Datacenter,
    pub digest: u64,
    pub took: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ExchangeFailureKind {
    Unreachable,
    /// The server answers, but is in no cluster yet.
    Waiting,
    /// A certificate, a gossip key, a setting or a removal stands in the way.
    Refused,
    /// Two clusters have one name.
    Conflict,
}

/// A failed exchange.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExchangeFailure {
    pub kind: ExchangeFailureKind,
    pub name: Option<Datacenter>,
    pub addr: SocketAddr,
    /// What was observed.
    pub cause: String,
}

impl std::fmt::Display for ExchangeFailure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.name {
            Some(name) => write!(f, "datacenter {name} at {}: {}", self.addr, self.cause),
            None => write!(f, "the WAN address {}: {}", self.addr, self.cause),
        }
    }
}

/// A server of another datacenter.
#[derive(Debug, Clone)]
struct Server {
    /// Its gossip address is the address of its server port for other datacenters.
    member: Member,
    /// The round-trip time, or why the last exchange failed. `None` before the first.
    outcome: Option<Result<Duration, ExchangeFailure>>,
    digest: u64,
    is_probed: bool,
    /// Whether a request went to it since the last round of probes.
    is_used: bool,
    /// Whether the latest list of its datacenter has it. Otherwise it stays only while it answers.
    is_listed: bool,
}

impl Server {
    const fn new(member: Member) -> Self {
        Self {
            member,
            outcome: None,
            digest: 0,
            is_probed: false,
            is_used: false,
            is_listed: true,
        }
    }

    fn addr(&self) -> SocketAddr {
        self.member.info.gossip_addr
    }

    fn round_trip(&self) -> Option<Duration> {
        self.outcome.as_ref()?.as_ref().ok().copied()
    }

    fn trouble(&self) -> Option<&ExchangeFailure> {
        self.outcome.as_ref()?.as_ref().err()
    }

    fn is_usable(&self) -> bool {
        let is_alive = self.member.status == MemberStatus::Alive;
        self.outcome.as_ref().map_or(is_alive, Result::is_ok)
    }
}

#[derive(Debug, Clone)]
struct Row {
    cluster: ClusterId,
    since_ms: u64,
    servers: Vec<Server>,
    /// Where the search for a server begins, for requests.
    preferred: usize,
    /// When a server last answered, or the row was added.
    heard_at: Duration,
    /// For how long it had been silent before the row was added.
    silent_before: Duration,
}

impl Row {
    fn is_silent(&self) -> bool {
        !self.servers.iter().any(Server::is_usable)
    }

    fn silent_for(&self, now: Duration) -> Duration {
        let own = now.saturating_sub(self.heard_at);
        self.silent_before.saturating_add(own)
    }

    fn has(&self, addr: SocketAddr) -> bool {
        self.servers.iter().any(|it| it.addr() == addr)
    }

    fn server(&mut self, addr: SocketAddr) -> Option<&mut Server> {
        self.servers.iter_mut().find(|it| it.addr() == addr)
    }

    /// Takes the list of one server. That server may be cut off from the others, so those that it
    /// lacks stay for as long as they answer.
    fn set_servers(&mut self, members: &[Member]) {
        let mut next: Vec<Server> = Vec::new();
        for member in members.iter().take(SERVERS_MAX) {
            let addr = member.info.gossip_addr;
            if next.iter().all(|it| it.addr() != addr) {
                let known = self.server(addr).cloned();
                let mut server = known.unwrap_or_else(|| Server::new(member.clone()));
                (server.member, server.is_listed) = (member.clone(), true);
                next.push(server);
            }
        }
        for mut known in std::mem::take(&mut self.servers) {
            if known.is_usable() && next.iter().all(|it| it.addr() != known.addr()) {
                known.is_listed = false;
                next.push(known);
            }
        }
        next.truncate(SERVERS_MAX);
        self.servers = next;
    }

    fn link(&self, name: &Datacenter, silent_hours: Option<u32>) -> Link {
        Link {
            name: name.clone(),
            cluster: self.cluster,
            since_ms: self.since_ms,
            servers: self.servers.iter().map(|it| it.member.clone()).collect(),
            silent_hours,
        }
    }
}

/// What a server keeps of the table across a restart.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stored {
    links: Vec<Link>,
    removals: BTreeMap<ClusterId, u64>,
}

/// What one server knows about the other datacenters.
#[derive(Debug, Clone)]
pub struct Table {
    own: Datacenter,
    rows: BTreeMap<Datacenter, Row>,
    /// A cluster is removed while its number is odd. The higher number wins everywhere.
    removals: BTreeMap<ClusterId, u64>,
    /// Silent datacenters that were dropped a moment ago, each with the rounds for which this server
    /// goes on telling its neighbours. Unlike a removed one, such a datacenter is back when it answers.
    forgotten: BTreeMap<Datacenter, (ClusterId, u32)>,
    hints: Hints,
    /// `reconnect_timeout_wan`.
    drop_after: Duration,
    /// Counts the rounds of probes. A random start spreads the servers' requests.
    round: usize,
}

impl Table {
    /// `retry_max` is the longest pause between two attempts at a hinted address.
    pub fn new(
        own: Datacenter,
        stored: &Stored,
        (retry_max, drop_after): (Duration, Duration),
        round: usize,
    ) -> Self {
        let mut table = Self {
            own,
            rows: BTreeMap::new(),
            removals: stored.removals.clone(),
            forgotten: BTreeMap::new(),
            hints: Hints::new(retry_max),
            drop_after,
            round,
        };
        for link in &stored.links {
            table.adopt(link, Duration::ZERO);
        }
        table
    }

    pub fn stored(&self) -> Stored {
        let links = self.rows.iter().map(|(name, row)| row.link(name, None));
        Stored {
            links: links.collect(),
            removals: self.removals.clone(),
        }
    }

    /// Whether there is nothing to share with the other servers of this cluster.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty() && self.removals.is_empty() && self.forgotten.is_empty()
    }

    /// Whether some datacenter answers, and whether some is silent.
    pub fn reach(&self) -> (bool, bool) {
        let silent = self.rows.values().filter(|row| row.is_silent()).count();
        (silent < self.rows.len(), silent > 0)
    }

    /// The cluster that is pinned to a name, in exactly this spelling.
    pub fn cluster_of(&self, name: &str) -> Option<ClusterId> {
        let name = name
            .parse()
            .ok()
            .filter(|it: &Datacenter| it.as_str() == name);
        Some(self.rows.get(&name?)?.cluster)
    }

    /// Whether the cluster that makes this claim is pinned, and either has a server at this address
    /// or may have moved.
    pub fn expects(&self, claim: &Claim, addr: SocketAddr) -> bool {
        self.rows
            .get(&claim.name)
            .is_some_and(|row| row.cluster == claim.cluster && (row.has(addr) || row.is_silent()))
    }

    /// The servers that a datacenter lists as alive.
    pub fn live_servers(&self, name: &Datacenter) -> impl Iterator<Item = &Member> {
        let servers = self.rows.get(name).into_iter().flat_map(|row| &row.servers);
        servers
            .map(|it| &it.member)
            .filter(|it| it.status == MemberStatus::Alive)
    }

    /// How often a cluster has been removed or let back in.
    pub fn removal(&self, cluster: ClusterId) -> u64 {
        self.removals.get(&cluster).copied().unwrap_or_default()
    }

    fn is_removed(&self, cluster: ClusterId) -> bool {
        !self.removal(cluster).is_multiple_of(2)
    }

    /// Records the number of a cluster's removal, unless a higher one is known.
    pub fn note_removal(&mut self, cluster: ClusterId, number: u64) {
        if number > self.removal(cluster) {
            self.removals.insert(cluster, number);
        }
        if self.is_removed(cluster) {
            self.rows.retain(|_, row| row.cluster != cluster);
        }
        if self.removals.len() > REMOVALS_MAX {
            self.removals.pop_first();
        }
    }

    fn remove(&mut self, cluster: ClusterId) {
        self.note_removal(cluster, self.removal(cluster) | 1);
    }

    /// Drops a row on all servers of this cluster to which it is silent, and nowhere else.
    fn forget(&mut self, name: &Datacenter) {
        if let Some(row) = self.rows.remove(name) {
            self.forgotten
                .insert(name.clone(), (row.cluster, FORGETTING_ROUNDS));
        }
    }

    /// Whether a row's cluster has gone silent under this name, and answers under another.
    fn is_renamed(&self, row: &Row) -> bool {
        let answers = |other: &Row| other.cluster == row.cluster && !other.is_silent();
        row.is_silent() && self.rows.values().any(answers)
    }

    /// If a datacenter answers, another name under which its cluster is listed.
    pub fn second_name(&self, name: &Datacenter) -> Option<Datacenter> {
        let cluster = self.rows.get(name).filter(|it| !it.is_silent())?.cluster;
        let mut others = self.rows.iter().filter(|it| it.0 != name);
        Some(others.find(|it| it.1.cluster == cluster)?.0.clone())
    }

    /// Carries out `force-leave` for a failed server, or with `*` for a whole datacenter. A server
    /// that answers stays. Returns whether the name is known.
    pub fn force_leave(&mut self, name: &Datacenter, node: &str) -> bool {
        let Some(row) = self.rows.get_mut(name) else {
            return false;
        };
        let is_it = |server: &Server| server.member.info.name.as_str().eq_ignore_ascii_case(node);
        let is_known = node == "*" || row.servers.iter().any(is_it);
        row.servers.retain(|it| !is_it(it) || it.is_usable());
        let (cluster, is_empty) = (row.cluster, row.servers.is_empty());
        let names = self.rows.values().filter(|it| it.cluster == cluster);
        if node == "*" && names.count() == 1 {
            self.remove(cluster);
        } else if node == "*" || is_empty {
            self.forget(name);
        }
        is_known
    }

    /// Decides whether this cluster, `own`, deals with the one that makes a claim.
    pub fn judge(&self, own: ClusterId, claim: &Claim) -> Result<(), Rejection> {
        let removal = self.removal(claim.cluster);
        let is_replaced = |row: &Row| {
            let stands_for_row = |old: &ClusterId| *old == row.cluster || old.succeeds(row.cluster);
            row.is_silent() && claim.replaces.iter().any(stands_for_row)
        };
        match self.rows.get(&claim.name) {
            _ if claim.name == self.own && claim.cluster == own => Ok(()),
            // The second case is a copy of this cluster's data under another name.
            _ if claim.name == self.own || claim.cluster == own => Err(Rejection::Conflict(own)),
            _ if self.is_removed(claim.cluster) && claim.removal <= removal => {
                Err(Rejection::Removed(removal))
            }
            Some(row) if row.cluster != claim.cluster && !is_replaced(row) => {
                Err(Rejection::Conflict(row.cluster))
            }
            None if self.rows.len() >= DATACENTERS_MAX => Err(Rejection::Full),
            _ => Ok(()),
        }
    }

    /// Takes what a server has said on a connection that this server opened. `listing` is `None`
    /// if it is unchanged.
    pub fn admit(
        &mut self,
        own: ClusterId,
        claim: &Claim,
        listing: Option<&Listing>,
        now: Duration,
        now_ms: u64,
    ) -> Result<(), Rejection> {
        self.judge(own, claim)?;
        let Some(listing) = listing else {
            return Ok(());
        };
        let replaced = self.rows.get(&claim.name).map(|row| row.cluster);
        if let Some(replaced) = replaced.filter(|it| *it != claim.cluster) {
            self.remove(replaced);
        }
        let is_returning = replaced != Some(claim.cluster)
            && claim.name != self.own
            && self.removal(claim.cluster).max(claim.removal) > 0;
        for (cluster, number) in listing.removals.iter().take(REMOVALS_MAX) {
            // What a cluster has removed while it was out itself does not come in with it.
            let is_void = is_returning
                && !number.is_multiple_of(2)
                && self.rows.values().any(|row| row.cluster == *cluster);
            self.note_removal(*cluster, number.saturating_add(is_void.into()));
        }
        let links = || listing.links.iter().take(DATACENTERS_MAX);
        if claim.name == self.own {
            for link in links() {
                self.take_from_neighbour(link, now);
            }
        } else {
            self.forgotten.remove(&claim.name);
            let link = Link {
                name: claim.name.clone(),
                cluster: claim.cluster,
                since_ms: now_ms,
                servers: Vec::new(),
                silent_hours: None,
            };
            self.adopt(&link, now);
            if let Some(row) = self.rows.get_mut(&claim.name) {
                row.set_servers(&listing.servers);
            }
        }
        self.hints.note_mentions(&claim.name, links());
        Ok(())
    }

    /// Takes a row of another server of this cluster. One without servers is forgotten there.
    fn take_from_neighbour(&mut self, link: &Link, now: Duration) {
        let is_silent = |row: &Row| row.cluster == link.cluster && row.is_silent();
        if link.servers.is_empty() {
            if self.rows.get(&link.name).is_some_and(is_silent) {
                self.forget(&link.name);
            }
        } else if self
            .forgotten
            .get(&link.name)
            .is_none_or(|it| it.0 != link.cluster)
        {
            self.adopt(link, now);
        }
    }

    /// Adds a row that this cluster has verified. If two of its servers have pinned different
    /// clusters to one name, the earlier pin wins.
    fn adopt(&mut self, link: &Link, now: Duration) {
        let silent_before = HOUR.saturating_mul(link.silent_hours.unwrap_or_default());
        // Otherwise two servers could hand a row that is due back and forth.
        let is_due = silent_before > self.drop_after / 2;
        if is_due || link.name == self.own || self.is_removed(link.cluster) {
            return;
        }
        let is_full = self.rows.len() >= DATACENTERS_MAX;
        match self.rows.get_mut(&link.name) {
            Some(row) if row.cluster == link.cluster => {
                row.since_ms = row.since_ms.min(link.since_ms);
            }
            Some(row) if (row.since_ms, row.cluster) < (link.since_ms, link.cluster) => {}
            None if is_full => {}
            _ => {
                let mut row = Row {
                    cluster: link.cluster,
                    since_ms: link.since_ms,
                    servers: Vec::new(),
                    preferred: self.round,
                    heard_at: now,
                    silent_before,
                };
                row.set_servers(&link.servers);
                self.rows.insert(link.name.clone(), row);
            }
        }
    }

    /// What this server tells others. `servers` are those of its own cluster.
    pub fn listing(&self, servers: Vec<Member>, now: Duration) -> Listing {
        let links = self.rows.iter().map(|(name, row)| {
            let hours = row.silent_for(now).as_secs() / HOUR.as_secs();
            let hours = u32::try_from(hours).unwrap_or(u32::MAX);
            row.link(name, row.is_silent().then_some(hours))
        });
        // The longest silence marks a datacenter as forgotten.
        let forgotten = self.forgotten.iter().map(|(name, (cluster, _))| Link {
            name: name.clone(),
            cluster: *cluster,
            since_ms: 0,
            servers: Vec::new(),
            silent_hours: Some(u32::MAX),
        });
        Listing {
            servers,
            links: links.chain(forgotten).collect(),
            removals: self.removals.clone(),
        }
    }

    /// Begins a round, once a second. It probes one server of each datacenter in turn, those that
    /// are new or in use, and all of them while an answer is overdue. Then come the hints.
    pub fn next_round(&mut self, now: Duration) -> Vec<Contact> {
        self.round = self.round.wrapping_add(1);
        self.rows
            .retain(|_, row| !row.is_silent() || row.silent_for(now) < self.drop_after);
        self.forgotten.retain(|_, (_, rounds)| {
            *rounds -= 1;
            *rounds > 0
        });
        let renamed = self.rows.iter().find(|(_, row)| self.is_renamed(row));
        if let Some(name) = renamed.map(|(name, _)| name.clone()) {
            self.forget(&name);
        }
        let mut due = Vec::new();
        for (name, row) in &mut self.rows {
            let turn = self.round.checked_rem(row.servers.len());
            let is_overdue = row.servers.iter().any(|it| it.is_probed && it.is_usable());
            for (at, server) in row.servers.iter_mut().enumerate() {
                let is_urgent = std::mem::take(&mut server.is_used) || is_overdue;
                let is_due = Some(at) == turn
                    || server.outcome.is_none()
                    || (is_urgent && server.is_usable());
                if is_due && !std::mem::replace(&mut server.is_probed, true) {
                    due.push(Contact {
                        addr: server.addr(),
                        name: Some(name.clone()),
                        digest: server.digest,
                        invites: true,
                    });
                }
            }
        }
        due.extend(self.due_hints(now));
        due
    }

    /// Records how an exchange or a request has ended.
    pub fn record(&mut self, to: &Contact, outcome: Result<Met, ExchangeFailure>, now: Duration) {
        self.hints.record(to.addr, &outcome, now);
        let name = outcome.as_ref().map(|met| &met.name).ok();
        let row = name
            .or(to.name.as_ref())
            .and_then(|it| self.rows.get_mut(it));
        let Some(row) = row else { return };
        let Some(server) = row.server(to.addr) else {
            return;
        };
        server.is_probed = false;
        server.digest = outcome.as_ref().map_or(0, |met| met.digest);
        // A slow answer is mostly a busy machine or a handshake, so it counts only a little.
        let before = server.round_trip();
        let smooth = |took: Duration| before.map_or(took, |it| took.min((it * 7 + took) / 8));
        server.outcome = Some(outcome.map(|met| smooth(met.took)));
        if server.is_usable() {
            (row.heard_at, row.silent_before) = (now, Duration::ZERO);
        }
        row.servers.retain(|it| it.is_listed || it.is_usable());
    }

    /// Chooses the server for a request. `None` if the datacenter is unknown.
    ///
    /// # Errors
    /// If the datacenter is silent, why one of its servers does not answer.
    pub fn pick(&mut self, name: &Datacenter) -> Option<Result<SocketAddr, String>> {
        let row = self.rows.get_mut(name)?;
        let (len, first) = (row.servers.len(), row.preferred);
        let first = first.checked_rem(len).unwrap_or_default();
        let troubles = row.servers.iter().filter_map(Server::trouble);
        let cause = troubles.max_by_key(|it| it.kind).cloned();
        let servers = row.servers.iter_mut().enumerate();
        let best = servers
            .filter(|(_, it)| it.is_usable())
            .min_by_key(|(at, it)| (it.outcome.is_none(), (at + len - first) % len));
        let Some((_, server)) = best else {
            let none = || format!("datacenter {name} lists no live server");
            return Some(Err(cause.map_or_else(none, |it| it.to_string())));
        };
        server.is_used = true;
        Some(Ok(server.addr()))
    }

    /// Prefers the server after this one, which could not serve a request.
    pub fn pass_over(&mut self, name: &Datacenter, addr: SocketAddr) {
        if let Some(row) = self.rows.get_mut(name)
            && let Some(at) = row.servers.iter().position(|it| it.addr() == addr)
        {
            row.preferred = at + 1;
        }
    }

    /// The servers that requests may go to.
    pub fn usable(&self) -> BTreeSet<(ClusterId, SocketAddr)> {
        let servers = self.rows.values().flat_map(|row| {
            let usable = row.servers.iter().filter(|it| it.is_usable());
            usable.map(|it| (row.cluster, it.addr()))
        });
        servers.collect()
    }

    /// The other datacenters, nearest first and silent ones last. A server's status is what this
    /// server has observed.
    pub fn listed(&self) -> Vec<Listed> {
        let shown = |server: &Server| Member {
            status: if server.is_usable() {
                MemberStatus::Alive
            } else {
                MemberStatus::Failed
            },
            ..server.member.clone()
        };
        let rows = self.rows.iter().map(|(name, row)| Listed {
            name: name.clone(),
            round_trip: row.servers.iter().filter_map(Server::round_trip).min(),
            servers: row.servers.iter().map(shown).collect(),
        });
        let mut all: Vec<Listed> = rows.collect();
        // In steps, so that equally near datacenters do not change places all the time.
        all.sort_by_key(|it| it.round_trip.map_or(u128::MAX, |it| it.as_millis() / 5));
        all
    }

    /// What the operator should know: one entry for each datacenter or hinted address.
    pub fn troubles(&self) -> Vec<&ExchangeFailure> {
        let of_rows = self.rows.values().filter_map(|row| {
            let troubles = row.servers.iter().filter_map(Server::trouble);
            let worst = troubles.max_by_key(|it| it.kind);
            worst.filter(|it| row.is_silent() || it.kind >= ExchangeFailureKind::Refused)
        });
        let of_hints = self.hints.troubles(self.rows.is_empty());
        // An address of a silent row may be a hint too.
        let (all, mut seen) = (of_rows.chain(of_hints), BTreeSet::new());
        all.filter(|it| seen.insert((it.addr, it.kind))).collect()
    }
}
