//! The server's side of an enrolment. Only the leader decides; the others point to it, or relay.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arc_swap::ArcSwap;
use data_encoding::HEXLOWER;
use quorate_providers::Io;
use ring::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{debug, info, warn};

use super::decide::{self, Holder, Origin};
use super::duties::Records;
use super::lasting::GroupMember;
use super::majority::{Comparison, Digests};
use super::message::{self, Proof, Request};
use super::refusals::{Refusal, Refusals};
use super::relay::relay;
use super::remedy::{not_enabled, refuse};
use super::response::{self, Grant, Reply, Response};
use super::rules::{Admitted, Denial, Rules, refused};
use crate::acl::{self, ApiCaller, Authorizer, Body, Kind, Level, Object, Resource, Secret};
use crate::api::NodeError;
use crate::api::enrolment::Operation;
use crate::bootstrap::Predecessors;
use crate::config::EnrolmentConfig;
use crate::gossip::Gossip;
use crate::host::{Clock, LogLimiter, lock};
use crate::login::Failure;
use crate::raft::{Freshness, Raft};
use crate::state::enrolment::{
    Admission, Basis, Change, Method, NO_RECORD, NodeCa, Record, Replacement, refusal,
};
use crate::state::{Applied, Command, EnrolmentCommand, SERF_HEALTH};
use crate::tls::{self, Channel, NodeCertificate, Tls, sha256};
use crate::types::{
    Announcement, ClusterId, ErrorKind, Health, MemberStatus, NodeId, NodeName, RaftId,
};
use crate::why::Warning;

/// Maximum number of open enrolments. Each may hold 64 KiB.
const CONNECTIONS_MAX: usize = 512;
/// How long a joiner has for its request. It fetches its proof meanwhile.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a whole enrolment may take.
pub(super) const TIMEOUT: Duration = Duration::from_secs(30);
/// The pause between the starts of two decisions: 200 a second, which STS and raft can take.
const SPACING: Duration = Duration::from_millis(5);
/// How long a request waits for an election, so that new clients need no backoff.
const LEADER_WAIT: Duration = Duration::from_secs(3);
/// How long a name counts as in use after an enrolment, until gossip knows the node. A machine that
/// lost the response and then changed its name waits this long too, and then for its backoff.
pub(super) const JOINING_MS: u64 = 20_000;
/// How many addresses that wait for the bootstrap are remembered: two for each node of the largest
/// supported cluster.
const WAITING_MAX: usize = 20_000;
/// Maximum number of further names and addresses in a certificate.
const SANS_MAX: usize = 64;

/// What the issuer needs from the request path of its server.
pub(crate) trait Server: Sync {
    /// The rights of a caller.
    fn authorize(&self, caller: &ApiCaller) -> Result<Arc<Authorizer>, NodeError>;

    /// Whether all servers run version 0.4 or later.
    fn has_version_0_4(&self) -> bool;

    /// Writes a command if this server is the leader.
    fn commit(&self, command: Command) -> impl Future<Output = Result<Applied, NodeError>> + Send;

    /// Waits until every live server has what was committed.
    fn reach_live_servers(&self) -> impl Future<Output = Result<(), NodeError>> + Send;

    /// Whether all servers run version 0.5 or later.
    fn has_version_0_5(&self) -> bool;

    /// The settings that a majority of the voters has, and one of those voters.
    fn digests_of_majority(
        &self,
        own: Digests,
    ) -> impl Future<Output = Option<(Digests, RaftId)>> + Send;

    /// Lets another live server carry out an operation, and returns its result in JSON.
    fn ask_another(&self, operation: Operation) -> impl Future<Output = Option<Secret>> + Send;

    /// The same at the leader. Gives up when the leader changes.
    fn ask_leader(
        &self,
        leader: SocketAddr,
        operation: Operation,
    ) -> impl Future<Output = Option<Secret>> + Send;
}

