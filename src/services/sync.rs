//! Keeps the catalog up to date with the agent's services and checks.
//!
//! A single task performs all writes in order, so the catalog converges on the agent's latest
//! state. Callers may wait until their change is written; concurrent changes are batched into one
//! command. The agent also runs a full comparison with the catalog (anti-entropy) at startup,
//! when the servers change, and every one to two minutes.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_base::acl::{ApiCaller, TokenSetting};
use quorate_base::log::{debug, error, info, warn};
use quorate_base::types::{ErrorKind, FleetInterval, Health, NodeId};
use quorate_state::{Applied, Command, NodeInfo, NodeItems, SERF_HEALTH};
use rand::RngExt as _;
use tokio::time::{Instant, sleep, sleep_until};

use super::batch::{Mark, Queue};
use super::denied::summary;
use super::explanation::Rejections;
use super::on_drop::OnDrop;
use super::retry::{Budgets, Retries};
use super::table::Table;
use super::{CatalogFor, Services};

/// The base interval between anti-entropy runs. Each run compares all local services and checks
/// with the catalog. Random jitter can make the actual wait up to twice as long.
const COMPARE_EVERY: Duration = Duration::from_mins(1);

/// Each agent periodically compares its services with the catalog. In clusters with more agents
/// than this, the interval between comparisons grows, as in Consul.
const SCALE_THRESHOLD: usize = 128;

/// The least time between a failed sync and the next, even if a caller waits.
const RETRY_AFTER: Duration = Duration::from_millis(250);

/// The longest time from the start of one failed sync to that of the next. Without a leader, a
/// server holds a request for longer, so a small cluster loses no time by it.
const RETRY_EVERY: FleetInterval = FleetInterval {
    least: Duration::from_secs(2),
    per_second: 100,
};

/// The result of reading a node from the catalog, as `(raft index, node)`. The node is `None` if
/// it is not registered. Pass the index to a blocking query to wait for the next change.
type IndexedNode = (u64, Option<NodeItems>);

/// Access to the catalog on the servers.
pub trait Catalogue: Send + Sync + 'static {
    /// Returns this agent's node as it should appear in the catalog.
    fn node(&self) -> NodeInfo;

    /// The number of agents in the cluster.
    fn agents(&self) -> usize;

    /// Completes once servers are known and this agent may register its node.
    fn ready(&self) -> BoxFuture<'_, ()>;

    /// Reads a node's catalog entry and the entry's raft index. If `newer_than` is set, first
    /// waits until the index exceeds `newer_than` or the query times out.
    fn look(
        &self,
        node: String,
        newer_than: Option<u64>,
    ) -> BoxFuture<'_, Result<IndexedNode, String>>;

    /// Writes a change.
    fn write(&self, command: Command) -> BoxFuture<'_, Result<Applied, String>>;
}

/// The progress of the background task that writes local changes to the catalog.
/// [`Services::synced`] watches this value to learn when the pending changes have been written.
#[derive(Debug, Clone)]
pub(super) struct Progress {
    /// The sequence number of the latest completed sync request, whether or not it succeeded.
    pub(super) completed: u64,
    /// The result of the latest completed request.
    pub(super) outcome: Result<(), String>,
}

impl Progress {
    /// The value used while no task is syncing with the catalog. It marks every sync request as
    /// completed, so that callers do not block.
    pub(super) const IDLE: Self = Self {
        completed: u64::MAX,
        outcome: Ok(()),
    };
}

/// State that is carried from one catalog sync to the next.
#[derive(Debug, Default)]
struct SyncState {
    is_compared: bool,
    compare_at: Option<Instant>,
    retries: Retries,
    /// How many syncs in a row have failed.
    failures: u32,
    last_error: Option<String>,
    /// The error from the latest sync, if the catalog rejected a write. It is remembered to avoid
    /// logging the same error twice.
    refused: Option<String>,
}

