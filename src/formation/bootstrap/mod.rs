//! Runs the protocol by which servers agree to create a new cluster. A loop collects the current
//! state, asks [`quorate_autojoin::bootstrap`] for the next step, and executes that step. State
//! changes are written to disk before any other server can see them.
//!
//! This module contains no protocol rules, only timing: how long a response stays valid, how long a
//! proposal may take, and when it is overdue.

mod abandon;
mod admission;
mod events;
mod facts;
mod gate;
mod inputs;
mod ledger;
mod messages;
mod progress;
mod quorum;
mod round;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_autojoin::bootstrap::machines::Claims;
use quorate_autojoin::bootstrap::{
    self, Answer, Body, Change, Decision, Ledger, LedgerState, Message, Proposal, Question,
};
use quorate_autojoin::peers::{self, Probe};
use quorate_autojoin::why::{self, Readiness};
use quorate_base::host::propagate_panic;
use quorate_base::log::{debug, info, warn};
use quorate_base::types::{ClusterId, NodeId, Reason, chain};
use quorate_cluster::End;
use quorate_cluster::membership::conflicts;
use quorate_cluster::tasks::publish;
use tokio::sync::{Mutex, Notify, OwnedMutexGuard, watch};
use tokio::time::timeout_at;

use facts::ProposalStatuses;
pub use gate::{Gate, Partners, Plan};
pub(crate) use inputs::{BootstrapError, BootstrapSettings, Dependencies};
pub use ledger::RECORD;
pub(crate) use ledger::{EMPTY_LOG_MARKER, LedgerStore};

/// Timeout for a bootstrap request to another server. It allows for a hundred round trips within a
/// datacenter and a busy disk.
const ASK_DEADLINE: Duration = Duration::from_secs(1);
/// Interval at which the bootstrap loop reconsiders its next step, unless the loop is woken
/// earlier.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Retry delay after a disk or raft error, to avoid flooding the log.
const ERROR_PAUSE: Duration = Duration::from_secs(1);

/// Runs this server's part of the protocol that creates a new cluster.
#[derive(Debug)]
pub struct BootstrapDriver {
    settings: BootstrapSettings,
    deps: Dependencies,
    ledger_store: Arc<Mutex<LedgerStore>>,
    published: ledger::Published,
    fates: std::sync::Mutex<ProposalStatuses>,
    claims: std::sync::Mutex<Claims>,
    /// Whether the first round of join attempts has finished or timed out.
    sources_tried: watch::Sender<bool>,
    readiness: watch::Sender<Readiness>,
    /// Publishes how many servers the bootstrap needs and which are present. The value is `None`
    /// once a cluster exists.
    progress: watch::Sender<Option<why::BootstrapProgress>>,
    changed: Notify,
}

impl BootstrapDriver {
    pub fn new(settings: BootstrapSettings, deps: Dependencies, ledger_store: LedgerStore) -> Self {
        Self {
            settings,
            deps,
            published: ledger_store.published.clone(),
            ledger_store: Arc::new(Mutex::new(ledger_store)),
            fates: std::sync::Mutex::default(),
            claims: std::sync::Mutex::default(),
            sources_tried: watch::Sender::new(false),
            readiness: watch::Sender::new(Readiness::plain(Reason::Starting)),
            progress: watch::Sender::new(None),
            changed: Notify::new(),
        }
    }

    /// The current status message of the bootstrap.
    pub fn readiness(&self) -> Readiness {
        self.readiness.borrow().clone()
    }

    /// Subscribes to the status message of the bootstrap.
    pub fn watch(&self) -> watch::Receiver<Readiness> {
        self.readiness.subscribe()
    }

    /// Subscribes to the bootstrap's progress: how many servers it needs and which are present. The
    /// value is `None` once a cluster exists.
    pub fn progress(&self) -> watch::Receiver<Option<why::BootstrapProgress>> {
        self.progress.subscribe()
    }

