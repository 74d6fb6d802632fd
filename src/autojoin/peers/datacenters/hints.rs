//! Addresses at which a datacenter may be: those that a source lists, a caller claims or a third
//! datacenter reports. None is believed. This decides only when each is tried.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::types::{ClusterId, Datacenter, ExponentialBackoff};

use super::{
    Claim, Contact, ExchangeFailure, ExchangeFailureKind, Link, Met, SERVERS_MAX, Server, Table,
};

/// Maximum number of addresses that are tried of one source, of callers, and of reports.
const HINTS_MAX: usize = 256;
/// Maximum number of attempts that begin in one round.
const ATTEMPTS_MAX: usize = 32;
/// How long a caller's address is kept. A refused server calls three times in this time by default.
const CALLER_LIFETIME: Duration = Duration::from_secs(100);
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// A datacenter, and the address of one of its servers.
type Mention = (Datacenter, ClusterId, SocketAddr);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Origin {
    Source,
    Caller,
    Report,
}

#[derive(Debug, Clone)]
struct Attempts {
    origin: Origin,
    /// `None` while one runs.
    next_at: Option<Duration>,
    backoff: ExponentialBackoff,
    trouble: Option<ExchangeFailure>,
}

/// Where an address came from, and the datacenter that is expected there.
type Lead<'a> = (Origin, Option<&'a Datacenter>);

#[derive(Debug, Clone, Default)]
pub(super) struct Hints {
    pause_max: Duration,
    /// By the number of the source, each with the datacenter that has answered there.
    listed: BTreeMap<u16, BTreeMap<SocketAddr, Option<Datacenter>>>,
    /// With the time of the last call.
    callers: BTreeMap<Mention, Duration>,
    /// By the datacenter that reports them.
    reports: BTreeMap<Datacenter, Vec<Mention>>,
    attempts: BTreeMap<SocketAddr, Attempts>,
}

impl Hints {
    pub(super) fn new(pause_max: Duration) -> Self {
        Self {
            pause_max,
            ..Self::default()
        }
    }

    pub(super) fn note_mentions<'a>(
        &mut self,
        by: &Datacenter,
        links: impl Iterator<Item = &'a Link>,
    ) {
        let answering = links.filter(|link| link.silent_hours.is_none());
        let mentions = answering.flat_map(|link| {
            let servers = link.servers.iter().take(SERVERS_MAX);
            servers.map(|server| (link.name.clone(), link.cluster, server.info.gossip_addr))
        });
        self.reports.insert(by.clone(), mentions.collect());
    }

    pub(super) fn record(
        &mut self,
        addr: SocketAddr,
        outcome: &Result<Met, ExchangeFailure>,
        now: Duration,
    ) {
        for name in self.listed.values_mut().filter_map(|it| it.get_mut(&addr)) {
            *name = outcome.as_ref().ok().map(|met| met.name.clone());
        }
        if let Some(attempts) = self.attempts.get_mut(&addr) {
            attempts.next_at = Some(now.saturating_add(attempts.backoff.next_pause()));
            attempts.trouble = outcome.as_ref().err().cloned();
        }
    }

    /// The failures worth a warning. A spoke need not reach another spoke, and a source may list
    /// machines that are no servers.
    pub(super) fn troubles(&self, is_alone: bool) -> impl Iterator<Item = &ExchangeFailure> {
        self.attempts.values().filter_map(move |attempts| {
            let trouble = attempts.trouble.as_ref()?;
            let is_shown = match attempts.origin {
                Origin::Caller => true,
                Origin::Source => is_alone || trouble.kind >= ExchangeFailureKind::Refused,
                Origin::Report => trouble.kind == ExchangeFailureKind::Conflict,
            };
            is_shown.then_some(trouble)
        })
    }
}

impl Table {
    /// Replaces the addresses of a source of `retry_join_wan`.
    pub fn set_listed(&mut self, source: u16, addrs: &[SocketAddr]) {
        let listed = self.hints.listed.entry(source).or_default();
        let addrs = addrs.iter().take(HINTS_MAX);
        let next = addrs.map(|addr| (*addr, listed.get(addr).cloned().flatten()));
        *listed = next.collect();
    }

