//! The one task that keeps an enrolled client up to date: its rights, its credentials and its name.
//!
//! The first enrolment belongs to the join, and calls the same [`Joiner`].

pub(crate) mod ca_file;
pub mod inherit;

use std::sync::Arc;
use std::time::Duration;

use quorate_base::acl::{ApiCaller, Authorizer, Grant, Secret};
use quorate_base::datadir::DataDir;
use quorate_base::host::sleep_to_tick;
use quorate_base::log::{info, warn};
use quorate_base::tls::{Fault, Tls};
use quorate_base::types::{ErrorKind, NodeId, NodeName, chain};
use quorate_cluster::{Cluster, End};
use quorate_config::Config;
use quorate_enrol::{Backoff, JoinFailure, Joiner};
use quorate_gossip::members::alive_servers;
use quorate_server::protocol::call;
use quorate_services::Services;
use tokio::time::Instant;

use crate::access::DeniedLookup;
use crate::access::tokens::{Inherited, Tokens};

/// The longest pause between two rounds.
const INTERVAL: Duration = Duration::from_secs(1);
/// How often a client asks for its rights while nothing is refused. 10,000 clients then send 17
/// requests a second.
const RIGHTS_INTERVAL: Duration = Duration::from_mins(10);
/// How often a client looks for a new token in its file.
const SETTINGS_INTERVAL: Duration = Duration::from_secs(5);
/// The pause before a client gives up a given name under which it never enrolled. A restart resets
/// the backoff of its joins, which reaches its default maximum within this time.
const RENAME_PAUSE: Duration = Duration::from_mins(1);

/// The questions about the rights of one token.
struct Asked {
    token: Secret,
    at: Instant,
    is_answered: bool,
    /// Whether a lookup was told since then that the token is unknown.
    is_doubted: bool,
    /// Apart from `denials`, so that a right that has long been missing does not delay a renewal.
    doubts: Backoff,
    denials: Backoff,
}

/// What the renewal reads and changes.
pub(crate) struct RenewerInputs {
    pub(crate) cluster: Cluster,
    pub(crate) joiner: Arc<Joiner>,
    pub(crate) tokens: Arc<Tokens>,
    /// A refused lookup or service shows that the rights may have changed.
    pub(crate) denied_lookup: Arc<DeniedLookup>,
    pub(crate) services: Services,
    pub(crate) config: Arc<Config>,
    pub(crate) dir: DataDir,
    pub(crate) tls: Tls,
}

/// Decides when an enrolled client asks the servers, renews or restarts.
pub(crate) struct CredentialRenewer {
    inputs: RenewerInputs,
    /// The name that this agent has without a rule.
    host: NodeName,
    /// `None` unless this agent gets a token from the servers.
    inherited: Option<Inherited>,
    asked: Option<Asked>,
    /// The last answer about the rights of the issued token.
    rights: Option<Grant>,
    /// The generation and version of what each live server has announced.
    servers: Vec<(NodeId, u64, u64)>,
    /// Set from a change of those until the leader has said whether to renew.
    question: Option<Backoff>,
    /// Whether the leader has other CAs or another rule, or does not know the token.
    is_outdated: bool,
    /// Whether the servers have yet to see a new token, address or join source, and when to look again.
    has_new_settings: bool,
    settings_due: Instant,
    /// When the certificate was last known to be good.
    trusted_at: Instant,
    renewal: Backoff,
    rename_at: Option<Instant>,
}

impl CredentialRenewer {
    pub(crate) fn new(inputs: RenewerInputs, host: NodeName, inherited: Option<Inherited>) -> Self {
        Self {
            inputs,
            host,
            inherited,
            asked: None,
            rights: None,
            servers: Vec::new(),
            question: None,
            is_outdated: false,
            has_new_settings: false,
            settings_due: Instant::now(),
            trusted_at: Instant::now(),
            renewal: Backoff::default(),
            rename_at: None,
        }
    }

