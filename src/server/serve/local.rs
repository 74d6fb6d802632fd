//! This server's own raft node and state, and the small handlers that need nothing else.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::archive::Archive;
use quorate_api::node::{AutopilotReport, Consistency, NodeError, RaftConfiguration, RaftPeer};
use quorate_api::{Reading, Workers, overloaded, rehearse};
use quorate_base::acl::{ApiCaller, Authorizer};
use quorate_base::host::Clock;
use quorate_base::telemetry::AuditLog;
use quorate_base::types::duration::millis;
use quorate_base::types::{RaftId, SessionId};
use quorate_config::Config;
use quorate_enrol::Issuer;
use quorate_gossip::Gossip;
use quorate_raft::{Freshness, Raft, ServerState, Status};
use quorate_state::acl::{Pull, View};
use quorate_state::limits::{Caller, forwarded_read_time};
use quorate_state::{Applied, Command, RestoreStep, SessionsOf};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use super::acl::{AclAdmin, Guard, Logins, Replica};
use super::backups::last_voter::LastVoter;
use super::limits::{Limiter, Links};
use super::reads::{Reads, Rejection, barrier};
use super::session_timers::SessionTimers;
use super::snapshots::{Content, Snapshots};
use super::stopping::StoppingServers;
use super::sync_epochs::{Newcomers, SyncEpochs};
use super::transfers::Transfers;
use super::warnings::Reports;
use super::writes::Writes;
use crate::protocol::{Payload, Response, Time, call};
use crate::rpc::Pool;
use crate::serve::backups::BackupStatus;

/// The request handler for this server's own raft node.
#[derive(Debug, Clone)]
pub struct Local {
    pub(super) raft: Raft,
    pub(super) gossip: Gossip,
    pub(super) clock: Arc<Clock>,
    stopping: CancellationToken,
    /// Server health, which autopilot publishes while this server leads.
    pub report: Arc<watch::Sender<AutopilotReport>>,
    /// When sessions expire, while this server leads.
    pub timers: Arc<SessionTimers>,
    pub(super) snapshots: Arc<Snapshots>,
    workers: Workers,
    pub(super) reads: Arc<Reads>,
    pub(super) writes: Arc<Writes>,
    pub(super) issuer: Arc<Issuer>,
    pub(super) pool: Pool,
    guard: Arc<Guard>,
    /// The leader's duties for ACLs.
    pub acls: Arc<AclAdmin>,
    transfers: Transfers,
    session_ttl_min: Duration,
    rpc_hold_timeout: Duration,
    pub limiter: Arc<Limiter>,
    pub links: Arc<Links>,
    pub(super) audit_log: Option<Arc<AuditLog>>,
    pub backups: Arc<BackupStatus>,
    pub stopping_servers: Arc<StoppingServers>,
    pub admitted_servers: Arc<super::admitted::AdmittedServers>,
    pub(super) reports: Arc<Reports>,
    pub(super) sync_epochs: Arc<SyncEpochs>,
    pub newcomers: Arc<Newcomers>,
}

