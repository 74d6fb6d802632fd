//! The entrance of the server port. It checks where a request comes from and what it is for, and
//! then passes it to the dispatcher in `serve/dispatch.rs`, or forwards it to the leader.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use ecow::{EcoString, eco_format};
use futures_util::FutureExt as _;
use futures_util::future::ready;
use quorate_api::node::{Consistency, NodeError};
use quorate_api::{ApiCaller, Edit, ErrorKind};
use quorate_base::acl::Pass;
use quorate_base::log::info;
use quorate_base::tls::{Fault, Tls};
use quorate_base::types::{Datacenter, Member, MemberStatus, encoded_len};
use quorate_gossip::Gossip;
use quorate_gossip::members::alive_servers;
use quorate_server::protocol::table::{Class, Right};
use quorate_server::protocol::upgrade::check_sender;
use quorate_server::protocol::wan::{Target, WanRequest};
use quorate_server::protocol::{self, Envelope, Request, Response};
use quorate_server::rpc::{Caller, Certified, Dispatch, Lane, Listener, Refusal, Reply, Work};
use quorate_server::serve::handlers::{Connection, Handlers};
use quorate_server::serve::limits::write_turn;
use quorate_server::serve::local::Local;
use quorate_state::Command;

use crate::handle::Cluster;
use crate::route::Router;
use crate::tasks::runtime;

/// The server port of one server.
#[derive(Debug)]
pub struct ServerPort {
    cluster: Cluster,
    local: Local,
    tls: Tls,
    datacenter: Datacenter,
    /// They refer to the cluster, so the port owns them, and they end with it.
    handlers: Handlers,
}

/// Serves the server port until the agent stops. Does nothing on a client.
pub fn serve(cluster: &Cluster, listener: Listener, tls: Tls, handlers: Handlers) {
    let Some(local) = cluster.local() else { return };
    let port = ServerPort {
        cluster: cluster.clone(),
        local: local.clone(),
        tls,
        datacenter: cluster.gossip.own().datacenter,
        handlers,
    };
    let listener = listener.with_enrolments(Arc::new(local.clone()));
    let stopping = cluster.tasks.stopping().cancelled_owned();
    cluster
        .tasks
        .spawn_to_end("rpc", listener.serve(Arc::new(port), stopping));
}

/// Whether the caller is a server in gossip, and has a server's certificate if those are used.
pub fn is_server(gossip: &Gossip, caller: &Caller) -> bool {
    let is_caller = |member: &Member| member.info.node_id == caller.remote.party.node_id;
    caller.may_be_server && gossip.servers().iter().any(is_caller)
}

impl ServerPort {
    /// Returns the future that answers or forwards a request, if its sender may send it.
    fn start(
        self: Arc<Self>,
        caller: Caller,
        mut user: ApiCaller,
        envelope: Envelope,
    ) -> Result<Reply, Refusal> {
        let request = envelope.request.bounded();
        let row = request.row();
        let is_enrolled = caller.certified == Certified::Node;
        if row.right == Right::Server || (row.right == Right::ServerOrEnrolled && !is_enrolled) {
            self.admit_server(&caller)?;
        }
        // Any machine that can join could otherwise be the first to ask for the management token.
        if matches!(request, Request::Acl(Edit::Bootstrap(_))) && !self.is_peer(&caller) {
            let why = ": run `quorate acl bootstrap` on a server of this datacenter";
            return Ok(failure(NodeError::of_kind(ErrorKind::Denied, why)));
        }
        if row.class == Class::Direct {
            return Ok(reply(async move {
                let connection = Connection {
                    sender: &caller,
                    handlers: &self.handlers,
                };
                self.local.answer(Some(connection), &user, &request).await
            }));
        }
        // After a partition heals, TCP may deliver a write that a killed process sent long ago.
        // That write would undo those of the restarted agent. Epochs protect only its catalog sync.
        if matches!(request, Request::Write(_)) && self.has_restarted(&caller) {
            info!(target: "agent.server", member = %caller.remote.party.name, "refused a write of an earlier run");
            return Err(Refusal::new("a later process has this node's id"));
        }
        if envelope.is_last_hop {
            self.cluster.peers.table(|table, _| table.note_request());
        }
        user.origin = Some(self.origin(&caller, user.origin.take()));
        let waiting = request.is_blocking_read().then(|| {
            let workers = self.cluster.router.workers().for_caller(&user);
            workers.reserve_wait(encoded_len(&request), request.is_refresh())
        });
        Ok(match waiting.transpose() {
            Ok(room) => {
                let served = answer(self, user, envelope.is_last_hop, request);
                reply(served.inspect(move |_| drop(room)))
            }
            Err(error) => failure(error),
        })
    }

