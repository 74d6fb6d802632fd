//! Handles RPC requests from other agents on the server port.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use ecow::{EcoString, eco_format};
use futures_util::FutureExt as _;
use futures_util::future::ready;
use quorate_api::fleet::NodeReport;
use quorate_autojoin::bootstrap::{Offer, SenderCluster};
use quorate_autojoin::peers::Table;
use quorate_autojoin::why::Readiness;
use quorate_base::acl::Pass;
use quorate_base::log::info;
use quorate_base::tls::Fault;
use quorate_base::types::{Member, MemberStatus, RaftId, chain};
use quorate_gossip::members::alive_servers;
use quorate_http::{Consistency, NodeError};
use quorate_raft::Freshness;
use quorate_server::protocol::generations::Generations;
use quorate_server::protocol::wan::{Target, WanRequest};
use quorate_server::protocol::{self, Envelope, RaftAnswer, RaftMessage, Request, Response, Time};
use quorate_server::rpc::{Caller, Certified, Dispatch, Refusal, Reply, Work};
use quorate_server::serve::local::Local;
use quorate_state::Command;

use crate::components::{Components, ServerComponents};
use crate::membership::gossip_keys;
use crate::route::Router;
use crate::tasks::runtime;

/// The server port of one server.
#[derive(Debug)]
pub(crate) struct ServerPort {
    pub(crate) components: Arc<Components>,
    pub(crate) server: ServerComponents,
    pub(crate) generations: Generations,
}

impl ServerPort {
    /// Returns the future that handles a request.
    ///
    /// Each request type has its own boxed future, because a single future for all types would be
    /// larger. Size matters because blocking queries stay in memory for minutes.
    fn start(
        self: Arc<Self>,
        caller: &Caller,
        mut user: quorate_api::ApiCaller,
        envelope: Envelope,
    ) -> Result<Reply, Refusal> {
        let party = &caller.remote.party;
        Ok(match envelope.request.bounded() {
            Request::Raft(message) => {
                self.admit_server(caller)?;
                self.components.peers.table(Table::note_raft_message);
                let listed = |id| Some(self.server.raft.status().peer(id)?.peer.name.clone());
                self.generations
                    .check_node(party.node_id, party.generation, listed)
                    .map_err(|stale| Refusal::new(stale.to_string()))?;
                reply(async move { self.raft_message(message).await })
            }
            Request::Founding(message) => {
                self.admit_server(caller)?;
                let from = party.node_id;
                self.components
                    .peers
                    .table(|table, now| table.note_bootstrap_message(from, now));
                reply(async move {
                    let answer = self.server.bootstrap.answer(from, &message).await;
                    answer
                        .map(Response::Founding)
                        .map_err(|error| Refusal::new(chain(&error)))
                })
            }
            Request::Why => {
                let mut said = self.components.why.said();
                if !self.server.local.guard().shows_details(&user) {
                    said = Readiness::plain(said.reason);
                }
                reply(ready(Ok(Response::Why(said.into()))))
            }
            Request::Predecessors => reply(ready(Ok(Response::Predecessors(Offer {
                cluster: self.components.membership.cluster(),
                has_leader: self.serves_with_leader(),
                predecessors: self.components.membership.predecessors(),
            })))),
            Request::Time => reply(ready(Ok(self.time()))),
            Request::BackupView => {
                self.admit_server(caller)?;
                reply(ready(Ok(self.backup_view())))
            }
            Request::CheckStore => {
                self.admit_server(caller)?;
                reply(async move { self.check_store().await })
            }
            Request::OwnAddresses(asked) => {
                self.admit_server(caller)?;
                reply(async move {
                    Ok(Response::OwnAddresses(
                        self.server.bootstrap.own_addresses(&asked).await,
                    ))
                })
            }
            Request::Stopping(server) => {
                self.admit_server(caller)?;
                let generation = party.generation;
                reply(async move { Ok(self.note_stop(server, generation).await) })
            }
            Request::Report(report) => self.take_report(caller, *report)?,
            Request::GossipKeys => reply(ready(self.gossip_keys(caller))),
            // After a partition heals, TCP may deliver a write that a killed process sent long ago.
            // That write would undo those of the restarted agent. Epochs protect only its catalog sync.
            Request::Write(_) if self.has_restarted(caller) => {
                info!(target: "agent.server", member = %party.name, "refused a write of an earlier run");
                return Err(Refusal::new("a later process has this node's id"));
            }
            request => {
                if envelope.is_last_hop {
                    self.components.peers.table(|table, _| table.note_request());
                }
                user.origin = Some(self.origin(caller, user.origin.take()));
                let router = Arc::clone(&self.components.router);
                reply(serve(router, user, envelope.is_last_hop, request))
            }
        })
    }

