//! The client's side: makes one attempt at a time to enrol or renew, and explains a failure.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Mutex;

use quorate_api::enrolment::Operation;
use quorate_base::acl::Secret;
use quorate_base::host::{boot_id, lock};
use quorate_base::log::{info, warn};
use quorate_base::tls::sha256;
use quorate_base::types::{JoinTokenText, NodeName, Reason, Warning, WarningCode};
use quorate_config::ProofKind;
use quorate_gossip::members::alive_servers;
use quorate_gossip::{Gossip, Keys};
use rcgen::KeyPair;
use tokio::time::Instant;

use super::backoff::Backoff;
use super::decide::proving::{Credentials, Occasion, proves};
use super::exchange::{Applicant, Client, Enrolled, JoinFailure};
use super::proof::pod_uid;
use super::remedy;
use super::stored::{Context, StoredCredentials, sources_digest};

const DISK_REMEDY: &str = "Make this agent's data directory writable, or free space on its disk. The \
    agent stores its key there before it enrols.";

/// Why an attempt failed, the warning about it, and when.
type FailedAttempt = (Reason, Warning, Instant);

/// What an attempt is for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// This agent's gossip keys are known not to work.
    Join,
    Renewal,
}

/// Gets a client's certificate, gossip keys and agent token. It runs no task of its own.
pub struct Joiner {
    client: Client,
    gossip: Gossip,
    pub stored: StoredCredentials,
    /// The last attempt, if it failed in a way that an operator can repair.
    failure: Mutex<Option<FailedAttempt>>,
    /// The name under which a rule would admit this machine, until it is admitted.
    offered_name: Mutex<Option<NodeName>>,
    /// Held during an enrolment, so that several join sources cause only one. Paces the attempts at
    /// a successor.
    turn: tokio::sync::Mutex<Backoff>,
}

impl fmt::Debug for Joiner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Joiner").finish_non_exhaustive()
    }
}

impl Joiner {
    /// Also gives the agent the token that is stored.
    pub fn new(client: Client, gossip: Gossip, stored: StoredCredentials) -> Self {
        let joiner = Self {
            client,
            gossip,
            stored,
            failure: Mutex::default(),
            offered_name: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        };
        joiner.publish_token();
        joiner
    }

    fn publish_token(&self) {
        let token = self.stored.grant().and_then(|it| it.token);
        let tokens = &self.client.tokens;
        tokens.set_issued(token.as_deref().map(Secret::from));
    }

    /// The name under which a rule would admit this machine, once a server has refused its own.
    pub fn offered_name(&self) -> Option<NodeName> {
        lock(&self.offered_name).clone()
    }

    /// Why the last attempt failed, and what to do.
    pub fn failure(&self) -> Option<(Reason, Warning)> {
        let (reason, warning, at) = lock(&self.failure).clone()?;
        (at.elapsed() < WarningCode::NotEnrolled.clear_after()).then_some((reason, warning))
    }

    /// The question whether the leader has other CAs or another rule than at the last enrolment.
    pub fn question(&self) -> Option<Operation> {
        let cas = self.stored.grant()?.server_cas;
        let name = self.client.config.node_name.to_string();
        let digests = cas.iter().map(|ca| sha256(ca)).collect();
        Some(Operation::HasOtherCas(name, digests))
    }

    /// How to add a grant for this client. `field` is the grant as a rule has it, and `flag` as `token
    /// create` takes it. Returns `None` if its method has no grants, or is not known yet.
    pub fn grant_advice(&self, field: &str, flag: &str) -> Option<String> {
        let name = &self.client.config.node_name;
        remedy::add_grant(name, &self.stored.method()?, field, flag)
    }

    /// Whether this client has another token, address, boot, pod or join sources than at its last renewal, or
    /// has not renewed since its upgrade.
    pub async fn has_new_settings(&self) -> bool {
        // An enrolment that is under way has not stored its context yet.
        let _turn = self.turn.lock().await;
        let sources = self.stored.context.borrow().sources;
        let is_new = sources != sources_digest(&self.client.config) || self.has_new_claim().await;
        (is_new && self.stored.gets_keys() || !self.stored.has_details())
            && self.stored.is_enrolled()
    }

    async fn has_new_claim(&self) -> bool {
        let token = self.client.join_token().await.ok().flatten();
        let claim = self.claim(token.as_ref()).await;
        // Those two prove a machine, and the record has to name the one that has this disk now.
        matches!(self.client.kind, ProofKind::JoinToken | ProofKind::Platform)
            && self.stored.context.borrow().claim != Some(claim)
    }