/// Admits nodes and signs their certificates.
#[derive(Debug)]
pub(crate) struct Issuer {
    pub(super) policy: ArcSwap<Policy>,
    predecessors: watch::Receiver<Predecessors>,
    pub(super) raft: Raft,
    pub(super) gossip: Gossip,
    pub(super) clock: Arc<Clock>,
    pub(super) tls: Tls,
    pub(super) io: Io,
    connections: Semaphore,
    next_turn: Mutex<Instant>,
    pub(super) refusals: Mutex<LogLimiter<String>>,
    refused_nodes: Mutex<Refusals>,
    /// The hosts that have asked to enrol while this server was in no cluster.
    waiting: Mutex<BTreeSet<IpAddr>>,
    /// The last other cluster that a joiner said it belongs to, and when.
    stranger: Mutex<Option<(ClusterId, Instant)>>,
    pub(super) comparison: Mutex<Comparison>,
    reduced_by_reload: AtomicUsize,
}

/// Whom the servers admit. A reload replaces it.
#[derive(Debug)]
pub(crate) struct Policy {
    pub(crate) settings: EnrolmentConfig,
    pub(crate) rules: Rules,
}

/// The connection and the process that a request comes from.
#[derive(Serialize, Deserialize)]
pub(super) struct Caller {
    /// As the server that accepted the connection saw it. The caller cannot state it.
    pub(super) addr: SocketAddr,
    /// Unknown for clients of version 0.3.
    generation: Option<u64>,
    pub(super) former_key: Option<Vec<u8>>,
    pub(super) wants_review: bool,
}

impl From<NodeError> for Denial {
    fn from(error: NodeError) -> Self {
        if error.is_refusal() {
            return refused(error.to_string());
        }
        Self {
            lacks_quorum: matches!(error.kind(), ErrorKind::NoLeader | ErrorKind::Other),
            ..Failure::Unavailable(error.to_string()).into()
        }
    }
}

impl Issuer {
    /// Creates the issuer. If the settings admit nodes, `tls` accepts them from now on.
    pub(crate) fn new(
        policy: Policy,
        io: Io,
        raft: Raft,
        gossip: Gossip,
        clock: Arc<Clock>,
        tls: Tls,
        predecessors: watch::Receiver<Predecessors>,
    ) -> Result<Arc<Self>, tls::TlsError> {
        let issuer = Arc::new(Self {
            policy: ArcSwap::from_pointee(policy),
            io,
            predecessors,
            raft,
            gossip,
            clock,
            tls,
            connections: Semaphore::new(CONNECTIONS_MAX),
            next_turn: Mutex::new(Instant::now()),
            refusals: Mutex::default(),
            refused_nodes: Mutex::default(),
            waiting: Mutex::default(),
            stranger: Mutex::default(),
            comparison: Mutex::default(),
            reduced_by_reload: AtomicUsize::new(0),
        });
        issuer.admit_nodes()?;
        // Weak, because gossip must not keep raft alive.
        let weak = Arc::downgrade(&issuer);
        issuer
            .gossip
            .set_name_owners(move |name| weak.upgrade()?.raft.shared_state().enrolled_id(name));
        Ok(issuer)
    }

    /// Applies reloaded settings to all further enrolments and renewals.
    pub(crate) fn reload(self: &Arc<Self>, settings: EnrolmentConfig, rules: Rules) {
        let nodes = self.count_reduced(&settings.secure_join.rules);
        if nodes > 0 {
            warn!(target: "agent.server", nodes, "the new rules take rights from running nodes");
        }
        self.reduced_by_reload.store(nodes, Ordering::Relaxed);
        self.policy.store(Arc::new(Policy { settings, rules }));
        if let Err(error) = self.admit_nodes() {
            warn!(target: "agent.server", %error, "cannot accept enrolments");
        }
    }

    /// How many running nodes have fewer rights under the rules of the last reload.
    pub(crate) fn reduced_by_reload(&self) -> usize {
        self.reduced_by_reload.load(Ordering::Relaxed)
    }

    fn admit_nodes(self: &Arc<Self>) -> Result<(), tls::TlsError> {
        if !self.policy.load().settings.admits_nodes() {
            return Ok(());
        }
        self.tls
            .admit_nodes(Arc::new(Records(Arc::downgrade(self))))
    }

    /// How long a new certificate is valid.
    pub(super) fn lifetime_ms(&self) -> u64 {
        let lifetime = self.policy.load().settings.secure_join.certificate_ttl();
        lifetime.as_millis().try_into().unwrap_or_default()
    }