    /// A node speaks only for itself. A report that a server has passed on travels no further.
    fn take_report(self: Arc<Self>, caller: &Caller, report: NodeReport) -> Result<Reply, Refusal> {
        let is_own = report.name == caller.remote.party.name;
        if !is_own && !self.is_server(caller) {
            return Err(Refusal::new("a node may report only its own warnings"));
        }
        Ok(reply(async move {
            let has_arrived = if is_own {
                self.server.local.deliver_report(report).await
            } else {
                self.server.local.store_report(report)
            };
            Ok(if has_arrived {
                Response::Changed
            } else {
                Response::NotLeader
            })
        }))
    }

    /// Returns the node whose agent has sent a request. Only a server may forward a request in
    /// another node's name.
    fn origin(&self, caller: &Caller, forwarded: Option<EcoString>) -> EcoString {
        let party = &caller.remote.party;
        let is_own = party.datacenter == self.components.config.datacenter;
        let node = forwarded.filter(|_| caller.may_be_server || !is_own);
        let node = node.unwrap_or_else(|| party.name.as_str().into());
        if is_own {
            return node;
        }
        eco_format!("{node}.{}", party.datacenter)
    }

    /// Whether gossip lists a later process of the caller's node as alive. Generation 0 is unknown.
    fn has_restarted(&self, caller: &Caller) -> bool {
        let party = &caller.remote.party;
        let is_later = |member: &Member| {
            member.status == MemberStatus::Alive
                && (1..member.says.generation).contains(&party.generation)
        };
        self.components
            .gossip
            .roster()
            .get(party.node_id)
            .is_some_and(is_later)
    }

    fn gossip_keys(&self, caller: &Caller) -> Result<Response, Refusal> {
        if self.components.tls.lets_plain_be_server() {
            return Err(Refusal::new("this server does not verify other servers"));
        }
        self.admit_server(caller)?;
        let offer = gossip_keys::offer(
            &self.components.gossip,
            self.components.membership.cluster(),
        );
        Ok(Response::GossipKeys(offer))
    }

    fn gossip_keys_for_node(&self, caller: &Caller) -> Result<Response, Refusal> {
        let name = caller.remote.party.name.as_str();
        if !self.server.local.issuer().gives_keys_to(name) {
            return Err(Refusal::new("this node was issued only a certificate"));
        }
        let offer = gossip_keys::offer(
            &self.components.gossip,
            self.components.membership.cluster(),
        );
        Ok(Response::GossipKeys(offer))
    }

    /// Like [`Self::start`], after checking which datacenter a request comes from and is for.
    ///
    /// A server of another datacenter may ask for the table, send what its users could, and read with
    /// a [`Pass`]. It cannot address a third datacenter.
    fn start_for(
        self: Arc<Self>,
        caller: &Caller,
        certified: Certified,
        (target, mut user, mut envelope): (Option<Target>, quorate_api::ApiCaller, Envelope),
    ) -> Result<Reply, Refusal> {
        let from = &caller.remote.party.datacenter;
        let wan = self.components.router.datacenters();
        let is_proven =
            certified == Certified::Server || self.components.tls.lets_plain_be_server();
        if let (Request::Wan(WanRequest::Hello(hello)), Some(wan)) = (&envelope.request, wan) {
            let greeting = wan.greet(hello, is_proven && hello.claim.name == *from);
            return Ok(reply(ready(Ok(Response::Greeting(Box::new(greeting))))));
        }
        let is_own = *from == self.components.config.datacenter;
        let Some(target) = target else {
            if is_own {
                user.is_server =
                    (user.is_server || is_probe(&user, &envelope)) && self.is_server(caller);
                return self.start(caller, user, envelope);
            }
            return Err(Refusal::new(format!(
                "this server is in the datacenter {}, not in {from}",
                self.components.config.datacenter
            )));
        };
        if envelope.request.is_internal() {
            let text = "raft, bootstrap and enrolment requests do not cross datacenters";
            let refused = Response::Failed(NodeError::Invalid(text.to_owned()));
            return Ok(reply(ready(Ok(refused))));
        }
        let refused = match (target.clusters, wan) {
            (None, _) if is_own => None,
            (Some(clusters), Some(wan))
                if target.datacenter == self.components.config.datacenter.as_str() =>
            {
                let refused = wan.admit_request(from, clusters, is_proven).err();
                refused.or_else(|| {
                    self.lacks_leader(&envelope.request)
                        .then_some(Response::NotLeader)
                })
            }
            _ => Some(Response::NotLinked(format!(
                "a server of {} answers there",
                self.components.config.datacenter
            ))),
        };
        if let Some(refused) = refused {
            return Ok(reply(ready(Ok(refused))));
        }
        let shows_pass = Pass::is_shown_by(&user) && matches!(envelope.request, Request::Select(_));
        user.is_server &= shows_pass && certified == Certified::Server && !is_own;
        user.is_detour = is_own && envelope.is_last_hop;
        envelope.is_last_hop = false;
        self.start(caller, user.in_datacenter(&target.datacenter), envelope)
    }