impl SyncState {
    /// Counts a failed sync, and returns the backoff.
    fn backoff(&mut self, agents: usize) -> Duration {
        let most = RETRY_EVERY.backoff(agents, self.failures);
        self.failures = self.failures.saturating_add(1);
        most.mul_f64(rand::rng().random_range(0.5..=1.0))
    }
}

impl Services {
    /// Waits until all changes so far are in the catalog.
    ///
    /// # Errors
    /// A change could not be written, or the catalog rejected it. The agent keeps retrying in the
    /// background.
    pub async fn synced(&self) -> Result<(), String> {
        if !self.read(Table::is_synced) {
            self.request_round().await?;
        }
        self.read(|table| table.refused.clone()).map_or(Ok(()), Err)
    }

    /// The address of another node that keeps this one out of the catalog, because it has its name.
    pub fn name_holder(&self) -> Option<String> {
        self.read(|table| table.name_holder.clone())
    }

    /// Asks the sync task to write pending changes to the catalog, and waits for the result.
    async fn request_round(&self) -> Result<(), String> {
        let mut progress = self.0.progress.subscribe();
        let mut request = 0;
        self.0.sync_requests.send_modify(|last| {
            *last = last.saturating_add(1);
            request = *last;
        });
        match progress.wait_for(|now| now.completed >= request).await {
            Ok(now) => now.outcome.clone(),
            Err(_nobody_synchronises) => Ok(()),
        }
    }

    /// Schedules a comparison of all local services and checks with the catalog. Call this after
    /// a change to the cluster's servers or to this node's own data.
    pub fn look_again(&self) {
        self.0.compare_requests.send_replace(());
    }

