//! Stores backups and their records in a folder or a bucket (ADR 56).
//!
//! ```text
//! DATACENTER/CLUSTER/INDEX-RANDOM.backup   an encrypted snapshot
//! DATACENTER/CLUSTER/servers.json          the cluster's servers and their machines
//! DATACENTER/CLUSTER/sources.json          the provider strings by which they find each other
//! DATACENTER/CLUSTER/gone/RAFT-ID.json     a server that is lost
//! DATACENTER/CLUSTER/restored.json         when the cluster has begun from a backup
//! DATACENTER/CLUSTER/successor.json        the cluster that has replaced it
//! DATACENTER/CLUSTER/choice.json           the backup that an operator prefers to the newest
//! DATACENTER/probe                         shows whether the store refuses a second create
//! DATACENTER/preflight-RANDOM              exists while `quorate preflight` runs
//! ```

mod connect;
mod encryption;
mod error;
#[cfg(test)]
mod tests;
mod transfer;
mod transport;
mod trial;

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode};
use quorate_providers::{Io, Query};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::backup::{Choice, Claim, History, Location, Name, Records, Restored, Server};
use crate::types::ClusterId;

pub(crate) use encryption::{Header, Keys, MAGIC};
pub(crate) use error::BucketError;
use error::{Action, StoreError};

const SERVERS: &str = "servers.json";
const SOURCES: &str = "sources.json";
const GONE: &str = "gone";
const RESTORED: &str = "restored.json";
const SUCCESSOR: &str = "successor.json";
const CHOICE: &str = "choice.json";
const PROBE: &str = "probe";

/// The time limit for a record, including its retries.
const RECORD_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for a list, or for one part of a backup. That allows a link of 70 kB/s.
const BULK_TIMEOUT: Duration = Duration::from_mins(2);
/// Eleven years of hourly backups that are all kept.
const OBJECTS_MAX: usize = 100_000;
/// A record of a thousand servers is smaller.
const RECORD_BYTES_MAX: u64 = 1 << 20;

/// An object, as a list shows it.
#[derive(Debug, Clone)]
pub(crate) struct Object {
    /// Below the [`Bucket`] that was listed.
    pub(crate) path: String,
    pub(crate) bytes: u64,
    /// By the store's clock.
    pub(crate) stored_ms: u64,
}

/// A place in a store. Opening one makes no request for an object.
#[derive(Debug, Clone)]
pub(crate) struct Bucket {
    store: Arc<dyn ObjectStore>,
    root: Path,
    pub(crate) location: Location,
}

impl Bucket {
    /// `queries` are those of `retry_join`, which may have credentials for the same cloud.
    pub(crate) async fn open(
        location: &Location,
        io: &Io,
        queries: &[Query],
    ) -> Result<Self, BucketError> {
        let opened = timeout(
            RECORD_TIMEOUT,
            Box::pin(connect::open(location, io, queries)),
        )
        .await;
        let opened = opened.unwrap_or_else(|_| Err(silence(RECORD_TIMEOUT)));
        let (store, root) = opened.map_err(|why| why.during(&format!("cannot open {location}")))?;
        let location = location.clone();
        Ok(Self {
            store,
            root,
            location,
        })
    }

    /// The place below this one, such as that of a datacenter.
    pub(crate) fn below(&self, name: &str) -> Self {
        Self {
            store: Arc::clone(&self.store),
            root: self.path(name),
            location: self.location.below(name),
        }
    }

    fn path(&self, name: &str) -> Path {
        name.split('/').fold(self.root.clone(), Path::join)
    }

    fn url(&self, name: &str) -> String {
        self.location.below(name).to_string()
    }

