//! The client's side: enrols before the first join, stores what it gets, and renews it.

use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rcgen::KeyPair;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::decide::{Credentials, Occasion, proves};
use super::exchange::{AgentToken, Client, JoinFailure};
use super::response::Grant;
use crate::acl::Secret;
use crate::api::enrolment::Operation;
use crate::config::ProofKind;
use crate::datadir::{DataDir, DataDirError};
use crate::gossip::{Gossip, Key, Keys};
use crate::host::lock;
use crate::tls::{Fault, Issued, Tls, sha256};
use crate::types::{Announcement, MemberStatus, NodeName, Reason};
use crate::why::Warning;

/// The name of the record in the data directory.
const RECORD: &str = "enrolment";
/// The record with the key for a new name, while [`RECORD`] has credentials for the former one.
const NEXT_RECORD: &str = "enrolment-next";
/// How long a failure is reported, unless an attempt follows: longer than the longest backoff.
const FAILURE_KEPT: Duration = Duration::from_secs(75);
/// After a change at the servers, clients spread their questions over this time for each member. So
/// the leader gets about 100 a second, half of the renewals that it decides.
const SPREAD: Duration = Duration::from_millis(10);
/// How often the certificate is looked at, and the first backoff of a renewal.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum backoff of a renewal. At least a fifth of a day is left when it begins.
const BACKOFF_MAX: Duration = Duration::from_mins(1);
/// A refusal has no code, so the advice names each case by its words.
const NAME_IN_USE: &str = "If another node has this name, the agent gets in by itself soon after \
    that node has stopped; if both should run, set another `node_name`.";

/// What is stored. The key is stored before it is sent, so that a lost response locks nobody out.
#[derive(Clone, Serialize, Deserialize)]
struct Stored {
    name: NodeName,
    /// In PKCS 8.
    key: Vec<u8>,
    held: Option<Held>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Held {
    grant: Grant,
    /// By this machine's clock, which may differ from the server's.
    received_ms: u64,
    renew_ms: u64,
    /// Whether the grant came from `auto_encrypt`, and so says nothing about gossip keys.
    is_certificate_only: bool,
}

/// Why an attempt failed, the warning about it, and when.
type FailedAttempt = (Reason, Warning, Instant);

/// Gets and keeps a client's certificate, gossip keys and agent token.
pub(crate) struct Joiner {
    client: Client,
    dir: DataDir,
    https: Tls,
    stored: Mutex<Stored>,
    /// The name of stored credentials that this run cannot use.
    former: Option<NodeName>,
    /// Whether the leader asks for a renewal, because its CAs or this client's rule have changed.
    has_other_cas: AtomicBool,
    /// The last attempt, if it failed in a way that an operator can repair.
    failure: Mutex<Option<FailedAttempt>>,
    /// Held during an enrolment, so that several join sources cause only one. Has the earliest time
    /// of the next attempt at a successor, and the pause after that.
    turn: tokio::sync::Mutex<(Instant, Duration)>,
}

/// The name under which this data directory was enrolled, if that is not `name`. The directory may
/// then be a copy, so its node id must not be used. Does blocking I/O.
pub(crate) fn former_name(dir: &DataDir, name: &NodeName) -> Option<NodeName> {
    let stored = dir.load::<Stored>(RECORD).ok()??;
    (stored.held.is_some() && !stored.name.is_same(name)).then_some(stored.name)
}

/// The warning for a client that has enrolled, but has no setting that says so any more. Does
/// blocking I/O.
pub(crate) fn unused_enrolment(dir: &DataDir) -> Option<Warning> {
    dir.load::<Stored>(RECORD).ok()??.held?;
    Some(Warning::new(
        "this agent has enrolled, but is no longer configured to use what it was issued",
        "Put `-join-token`, `-join-token-file` or the setting with which it enrolled back, and \
         restart it; a spent token will do. If it should not enrol any more, delete \
         `enrolment.record` in its data directory.",
    ))
}

impl fmt::Debug for Joiner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Joiner").finish_non_exhaustive()
    }
}

