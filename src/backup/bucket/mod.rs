//! Stores backups and their records in a folder or a bucket (ADR 62).
//!
//! ```text
//! DATACENTER/head/NUMBER.json              the manifest; only the highest number counts
//! DATACENTER/head/probe                    shows whether the store refuses a second create
//! DATACENTER/CLUSTER/INDEX-RANDOM.backup   an encrypted snapshot
//! DATACENTER/CLUSTER/successor.json        the cluster that has replaced it
//! DATACENTER/CLUSTER/servers.json          the cluster's servers, from which a deleted manifest is rebuilt
//! DATACENTER/preflight-RANDOM-*            exist while `quorate preflight` runs
//! ```
//!
//! Only `servers.json` is ever overwritten, and the servers go on if that is refused. So a store may
//! have a retention rule.

mod connect;
mod encryption;
mod error;
mod listing;
mod manifest;
#[cfg(test)]
mod tests;
mod transfer;
mod transport;
mod trial;

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode, PutPayload};
use quorate_base::types::ClusterId;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::{Location, Name};
pub use encryption::{Header, Keys, Label, MAGIC};
use error::Action;
pub use error::BucketError;
pub use listing::{StoredBackup, split};
pub use trial::Trial;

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
pub struct Object {
    /// Below the [`Bucket`] that was listed.
    pub path: String,
    pub bytes: u64,
    /// By the store's clock.
    pub stored_ms: u64,
}

/// A place in a store. Opening one reads and writes no object.
#[derive(Debug, Clone)]
pub struct Bucket {
    store: Arc<dyn ObjectStore>,
    root: Path,
    pub location: Location,
    /// Without them, no manifest is signed or counts as signed.
    keys: Option<Keys>,
}

impl Bucket {
    /// Signs and verifies the manifest and the claims with these keys.
    #[must_use]
    pub fn signing_with(self, keys: Keys) -> Self {
        let keys = Some(keys);
        Self { keys, ..self }
    }

    /// The place below this one, such as that of a datacenter.
    pub fn below(&self, name: &str) -> Self {
        Self {
            store: Arc::clone(&self.store),
            root: self.path(name),
            location: self.location.below(name),
            keys: self.keys.clone(),
        }
    }

    fn path(&self, name: &str) -> Path {
        name.split_terminator('/')
            .fold(self.root.clone(), Path::join)
    }

    /// The URL of an object at this place.
    pub fn url(&self, name: impl Display) -> String {
        self.location.below(&name.to_string()).to_string()
    }

