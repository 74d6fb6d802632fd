//! Checks that what must end does end: a dead node's health, and a session that nobody renews.
//! Without these checks, an agent that never declared a failure would pass all others.

use std::collections::BTreeMap;

use quorate_base::types::{Health, NodeId, SessionId};
use quorate_state::State;

use super::states::{agent_nodes, sessions};
use super::{Check, Conditions, View};
use crate::computer::Computer;
use crate::story;
use crate::workload::{History, Renewals};

/// How soon a leader must find a dead node amid other faults, in milliseconds. A node that the leader
/// has never met is removed after 15 s, and agents with faults of their own probe more slowly. The
/// manual's times for a single failure are checked in `fault run/endings.rs`.
const DEAD_MS: u64 = 20_000;
/// How long a leader may take to notice a session and commit its end, in milliseconds.
const EXPIRY_MS: u64 = 2_000;
/// How long a renewal without an answer may still be on its way, in milliseconds:
/// `rpc_hold_timeout`.
const HOLD_MS: u64 = 7_000;

/// What the checks remember of one family.
#[derive(Debug, Default)]
pub struct Deadlines {
    /// When the leader could last reach an agent with each id.
    reachable: BTreeMap<NodeId, u64>,
    /// Since when each node has been passing. A restore makes dead ones pass again.
    passing: BTreeMap<NodeId, u64>,
    /// The state's last restore.
    restore_index: u64,
    /// When each session with a TTL was first seen.
    sessions: BTreeMap<SessionId, u64>,
    awaits_expiry: bool,
}

impl Deadlines {
    /// Checks the newest state.
    pub fn check(
        &mut self,
        view: &View<'_>,
        conditions: &Conditions,
        state: &State,
        history: &History,
    ) {
        self.check_nodes(view, conditions, state);
        self.check_sessions(view, conditions, state, history);
    }

    /// Whether a session that nobody has renewed for its TTL has yet to expire.
    pub const fn awaits_expiry(&self) -> bool {
        self.awaits_expiry
    }

    fn check_nodes(&mut self, view: &View<'_>, conditions: &Conditions, state: &State) {
        let (now, leader) = (
            story::now(),
            view.leader.and_then(|(at, _)| view.computer(at)),
        );
        for (_, computer) in &view.computers {
            if let Some(agent) = computer
                .agent()
                .filter(|_| is_reachable(computer, leader, view))
            {
                self.reachable.insert(agent.id, now);
            }
        }
        // The leader's wait for missing nodes begins again with each restore. Letting held clients in
        // counts as one, which gives them the whole wait to return.
        if self.restore_index != state.restore_index() {
            self.restore_index = state.restore_index();
            self.passing.clear();
        }
        let (sessions, before) = (sessions(state), std::mem::take(&mut self.passing));
        for (node, health) in agent_nodes(state) {
            let (name, id) = (node.info.name.as_str(), node.info.id.unwrap());
            let (passing, last) = (
                before.get(&id),
                self.reachable.get(&id).copied().unwrap_or(0),
            );
            if health == Health::Critical {
                passing.inspect(|_| Check::DeadNodeTurnsCritical.count());
                let has_session = sessions.iter().any(|it| it.node == name);
                Check::CriticalNodeHasNoSession.that(!has_session, || name.to_owned());
                continue;
            }
            let passing = *self.passing.entry(id).or_insert(*passing.unwrap_or(&now));
            let since = last.max(passing).max(conditions.led_since);
            let is_of_other_family = conditions.has_lost_cluster && last == 0;
            if now > since + DEAD_MS && !is_of_other_family {
                let failure =
                    format!("{name} is gone since {last} ms, and passing since {since} ms");
                Check::DeadNodeTurnsCritical.passes(Err(failure));
            }
        }
    }

    fn check_sessions(
        &mut self,
        view: &View<'_>,
        conditions: &Conditions,
        state: &State,
        history: &History,
    ) {
        let (now, log, mut before) = (
            story::now(),
            history.lock(),
            std::mem::take(&mut self.sessions),
        );
        self.awaits_expiry = false;
        for session in sessions(state) {
            let Some(ttl) = session.ttl.map(|ttl| ttl.as_millis() as u64) else {
                continue;
            };
            let renewals = log.renewals.get(&session.id);
            let is_own = |it: &(usize, &Computer)| it.1.session() == Some(session.id);
            let seen = before.remove(&session.id).unwrap_or(now);
            // The application keeps its session across a restore, and renews it until it is stopped.
            let first_seen = if renewals.is_none() && view.computers.iter().any(is_own) {
                now + HOLD_MS
            } else {
                seen
            };
            self.sessions.insert(session.id, first_seen);
            let renewed = match renewals {
                Some(renewals) => last_renewal(renewals, view, conditions),
                // The history has no renewals from before a restore, and one may be on its way.
                None if log.era > 0 => log.era_began + HOLD_MS,
                None => 0,
            };
            let copied = renewals
                .and_then(|it| it.slow_since)
                .map_or(0, |it| it + HOLD_MS);
            let since = renewed
                .max(copied)
                .max(first_seen)
                .max(conditions.led_since);
            if now > renewed.max(first_seen) + ttl {
                self.awaits_expiry |= 2 * ttl < HOLD_MS;
                Check::AbandonedSessionEnds.that(now < since + 2 * ttl + EXPIRY_MS, || {
                    format!("no renewal and one leader since {since} ms: {session:?}, {renewals:?}")
                });
            }
        }
        for (id, renewals) in before
            .keys()
            .filter_map(|id| Some((id, log.renewals.get(id)?)))
        {
            if renewals.lasts_until > 0 && !conditions.is_exposed(renewals.computer) {
                Check::RenewedSessionStays.that(now >= renewals.lasts_until, || {
                    format!("{id} has ended: {renewals:?}")
                });
            }
        }
    }
}

/// The latest time at which a renewal can have reached the leader.
fn last_renewal(renewals: &Renewals, view: &View<'_>, conditions: &Conditions) -> u64 {
    if renewals.unanswered == 0 {
        return renewals.attempted;
    }
    // TCP may resend it until a fault has ended.
    let is_on = view
        .computer(renewals.computer)
        .is_some_and(Computer::is_on);
    let owner_since = if is_on {
        conditions.well_since(renewals.computer)
    } else {
        0
    };
    renewals
        .attempted
        .max(owner_since)
        .max(conditions.steady_since)
        + HOLD_MS
}

/// Whether gossip gets through between a computer and the leader in some way, also by a detour.
fn is_reachable(computer: &Computer, leader: Option<&Computer>, view: &View<'_>) -> bool {
    let meets = |one: &Computer, other: &Computer| !view.net.is_severed(one.ip, other.ip);
    let mut others = view.computers.iter().map(|it| it.1).filter(|it| it.is_on());
    !computer.is_paused()
        && leader.is_none_or(|leader| others.any(|it| meets(computer, it) && meets(it, leader)))
}
