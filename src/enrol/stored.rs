//! A client's key and what the servers have issued for it, in memory and in the data directory.

use std::sync::Mutex;

use quorate_base::datadir::{DataDir, DataDirError};
use quorate_base::host::lock;
use quorate_base::log::warn;
use quorate_base::tls::{Issued, Tls, sha256};
use quorate_base::types::{NodeId, NodeName, Warning, chain};
use quorate_config::{Config, ProofKind};
use quorate_gossip::{Key, Keys};
use quorate_state::enrolment::{CAS_MAX, ListedMachine, Method};
use rcgen::KeyPair;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::response::{Details, Grant};

/// The name of the record in the data directory.
const RECORD: &str = "enrolment";
/// The record with the key for the next enrolment, while [`RECORD`] has credentials that are of no
/// use: they are for a former name, or the servers refuse them.
const NEXT_RECORD: &str = "enrolment-next";
/// The record with the [`Context`]. It is apart from [`RECORD`], whose format is released.
const CONTEXT_RECORD: &str = "enrolment-context";
/// The record with the [`Details`].
const DETAILS_RECORD: &str = "enrolment-details";

/// The circumstances of the last enrolment or renewal. Losing them costs only another renewal.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Context {
    /// The digest of the token, the address, the boot id and the pod with which the servers last judged this
    /// client. The disk may be in another machine or pod that has the same address.
    pub(super) claim: Option<[u8; 32]>,
    /// See [`sources_digest`].
    pub(super) sources: Option<[u8; 32]>,
    pub machine: Option<ListedMachine>,
}

/// What is stored. The key is stored before it is sent, so that a lost response locks nobody out.
#[derive(Clone, Serialize, Deserialize)]
struct Stored {
    name: NodeName,
    /// In PKCS 8.
    key: Vec<u8>,
    held: Option<Held>,
}