    /// See [`Context::claim`].
    async fn claim(&self, token: Option<&JoinTokenText>) -> [u8; 32] {
        let config = &self.client.config;
        let secret = token.map_or_default(|token| token.secret);
        let pod = match self.client.kind {
            ProofKind::Platform => pod_uid(&config.enrolment.secure_join).await,
            _ => None,
        };
        let (address, boot) = (config.advertise_addr, boot_id(&*self.client.host));
        let place = format!("{address}{boot}{}", pod.unwrap_or_default());
        sha256(&[secret.as_slice(), place.as_bytes()].concat())
    }

    /// Enrols, unless that is done, at the hosts of the gossip addresses `targets`.
    ///
    /// # Errors
    /// The agent cannot join yet. With `auto_encrypt` it always can, as it has the gossip key.
    pub async fn before_join(&self, targets: &[SocketAddr]) -> Result<(), JoinFailure> {
        let _turn = self.turn.lock().await;
        if !self.proves(Occasion::BeforeJoin, false) {
            return Ok(());
        }
        let servers = self.client.server_ports(targets);
        match self.enrol(servers, Purpose::Join).await {
            Err(failure) if self.stored.gets_keys() => Err(failure),
            _ => Ok(()),
        }
    }

    /// Fetches the gossip keys again, after the agents at `targets` have refused ours. Returns
    /// whether another join is worth trying.
    ///
    /// # Errors
    /// The servers refuse this node.
    pub async fn after_key_mismatch(&self, targets: &[SocketAddr]) -> Result<bool, JoinFailure> {
        if !self.stored.gets_keys() || !self.proves(Occasion::KeyMismatch, true) {
            return Ok(false);
        }
        let _turn = self.turn.lock().await;
        let servers = self.client.server_ports(targets);
        match self.enrol(servers, Purpose::Join).await {
            Err(failure) if failure.reason == Reason::Credentials => Err(failure),
            enrolled => Ok(enrolled.is_ok()),
        }
    }

    /// Enrols at the `servers` of a cluster that claims to replace this client's, and has refused
    /// its certificate. Does nothing while an earlier attempt backs off.
    pub async fn follow(&self, servers: Vec<SocketAddr>, own_has_leader: bool) {
        let mut turn = self.turn.lock().await;
        if self.proves(Occasion::Successor { own_has_leader }, true)
            && turn.attempt()
            && let Err(JoinFailure { error, .. }) = self.enrol(servers, Purpose::Renewal).await
        {
            warn!(target: "agent", error, "the successor of this client's cluster needs a new proof");
        }
    }

    /// Renews the credentials if they are due, or needed sooner. Returns `None` if it did not try.
    pub async fn renew(&self, is_needed: bool) -> Option<Result<(), JoinFailure>> {
        let _turn = self.turn.lock().await;
        let is_due = self.stored.is_due(self.client.host.now_ms());
        if !self.proves(Occasion::Routine, is_due || is_needed) {
            return None;
        }
        let renewed = self.enrol(self.server_addresses(), Purpose::Renewal).await;
        if let Err(JoinFailure { error, .. }) = &renewed {
            warn!(target: "agent", error, "cannot get a certificate");
        }
        Some(renewed)
    }

    fn proves(&self, occasion: Occasion, is_doubtful: bool) -> bool {
        let credentials = match (self.stored.is_enrolled(), is_doubtful) {
            (false, _) => Credentials::Missing,
            (true, true) => Credentials::Doubtful,
            (true, false) => Credentials::Good,
        };
        proves(credentials, occasion, !self.server_addresses().is_empty())
    }

    /// The server ports of the servers that are alive.
    fn server_addresses(&self) -> Vec<SocketAddr> {
        let members = self.gossip.servers();
        let servers = alive_servers(&members);
        servers.map(|(_, role)| role.rpc_addr).collect()
    }

    async fn enrol(&self, servers: Vec<SocketAddr>, purpose: Purpose) -> Result<(), JoinFailure> {
        let mut enrolled = Box::pin(self.try_enrol(servers, purpose)).await;
        let failure = enrolled.as_mut().err().and_then(|it| self.explain(it));
        // Each entry of `retry_join` makes its own attempts, and one that lists only a stopped server
        // must not displace the leader's remedy.
        let keeps_refusal = !self.stored.is_enrolled()
            && matches!(failure, Some((Reason::PeersUnreachable, ..)))
            && self
                .failure()
                .is_some_and(|(reason, _)| reason != Reason::PeersUnreachable);
        if !keeps_refusal {
            *lock(&self.failure) = failure;
        }
        let offered = enrolled
            .as_mut()
            .err()
            .and_then(|it| it.offered_name.take());
        if enrolled.is_ok() || offered.is_some() {
            *lock(&self.offered_name) = offered.map(|name| *name);
        }
        enrolled
    }