impl Local {
    /// Creates the handler. Once `stopping` is cancelled, blocking reads return `NotLeader`, so
    /// that the sender retries on another server.
    pub fn new(
        raft: Raft,
        issuer: Arc<Issuer>,
        pool: Pool,
        gossip: Gossip,
        clock: Arc<Clock>,
        stopping: CancellationToken,
        config: &Config,
    ) -> Self {
        let workers = Workers::of(clock.host());
        let backups = Arc::new(BackupStatus::new(&config.backup));
        let guard = Arc::new(Guard::new(
            config,
            raft.clone(),
            issuer.tls.clone(),
            Arc::clone(&clock),
            Arc::clone(&backups),
        ));
        let reads = Reads::new(
            raft.clone(),
            workers.clone(),
            Arc::clone(&guard),
            stopping.clone(),
            forwarded_read_time(config.rpc_hold_timeout),
        );
        let last_voter = LastVoter::new(config, &raft, &gossip, &backups);
        let writes = Writes::new(raft.clone(), gossip.clone(), workers.clone(), last_voter);
        let writes = Arc::new(writes);
        let data_dir = config.data_dir.as_deref();
        let replica = Replica::new(
            Arc::clone(&guard),
            Arc::clone(&writes),
            raft.clone(),
            workers.clone(),
        );
        Self {
            acls: Arc::new(AclAdmin {
                guard: Arc::clone(&guard),
                writes: Arc::clone(&writes),
                raft: raft.clone(),
                pool: pool.clone(),
                data_dir: data_dir.map(ToOwned::to_owned),
                logins: Logins::default(),
                replica: Arc::new(replica),
            }),
            reads: Arc::new(reads),
            writes,
            issuer,
            pool,
            guard,
            transfers: Transfers::default(),
            limiter: Arc::new(Limiter::new(workers.refusals().clone())),
            workers,
            raft,
            gossip,
            clock,
            stopping,
            report: Arc::default(),
            timers: Arc::default(),
            snapshots: Arc::default(),
            session_ttl_min: config.session_ttl_min,
            rpc_hold_timeout: config.rpc_hold_timeout,
            links: Arc::default(),
            stopping_servers: Arc::default(),
            admitted_servers: Arc::default(),
            reports: Arc::default(),
            sync_epochs: Arc::default(),
            newcomers: Arc::default(),
            backups,
            audit_log: config
                .audit
                .sink(data_dir)
                .map(|sink| AuditLog::start(sink).into()),
        }
    }

    pub fn guard(&self) -> &Guard {
        &self.guard
    }

    pub const fn raft(&self) -> &Raft {
        &self.raft
    }

    /// The copy of the primary datacenter's ACL objects.
    pub fn replica(&self) -> &Arc<Replica> {
        &self.acls.replica
    }

    /// The threads for large work.
    pub const fn workers(&self) -> &Workers {
        &self.workers
    }

    /// This server's state, however old.
    pub fn state(&self) -> Arc<quorate_state::State> {
        self.raft.shared_state()
    }

    /// The bytes that the state takes, and its quota.
    pub fn size_and_quota(&self) -> (usize, usize) {
        let state = self.state();
        (state.bytes(), self.writes.quota.of(&state))
    }

    /// Whether this server is the leader, as far as it knows.
    pub fn is_leader(&self) -> bool {
        self.raft.role() == ServerState::Leader
    }

    /// Returns once this server has had no contact with the quorum for a while.
    pub async fn lost_quorum(&self) {
        self.raft.lost_quorum().await;
    }

    /// Returns the latest health report for all servers. Returns `None` if this server is not the
    /// leader, or has not run its first health check yet.
    pub fn health(&self) -> Option<AutopilotReport> {
        let report = self.report.borrow().clone();
        (!report.servers.is_empty()).then_some(report)
    }

    /// Returns a token that is cancelled when the agent stops. Requests that are still waiting
    /// should then be retried on another server.
    pub const fn stopping(&self) -> &CancellationToken {
        &self.stopping
    }

    /// The leader's address, as this server knows it. It may be this server's own.
    pub fn leader(&self) -> Option<SocketAddr> {
        self.raft.contact().leader
    }

    /// Whether this server is in the raft configuration.
    pub fn is_peer(&self) -> bool {
        let status = self.raft.status();
        status.peer(status.id).is_some()
    }

    /// Returns once the leader differs from `from`.
    pub async fn leader_changed(&self, from: Option<SocketAddr>) {
        let mut changes = self.raft.view();
        while self.leader() == from {
            if changes.changed().await.is_err() {
                // Raft has stopped. Returning would make a caller's retries spin.
                std::future::pending::<()>().await;
            }
        }
    }

    pub(super) async fn issue_sync_epoch(&self, caller: &ApiCaller) -> Result<u64, Rejection> {
        // A deposed leader's epoch would not end the one that the real leader has issued.
        barrier(&self.raft, Freshness::Lease).await?;
        let (term, members) = (self.raft.status().term, self.gossip.roster().len());
        let node = caller.origin.clone();
        if let Some(name) = node
            .as_ref()
            .filter(|name| !self.raft.shared_state().has_node(name))
        {
            self.newcomers.note(name);
        }
        Ok(self.sync_epochs.issue(node, term, members).await)
    }

    pub(super) fn time(&self) -> Response {
        Response::Time(Time {
            wall_ms: self.clock.wall_ms(),
            agreed_ms: self.clock.now_ms(),
        })
    }

