//! Turns a state into a backup.

use std::io;

use tokio::task::spawn_blocking;
use tracing::info;

use crate::backup::Name;
use crate::bucket::{Bucket, BucketError, Keys};
use crate::host::{Hashed, propagate_panic};
use crate::http::Archive;
use crate::state::State;
use crate::types::ClusterId;

/// A state that is ready to be compared with a backup, or to become one.
pub(crate) struct Upload<'a> {
    state: State,
    term: u64,
    keys: &'a Keys,
    pub(super) now_ms: u64,
    pub(super) fingerprint: String,
}

impl<'a> Upload<'a> {
    pub(crate) async fn new(
        state: State,
        term: u64,
        now_ms: u64,
        keys: &'a Keys,
    ) -> Result<Self, BucketError> {
        let fingerprint = keys.fingerprint(&digest(state.clone()).await?);
        Ok(Self {
            state,
            term,
            keys,
            now_ms,
            fingerprint,
        })
    }

    pub(crate) fn index(&self) -> u64 {
        self.state.last_index()
    }

    /// Stores and verifies the backup, and returns its size.
    pub(super) async fn store(&self, bucket: &Bucket, name: Name) -> Result<u64, BucketError> {
        let &Self { term, now_ms, .. } = self;
        let state = self.state.clone();
        let pack = move |to: &mut dyn io::Write| Archive::pack(&state, term, now_ms, to);
        let what = (name, now_ms, self.fingerprint.clone());
        let bytes = bucket.store(what, self.keys, pack, &mut |_, _| {}).await?;
        let url = bucket.location.below(&name.to_string()).to_string();
        info!(target: "agent.backup", url, bytes, "saved and verified a backup");
        Ok(bytes)
    }

    /// For a server that may lag, because no quorum confirms its state. On success, the store has an
    /// intact backup that is at least as new as `index`, or the cluster has been replaced.
    pub(crate) async fn store_if_newer(
        &self,
        bucket: &Bucket,
        cluster: ClusterId,
        index: u64,
    ) -> Result<(), BucketError> {
        let history = bucket.history().await?;
        if history.claims.contains_key(&cluster) {
            return Ok(());
        }
        let least = history.least_index(cluster);
        if let Some(newest) = history.source(cluster) {
            match self.is_covered(bucket, newest, index <= least).await {
                Ok(true) => return Ok(()),
                // This server's key may be the wrong one, and would then make the newest backup useless.
                Err(error @ BucketError::OtherKey(_)) => return Err(error),
                Err(error) if index < least => return Err(error),
                Ok(false) | Err(_) => {}
            }
        }
        let name = history.next_name(cluster, index, rand::random());
        self.store(bucket, name).await.map(drop)
    }

    /// Whether a backup makes this one needless. Fails if it would, but is not intact.
    async fn is_covered(
        &self,
        bucket: &Bucket,
        backup: Name,
        is_as_new: bool,
    ) -> Result<bool, BucketError> {
        let object = backup.to_string();
        let (header, ..) = bucket.header(&object).await?;
        if is_as_new || header.fingerprint == self.fingerprint {
            return bucket.verify(backup, self.keys).await.map(|_| true);
        }
        bucket.check_start(&object, self.keys).await.map(|()| false)
    }
}

/// The digest of all that a backup should not lose.
async fn digest(state: State) -> Result<Vec<u8>, BucketError> {
    let hashing = spawn_blocking(move || {
        let mut hashed = io::BufWriter::new(Hashed::new(io::sink()));
        state.without_passing_data().export(&mut hashed)?;
        io::Result::Ok(hashed.into_inner()?.finish().as_ref().to_vec())
    });
    let digest = propagate_panic(hashing.await).and_then(Result::ok);
    digest.ok_or_else(|| BucketError::store("cannot read the state"))
}