    /// Runs a call within a time limit, and words its error.
    async fn call<T>(
        &self,
        (action, name, limit): (Action, &str, Duration),
        call: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T, BucketError> {
        let why = match timeout(limit, call).await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(error)) => StoreError::new(&error, action, &self.location),
            Err(_elapsed) => silence(limit),
        };
        let url = match name {
            "" => self.location.to_string(),
            name => self.url(name),
        };
        Err(why.during(&format!("cannot {} {url}", action.verb())))
    }

    /// All objects below this place. Only an empty result here shows that there are none.
    pub(crate) async fn objects(&self) -> Result<Vec<Object>, BucketError> {
        let listed = self.store.list(Some(&self.root)).take(OBJECTS_MAX + 1);
        let listed = listed.try_collect::<Vec<_>>();
        let listed = self.call((Action::List, "", BULK_TIMEOUT), listed).await?;
        if listed.len() > OBJECTS_MAX {
            return Err(BucketError::store(format!(
                "{} has more than {OBJECTS_MAX} objects; give the backups a prefix of their own",
                self.location
            )));
        }
        let object = |it: object_store::ObjectMeta| {
            let parts: Vec<_> = it.location.prefix_match(&self.root)?.collect();
            let parts: Vec<&str> = parts.iter().map(AsRef::as_ref).collect();
            Some(Object {
                path: parts.join("/"),
                bytes: it.size,
                stored_ms: it.last_modified.timestamp_millis().try_into().unwrap_or(0),
            })
        };
        Ok(listed.into_iter().filter_map(object).collect())
    }

    /// The backups of the datacenter at this place, without its successions. This reads no object, so
    /// no damaged or archived one can make it fail.
    pub(crate) async fn backups(&self) -> Result<History, BucketError> {
        Ok(backups_among(&self.objects().await?))
    }

    /// The backups and successions of the datacenter at this place.
    pub(crate) async fn history(&self) -> Result<History, BucketError> {
        let objects = self.objects().await?;
        let mut history = backups_among(&objects);
        for object in &objects {
            let (folder, file) = object.path.split_once('/').unwrap_or_default();
            let Ok(cluster) = folder.parse() else {
                continue;
            };
            if file == SERVERS {
                history.listed.insert(cluster);
            } else if file == SUCCESSOR
                && let Some(claim) = self.successor(cluster).await?
            {
                history.claims.insert(cluster, claim);
            }
        }
        Ok(history)
    }

    pub(crate) async fn successor(&self, cluster: ClusterId) -> Result<Option<Claim>, BucketError> {
        self.read(cluster, SUCCESSOR).await
    }

    /// The list is read after the lost servers, so that it shows a disk that has returned (ADR 58).
    pub(crate) async fn records(&self, cluster: ClusterId) -> Result<Records, BucketError> {
        Ok(Records {
            gone: self.gone(cluster).await?,
            servers: self.servers(cluster).await?,
            sources: self.read(cluster, SOURCES).await?.unwrap_or_default(),
        })
    }

    pub(crate) async fn gone(&self, cluster: ClusterId) -> Result<Vec<Server>, BucketError> {
        let mut gone = Vec::new();
        for Object { path, .. } in self.below(&format!("{cluster}/{GONE}")).objects().await? {
            gone.extend(
                self.read::<Server>(cluster, &format!("{GONE}/{path}"))
                    .await?,
            );
        }
        Ok(gone)
    }

    pub(crate) async fn set_gone(
        &self,
        cluster: ClusterId,
        server: &Server,
    ) -> Result<(), BucketError> {
        let name = format!("{cluster}/{GONE}/{}.json", server.raft_id);
        self.write(&name, server, PutMode::Overwrite)
            .await
            .map(drop)
    }

    /// Writes only if the store has other sources, or none that can be read.
    pub(crate) async fn set_sources(
        &self,
        cluster: ClusterId,
        sources: &[String],
    ) -> Result<(), BucketError> {
        let stored = self.read::<Vec<String>>(cluster, SOURCES).await;
        if stored.is_ok_and(|stored| stored.unwrap_or_default() == sources) {
            return Ok(());
        }
        let name = format!("{cluster}/{SOURCES}");
        self.write(&name, &sources, PutMode::Overwrite)
            .await
            .map(drop)
    }

    pub(crate) async fn restored(
        &self,
        cluster: ClusterId,
    ) -> Result<Option<Restored>, BucketError> {
        self.read(cluster, RESTORED).await
    }

    pub(crate) async fn set_restored(
        &self,
        cluster: ClusterId,
        restored: &Restored,
    ) -> Result<(), BucketError> {
        let name = format!("{cluster}/{RESTORED}");
        self.write(&name, restored, PutMode::Overwrite)
            .await
            .map(drop)
    }

    /// The backup that continues a cluster: its [latest](History::source), unless an operator has
    /// chosen another.
    pub(crate) async fn source(
        &self,
        history: &History,
        cluster: ClusterId,
    ) -> Result<Option<Name>, BucketError> {
        let choice: Option<Choice> = self.read(cluster, CHOICE).await?;
        let choice = choice.filter(|it| Some(it.instead_of) == history.source(cluster));
        Ok(choice.map_or_else(|| history.source(cluster), |it| Some(it.backup)))
    }

    pub(crate) async fn choose(
        &self,
        cluster: ClusterId,
        choice: Choice,
    ) -> Result<(), BucketError> {
        let name = format!("{cluster}/{CHOICE}");
        self.write(&name, &choice, PutMode::Overwrite)
            .await
            .map(drop)
    }

    pub(crate) async fn servers(
        &self,
        cluster: ClusterId,
    ) -> Result<Option<Vec<Server>>, BucketError> {
        self.read(cluster, SERVERS).await
    }

    pub(crate) async fn set_servers(
        &self,
        cluster: ClusterId,
        all: &[Server],
    ) -> Result<(), BucketError> {
        let name = format!("{cluster}/{SERVERS}");
        self.write(&name, &all, PutMode::Overwrite).await.map(drop)
    }

    /// Stores the claim unless `old` has a successor already, and returns the successor. A create
    /// that was retried can meet its own object, so only reading it back tells who has won.
    pub(crate) async fn claim(
        &self,
        old: ClusterId,
        claim: &Claim,
    ) -> Result<ClusterId, BucketError> {
        let name = format!("{old}/{SUCCESSOR}");
        // A store that ignores the condition should at least not overwrite an earlier claim.
        if let Some(Claim { successor, .. }) = self.read(old, SUCCESSOR).await? {
            return Ok(successor);
        }
        self.write(&name, claim, PutMode::Create).await?;
        let stored: Option<Claim> = self.read(old, SUCCESSOR).await?;
        let lost =
            || BucketError::store(format!("{} is missing after its upload", self.url(&name)));
        Ok(stored.ok_or_else(lost)?.successor)
    }

    /// Whether the store refuses to create an object that exists. Fails unless the store then lists
    /// that object, because some other server may answer every request with success.
    pub(crate) async fn refuses_second_create(&self) -> Result<bool, BucketError> {
        let create = || self.write(PROBE, &"This object may be deleted.", PutMode::Create);
        let refuses = !create().await? || !create().await?;
        if self.objects().await?.iter().any(|it| it.path == PROBE) {
            return Ok(refuses);
        }
        let url = self.url(PROBE);
        Err(BucketError::store(format!(
            "{url} was stored, but is not listed"
        )))
    }

    pub(crate) async fn delete(&self, name: Name) -> Result<(), BucketError> {
        self.delete_object(&name.to_string()).await
    }

    async fn delete_object(&self, name: &str) -> Result<(), BucketError> {
        let path = self.path(name);
        let deleting = async { if_present(self.store.delete(&path).await).map(drop) };
        self.call((Action::Delete, name, RECORD_TIMEOUT), deleting)
            .await
    }

    async fn read<T: DeserializeOwned>(
        &self,
        cluster: ClusterId,
        record: &str,
    ) -> Result<Option<T>, BucketError> {
        let name = format!("{cluster}/{record}");
        let reading = async {
            match if_present(self.store.get(&self.path(&name)).await)? {
                Some(found) if found.meta.size <= RECORD_BYTES_MAX => found.bytes().await.map(Some),
                found => Ok(found.map(|_too_large| bytes::Bytes::new())),
            }
        };
        let bytes = self
            .call((Action::Read, &name, RECORD_TIMEOUT), reading)
            .await?;
        let parsed = bytes.map(|it| serde_json::from_slice(&it)).transpose();
        parsed.map_err(|error| {
            BucketError::Damaged(format!("{} is damaged: {error}", self.url(&name)))
        })
    }

    /// Returns `false` if the store has refused because the object exists.
    async fn write(
        &self,
        name: &str,
        it: &impl Serialize,
        mode: PutMode,
    ) -> Result<bool, BucketError> {
        let json = serde_json::to_vec_pretty(it).unwrap_or_default();
        let writing = async {
            let path = self.path(name);
            match self
                .store
                .put_opts(&path, json.clone().into(), mode.into())
                .await
            {
                Err(object_store::Error::AlreadyExists { .. }) => Ok(false),
                // Such a store then counts as one that ignores the condition.
                Err(error) if transport::lacks_conditions(&error) => {
                    self.store.put(&path, json.into()).await.map(|_| true)
                }
                written => written.map(|_| true),
            }
        };
        self.call((Action::Write, name, RECORD_TIMEOUT), writing)
            .await
    }
}

fn backups_among(objects: &[Object]) -> History {
    let dated = |object: &Object| {
        let name: Name = object.path.parse().ok()?;
        Some((name.index, object.stored_ms, name))
    };
    let mut backups: Vec<_> = objects.iter().filter_map(dated).collect();
    backups.sort_unstable();
    History {
        backups: backups.into_iter().map(|(.., name)| name).collect(),
        ..History::default()
    }
}

fn if_present<T>(result: object_store::Result<T>) -> object_store::Result<Option<T>> {
    match result {
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        result => result.map(Some),
    }
}

fn silence(limit: Duration) -> StoreError {
    format!("no answer within {} s", limit.as_secs()).into()
}