    /// Adds what this machine knows to a failure, and chooses the advice.
    fn explain(&self, failure: &mut JoinFailure) -> Option<FailedAttempt> {
        let (config, is_enrolled) = (&self.client.config, self.stored.is_enrolled());
        let (name, port) = (&config.node_name, config.ports.server);
        let former = self.stored.former.as_ref();
        let former = former.filter(|it| !is_enrolled && !it.is_same(name));
        let mut advice = match (failure.reason, self.client.kind) {
            _ if let Some(remedy) = failure.remedy.as_deref() => remedy.to_owned(),
            (Reason::Credentials, ProofKind::AclToken) => {
                format!("Give {name} an agent token that may write its node.")
            }
            // It joins without a certificate if the servers issue none.
            (_, ProofKind::AclToken) => return None,
            (Reason::PeersUnreachable, _) if !is_enrolled => format!(
                "Enrolment uses the server port. Start the servers, and allow TCP from {name} to \
                 their port {port}. If they use another, set the same `ports.server` on {name}."
            ),
            (Reason::TlsMismatch, ProofKind::JoinToken) if !is_enrolled => format!(
                "If the certificate is for another name, the servers are not in `{}`, or have another \
                 `domain`: set `datacenter` and `domain` on \
                 {name} to theirs, and restart it. If it is from another CA, and `retry_join` finds \
                 another cluster, correct that tag or list. Otherwise the token is from another \
                 cluster, or from before a rotation: create one on these servers with `quorate \
                 secure-join admit` or `token create`.",
                config.datacenter
            ),
            (Reason::Credentials | Reason::TlsMismatch, ProofKind::JoinToken) => format!(
                "If `retry_join` finds the right cluster, {name} needs a new token, as after `rotate \
                 -stolen`. Run the line that `quorate secure-join admit GROUP` prints on a server, or \
                 use `quorate secure-join token create`. Nothing has to be deleted."
            ),
            (Reason::Credentials, _) => format!(
                "No specific remedy is known. Check the clock of {name}, and compare its identity and \
                 audience with the servers' rules; see `node not enrolled` in the leader's log."
            ),
            (Reason::TlsMismatch, _) => format!(
                "If the certificate is for another name, the servers are not in `{}`, or have another \
                 `domain`: set `datacenter` and `domain` on \
                 {name} to theirs. If it is from another CA, and `retry_join` finds another cluster, \
                 correct that tag or list; otherwise set `secure_join.ca_digest` to the output of \
                 `quorate secure-join show ca-digest FILE` on a server (with your own certificates, \
                 set `ca_file`). Then restart {name}.",
                config.datacenter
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
        servers: Vec<SocketAddr>,
        purpose: Purpose,
    ) -> Result<(), JoinFailure> {
        let (gossip, client) = (&self.gossip, &self.client);
        let key = self
            .stored
            .key()
            .await
            .map_err(|error| JoinFailure::local(error).with_remedy(DISK_REMEDY))?;
        let is_joining = purpose == Purpose::Join;
        let former = self
            .stored
            .former_key
            .clone()
            .zip(self.stored.former.clone());
        let applicant = Applicant {
            wants_review: self.has_new_claim().await,
            own: gossip.own(),
            key: KeyPair::try_from(key).map_err(JoinFailure::local)?,
            former: former.filter(|_| !self.stored.is_enrolled()),
            token: client.join_token().await,
        };
        let Enrolled {
            grant,
            machine,
            details,
        } = client.enrol(&applicant, servers).await?;
        let Applicant { own, token, .. } = applicant;
        // A renewal must not undo a keyring operation that has reached this agent first.
        let primary = grant.gossip_keys.as_ref().map(Keys::own);
        let has = |key| {
            gossip
                .keys()
                .is_some_and(|keys| keys.all().any(|own| own == key))
        };
        let takes_keys = self.stored.gets_keys() && (is_joining || !primary.is_none_or(has));
        let (keys, peers) = (grant.gossip_keys.clone(), grant.servers.clone());
        let message = if self.stored.is_enrolled() {
            "certificate renewed"
        } else {
            "enrolled"
        };
        let node_id = client.config.node_id.is_none().then_some(own.node_id);
        // Before the certificate, which a program may verify only with the new links.
        self.stored.set_details(details).await;
        let replaced = self.stored.replace(grant, client.host.now_ms(), node_id);
        replaced.await.map_err(JoinFailure::local)?;
        self.publish_token();
        if takes_keys {
            gossip.adopt_keys(keys);
            gossip.store_keys().await;
        }
        let context = Context {
            claim: Some(self.claim(token.ok().flatten().as_ref()).await),
            sources: sources_digest(&client.config),
            machine,
        };
        self.stored.set_context(context).await;
        info!(target: "agent", "{message}");
        // The servers' gossip ports may differ from this agent's.
        if is_joining && client.kind == ProofKind::IntroToken {
            gossip.join(&peers).await;
        }
        Ok(())
    }
}
