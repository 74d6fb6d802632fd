//! The client's side: enrols before the first join, stores what it gets, and renews it.

use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rcgen::KeyPair;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::exchange::{AgentToken, Client, JoinFailure};
use super::response::Grant;
use crate::acl::Secret;
use crate::config::ProofKind;
use crate::datadir::DataDir;
use crate::gossip::{Gossip, Key, Keys};
use crate::host::lock;
use crate::tls::{Fault, Issued, Tls};
use crate::types::{MemberStatus, NodeName, Reason};

/// The name of the record in the data directory.
const RECORD: &str = "enrolment";
/// How often the certificate is looked at, and the first backoff of a renewal.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum backoff of a renewal. At least a fifth of a day is left when it begins.
const BACKOFF_MAX: Duration = Duration::from_mins(1);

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

/// Gets and keeps a client's certificate, gossip keys and agent token.
pub(crate) struct Joiner {
    client: Client,
    dir: DataDir,
    https: Tls,
    stored: Mutex<Stored>,
    /// Held during an enrolment, so that several join sources cause only one.
    turn: tokio::sync::Mutex<()>,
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
        let stored = dir.work(|dir| dir.load::<Stored>(RECORD)).await;
        let stored = stored.map_err(|error| error.to_string())?;
        let name = &client.config.node_name;
        let mut stored = match stored.filter(|it| it.name.is_same(name)) {
            Some(stored) => stored,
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
        let joiner = Self {
            client,
            dir,
            https,
            stored: Mutex::new(stored.clone()),
            turn: tokio::sync::Mutex::default(),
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
        if lock(&self.stored).held.is_some() {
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
        if self.client.kind == ProofKind::AclToken {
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

    /// Renews the certificate when it is due or the servers refuse it. Never returns.
    #[expect(clippy::infinite_loop, reason = "the agent's stop cancels the task")]
    pub(crate) async fn renew(self: Arc<Self>, gossip: Gossip) {
        let (mut pause, mut last_attempt) = (CHECK_INTERVAL, Instant::now());
        loop {
            sleep(pause.mul_f64(rand::random_range(0.5..1.0))).await;
            let _turn = self.turn.lock().await;
            let troubles = self.client.tls.troubles(last_attempt.elapsed());
            let is_refused = troubles.iter().any(|it| matches!(it.fault, Fault::Ours(_)));
            let (is_due, servers) = (self.is_due(), server_addresses(&gossip));
            let is_rejected = self.client.kind != ProofKind::AclToken
                && self.client.tokens.get().is_some_and(|it| it.is_refused());
            if !(is_due || is_refused || is_rejected) || servers.is_empty() {
                pause = CHECK_INTERVAL;
                continue;
            }
            let renewed = self.enrol(&gossip, servers, false).await;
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

    fn is_due(&self) -> bool {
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
        let mut stored = lock(&self.stored).clone();
        if stored.held.is_none() {
            self.store(stored.clone())
                .await
                .map_err(JoinFailure::local)?;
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
        if let Err(error) = self.store(stored.clone()).await {
            warn!(target: "agent", error, "cannot store the certificate");
        }
        self.apply(stored).map_err(JoinFailure::local)?;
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

    async fn store(&self, stored: Stored) -> Result<(), String> {
        let stored = self.dir.work(move |dir| dir.store(RECORD, &stored)).await;
        stored.map_err(|error| error.to_string())
    }

    fn apply(&self, stored: Stored) -> Result<(), String> {
        if let Some(Held { grant, .. }) = &stored.held {
            let issued = Issued {
                certificate: grant.certificate.clone(),
                key: stored.key.clone(),
                server_cas: grant.server_cas.clone(),
            };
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

/// The server ports of the servers that are alive.
fn server_addresses(gossip: &Gossip) -> Vec<SocketAddr> {
    let members = gossip.servers();
    let alive = members.iter().filter(|it| it.status == MemberStatus::Alive);
    alive
        .filter_map(|it| Some(it.says.server()?.rpc_addr))
        .collect()
}
