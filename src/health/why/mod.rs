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

use futures_util::stream::{self, BoxStream, SelectAll, StreamExt as _};
use quorate_api::warnings::TICK;
use quorate_autojoin::why::diagnose;
use quorate_base::datadir::Reset;
use quorate_base::host::every;
use quorate_base::types::{Reason, WarningCode};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::components::Components;
use crate::server::bootstrap::BootstrapDriver;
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
    let mut events = events(&components);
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
        let is_ready = diagnosis.readiness.reason == Reason::Ready;
        arrival.take_if(|_| is_ready);
        components
            .why
            .publish(diagnosis, facts.cluster.is_some(), components.host.now_ms());
        tokio::select! {
            Some(()) = events.next() => {}
            _ = tick.tick(), if is_ready => {}
            () = sleep(POLL_INTERVAL), if !is_ready => {}
        }
    }
}

/// Events that may change the readiness status. A closed channel means that the agent is stopping.
/// Once all are closed, only the timer wakes the loop.
fn events(components: &Components) -> SelectAll<BoxStream<'static, ()>> {
    let mut events = vec![
        changes(components.gossip.watch_servers()),
        changes(components.why.source_statuses.clone()),
        changes(components.why.leaving.subscribe()),
        changes(components.why.removed.subscribe()),
        changes(components.registered.clone()),
        changes(components.raft_view.clone()),
        changes(components.peers.reason()),
    ];
    let bootstrap = components.bootstrap().map(BootstrapDriver::watch);
    events.extend(bootstrap.map(changes));
    stream::select_all(events)
}

fn changes<T: Send + Sync + 'static>(receiver: watch::Receiver<T>) -> BoxStream<'static, ()> {
    let changes = stream::unfold(receiver, |mut receiver| async move {
        receiver.changed().await.ok()?;
        Some(((), receiver))
    });
    changes.boxed()
}
