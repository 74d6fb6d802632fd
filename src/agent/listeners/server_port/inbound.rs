//! The handlers of the requests that are about this process, such as raft's messages.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use quorate_api::fleet::NodeReport;
use quorate_api::{ApiCaller, NodeError};
use quorate_autojoin::bootstrap::machines::Addresses;
use quorate_autojoin::bootstrap::{Message, Offer, SenderCluster};
use quorate_autojoin::peers::Table;
use quorate_autojoin::why::Readiness;
use quorate_base::types::{RaftId, chain};
use quorate_server::protocol::{RaftAnswer, RaftMessage, Response, SurvivorStep};
use quorate_server::rpc::{Caller, Certified};
use quorate_server::serve::dispatch::Connection;

use super::ServerPort;
use crate::membership::gossip_keys;

/// The connection on which a request has arrived.
pub(super) struct Inbound {
    pub(super) port: Arc<ServerPort>,
    pub(super) caller: Caller,
}

impl Connection for Inbound {
    fn generation(&self) -> u64 {
        self.caller.remote.party.generation
    }

    /// Passes a message to raft if it comes from the current process of a server of this cluster.
    fn raft<'a>(&'a self, message: &'a RaftMessage) -> BoxFuture<'a, Response> {
        let ServerPort {
            components,
            server,
            generations,
        } = &*self.port;
        async move {
            components.peers.table(Table::note_raft_message);
            let party = &self.caller.remote.party;
            let listed = |id| Some(server.raft.status().peer(id)?.peer.name.clone());
            if let Err(stale) = generations.check_node(party.node_id, party.generation, listed) {
                return failed(stale.to_string());
            }
            let sender = SenderCluster {
                cluster: message.cluster,
                has_committed: message.has_committed,
            };
            if let Err(reason) = server.bootstrap.admit(sender, &message.message).await {
                return failed(reason);
            }
            let generation = generations.own();
            match server.raft.handle(message.message.clone()).await {
                Ok(message) => Response::Raft(RaftAnswer {
                    generation,
                    message,
                }),
                Err(error) => failed(error.to_string()),
            }
        }
        .boxed()
    }

    fn bootstrap<'a>(&'a self, message: &'a Message) -> BoxFuture<'a, Response> {
        let from = self.caller.remote.party.node_id;
        let peers = &self.port.components.peers;
        peers.table(|table, now| table.note_bootstrap_message(from, now));
        let answer = self.port.server.bootstrap.answer(from, message);
        answer
            .map(|answer| answer.map_or_else(|error| failed(chain(&error)), Response::Founding))
            .boxed()
    }

    fn own_addresses<'a>(&'a self, asked: &'a Addresses) -> BoxFuture<'a, Response> {
        let own = self.port.server.bootstrap.own_addresses(asked);
        own.map(Response::OwnAddresses).boxed()
    }

    fn check_store(&self) -> BoxFuture<'_, Response> {
        async {
            let Some(stores) = &self.port.server.stores else {
                return failed("this server takes no backups");
            };
            let checked = stores.check().await;
            checked.map_or_else(|error| failed(error.to_string()), |()| Response::Changed)
        }
        .boxed()
    }

    fn survivor(&self) -> BoxFuture<'_, Response> {
        async {
            match self.port.components.describe_data().await {
                Some(found) => Response::Survivor(Box::new(found)),
                None => failed("this server has no cluster"),
            }
        }
        .boxed()
    }

    fn survivor_step(&self, to: RaftId, step: SurvivorStep) -> BoxFuture<'_, Response> {
        // The server port also admits agents without a cluster.
        if self.caller.cluster != self.port.components.membership.cluster() {
            return ready(failed("only a server of this cluster may recover it")).boxed();
        }
        let taken = self.port.components.take_survivor_step(to, step);
        taken
            .map(|taken| taken.map_or_else(Response::Failed, |()| Response::Changed))
            .boxed()
    }

    /// A node speaks only for itself. A report that a server has passed on travels no further.
    fn take_report<'a>(&'a self, report: &'a NodeReport) -> BoxFuture<'a, Response> {
        let local = &self.port.server.local;
        async move {
            let has_arrived = if report.name == self.caller.remote.party.name {
                local.deliver_report(report.clone()).await
            } else if self.port.is_server(&self.caller) {
                local.store_report(report.clone())
            } else {
                return failed("a node may report only its own warnings");
            };
            if has_arrived {
                Response::Changed
            } else {
                Response::NotLeader
            }
        }
        .boxed()
    }

    fn why(&self, caller: &ApiCaller) -> Response {
        let mut readiness = self.port.components.why.readiness();
        if !self.port.server.local.guard().shows_details(caller) {
            readiness = Readiness::plain(readiness.reason);
        }
        Response::Why(readiness.into())
    }

    fn predecessors(&self) -> Response {
        let components = &self.port.components;
        let has_leader = self.port.server.raft.status().leader.is_some();
        Response::Predecessors(Offer {
            cluster: components.membership.cluster(),
            // A server that may have been replaced must keep no client from following its successor.
            has_leader: has_leader && !components.backups.may_be_replaced(),
            predecessors: components.membership.predecessors(),
        })
    }

    fn backup_view(&self) -> Response {
        let own = self.port.server.raft.status().id;
        Response::BackupView(Box::new(self.port.components.backups.view(own)))
    }

    /// Only a server with a verified certificate gets the keys, and a node whose enrolment includes them.
    fn gossip_keys(&self) -> Response {
        let (components, issuer) = (&self.port.components, self.port.server.local.issuer());
        if self.caller.certified == Certified::Node {
            if !issuer.gives_keys_to(self.caller.remote.party.name.as_str()) {
                return failed("this node was issued only a certificate");
            }
        } else if components.tls.lets_plain_be_server() {
            return failed("this server does not verify other servers");
        }
        let cluster = components.membership.cluster();
        Response::GossipKeys(gossip_keys::offer(&components.gossip, cluster))
    }
}

fn failed(reason: impl Into<String>) -> Response {
    Response::Failed(NodeError::Failed(reason.into()))
}
