//! The one dispatcher: every request that this server answers passes its checks and reaches its
//! handler here, whether it has come through the server port or from this agent's own API.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use quorate_api::NodeError;
use quorate_api::fleet::NodeReport;
use quorate_autojoin::bootstrap::{self, machines::Addresses};
use quorate_base::acl::{ApiCaller, Authorizer};
use quorate_base::types::RaftId;
use quorate_state::Applied;
use quorate_state::limits::Caller;

use super::acl::is_open;
use super::audit::{Entry, Outcome};
use super::local::{Local, addresses};
use super::reads::{Admitted, Rejection};
use super::voters;
use crate::protocol::table::Class;
use crate::protocol::{RaftMessage, Request, Response, SurvivorStep};

/// Another agent's connection to the server port. The agent implements it, because these handlers need
/// to know who has connected, and the parts of the agent that lie above this crate.
pub trait Connection: Sync {
    /// The generation of the sender's process.
    fn generation(&self) -> u64;
    fn raft<'a>(&'a self, message: &'a RaftMessage) -> BoxFuture<'a, Response>;
    fn bootstrap<'a>(&'a self, message: &'a bootstrap::Message) -> BoxFuture<'a, Response>;
    fn own_addresses<'a>(&'a self, asked: &'a Addresses) -> BoxFuture<'a, Response>;
    fn check_store(&self) -> BoxFuture<'_, Response>;
    fn survivor(&self) -> BoxFuture<'_, Response>;
    fn survivor_step(&self, to: RaftId, step: SurvivorStep) -> BoxFuture<'_, Response>;
    fn take_report<'a>(&'a self, report: &'a NodeReport) -> BoxFuture<'a, Response>;
    fn why(&self, caller: &ApiCaller) -> Response;
    fn predecessors(&self) -> Response;
    fn backup_view(&self) -> Response;
    fn gossip_keys(&self) -> Response;
}

impl Local {
    /// Handles a request. Returns `NotLeader` if another server has to handle it. Only the requests
    /// of [`Class::Direct`] need their `connection`.
    pub async fn answer(
        &self,
        connection: Option<&dyn Connection>,
        caller: &ApiCaller,
        request: &Request,
    ) -> Response {
        if request.row().right.is_of_connection() {
            let (sender, rights) = (Caller::new("", ""), Authorizer::unrestricted());
            return self
                .run(connection, caller, sender, request, rights, None)
                .await
                .unwrap_or_else(|rejection| rejection);
        }
        match (request, caller.sync_epoch) {
            (Request::Write(_), Some(epoch)) => {
                Box::pin(self.write_in_epoch(caller, request, epoch)).await
            }
            _ => self.admit_and_run(caller, request).await,
        }
    }

    /// Handles a write of an agent's catalog sync. Responds with `Mismatch` if its epoch has ended.
    async fn write_in_epoch(&self, caller: &ApiCaller, request: &Request, epoch: u64) -> Response {
        if !self.is_leader() {
            return Response::NotLeader;
        }
        let (node, term) = (caller.origin.clone(), self.raft.status().term);
        // The server port does not cancel a write, so this is held until raft has handled it.
        let Some(_admitted) = self.sync_epochs.admit(node, term, epoch).await else {
            return Response::Written(Applied::Mismatch);
        };
        self.admit_and_run(caller, request).await
    }

    async fn admit_and_run(&self, caller: &ApiCaller, request: &Request) -> Response {
        let authorizer = match self.admit(caller, request).await {
            Ok(authorizer) => authorizer,
            Err(response) => {
                self.note_refusal(caller, request, &response);
                return response;
            }
        };
        let sender = self.sender(caller, Some(&authorizer));
        let is_audited = request.is_change() || matches!(request, Request::SaveSnapshot(_));
        let mut entry = is_audited
            .then(|| self.audit(sender, &caller.initiator, request))
            .flatten();
        let rights = Arc::clone(&authorizer);
        let response = self
            .run(None, caller, sender, request, rights, entry.as_deref_mut())
            .await
            .unwrap_or_else(|rejection| rejection);
        let outcome = Outcome::of(&response);
        if let Some(outcome) = outcome.filter(|_| !caller.is_server || caller.token.is_some()) {
            self.count(sender, request, &response, outcome);
        }
        if let Some(mut entry) = entry {
            entry.finish(&response, outcome);
        }
        response
    }

