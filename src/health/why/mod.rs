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
use quorate_base::datadir::{DataDir, Reset};
use quorate_base::host::{Host, every};
use quorate_base::tls::Tls;
use quorate_base::types::{Reason, WarningCode};
use quorate_cluster::Cluster;
use quorate_config::Config;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::status::Why;
use crate::subjects::Subjects;
use facts::Gatherer;
pub(crate) use peers::of_servers;
use quorate_formation::bootstrap::BootstrapDriver;

/// Interval at which readiness is re-evaluated while the agent is not ready. Polling is needed
/// because some parts do not signal their changes. Health checks and systemd must see a change
/// well within a second.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The task that determines the readiness, with all that it observes.
pub(crate) struct ReadinessLoop {
    pub(crate) cluster: Cluster,
    pub(crate) subjects: Subjects,
    /// Whether this node is in the catalog.
    pub(crate) registered: watch::Receiver<bool>,
    pub(crate) config: Arc<Config>,
    pub(crate) tls: Tls,
    pub(crate) host: Arc<dyn Host>,
    pub(crate) why: Why,
}

impl ReadinessLoop {
    /// Runs until the agent stops. The advice names the commands for `dir`.
    pub(crate) async fn run(self, dir: DataDir) {
        let warnings = &self.why.warnings;
        let mut gatherer = Gatherer::default();
        let mut arrival = self.cluster.raft().cloned().map(arrival::Arrival::new);
        let mut events = self.events();
        let reset_command = dir.path().map(|dir| Reset::of(dir).command());
        // A ready agent polls only to notice that the leader's server port has stopped responding.
        let mut tick = every(TICK);
        loop {
            let now = self.subjects.status();
            let (enrolment, warning) = now.credentials.failure.clone().unzip();
            if now.credentials.enrols {
                warnings.set(WarningCode::NotEnrolled, warning);
            }
            let mut facts = gatherer.facts(&self, &now);
            facts.enrolment = enrolment;
            facts.remembers_cluster = now.formation.remembers_cluster;
            facts.awaited = arrival
                .as_mut()
                .and_then(|arrival| arrival.awaited(&self.cluster.gossip.servers()));
            facts.reset_command.clone_from(&reset_command);
            let diagnosis = diagnose(&facts);
            let stall = facts.stall_warning();
            warnings.set(WarningCode::ReplicationStalled, stall);
            let is_ready = diagnosis.readiness.reason == Reason::Ready;
            if is_ready {
                arrival = None;
            }
            self.why
                .publish(diagnosis, facts.cluster.is_some(), self.host.now_ms());
            tokio::select! {
                Some(()) = events.next() => {}
                _ = tick.tick(), if is_ready => {}
                () = sleep(POLL_INTERVAL), if !is_ready => {}
            }
        }
    }

    /// Events that may change the readiness status. A closed channel means that the agent is stopping.
    /// Once all are closed, only the timer wakes the loop.
    fn events(&self) -> SelectAll<BoxStream<'static, ()>> {
        let mut events = vec![
            changes(self.cluster.gossip.watch_servers()),
            changes(self.subjects.formation.watch_sources()),
            changes(self.why.leaving.subscribe()),
            changes(self.why.removed.subscribe()),
            changes(self.registered.clone()),
            changes(self.cluster.raft_view.clone()),
            changes(self.cluster.peers.reason()),
        ];
        let bootstrap = self
            .subjects
            .formation
            .bootstrap()
            .map(BootstrapDriver::watch);
        events.extend(bootstrap.map(changes));
        stream::select_all(events)
    }
}

fn changes<T: Send + Sync + 'static>(receiver: watch::Receiver<T>) -> BoxStream<'static, ()> {
    let changes = stream::unfold(receiver, |mut receiver| async move {
        receiver.changed().await.ok()?;
        Some(((), receiver))
    });
    changes.boxed()
}