    /// Whether a client on this host has asked to enrol before the bootstrap. It has no gossip key
    /// until then, so it seems to have a wrong one.
    pub(crate) fn is_awaited_by(&self, host: IpAddr) -> bool {
        lock(&self.waiting).contains(&host.to_canonical())
    }

    /// The cluster of a client that has asked to enrol `within` this time, unless this cluster
    /// replaces it. If the gossip keys differ, nothing else shows that cluster's id.
    pub(crate) fn other_cluster(&self, within: Duration) -> Option<ClusterId> {
        let (cluster, at) = (*lock(&self.stranger))?;
        (at.elapsed() < within && !self.predecessors.borrow().contains(cluster)).then_some(cluster)
    }

    /// A join source may list the joiner under the `host` that it calls from, or under the address
    /// that it has `advertised`.
    fn note_joiner(&self, request: &Request, host: IpAddr, advertised: Option<IpAddr>) {
        let own = self.gossip.own();
        if self.origin(request, &own) == Origin::Elsewhere {
            *lock(&self.stranger) = request.cluster.zip(Some(Instant::now()));
        }
        let is_blank = own.cluster.is_none();
        let mut waiting = lock(&self.waiting);
        if is_blank && waiting.len() < WAITING_MAX {
            waiting.extend(advertised.iter().chain([&host]).map(IpAddr::to_canonical));
        }
    }

    /// Serves one enrolment.
    pub(crate) async fn serve(&self, server: &impl Server, channel: Channel, from: SocketAddr) {
        let Channel {
            mut stream,
            challenge,
            has_heartbeats,
        } = channel;
        let Ok(_open) = self.connections.try_acquire() else {
            return debug!(addr = %from, "enrolment refused: limit reached");
        };
        let exchange = async {
            let received = timeout(REQUEST_TIMEOUT, message::receive_request(&mut stream));
            let (request, additions) = received.await??;
            self.note_joiner(&request, from.ip(), additions.advertised);
            let caller = &Caller {
                addr: from,
                generation: additions.generation,
                former_key: additions.former_key,
                wants_review: additions.wants_review,
            };
            let response = Box::pin(async {
                let reply = self.respond(server, &request, &challenge, caller).await;
                match reply.response {
                    Response::Redirect(leader) if additions.needs_relay => {
                        let relayed = relay(server, leader, (&request, &challenge, caller)).await;
                        relayed.unwrap_or(reply)
                    }
                    _ => reply,
                }
            });
            response::send(&mut stream, has_heartbeats, response).await
        };
        if let Err(error) = timeout(TIMEOUT, exchange)
            .await
            .unwrap_or_else(|it| Err(it.into()))
        {
            debug!(addr = %from, %error, "enrolment broke off");
        }
        tls::linger(&mut stream).await;
    }

    pub(super) async fn respond(
        &self,
        server: &impl Server,
        request: &Request,
        challenge: &[u8; 32],
        caller: &Caller,
    ) -> Reply {
        let mut view = self.raft.view();
        let led = timeout(LEADER_WAIT, view.wait_for(|view| view.leader.is_some())).await;
        match led
            .ok()
            .and_then(Result::ok)
            .map(|it| (it.is_leader, it.leader))
        {
            Some((true, _)) => {}
            Some((false, Some(leader))) => return Response::Redirect(leader).into(),
            _ => return Response::NoLeader.into(),
        }
        let turn = {
            let mut next = lock(&self.next_turn);
            *next = (*next + SPACING).max(Instant::now());
            *next
        };
        sleep_until(turn).await;
        if self.raft.read_barrier(Freshness::Lease).await.is_err() {
            return Response::NoLeader.into();
        }
        match self.enrol(server, request, challenge, caller).await {
            Ok(reply) => {
                lock(&self.refused_nodes).forget(&request.name, request.node_id);
                reply
            }
            Err(mut denial) => {
                denial.other_name = denial
                    .other_name
                    .or_else(|| self.former_name(request, caller));
                self.report_denial(request, caller, denial)
            }
        }
    }

