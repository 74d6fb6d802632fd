//! Answers the messages of raft and of the bootstrap.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_autojoin::bootstrap::{Message, SenderCluster};
use quorate_autojoin::peers::Table;
use quorate_base::acl::ApiCaller;
use quorate_base::types::chain;
use quorate_cluster::peers::Peers;
use quorate_raft::Raft;
use quorate_server::protocol::generations::Generations;
use quorate_server::protocol::{RaftAnswer, RaftMessage, Request, Response};
use quorate_server::rpc::Caller;
use quorate_server::serve::handlers::{Handler, failed};

use crate::bootstrap::BootstrapDriver;

#[derive(Debug)]
pub(crate) struct FormationHandler {
    pub(crate) raft: Raft,
    pub(crate) bootstrap: Arc<BootstrapDriver>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) generations: Generations,
}

impl Handler for FormationHandler {
    fn answer<'a>(
        &'a self,
        sender: &'a Caller,
        _user: &'a ApiCaller,
        request: &'a Request,
    ) -> Option<BoxFuture<'a, Response>> {
        Some(match request {
            Request::Raft(message) => self.raft_message(sender, message).boxed(),
            Request::Founding(message) => self.bootstrap_message(sender, message).boxed(),
            Request::OwnAddresses(asked) => {
                let own = self.bootstrap.own_addresses(asked);
                own.map(Response::OwnAddresses).boxed()
            }
            _ => return None,
        })
    }
}

impl FormationHandler {
    /// Passes a message to raft if it comes from the current process of a server of this cluster.
    async fn raft_message(&self, sender: &Caller, message: &RaftMessage) -> Response {
        self.peers.table(Table::note_raft_message);
        let party = &sender.remote.party;
        let listed = |id| Some(self.raft.status().peer(id)?.peer.name.clone());
        if let Err(stale) = self
            .generations
            .check_node(party.node_id, party.generation, listed)
        {
            return failed(stale.to_string());
        }
        let sender = SenderCluster {
            cluster: message.cluster,
            has_committed: message.has_committed,
        };
        if let Err(reason) = self.bootstrap.admit(sender, &message.message).await {
            return failed(reason.to_string());
        }
        let generation = self.generations.own();
        match self.raft.handle(message.message.clone()).await {
            Ok(message) => Response::Raft(RaftAnswer {
                generation,
                message,
            }),
            Err(error) => failed(error.to_string()),
        }
    }

    async fn bootstrap_message(&self, sender: &Caller, message: &Message) -> Response {
        let from = sender.remote.party.node_id;
        self.peers
            .table(|table, now| table.note_bootstrap_message(from, now));
        match self.bootstrap.answer(from, message).await {
            Ok(answer) => Response::Founding(answer),
            Err(error) => failed(chain(&error)),
        }
    }
}
