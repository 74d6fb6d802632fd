//! `/v1/snapshot`: saves the state of the cluster, and restores it.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::Method;
use bytes::Bytes;
use futures_util::StreamExt;
use tokio::time::timeout;
use tracing::info;

use super::catalog::write;
use crate::http::archive::{ARCHIVE_BYTES_MAX, Archive};
use crate::http::server::endpoint::Context;
use crate::http::server::reply::{HandlerResult, Refusal, Reply};
use crate::http::server::request::ApiRequest;
use crate::state::{Command, RestoreStep};

/// A restore writes the snapshot to the raft log in chunks of this many bytes. A chunk is small
/// enough not to delay heartbeats. Its size equals the default limit for a KV value.
const CHUNK_BYTES: usize = 512 * 1024;

/// How long a snapshot upload may go without sending data. The total upload time is unlimited,
/// because snapshots can be large.
const STALL_MAX: Duration = Duration::from_secs(30);

/// GET saves, PUT restores.
pub(in crate::http) async fn serve(context: Context, request: ApiRequest) -> HandlerResult {
    if request.method == Method::PUT {
        restore(context, request).await
    } else {
        save(context, request).await
    }
}

async fn save(context: Context, request: ApiRequest) -> HandlerResult {
    let consistency = request.params.consistency()?;
    let (saved, chunks) = context.node.save_snapshot(consistency).await?;
    let found = crate::api::Reading {
        data: (),
        index: saved.index,
        known_leader: saved.known_leader,
        last_contact_ms: saved.last_contact_ms,
    };
    let reply = Reply::stream("application/x-gzip", Body::from_stream(chunks));
    Ok(reply.with_freshness(&found, consistency))
}

async fn restore(context: Context, request: ApiRequest) -> HandlerResult {
    // Run one restore at a time, because each holds a whole archive in memory.
    let guard = Arc::clone(&context.restoring).lock_owned().await;
    let compressed = receive(request.into_body()).await?;
    // Restore in a separate task, which keeps running if the client disconnects. Otherwise a
    // disconnect could leave a partial upload on the servers.
    let restoring = tokio::spawn(async move {
        let _guard = guard;
        let archive = verify(compressed).await;
        let archive = archive
            .map_err(|error| Refusal::failed(format!("failed to read snapshot file: {error}")))?;
        replicate(&context, archive.export.into()).await?;
        info!(target: "agent", index = archive.meta.index, "restored snapshot");
        Ok(Reply::empty())
    });
    let ended = restoring.await;
    ended.map_err(|error| Refusal::failed(format!("the restore was interrupted: {error}")))?
}

async fn receive(body: Body) -> Result<Vec<u8>, Refusal> {
    let (mut chunks, mut compressed) = (body.into_data_stream(), Vec::new());
    let stalled = |_elapsed| Refusal::slow();
    while let Some(chunk) = timeout(STALL_MAX, chunks.next()).await.map_err(stalled)? {
        let chunk =
            chunk.map_err(|error| Refusal::bad(format!("Failed to read request body: {error}")))?;
        if compressed.len() + chunk.len() > ARCHIVE_BYTES_MAX {
            let text = format!("Snapshot too large, max size: {ARCHIVE_BYTES_MAX} bytes");
            return Err(Refusal::too_many(text));
        }
        compressed.extend_from_slice(&chunk);
    }
    Ok(compressed)
}

/// Unpacks and validates the whole archive, so that a corrupt snapshot never reaches the raft log.
async fn verify(compressed: Vec<u8>) -> io::Result<Archive> {
    let reading = tokio::task::spawn_blocking(move || {
        let archive = Archive::unpack(io::Cursor::new(compressed))?;
        archive.state().map(|_valid| archive)
    });
    reading.await?
}

async fn replicate(context: &Context, mut export: Bytes) -> Result<(), Refusal> {
    let id = rand::random();
    let step = |step| write(context, Command::Restore { id, step });
    step(RestoreStep::Begin).await?;
    while !export.is_empty() {
        let chunk = export.split_to(CHUNK_BYTES.min(export.len()));
        if let Err(refusal) = step(RestoreStep::Chunk(chunk)).await {
            // Ignore a failure to abort, because the next restore discards any leftover chunks.
            drop(step(RestoreStep::Abort).await);
            return Err(refusal.with_prefix("nothing was restored"));
        }
    }
    step(RestoreStep::Commit).await?;
    if let Some(services) = context.node.services() {
        services.look_again();
    }
    Ok(())
}
