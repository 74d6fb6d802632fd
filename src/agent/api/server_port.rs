//! Handles RPC requests from other agents on the server port.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};

use crate::agent::common::chain;
use crate::agent::peers::Peers;
use crate::agent::protocol::generations::Generations;
use crate::agent::protocol::{self, Envelope, RaftAnswer, RaftMessage, Request, Response};
use crate::agent::route::Router;
use crate::agent::route::local::Local;
use crate::agent::server::bootstrap::BootstrapDriver;
use crate::agent::why::Why;
use crate::bootstrap::Speech;
use crate::http::NodeError;
use crate::peers::Table;
use crate::raft::Raft;
use crate::rpc::{Caller, Refusal, Service};
use crate::tls::{Fault, Tls};

/// The server port of one server.
#[derive(Debug)]
pub(crate) struct ServerPort {
    pub(crate) raft: Raft,
    pub(crate) local: Local,
    pub(crate) router: Arc<Router>,
    pub(crate) bootstrap: Arc<BootstrapDriver>,
    pub(crate) generations: Generations,
    pub(crate) peers: Arc<Peers>,
    pub(crate) why: Why,
    pub(crate) tls: Tls,
}

impl ServerPort {
    /// Decodes a request and returns the future that handles it.
    ///
    /// Each request type has its own boxed future, because a single future for all types would be
    /// larger. Size matters because blocking queries stay in memory for minutes.
    fn start(&self, caller: &Caller, payload: &[u8]) -> Result<Reply<'_>, Refusal> {
        let envelope: Envelope = protocol::decode(payload).map_err(malformed)?;
        let party = &caller.remote.party;
        Ok(match envelope.request.bounded() {
            Request::Raft(message) => {
                self.admit_server(caller)?;
                self.peers.table(Table::note_raft_message);
                self.generations
                    .check_node(party.node_id, party.generation)
                    .map_err(|stale| Refusal::new(stale.to_string()))?;
                reply(self.raft_message(message))
            }
            Request::Founding(message) => {
                self.admit_server(caller)?;
                let from = party.node_id;
                self.peers
                    .table(|table, now| table.note_bootstrap_message(from, now));
                reply(async move {
                    let answer = self.bootstrap.answer(from, &message).await;
                    answer
                        .map(Response::Founding)
                        .map_err(|error| Refusal::new(chain(&error)))
                })
            }
            Request::Why => reply(ready(Ok(Response::Why(self.why.said().into())))),
            request if envelope.is_last_hop => {
                self.peers.table(|table, _| table.note_request());
                reply(async move { Ok(self.local.answer(&request).await) })
            }
            request => reply(self.router.forward(request).map(|forwarded| {
                Ok(match forwarded {
                    Ok(response) => response,
                    Err(NodeError::NoLeader) if self.router.is_stopping() => Response::NotLeader,
                    Err(error) => Response::Failed(error),
                })
            })),
        })
    }

    /// Checks that the caller may send raft and bootstrap messages. If TLS certificates are
    /// configured, the caller must have a server certificate.
    fn admit_server(&self, caller: &Caller) -> Result<(), Refusal> {
        if caller.may_be_server {
            return Ok(());
        }
        let fault = Fault::NotServer(self.tls.server_name());
        self.tls.note(caller.remote.addr, true, &fault);
        Err(Refusal::new(fault.as_refusal()))
    }

    /// Passes a message to raft if this server accepts messages from the sender's cluster.
    async fn raft_message(&self, message: RaftMessage) -> Result<Response, Refusal> {
        let RaftMessage {
            cluster,
            has_committed,
            message,
        } = message;
        let speech = Speech {
            cluster,
            has_committed,
        };
        self.bootstrap
            .admit(speech, &message)
            .await
            .map_err(Refusal::new)?;
        match self.raft.handle(message).await {
            Ok(message) => Ok(Response::Raft(RaftAnswer {
                generation: self.generations.own(),
                message,
            })),
            Err(error) => Ok(Response::Failed(NodeError::Failed(error.to_string()))),
        }
    }
}

impl Service for ServerPort {
    fn call(&self, caller: Caller, payload: Bytes) -> Reply<'_> {
        let started = self.start(&caller, &payload);
        started.unwrap_or_else(|refusal| ready(Err(refusal)).boxed())
    }
}

/// The encoded response to a request.
type Reply<'a> = BoxFuture<'a, Result<Bytes, Refusal>>;

fn reply<'a>(response: impl Future<Output = Result<Response, Refusal>> + Send + 'a) -> Reply<'a> {
    let encoded = response.map(|response| protocol::encode(&response?).map_err(malformed));
    encoded.boxed()
}

fn malformed(error: impl std::error::Error) -> Refusal {
    Refusal::new(error.to_string())
}