    /// Runs until the agent stops.
    #[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
    pub(crate) async fn run(mut self) {
        loop {
            sleep_to_tick(INTERVAL.mul_f64(rand::random_range(0.5..1.0))).await;
            if self.is_served() {
                Box::pin(self.ask_for_rights()).await;
                Box::pin(self.ask_for_changes()).await;
                self.look_for_new_settings().await;
            }
            self.renew().await;
            self.take_name().await;
        }
    }

    /// Whether a server has answered the last round of probes, and so accepts the certificate.
    fn is_served(&self) -> bool {
        matches!(*self.inputs.cluster.peers.reason().borrow(), Some(Ok(_)))
    }

    /// Asks what the issued token may do: when it is new, when something is refused, and now and then.
    async fn ask_for_rights(&mut self) -> Option<()> {
        let inputs = &self.inputs;
        let tokens = &self.inputs.tokens;
        let known = self.inherited?;
        let token = tokens.issued()?;
        let caller = ApiCaller::with_token(token.expose());
        self.asked.take_if(|asked| asked.token != token);
        let asked = self.asked.get_or_insert_with(|| Asked {
            token,
            at: Instant::now(),
            is_answered: false,
            is_doubted: false,
            doubts: Backoff::default(),
            denials: Backoff::default(),
        });
        asked.is_doubted |= tokens.take_doubt();
        let is_denied = inputs.services.denied(&[], |_| None).is_some()
            || inputs.denied_lookup.is_after(asked.at);
        let is_due = asked.is_doubted && asked.doubts.attempt()
            || (is_denied || !asked.is_answered) && asked.denials.attempt()
            || asked.at.elapsed() >= RIGHTS_INTERVAL;
        if !is_due {
            return None;
        }
        let answer = inputs
            .cluster
            .router
            .ask_for(caller, call::resolve(None))
            .await;
        asked.at = Instant::now();
        asked.is_answered = answer.is_ok();
        asked.is_doubted = false;
        match answer {
            Ok(grant) => self.inherit(known, &grant).await,
            // A restore may have taken the tokens of all clients at once.
            Err(error) if error.kind() == ErrorKind::UnknownToken && !self.is_outdated => {
                self.renewal = Backoff::spread(inputs.cluster.gossip.roster().len());
                self.is_outdated = true;
            }
            Err(_) => {}
        }
        Some(())
    }

    async fn inherit(&mut self, known: Inherited, grant: &Grant) {
        let inputs = &self.inputs;
        if self.rights.as_ref() != Some(grant) {
            self.rights = Some(grant.clone());
            // Stored first, so that a restart never forgets rights that the client has already used.
            inherit::store_rights(&inputs.dir, grant.clone()).await;
            inputs.tokens.set_rights(Authorizer::new(grant));
        }
        let next = inherit::derive(known, grant);
        if next != known {
            self.inherited = Some(next);
            inputs.tokens.provide_recovery().await;
            inputs.tokens.inherit(next);
            inherit::store(&inputs.dir, next).await;
        }
        inputs.tokens.confirm_rights();
    }

    /// Asks whether the leader's CAs or rules have changed, whenever a server announces something new.
    async fn ask_for_changes(&mut self) -> Option<()> {
        let gossip = &self.inputs.cluster.gossip;
        let members = self.inputs.cluster.gossip.servers();
        let announced = alive_servers(&members).map(|(member, _)| &member.info);
        let servers = announced.map(|server| (server.node_id, server.generation, server.version));
        let servers: Vec<_> = servers.collect();
        if servers != self.servers {
            self.servers = servers;
            let spread = || Backoff::spread(gossip.roster().len());
            self.question.get_or_insert_with(spread);
        }
        if !self.question.as_mut()?.attempt() {
            return None;
        }
        let question = call::enrolment(self.inputs.joiner.question()?);
        let json = self.inputs.cluster.router.ask(question).await.ok()?;
        self.is_outdated |= json.expose().parse::<bool>().ok()?;
        self.question = None;
        // The leader may also have changed this node's grants.
        self.asked = None;
        Some(())
    }

    async fn look_for_new_settings(&mut self) {
        if Instant::now() >= self.settings_due {
            self.settings_due = Instant::now() + SETTINGS_INTERVAL;
            self.has_new_settings = self.inputs.joiner.has_new_settings().await;
        }
    }

