//! Lends this server's backup store, with its keys and credentials, to the operator's commands.

use std::fmt::Display;
use std::fs::File;
use std::io::Seek as _;
use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _};
use quorate_api::backups::StoredBackup;
use quorate_api::node::Chunks;
use quorate_api::{Consistency, NodeError};
use quorate_backup::Position;
use quorate_backup::bucket::{Bucket, Keys, Label};
use tokio::io::AsyncWriteExt as _;
use tokio_util::io::ReaderStream;

use super::{AgentNode, snapshot};
use crate::components::Components;

/// Large enough to make system calls cheap.
const CHUNK_BYTES: usize = 256 << 10;

fn failed(error: impl Display) -> NodeError {
    NodeError::Failed(error.to_string())
}

async fn open(components: &Components) -> Result<(Bucket, Keys), NodeError> {
    let Some((_, stores)) = components.raft_and_stores() else {
        let why = if components.is_server() {
            "has no backup.url"
        } else {
            "is a client"
        };
        return Err(NodeError::Invalid(format!(
            "this agent {why}, so give a file or a URL"
        )));
    };
    Ok((stores.first().await.map_err(failed)?, stores.keys()))
}

/// A file without a name, so that nobody can read what it holds.
async fn scratch_file(components: &Components) -> Result<File, NodeError> {
    let created = components.dir.work(|dir| {
        dir.path()
            .map_or_else(tempfile::tempfile, tempfile::tempfile_in)
    });
    created.await.map_err(failed)
}

pub(super) async fn list(components: &Components) -> Result<Vec<StoredBackup>, NodeError> {
    open(components).await?.0.list().await.map_err(failed)
}

/// Decrypts the backup with this URL.
pub(super) async fn read(components: &Components, url: String) -> Result<Chunks, NodeError> {
    let (bucket, keys) = open(components).await?;
    let objects = bucket.objects().await.map_err(failed)?;
    let found = objects
        .iter()
        .find(|object| bucket.url(&object.path) == url);
    let found = found
        .ok_or_else(|| NodeError::Invalid("this server's store has no such backup".to_owned()))?;
    let file = scratch_file(components).await?;
    let (mut file, _) = bucket
        .fetch(&found.path, &keys, file, &mut |_, _| {})
        .await
        .map_err(failed)?;
    file.rewind().map_err(failed)?;
    let chunks = ReaderStream::with_capacity(tokio::fs::File::from_std(file), CHUNK_BYTES);
    Ok(chunks.map_err(failed).boxed())
}

/// Stores the leader's snapshot, and returns its URL. The leader checks the caller's rights.
pub(super) async fn save(node: AgentNode) -> Result<String, NodeError> {
    let components = Arc::clone(&node.components);
    let (saved, mut chunks) = snapshot::save(node, Consistency::Consistent).await?;
    let (bucket, keys) = open(&components).await?;
    let cluster = components.membership.cluster().ok_or(NodeError::NoLeader)?;
    let mut file = tokio::fs::File::from_std(scratch_file(&components).await?);
    while let Some(chunk) = chunks.try_next().await? {
        file.write_all(&chunk).await.map_err(failed)?;
    }
    file.flush().await.map_err(failed)?;
    let mut file = file.into_std().await;
    file.rewind().map_err(failed)?;
    let label = Label {
        taken_ms: components.clock.now_ms(),
        position: Position::at(saved.index),
        gossip_key: components.gossip.keys().map(|keys| keys.own().clone()),
        ..Label::default()
    };
    let stored = bucket
        .add_snapshot(cluster, file, label, &keys, &mut |_, _| {})
        .await;
    Ok(stored.map_err(failed)?.to_string())
}
