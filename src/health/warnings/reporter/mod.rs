//! Sends this agent's warnings to the leader, because nobody logs in to a client (ADR 66).
//!
//! A report bypasses the router. Its retries would add load during an outage, and a failure would make
//! a client change its server.

mod cut_off;

use std::sync::Arc;
use std::time::Duration;

use quorate_api::fleet::{NodeReport, REPORT_INTERVAL};
use quorate_base::host::{Host, sleep_to_tick};
use quorate_base::types::{FleetInterval, ListedWarning, Reason, WarningCode};
use quorate_cluster::Cluster;
use quorate_credentials::Credentials;
use quorate_server::protocol::call;
use tokio::time::Instant;

use crate::status::Why;

/// The pause between two attempts to report a change.
const CHANGE_INTERVAL: FleetInterval = FleetInterval {
    least: Duration::from_secs(1),
    per_second: 500,
};
/// Longer than a follower waits for the leader.
const TIMEOUT: Duration = Duration::from_secs(3);
/// An agent that is not ready for a shorter time is only starting, or waiting for an election.
const NOT_READY_FOR: Duration = Duration::from_secs(10);

/// The task that sends the reports.
pub(crate) struct Reporter {
    pub(crate) cluster: Cluster,
    pub(crate) credentials: Credentials,
    pub(crate) why: Why,
    /// The port at which a listed machine may be a server.
    pub(crate) server_port: u16,
    pub(crate) host: Arc<dyn Host>,
    /// The same machine, whose connections need not leave from `bind_addr`.
    pub(crate) unbound_host: Arc<dyn Host>,
}

impl Reporter {
    /// Runs until the agent stops.
    #[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
    pub(crate) async fn run(self) {
        let mut delivered = None;
        let mut cut_off = None;
        let mut ready_at = Instant::now();
        let mut repeat_at = Instant::now();
        loop {
            let fleet = if self.cluster.is_server() {
                1
            } else {
                self.cluster.peers.fleet()
            };
            let jitter = rand::random_range(0.5..1.0);
            sleep_to_tick(CHANGE_INTERVAL.at(fleet).mul_f64(jitter)).await;
            let is_ready = self.why.readiness().reason == Reason::Ready;
            if is_ready {
                ready_at = Instant::now();
            }
            let is_stuck = ready_at.elapsed() >= NOT_READY_FOR;
            if !is_ready && !is_stuck && delivered.is_none() {
                continue;
            }
            let own = self.cluster.gossip.own();
            let report = NodeReport {
                node_id: own.node_id,
                name: own.name,
                generation: own.generation,
                warnings: listed(&self.why, is_stuck),
            };
            // Only a server knows the leader. A new one learns a client's report when that is repeated.
            let current = Some((report.clone(), self.cluster.raft_view.borrow().leader));
            let is_cut_off = !self.cluster.is_server() && is_stuck && report.is_cut_off();
            if !is_cut_off {
                cut_off = None;
            }
            if current == delivered && Instant::now() < repeat_at {
                continue;
            }
            if Box::pin(send(&self.cluster, report.clone())).await {
                delivered = current;
                repeat_at = Instant::now() + REPORT_INTERVAL.at(fleet);
            } else if is_cut_off {
                let attempts = cut_off.get_or_insert_with(|| cut_off::Attempts::new(&self.cluster));
                Box::pin(attempts.send_if_due(&self, report)).await;
            }
        }
    }
}

async fn send(cluster: &Cluster, report: NodeReport) -> bool {
    let is_worth_trying = match cluster.local() {
        Some(local) if local.leader().is_some() => return local.deliver_report(report).await,
        // There may be a leader that cannot reach this server.
        Some(_) => !report.warnings.is_empty() && cluster.membership.cluster().is_some(),
        None => {
            matches!(&*cluster.peers.reason().borrow(), Some(Ok(server)) if server.has_leader())
        }
    };
    let preferred = cluster.peers.table(|table, _| table.servers().next());
    if !is_worth_trying {
        return false;
    }
    let Some(server) = preferred else {
        return false;
    };
    let call = call::report(report.bounded());
    call.send(cluster.router.pool(), server.addr, TIMEOUT)
        .await
        .is_ok()
}

/// The reason of an agent that is stuck, its warnings, and its notes.
fn listed(why: &Why, is_stuck: bool) -> Vec<ListedWarning> {
    let mut warnings = why.warnings.now();
    let mut all = Vec::new();
    if is_stuck
        && why.readiness().reason != Reason::Leaving
        && let Some(finding) = why.first_finding()
    {
        let problem = &finding.problem;
        let reason = problem.readiness.reason.code();
        warnings.retain(|code, _| Some(*code) != problem.cause);
        all.push(ListedWarning {
            code: problem.cause.map_or(reason, WarningCode::as_str).to_owned(),
            line: format!("not ready: {}", problem.readiness.line),
            advice: problem.advice(),
        });
    }
    let others = warnings.into_iter().chain(why.warnings.notes());
    all.extend(others.map(|(code, warning)| ListedWarning::new(code, warning)));
    all
}