    /// Whether a change, or the replication of ACLs, would have to wait here for a leader. Another
    /// datacenter should then try the next server, because this one may be cut off.
    fn lacks_leader(&self, request: &Request) -> bool {
        let needs_leader = matches!(
            request,
            Request::Write(_)
                | Request::Acl(_)
                | Request::RenewSession(_)
                | Request::PullAcls(_)
                | Request::AskPrimary(_)
        );
        needs_leader && self.server.raft.contact().leader.is_none()
    }

    fn backup_view(&self) -> Response {
        let view = self.components.backups.view(self.server.raft.status().id);
        Response::BackupView(Box::new(view))
    }

    async fn check_store(&self) -> Result<Response, Refusal> {
        let stores = self.server.stores.as_ref();
        let stores = stores.ok_or_else(|| Refusal::new("this server takes no backups"))?;
        let checked = Box::pin(stores.check()).await;
        checked.map_err(|error| Refusal::new(error.to_string()))?;
        Ok(Response::Changed)
    }

    /// A server that may have been replaced must keep no client from following its successor.
    fn serves_with_leader(&self) -> bool {
        self.server.raft.status().leader.is_some() && !self.components.backups.may_be_replaced()
    }

    async fn note_stop(&self, server: RaftId, generation: u64) -> Response {
        if self
            .server
            .raft
            .read_barrier(Freshness::Quorum)
            .await
            .is_err()
        {
            return Response::NotLeader;
        }
        let stopping = &self.server.local.stopping_servers;
        stopping.announce(server, generation).await;
        Response::Changed
    }

    fn time(&self) -> Response {
        Response::Time(Time {
            wall_ms: self.components.clock.wall_ms(),
            agreed_ms: self.components.clock.now_ms(),
        })
    }

    /// Whether the caller is a server in gossip, and has a server's certificate if those are used.
    fn is_server(&self, caller: &Caller) -> bool {
        let is_it = |member: &Member| {
            member.says.node_id == caller.remote.party.node_id && member.says.server().is_some()
        };
        caller.may_be_server && self.components.gossip.servers().iter().any(is_it)
    }

    /// Checks that the caller may send raft and bootstrap messages. If TLS certificates are
    /// configured, the caller must have a server certificate.
    fn admit_server(&self, caller: &Caller) -> Result<(), Refusal> {
        if caller.may_be_server {
            return Ok(());
        }
        let fault = Fault::NotServer(self.components.tls.server_name());
        self.components.tls.note(caller.remote.addr, true, &fault);
        Err(Refusal::new(fault.as_refusal()))
    }

    /// Passes a message to raft if this server accepts messages from the sender's cluster.
    async fn raft_message(&self, message: RaftMessage) -> Result<Response, Refusal> {
        let RaftMessage {
            cluster,
            has_committed,
            message,
        } = message;
        let sender = SenderCluster {
            cluster,
            has_committed,
        };
        self.server
            .bootstrap
            .admit(sender, &message)
            .await
            .map_err(Refusal::new)?;
        match self.server.raft.handle(message).await {
            Ok(message) => Ok(Response::Raft(RaftAnswer {
                generation: self.generations.own(),
                message,
            })),
            Err(error) => Ok(Response::Failed(NodeError::Failed(error.to_string()))),
        }
    }
}