    /// Renews the credentials when they are due, outdated or refused.
    async fn renew(&mut self) {
        // While any server accepts the certificate, a refusal is the fault of another server.
        let is_served = self.is_served();
        if is_served {
            self.trusted_at = Instant::now();
        }
        if !self.renewal.is_due() {
            return;
        }
        let troubles = self.inputs.tls.troubles(self.trusted_at.elapsed());
        // If this agent refuses a server, a new join token may have the pin of its CA.
        let has = |is: fn(&Fault) -> bool| {
            !is_served && troubles.iter().any(|trouble| is(&trouble.fault))
        };
        let is_rejected = has(|fault| matches!(fault, Fault::Ours(_)));
        let is_doubtful = self.is_outdated
            || is_rejected
            || has(|fault| matches!(fault, Fault::Theirs(_)))
            || self.inherited.is_some() && self.inputs.tokens.is_issued_refused();
        let Some(renewed) = self
            .inputs
            .joiner
            .renew(is_doubtful || self.has_new_settings)
            .await
        else {
            self.renewal = Backoff::default();
            return;
        };
        self.renewal.attempt();
        match renewed {
            Ok(()) => {
                self.is_outdated = false;
                self.has_new_settings = false;
                self.trusted_at = Instant::now();
            }
            Err(failure) if is_rejected && self.is_final(&failure) => {
                Box::pin(self.withdraw()).await;
            }
            Err(_) => {}
        }
    }

    /// Whether this client's own cluster has refused it. A successor may only be holding it back.
    fn is_final(&self, failure: &JoinFailure) -> bool {
        let members = self.inputs.cluster.gossip.servers();
        let own = self.inputs.cluster.membership.cluster();
        failure.is_refusal
            && alive_servers(&members).any(|(server, role)| {
                failure.server == Some(role.rpc_addr) && server.info.cluster == own
            })
    }

    /// Leaves gossip and starts again as a client that has to enrol, because the servers refuse both
    /// its certificate and a new one. As a member, a revoked or replaced machine would keep its name
    /// from its successor, and its outdated services in DNS.
    async fn withdraw(&self) {
        // With `auto_encrypt` the gossip key makes a member, not the enrolment.
        if !self.inputs.joiner.stored.gets_keys() {
            return;
        }
        if let Err(error) = self.inputs.joiner.stored.set_aside().await {
            warn!(target: "agent", error = %chain(&error), "cannot store that this node has to enrol again");
            return;
        }
        warn!(target: "agent", "the servers refuse this node, so it leaves the cluster until it can enrol again");
        self.inputs.cluster.gossip.leave().await;
        self.inputs.cluster.tasks.end_agent(End::Restart);
    }

    /// Restarts a client without `node_name` under the name that a server offers.
    async fn take_name(&mut self) {
        let inputs = &self.inputs;
        let now = Instant::now();
        let offered = self.inputs.joiner.offered_name();
        let name = match offered {
            Some(name) if inputs.config.enrolment.secure_join.takes_name => name,
            _ => {
                self.rename_at = None;
                return;
            }
        };
        let at = self.rename_at.get_or_insert_with(|| {
            if inputs.config.node_name == self.host || !self.inputs.joiner.stored.awaits_keys() {
                return now;
            }
            warn!(target: "agent", member = %name, wait_ms = RENAME_PAUSE.as_millis(),
                "the servers' rule gives yet another name; does `instance_name` change with each proof?");
            now + RENAME_PAUSE
        });
        if now < *at {
            return;
        }
        *at = now + RENAME_PAUSE;
        if let Err(error) = inherit::store_name(&inputs.dir, self.host.clone(), name.clone()).await
        {
            warn!(target: "agent", error = %chain(&error), "cannot store the node name, will retry");
            return;
        }
        if self.inputs.joiner.stored.former.as_ref() == Some(&name) {
            warn!(target: "agent", member = %name,
                "the host has a new name, but this node keeps its enrolled one; to rename it, set node_name and give it a new token");
        } else {
            info!(target: "agent", member = %name, "taking the node name that the servers' rule gives");
        }
        inputs.cluster.tasks.end_agent(End::Restart);
    }
}