    /// Passes a request to its handler.
    #[expect(clippy::cognitive_complexity, reason = "one arm for each request")]
    async fn run(
        &self,
        connection: Option<&dyn Connection>,
        caller: &ApiCaller,
        sender: Caller<'_>,
        request: &Request,
        authorizer: Arc<Authorizer>,
        entry: Option<&mut Entry<'_>>,
    ) -> Result<Response, Rejection> {
        // Box the futures of the large match arms. Otherwise they would enlarge this function's
        // future, and every read would pay for allocating and moving it.
        Ok(match request {
            Request::Write(command) => Box::pin(self.write(command, sender, &authorizer)).await,
            Request::Select(select) => {
                let admitted = Admitted { caller, authorizer };
                self.reads.select(admitted, select).await?
            }
            Request::Read(read) => {
                Box::pin(self.reads.read(Admitted { caller, authorizer }, read)).await?
            }
            Request::StreamKeys(read) => {
                Box::pin(self.stream_keys(caller, authorizer, read)).await?
            }
            Request::Resolve(accessor) => {
                Response::Grant(Box::new(self.guard().resolve(caller, accessor.as_deref())?))
            }
            Request::Enrolment(operation) => Box::pin(self.enrolment(caller, operation)).await,
            Request::Acl(edit) => {
                let edited = Box::pin(self.acls.edit(caller, sender, edit.clone(), entry)).await?;
                Response::Acl(edited.map(Box::new))
            }
            Request::PullAcls(pull) => Box::pin(self.offer_acls(pull)).await?,
            Request::AskPrimary(question) => {
                Box::pin(self.replica().answer(self.gossip.own().cluster, question)).await?
            }
            Request::Replication(what) => Box::pin(self.replica().operate(*what)).await,
            Request::Chunk { id, offset } => self.chunk(*id, *offset),
            Request::Leader => Response::Leader(self.leader()),
            Request::Peers => Response::Peers(addresses(&self.raft.status())),
            Request::RaftConfiguration { stale } => self.configuration(caller, *stale),
            Request::RemovePeer(peer) => Box::pin(voters::remove(self, peer, None)).await?,
            Request::RemoveServer { peer, through } => {
                Box::pin(voters::remove(self, peer, Some(through.clone()))).await?
            }
            Request::Removal(raft_id) => self.removal(*raft_id),
            Request::Limits(scope) => Box::pin(self.limits_for(*scope, &authorizer)).await,
            Request::Autopilot => self.autopilot(),
            Request::Backups if self.is_leader() => Response::Backups(self.backups.report()),
            Request::Backups => Response::NotLeader,
            Request::Warnings => self.list_warnings(&authorizer),
            Request::Fleet(node) => self.show_fleet(node.as_deref(), &authorizer),
            Request::SaveSnapshot(consistency) => {
                Box::pin(self.save_snapshot(*consistency)).await?
            }
            Request::SnapshotChunk(id) => {
                Response::SnapshotChunk(Box::pin(self.snapshots.next(*id)).await?)
            }
            Request::RenewSession(id) => Box::pin(self.renew(*id)).await?,
            Request::TransferLeader(to) => {
                Box::pin(voters::transfer(&self.raft, to.as_deref())).await?
            }
            Request::Audit(change) => self.audit_agent_change(caller, change),
            Request::SyncEpoch => {
                Response::SyncEpoch(Box::pin(self.issue_sync_epoch(caller)).await?)
            }
            Request::Time => self.time(),
            Request::AdmittedServers => Response::AdmittedServers(
                self.admitted_servers.all().into_iter().flatten().collect(),
            ),
            Request::AdmitServers(servers) => {
                self.admitted_servers.add(servers.iter().copied());
                Response::Changed
            }
            Request::Raft(message) => on(connection, |from| from.raft(message)).await,
            Request::Founding(message) => on(connection, |from| from.bootstrap(message)).await,
            Request::OwnAddresses(asked) => on(connection, |from| from.own_addresses(asked)).await,
            Request::CheckStore => on(connection, Connection::check_store).await,
            Request::Survivor => on(connection, Connection::survivor).await,
            Request::SurvivorStep(to, step) => {
                on(connection, |from| from.survivor_step(*to, *step)).await
            }
            Request::Report(report) => on(connection, |from| from.take_report(report)).await,
            Request::Stopping(server) => {
                on(connection, |from| {
                    self.note_stop(*server, from.generation()).boxed()
                })
                .await
            }
            Request::Why => connection.map_or_else(misplaced, |from| from.why(caller)),
            Request::Predecessors => connection.map_or_else(misplaced, Connection::predecessors),
            Request::BackupView => connection.map_or_else(misplaced, Connection::backup_view),
            Request::GossipKeys => connection.map_or_else(misplaced, Connection::gossip_keys),
            // Routing has used these up before a request gets here.
            Request::To(_) | Request::From(_) | Request::Wan(_) => misplaced(),
        })
    }

    /// Checks the caller's rights and rates. A secondary first fetches the tokens that it lacks.
    async fn admit(
        &self,
        caller: &ApiCaller,
        request: &Request,
    ) -> Result<Arc<Authorizer>, Rejection> {
        if self.backups.awaits_restore(&self.raft) || self.backups.may_be_replaced() {
            // The caller waits as for an election. The backup may have a token that is unknown now.
            let is_unknown = !is_open(caller, request) && self.guard().authorizer(caller).is_err();
            if request.row().class == Class::Data || is_unknown {
                return Err(Response::NotLeader);
            }
        }
        if let Some(fetching) = self.replica().fetch(caller, request) {
            fetching.await;
            // A server that stops no longer asks the primary, so it cannot tell that a token is unknown.
            if self.stopping().is_cancelled() {
                return Err(Response::NotLeader);
            }
        }
        let authorizer = self.guard().admit(caller, request).await?;
        self.check_rates(self.sender(caller, Some(&authorizer)), request)?;
        Ok(authorizer)
    }
}

/// Runs a handler that needs the sender's connection.
fn on<'a>(
    connection: Option<&'a dyn Connection>,
    handler: impl FnOnce(&'a dyn Connection) -> BoxFuture<'a, Response>,
) -> BoxFuture<'a, Response> {
    connection.map_or_else(|| ready(misplaced()).boxed(), handler)
}

fn misplaced() -> Response {
    Response::Failed(NodeError::Invalid(
        "this request cannot be forwarded".to_owned(),
    ))
}