    /// The name under which a renamed machine can go on, because its join token is spent. A copy of a
    /// running machine gets none.
    fn former_name(&self, request: &Request, caller: &Caller) -> Option<NodeName> {
        let former = self.former_record(caller)?;
        let is_free = self.holder(&former.name, request, caller, &former.method) == Holder::Nobody;
        let is_valid =
            former.method == Method::JoinToken && !former.is_revoked && self.renews(&former);
        (is_free && is_valid).then_some(former.name)
    }

    /// The warning about the nodes that this server has lately refused as the leader.
    pub(crate) fn refusal_warning(&self) -> Option<Warning> {
        let is_leader = self.raft.view().borrow().is_leader;
        let mut refused_nodes = lock(&self.refused_nodes);
        if !is_leader {
            // A former leader does not learn whom its successor admits.
            *refused_nodes = Refusals::default();
        }
        refused_nodes.warning()
    }

    /// Counts, logs and remembers a denial.
    fn note_denial(&self, request: &Request, caller: &Caller, denial: &Denial) {
        let Denial {
            failure, detail, ..
        } = denial;
        if !denial.lacks_quorum {
            lock(&self.refused_nodes).note(Refusal {
                name: request.name.clone(),
                node_id: request.node_id,
                other_name: denial.other_name.clone(),
                error: format!("{failure} (from {})", caller.addr.ip()),
                remedy: denial.remedy.clone(),
                at: Instant::now(),
            });
        }
        crate::telemetry::series::ENROLMENT_REFUSED.count();
        let key = format!("{failure}{detail}");
        if lock(&self.refusals).allow(key, Instant::now()).is_some() {
            let (member, error) = (request.name.as_str(), failure.to_string());
            warn!(target: "agent.server", member, addr = %caller.addr, error, detail = &**detail, "node not enrolled");
        }
    }

    /// Returns what the joiner learns of a denial.
    fn report_denial(&self, request: &Request, caller: &Caller, denial: Denial) -> Reply {
        if !denial.is_waiting {
            self.note_denial(request, caller, &denial);
        }
        // Clients of version 0.3 cannot read a name.
        let other_name = denial.other_name.filter(|_| caller.generation.is_some());
        let response = match (denial.failure, other_name) {
            (Failure::Refused(reason), Some(name)) => Response::OtherName(name, reason),
            (Failure::Refused(reason), None) => Response::Refused(reason),
            (Failure::Unavailable(_), _) if denial.lacks_quorum => Response::NoLeader,
            (Failure::Unavailable(reason), _) => Response::Unavailable(reason),
        };
        Reply {
            remedy: denial.remedy,
            retry_after: denial.retry_after,
            ..response.into()
        }
    }

    async fn enrol(
        &self,
        server: &impl Server,
        request: &Request,
        challenge: &[u8; 32],
        caller: &Caller,
    ) -> Result<Reply, Denial> {
        check_form(request, challenge, &self.tls.server_name()).map_err(refused)?;
        let refuse = |reason| refuse(reason, request.name.as_str());
        // Before the rules, which would offer a new name once its platform calls it otherwise.
        if self.is_revoked(request) {
            return Err(refuse(refusal::REVOKED));
        }
        let (admitted, basis) = Box::pin(self.verify(server, request, challenge, caller)).await?;
        let has_token = admitted.method != Method::AutoEncrypt
            && server.authorize(&ApiCaller::default())?.is_enforced();
        let (now_ms, method) = (self.clock.now_ms(), admitted.method.clone());
        let mut admission = Admission {
            is_name_in_use: false,
            token: None,
            basis,
            record: Record {
                name: request.name.clone(),
                public_key: request.public_key.clone(),
                method: admitted.method,
                instance: admitted.instance,
                proofs: admitted.proof.into_iter().collect(),
                accessor: None,
                renewed_ms: now_ms,
                is_revoked: false,
            },
        };
        let links = has_token.then(|| self.links_for(&admission.record, basis));
        admission.token = links.map(|links| node_token(request, links, now_ms));
        let is_upgraded = server.has_version_0_4();
        if !is_upgraded {
            admission.record.method.drop_rule_id();
        }
        // A stranger must not be able to fill the log with refusals.
        let state = self.raft.shared_state();
        let holder = |name: &NodeName| self.holder(name, request, caller, &method);
        let origin = self.origin(request, &self.gossip.own());
        let replaced = decide::admit(state.enrolment(), &mut admission, origin, holder);
        if caller.wants_review && replaced == Err(refusal::OTHER_NAME) {
            Box::pin(self.release_machine(server, request)).await?;
        }
        let mut replaced = replaced.map_err(refuse)?;
        // A renewal would neither spend the new join token nor take its grants.
        if matches!(basis, Basis::JoinToken(_)) {
            replaced.extend(self.renewable_record(request));
        }
        if self.is_server(request.name.as_str()) {
            let remedy = "Set another `node_name` on the client, and restart it.";
            return Err(refused("a server has this name").with_remedy(remedy));
        }
        let is_new =
            !replaced.is_empty() || state.enrolment().record(request.name.as_str()).is_none();
        let change = if is_upgraded {
            self.replacement(server, admission, replaced, request.node_id)
        } else {
            state.enrolment().check(&admission).map_err(refuse)?;
            Change::Admit(admission)
        };
        let ca = self.active_ca(server).await?;
        if let Applied::Refused(reason) = self.change(server, change).await? {
            return Err(refused(reason));
        }
        if is_new {
            info!(target: "agent.server", member = %request.name, "node enrolled");
        }
        self.grant(request, &ca)
    }