    /// Handles a bootstrap message from another server. If this server accepts a proposed cluster,
    /// it records that on disk before responding.
    pub async fn answer(
        self: &Arc<Self>,
        from: NodeId,
        message: &Message,
    ) -> Result<Answer, BootstrapError> {
        if !matches!(message, Message::Prepare(_) | Message::Over(_)) {
            // Do not wait for a write in progress, or a slow disk would look like a lost server.
            // Nobody has been told of that write yet, so this is like a response that was delayed.
            let ledger = self.published.ledger.borrow().clone();
            let step = bootstrap::answer(&self.view_of(ledger, Duration::ZERO), message);
            if step.write.is_none() {
                return Ok(step.answer);
            }
        }
        let ledger_store = Arc::clone(&self.ledger_store).lock_owned().await;
        let view = self.view(&ledger_store);
        let step = bootstrap::answer(&view, message);
        if let (Message::Prepare(proposal), Body::Yes { .. }) = (message, &step.answer.body) {
            if !self.gate().admits(proposal) {
                return Err(BootstrapError::RestoreUndecided);
            }
            if !view.allows_promise() {
                return Err(BootstrapError::MachineAwaited);
            }
        }
        if let Some(next) = step.write {
            self.log_acceptance(from, &next);
            let written = self.write_for_peer(ledger_store, next).await;
            written.inspect_err(|error| {
                warn!(target: "agent.server", error = %chain(error),
                    "cannot record the answer to a bootstrap proposal; not answering");
            })?;
        }
        Ok(step.answer)
    }

    /// Runs the protocol until this server is in a cluster. From then on, reports whether the
    /// cluster can elect a leader.
    pub async fn run(self: Arc<Self>) {
        let first_join_round = async {
            conflicts::sources_tried(self.deps.evidence.clone()).await;
            self.sources_tried.send_replace(true);
        };
        tokio::join!(
            Arc::clone(&self).run_protocol(),
            first_join_round,
            self.collect_claims(),
            self.clear_marker_on_first_write()
        );
    }

    /// Waits for raft's first write to disk, then removes the file that marks the raft log as new.
    /// From then on, an empty log at startup means that data was lost.
    async fn clear_marker_on_first_write(&self) {
        self.deps.raft.has_spoken().await;
        let ledger_store = self.ledger_store.lock().await;
        if let Err(error) = ledger_store.remove_empty_log_marker().await {
            warn!(target: "agent.server", error = %chain(&error),
                "cannot remove the marker of an empty raft log, will retry at the next start");
        }
    }

    async fn run_protocol(self: Arc<Self>) {
        let mut failures = round::Failures::default();
        loop {
            let event = events::next_change(&self.deps);
            let decision = {
                let view = self.view(&*self.ledger_store.lock().await);
                let decision = bootstrap::decide(&view);
                self.publish_progress(&view, &decision);
                decision
            };
            match self.perform(decision, &mut failures, event).await {
                Ok(Some(cluster)) => return self.watch_quorum(cluster).await,
                Ok(None) => {}
                Err(error) => {
                    warn!(target: "agent.server", error = %chain(&error), "cannot carry out the bootstrap step, will retry");
                    tokio::time::sleep(ERROR_PAUSE).await;
                }
            }
        }
    }

    /// Returns the cluster once this server is a member.
    async fn perform(
        &self,
        decision: Decision,
        failures: &mut round::Failures,
        event: BoxFuture<'_, ()>,
    ) -> Result<Option<ClusterId>, BootstrapError> {
        match decision {
            Decision::Write { ledger, change } => self.record(ledger, change).await?,
            Decision::Initialize(proposal) => self.initialize(&proposal).await?,
            Decision::Ask(questions) => self.ask(questions).await,
            Decision::Propose(draft) if !self.gate().may_propose(&draft.members) => {
                self.wait(messages::looking_for_backup(), event).await;
            }
            Decision::Propose(draft) => match failures.backoff(&draft) {
                // The loop keeps running, so that the other servers keep hearing from this one.
                Some((until, readiness)) => {
                    let _woken_or_over = timeout_at(until, self.wait(readiness, event)).await;
                }
                None => self.propose(draft, failures).await?,
            },
            Decision::Wipe(cluster) => self.wipe(cluster).await,
            Decision::Join(cluster) => {
                let gossip = &self.deps.gossip;
                let readiness = conflicts::absence(gossip, cluster);
                let readiness =
                    readiness.unwrap_or_else(|| messages::joining(cluster, &gossip.servers()));
                self.wait(readiness, event).await;
            }
            Decision::Serve(cluster) => {
                // Store the cluster id again. It has its own file, and the process may have crashed
                // between writing the bootstrap state and writing that file.
                self.deps.membership.enter(cluster).await?;
                self.publish_status(messages::formed(cluster));
                return Ok(Some(cluster));
            }
            Decision::Wait(waiting) => {
                let readiness = messages::waiting(&waiting, &self.awaited_machines());
                self.wait(readiness, event).await;
            }
        }
        Ok(None)
    }

