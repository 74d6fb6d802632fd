//! The server's side of an enrolment. Only the leader decides; the others point to it, or relay.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use quorate_api::NodeError;
use quorate_api::enrolment::Operation;
use quorate_api::login::Failure;
use quorate_autojoin::bootstrap::Predecessors;
use quorate_base::acl::{ApiCaller, Authorizer, Kind, Object, Secret};
use quorate_base::host::{Clock, LogLimiter, lock};
use quorate_base::log::{debug, info, warn};
use quorate_base::tls::{self, Channel, Tls};
use quorate_base::types::duration::millis;
use quorate_base::types::{Announcement, ClusterId, ErrorKind, RaftId, Warning};
use quorate_directory::Directory;
use quorate_gossip::Gossip;
use quorate_gossip::members::alive_servers;
use quorate_pki::NodeCertificate;
use quorate_raft::{Freshness, Raft};
use quorate_state::enrolment::{Change, GroupMember, Method, NodeCa};
use quorate_state::{Applied, Command, EnrolmentCommand};
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, sleep_until, timeout};

use super::admission::refusals::{Refusals, RefusedNode};
use super::admission::relay::relay;
use super::admission::repeats::Repeats;
use super::backoff::Returns;
use super::decide::Origin;
use super::duties::Records;
use super::groups::review::Findings;
use super::message::{self, Caller, Proof, Request};
use super::policy::{Policies, Policy};
use super::remedy;
use super::response::{self, Details, Grant, Reply, Response};
use super::rights::majority::{Comparison, Digests};
use super::rules::{Denial, refused};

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
pub trait Server: Sync {
    /// The rights of a caller.
    fn authorize(&self, caller: &ApiCaller) -> Result<Arc<Authorizer>, NodeError>;

    /// Writes a command if this server is the leader.
    fn commit(&self, command: Command) -> impl Future<Output = Result<Applied, NodeError>> + Send;

