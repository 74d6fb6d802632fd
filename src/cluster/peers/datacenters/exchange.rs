//! Both sides of the exchange of tables.
//!
//! The side that answers believes nothing: it only notes the caller's address, and connects back.
//! The side that asks verifies the certificate for the name of the datacenter. Without mutual TLS,
//! both prove a common gossip key.

use std::hash::{DefaultHasher, Hasher as _};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use quorate_api::{ErrorKind, NodeError};
use quorate_autojoin::peers::datacenters::{
    Claim, Contact, ExchangeFailure, ExchangeFailureKind, Listed, Met, Rejection,
};
use quorate_base::host::lock;
use quorate_base::tls::Fault;
use quorate_base::types::{ClusterId, Datacenter, Member, NodeId, chain};
use quorate_server::protocol::call::{self, CallError};
use quorate_server::protocol::wan::{Greeting, Hello, WanRequest, Welcome};
use quorate_server::protocol::{self, Request, Response};
use quorate_server::rpc::{HelloError, Pool, RpcError};
use tokio::time::Instant;

use super::{Datacenters, Neighbour};

/// The timeout of an exchange. It allows TCP, TLS, the handshake and the request half a second each,
/// and one lost packet. It leaves a read time for another server within `rpc_hold_timeout`.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The associated data of the two proofs, so that neither can stand for the other or for gossip.
const ASKS: &[u8] = b"quorate datacenter hello";
const ANSWERS: &[u8] = b"quorate datacenter welcome";

/// Why an exchange failed.
enum Failure {
    Call(CallError),
    /// A server of this datacenter answered instead of the expected one.
    Misplaced(Datacenter),
    /// That datacenter rejects this one.
    Theirs(Datacenter, Rejection),
    /// `serf_wan_allowed_cidrs` excludes the address.
    NotAllowed,
    /// This server rejects that claim.
    Ours(Box<Claim>, Rejection),
}

impl Datacenters {
    /// Notes that all live servers of this cluster know of a predecessor whose clients are held.
    pub fn note_shared_hold(&self, held: ClusterId) {
        *lock(&self.shared_hold) = Some(held);
    }

    fn claim(&self, cluster: ClusterId) -> Claim {
        let predecessors = self.inputs.membership.predecessors();
        let mut replaces = predecessors.clusters();
        // A link reaches all servers, and one that lacks the hold would answer from an empty state.
        let unshared = predecessors
            .held()
            .filter(|held| Some(*held) != *lock(&self.shared_hold));
        replaces.retain(|replaced| Some(*replaced) != unshared);
        replaces.extend(*lock(&self.replaces));
        Claim {
            name: self.own.clone(),
            cluster,
            addr: self.addr,
            removal: lock(&self.table).removal(cluster),
            replaces,
        }
    }

    /// Whether certificates decide who may join.
    fn is_certified(&self) -> bool {
        self.inputs.tls.dials_tls() && !self.inputs.tls.lets_plain_be_server()
    }

    fn prove(&self, context: &[u8], nonce: u64) -> Option<Vec<u8>> {
        let keys = self.inputs.gossip.keys()?;
        let mut proof = Vec::new();
        keys.own()
            .encrypt(context, &nonce.to_be_bytes(), &mut proof)?;
        Some(proof)
    }

    fn is_proof(&self, context: &[u8], nonce: u64, proof: Option<&[u8]>) -> bool {
        match (self.inputs.gossip.keys(), proof) {
            (Some(keys), Some(proof)) => {
                let decrypted = keys.decrypt(context, proof);
                decrypted.is_ok_and(|decrypted| decrypted.text == nonce.to_be_bytes())
            }
            (keys, proof) => keys.is_none() && proof.is_none(),
        }
    }

    /// Whether a server of another datacenter may send this request from this address.
    pub fn admits(&self, ip: IpAddr, request: &Request) -> bool {
        let has_key = matches!(request, Request::Wan(WanRequest::Hello(hello))
            if hello.proof.is_some() && self.is_proof(ASKS, hello.nonce, hello.proof.as_deref()));
        if has_key {
            self.trust.name(ip);
        }
        self.trust.admits(ip, || self.inputs.tls.takes_tls_only())
    }