    /// Writes the new bootstrap state `ledger` to disk, unless it is already outdated.
    ///
    /// The lock was released after `ledger` was computed, so the inputs may have changed. This
    /// function repeats the decision under the lock and writes only if the result is the same.
    async fn record(&self, ledger: Ledger, change: Change) -> Result<(), BootstrapError> {
        let mut ledger_store = self.ledger_store.lock().await;
        let decided = Decision::Write {
            ledger: ledger.clone(),
            change,
        };
        if bootstrap::decide(&self.view(&ledger_store)) == decided {
            log_change(change);
            self.write(&mut ledger_store, ledger).await?;
        }
        Ok(())
    }

    /// Writes raft's first log entry, which lists the initial voters. Raft then elects a leader at
    /// once.
    async fn initialize(&self, proposal: &Proposal) -> Result<(), BootstrapError> {
        let members = proposal.members.iter().map(round::as_voter).collect();
        let raft = &self.deps.raft;
        raft.initialize(members).await?;
        // Wait until raft's status shows the first log entry. Otherwise the bootstrap loop would
        // see an empty log and initialize raft again.
        let mut status = raft.watch_status();
        let shown = status.wait_for(|status| status.last_log.is_some()).await;
        shown.map(drop).map_err(BootstrapError::Raft)
    }

    /// Restarts the agent after a failed bootstrap. The leftover raft state is deleted during
    /// startup.
    async fn wipe(&self, cluster: ClusterId) {
        warn!(target: "agent.server", cluster_id = %cluster,
            "the bootstrap proposal failed; restarting with empty raft state");
        self.deps.tasks.end_agent(End::Restart);
        std::future::pending::<()>().await;
    }

    /// Writes the new bootstrap state to disk, then publishes the change.
    async fn write(
        &self,
        ledger_store: &mut LedgerStore,
        next: Ledger,
    ) -> Result<(), BootstrapError> {
        let is_entering = next.cluster().is_some() && ledger_store.ledger().cluster().is_none();
        if is_entering && self.raft_state() == bootstrap::Raft::Pristine {
            ledger_store.create_empty_log_marker().await?;
        }
        ledger_store.write(next).await?;
        if let Some(cluster) = ledger_store.ledger().cluster() {
            self.deps.membership.enter(cluster).await?;
        }
        self.changed.notify_one();
        Ok(())
    }

    /// Like [`Self::write`], but goes on if the peer's request is cancelled. On a slow disk, every
    /// request may time out before the write ends.
    async fn write_for_peer(
        self: &Arc<Self>,
        mut ledger_store: OwnedMutexGuard<LedgerStore>,
        next: Ledger,
    ) -> Result<(), BootstrapError> {
        let driver = Arc::clone(self);
        let writing = tokio::spawn(async move { driver.write(&mut ledger_store, next).await });
        match propagate_panic(writing.await) {
            Some(written) => written,
            // The runtime is shutting down.
            None => std::future::pending().await,
        }
    }

    /// Queries the servers concurrently, and records each response or failure to respond.
    async fn ask(&self, questions: Vec<Question>) {
        let mut probes = Vec::new();
        let mut asked = Vec::new();
        for Question { to, about } in questions {
            match about {
                None => probes.push(probe_for_standing(&to)),
                Some(proposal) => asked.push(async move {
                    let message = Message::AskAbout(proposal);
                    let answer = round::send(&self.deps.pool, &to, message, ASK_DEADLINE).await;
                    (to.raft_id, answer)
                }),
            }
        }
        if !probes.is_empty() {
            probes.extend(self.probes_of_silent_servers().await);
        }
        let asked = futures_util::future::join_all(asked);
        let ((), answers) = tokio::join!(self.deps.peers.probe(probes), asked);
        for (server, answer) in answers {
            self.note_fate(server, answer);
        }
    }

