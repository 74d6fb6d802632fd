//! Locks and semaphores in the key-value store. The keys have the same layout as in Consul's client
//! libraries, so `quorate lock` can share a lock with programs that use those libraries.
//!
//! To take a lock, a session acquires the key `PREFIX/.lock`. For a semaphore, that key's value
//! lists the holders instead. Each session that wants the semaphore also acquires its own key,
//! `PREFIX/SESSION`, to show that it is alive.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use quorate_api::keys::KvJson;
use quorate_base::types::duration;
use quorate_http::{Client, ClientError, Got};
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::cli::connect::ServerOptions;

const KV: &str = "/v1/kv/";
/// Magic numbers that mark a key as belonging to a lock or a semaphore. They are stored in the
/// key's `Flags` field, and match the numbers that Consul's clients use.
const LOCK_FLAGS: u64 = 0x2ddc_cbc0_58a5_0c18;
const SEMAPHORE_FLAGS: u64 = 0xe0f6_9a2b_aa41_4de0;
/// The session's TTL. As in Consul.
const TTL: Duration = Duration::from_secs(15);
/// The maximum time to wait for a change during one blocking read of the lock's key. Consul uses
/// the same duration.
const WAIT: &str = "15s";
/// The delay before a retry, after a request fails or an attempt to lock is refused. Once a lock
/// holder's session ends, the servers keep refusing to lock that key for a while (the "lock
/// delay").
pub(super) const RETRY: Duration = Duration::from_secs(1);

/// Why a lock cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum LockError {
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error("{0} is in use as another kind of key; use the same -n everywhere, or another prefix")]
    OtherKind(String),
    #[error("the semaphore has a limit of {0}; use -n={0}, or another prefix")]
    OtherLimit(usize),
    #[error("the session has ended, or could not be renewed in time")]
    SessionEnded,
    #[error("the cloud is about to end the agent's machine")]
    MachineEnding,
    #[error("the session no longer holds the lock")]
    NotHeld,
}

/// What matters here of the answer to the creation or renewal of a session.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct SessionAnswer {
    #[serde(rename = "ID")]
    id: String,
    #[serde(rename = "MachineEnding")]
    is_machine_ending: bool,
}

/// The value of a semaphore's key.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Semaphore {
    limit: usize,
    holders: BTreeMap<String, bool>,
}

/// The state of a lock or semaphore.
#[derive(Debug, Default)]
struct LockState {
    /// The index at which this state was read. Pass it to the next read to wait for a change.
    index: u64,
    /// The index at which the key `PREFIX/.lock` was last modified, or 0 if that key does not
    /// exist.
    version: u64,
    /// The live sessions that hold the lock or semaphore.
    holders: Vec<String>,
}

/// Competes for a lock or semaphore on behalf of one session.
#[derive(Debug)]
pub(super) struct Contender {
    client: Client,
    server: ServerOptions,
    /// The key prefix: empty, or ending with a slash.
    prefix: String,
    limit: usize,
    session: String,
}

impl Contender {
    /// Creates a session that will compete for the lock. `limit` is the maximum number of holders,
    /// so a value above 1 makes the lock a semaphore.
    pub(super) async fn open(
        client: Client,
        server: ServerOptions,
        prefix: &str,
        limit: usize,
        name: &str,
    ) -> Result<Self, LockError> {
        let behavior = if limit > 1 { "delete" } else { "release" };
        let body = json!({"Name": name, "TTL": duration::format(TTL), "Behavior": behavior});
        let body = Bytes::from(body.to_string());
        let made = client
            .put("/v1/session/create", "", &server.params(), body)
            .await?;
        let session: SessionAnswer = made.json()?;
        // A holder that is restarted must not take the lock back. The unused session expires.
        if session.is_machine_ending {
            return Err(LockError::MachineEnding);
        }
        let parts = prefix.split('/').filter(|part| !part.is_empty());
        Ok(Self {
            client,
            server,
            prefix: parts.flat_map(|part| [part, "/"]).collect(),
            limit,
            session: session.id,
        })
    }