impl Stored {
    fn with_new_key(name: &NodeName) -> Result<Self, String> {
        let key = quorate_base::tls::new_key().map_err(|error| error.to_string())?;
        Ok(Self {
            name: name.clone(),
            key: key.serialize_der(),
            held: None,
        })
    }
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

/// The credentials of a client that enrols. They are loaded before gossip starts.
pub struct StoredCredentials {
    pub(super) dir: DataDir,
    /// For the connections to servers, and for the API.
    tls: [Tls; 2],
    now: Mutex<Stored>,
    /// The name of stored credentials that this run cannot use.
    pub former: Option<NodeName>,
    /// Their public key, if they are for another name.
    pub(super) former_key: Option<Vec<u8>>,
    pub context: watch::Sender<Context>,
    /// `None` until the first renewal since version 0.8.
    details: Mutex<Option<Details>>,
    is_certificate_only: bool,
}

/// The name under which this data directory was enrolled, if that is not `name`. The directory may
/// then be a copy, so its node id must not be used. Does blocking I/O.
pub fn former_name(dir: &DataDir, name: &NodeName) -> Option<NodeName> {
    let stored = dir.load::<Stored>(RECORD).ok()??;
    (stored.held.is_some() && !stored.name.is_same(name)).then_some(stored.name)
}

/// Whether a server has issued credentials to the client with this data directory. Does blocking I/O.
pub fn has_enrolled(dir: &std::path::Path) -> bool {
    DataDir::peek::<Stored>(dir, RECORD).is_some_and(|stored| stored.held.is_some())
}

/// The digest of the entries of `retry_join` and `start_join`; `None` if there are none.
pub(super) fn sources_digest(config: &Config) -> Option<[u8; 32]> {
    let entries = config.retry_join.iter().chain(config.start_join.iter());
    let text = entries.collect::<Vec<_>>().join("\n");
    (!text.is_empty()).then(|| sha256(text.as_bytes()))
}

/// Whether this client has enrolled with the join sources that it has now. If so, it is still meant for
/// that cluster, even if those sources no longer find it.
pub async fn has_same_sources(dir: &DataDir, config: &Config) -> bool {
    let sources = config
        .enrolment
        .proof_kind()
        .and_then(|_| sources_digest(config));
    sources.is_some() && dir.work(load_context).await.sources == sources
}

fn load_context(dir: &DataDir) -> Context {
    dir.load(CONTEXT_RECORD).ok().flatten().unwrap_or_default()
}

/// The warning for a client that has enrolled, but has no setting that says so any more. Does
/// blocking I/O.
pub fn unused_enrolment(dir: &DataDir) -> Option<Warning> {
    dir.load::<Stored>(RECORD).ok()??.held?;
    Some(Warning::new(
        "this agent has enrolled, but is no longer configured to use what it was issued",
        "Put `-join-token`, `-join-token-file` or the setting with which it enrolled back, and \
         restart it; a spent token will do. If it should not enrol any more, delete \
         `enrolment.record` in its data directory.",
    ))
}

impl StoredCredentials {
    /// Loads what an earlier run received, and gives the certificate to TLS. Needs no server.
    /// Returns `None` if this agent does not enrol.
    ///
    /// # Errors
    /// The stored record cannot be read.
    pub async fn open(
        config: &Config,
        dir: &DataDir,
        tls: &Tls,
        https: &Tls,
    ) -> Result<Option<Self>, String> {
        let Some(kind) = config.enrolment.proof_kind() else {
            return Ok(None);
        };
        let load = |dir: &DataDir| -> Result<[Option<Stored>; 2], DataDirError> {
            Ok([dir.load(RECORD)?, dir.load(NEXT_RECORD)?])
        };
        let [last, next] = dir.work(load).await.map_err(|error| chain(&error))?;
        let name = &config.node_name;
        let mut own = next.iter().chain(&last).filter(|it| it.name.is_same(name));
        let mut stored = match own.next() {
            Some(stored) => stored.clone(),
            None => Stored::with_new_key(name)?,
        };
        let is_certificate_only = kind == ProofKind::AclToken;
        stored
            .held
            .take_if(|it| it.is_certificate_only != is_certificate_only);
        let unused = last.filter(|_| stored.held.is_none());
        let renamed = unused
            .as_ref()
            .filter(|last| last.held.is_some() && !last.name.is_same(name));
        let former_key = renamed.and_then(|last| KeyPair::try_from(last.key.as_slice()).ok());
        let (former, unused) = unused.and_then(|it| Some((it.name, it.held?))).unzip();
        // The servers are the same, and their CA may be newer than the configured one.
        if let Some(Held { grant, .. }) = unused {
            let learnt = tls.learn_cas(grant.server_cas);
            learnt.map_err(|error| error.to_string())?;
        }
        let credentials = Self {
            dir: dir.clone(),
            tls: [tls.clone(), https.clone()],
            now: Mutex::new(stored.clone()),
            former,
            former_key: former_key.map(|key| key.public_key_raw().to_vec()),
            context: watch::Sender::new(dir.work(load_context).await),
            details: Mutex::new(
                dir.work(|dir| dir.load(DETAILS_RECORD).ok().flatten())
                    .await,
            ),
            is_certificate_only,
        };
        credentials.apply(stored)?;
        Ok(Some(credentials))
    }

    /// The keys to start gossip with, given those of the configuration and the keyring file.
    ///
    /// An agent that waits for its keys gets a random one, so that it talks to nobody.
    pub fn initial_keys(&self, keys: Option<Keys>) -> Option<Keys> {
        if self.awaits_keys() {
            let key = Key::new(&rand::random::<[u8; 32]>()).ok()?;
            return Some(Keys::new(key, Vec::new()));
        }
        keys.or_else(|| self.grant().filter(|_| self.gets_keys())?.gossip_keys)
    }

    /// Whether the agent still has that random key. Members that look for an earlier owner of its
    /// address then seem to have a wrong key.
    pub fn awaits_keys(&self) -> bool {
        self.gets_keys() && !self.is_enrolled()
    }

    /// Whether the gossip keys and the token come from the servers.
    pub const fn gets_keys(&self) -> bool {
        !self.is_certificate_only
    }

    /// Whether this client has a certificate from the servers.
    pub fn is_enrolled(&self) -> bool {
        lock(&self.now).held.is_some()
    }

    pub(super) fn grant(&self) -> Option<Grant> {
        Some(lock(&self.now).held.as_ref()?.grant.clone())
    }

    /// Whether it is time to renew the certificate. That is also so if the clock was set back.
    pub(super) fn is_due(&self, now_ms: u64) -> bool {
        let is_fresh = |it: &Held| (it.received_ms..it.renew_ms).contains(&now_ms);
        !lock(&self.now).held.as_ref().is_some_and(is_fresh)
    }

