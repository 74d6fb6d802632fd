//! The proposer's side of one bootstrap round.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_autojoin::bootstrap::{Answer, Draft, Message, Proposal, Server, Tally, Verdict};
use quorate_autojoin::why::Readiness;
use quorate_base::log::{info, warn};
use quorate_base::types::{ClusterId, RaftId, Reason, join_with};
use quorate_raft::Peer;
use quorate_server::protocol::call;
use quorate_server::rpc::Pool;
use tokio::time::{Instant, timeout_at};

use super::{ASK_DEADLINE, BootstrapDriver, BootstrapError, Gate, Plan, messages};

/// Timeout for one attempt to bootstrap a cluster on fast disks. It allows for a hundred round trips.
const ROUND_LIMIT: Duration = Duration::from_secs(2);
/// How often the timeout is doubled after attempts that timed out, to allow for the disks of the
/// other servers. The longest timeout is 32 s.
const DOUBLINGS_MAX: u32 = 4;
/// Base delay for retrying a failed bootstrap attempt. The actual delay is random, and its upper
/// limit doubles with each consecutive failure.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
/// Maximum backoff after a failed bootstrap attempt.
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// Counts the consecutive failures of this server's proposals.
#[derive(Debug, Default)]
pub(super) struct Failures {
    all: u32,
    timeouts: u32,
    /// The servers that the failed proposals have asked.
    asked: BTreeSet<RaftId>,
    /// When the backoff ends, and the status to report until then.
    backoff: Option<(Instant, Readiness)>,
}

impl Failures {
    /// The backoff that `draft` has to wait for. A server that was never asked ends the backoff,
    /// because it may be the one that was missing.
    pub(super) fn backoff(&mut self, draft: &Draft) -> Option<(Instant, Readiness)> {
        let known = self.asked.len();
        self.asked
            .extend(draft.ask.iter().map(|server| server.raft_id));
        if self.asked.len() > known {
            self.all = 0;
            self.backoff = None;
        }
        self.backoff
            .clone()
            .filter(|(until, _)| Instant::now() < *until)
    }
}

impl BootstrapDriver {
    /// Proposes a cluster, counts the responses, and creates the cluster or aborts. Each state
    /// change is persisted before other servers are told of it.
    pub(super) async fn propose(
        &self,
        draft: Draft,
        failures: &mut Failures,
    ) -> Result<(), BootstrapError> {
        // Taken before any server agrees, so that each agreement is newer than what the plan has read.
        let plan = match self.gate() {
            Gate::Open => None,
            Gate::Restores(plan) => Some(plan),
            Gate::Closed | Gate::Agrees(_) => return Ok(()),
        };
        let last = match &plan {
            Some(plan) => plan.last_of_lineage,
            None => self.deps.membership.predecessors().latest(),
        };
        let random = rand::random();
        let cluster = match (last, &self.deps.stores) {
            (Some(last), Some(stores)) => stores.keys().sign_id(last.successor(random)),
            (Some(last), None) => last.successor(random),
            (None, _) => ClusterId::random(random),
        };
        let mut tally = {
            let mut ledger_store = self.ledger_store.lock().await;
            let Some((ledger, tally)) = Tally::begin(&self.view(&ledger_store), draft, cluster)
            else {
                return Ok(());
            };
            self.write(&mut ledger_store, ledger).await?;
            tally
        };
        let nodes = listed(tally.proposal());
        info!(target: "agent.server", cluster_id = %cluster,
            "Attempting bootstrap with nodes: {nodes}");
        // The others have to write a record too, probably to the same kind of disk.
        let limit =
            ROUND_LIMIT * 2_u32.pow(failures.timeouts) + self.published.sync_times.slowest() * 2;
        let until = Instant::now() + limit;
        if self.count(&mut tally, until, plan.as_deref()).await? {
            *failures = Failures::default();
            return Ok(());
        }
        failures.all = failures.all.saturating_add(1);
        if Instant::now() >= until {
            failures.timeouts = (failures.timeouts + 1).min(DOUBLINGS_MAX);
        }
        let most = BACKOFF_MIN
            .saturating_mul(2_u32.saturating_pow(failures.all))
            .min(BACKOFF_MAX);
        let pause = rand::random_range(Duration::ZERO..=most);
        failures.backoff = Some((Instant::now() + pause, self.readiness()));
        Ok(())
    }