    /// Notes the claim of a server that has connected to this one.
    pub fn note_caller(&mut self, claim: &Claim, now: Duration) {
        let mention = (claim.name.clone(), claim.cluster, claim.addr);
        let has_room = self.hints.callers.len() < HINTS_MAX;
        if !self.is_known(&mention) && (has_room || self.hints.callers.contains_key(&mention)) {
            self.hints.callers.insert(mention, now);
        }
    }

    /// Whether that cluster has its name here, and answers.
    fn is_served(&self, (name, cluster, _): &Mention) -> bool {
        let row = self.rows.get(name);
        row.is_some_and(|row| row.cluster == *cluster && !row.is_silent())
    }

    /// Whether that cluster answers, and this server of it is listed. A server that is cut off from
    /// its own cluster lists no others.
    fn is_known(&self, mention @ (name, _, addr): &Mention) -> bool {
        self.is_served(mention) && self.rows.get(name).is_some_and(|row| row.has(*addr))
    }

    /// The addresses that could lead to something new, with the datacenter that is expected there.
    fn wanted(&self) -> BTreeMap<SocketAddr, Lead<'_>> {
        let mut wanted = BTreeMap::new();
        for mention @ (name, cluster, addr) in self.hints.reports.values().flatten() {
            let is_new = *name != self.own && !self.is_removed(*cluster);
            if is_new && wanted.len() < HINTS_MAX && !self.is_served(mention) {
                wanted.insert(*addr, (Origin::Report, Some(name)));
            }
        }
        let answers = |name: &Datacenter| {
            *name == self.own || self.rows.get(name).is_some_and(|row| !row.is_silent())
        };
        for (addr, name) in self.hints.listed.values().flatten() {
            if !name.as_ref().is_some_and(answers) {
                wanted.insert(*addr, (Origin::Source, None));
            }
        }
        for mention @ (name, _, addr) in self.hints.callers.keys() {
            if !self.is_known(mention) {
                wanted.insert(*addr, (Origin::Caller, Some(name)));
            }
        }
        // The rounds probe these anyway, unless another datacenter may have taken the address.
        for (own, row) in &self.rows {
            let is_silent = row.is_silent();
            for addr in row.servers.iter().map(Server::addr) {
                let expected = wanted.get(&addr).and_then(|(_, name)| *name);
                if expected.map_or(!is_silent, |name| name == own) {
                    wanted.remove(&addr);
                }
            }
        }
        wanted
    }

    pub(super) fn due_hints(&mut self, now: Duration) -> Vec<Contact> {
        let (own, rows) = (&self.own, &self.rows);
        self.hints
            .reports
            .retain(|by, _| by == own || rows.contains_key(by));
        self.hints
            .callers
            .retain(|_, at| now < *at + CALLER_LIFETIME);
        let mut before = std::mem::take(&mut self.hints.attempts);
        let (mut attempts, mut due) = (BTreeMap::new(), Vec::new());
        let mut tried = BTreeSet::new();
        for (addr, (origin, name)) in self.wanted() {
            let mut one = before.remove(&addr).unwrap_or_else(|| Attempts {
                origin,
                next_at: Some(now),
                backoff: ExponentialBackoff::new(PAUSE_MIN, self.hints.pause_max),
                trouble: None,
            });
            one.origin = origin;
            // One server of a reported datacenter is enough, because it lists the others.
            if due.len() < ATTEMPTS_MAX
                && one.next_at.is_some_and(|at| at <= now)
                && (origin != Origin::Report || tried.insert(name))
            {
                one.next_at = None;
                due.push(Contact {
                    addr,
                    name: name.cloned(),
                    digest: 0,
                    invites: origin != Origin::Caller,
                });
            }
            attempts.insert(addr, one);
        }
        self.hints.attempts = attempts;
        due
    }
}
