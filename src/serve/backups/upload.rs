//! Turns a state into a backup.

use std::io;

use tokio::task::spawn_blocking;
use tracing::info;

use crate::api::archive::Archive;
use crate::backup::{Name, Position};
use crate::bucket::{Bucket, BucketError, Keys, Label};
use crate::host::{Hashed, propagate_panic};
use crate::raft::Raft;
use crate::state::State;
use crate::types::ClusterId;

/// A state that is ready to be compared with a backup, or to become one.
pub(crate) struct Upload<'a> {
    state: State,
    pub(crate) position: Position,
    keys: &'a Keys,
    pub(super) now_ms: u64,
    pub(super) fingerprint: String,
}

impl<'a> Upload<'a> {
    pub(crate) async fn new(
        state: State,
        raft: &Raft,
        now_ms: u64,
        keys: &'a Keys,
    ) -> Result<Self, BucketError> {
        let position = position(&state, raft);
        let fingerprint = keys.fingerprint(&digest(state.clone()).await?);
        Ok(Self {
            state,
            position,
            keys,
            now_ms,
            fingerprint,
        })
    }

    /// Stores and verifies the backup, and returns its size.
    pub(crate) async fn store(&self, bucket: &Bucket, name: Name) -> Result<u64, BucketError> {
        let &Self {
            position, now_ms, ..
        } = self;
        let term = position.term.unwrap_or_default();
        let state = self.state.clone();
        let pack = move |to: &mut dyn io::Write| Archive::pack(&state, term, now_ms, to);
        let label = Label {
            taken_ms: now_ms,
            fingerprint: self.fingerprint.clone(),
            position,
        };
        let bytes = bucket
            .store(name, label, self.keys, pack, &mut |_, _| {})
            .await?;
        let url = bucket.location.below(&name.to_string()).to_string();
        info!(target: "agent.backup", url, bytes, "saved and verified a backup");
        Ok(bytes)
    }

    /// For a server that may lag, because no quorum confirms its state. On success, the store has an
    /// intact backup that is at least as new.
    pub(crate) async fn store_if_newer(
        &self,
        bucket: &Bucket,
        cluster: ClusterId,
    ) -> Result<(), BucketError> {
        let newest = bucket.describe_last(&bucket.backups(cluster).await?).await;
        if let Some(newest) = newest {
            let is_older = self.position.lacks(newest.position);
            let is_as_new = is_older || self.position.index == newest.position.index;
            match self.is_covered(bucket, newest.name, is_as_new).await {
                Ok(true) => return Ok(()),
                // This server's key may be the wrong one, and would then make the newest backup useless.
                Err(error @ BucketError::OtherKey(_)) => return Err(error),
                Err(error) if is_older => return Err(error),
                Ok(false) | Err(_) => {}
            }
        }
        let name = Name::after(newest, cluster, self.position.index, rand::random());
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

/// The position of a state that was taken from `raft`.
pub(crate) fn position(state: &State, raft: &Raft) -> Position {
    let status = raft.status();
    let last_entry = status.last_log.or(status.snapshot);
    // Raft reports its log a moment late, and a leader's last entry is of its own term.
    let term = if status.is_leader() {
        status.term
    } else {
        last_entry.map_or(0, |(_, term)| term)
    };
    Position {
        term: Some(term),
        index: state.last_index(),
        keys_index: state.keys_and_acls_index().max(state.restore_index()),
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
