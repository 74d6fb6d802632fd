//! Brings the report of a client without gossip to the server port, so that `status` has its own
//! reason (ADR 66).
//!
//! A client that has never joined does not know the size of the fleet. So the leader keeps only a
//! few such reports, and a client whose report has not arrived waits longer each time.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::fleet::{NodeReport, REPORT_INTERVAL};
use quorate_base::log::debug;
use quorate_base::types::WarningCode;
use quorate_cluster::Cluster;
use quorate_server::protocol::call;
use tokio::time::Instant;

use super::Reporter;

/// As many nodes as can enrol. The longest pause is the interval of such a fleet, about 8 minutes.
const FLEET_MAX: usize = 50_000;
/// The pause doubles after this many failures, because one of the addresses may be a dead server's.
const TRIES: u32 = 2;
/// Allows for a handshake, and for the follower's wait for the leader.
const TIMEOUT: Duration = Duration::from_secs(4);

/// The attempts since the client was cut off.
#[derive(Debug)]
pub(super) struct Attempts {
    due: Instant,
    failures: u32,
    /// Selects the server. It changes only after a failure.
    turn: u16,
}

impl Attempts {
    /// An outage cuts off all clients at once, so the first attempt comes at a random time.
    pub(super) fn new(cluster: &Cluster) -> Self {
        let interval = REPORT_INTERVAL.at(cluster.gossip.roster().len());
        Self {
            due: Instant::now() + interval.mul_f64(rand::random()),
            failures: 0,
            turn: rand::random(),
        }
    }

    pub(super) async fn send_if_due(&mut self, reporter: &Reporter, report: NodeReport) {
        // Without a certificate the servers would refuse the call, and the client would then blame TLS.
        let lacks_certificate = reporter.credentials.status().lacks_certificate;
        if lacks_certificate || Instant::now() < self.due {
            return;
        }
        let servers = server_ports(reporter);
        let at = usize::from(self.turn).checked_rem(servers.len());
        let Some(server) = at.and_then(|at| servers.get(at)) else {
            return;
        };
        if send(reporter, report, *server).await {
            self.failures = 0;
        } else {
            debug!(target: "agent", addr = %server, "no server has taken this client's reason");
            self.failures = self.failures.saturating_add(1);
            self.turn = self.turn.wrapping_add(1);
        }
        let pause = pause(reporter.cluster.gossip.roster().len(), self.failures);
        self.due = Instant::now() + pause.mul_f64(rand::random_range(0.9..=1.0));
    }
}

fn pause(members: usize, failures: u32) -> Duration {
    let factor = 2_u32.saturating_pow(failures / TRIES);
    let pause = REPORT_INTERVAL.at(members).saturating_mul(factor);
    pause.min(REPORT_INTERVAL.at(FLEET_MAX))
}

/// The servers that gossip has known, or else the machines that the join sources list.
fn server_ports(reporter: &Reporter) -> Vec<SocketAddr> {
    let members = reporter.cluster.gossip.servers();
    let roles = members.iter().filter_map(|member| member.info.server());
    let known: Vec<SocketAddr> = roles.map(|role| role.rpc_addr).collect();
    if !known.is_empty() {
        return known;
    }
    let evidence = reporter.cluster.evidence.borrow();
    let at_server_port = |addr: &SocketAddr| (addr.ip(), reporter.server_port).into();
    evidence.listed.iter().map(at_server_port).collect()
}

/// Uses a connection of its own, which ends with the report.
async fn send(reporter: &Reporter, report: NodeReport, server: SocketAddr) -> bool {
    let warnings = reporter.why.warnings.now();
    let host = if warnings.contains_key(&WarningCode::AddressGone) {
        &reporter.unbound_host
    } else {
        &reporter.host
    };
    let pool = reporter.cluster.router.pool().through(Arc::clone(host));
    let call = call::report(report.bounded());
    call.send(&pool, server, TIMEOUT).await.is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refused_clients_of_the_largest_fleet_stay_within_the_budget_for_reports() {
        let seconds = |failures| pause(1, failures).as_secs();
        assert_eq!([0, 1, 2, 4, 10].map(seconds), [10, 10, 20, 40, 320]);
        for failures in [12, u32::MAX] {
            let per_second = u64::try_from(FLEET_MAX).unwrap() / seconds(failures);
            assert_eq!(per_second, u64::from(REPORT_INTERVAL.per_second));
        }
        assert_eq!(pause(10_000, 0).as_secs(), 100);
    }
}