impl Dispatch for ServerPort {
    fn dispatch(self: Arc<Self>, caller: Caller, certified: Certified, payload: Bytes) -> Work {
        quorate_base::telemetry::series::RPC_REQUEST.count();
        let decoded = protocol::decode_request(&payload).map_err(malformed);
        let started = decoded.and_then(|(target, user, envelope)| {
            if certified == Certified::Node && matches!(envelope.request, Request::GossipKeys) {
                return Ok(reply(ready(self.gossip_keys_for_node(&caller))).into());
            }
            let runtime = is_heavy(&envelope.request).then(runtime::for_users);
            let is_cancellable = matches!(
                envelope.request,
                Request::Select(_) | Request::Read(_) | Request::PullAcls(_)
            );
            Ok(Work {
                reply: self.start_for(&caller, certified, (target, user, envelope))?,
                runtime,
                is_cancellable,
            })
        });
        started.unwrap_or_else(|refusal| ready(Err(refusal)).boxed().into())
    }

    fn servers(&self) -> Vec<(String, IpAddr)> {
        // A new server is only in gossip, and after a restart raft knows the others first.
        let members = self.components.gossip.servers();
        let peers = self.server.raft.status().peers;
        let in_gossip = alive_servers(&members)
            .map(|(member, role)| (member.says.name.to_string(), role.rpc_addr.ip()));
        let in_raft = peers
            .iter()
            .map(|server| (server.peer.name.clone(), server.peer.rpc_addr.ip()));
        in_gossip.chain(in_raft).collect()
    }
}

/// Answers a request on behalf of `user`, or forwards it to the leader.
#[expect(
    clippy::manual_async_fn,
    reason = "an `async fn` would hold a second copy of the request"
)]
fn serve(
    router: Arc<Router>,
    user: quorate_api::ApiCaller,
    is_last_hop: bool,
    request: Request,
) -> impl Future<Output = Result<Response, Refusal>> {
    async move {
        let local = router
            .local()
            .ok_or_else(|| Refusal::new("this agent is no server"))?;
        let workers = router.workers().for_caller(&user);
        let due = tokio::time::Instant::now() + request.wait();
        let mut response = if is_last_hop {
            match quorate_server::serve::limits::write_turn(&workers, Some(local), &user, &request)
                .await
            {
                Ok(_turn) => local.answer(&user, &request).await,
                Err(error) => Response::Failed(error),
            }
        } else {
            Box::pin(forward(&router, local, user, request)).await
        };
        let encoded = local.encode_result(&mut response, &workers, due).await;
        Ok(encoded.map_or_else(Response::Failed, |()| response))
    }
}

/// Routes the request of a client.
fn forward(
    router: &Router,
    local: &Local,
    user: quorate_api::ApiCaller,
    request: Request,
) -> impl Future<Output = Response> {
    // A client may know a server that has a leader, so do not hold its read at one that is cut
    // off. The client keeps trying by itself.
    let needs_leader = !router.is_remote(&user)
        && matches!(&request, Request::Select(select) if select.consistency != Consistency::Stale);
    async move {
        let forwarded = tokio::select! {
            biased;
            forwarded = router.forward(user, request) => forwarded,
            () = local.lost_quorum(), if needs_leader => Err(NodeError::NoLeader),
        };
        match forwarded {
            Ok(response) => response,
            Err(NodeError::NoLeader) if router.is_stopping() => Response::NotLeader,
            Err(error) => Response::Failed(error),
        }
    }
}

/// Whether a request may be another server's probe. Probes name no caller, because servers of every
/// version must understand them.
const fn is_probe(user: &quorate_api::ApiCaller, envelope: &Envelope) -> bool {
    envelope.is_last_hop
        && !user.is_sent()
        && matches!(
            envelope.request,
            Request::Why | Request::RaftConfiguration { stale: true }
        )
}

/// Whether a request may take long, or wake together with thousands of others. It then runs away
/// from the threads of raft and gossip. The rest takes less time than handing it to another thread.
fn is_heavy(request: &Request) -> bool {
    match request {
        Request::Select(select) => select.min_index.is_some() || !select.selection.is_key(),
        Request::Read(_)
        | Request::PullAcls(_)
        | Request::AskPrimary(_)
        | Request::Fleet(_)
        | Request::Write(Command::Txn(_)) => true,
        _ => false,
    }
}

fn reply(response: impl Future<Output = Result<Response, Refusal>> + Send + 'static) -> Reply {
    let encoded = response.map(|response| protocol::encode(&response?).map_err(malformed));
    encoded.boxed()
}

fn malformed(error: impl std::error::Error) -> Refusal {
    Refusal::new(error.to_string())
}
