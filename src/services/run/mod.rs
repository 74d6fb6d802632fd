//! Runs the checks, each at its own interval, with limits on how many run at the same time.
//!
//! A new check first runs within a second, so that a healthy service soon becomes available. The
//! second run comes at a random point in the check's interval. This spreads out checks that were
//! registered together.

mod address;
mod alias;
mod docker;
mod handler;
mod http;
mod http2;
mod output;
mod room;
mod script;
mod socket;
#[cfg(test)]
mod tests;
mod tls;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::log::{debug, info, warn};
use rand::RngExt as _;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{CatalogFor, Services};
pub(crate) use address::probed_ip;
pub use handler::{HandlerError, run_handler, shell};
pub(super) use http::without_path;
use quorate_base::host::propagate_panic;
use quorate_base::types::Health;
use quorate_definitions::{CheckDefinition, Probe};
use room::{Need, Room};
pub(super) use tls::Connector;

/// Maximum delay before the first run of a check.
const FIRST_RUN_DELAY_MAX: Duration = Duration::from_secs(1);
/// Default timeout of checks that open a connection, as in Consul.
const SOCKET_TIMEOUT: Duration = Duration::from_secs(10);
/// Default timeout of script checks, as in Consul.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(30);
/// Default time that a UDP check waits for a "port unreachable" error. The check passes if no such
/// error arrives.
const UDP_TIMEOUT: Duration = Duration::from_secs(1);

/// The result of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) health: Health,
    pub(super) output: String,
}

impl Outcome {
    fn passing(output: impl Into<String>) -> Self {
        let output = output.into();
        let health = Health::Passing;
        Self { health, output }
    }

    fn critical(output: impl Into<String>) -> Self {
        let output = output.into();
        let health = Health::Critical;
        Self { health, output }
    }

    fn timed_out(time_limit: Duration) -> Self {
        Self::critical(format!("timed out after {} s", time_limit.as_secs_f64()))
    }
}

/// Resources shared by all running checks.
struct Resources {
    room: Room,
    catalog: CatalogFor,
}

/// Returns how many bytes of a check's output to keep. This is the lower of the agent-wide limit
/// (`of_agent`) and the check's limit (`own`). If `own` is 0, only the agent-wide limit applies.
pub(super) fn output_max(of_agent: usize, own: usize) -> usize {
    // A check has to fit into one log entry of 4 MiB, even if invalid UTF-8 triples its output.
    let of_agent = of_agent.min(1 << 20);
    if own == 0 {
        of_agent
    } else {
        own.min(of_agent)
    }
}

/// Runs this agent's checks in background tasks. Starts and stops the tasks as checks are added,
/// redefined or removed. Never returns.
pub(super) async fn supervise(services: Services, catalog: CatalogFor) {
    let resources = Arc::new(Resources {
        room: Room::default(),
        catalog,
    });
    let mut checks_changed = services.0.checks_changed.subscribe();
    let mut tasks = JoinSet::new();
    let mut running: HashMap<u64, AbortHandle> = HashMap::new();
    loop {
        checks_changed.mark_unchanged();
        let mut wanted = services.runs();
        running.retain(|run, task| {
            let stays = wanted.remove(run).is_some();
            if !stays {
                task.abort();
            }
            stays
        });
        for (run, definition) in wanted {
            let task = repeat(services.clone(), run, definition, Arc::clone(&resources));
            running.insert(run, tasks.spawn(task));
        }
        tokio::select! {
            _services_hold_the_sender = checks_changed.changed() => {}
            Some(ended) = tasks.join_next() => {
                propagate_panic(ended);
            }
        }
    }
}

/// Runs one check at its interval until the task is aborted.
#[expect(clippy::infinite_loop, reason = "it ends by being dropped")]
async fn repeat(
    services: Services,
    run: u64,
    check: Arc<CheckDefinition>,
    resources: Arc<Resources>,
) {
    if let Probe::Alias { node, service } = &check.probe {
        return alias::follow(&services, run, &check.id, node, service, &resources.catalog).await;
    }
    let jitter = || rand::rng().random::<f64>();
    let soon = check.interval.min(FIRST_RUN_DELAY_MAX).mul_f64(jitter());
    let mut pause = check.interval.mul_f64(jitter());
    let (need, time_limit) = needs(&check);
    let mut has_hung = false;
    sleep(soon).await;
    loop {
        let max = output_max(
            services.read(|table| table.rules.output_max),
            check.output_max,
        );
        let tls = services.0.connector.load_full();
        let timed = Box::pin(async {
            let began = Instant::now();
            let outcome = probe(&check, &tls, time_limit, max).await;
            (outcome, began.elapsed())
        });
        let (outcome, took) = resources.room.run(need, has_hung, timed).await;
        debug!(target: "agent", check = check.id, status = %outcome.health, "check ran");
        services.report(run, &check.id, &outcome);
        services.note_run(&check.id);
        has_hung = took >= time_limit && services.is_critical(&check.id);
        sleep(pause).await;
        pause = check.interval;
    }
}