    /// Acquires the lock if that is possible without waiting.
    pub(super) async fn try_acquire(&self) -> Result<bool, LockError> {
        let acquire = ("acquire", self.session.as_str());
        loop {
            let mut state = self.read(0).await?;
            if state.holders.len() >= self.limit {
                return Ok(false);
            }
            if !self.is_semaphore() {
                return Ok(self.write(&self.key(), acquire, Bytes::new()).await?);
            }
            let own = format!("{}{}", self.prefix, self.session);
            if !self.write(&own, acquire, Bytes::new()).await? {
                return Err(LockError::SessionEnded);
            }
            state.holders.push(self.session.clone());
            if self.write_holders(state).await? {
                return Ok(true);
            }
        }
    }

    /// Waits until this session holds the lock, and renews the session meanwhile.
    pub(super) async fn acquire(&self) -> Result<(), LockError> {
        let acquiring = async {
            let mut state = self.read_patiently(0).await?;
            loop {
                if state.holders.len() >= self.limit {
                    state = self.read_patiently(state.index).await?;
                } else if self.try_acquire().await? {
                    return Ok(());
                } else if let Ok(changed) = timeout(RETRY, self.read_patiently(state.index)).await {
                    // The lock looked free, but acquiring it failed. When a holder's session ends,
                    // the servers refuse to grant the lock for a while. The end of that delay does
                    // not wake a blocking read, so the read above has a timeout.
                    state = changed?;
                }
            }
        };
        tokio::select! {
            acquired = acquiring => acquired,
            cause = self.keep_alive() => Err(cause),
        }
    }

    /// Reads like [`Self::read`], but outlasts a restart of the agent or an election. A waiter risks
    /// nothing by that, and gives up once its session cannot be renewed.
    async fn read_patiently(&self, index: u64) -> Result<LockState, LockError> {
        loop {
            match self.read(index).await {
                Err(LockError::Client(error))
                    if !matches!(
                        error,
                        ClientError::Status {
                            status: 400..=404,
                            ..
                        }
                    ) =>
                {
                    sleep(RETRY).await;
                }
                result => return result,
            }
        }
    }

    /// Waits until this session loses the lock or has to give it up, and returns the cause. If the
    /// lock's state cannot be read even after `retries` retries, the lock also counts as lost.
    pub(super) async fn lost(&self, retries: u32) -> LockError {
        let watching = async {
            let (mut index, mut failures) = (0, 0);
            loop {
                match self.read(index).await {
                    Ok(state) if state.holders.contains(&self.session) => {
                        (index, failures) = (state.index, 0);
                    }
                    Err(LockError::Client(_)) if failures < retries => {
                        (index, failures) = (0, failures + 1);
                        sleep(RETRY).await;
                    }
                    Ok(_) => return LockError::NotHeld,
                    Err(error) => return error,
                }
            }
        };
        tokio::select! {
            cause = watching => cause,
            cause = self.keep_alive() => cause,
        }
    }

    /// Releases the lock, ends the session, and deletes the key if no other session holds it.
    pub(super) async fn release(&self) -> Result<(), LockError> {
        if !self.is_semaphore() {
            // Release the lock before destroying the session. If a session ends while it holds a
            // lock, nobody can take that lock for a while (the "lock delay").
            self.write(&self.key(), ("release", &self.session), Bytes::new())
                .await?;
        }
        self.on_session("/v1/session/destroy/").await?;
        // Delete the lock's key if there are no holders left. Errors are ignored. A leftover
        // semaphore key may still list our session, but an ended session never counts as a holder.
        if let Ok(state) = self.read(0).await
            && state.holders.is_empty()
            && state.version > 0
        {
            let version = state.version.to_string();
            let mut params = self.server.params();
            params.push(("cas", &version));
            drop(self.client.delete(KV, &self.key(), &params).await);
        }
        Ok(())
    }