    /// Returns the node whose agent has sent a request. Only a server may forward a request in
    /// another node's name.
    fn origin(&self, caller: &Caller, forwarded: Option<EcoString>) -> EcoString {
        let party = &caller.remote.party;
        let is_own = party.datacenter == self.datacenter;
        let node = match forwarded {
            Some(node) if caller.may_be_server || !is_own => node,
            _ => party.name.as_str().into(),
        };
        if is_own {
            return node;
        }
        eco_format!("{node}.{}", party.datacenter)
    }

    /// Refuses an agent that is too old. Greetings between datacenters go on, as gossip does, because
    /// they tell the versions.
    fn check_version(&self, caller: &Caller, request: &Request) -> Result<(), NodeError> {
        let party = &caller.remote.party;
        let check = |member: Option<&Member>| {
            member.map_or(Ok(()), |member| check_sender(member, party.generation))
        };
        if party.datacenter == self.datacenter {
            return check(self.cluster.gossip.roster().get(party.node_id));
        }
        match (request, self.cluster.router.datacenters()) {
            (Request::Wan(WanRequest::Hello(_)), _) | (_, None) => Ok(()),
            (_, Some(wan)) => wan.table(|table| {
                let mut servers = table.live_servers(&party.datacenter);
                check(servers.find(|server| server.info.node_id == party.node_id))
            }),
        }
    }

    /// Whether gossip lists a later process of the caller's node as alive. Generation 0 is unknown.
    fn has_restarted(&self, caller: &Caller) -> bool {
        let party = &caller.remote.party;
        let is_later = |member: &Member| {
            member.status == MemberStatus::Alive
                && (1..member.info.generation).contains(&party.generation)
        };
        let roster = self.cluster.gossip.roster();
        roster.get(party.node_id).is_some_and(is_later)
    }

    /// Like [`Self::start`], after checking which datacenter a request comes from and is for.
    ///
    /// A server of another datacenter may ask for the table, send what its users could, and read with
    /// a [`Pass`]. It cannot address a third datacenter.
    fn start_for(
        self: Arc<Self>,
        caller: Caller,
        (target, mut user, mut envelope): (Option<Target>, ApiCaller, Envelope),
    ) -> Result<Reply, Refusal> {
        let from = &caller.remote.party.datacenter;
        let wan = self.cluster.router.datacenters();
        let is_proven = caller.certified == Certified::Server || self.tls.lets_plain_be_server();
        if let (Request::Wan(WanRequest::Hello(hello)), Some(wan)) = (&envelope.request, wan) {
            let greeting = wan.greet(hello, is_proven && hello.claim.name == *from);
            return Ok(reply(ready(Response::Greeting(Box::new(greeting)))));
        }
        let own = &self.datacenter;
        let is_own = from == own;
        let Some(target) = target else {
            if is_own {
                user.is_server = (user.is_server || is_probe(&user, &envelope))
                    && is_server(&self.cluster.gossip, &caller);
                return self.start(caller, user, envelope);
            }
            let why = format!("this server is in the datacenter {own}, not in {from}");
            return Err(Refusal::new(why));
        };
        let class = envelope.request.row().class;
        if matches!(class, Class::Direct | Class::Internal) {
            let text = "raft, bootstrap and enrolment requests do not cross datacenters";
            return Ok(failure(NodeError::Invalid(text.to_owned())));
        }
        let refused = match (target.clusters, wan) {
            (None, _) if is_own => None,
            (Some(clusters), Some(wan)) if target.datacenter == own.as_str() => {
                let refused = wan.admit_request(from, clusters, is_proven).err();
                refused.or_else(|| {
                    self.lacks_leader(&envelope.request)
                        .then_some(Response::NotLeader)
                })
            }
            _ => Some(Response::NotLinked(format!(
                "a server of {own} answers there"
            ))),
        };
        if let Some(refused) = refused {
            return Ok(reply(ready(refused)));
        }
        let shows_pass = Pass::is_shown_by(&user) && matches!(envelope.request, Request::Select(_));
        user.is_server &= shows_pass && caller.certified == Certified::Server && !is_own;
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
        needs_leader && self.local.raft().contact().leader.is_none()
    }