    /// This server's cluster, if it takes part.
    fn ready(&self) -> Result<ClusterId, Rejection> {
        if self.is_closed {
            return Err(Rejection::Closed);
        }
        self.cluster().ok_or(Rejection::NoCluster)
    }

    /// Checks a request from the cluster `from`, which calls itself `name`, for the cluster `to`.
    /// `is_proven` is false if the caller lacks a certificate that it would need for that name.
    ///
    /// # Errors
    /// The response that refuses the request.
    pub(crate) fn admit_request(
        &self,
        name: &Datacenter,
        (to, from): (ClusterId, ClusterId),
        is_proven: bool,
    ) -> Result<(), Response> {
        let own = self
            .ready()
            .map_err(|why| Response::NotLinked(why.to_string()))?;
        if own != to {
            return Err(Response::NotLinked(format!("it is in cluster {own} now")));
        }
        let claim = Claim {
            name: name.clone(),
            cluster: from,
            addr: self.addr,
            removal: 0,
            replaces: Vec::new(),
        };
        let proven = is_proven.then_some(()).ok_or(Rejection::Certificate);
        let judged = proven.and_then(|()| lock(&self.table).judge(own, &claim));
        judged.map_err(|why| Response::NotLinked(format!("it refuses {name}: {why}")))?;
        // Other datacenters must not see an empty cluster either, or write what the restore would undo.
        let held = self.inputs.membership.predecessors().held();
        held.map_or(Ok(()), |_| {
            let own = &self.own;
            let why = format!(
                "datacenter {own} is being recovered, and serves once its data is restored"
            );
            Err(Response::Failed(NodeError::Failed(why)))
        })
    }

    /// Answers another server. `is_proven` is as for [`Self::admit_request`].
    pub fn greet(&self, hello: &Hello, is_proven: bool) -> Greeting {
        Greeting {
            name: self.own.clone(),
            outcome: self.welcome(hello, is_proven),
        }
    }

    fn welcome(&self, hello: &Hello, is_proven: bool) -> Result<Welcome, Rejection> {
        let claim = &hello.claim;
        let is_neighbour = Some(claim.cluster) == self.cluster() && claim.name == self.own;
        lock(&self.neighbours).has_invited |= is_neighbour && hello.invites;
        let own = self.ready()?;
        let has_key = self.is_proof(ASKS, hello.nonce, hello.proof.as_deref());
        // The keys of linked datacenters may differ later, because each rotates its own.
        let is_known = is_neighbour || self.cluster_of(claim.name.as_str()) == Some(claim.cluster);
        if !has_key && !is_known && !self.is_certified() {
            return Err(Rejection::Key);
        }
        let servers = self.own_servers(false);
        let now = self.started.elapsed();
        let listing = self.table(|table| {
            let judged = table.judge(own, claim);
            // A second cluster of one name is called back too, so that this side can warn of it.
            let is_wanted = matches!(judged, Ok(()) | Err(Rejection::Conflict(_)));
            if hello.invites && is_wanted && !is_neighbour {
                table.note_caller(claim, now);
            }
            // Only now, so that the call back finds the wrong certificate and warns of it.
            is_proven.then_some(()).ok_or(Rejection::Certificate)?;
            judged.map(|()| table.listing(servers, now))
        })?;
        let mut hasher = DefaultHasher::new();
        hasher.write(&protocol::encode(&listing).unwrap_or_default());
        let digest = hasher.finish();
        Ok(Welcome {
            claim: self.claim(own),
            proof: if has_key {
                self.prove(ANSWERS, hello.nonce)
            } else {
                None
            },
            digest,
            listing: (digest != hello.digest).then_some(listing),
        })
    }

    /// Sends a hello. Returns the response, and whether that proves the gossip key.
    async fn hello(
        &self,
        own: ClusterId,
        pool: &Pool,
        to: &Contact,
    ) -> Result<(Greeting, bool), Failure> {
        let nonce = rand::random();
        let hello = Hello {
            claim: self.claim(own),
            invites: to.invites,
            digest: to.digest,
            nonce,
            proof: self.prove(ASKS, nonce),
        };
        let greeting = call::hello(hello).send(pool, to.addr, TIMEOUT).await;
        let greeting = greeting.map_err(Failure::Call)?;
        let proves = |welcome: &Welcome| self.is_proof(ANSWERS, nonce, welcome.proof.as_deref());
        let has_key = greeting.outcome.as_ref().is_ok_and(proves);
        Ok((greeting, has_key))
    }