    /// Keeps renewing the session. Returns when the session was destroyed, may have expired, or is about
    /// to end with its machine.
    async fn keep_alive(&self) -> LockError {
        let mut expires = Instant::now() + TTL;
        while Instant::now() < expires {
            let sent = Instant::now();
            match timeout_at(expires, self.on_session("/v1/session/renew/")).await {
                Ok(Ok(renewed)) => {
                    let sessions: Vec<SessionAnswer> = renewed.json().unwrap_or_default();
                    if sessions.iter().any(|session| session.is_machine_ending) {
                        return LockError::MachineEnding;
                    }
                    expires = sent + TTL;
                    sleep(TTL / 3).await;
                }
                Ok(Err(ClientError::Status { status: 404, .. })) | Err(_) => break,
                Ok(Err(_temporary)) => sleep(RETRY).await,
            }
        }
        LockError::SessionEnded
    }

    async fn on_session(&self, endpoint: &str) -> Result<Got, ClientError> {
        let params = self.server.params();
        self.client
            .put(endpoint, &self.session, &params, Bytes::new())
            .await
    }

    /// Reads the lock's current holders. A nonzero `index`, taken from an earlier read, makes this
    /// a blocking query: it waits up to [`WAIT`] for a change since that read.
    async fn read(&self, index: u64) -> Result<LockState, LockError> {
        let (key, after) = (self.key(), index.to_string());
        let mut params = self.server.params();
        params.extend([("consistent", ""), ("wait", WAIT)]);
        params.extend((index > 0).then_some(("index", after.as_str())));
        params.extend(self.is_semaphore().then_some(("recurse", "")));
        let path = if self.is_semaphore() {
            &self.prefix
        } else {
            &key
        };
        let got = self.client.wait(KV, path, &params).await?;
        let entries: Vec<KvJson> = if got.text().is_empty() {
            Vec::new()
        } else {
            got.json()?
        };
        let mut state = LockState {
            index: got.index(),
            ..LockState::default()
        };
        let Some(lock) = entries.iter().find(|entry| entry.key == key) else {
            return Ok(state);
        };
        if lock.flags != self.flags() {
            return Err(LockError::OtherKind(key));
        }
        state.version = lock.modify_index;
        let mut alive = entries.iter().filter_map(|entry| entry.session.as_ref());
        if !self.is_semaphore() {
            state.holders.extend(alive.next().cloned());
            return Ok(state);
        }
        let value = STANDARD
            .decode(lock.value.as_deref().unwrap_or_default())
            .ok();
        let listed = value.and_then(|value| serde_json::from_slice::<Semaphore>(&value).ok());
        let listed = listed.ok_or(LockError::OtherKind(key))?;
        if listed.limit != self.limit {
            return Err(LockError::OtherLimit(listed.limit));
        }
        let is_alive = |holder: &String| alive.clone().any(|session| session == holder);
        state
            .holders
            .extend(listed.holders.into_keys().filter(is_alive));
        Ok(state)
    }

    /// Writes the semaphore's list of holders with a compare-and-set. Returns false if the list has
    /// changed since `state` was read.
    async fn write_holders(&self, state: LockState) -> Result<bool, ClientError> {
        let holders = state.holders.into_iter().map(|id| (id, true)).collect();
        let value = json!(Semaphore {
            limit: self.limit,
            holders
        })
        .to_string();
        self.write(
            &self.key(),
            ("cas", &state.version.to_string()),
            value.into(),
        )
        .await
    }

    async fn write(
        &self,
        key: &str,
        condition: (&str, &str),
        value: Bytes,
    ) -> Result<bool, ClientError> {
        let flags = self.flags().to_string();
        let mut params = self.server.params();
        params.extend([condition, ("flags", &flags)]);
        self.client.put(KV, key, &params, value).await?.json()
    }

    fn key(&self) -> String {
        format!("{}.lock", self.prefix)
    }

    const fn is_semaphore(&self) -> bool {
        self.limit > 1
    }

    const fn flags(&self) -> u64 {
        if self.is_semaphore() {
            SEMAPHORE_FLAGS
        } else {
            LOCK_FLAGS
        }
    }
}