    /// Frees the machine that a node has left, while its new one still counts as another node's.
    /// Otherwise two nodes that have swapped their machines would each wait for the other.
    async fn release_machine(
        &self,
        server: &impl Server,
        request: &Request,
    ) -> Result<(), NodeError> {
        let record = self.renewable_record(request);
        if let Some(mut record) = record.filter(|record| !record.instance.is_empty()) {
            record.instance.clear();
            let admission = Admission {
                record,
                basis: Basis::Record,
                token: None,
                is_name_in_use: false,
            };
            self.change(
                server,
                self.replacement(server, admission, Vec::new(), request.node_id),
            )
            .await?;
        }
        Ok(())
    }

    /// The change that admits a node, in the latest form that all servers can apply.
    fn replacement(
        &self,
        server: &impl Server,
        admission: Admission,
        replaced: Vec<Record>,
        id: NodeId,
    ) -> Change {
        let replacement = Box::new(Replacement {
            admission,
            replaced,
            server_cas: self.server_cas(),
        });
        if server.has_version_0_5() {
            return Change::ReplaceWithId(replacement, id);
        }
        Change::Replace(replacement)
    }

    async fn verify(
        &self,
        server: &impl Server,
        request: &Request,
        challenge: &[u8; 32],
        caller: &Caller,
    ) -> Result<(Admitted, Basis), Denial> {
        let (name, policy) = (request.name.as_str(), self.policy.load_full());
        let admitted = match &request.proof {
            Proof::AclToken(token) if policy.settings.auto_encrypt.allow_tls => {
                let rights = server.authorize(&ApiCaller::with_token(token))?;
                let verdict = rights.require(Resource::Node, Level::Write, name);
                let remedy = format!("Give {name} an agent token that may write its node.");
                verdict.map_err(|denial| refused(denial.to_string()).with_remedy(remedy))?;
                Method::AutoEncrypt.into()
            }
            Proof::AclToken(_) => return Err(not_enabled("auto_encrypt.allow_tls")),
            Proof::Platform {
                name: platform,
                bearer,
            } => {
                let proof = Operation::Verify {
                    platform: platform.clone(),
                    bearer: bearer.as_str().into(),
                    challenge: HEXLOWER.encode(challenge),
                    name: name.to_owned(),
                };
                self.verify_anywhere(server, proof).await?
            }
            Proof::JoinToken(secret) => {
                return self.verify_token(request, sha256(secret), caller).await;
            }
            _ if let Some(record) = self.renewable_record(request) => {
                return Ok((record.into(), Basis::Record));
            }
            Proof::Key => return Err(refuse(NO_RECORD, name)),
            Proof::IntroToken(jwt) => policy.rules.check_intro(jwt, name).await?,
        };
        Ok((admitted, Basis::Verified))
    }

    fn is_revoked(&self, request: &Request) -> bool {
        let state = self.raft.shared_state();
        state.enrolment().is_key_revoked(&request.public_key)
    }