    /// Exchanges tables with a server of the datacenter `name`. Also returns what it has said.
    async fn exchange(
        &self,
        own: ClusterId,
        name: &Datacenter,
        pool: &Pool,
        to: &Contact,
    ) -> Result<(Met, Welcome), Failure> {
        let began = Instant::now();
        let (greeting, has_key) = self.hello(own, pool, to).await?;
        let took = began.elapsed();
        let welcome = match greeting.outcome {
            _ if greeting.name != *name => return Err(Failure::Misplaced(greeting.name)),
            Ok(it) if it.claim.name != *name => return Err(Failure::Misplaced(it.claim.name)),
            Ok(welcome) => welcome,
            Err(rejection) => return Err(Failure::Theirs(greeting.name, rejection)),
        };
        let claim = &welcome.claim;
        let now_ms = self.inputs.host.now_ms();
        let is_trusted = has_key || self.is_certified();
        let admitted = self.update(|table, now| {
            if !is_trusted && !table.expects(claim, to.addr) {
                return Err(Rejection::Key);
            }
            table.admit(own, claim, welcome.listing.as_ref(), now, now_ms)
        });
        let met = Met {
            name: greeting.name,
            digest: welcome.digest,
            took,
        };
        match admitted {
            Ok(()) => Ok((met, welcome)),
            Err(rejection) => Err(Failure::Ours(Box::new(welcome.claim), rejection)),
        }
    }

    /// Like [`Self::exchange`], at a WAN address. If the name is unknown, it is asked for first, on a
    /// connection that is used for nothing else.
    async fn meet(&self, own: ClusterId, to: &mut Contact) -> Result<Met, Failure> {
        if self.trust.forbids(to.addr.ip()) {
            return Err(Failure::NotAllowed);
        }
        self.trust.name(to.addr.ip());
        let name = if let Some(name) = to.name.clone() {
            name
        } else {
            let pool = self.inputs.pool.to_datacenter(None);
            self.hello(own, &pool, to).await?.0.name
        };
        to.name = Some(name.clone());
        let pool = self.pools(&name).small;
        Ok(self.exchange(own, &name, &pool, to).await?.0)
    }

    /// Exchanges tables, and records the outcome.
    pub(super) async fn probe(&self, mut to: Contact) {
        let Ok(own) = self.ready() else { return };
        let met = self.meet(own, &mut to).await;
        let outcome = met.map_err(|failure| self.explain(&to, failure));
        self.update(|table, now| table.record(&to, outcome, now));
    }

    /// Exchanges tables with a server of this cluster, at its LAN address.
    pub(super) async fn ask_neighbour(&self, (id, to): (NodeId, Contact)) {
        let Some(own) = self.cluster() else { return };
        let met = self.exchange(own, &self.own, &self.inputs.pool, &to).await;
        let live = self.live_neighbours();
        let mut neighbours = lock(&self.neighbours);
        let is_closed = matches!(met, Err(Failure::Theirs(_, Rejection::Closed)));
        neighbours.has_answer |= met.is_ok() || is_closed;
        let known = neighbours.asked.entry(id).or_default();
        if is_closed {
            *known = None;
        }
        if let Ok((_, welcome)) = met {
            let reaches = match welcome.listing {
                Some(listing) => listing
                    .links
                    .into_iter()
                    .filter(|listed| listed.silent_hours.is_none())
                    .map(|listed| listed.name)
                    .collect(),
                None => known.take().map_or_default(|neighbour| neighbour.reaches),
            };
            *known = Some(Neighbour {
                addr: welcome.claim.addr,
                digest: welcome.digest,
                reaches,
            });
        }
        // The first to answer may be as new as this server.
        let is_asked = |server: &Member| neighbours.asked.contains_key(&server.info.node_id);
        let has_asked_all = live.iter().all(is_asked);
        neighbours.has_asked_all |= has_asked_all;
    }