    /// Collects responses until the bootstrap attempt succeeds or fails. Returns true if the
    /// cluster was created.
    async fn count(
        &self,
        tally: &mut Tally,
        until: Instant,
        plan: Option<&Plan>,
    ) -> Result<bool, BootstrapError> {
        let limit = until.saturating_duration_since(Instant::now());
        let message = Message::Prepare(tally.proposal().clone());
        let asked = tally.asked().to_vec();
        let mut answers: FuturesUnordered<_> = asked
            .iter()
            .map(|server| send(&self.deps.pool, server, message.clone(), limit))
            .collect();
        loop {
            if let Some(is_created) = self.close(tally, false, plan).await? {
                return Ok(is_created);
            }
            match timeout_at(until, answers.next()).await {
                Ok(Some(Some(answer))) => {
                    self.note_standing(&answer);
                    tally.hear(&answer);
                }
                Ok(Some(None)) => {}
                Ok(None) | Err(_) => {
                    return Ok(self.close(tally, true, plan).await?.unwrap_or(false));
                }
            }
        }
    }

    /// Finishes the bootstrap attempt if its outcome is known. Returns whether the cluster was
    /// created, or `None` while the outcome is pending.
    async fn close(
        &self,
        tally: &Tally,
        is_over: bool,
        plan: Option<&Plan>,
    ) -> Result<Option<bool>, BootstrapError> {
        let mut ledger_store = self.ledger_store.lock().await;
        let view = self.view(&ledger_store);
        if let Some(plan) = plan
            && let Verdict::Found(_) = tally.verdict(&view)
        {
            // The other servers' questions must not wait for the store.
            drop(ledger_store);
            if let Err(error) = Box::pin(self.claim(plan, tally)).await {
                let why = error.to_string();
                return self.give_up(tally, &why).await.map(|()| Some(false));
            }
            return Box::pin(self.close(tally, true, None)).await;
        }
        let verdict = if is_over {
            tally.time_out(&view)
        } else {
            tally.verdict(&view)
        };
        match verdict {
            Verdict::Pending => Ok(None),
            Verdict::Gone => Ok(Some(false)),
            Verdict::Found(ledger) => {
                self.write(&mut ledger_store, ledger).await?;
                Ok(Some(true))
            }
            Verdict::Abort { ledger, why } => {
                self.write(&mut ledger_store, ledger).await?;
                drop(ledger_store);
                warn!(target: "agent.server", reason = %why, "bootstrap attempt aborted");
                self.publish_status(messages::aborted(&why));
                self.broadcast_abort(tally).await;
                Ok(Some(false))
            }
        }
    }

    /// Aborts a proposal that all have agreed to, because it cannot become the successor.
    async fn give_up(&self, tally: &Tally, why: &str) -> Result<(), BootstrapError> {
        let mut ledger_store = self.ledger_store.lock().await;
        if let Some(ledger) = tally.given_up(&self.view(&ledger_store)) {
            self.write(&mut ledger_store, ledger).await?;
        }
        drop(ledger_store);
        warn!(target: "agent.server", reason = why, "bootstrap attempt aborted");
        self.publish_status(messages::repeated(Reason::FoundingInProgress, &why));
        self.broadcast_abort(tally).await;
        Ok(())
    }

    /// Tells the other servers that this server aborted its bootstrap proposal. They may then
    /// accept a different proposal. Delivery is best effort: a server that misses the message asks
    /// for the outcome later.
    async fn broadcast_abort(&self, tally: &Tally) {
        let message = Message::Over(tally.proposal().ballot);
        let told = tally
            .asked()
            .iter()
            .map(|server| send(&self.deps.pool, server, message.clone(), ASK_DEADLINE));
        // Without these answers, the servers would still count as bound to the proposal.
        for answer in futures_util::future::join_all(told).await.iter().flatten() {
            self.note_standing(answer);
        }
    }

    fn note_standing(&self, answer: &Answer) {
        let from = answer.from;
        let standing = Some(answer.standing);
        self.deps
            .peers
            .table(|table, now| table.note_standing(from, standing, now));
    }
}

/// Sends a bootstrap message; `None` if there is no response for any reason.
pub(super) async fn send(
    pool: &Pool,
    to: &Server,
    message: Message,
    deadline: Duration,
) -> Option<Answer> {
    let sent = call::bootstrap(message).send(pool, to.rpc_addr, deadline);
    sent.await.ok()
}

/// Formats the addresses of the proposed cluster's initial voters as Consul's log does.
pub(super) fn listed(proposal: &Proposal) -> String {
    let addresses = proposal.members.iter().map(|member| member.rpc_addr);
    format!("[{}]", join_with(addresses, " "))
}

/// Converts a server of the proposed cluster to its entry in the raft configuration.
pub(super) fn as_voter(server: &Server) -> (RaftId, Peer) {
    let peer = Peer {
        node_id: server.node_id,
        name: server.name.to_string(),
        rpc_addr: server.rpc_addr,
    };
    (server.raft_id, peer)
}