impl Joiner {
    /// Loads what an earlier run received, and gives the certificate to TLS. Needs no server.
    ///
    /// # Errors
    /// The stored record cannot be read.
    pub(crate) async fn open(client: Client, dir: DataDir, https: Tls) -> Result<Self, String> {
        let load = |dir: &DataDir| -> Result<[Option<Stored>; 2], DataDirError> {
            Ok([dir.load(RECORD)?, dir.load(NEXT_RECORD)?])
        };
        let [last, next] = dir.work(load).await.map_err(|error| describe(&error))?;
        let name = &client.config.node_name;
        let mut own = last.iter().chain(&next).filter(|it| it.name.is_same(name));
        let mut stored = match own.next() {
            Some(stored) => stored.clone(),
            None => Stored {
                name: name.clone(),
                key: KeyPair::generate()
                    .map_err(|it| it.to_string())?
                    .serialize_der(),
                held: None,
            },
        };
        let is_certificate_only = client.kind == ProofKind::AclToken;
        stored
            .held
            .take_if(|it| it.is_certificate_only != is_certificate_only);
        let unused = last.filter(|_| stored.held.is_none());
        let (former, unused) = unused.and_then(|it| Some((it.name, it.held?))).unzip();
        // The servers are the same, and their CA may be newer than the configured one.
        if let Some(Held { grant, .. }) = unused {
            let learnt = client.tls.learn_cas(grant.server_cas);
            learnt.map_err(|error| error.to_string())?;
        }
        let joiner = Self {
            client,
            dir,
            https,
            stored: Mutex::new(stored.clone()),
            former,
            has_other_cas: AtomicBool::new(false),
            failure: Mutex::default(),
            turn: (Instant::now(), CHECK_INTERVAL).into(),
        };
        joiner.apply(stored)?;
        Ok(joiner)
    }

    /// The keys to start gossip with, given those of the configuration and the keyring file.
    ///
    /// An agent that waits for its keys gets a random one, so that it talks to nobody.
    pub(crate) fn initial_keys(&self, keys: Option<Keys>) -> Option<Keys> {
        match &lock(&self.stored).held {
            _ if self.client.kind == ProofKind::AclToken => keys,
            Some(held) => keys.or_else(|| held.grant.gossip_keys.clone()),
            None => Some(Keys::new(
                Key::new(&rand::random::<[u8; 32]>()).ok()?,
                Vec::new(),
            )),
        }
    }

    /// Whether the agent still has that random key. Members that look for an earlier owner of its
    /// address then seem to have a wrong key.
    pub(crate) fn awaits_keys(&self) -> bool {
        self.client.kind != ProofKind::AclToken && lock(&self.stored).held.is_none()
    }

    /// Whether the gossip keys come from the servers.
    pub(crate) fn gets_keys(&self) -> bool {
        self.client.kind != ProofKind::AclToken
    }

    /// The name under which a rule would admit this machine, once a server has refused its own.
    pub(crate) fn offered_name(&self) -> Option<&NodeName> {
        self.client.offered_name.get()
    }

    /// Connects the agent's token, and gives it the one that is stored.
    pub(crate) fn link(&self, tokens: Box<dyn AgentToken>) {
        self.client.tokens.get_or_init(|| tokens);
        self.publish_token();
    }

    fn publish_token(&self) {
        let held = lock(&self.stored).held.clone();
        let token = held.and_then(|it| it.grant.token);
        if let Some(tokens) = self.client.tokens.get() {
            tokens.set_issued(token.as_deref().map(Secret::from));
        }
    }

    /// Enrols, unless that is done, at the hosts of the gossip addresses `targets`.
    ///
    /// # Errors
    /// The agent cannot join yet. With `auto_encrypt` it always can, as it has the gossip key.
    pub(crate) async fn before_join(
        &self,
        gossip: &Gossip,
        targets: &[SocketAddr],
    ) -> Result<(), JoinFailure> {
        let _turn = self.turn.lock().await;
        if !self.proves(gossip, Occasion::BeforeJoin, false) {
            return Ok(());
        }
        let enrolled = self
            .enrol(gossip, self.client.server_ports(targets), true)
            .await;
        enrolled.or_else(|failure| match self.client.kind {
            ProofKind::AclToken => Ok(()),
            _ => Err(failure),
        })
    }