    /// Carries out `join -wan`. Unlike a source, it ends a removal, and takes the name of a silent
    /// cluster for another.
    pub async fn join(&self, addr: SocketAddr) -> Result<(), NodeError> {
        let failed = |why: String| NodeError::Failed(format!("cannot join {why}"));
        let own = self.ready();
        let own = own.map_err(|why| failed(format!("another datacenter: {why}")))?;
        let mut to = Contact {
            addr,
            name: None,
            digest: 0,
            invites: true,
        };
        let mut met = self.meet(own, &mut to).await;
        // Each side may have one objection.
        for _ in 0..2 {
            if met
                .as_ref()
                .is_err_and(|failure| self.overrule(own, failure))
            {
                met = self.meet(own, &mut to).await;
            }
        }
        let met = met.map_err(|failure| {
            *lock(&self.replaces) = None;
            failed(self.explain(&to, failure).to_string())
        })?;
        if met.name == self.own && addr == self.addr {
            return Err(NodeError::of_kind(ErrorKind::OwnAddress, &addr.to_string()));
        }
        self.update(|table, now| table.record(&to, Ok(met), now));
        let stored = self.store().await;
        stored.map_err(|error| NodeError::Failed(chain(&error)))
    }

    /// Clears away what an operator may overrule. Returns whether to try again.
    fn overrule(&self, own: ClusterId, failure: &Failure) -> bool {
        let readmit = |cluster, number: u64| {
            self.update(|table, _| table.note_removal(cluster, number.saturating_add(1)));
            true
        };
        match failure {
            Failure::Theirs(_, Rejection::Removed(number)) => readmit(own, *number),
            Failure::Ours(claim, Rejection::Removed(number)) => readmit(claim.cluster, *number),
            Failure::Theirs(_, Rejection::Conflict(first)) => {
                *lock(&self.replaces) = Some(*first);
                true
            }
            Failure::Ours(claim, Rejection::Conflict(_)) => self.update(|table, _| {
                let is_lost = |listed: &Listed| listed.name == claim.name && listed.is_silent();
                table.listed().iter().any(is_lost) && table.force_leave(&claim.name, "*")
            }),
            _ => false,
        }
    }

    fn explain(&self, to: &Contact, failure: Failure) -> ExchangeFailure {
        let kind = |rejection| match rejection {
            Rejection::Conflict(_) => ExchangeFailureKind::Conflict,
            Rejection::NoCluster => ExchangeFailureKind::Waiting,
            _ => ExchangeFailureKind::Refused,
        };
        let (kind, cause) = match failure {
            Failure::Call(CallError::Rpc(error @ RpcError::Refused { .. })) => {
                (ExchangeFailureKind::Refused, chain(&error))
            }
            Failure::Call(CallError::Rpc(error)) => (kind_of(&error), chain(&error)),
            Failure::Call(error) => (ExchangeFailureKind::Unreachable, chain(&error)),
            Failure::NotAllowed => {
                let cause = "it is in none of the networks of serf_wan_allowed_cidrs";
                (ExchangeFailureKind::Refused, cause.to_owned())
            }
            Failure::Misplaced(name) => {
                let cause = format!("a server of {name} answers there");
                (ExchangeFailureKind::Unreachable, cause)
            }
            Failure::Theirs(name, why) => {
                (kind(why), format!("{name} refuses {}: {why}", self.own))
            }
            Failure::Ours(claim, why) => {
                let cause = format!("this server refuses its cluster {}: {why}", claim.cluster);
                (kind(why), cause)
            }
        };
        ExchangeFailure {
            kind,
            name: to.name.clone(),
            addr: to.addr,
            cause,
        }
    }
}

/// Whether an error means that the other side is there, and says no.
pub(crate) fn kind_of(error: &RpcError) -> ExchangeFailureKind {
    match error {
        RpcError::Hello {
            source: HelloError::Tls(fault),
            ..
        } if *fault != Fault::Interrupted => ExchangeFailureKind::Refused,
        _ => ExchangeFailureKind::Unreachable,
    }
}
