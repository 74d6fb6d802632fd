//! How a client chooses the server that it uses, and the server whose reason it reports.

use std::time::Duration;

use super::{Probe, Question, Table};
use crate::types::{RaftId, Reason};
use crate::why::Told;

/// Servers whose response times differ by less than this count as equally near. Chosen: the
/// variation of an idle datacenter network and a busy server is smaller.
const NEAR: Duration = Duration::from_millis(2);

impl Table {
    /// One `Question::Reason` probe for each living server, in the order in which a client uses
    /// them.
    pub fn servers(&self) -> impl Iterator<Item = Probe> {
        self.alive().map(|row| row.probe(Question::Reason))
    }

    /// Moves a server that failed a request to the end of the order.
    pub fn demote(&mut self, server: RaftId) {
        self.rows.sort_by_key(|row| row.id == server);
    }

    /// Sorts the servers: first those that have a leader, near ones before others, and silent ones
    /// last. `random` breaks ties, so that clients spread over equally near servers.
    pub fn rank(&mut self, mut random: impl FnMut() -> u32) {
        self.rows.sort_by_cached_key(|row| {
            let history = &row.history;
            let said = history
                .reason
                .as_ref()
                .filter(|_| history.failure.is_none());
            let is_led =
                said.is_some_and(|said| matches!(said.reason, Reason::Ready | Reason::Formed));
            let distance = history.took.as_millis() / NEAR.as_millis();
            (!is_led, said.is_none(), distance, random())
        });
    }

    /// The best result of these probes; `None` if there are none. A server with a leader is
    /// preferred, because a server that is cut off knows only its own state. Servers that were
    /// silent or gave a worse answer are demoted.
    pub fn choose(&mut self, probed: &[Probe]) -> Option<Result<Told, String>> {
        let told = |table: &Self, probe: &Probe| {
            let by = probe.addr.to_string();
            table.reason(probe.to).map(|said| Told { by, said })
        };
        let badness = |told: &Result<Told, String>| {
            (told.is_err(), told.as_ref().is_ok_and(Told::is_leaderless))
        };
        let best = probed
            .iter()
            .map(|probe| told(self, probe))
            .min_by_key(badness)?;
        for probe in probed {
            if best.is_err() || badness(&told(self, probe)) > badness(&best) {
                self.demote(probe.to);
            }
        }
        Some(best)
    }
}