    /// Fetches the gossip keys again, after the agents at `targets` have refused ours. Returns
    /// whether another join is worth trying.
    ///
    /// # Errors
    /// The servers refuse this node.
    pub(crate) async fn after_key_mismatch(
        &self,
        gossip: &Gossip,
        targets: &[SocketAddr],
    ) -> Result<bool, JoinFailure> {
        let has_own_key = self.client.kind == ProofKind::AclToken;
        if has_own_key || !self.proves(gossip, Occasion::KeyMismatch, true) {
            return Ok(false);
        }
        let _turn = self.turn.lock().await;
        match self
            .enrol(gossip, self.client.server_ports(targets), true)
            .await
        {
            Err(failure) if failure.reason == Reason::Credentials => Err(failure),
            enrolled => Ok(enrolled.is_ok()),
        }
    }

    /// Enrols at the `servers` of a cluster that claims to replace this client's, and has refused
    /// its certificate. Does nothing while an earlier attempt backs off.
    pub(crate) async fn follow(
        &self,
        gossip: &Gossip,
        servers: Vec<SocketAddr>,
        own_has_leader: bool,
    ) {
        let mut turn = self.turn.lock().await;
        let (earliest, pause) = *turn;
        if Instant::now() < earliest
            || !self.proves(gossip, Occasion::Successor { own_has_leader }, true)
        {
            return;
        }
        if let Err(JoinFailure { error, .. }) = self.enrol(gossip, servers, false).await {
            warn!(target: "agent", error, "the successor of this client's cluster needs a new proof");
        }
        let earliest = Instant::now() + pause.mul_f64(rand::random_range(0.5..1.0));
        *turn = (earliest, (pause * 2).min(BACKOFF_MAX));
    }

    /// Why the last attempt failed, and what to do.
    pub(crate) fn failure(&self) -> Option<(Reason, Warning)> {
        let (reason, warning, at) = lock(&self.failure).clone()?;
        (at.elapsed() < FAILURE_KEPT).then_some((reason, warning))
    }

    /// Asks the leader whether its CAs have changed, whenever a server announces something new.
    /// `ask` returns `None` if it gets no answer. Never returns.
    #[expect(clippy::infinite_loop, reason = "the agent's stop cancels the task")]
    pub(crate) async fn watch_cas<F: Future<Output = Option<bool>>>(
        self: Arc<Self>,
        gossip: Gossip,
        ask: impl Fn(Operation) -> F,
    ) {
        let (mut pause, mut asked_at) = (CHECK_INTERVAL, Vec::new());
        loop {
            sleep(pause.mul_f64(rand::random_range(0.5..1.0))).await;
            let servers =
                alive_servers(&gossip, |it| Some((it.node_id, it.generation, it.version)));
            if servers.is_empty() || servers == asked_at {
                continue;
            }
            let count = u32::try_from(gossip.roster().len()).unwrap_or(u32::MAX);
            sleep(SPREAD.saturating_mul(count).mul_f64(rand::random())).await;
            let Some(held) = lock(&self.stored).held.clone() else {
                continue;
            };
            let cas = held.grant.server_cas.iter().map(|ca| sha256(ca)).collect();
            let name = self.client.config.node_name.to_string();
            pause = (pause * 2).min(BACKOFF_MAX);
            if let Some(has_other_cas) = ask(Operation::HasOtherCas(name, cas)).await {
                self.has_other_cas.store(has_other_cas, Ordering::Relaxed);
                (pause, asked_at) = (CHECK_INTERVAL, servers);
            }
        }
    }

    /// Renews the certificate when it is due or the servers refuse it. Never returns.
    #[expect(clippy::infinite_loop, reason = "the agent's stop cancels the task")]
    pub(crate) async fn renew(self: Arc<Self>, gossip: Gossip) {
        let (mut pause, mut last_attempt) = (CHECK_INTERVAL, Instant::now());
        loop {
            sleep(pause.mul_f64(rand::random_range(0.5..1.0))).await;
            let _turn = self.turn.lock().await;
            let troubles = self.client.tls.troubles(last_attempt.elapsed());
            // If this agent refuses a server, a new join token may have the pin of its CA.
            let mut faults = troubles.iter().map(|it| &it.fault);
            let is_refused = faults.any(|it| matches!(it, Fault::Ours(_) | Fault::Theirs(_)));
            let is_due = self.is_due();
            let is_rejected = self.client.kind != ProofKind::AclToken
                && self.client.tokens.get().is_some_and(|it| it.is_refused());
            if !self.proves(
                &gossip,
                Occasion::Routine,
                is_due || is_refused || is_rejected,
            ) {
                pause = CHECK_INTERVAL;
                continue;
            }
            let renewed = self.enrol(&gossip, server_addresses(&gossip), false).await;
            last_attempt = Instant::now();
            pause = (pause * 2).min(BACKOFF_MAX);
            match renewed {
                Ok(()) if is_due => pause = CHECK_INTERVAL,
                Ok(()) => {}
                Err(JoinFailure { error, .. }) => {
                    warn!(target: "agent", error, "cannot get a certificate");
                }
            }
        }
    }

