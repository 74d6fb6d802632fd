//! Connects the issuer of node certificates to this server's ACLs and to its raft log.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, join_all};
use quorate_api::enrolment::Operation;
use quorate_api::{ErrorKind, NodeError};
use quorate_base::acl::{ApiCaller, Authorizer};
use quorate_base::tls::Channel;
use quorate_base::types::{RaftId, chain};
use quorate_gossip::members::other_servers;
use quorate_pki::{ClusterSecret, HasSecret as _};
use quorate_state::limits::Caller;
use quorate_state::{Applied, Command};
use rand::seq::IteratorRandom as _;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::audit::Outcome;
use super::local::Local;
use super::majority;
use crate::protocol::{Request, Response, call};
use crate::rpc::Enrolments;
use quorate_enrol::{Answer, Digests, Issuer, Server, Status};

/// How long the leader waits for a server's stage. The server may have to run its `secret_command`.
const STAGE_TIMEOUT: Duration =
    quorate_enrol::rereads::PATIENCE.saturating_add(Duration::from_secs(1));

/// How long it waits for one that verifies a proof, which may take two calls to the platform.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(9);

impl Server for Local {
    fn authorize(&self, caller: &ApiCaller) -> Result<Arc<Authorizer>, NodeError> {
        self.replica().fetch_soon(caller);
        self.guard().authorizer(caller)
    }

    async fn commit(&self, command: Command) -> Result<Applied, NodeError> {
        let node = match &command {
            Command::Enrolment(change) => change.admitted(),
            _ => None,
        };
        let entry = node.and_then(|node| {
            self.audit(
                Caller::new("", node.as_str()),
                &quorate_base::acl::Initiator::Unknown,
                &Request::Write(command.clone()),
            )
        });
        let response = self.writes.write(&command, None).await;
        if let Some(mut entry) = entry {
            entry.finish(&response, Outcome::of(&response));
        }
        match response {
            Response::Written(applied) => Ok(applied),
            Response::Failed(error) => Err(error),
            _ => Err(NodeError::NoLeader),
        }
    }

    async fn reach_live_servers(&self) -> Result<(), NodeError> {
        self.writes.reach_live_servers().await
    }

    async fn digests_of_majority(&self, own: Digests) -> Option<(Digests, RaftId)> {
        let ask = |to| async move {
            let json = majority::ask(call::enrolment(Operation::Digests), &self.pool, to).await?;
            serde_json::from_str(json.expose()).ok()
        };
        majority::setting(&self.raft.status(), own, ask).await
    }

    async fn ask_another<T: DeserializeOwned>(&self, operation: Operation) -> Option<T> {
        let members = self.gossip.servers();
        let others = other_servers(&members, self.gossip.own().node_id);
        let to = others.choose(&mut rand::rng())?.info.server()?.rpc_addr;
        self.ask_server(to, operation).await
    }

    async fn ask_leader<T: DeserializeOwned>(
        &self,
        leader: SocketAddr,
        operation: Operation,
    ) -> Option<T> {
        tokio::select! {
            answer = self.ask_server(leader, operation) => answer,
            () = self.leader_changed(Some(leader)) => None,
        }
    }
}

impl Enrolments for Local {
    fn serve(&self, channel: Channel, from: SocketAddr) -> BoxFuture<'_, ()> {
        self.issuer.admissions.serve(self, channel, from).boxed()
    }
}

impl Local {
    pub const fn issuer(&self) -> &Arc<Issuer> {
        &self.issuer
    }

    async fn ask_server<T: DeserializeOwned>(
        &self,
        to: SocketAddr,
        operation: Operation,
    ) -> Option<T> {
        let caller = ApiCaller::server();
        let asked = call::enrolment(operation).send_for(&caller, &self.pool, to, VERIFY_TIMEOUT);
        let json = asked.await.ok()?;
        serde_json::from_str(json.expose()).ok()
    }

    pub(super) async fn enrolment(&self, caller: &ApiCaller, operation: &Operation) -> Response {
        // The sender states the challenge, and so could replay a proof.
        if matches!(operation, Operation::Relay(_)) && !caller.is_server {
            return Response::Failed(NodeError::of_kind(
                ErrorKind::Denied,
                ": only a server relays enrolments",
            ));
        }
        let may_miss_a_file = |file: Arc<ClusterSecret>| file.step().next().is_none();
        if *operation == Operation::Stage
            && !caller.is_server
            && self.issuer.tls.secret().is_some_and(may_miss_a_file)
            && let Err(error) = self.issuer.rotation.rereads.ask().await
        {
            return Response::Failed(error);
        }
        let mut answer = match self.issuer.operate(self, operation).await {
            Ok(answer) => answer,
            Err(NodeError::NoLeader) => return Response::NotLeader,
            Err(error) => return Response::Failed(error),
        };
        if let Answer::Status(status) = &mut answer {
            if *operation == Operation::Stages {
                self.add_stages(&ApiCaller::server(), status).await;
            } else {
                self.add_stages(caller, status).await;
            }
        }
        Response::Enrolment(json!(answer).to_string().as_str().into())
    }

    /// Asks each server of a status where its secret file stands.
    async fn add_stages(&self, caller: &ApiCaller, status: &mut Status) {
        status.linked = self.replica().linked();
        let mut asked = Vec::new();
        for server in &status.servers {
            let call = call::enrolment(Operation::Stage);
            asked.push(call.send_for(caller, &self.pool, server.address, STAGE_TIMEOUT));
        }
        let answers = join_all(asked).await;
        for (server, answer) in status.servers.iter_mut().zip(answers) {
            match answer {
                Ok(json) => server.stage = serde_json::from_str(json.expose()).unwrap_or_default(),
                Err(error) => server.error = Some(chain(&error)),
            }
        }
    }
}
