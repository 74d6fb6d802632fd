//! Streams a snapshot, or many keys, from a server to an HTTP client. Chunks are fetched only as fast
//! as the client reads them.
//!
//! Each function takes a caller whose token is known, so that a download uses one token throughout.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use quorate_api::ApiCaller;
use quorate_api::node::{Chunks, Consistency, NodeError, Read, SnapshotDownload, StreamedKeys};
use quorate_base::types::chain;
use quorate_server::protocol::call;
use quorate_server::protocol::wan::Part;
use quorate_state::Query;

use super::Router;

/// Timeout for fetching one chunk. The timeout is long because a state that compresses well yields
/// few chunks, and the server measures the whole state before the first.
const CHUNK_TIMEOUT: Duration = Duration::from_mins(2);

/// Asks a server to take a snapshot.
pub async fn save(
    router: Arc<Router>,
    caller: ApiCaller,
    consistency: Consistency,
) -> Result<SnapshotDownload, NodeError> {
    let (server, id, saved) = router
        .ask_for(caller.clone(), call::save_snapshot(consistency))
        .await?;
    Ok((saved, download(router, caller, server, id).await?))
}

/// Asks a server for the keys below a prefix; `None` if an ordinary read has to fetch them.
pub async fn stream_keys(
    router: Arc<Router>,
    caller: ApiCaller,
    prefix: String,
    consistency: Consistency,
) -> Result<Option<StreamedKeys<Chunks>>, NodeError> {
    let call = call::stream_keys(Read {
        query: Query::Tree { prefix },
        consistency,
        min_index: None,
        wait: Duration::ZERO,
    });
    let Some(offered) = router.ask_for(caller.clone(), call).await? else {
        return Ok(None);
    };
    let (server, id) = offered.source;
    Ok(Some(StreamedKeys {
        source: download(router, caller, server, id).await?,
        reading: offered.reading,
        is_filtered: offered.is_filtered,
    }))
}

async fn download(
    router: Arc<Router>,
    caller: ApiCaller,
    server: SocketAddr,
    id: u64,
) -> Result<Chunks, NodeError> {
    // Fetch the first chunk before the HTTP response starts, while an error message can still be
    // returned to the client.
    let first = fetch(&router, &caller, server, id).await?;
    let rest = stream::try_unfold((router, caller), move |(router, caller)| async move {
        let chunk = fetch(&router, &caller, server, id).await?;
        Ok((!chunk.is_empty()).then_some((chunk, (router, caller))))
    });
    Ok(stream::iter([Ok(first)]).chain(rest).boxed())
}

async fn fetch(
    router: &Router,
    caller: &ApiCaller,
    server: SocketAddr,
    id: u64,
) -> Result<Bytes, NodeError> {
    if router.is_remote(caller) {
        let relayed = call::relay(server, Part::Snapshot(id));
        return router.ask_for(caller.clone(), relayed).await;
    }
    let call = call::snapshot_chunk(id);
    if let Some(local) = router.local().filter(|local| local.addr() == Some(server)) {
        let anyone = ApiCaller::default();
        return (call.answer)(local.answer(None, &anyone, &call.request).await);
    }
    let fetched = call.send(router.bulk(), server, CHUNK_TIMEOUT).await;
    fetched.map_err(|error| NodeError::Failed(format!("download from {server}: {}", chain(&error))))
}