/// What a check's run needs, and how long it may take.
const fn needs(check: &CheckDefinition) -> (Need, Duration) {
    let (need, usual) = match check.probe {
        Probe::Script { .. } | Probe::Docker { .. } => (Need::Program, SCRIPT_TIMEOUT),
        Probe::Udp { .. } => (Need::Socket, UDP_TIMEOUT),
        _ => (Need::Socket, SOCKET_TIMEOUT),
    };
    if check.timeout.is_zero() {
        (need, usual)
    } else {
        (need, check.timeout)
    }
}

/// Runs a check once, and keeps `max` bytes of its output.
async fn probe(
    check: &CheckDefinition,
    tls: &Connector,
    time_limit: Duration,
    max: usize,
) -> Outcome {
    let probing = async {
        match &check.probe {
            Probe::Script { args } => script::run(args, time_limit, max).await,
            Probe::Udp { address } => socket::udp(address, time_limit).await,
            Probe::Http(http) => http::run(http, tls, time_limit, max).await,
            Probe::Docker {
                container, args, ..
            } => docker::run(&docker::host(), container, args, tls, max).await,
            Probe::Tcp { address, tls: with } => socket::tcp(address, with.as_ref(), tls).await,
            Probe::Grpc { target, tls: with } => http2::health(target, with.as_ref(), tls).await,
            Probe::H2Ping { address, tls: with } => http2::ping(address, with.as_ref(), tls).await,
            probe @ (Probe::Ttl(_) | Probe::Alias { .. } | Probe::OsService { .. }) => {
                let kind = probe.kind();
                Outcome::critical(format!("checks of type {kind} are not supported"))
            }
        }
    };
    if let Probe::Script { .. } | Probe::Udp { .. } | Probe::Http(_) = check.probe {
        // These checks enforce their own timeouts. A script that times out must be killed. A
        // UDP check passes, because no error came back. An HTTP check may have its status.
        return probing.await;
    }
    let result = timeout(time_limit, probing).await;
    result.unwrap_or_else(|_elapsed| Outcome::timed_out(time_limit))
}

impl Services {
    /// Returns the checks that need a background task.
    ///
    /// The map is keyed by a number that identifies one version of one check's definition.
    /// Redefining a check changes the number, so the caller knows to restart the check's task.
    fn runs(&self) -> HashMap<u64, Arc<CheckDefinition>> {
        self.read(|table| {
            let rows = table.checks.values().filter_map(|row| {
                let definition = row.definition.as_ref()?;
                let is_run = match &definition.probe {
                    Probe::Ttl(_) => false,
                    Probe::Alias { node, .. } => !node.is_empty(),
                    _ => true,
                };
                is_run.then(|| (row.run, Arc::clone(definition)))
            });
            rows.collect()
        })
    }

    fn is_critical(&self, id: &str) -> bool {
        let status = self.read(|table| table.checks.get(id).map(|row| row.check.status));
        status == Some(Health::Critical)
    }

    /// Stores the result of running check `id`. The result is discarded if the check was redefined
    /// while it ran.
    fn report(&self, run: u64, id: &str, outcome: &Outcome) {
        self.change(|table, at| {
            let row = table.checks.get_mut(id).filter(|row| row.run == run);
            let Some(health) = row.and_then(|row| row.counter.count(outcome.health)) else {
                return;
            };
            let before = table.checks.get(id).map(|row| row.check.status);
            if before != Some(health) && health == Health::Critical {
                warn!(target: "agent", check = id, output = outcome.output, "check is now critical");
            }
            table.update(id, health, &outcome.output, at);
        });
    }

    /// Processes deadlines, such as TTL expiries, as they come due. Never returns.
    pub(super) async fn run_timers(&self) {
        loop {
            let next_deadline = self.read(|table| table.next_deadline);
            let due = async {
                match next_deadline {
                    Some(at) => sleep_until(at).await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = due => self.handle_deadlines().await,
                () = self.0.deadline_changed.notified() => {}
            }
        }
    }

    async fn handle_deadlines(&self) {
        let overdue = self.change(super::table::Table::process_deadlines);
        for check in &overdue.expired {
            warn!(target: "agent", check, "check missed TTL, is now critical");
        }
        for (service, check) in &overdue.to_deregister {
            info!(target: "agent", service, check,
                "deregistering service that was critical for longer than its check allows");
            // Ignore the error, because the service may already have been deregistered.
            drop(self.deregister(service).await);
        }
    }
}