    /// Returns the key, once it is on disk.
    pub(super) async fn key(&self) -> Result<Vec<u8>, DataDirError> {
        let stored = lock(&self.now).clone();
        let key = stored.key.clone();
        if stored.held.is_none() {
            let record = self.former.as_ref().map_or(RECORD, |_| NEXT_RECORD);
            self.dir.work(move |dir| dir.store(record, &stored)).await?;
        }
        Ok(key)
    }

    /// Makes the next start enrol before it gossips. The credentials stay until a server issues new ones.
    pub async fn set_aside(&self) -> Result<(), DataDirError> {
        let mut next = lock(&self.now).clone();
        next.held = None;
        self.dir
            .work(move |dir| dir.store(NEXT_RECORD, &next))
            .await
    }

    /// Makes the next start enrol as a new machine, because another one runs with this key.
    pub async fn give_up_key(&self) -> Result<(), String> {
        let next = Stored::with_new_key(&lock(&self.now).name)?;
        let written = self.dir.work(move |dir| dir.store(NEXT_RECORD, &next));
        written.await.map_err(|error| chain(&error))
    }

    /// Stores and uses a new grant. `node_id` is stored with it if a new name has brought that id.
    pub(super) async fn replace(
        &self,
        grant: Grant,
        now_ms: u64,
        node_id: Option<NodeId>,
    ) -> Result<(), String> {
        let mut stored = lock(&self.now).clone();
        stored.held = Some(Held {
            received_ms: now_ms,
            renew_ms: now_ms + grant.lifetime_ms / 1_000 * rand::random_range(500..700),
            grant,
            is_certificate_only: self.is_certificate_only,
        });
        let (has_former, record) = (self.former.is_some(), stored.clone());
        let written = self.dir.work(move |dir| {
            if !has_former {
                return dir.store(RECORD, &record);
            }
            if let Some(node_id) = node_id {
                dir.store_node_id(node_id)?;
            }
            dir.store(RECORD, &record)?;
            dir.remove(NEXT_RECORD)
        });
        // On a full disk the agent runs with what it has, and enrols again after a restart.
        if let Err(error) = written.await {
            warn!(target: "agent", error = chain(&error), "cannot store the certificate");
        }
        self.apply(stored)
    }

    pub(super) async fn set_context(&self, context: Context) {
        if self.context.send_replace(context.clone()) != context {
            self.store_or_warn(CONTEXT_RECORD, context).await;
        }
    }

    pub(super) fn has_details(&self) -> bool {
        lock(&self.details).is_some()
    }

    pub(super) fn method(&self) -> Option<Method> {
        lock(&self.details).as_ref()?.method.clone()
    }

    /// Keeps the earlier links too, because a cluster that was restored from a backup has lost them.
    pub(super) async fn set_details(&self, mut details: Details) {
        let known = lock(&self.details).clone();
        let mut earlier = known.clone().unwrap_or_default().ca_links;
        earlier.retain(|link| !details.ca_links.contains(link));
        details.ca_links.extend(earlier);
        details.ca_links.truncate(CAS_MAX);
        if known.as_ref() != Some(&details) {
            *lock(&self.details) = Some(details.clone());
            self.store_or_warn(DETAILS_RECORD, details).await;
        }
    }

    async fn store_or_warn(&self, record: &'static str, value: impl Serialize + Send + 'static) {
        if let Err(error) = self.dir.work(move |dir| dir.store(record, &value)).await {
            warn!(target: "agent", error = chain(&error), "cannot store the enrolment's context");
        }
    }

    fn apply(&self, stored: Stored) -> Result<(), String> {
        if let Some(Held { grant, .. }) = &stored.held {
            let issued = Issued {
                certificate: grant.certificate.clone(),
                key: stored.key.clone(),
                server_cas: grant.server_cas.clone(),
            };
            let [tls, https] = &self.tls;
            let links = lock(&self.details).clone().unwrap_or_default().ca_links;
            tls.learn_cas(grant.server_cas.clone())
                .and_then(|()| tls.set_issued(issued.clone()))
                .and_then(|()| https.set_ca_links(links))
                .and_then(|()| https.set_issued(issued))
                .map_err(|error| error.to_string())?;
        }
        *lock(&self.now) = stored;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn bytes_of_the_context_are_pinned() {
        let context = super::Context {
            claim: Some([7; 32]),
            sources: Some([8; 32]),
            machine: None,
        };
        let wanted = [[1].as_slice(), &[7; 32], &[1], &[8; 32], &[0]].concat();
        assert_eq!(postcard::to_stdvec(&context).unwrap(), wanted);
    }
}