    /// Runs a call within a time limit, and words its error.
    async fn call<T>(
        &self,
        (action, name, limit): (Action, &str, Duration),
        call: impl Future<Output = object_store::Result<T>>,
    ) -> Result<T, BucketError> {
        let why = match timeout(limit, call).await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(error)) => BucketError::diagnose(&error, action, &self.location),
            Err(_elapsed) => silence(limit),
        };
        Err(why.during(&format!("cannot {} {}", action.verb(), self.url(name))))
    }

    /// All objects below this place. Only an empty result here shows that there are none.
    pub async fn objects(&self) -> Result<Vec<Object>, BucketError> {
        self.objects_within(BULK_TIMEOUT).await
    }

    async fn objects_within(&self, limit: Duration) -> Result<Vec<Object>, BucketError> {
        let listed = self.store.list(Some(&self.root)).take(OBJECTS_MAX + 1);
        let listed = listed.try_collect::<Vec<_>>();
        let listed = self.call((Action::List, "", limit), listed).await?;
        if listed.len() > OBJECTS_MAX {
            return Err(BucketError::store(format!(
                "{} has more than {OBJECTS_MAX} objects; give the backups a prefix of their own",
                self.location
            )));
        }
        let object = |meta: object_store::ObjectMeta| {
            let parts: Vec<_> = meta.location.prefix_match(&self.root)?.collect();
            let parts: Vec<&str> = parts.iter().map(AsRef::as_ref).collect();
            Some(Object {
                path: parts.join("/"),
                bytes: meta.size,
                stored_ms: u64::try_from(meta.last_modified.timestamp_millis()).unwrap_or(0),
            })
        };
        Ok(listed.into_iter().filter_map(object).collect())
    }

    /// The backups of one cluster, the oldest first.
    pub async fn backups(&self, cluster: ClusterId) -> Result<Vec<Name>, BucketError> {
        let dated = |object: Object| {
            let name: Name = format!("{cluster}/{}", object.path).parse().ok()?;
            Some((name.index, object.stored_ms, name))
        };
        let objects = self.below(&cluster.to_string()).objects().await?;
        let mut backups: Vec<_> = objects.into_iter().filter_map(dated).collect();
        backups.sort_unstable();
        Ok(backups.into_iter().map(|(.., name)| name).collect())
    }

    /// Whether the store still has this backup.
    pub async fn has(&self, backup: Name) -> Result<bool, BucketError> {
        Ok(self.size(&backup.to_string()).await?.is_some())
    }

    async fn size(&self, name: &str) -> Result<Option<u64>, BucketError> {
        let found = async { if_present(self.store.head(&self.path(name)).await) };
        let found = self.call((Action::Read, name, RECORD_TIMEOUT), found);
        Ok(found.await?.map(|object| object.size))
    }

    pub async fn delete(&self, name: Name) -> Result<(), BucketError> {
        self.delete_object(&name.to_string()).await
    }

    async fn delete_object(&self, name: &str) -> Result<(), BucketError> {
        let path = self.path(name);
        let deleting = async { if_present(self.store.delete(&path).await).map(drop) };
        self.call((Action::Delete, name, RECORD_TIMEOUT), deleting)
            .await
    }

    async fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, BucketError> {
        let reading = async {
            match if_present(self.store.get(&self.path(name)).await)? {
                Some(found) if found.meta.size <= RECORD_BYTES_MAX => found.bytes().await.map(Some),
                found => Ok(found.map(|_too_large| bytes::Bytes::new())),
            }
        };
        let bytes = self
            .call((Action::Read, name, RECORD_TIMEOUT), reading)
            .await?;
        let parsed = bytes.as_deref().map(serde_json::from_slice).transpose();
        parsed.map_err(|error| {
            BucketError::Damaged(format!("{} is damaged: {error}", self.url(name)))
        })
    }

    /// Returns `false` if the store has refused because the object exists.
    async fn create(&self, name: &str, record: &impl Serialize) -> Result<bool, BucketError> {
        let (path, json) = (self.path(name), json(record));
        let creating = async {
            let mode = PutMode::Create.into();
            match self.store.put_opts(&path, json.clone(), mode).await {
                Err(object_store::Error::AlreadyExists { .. }) => Ok(false),
                Err(error) if error::is_retained(&error) => Ok(false),
                // Such a store then counts as one that ignores the condition.
                Err(error) if error::lacks_conditions(&error, &self.location) => {
                    self.store.put(&path, json).await.map(|_| true)
                }
                created => created.map(|_| true),
            }
        };
        self.call((Action::Write, name, RECORD_TIMEOUT), creating)
            .await
    }

    async fn overwrite(&self, name: &str, record: &impl Serialize) -> Result<(), BucketError> {
        let path = self.path(name);
        let writing = self.store.put(&path, json(record));
        self.call((Action::Write, name, RECORD_TIMEOUT), writing)
            .await
            .map(drop)
    }
}

fn json(record: &impl Serialize) -> PutPayload {
    serde_json::to_vec_pretty(record).unwrap_or_default().into()
}

fn if_present<T>(result: object_store::Result<T>) -> object_store::Result<Option<T>> {
    match result {
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        result => result.map(Some),
    }
}

fn silence(limit: Duration) -> BucketError {
    BucketError::store(format!("no answer within {} s", limit.as_secs()))
}