    pub(super) fn is_server(&self, name: &str) -> bool {
        let peers = self.raft.status().peers;
        peers
            .iter()
            .any(|it| it.peer.name.eq_ignore_ascii_case(name))
    }

    fn origin(&self, request: &Request, own: &Announcement) -> Origin {
        match request.cluster.zip(own.cluster) {
            Some((theirs, ours)) if theirs != ours => {
                let follow = self.predecessors.borrow().clients_follow(theirs);
                follow.map_or(Origin::Elsewhere, |may_follow| Origin::Predecessor {
                    may_follow,
                })
            }
            _ => Origin::Here,
        }
    }

    fn holder(&self, name: &NodeName, request: &Request, caller: &Caller, by: &Method) -> Holder {
        let (named, state) = (self.gossip.named(name.as_str()), self.raft.shared_state());
        let record = state.enrolment().record(name.as_str());
        // With `auto_encrypt` the joiner has the gossip key, and needs no enrolment to be a member.
        let is_weak = *by == Method::AutoEncrypt && record.is_none_or(|it| it.method == *by);
        // The catalog shows the node id to many, while the generation is that of one process.
        let is_joiner = |says: &Announcement| {
            let is_there = says.gossip_addr.ip() == caller.addr.ip();
            let is_process = caller
                .generation
                .map_or(is_there, |it| it == says.generation);
            says.node_id == request.node_id && says.server().is_none() && (is_process || is_weak)
        };
        let alive = || named.iter().filter(|it| it.status == MemberStatus::Alive);
        // An external node has no agent, and gossip may not know a new or a healthy node yet.
        let is_unlisted = named.iter().all(|it| state.has_lost_name(&it.says)) && !is_weak && {
            let now_ms = self.clock.now_ms();
            let has_failed = state.health(name.as_str(), SERF_HEALTH) == Some(Health::Critical);
            let id = state.node_id(name.as_str()).filter(|_| !has_failed);
            id.is_some_and(|id| id != request.node_id)
                || record.is_some_and(|it| now_ms.abs_diff(it.renewed_ms) < JOINING_MS)
        };
        let is_other = |says| !is_joiner(says) && !state.has_lost_name(says);
        if is_unlisted || alive().any(|it| is_other(&it.says)) {
            Holder::Other
        } else if alive().any(|it| is_joiner(&it.says)) {
            Holder::Joiner
        } else {
            Holder::Nobody
        }
    }

    fn grant(&self, request: &Request, ca: &NodeCa) -> Result<Reply, Denial> {
        let state = self.raft.shared_state();
        let record = state.enrolment().record(request.name.as_str());
        let record = record.filter(|it| it.public_key == request.public_key && !it.is_revoked);
        let record = record.ok_or_else(|| refused("the record was changed meanwhile"))?;
        let lifetime_ms = self.lifetime_ms();
        let certificate = NodeCertificate {
            name: request.name.as_str(),
            public_key: &request.public_key,
            dns_names: &request.dns_names,
            addresses: &request.addresses,
            now_ms: self.clock.now_ms(),
            lifetime: Duration::from_millis(lifetime_ms),
        };
        let certificate = certificate.sign(&ca.certificate, &ca.key);
        let token = record
            .accessor
            .as_ref()
            .and_then(|id| state.acls().get(Kind::Token, id));
        let members = self.gossip.servers();
        let servers = members.iter().filter(|it| it.status == MemberStatus::Alive);
        let servers = servers.filter(|it| it.says.server().is_some());
        // Without ACLs that deny, `auto_encrypt` admits anyone.
        let gets_secrets = record.method != Method::AutoEncrypt;
        let grant = Grant {
            certificate: certificate.map_err(|error| refused(error.to_string()))?,
            lifetime_ms,
            server_cas: self.tls.server_cas(),
            servers: servers.map(|it| it.says.gossip_addr).collect(),
            gossip_keys: self.gossip.keys().filter(|_| gets_secrets),
            token: token
                .and_then(Object::token)
                .map(|it| it.secret.expose().to_owned()),
        };
        Ok(Reply {
            machine: GroupMember::of(record).and_then(|member| member.machine),
            ..Response::Granted(Box::new(grant)).into()
        })
    }