    /// Waits until every live server has what was committed.
    fn reach_live_servers(&self) -> impl Future<Output = Result<(), NodeError>> + Send;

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
pub struct Issuer {
    pub(super) policy: Policies,
    predecessors: watch::Receiver<Predecessors>,
    pub(super) raft: Raft,
    pub(super) gossip: Gossip,
    pub(super) clock: Arc<Clock>,
    pub tls: Tls,
    pub(super) directory: Directory,
    connections: Semaphore,
    next_turn: Mutex<Instant>,
    pub(super) returns: Mutex<Returns>,
    pub(super) repeats: Mutex<Repeats>,
    /// Held while links between CAs are added, so that concurrent enrolments add each once.
    pub(super) ca_turn: tokio::sync::Mutex<()>,
    /// Held while a group is changed, so that no change overwrites another.
    pub(super) group_turn: tokio::sync::Mutex<()>,
    pub(super) refusals: Mutex<LogLimiter<String>>,
    pub(super) refused_nodes: Mutex<Refusals>,
    /// The hosts that have asked to enrol while this server was in no cluster.
    waiting: Mutex<BTreeSet<IpAddr>>,
    /// The last other cluster that a joiner said it belongs to, and when.
    stranger: Mutex<Option<(ClusterId, Instant)>>,
    pub(super) comparison: Mutex<Comparison>,
    /// What this server has found as the leader, by group.
    pub(super) reviews: Mutex<BTreeMap<String, Findings>>,
    /// See [`Self::tell_nodes`].
    pub(super) has_news: AtomicBool,
    pub(super) is_asked_for_stage: AtomicBool,
    pub rereads: super::rotation::rereads::Rereads,
    reduced_by_reload: AtomicUsize,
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
    pub fn new(
        policy: Policy,
        directory: Directory,
        raft: Raft,
        gossip: Gossip,
        clock: Arc<Clock>,
        tls: Tls,
        predecessors: watch::Receiver<Predecessors>,
    ) -> Result<Arc<Self>, tls::TlsError> {
        let issuer = Arc::new(Self {
            policy: Policies::new(policy, raft.clone()),
            directory,
            predecessors,
            raft,
            gossip,
            clock,
            tls,
            connections: Semaphore::new(CONNECTIONS_MAX),
            next_turn: Mutex::new(Instant::now()),
            returns: Mutex::default(),
            repeats: Mutex::default(),
            ca_turn: tokio::sync::Mutex::default(),
            group_turn: tokio::sync::Mutex::default(),
            refusals: Mutex::default(),
            refused_nodes: Mutex::default(),
            waiting: Mutex::default(),
            stranger: Mutex::default(),
            comparison: Mutex::default(),
            reviews: Mutex::default(),
            has_news: AtomicBool::new(false),
            is_asked_for_stage: AtomicBool::new(false),
            rereads: super::rotation::rereads::Rereads::default(),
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
    pub fn reload(self: &Arc<Self>, files: Policy) {
        let before = self.policy.current();
        self.policy.reload(files);
        let nodes = self.count_reduced(&before);
        if nodes > 0 {
            warn!(target: "agent.server", nodes, "the new rules take rights from running nodes");
        }
        self.reduced_by_reload.store(nodes, Ordering::Relaxed);
        if let Err(error) = self.admit_nodes() {
            warn!(target: "agent.server", %error, "cannot accept enrolments");
        }
    }

    /// How many running nodes have fewer rights under the rules of the last reload.
    pub fn reduced_by_reload(&self) -> usize {
        self.reduced_by_reload.load(Ordering::Relaxed)
    }

    fn admit_nodes(self: &Arc<Self>) -> Result<(), tls::TlsError> {
        if !self.policy.of_files().enrols() {
            return Ok(());
        }
        self.tls
            .admit_nodes(Arc::new(Records(Arc::downgrade(self))))
    }

    /// How long a new certificate is valid.
    pub(super) fn lifetime_ms(&self) -> u64 {
        let files = self.policy.of_files();
        millis(files.settings.secure_join.certificate_ttl())
    }

    /// Whether a client on this host has asked to enrol before the bootstrap. It has no gossip key
    /// until then, so it seems to have a wrong one.
    pub fn is_awaited_by(&self, host: IpAddr) -> bool {
        lock(&self.waiting).contains(&host.to_canonical())
    }

    /// The cluster of a client that has asked to enrol `within` this time, unless this cluster
    /// replaces it. If the gossip keys differ, nothing else shows that cluster's id.
    pub fn other_cluster(&self, within: Duration) -> Option<ClusterId> {
        let (cluster, at) = (*lock(&self.stranger))?;
        (at.elapsed() < within && !self.predecessors.borrow().contains(cluster)).then_some(cluster)
    }

    /// A join source may list the joiner under the address that it calls from, or under the one that it
    /// advertises.
    fn note_joiner(&self, request: &Request, caller: &Caller) {
        let own = self.gossip.own();
        if self.origin(request, &own) == Origin::Elsewhere {
            *lock(&self.stranger) = request.cluster.zip(Some(Instant::now()));
        }
        let is_blank = own.cluster.is_none();
        let mut waiting = lock(&self.waiting);
        if is_blank && waiting.len() < WAITING_MAX {
            waiting.extend([caller.advertised(), caller.addr.ip().to_canonical()]);
        }
    }

    /// Serves one enrolment.
    pub async fn serve(&self, server: &impl Server, channel: Channel, from: SocketAddr) {
        let Channel {
            mut stream,
            challenge,
        } = channel;
        let Ok(_open) = self.connections.try_acquire() else {
            return debug!(addr = %from, "enrolment refused: limit reached");
        };
        let exchange = async {
            let received = timeout(REQUEST_TIMEOUT, message::receive_request(&mut stream, from));
            let (request, caller) = &received.await??;
            self.note_joiner(request, caller);
            let response = Box::pin(async {
                let reply = self.respond(server, request, &challenge, caller).await;
                match reply.response {
                    Response::Redirect(leader) if caller.needs_relay => {
                        let relayed = relay(server, leader, (request, &challenge, caller)).await;
                        relayed.unwrap_or(reply)
                    }
                    _ => reply,
                }
            });
            response::send(&mut stream, response).await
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
                lock(&self.refused_nodes).forget(request.node_id, caller.advertised());
                reply
            }
            Err(mut denial) => {
                if denial.other_name.is_none()
                    && let Some(former) = self.former_name(request, caller)
                {
                    denial.remedy = Some(remedy::keep_name(&request.name, &former));
                    denial.other_name = Some(former);
                }
                self.report_denial(request, caller, denial)
            }
        }
    }

    /// The warning about the nodes that this server has lately refused as the leader.
    pub fn refusal_warning(&self) -> Option<Warning> {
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
            lock(&self.refused_nodes).note(RefusedNode {
                name: request.name.clone(),
                node_id: request.node_id,
                address: caller.advertised(),
                error: format!("{failure} (from {})", caller.addr.ip()),
                remedy: denial.remedy.clone(),
                at: Instant::now(),
            });
        }
        quorate_base::telemetry::series::ENROLMENT_REFUSED.count();
        let key = format!("{failure}{detail}");
        if lock(&self.refusals).allow(key, Instant::now()).is_some() {
            let (member, error) = (request.name.as_str(), failure.to_string());
            warn!(target: "agent.server", member, addr = %caller.addr, error, detail = &**detail, "node not enrolled");
        }
    }

    /// Returns what the joiner learns of a denial.
    fn report_denial(&self, request: &Request, caller: &Caller, denial: Denial) -> Reply {
        // Until the backup is restored, the servers know none of the replaced cluster's clients.
        let origin = self.origin(request, &self.gossip.own());
        if !denial.is_waiting && origin != (Origin::Predecessor { may_follow: false }) {
            self.note_denial(request, caller, &denial);
        }
        let is_throttled = matches!(denial.failure, Failure::Throttled(_));
        let response = match (denial.failure, denial.other_name) {
            (Failure::Refused(reason), Some(name)) => Response::OtherName(name, reason),
            (Failure::Refused(reason), None) => Response::Refused(reason),
            (Failure::Unavailable(_), _) if denial.lacks_quorum => Response::NoLeader,
            (Failure::Unavailable(reason) | Failure::Throttled(reason), _) => {
                Response::Unavailable(reason)
            }
        };
        Reply {
            remedy: denial.remedy,
            retry_after: denial.retry_after,
            is_throttled,
            ..response.into()
        }
    }

    pub(super) fn is_server(&self, name: &str) -> bool {
        let peers = self.raft.status().peers;
        peers
            .iter()
            .any(|it| it.peer.name.eq_ignore_ascii_case(name))
    }

    pub(super) fn origin(&self, request: &Request, own: &Announcement) -> Origin {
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

    pub(super) fn grant(&self, request: &Request, ca: &NodeCa) -> Result<Reply, Denial> {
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
        let servers = alive_servers(&members).map(|(server, _)| server.info.gossip_addr);
        // Without ACLs that deny, `auto_encrypt` admits anyone.
        let gets_secrets = record.method != Method::AutoEncrypt;
        let grant = Grant {
            certificate: certificate.map_err(|error| refused(error.to_string()))?,
            lifetime_ms,
            server_cas: self.tls.server_cas(),
            servers: servers.collect(),
            gossip_keys: self.gossip.keys().filter(|_| gets_secrets),
            token: token
                .and_then(Object::token)
                .map(|it| it.secret.expose().to_owned()),
        };
        Ok(Reply {
            machine: GroupMember::of(record).and_then(|member| member.machine),
            details: Some(Details {
                method: Some(record.method.clone()),
                ca_links: state.ca_links().map(|(_, link)| link.clone()).collect(),
            }),
            ..Response::Granted(Box::new(grant)).into()
        })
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