    /// A silent server's result goes stale during the timeout of a probe to another. Two of them that
    /// were probed in turn would keep the loop from ever deciding, so they are probed together.
    async fn probes_of_silent_servers(&self) -> Vec<Probe> {
        let view = self.view(&*self.ledger_store.lock().await);
        let silent = view
            .alive()
            .filter(|peer| peer.contact == bootstrap::Contact::Silent);
        silent
            .map(|peer| probe_for_standing(&peer.server))
            .collect()
    }

    /// Publishes how many servers the bootstrap needs and which are present. Does nothing for
    /// `Decision::Ask`, because that step only queries other servers.
    fn publish_progress(&self, view: &bootstrap::View, decision: &Decision) {
        if matches!(decision, Decision::Ask(_)) {
            return;
        }
        publish(&self.progress, progress::describe(view, decision));
    }

    /// Publishes the status message of the bootstrap. The message is one input to the agent's
    /// overall readiness status.
    fn publish_status(&self, readiness: Readiness) {
        self.readiness.send_if_modified(|now| {
            if *now == readiness {
                return false;
            }
            // Log Consul's "no known peers" message, because operators and scripts look for it.
            let is_alone = [Reason::WaitingForServers, Reason::WaitingUnknownPeers];
            if now.reason == Reason::Starting && is_alone.contains(&readiness.reason) {
                info!(target: "agent.server.raft", reason = %readiness.reason, detail = readiness.line,
                    "no known peers, aborting election");
            } else {
                debug!(target: "agent.server", reason = %readiness.reason, detail = readiness.line,
                    "bootstrap");
            }
            *now = readiness;
            true
        });
    }

    /// Publishes `readiness`, the reason why the bootstrap cannot proceed, then sleeps until it is worth
    /// trying again. Returns at once if the `event` has already happened.
    async fn wait(&self, readiness: Readiness, event: BoxFuture<'_, ()>) {
        self.publish_status(readiness);
        tokio::select! {
            () = self.changed.notified() => {}
            () = event => {}
            () = tokio::time::sleep(POLL_INTERVAL) => {}
        }
    }

    /// Logs Consul's "Attempting bootstrap" message when this server accepts a proposal. As in
    /// Consul, every member of the new cluster logs it.
    fn log_acceptance(&self, from: NodeId, next: &Ledger) {
        let LedgerState::Promised {
            proposal,
            refused: false,
        } = next.seat()
        else {
            return;
        };
        if proposal.has(self.settings.server.raft_id) {
            let nodes = round::listed(proposal);
            info!(target: "agent.server", proposer = %from, "Attempting bootstrap with nodes: {nodes}");
        }
    }
}

const fn probe_for_standing(server: &bootstrap::Server) -> Probe {
    Probe {
        to: server.raft_id,
        addr: server.rpc_addr,
        question: peers::Question::Standing,
    }
}

fn log_change(change: Change) {
    match change {
        Change::Heard(cluster) => {
            info!(target: "agent.server", cluster_id = %cluster,
                "existing cluster found, disabling bootstrap mode");
        }
        Change::Committed(cluster) => {
            info!(target: "agent.server", cluster_id = %cluster, "new cluster created");
        }
        Change::Refused(cluster) => {
            warn!(target: "agent.server", cluster_id = %cluster,
                "the proposer of the new cluster does not answer; refusing its proposal");
        }
        Change::Lifted(cluster) => {
            info!(target: "agent.server", cluster_id = %cluster,
                "the new cluster exists after all; accepting its messages");
        }
        Change::Released(cluster) => {
            warn!(target: "agent.server", cluster_id = %cluster,
                "the bootstrap proposal failed; this server can accept a new one");
        }
    }
}
