//! Lends this server's backup store, with its keys and credentials, to the operator's commands.

use std::fmt::Display;
use std::fs::File;
use std::io::Seek as _;
use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _};
use quorate_api::backups::StoredBackup;
use quorate_api::node::Chunks;
use quorate_api::{ApiCaller, Consistency, NodeError};
use quorate_backup::Position;
use quorate_backup::bucket::{Bucket, Keys, Label};
use quorate_base::datadir::DataDir;
use quorate_cluster::Cluster;
use quorate_cluster::route::download;
use tokio::io::AsyncWriteExt as _;
use tokio_util::io::ReaderStream;

use crate::server::ServerRecovery;

/// Large enough to make system calls cheap.
const CHUNK_BYTES: usize = 256 << 10;

fn failed(error: impl Display) -> NodeError {
    NodeError::Failed(error.to_string())
}

/// Opens the store. `server` is `None` on a client.
async fn open(
    server: Option<&ServerRecovery>,
) -> Result<(&ServerRecovery, Bucket, Keys), NodeError> {
    let lacking = |why| NodeError::Invalid(format!("this agent {why}, so give a file or a URL"));
    let server = server.ok_or_else(|| lacking("is a client"))?;
    let stores = server
        .stores
        .as_ref()
        .ok_or_else(|| lacking("has no backup.url"))?;
    Ok((server, stores.first().await.map_err(failed)?, stores.keys()))
}

/// A file without a name, so that nobody can read what it holds.
async fn scratch_file(dir: &DataDir) -> Result<File, NodeError> {
    let created = dir.work(|dir| {
        dir.path()
            .map_or_else(tempfile::tempfile, tempfile::tempfile_in)
    });
    created.await.map_err(failed)
}

pub(crate) async fn list(server: Option<&ServerRecovery>) -> Result<Vec<StoredBackup>, NodeError> {
    let (_, bucket, _) = open(server).await?;
    bucket.list().await.map_err(failed)
}

/// Decrypts the backup with this URL.
pub(crate) async fn read(
    server: Option<&ServerRecovery>,
    url: String,
) -> Result<Chunks, NodeError> {
    let (server, bucket, keys) = open(server).await?;
    let objects = bucket.objects().await.map_err(failed)?;
    let found = objects
        .iter()
        .find(|object| bucket.url(&object.path) == url);
    let found = found
        .ok_or_else(|| NodeError::Invalid("this server's store has no such backup".to_owned()))?;
    let file = scratch_file(&server.dir).await?;
    let (mut file, _) = bucket
        .fetch(&found.path, &keys, file, &mut |_, _| {})
        .await
        .map_err(failed)?;
    file.rewind().map_err(failed)?;
    let chunks = ReaderStream::with_capacity(tokio::fs::File::from_std(file), CHUNK_BYTES);
    Ok(chunks.map_err(failed).boxed())
}

/// Stores the leader's snapshot, and returns its URL. The leader checks the caller's rights.
pub(crate) async fn save(
    cluster: &Cluster,
    server: Option<&ServerRecovery>,
    caller: ApiCaller,
) -> Result<String, NodeError> {
    let router = Arc::clone(&cluster.router);
    let (saved, mut chunks) = download::save(router, caller, Consistency::Consistent).await?;
    let (server, bucket, keys) = open(server).await?;
    let id = cluster.membership.cluster().ok_or(NodeError::NoLeader)?;
    let mut file = tokio::fs::File::from_std(scratch_file(&server.dir).await?);
    while let Some(chunk) = chunks.try_next().await? {
        file.write_all(&chunk).await.map_err(failed)?;
    }
    file.flush().await.map_err(failed)?;
    let mut file = file.into_std().await;
    file.rewind().map_err(failed)?;
    let label = Label {
        taken_ms: server.clock.now_ms(),
        position: Position::at(saved.index),
        gossip_key: cluster.gossip.keys().map(|keys| keys.own().clone()),
        ..Label::default()
    };
    let stored = bucket
        .add_snapshot(id, file, label, &keys, &mut |_, _| {})
        .await;
    Ok(stored.map_err(failed)?.to_string())
}