    /// Notes that the process of `server` that has this generation is about to stop.
    pub(super) async fn note_stop(&self, server: RaftId, generation: u64) -> Response {
        if self.raft.read_barrier(Freshness::Quorum).await.is_err() {
            return Response::NotLeader;
        }
        self.stopping_servers.announce(server, generation).await;
        Response::Changed
    }

    pub(super) async fn offer_acls(&self, pull: &Pull) -> Result<Response, Rejection> {
        let offering = self.replica().offer(self.gossip.own().cluster, pull);
        let offer = self.stopping.run_until_cancelled(offering).await;
        Ok(Response::AclOffer(Box::new(
            offer.ok_or(Response::NotLeader)??,
        )))
    }

    pub(super) fn chunk(&self, id: u64, offset: usize) -> Response {
        match self.transfers.chunk(id, offset) {
            Some(chunk) => Response::Chunk(chunk),
            None if !self.is_leader() => Response::NotLeader,
            None => Response::Failed(overloaded("a large result was not fetched in time")),
        }
    }

    /// Prepares a response for another agent: encodes a result of this server. The response is `due`
    /// at the request's arrival, or at the end of a blocking read's wait.
    pub async fn encode_result(
        &self,
        response: &mut Response,
        workers: &Workers,
        due: Instant,
    ) -> Result<(), NodeError> {
        if let Response::Selected(reading) = response
            && let Payload::Local(data) = &reading.data
        {
            let deadline = due + self.reads.forwarded_time;
            let bytes = workers.until(deadline, data.to_wire(workers)).await?;
            reading.data = self.transfers.offer(bytes, || self.addr());
        }
        Ok(())
    }

    /// Looks up whether an operator removed the server `raft_id`. The removal is reported only once
    /// that server is out of the raft configuration.
    pub(super) fn removal(&self, raft_id: RaftId) -> Response {
        let is_in = self.raft.status().peer(raft_id).is_some();
        let state = self.raft.state();
        let removal = state.removals().get(raft_id).cloned();
        Response::Removal(removal.filter(|_| !is_in))
    }

    pub(super) async fn write(
        &self,
        command: &Command,
        sender: Caller<'_>,
        authorizer: &Authorizer,
    ) -> Response {
        let restore = match command {
            Command::Restore { id, step } => match step {
                RestoreStep::Commit => Some((*id, false)),
                RestoreStep::Finish { takes_acls, .. } => Some((*id, *takes_acls)),
                _ => None,
            },
            _ => None,
        };
        let begun = match command {
            Command::BeginSession(session) => Some(session),
            _ => None,
        };
        // Only the leader's setting counts. Another server sends the client there.
        if let Some(Err(text)) = begun.map(|session| session.check_ttl(self.session_ttl_min))
            && self.raft.status().is_leader()
        {
            return Response::Failed(NodeError::Failed(text));
        }
        if let Command::SetLimits(change) = command
            && let Err(error) = self.check_limits(&change.0)
        {
            return Response::Failed(error);
        }
        let mut response = if let Some((id, takes_acls)) = restore {
            Box::pin(self.restore(id, takes_acls)).await
        } else {
            self.write_visible(command, sender, authorizer).await
        };
        if let Response::Written(applied) = &mut response {
            View::new(Some(authorizer)).filter_results(applied);
            if matches!(applied, Applied::Txn(_)) {
                rehearse(authorizer, |strict| View::check_results(strict, applied));
            }
        }
        if let (Some(session), Response::Written(Applied::Done)) = (begun, &response) {
            self.timers.renew(session);
        }
        response
    }

    /// Ends an operator's restore. A restart often follows, so this also waits for the snapshot of the
    /// new state, as long as the sender surely waits for the response.
    async fn restore(&self, id: u64, takes_acls: bool) -> Response {
        let deadline = Instant::now() + self.rpc_hold_timeout;
        let response = self.replica().restore(id, takes_acls).await;
        if matches!(response, Response::Written(Applied::Done)) {
            self.backups.snapshot_restored.notify_one();
        }
        self.acls.maintain(true).await;
        let _only_slows_a_start = timeout_at(deadline, self.raft.restore_is_stored()).await;
        response
    }