    /// The trusted node CAs, the active one first.
    pub(super) fn cas(&self) -> Vec<NodeCa> {
        let state = self.raft.shared_state();
        state
            .enrolment()
            .cas(self.clock.now_ms())
            .cloned()
            .collect()
    }

    /// Returns the CA that signs. Creates one at the first use, and when half its life is over.
    pub(super) async fn active_ca(&self, server: &impl Server) -> Result<NodeCa, NodeError> {
        let age =
            |ca: &NodeCa| Duration::from_millis(self.clock.now_ms().saturating_sub(ca.created_ms));
        match self.cas().into_iter().next() {
            Some(ca) if age(&ca) < tls::CA_LIFETIME / 2 => return Ok(ca),
            old => self.add_ca(server, old.is_none()).await?,
        };
        self.cas().into_iter().next().ok_or(NodeError::NoLeader)
    }

    pub(super) async fn add_ca(
        &self,
        server: &impl Server,
        is_first: bool,
    ) -> Result<Applied, NodeError> {
        let created_ms = self.clock.now_ms();
        let created = tls::create_ca(created_ms);
        let (certificate, key) = created.map_err(|error| NodeError::Failed(error.to_string()))?;
        let ca = NodeCa {
            certificate,
            key,
            created_ms,
        };
        self.change(server, Change::AddCa { ca, is_first }).await
    }

    pub(super) async fn change(
        &self,
        server: &impl Server,
        change: Change,
    ) -> Result<Applied, NodeError> {
        // Every server deletes what has expired by this time, and uses it for nothing else.
        let (now_ms, change) = (self.clock.earliest_ms(), Box::new(change));
        let expired = self.raft.shared_state().expired_enrolment(now_ms);
        let command = Command::Enrolment(EnrolmentCommand { now_ms, change });
        let applied = server.commit(command).await?;
        let state = self.raft.shared_state();
        let nodes = expired.nodes.iter();
        for member in nodes.filter(|name| state.enrolment().record(name).is_none()) {
            info!(target: "agent.server", member, "deleted the enrolment of a node that is gone");
        }
        let (tokens, cas) = (expired.tokens.len(), expired.cas);
        if tokens + cas > 0 {
            info!(target: "agent.server", tokens, cas, "deleted expired join tokens or node CAs");
        }
        Ok(applied)
    }
}

/// Checks what needs no state: the signature, and the characters of the names.
pub(super) fn check_form(
    request: &Request,
    challenge: &[u8; 32],
    server_name: &str,
) -> Result<(), &'static str> {
    let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, &request.public_key);
    key.verify(&message::signed_text(challenge), &request.signature)
        .map_err(|_wrong| "the request is not signed by its key")?;
    let is_plain = |name: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        name.len() < 254 && name.bytes().all(is_allowed)
    };
    // The name becomes part of claim assertions, which quotes and escapes could alter.
    let has_quotes = request.name.as_str().contains(['"', '\'', '`', '\\']);
    if has_quotes && !matches!(request.proof, Proof::AclToken(_)) {
        return Err("the node name may have no quotes or backslashes");
    }
    let is_unfit = |name: &String| {
        let name = name.trim_end_matches('.');
        !is_plain(name.strip_prefix("*.").unwrap_or(name))
            || name
                .replacen('*', "server", 1)
                .eq_ignore_ascii_case(server_name)
    };
    if request.dns_names.iter().any(is_unfit) {
        return Err("a DNS name of the certificate is invalid, or covers that of the servers");
    }
    if request.dns_names.len() + request.addresses.len() > SANS_MAX {
        return Err("a certificate has at most 64 DNS names and addresses");
    }
    Ok(())
}

fn node_token(request: &Request, links: acl::Links, now_ms: u64) -> Object {
    let uuid = || NodeId::random(rand::random()).to_string();
    let token = acl::Token {
        secret: uuid().as_str().into(),
        links,
        is_local: true,
        created: now_ms.saturating_mul(1_000_000),
        ..acl::Token::default()
    };
    let description = format!("Agent token of the enrolled node {}", request.name);
    Object::new(&uuid(), &description, Body::Token(token))
}
