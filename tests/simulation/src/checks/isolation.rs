//! Checks that one machine's fault costs no other machine its session or its place in DNS.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::types::SessionId;
use quorate_state::State;

use super::states::{healthy_instances, sessions};
use super::{Check, Conditions, View};
use crate::computer::Computer;

/// What each computer had when it was last looked at while it had no excuse to lose it.
#[derive(Debug, Default)]
pub struct Isolation {
    sessions: BTreeMap<usize, SessionId>,
    in_dns: BTreeSet<usize>,
}

impl Isolation {
    /// Compares the newest state with what the computers had before.
    pub fn check(&mut self, view: &View<'_>, conditions: &Conditions, state: &State) {
        let sessions: BTreeSet<_> = sessions(state).iter().map(|it| it.id).collect();
        let healthy = healthy_instances(state);
        let healthy: BTreeSet<_> = healthy.iter().filter_map(|it| it.info.id).collect();
        let before = std::mem::take(self);
        for (at, computer) in view
            .computers
            .iter()
            .filter(|it| !conditions.is_exposed(it.0))
        {
            let name = &computer.role.name;
            if let Some(session) = before.sessions.get(at) {
                Check::BystanderKeepsSession.that(sessions.contains(session), || {
                    format!("{name} lost its session without a fault")
                });
            }
            let is_in_dns = computer.agent().is_some_and(|it| healthy.contains(&it.id));
            if before.in_dns.contains(at) {
                Check::BystanderStaysInDns
                    .that(is_in_dns, || format!("{name} left DNS without a fault"));
            }
            let session = computer.session().filter(|id| sessions.contains(id));
            self.sessions.extend(session.map(|id| (*at, id)));
            self.in_dns.extend(is_in_dns.then_some(*at));
        }
    }
}

/// See [`super::Family::is_served`].
pub fn is_served(computer: &Computer, state: &State) -> bool {
    let (id, reloads) = (
        computer.agent().map(|it| it.id),
        computer.reloads.to_string(),
    );
    let has_session = sessions(state)
        .iter()
        .any(|it| Some(it.id) == computer.session());
    has_session
        && healthy_instances(state).iter().any(|node| {
            node.info.id == id
                && node.info.address == computer.ip.to_string()
                && node.info.meta.get("reloads").map_or("0", String::as_str) == reloads
        })
}