    fn proves(&self, gossip: &Gossip, occasion: Occasion, is_doubtful: bool) -> bool {
        let credentials = match lock(&self.stored).held {
            None => Credentials::Missing,
            Some(_) if is_doubtful => Credentials::Doubtful,
            Some(_) => Credentials::Good,
        };
        proves(credentials, occasion, !server_addresses(gossip).is_empty())
    }

    fn is_due(&self) -> bool {
        if self.has_other_cas.load(Ordering::Relaxed) {
            return true;
        }
        let (stored, now_ms) = (lock(&self.stored), self.client.host.now_ms());
        // Also if the clock was set back.
        stored
            .held
            .as_ref()
            .is_none_or(|it| !(it.received_ms..it.renew_ms).contains(&now_ms))
    }

    /// `is_joining` means that this agent's gossip keys are known not to work.
    async fn enrol(
        &self,
        gossip: &Gossip,
        servers: Vec<SocketAddr>,
        is_joining: bool,
    ) -> Result<(), JoinFailure> {
        let mut enrolled = self.try_enrol(gossip, servers, is_joining).await;
        let failure = enrolled.as_mut().err().and_then(|it| self.explain(it));
        *lock(&self.failure) = failure;
        enrolled
    }

    /// Adds what this machine knows to a failure, and chooses the advice.
    fn explain(&self, failure: &mut JoinFailure) -> Option<FailedAttempt> {
        let (config, is_enrolled) = (&self.client.config, lock(&self.stored).held.is_some());
        let (name, port) = (&config.node_name, config.ports.server);
        let former = self
            .former
            .as_ref()
            .filter(|it| !is_enrolled && !it.is_same(name));
        let mut advice = match (failure.reason, self.client.kind) {
            _ if failure.is_disk_fault => format!(
                "Make the data directory of {name} writable, or free space on its disk. The agent \
                 stores its key there before it enrols."
            ),
            (Reason::Credentials, ProofKind::AclToken) => {
                format!("Give {name} an agent token that may write its node.")
            }
            // It joins without a certificate if the servers issue none.
            (_, ProofKind::AclToken) => return None,
            (Reason::PeersUnreachable, _) if !is_enrolled => format!(
                "Enrolment uses the server port. Start the servers, and allow TCP from {name} to \
                 their port {port}. If they use another, set the same `ports.server` on {name}."
            ),
            (Reason::Credentials | Reason::TlsMismatch, ProofKind::JoinToken) => format!(
                "{NAME_IN_USE} Otherwise, unless the node is revoked, create a new token with \
                 `quorate secure-join token create` and give it to {name}. Nothing has to be deleted."
            ),
            (Reason::Credentials, _) => format!(
                "{NAME_IN_USE} If no rule admits {name}, give it an identity that one does; the \
                 leader's log says which claim failed. `quorate secure-join list` shows whether it \
                 is revoked."
            ),
            (Reason::TlsMismatch, _) => format!(
                "Configure {name} with the CA that has signed the servers' certificates, and let \
                 all servers admit nodes."
            ),
            _ => return None,
        };
        if let Some(former) = former {
            failure.error = format!(
                "enrolled as {former}, but now named {name}: {}",
                failure.error
            );
            advice = format!("If this is still {former}, set `node_name` and restart it. {advice}");
        }
        let warning = Warning::new(failure.error.clone(), advice);
        Some((failure.reason, warning, Instant::now()))
    }

