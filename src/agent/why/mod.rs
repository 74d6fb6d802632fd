//! Runs the loop that determines whether the agent is ready, and if not, why. The checks are in
//! [`why`](quorate_autojoin::why). The loop publishes the result in `status`.
//!
//! The loop doubles as the liveness check: the agent counts as live as long as the loop keeps running.

mod arrival;
mod facts;
mod observations;
mod peers;

use std::sync::Arc;
use std::time::Duration;

use quorate_autojoin::why::{Said, WarningCode, diagnose};
use quorate_base::host::every;
use quorate_base::types::Reason;
use quorate_raft::view::RaftView;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::components::Parts;
use crate::join::SourceStatus;
use crate::peers::ServerReason;
use crate::status::Publisher;
use crate::tasks::publish;
use facts::Gatherer;
pub(crate) use peers::of_servers;

/// Interval at which readiness is re-evaluated while the agent is not ready. Polling is needed
/// because some parts do not signal their changes. Health checks and systemd must see a change
/// well within a second.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Interval at which a ready agent checks that it is still ready. Most changes trigger a check
/// immediately. Polling is needed only to notice that the leader's RPC port has stopped responding.
const POLL_INTERVAL_READY: Duration = Duration::from_secs(1);
/// Runs until the agent stops.
pub(crate) async fn run(parts: Arc<Parts>, publisher: Publisher) {
    let mut gatherer = Gatherer::new(&parts);
    let mut arrival = parts.raft().cloned().map(arrival::Arrival::new);
    let mut events = Events::new(&parts);
    let mut tick = every(POLL_INTERVAL_READY);
    loop {
        let facts = gatherer.facts(&parts);
        let mut enrolment = None;
        if let Some(joiner) = &parts.joiner {
            let (reason, warning) = joiner.failure().unzip();
            parts.why.warnings.set(WarningCode::NotEnrolled, warning);
            enrolment = reason;
        }
        let mut observations = observations::gather(&parts, enrolment);
        observations.awaited = arrival
            .as_mut()
            .and_then(|arrival| arrival.awaited(&parts.gossip.servers()));
        let diagnosis = diagnose(&facts, &observations);
        let stall = observations.stall_warning();
        parts
            .why
            .warnings
            .set(WarningCode::ReplicationStalled, stall);
        publish(&parts.why.findings, diagnosis.findings);
        let said = diagnosis.said;
        let is_ready = said.reason == Reason::Ready;
        arrival.take_if(|_| is_ready);
        publisher.publish(said, facts.cluster.is_some(), parts.host.now_ms());
        tokio::select! {
            () = events.next() => {}
            _ = tick.tick(), if is_ready => {}
            () = sleep(POLL_INTERVAL), if !is_ready => {}
        }
    }
}

/// Events that may change the readiness status.
struct Events {
    members: watch::Receiver<Arc<[quorate_base::types::Member]>>,
    source_statuses: watch::Receiver<Vec<SourceStatus>>,
    leaving: watch::Receiver<Option<Vec<String>>>,
    removed: watch::Receiver<Option<Said>>,
    bootstrap: Option<watch::Receiver<Said>>,
    registered: watch::Receiver<bool>,
    raft: watch::Receiver<RaftView>,
    server_status: watch::Receiver<ServerReason>,
}

impl Events {
    fn new(parts: &Parts) -> Self {
        Self {
            members: parts.gossip.watch_servers(),
            source_statuses: parts.why.source_statuses.clone(),
            leaving: parts.why.leaving.subscribe(),
            removed: parts.why.removed.subscribe(),
            bootstrap: parts.bootstrap().map(|bootstrap| bootstrap.watch()),
            registered: parts.registered.clone(),
            raft: parts.raft_view.clone(),
            server_status: parts.peers.reason(),
        }
    }

    async fn next(&mut self) {
        let bootstrap = async {
            match &mut self.bootstrap {
                Some(bootstrap) => bootstrap.changed().await,
                None => std::future::pending().await,
            }
        };
        // A closed channel means that the agent is stopping. Then only the timer wakes the loop.
        tokio::select! {
            Ok(()) = self.members.changed() => {}
            Ok(()) = self.source_statuses.changed() => {}
            Ok(()) = self.leaving.changed() => {}
            Ok(()) = self.removed.changed() => {}
            Ok(()) = self.registered.changed() => {}
            Ok(()) = self.raft.changed() => {}
            Ok(()) = self.server_status.changed() => {}
            Ok(()) = bootstrap => {}
            else => std::future::pending().await,
        }
    }
}
