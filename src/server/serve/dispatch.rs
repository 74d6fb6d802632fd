//! The one dispatcher: every request that this server answers passes its checks and reaches its
//! handler here, whether it has come through the server port or from this agent's own API.

use std::sync::Arc;

use quorate_api::NodeError;
use quorate_base::acl::{ApiCaller, Authorizer};
use quorate_state::Applied;
use quorate_state::limits::Caller;

use super::acl::is_open;
use super::audit::{Entry, Outcome};
use super::handlers::Connection;
use super::local::{Local, addresses};
use super::reads::{Admitted, Rejection};
use super::voters;
use crate::protocol::table::Class;
use crate::protocol::{Request, Response};

impl Local {
    /// Handles a request. Returns `NotLeader` if another server has to handle it. Only the requests
    /// of [`Class::Direct`] need their `connection`.
    pub async fn answer(
        &self,
        connection: Option<Connection<'_>>,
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
        connection: Option<Connection<'_>>,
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
            Request::Stopping(server) => {
                let from = connection.ok_or_else(misplaced)?.sender;
                Box::pin(self.note_stop(*server, from.remote.party.generation)).await
            }
            // The crates above this one register the handlers of these requests.
            Request::Raft(_)
            | Request::Founding(_)
            | Request::OwnAddresses(_)
            | Request::GossipKeys
            | Request::CheckStore
            | Request::Survivor
            | Request::SurvivorStep(..)
            | Request::RecordLoss(_)
            | Request::Summary
            | Request::Yield(_)
            | Request::Predecessors
            | Request::BackupView
            | Request::Report(_)
            | Request::Why => {
                let answer = connection.and_then(|from| from.answer(caller, request));
                answer.ok_or_else(misplaced)?.await
            }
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
        if self.backups.withholds_data(&self.raft) {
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

fn misplaced() -> Response {
    Response::Failed(NodeError::Invalid(
        "this request cannot be forwarded".to_owned(),
    ))
}