    /// Synchronises until the future is dropped.
    #[expect(
        clippy::cognitive_complexity,
        reason = "`select!` expands to many branches"
    )]
    pub(super) async fn synchronise(&self, catalog_for: &CatalogFor) {
        let catalog = catalog_for(ApiCaller::default());
        // When this task ends, callers that wait for a sync would otherwise wait forever.
        let _idle_after = OnDrop(Some(|| drop(self.0.progress.send_replace(Progress::IDLE))));
        let mut state = SyncState::default();
        let mut sync_requests = self.0.sync_requests.subscribe();
        let mut compare_requests = self.0.compare_requests.subscribe();
        let mut changes = self.0.changes.subscribe();
        self.complete(0, Err("not synchronised yet".to_owned()));
        loop {
            tokio::select! {
                biased;
                () = catalog.ready() => {}
                () = self.fail_requests() => {}
            }
            let is_due = state.compare_at.is_none_or(|at| at <= Instant::now());
            if is_due || compare_requests.has_changed().unwrap_or(false) {
                compare_requests.mark_unchanged();
                state.is_compared = false;
            }
            let (request, began) = (*sync_requests.borrow_and_update(), Instant::now());
            let outcome = self.round(catalog_for, &mut state).await;
            Self::log_outcome(&outcome, &mut state);
            if outcome.is_err() {
                // More sync requests may have arrived during the failed attempt. Fail them too.
                // Otherwise they would wait for another attempt, which would probably also fail.
                let request = *sync_requests.borrow_and_update();
                self.complete(request, outcome);
                let retry_at = began + state.backoff(catalog.agents());
                sleep(RETRY_AFTER).await;
                tokio::select! {
                    Ok(()) = sync_requests.changed() => {}
                    Ok(()) = compare_requests.changed() => compare_requests.mark_changed(),
                    () = sleep_until(retry_at) => {}
                }
                continue;
            }
            state.failures = 0;
            self.complete(request, outcome);
            let compare_at = state.compare_at.unwrap_or_else(Instant::now);
            let retry_at = state.retries.next();
            let has_work = async {
                while self.read(Table::is_synced) {
                    let _self_holds_the_sender = changes.changed().await;
                }
            };
            tokio::select! {
                Ok(()) = sync_requests.changed() => {}
                () = has_work => {}
                // Awaiting `changed` marks the channel's value as seen. Mark it as unseen again, so
                // that the next loop iteration runs the requested comparison.
                Ok(()) = compare_requests.changed() => compare_requests.mark_changed(),
                () = sleep_until(retry_at.unwrap_or(compare_at).min(compare_at)) => {}
            }
        }
    }

    /// Immediately fails every request to sync with the catalog, so that callers do not block.
    /// This runs while the agent knows no servers. Never returns.
    async fn fail_requests(&self) {
        let mut sync_requests = self.0.sync_requests.subscribe();
        loop {
            let request = *sync_requests.borrow_and_update();
            self.complete(request, Err("No known Consul servers".to_owned()));
            if sync_requests.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    fn complete(&self, request: u64, outcome: Result<(), String>) {
        let progress = Progress {
            completed: request,
            outcome,
        };
        self.0.progress.send_replace(progress);
    }

    fn log_outcome(outcome: &Result<(), String>, state: &mut SyncState) {
        match outcome {
            Ok(()) => state.last_error = None,
            Err(error) if state.last_error.as_ref() == Some(error) => {}
            Err(error) => {
                warn!(target: "agent.anti_entropy", %error, "failed to sync remote state");
                state.last_error = Some(error.clone());
            }
        }
    }

    /// Syncs once: writes the unsynced services and checks to the catalog. If a full comparison
    /// with the catalog is due, runs the comparison first.
    async fn round(&self, catalog_for: &CatalogFor, state: &mut SyncState) -> Result<(), String> {
        let agent = ApiCaller::of(TokenSetting::Agent);
        let catalog = catalog_for(self.read(|table| table.tokens.identify(&agent)));
        self.change(|table, _| table.set_node(catalog.node()));
        let is_comparing = !state.is_compared || state.retries.needs_comparison();
        if is_comparing {
            self.compare(&*catalog).await?;
            state.is_compared = true;
            state.compare_at = Some(next_comparison(catalog.agents()));
        }
        let is_retrying = state.retries.take_all(is_comparing);
        if is_retrying {
            self.change(|table, _| table.retry_all());
        } else if state.retries.take_health() {
            self.change(|table, _| table.retry_health());
        }
        let Rejections { mut lines, denied } = self
            .write_all(&*catalog, catalog_for, &mut state.retries)
            .await?;
        let refused = (!lines.is_empty()).then(|| summary(&lines));
        if refused != state.refused
            && let Some(error) = &refused
        {
            error!(target: "agent.anti_entropy", %error, "catalog rejected an update");
        }
        // Only a retry of everything shows that a denial is over.
        let of_acls: BTreeSet<&String> = denied.iter().map(|(line, _)| line).collect();
        lines.retain(|it| !of_acls.contains(it));
        if !denied.is_empty() || is_retrying {
            self.change(|table, _| table.denied = denied);
        }
        if !lines.is_empty() || is_retrying {
            self.change(|table, _| table.refused_otherwise = lines);
        }
        state.refused = refused;
        self.0.is_listed.send_replace(true);
        Ok(())
    }

    /// Marks as unsynced what differs from the catalog.
    async fn compare(&self, catalog: &dyn Catalogue) -> Result<(), String> {
        let (node, id) = self.read(|table| (table.node.name.to_string(), table.node.id));
        let found = match catalog.look(node, None).await {
            // Writing the node is refused too, and reports why.
            Err(why) if ErrorKind::of_message(&why).is_refusal() => None,
            found => found?.1,
        };
        let holder = found.as_ref().filter(|entry| is_of_live_other(entry, id));
        let holder = holder.map(|entry| &entry.node.info.address);
        self.change(|table, _| table.name_holder = holder.cloned());
        if let Some(address) = holder {
            return Err(format!(
                "the catalog still lists another node with this name as alive, at {address}"
            ));
        }
        self.change(|table, _| {
            table.compare(found.as_ref());
            table.has_stale_aliases = true;
        });
        Ok(())
    }

    /// Writes all pending local changes to the catalog.
    async fn write_all(
        &self,
        as_agent: &dyn Catalogue,
        catalog_for: &CatalogFor,
        retries: &mut Retries,
    ) -> Result<Rejections, String> {
        let (mut one_at_a_time, mut budgets) = (false, Budgets::default());
        let mut rejections = Rejections::default();
        while let Some(batch) = self.read(|table| table.next_batch(one_at_a_time)) {
            if self.read(|table| table.lacks_tags) {
                self.compare(as_agent).await?;
                continue;
            }
            let caller = self.read(|table| table.tokens.identify(&batch.caller));
            let (token, catalog) = (caller.token.clone(), catalog_for(caller));
            let (why, kind) = match catalog.write(batch.command.clone()).await {
                Ok(Applied::Refused(why)) => (why, None),
                Ok(_) => {
                    log(&batch.marks);
                    self.change(|table, _| table.confirm(&batch.marks));
                    one_at_a_time = false;
                    continue;
                }
                Err(why) => match ErrorKind::of_message(&why) {
                    kind @ (ErrorKind::QuotaExceeded | ErrorKind::RateLimited) => (why, Some(kind)),
                    kind if kind.is_refusal() => (why, Some(kind)),
                    _ => return Err(why),
                },
            };
            // Splitting a batch does not help against a rate.
            if !one_at_a_time && kind != Some(ErrorKind::RateLimited) && !batch.is_single() {
                one_at_a_time = true;
                continue;
            }
            retries.schedule(&batch, kind, catalog.agents());
            let is_spent = budgets.spend(token, &batch, kind);
            self.change(|table, _| {
                table.postpone(&batch, kind);
                let waiting = is_spent.then(|| table.postpone_queue(&batch, kind));
                table.withhold(&batch, kind);
                rejections.add(table, &batch, (&why, kind), waiting.unwrap_or(0));
                table.refused = Some(summary(&rejections.lines));
            });
            one_at_a_time = !is_spent && batch.queue != Queue::Node;
        }
        Ok(rejections)
    }
}

/// Whether an entry belongs to another node that counts as alive, such as the machine that this one
/// replaces. The leader removes that entry soon, with all services and sessions that were added to it.
fn is_of_live_other(entry: &NodeItems, own: Option<NodeId>) -> bool {
    let holder = entry.node.info.id.filter(|id| *id != NodeId::default());
    let mut checks = entry.checks.iter().map(|it| &it.check);
    holder.zip(own).is_some_and(|(holder, own)| holder != own)
        && checks.any(|it| it.id == SERF_HEALTH && it.status != Health::Critical)
}

/// Returns the next time to compare all local services and checks with the catalog. Larger
/// clusters use a longer interval, to limit the load on the servers.
fn next_comparison(agents: usize) -> Instant {
    let doublings = agents.div_ceil(SCALE_THRESHOLD).next_power_of_two().ilog2();
    let every = COMPARE_EVERY * (doublings + 1);
    Instant::now() + every + every.mul_f64(rand::rng().random())
}

fn log(marks: &[Mark]) {
    for mark in marks {
        match mark {
            Mark::Node(_) => {
                let synced =
                    quorate_base::telemetry::wording("synced node info", "Synced node info");
                info!(target: "agent", "{synced}");
            }
            Mark::Service(service, _) => info!(target: "agent", %service, "synced service"),
            Mark::Check(check, _) => debug!(target: "agent", %check, "synced check"),
            Mark::GoneService(service) => {
                info!(target: "agent", %service, "deregistered service");
            }
            Mark::GoneCheck(check) => info!(target: "agent", %check, "deregistered check"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn interval_grows_with_each_doubling_above_128_agents() {
        for (agents, factor) in [(0, 1), (128, 1), (129, 2), (256, 2), (257, 3), (8192, 7)] {
            let least = COMPARE_EVERY * factor;
            let wait = next_comparison(agents) - Instant::now();
            assert!((least..=least * 2).contains(&wait), "{agents}: {wait:?}");
        }
    }
}
