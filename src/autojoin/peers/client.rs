//! How a client agent chooses which server to send requests to, and which server's readiness status
//! to report.

use std::time::Duration;

use quorate_base::types::{RaftId, Reason};

use super::{Probe, Question, Table};
use crate::why::ServerReport;

/// Servers are ranked by response time in steps of this size, so that similarly fast servers tie.
/// One step exceeds the usual jitter of a busy server on an idle datacenter network.
const LATENCY_STEP: Duration = Duration::from_millis(2);

impl Table {
    /// Lists the live servers, most preferred first. Each item is a probe that asks for that
    /// server's readiness status ([`Question::Reason`]).
    ///
    /// Once a server is in a cluster, those without one are left out. They may never be admitted.
    pub fn servers(&self) -> impl Iterator<Item = Probe> {
        let is_formed = self.alive().any(|row| row.member.info.cluster.is_some());
        self.alive()
            .filter(move |row| !is_formed || row.member.info.cluster.is_some())
            .map(|row| row.probe(Question::Reason))
    }

    /// Makes a server the least preferred, after a request to it has failed.
    pub fn demote(&mut self, server: RaftId) {
        self.rows.sort_by_key(|row| row.id == server);
    }

    /// Sorts the servers by preference. First come the servers that know of a leader, and last come
    /// the unresponsive servers. Within each group, faster servers come first. `random` breaks
    /// ties, so that clients spread over equally fast servers.
    pub fn rank(&mut self, mut random: impl FnMut() -> u32) {
        self.rows.sort_by_cached_key(|row| {
            let history = &row.history;
            let readiness = history
                .reason
                .as_ref()
                .filter(|_| history.failure.is_none());
            let is_led = readiness.is_some_and(|readiness| {
                matches!(readiness.reason, Reason::Ready | Reason::Formed)
            });
            let distance = history.took.as_millis() / LATENCY_STEP.as_millis();
            (!is_led, readiness.is_none(), distance, random())
        });
    }

    /// Compares the readiness statuses of the servers in `probed`, and returns the best status for
    /// this client agent to report. Returns `None` if `probed` is empty.
    ///
    /// A status is preferred if its server knows of a leader, because a server that is
    /// partitioned, joins or leaves cannot speak for the cluster. Servers that gave a worse status,
    /// or no response, move to the end of the client's server list.
    pub fn choose(&mut self, probed: &[Probe]) -> Option<Result<ServerReport, String>> {
        let told = |table: &Self, probe: &Probe| {
            let by = probe.addr.to_string();
            table
                .reason(probe.to)
                .map(|readiness| ServerReport { by, readiness })
        };
        let badness = |told: &Result<ServerReport, String>| {
            let is = |test: fn(&ServerReport) -> bool| told.as_ref().is_ok_and(test);
            (
                told.is_err(),
                is(ServerReport::is_in_transit),
                is(ServerReport::is_leaderless),
            )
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_base::types::testing::server;
    use quorate_base::types::{MemberStatus, NodeId};

    use super::*;

    #[test]
    fn server_without_a_cluster_is_asked_only_while_no_live_one_has_any() {
        let mut blank = server(1, "blank", MemberStatus::Alive);
        Arc::make_mut(&mut blank.info).cluster = None;
        for (status, asked) in [(MemberStatus::Alive, 2), (MemberStatus::Failed, 1)] {
            let members = [blank.clone(), server(2, "member", status)];
            let mut table = Table::default();
            table.set_members(&members, NodeId::new(9), Duration::ZERO, |_| 0);
            let addresses: Vec<_> = table
                .servers()
                .map(|probe| probe.addr.to_string())
                .collect();
            assert_eq!(addresses, [format!("192.0.2.{asked}:8300")]);
        }
    }
}