    /// Whether the caller is a server in the raft configuration.
    fn is_peer(&self, caller: &Caller) -> bool {
        let peers = self.local.raft().status().peers;
        caller.may_be_server
            && peers
                .iter()
                .any(|entry| entry.peer.node_id == caller.remote.party.node_id)
    }

    /// Refuses a caller whose address is not admitted. A certificate stands in for a private address.
    fn check_address(&self, caller: &Caller, request: &Request) -> Result<(), Refusal> {
        let gossip = &self.cluster.gossip;
        let ip = caller.remote.addr.ip().to_canonical();
        let is_own = caller.remote.party.datacenter == self.datacenter;
        let is_known = || self.tls.takes_tls_only() || gossip.has_member_at(ip);
        let (is_admitted, setting) = match self.cluster.router.datacenters() {
            Some(wan) if !is_own => (wan.admits(ip, request), "serf_wan_allowed_cidrs"),
            _ => (
                gossip.trust().admits(ip, is_known),
                "serf_lan_allowed_cidrs",
            ),
        };
        if is_admitted {
            return Ok(());
        }
        Err(Refusal::new(format!(
            "this server does not admit the address {ip}; list its network in {setting}, or if \
             that is unset, name the machine in this server's join settings or `quorate join`"
        )))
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
}

impl Dispatch for ServerPort {
    fn dispatch(self: Arc<Self>, caller: Caller, payload: Bytes) -> Work {
        quorate_base::telemetry::series::RPC_REQUEST.count();
        let decoded = protocol::decode_request(&payload).map_err(malformed);
        let started = decoded.and_then(|(target, user, envelope)| {
            self.check_address(&caller, &envelope.request)?;
            if let Err(too_old) = self.check_version(&caller, &envelope.request) {
                return Ok(failure(too_old).into());
            }
            let runtime = is_heavy(&envelope.request).then(runtime::for_users);
            let is_cancellable = matches!(
                envelope.request,
                Request::Select(_) | Request::Read(_) | Request::PullAcls(_)
            );
            let lane = match &envelope.request {
                Request::RenewSession(_) => Lane::Renewals,
                request if request.is_blocking_read() => Lane::Budgeted,
                _ => Lane::Ordinary,
            };
            Ok(Work {
                lane,
                reply: self.start_for(caller, (target, user, envelope))?,
                runtime,
                is_cancellable,
            })
        });
        started.unwrap_or_else(|refusal| ready(Err(refusal)).boxed().into())
    }

    fn servers(&self) -> Vec<(String, IpAddr)> {
        // A new server is only in gossip, and after a restart raft knows the others first.
        let members = self.cluster.gossip.servers();
        let peers = self.local.raft().status().peers;
        let in_gossip = alive_servers(&members)
            .map(|(member, role)| (member.info.name.to_string(), role.rpc_addr.ip()));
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
fn answer(
    port: Arc<ServerPort>,
    user: ApiCaller,
    is_last_hop: bool,
    request: Request,
) -> impl Future<Output = Response> {
    async move {
        let router = &port.cluster.router;
        let local = &port.local;
        let workers = router.workers().for_caller(&user);
        let due = tokio::time::Instant::now() + request.wait();
        let mut response = if is_last_hop {
            match write_turn(&workers, Some(local), &user, &request).await {
                Ok(_turn) => local.answer(None, &user, &request).await,
                Err(error) => Response::Failed(error),
            }
        } else {
            Box::pin(forward(router, local, user, request)).await
        };
        let encoded = local.encode_result(&mut response, &workers, due).await;
        encoded.map_or_else(Response::Failed, |()| response)
    }
}

/// Routes the request of a client.
fn forward(
    router: &Router,
    local: &Local,
    user: ApiCaller,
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

/// Whether a request may be another server's probe. Probes name no caller.
const fn is_probe(user: &ApiCaller, envelope: &Envelope) -> bool {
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
        | Request::StreamKeys(_)
        | Request::PullAcls(_)
        | Request::AskPrimary(_)
        | Request::Fleet(_)
        | Request::Write(Command::Txn(_)) => true,
        _ => false,
    }
}

fn reply(response: impl Future<Output = Response> + Send + 'static) -> Reply {
    let encoded = response.map(|response| protocol::encode(&response).map_err(malformed));
    encoded.boxed()
}

fn failure(error: NodeError) -> Reply {
    reply(ready(Response::Failed(error)))
}

fn malformed(error: impl std::error::Error) -> Refusal {
    Refusal::new(error.to_string())
}