    /// Writes a command. From a transaction, first removes the reads of keys that the caller may
    /// not see.
    async fn write_visible(
        &self,
        command: &Command,
        sender: Caller<'_>,
        authorizer: &Authorizer,
    ) -> Response {
        let shortened = match command {
            Command::Txn(ops) => View::new(Some(authorizer)).shorten(ops),
            _ => None,
        };
        let shortened = shortened.map(|(ops, at)| Box::new((Command::Txn(ops), at)));
        let command = shortened.as_deref().map_or(command, |(visible, _)| visible);
        let mut response = self.writes.write(command, Some(sender)).await;
        if let (Some((_, positions)), Response::Written(applied)) =
            (shortened.as_deref(), &mut response)
        {
            positions.restore(applied);
        }
        response
    }

    /// Ends a restore that this leader has uploaded itself, and takes the backup's ACL objects.
    pub async fn finish_restore(&self, id: u64) -> Result<Applied, NodeError> {
        let response = self.replica().restore(id, true).await;
        self.acls.maintain(true).await;
        let step = RestoreStep::Commit;
        (call::write(Command::Restore { id, step }).answer)(response)
    }

    /// This server's advertised RPC address.
    pub fn addr(&self) -> Option<SocketAddr> {
        self.gossip.own().server().map(|server| server.rpc_addr)
    }

    pub(super) async fn save_snapshot(
        &self,
        consistency: Consistency,
    ) -> Result<Response, Rejection> {
        if consistency != Consistency::Stale {
            barrier(&self.raft, Freshness::Quorum).await?;
        }
        let age = self.raft.state_age().ok_or(Response::NotLeader)?;
        let addr = self.addr().ok_or(Response::NotLeader)?;
        let state = self.raft.state();
        let status = self.raft.status();
        let now_ms = self.clock.now_ms();
        let saved = Reading {
            data: (),
            index: state.last_index(),
            known_leader: status.leader.is_some(),
            last_contact_ms: millis(age),
        };
        let id = self.snapshots.offer(Content::Archive, move |to| {
            Archive::pack(&state, status.term, now_ms, to)
        })?;
        Ok(Response::Snapshot(addr, id, saved))
    }

    /// Renews a session, if it still exists.
    pub(super) async fn renew(&self, id: SessionId) -> Result<Response, Rejection> {
        barrier(&self.raft, Freshness::Lease).await?;
        let entry = self.raft.state().sessions(&SessionsOf::Id(id)).pop();
        if let Some(entry) = &entry {
            self.timers.renew(&entry.session);
        }
        Ok(Response::Session(entry.map(Box::new)))
    }

    pub(super) fn autopilot(&self) -> Response {
        if self.raft.status().is_leader() {
            Response::Autopilot(self.report.borrow().clone())
        } else {
            Response::NotLeader
        }
    }

    pub(super) fn configuration(&self, caller: &ApiCaller, stale: bool) -> Response {
        let status = self.raft.status();
        // A leaving server exits once it is not listed, so it must not see an uncommitted removal.
        let may_answer = status.is_leader() && (status.is_membership_settled || !caller.is_server);
        if !stale && !may_answer {
            return Response::NotLeader;
        }
        Response::RaftConfiguration(describe(&status))
    }
}

/// Addresses of the voters, sorted.
pub(super) fn addresses(status: &Status) -> Vec<SocketAddr> {
    let mut addresses: Vec<SocketAddr> = status.voters().map(|voter| voter.peer.rpc_addr).collect();
    addresses.sort_unstable();
    addresses
}

/// The raft configuration, as the API shows it.
fn describe(status: &Status) -> RaftConfiguration {
    let mut peers: Vec<RaftPeer> = status
        .peers
        .iter()
        .map(|entry| RaftPeer {
            raft_id: entry.id,
            name: entry.peer.name.clone(),
            address: entry.peer.rpc_addr,
            is_leader: status
                .leader
                .as_ref()
                .is_some_and(|(leader, _)| *leader == entry.id),
            is_voter: entry.is_voter,
            last_index: entry.matched.unwrap_or(0),
        })
        .collect();
    peers.sort_by(|a, b| a.name.cmp(&b.name));
    RaftConfiguration {
        peers,
        index: status.membership_index.unwrap_or(0),
    }
}