    async fn try_enrol(
        &self,
        gossip: &Gossip,
        servers: Vec<SocketAddr>,
        is_joining: bool,
    ) -> Result<(), JoinFailure> {
        let mut stored = lock(&self.stored).clone();
        if stored.held.is_none() {
            let record = self.former.as_ref().map_or(RECORD, |_| NEXT_RECORD);
            let key = stored.clone();
            let written = self.dir.work(move |dir| dir.store(record, &key)).await;
            written.map_err(|error| JoinFailure {
                is_disk_fault: true,
                ..JoinFailure::local(error)
            })?;
        }
        let grant = self
            .client
            .enrol(&stored.key, &gossip.own(), servers)
            .await?;
        let is_certificate_only = self.client.kind == ProofKind::AclToken;
        // A renewal must not undo a keyring operation that has reached this agent first.
        let primary = grant.gossip_keys.as_ref().map(Keys::own);
        let has = |key| {
            gossip
                .keys()
                .is_some_and(|keys| keys.all().any(|own| own == key))
        };
        let takes_keys = !is_certificate_only && (is_joining || !primary.is_none_or(has));
        let (keys, peers) = (grant.gossip_keys.clone(), grant.servers.clone());
        let (now_ms, lifetime_ms) = (self.client.host.now_ms(), grant.lifetime_ms);
        let is_first = stored.held.is_none();
        stored.held = Some(Held {
            grant,
            received_ms: now_ms,
            renew_ms: now_ms + lifetime_ms / 1_000 * rand::random_range(500..700),
            is_certificate_only,
        });
        // On a full disk the agent runs with what it has, and enrols again after a restart.
        if let Err(error) = self.store(stored.clone(), gossip).await {
            warn!(target: "agent", error, "cannot store the certificate");
        }
        self.apply(stored).map_err(JoinFailure::local)?;
        self.has_other_cas.store(false, Ordering::Relaxed);
        if takes_keys {
            let gossip = gossip.clone();
            self.dir.work(move |_| gossip.adopt_keys(keys)).await;
        }
        let message = if is_first {
            "enrolled"
        } else {
            "certificate renewed"
        };
        info!(target: "agent", "{message}");
        // The servers' gossip ports may differ from this agent's.
        if is_joining && self.client.kind == ProofKind::IntroToken {
            gossip.join(&peers).await;
        }
        Ok(())
    }

    /// Stores new credentials, and with them the node id that a new name has brought.
    async fn store(&self, stored: Stored, gossip: &Gossip) -> Result<(), String> {
        let (has_former, node_id) = (self.former.is_some(), gossip.own().node_id);
        let is_id_configured = self.client.config.node_id.is_some();
        let written = self.dir.work(move |dir| {
            if !has_former {
                return dir.store(RECORD, &stored);
            }
            if !is_id_configured {
                dir.store_node_id(node_id)?;
            }
            dir.store(RECORD, &stored)?;
            dir.remove(NEXT_RECORD)
        });
        written.await.map_err(|error| describe(&error))
    }

    fn apply(&self, stored: Stored) -> Result<(), String> {
        if let Some(Held { grant, .. }) = &stored.held {
            let issued = Issued {
                certificate: grant.certificate.clone(),
                key: stored.key.clone(),
                server_cas: grant.server_cas.clone(),
            };
            let learnt = self.client.tls.learn_cas(grant.server_cas.clone());
            learnt.map_err(|error| error.to_string())?;
            for tls in [&self.client.tls, &self.https] {
                tls.set_issued(issued.clone())
                    .map_err(|error| error.to_string())?;
            }
        }
        *lock(&self.stored) = stored;
        self.publish_token();
        Ok(())
    }
}

/// An error with its cause, such as the missing permission.
fn describe(error: &DataDirError) -> String {
    let cause = std::error::Error::source(error);
    cause.map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}

fn alive_servers<T>(gossip: &Gossip, pick: impl Fn(&Announcement) -> Option<T>) -> Vec<T> {
    let members = gossip.servers();
    let alive = members.iter().filter(|it| it.status == MemberStatus::Alive);
    alive.filter_map(|it| pick(&it.says)).collect()
}

/// The server ports of the servers that are alive.
fn server_addresses(gossip: &Gossip) -> Vec<SocketAddr> {
    alive_servers(gossip, |it| Some(it.server()?.rpc_addr))
}
