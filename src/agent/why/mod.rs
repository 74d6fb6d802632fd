//! Runs the loop that determines whether the agent is ready, and if not, why. The checks are in
//! [`why`](quorate_autojoin::why). The loop publishes the result in `status`.
//!
//! The loop doubles as the liveness check: the agent counts as live as long as the loop keeps running.

mod arrival;
mod facts;
mod peers;
mod server;

use std::sync::Arc;
use std::time::Duration;

use quorate_api::warnings::TICK;
use quorate_autojoin::why::{Readiness, diagnose};
use quorate_base::datadir::Reset;
use quorate_base::host::every;
use quorate_base::types::{Reason, WarningCode};
use quorate_raft::view::RaftView;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::components::Components;
use crate::join::SourceStatus;
use crate::peers::ServerReason;
use crate::server::bootstrap::BootstrapDriver;
use crate::tasks::publish;
use facts::Gatherer;
pub(crate) use peers::of_servers;

/// Interval at which readiness is re-evaluated while the agent is not ready. Polling is needed
/// because some parts do not signal their changes. Health checks and systemd must see a change
/// well within a second.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Runs until the agent stops.
pub(crate) async fn run(components: Arc<Components>) {
    let warnings = &components.why.warnings;
    let mut gatherer = Gatherer::default();
    let mut arrival = components.raft().cloned().map(arrival::Arrival::new);
    let mut events = Events::new(&components);
    let reset_command = components.dir.path().map(|dir| Reset::of(dir).command());
    // A ready agent polls only to notice that the leader's server port has stopped responding.
    let mut tick = every(TICK);
    loop {
        let mut enrolment = None;
        if let Some(joiner) = &components.joiner {
            let (reason, warning) = joiner.failure().unzip();
            warnings.set(WarningCode::NotEnrolled, warning);
            enrolment = reason;
        }
        let mut facts = gatherer.facts(&components);
        facts.enrolment = enrolment;
        facts.awaited = arrival
            .as_mut()
            .and_then(|arrival| arrival.awaited(&components.gossip.servers()));
        facts.reset_command.clone_from(&reset_command);
        let diagnosis = diagnose(&facts);
        let stall = facts.stall_warning();
        warnings.set(WarningCode::ReplicationStalled, stall);
        publish(&components.why.findings, diagnosis.findings);
        let readiness = diagnosis.readiness;
        let is_ready = readiness.reason == Reason::Ready;
        arrival.take_if(|_| is_ready);
        components
            .why
            .publish(readiness, facts.cluster.is_some(), components.host.now_ms());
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
    removed: watch::Receiver<Option<Readiness>>,
    bootstrap: Option<watch::Receiver<Readiness>>,
    registered: watch::Receiver<bool>,
    raft: watch::Receiver<RaftView>,
    server_status: watch::Receiver<ServerReason>,
}

impl Events {
    fn new(components: &Components) -> Self {
        Self {
            members: components.gossip.watch_servers(),
            source_statuses: components.why.source_statuses.clone(),
            leaving: components.why.leaving.subscribe(),
            removed: components.why.removed.subscribe(),
            bootstrap: components.bootstrap().map(BootstrapDriver::watch),
            registered: components.registered.clone(),
            raft: components.raft_view.clone(),
            server_status: components.peers.reason(),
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
