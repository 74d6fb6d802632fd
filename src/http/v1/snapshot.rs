//! `/v1/snapshot`: saves the state of the cluster, and restores it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Seek as _, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::http::Method;
use futures_util::StreamExt;
use quorate_api::archive::Archive;
use quorate_api::limits::quota_warning;
use quorate_api::{Options, Resolution, query};
use quorate_base::acl::{Kind, Level, Object, Resource};
use quorate_base::host::chunked;
use quorate_base::log::info;
use quorate_state::acl::{ListFilter, Lookup};
use quorate_state::{Command, OnKey, RestoreStep};
use tokio::io::AsyncWriteExt as _;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::catalog::write;
use crate::archive::load_without_keys;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// A restore writes the snapshot to the raft log in chunks of this many bytes. A chunk is small
/// enough not to delay heartbeats. Its size equals the default limit for a KV value.
const CHUNK_BYTES: usize = 512 * 1024;

/// A restore logs its progress after this many bytes, which take a few seconds to replicate.
const PROGRESS_BYTES: usize = 64 << 20;

/// How long a snapshot upload may go without sending data. The total upload time is unlimited,
/// because snapshots can be large.
const STALL_MAX: Duration = Duration::from_secs(30);

/// How much of an upload is checked while it arrives, in bytes. This reaches past `meta.json` into
/// the state.
const HEAD_BYTES: usize = 16 * 1024;

/// Decoded, a catalog takes up to 14 times its size in a snapshot. A client verifies one that is no
/// larger than its memory divided by this.
const MEMORY_PER_CATALOG: usize = 32;

const KINDS: [Kind; 5] = [
    Kind::Policy,
    Kind::Role,
    Kind::Token,
    Kind::AuthMethod,
    Kind::BindingRule,
];

/// GET saves, PUT restores.
pub(crate) async fn serve(context: Context, request: ApiRequest) -> HandlerResult {
    if request.method == Method::PUT {
        restore(context, request).await
    } else {
        save(context, request).await
    }
}

async fn save(context: Context, request: ApiRequest) -> HandlerResult {
    let consistency = request.params.consistency()?;
    let (saved, chunks) = context.node.save_snapshot(consistency).await?;
    let reply = Reply::stream("application/x-gzip", Body::from_stream(chunks));
    Ok(reply.with_freshness(&saved, consistency))
}

async fn restore(context: Context, request: ApiRequest) -> HandlerResult {
    // The leader checks each step, but the upload must not fill the disk before that.
    context.confirm(Resource::Acl, Level::Write).await?;
    let last = if request.params.flag("acls")? {
        RestoreStep::Finish {
            takes_acls: true,
            is_secondary: false,
        }
    } else {
        RestoreStep::Commit
    };
    // Run one restore at a time, because each needs disk space and memory.
    let guard = Arc::clone(&context.restoring).lock_owned().await;
    let file = receive(&context, request.take_body()).await?;
    // Restore in a separate task, which keeps running if the client disconnects. Otherwise a
    // disconnect could leave a partial upload on the servers.
    let restoring = tokio::spawn(async move {
        let _guard = guard;
        let current = current_acls(&context).await?;
        // Decode the whole archive first, so that a corrupt snapshot never reaches the raft log.
        let others_max = match context.own.server() {
            Some(_) => usize::MAX,
            None => context.reader.workers().memory() / MEMORY_PER_CATALOG,
        };
        let verified = blocking(move || verify(file, others_max, current)).await;
        let verified = verified.map_err(|error| unreadable(&error))?;
        // The restore keeps the quota, but may delete the token that can read it.
        let limits = context.node.limits().await.ok();
        let warning = limits.and_then(|limits| quota_warning(verified.state_bytes, limits.quota));
        let keeps_acls = last == RestoreStep::Commit;
        replicate(&context, verified.export, verified.len, last).await?;
        info!(target: "agent", index = verified.index, "restored snapshot");
        let mut report = verified.report;
        // This fails if the restore has replaced the caller's token, and so all ACL objects.
        let now = current_acls(&context).await.unwrap_or_default();
        if let Some(note) = unrestored_note(verified.acls, &now).filter(|_| keeps_acls) {
            report.get_or_insert_default().push_str(&note);
        }
        Ok(report
            .map_or_else(Reply::empty, Reply::text)
            .with_warning(warning))
    });
    let ended = restoring.await;
    ended.map_err(|error| Refusal::failed(format!("the restore was interrupted: {error}")))?
}

/// The cluster's ACL objects with their secrets; none if it enforces no ACLs.
async fn current_acls(context: &Context) -> Result<Vec<Object>, Refusal> {
    let (reader, mut all) = (&context.reader, Vec::new());
    if reader
        .authorizer(Resolution::Confirmed)
        .await?
        .is_enforced()
    {
        for kind in KINDS {
            let list = query::acl(Lookup::List(kind, ListFilter::default()));
            let found = reader.read(list, Options::default()).await?;
            all.extend(found.value()?.iter().cloned());
        }
    }
    Ok(all)
}

/// One version of an ACL object.
type Version = (Kind, String, u64);

fn version(object: &Object) -> Version {
    (object.kind(), object.id.clone(), object.modify_index)
}

/// Tells the operator how many of the `saved` ACL objects the cluster does not have `now`.
fn unrestored_note(mut saved: BTreeSet<Version>, now: &[Object]) -> Option<String> {
    for object in now {
        saved.remove(&version(object));
    }
    (!now.is_empty() && !saved.is_empty()).then(|| {
        format!(
            "ACL objects of the snapshot that stay deleted or changed: {}. To undo that, restore \
             with -acls; for global objects, in the primary datacenter.\n",
            saved.len()
        )
    })
}

/// Writes a state in Quorate's format.
type Export = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// An upload that can be restored.
struct Verified {
    index: u64,
    export: Export,
    /// About how many bytes `export` writes.
    len: usize,
    /// What the state counts against the quota.
    state_bytes: usize,
    /// What is restored otherwise than it was saved.
    report: Option<String>,
    /// Its ACL objects, except for tokens that expire by themselves.
    acls: BTreeSet<Version>,
}

/// Decodes an upload. Consul's state is converted here, so that the log has only one format. For the
/// same reason the `current` ACL objects are added here: servers of all versions apply the result alike.
///
/// The keys stay in the file, which the export reads again.
fn verify(mut file: File, others_max: usize, current: Vec<Object>) -> io::Result<Verified> {
    let (mut key_count, mut key_bytes) = (0, 0);
    file.rewind()?;
    let archive = load_without_keys(&file, others_max, &mut |entry| {
        key_count += 1;
        key_bytes += entry.stored_bytes();
        Ok(())
    })?;
    file.rewind()?;
    let (mut state, report) = archive.state;
    let mut report = report.map(|report| report.text());
    if state.keep_acls(current) {
        let note = "The snapshot has no ACL tokens, so the current ACL objects were kept.\n";
        report.get_or_insert_default().push_str(note);
    }
    let acls = KINDS.into_iter().flat_map(|kind| state.acls().all(kind));
    let acls = acls.filter(|it| it.token().is_none_or(|it| it.expires.is_none()));
    let acls = acls.map(version).collect();
    let state_bytes = state.bytes() + key_bytes;
    let export: Export = if report.is_some() {
        let keys =
            move |on_key: &mut OnKey<'_>| load_without_keys(file, others_max, on_key).map(drop);
        Box::new(move |mut to| state.export_with_keys(key_count, keys, &mut to))
    } else {
        Box::new(|to| Archive::unpack(file, |from| io::copy(from, to)).map(drop))
    };
    Ok(Verified {
        index: archive.meta.index,
        export,
        len: archive.meta.size,
        state_bytes,
        report,
        acls,
    })
}

/// Copies the upload to a temporary file. Refuses it early if it does not fit on the disk, or does
/// not start like an archive.
async fn receive(context: &Context, body: Body) -> Result<File, Refusal> {
    let (settings, len) = (context.node.own().settings, body.size_hint().lower());
    let data_dir = settings.get("data_dir").and_then(|dir| dir.as_str());
    let data_dir = data_dir.filter(|dir| !dir.is_empty()).map(PathBuf::from);
    let creating = blocking(move || match data_dir.map(|dir| spool(&dir, len)) {
        Some(Ok(file)) => Ok(file),
        _ => spool(&std::env::temp_dir(), len),
    });
    let unstored = |error: io::Error| match error.kind() {
        io::ErrorKind::StorageFull => Refusal::too_many(format!("Snapshot too large: {error}")),
        _ => Refusal::failed(format!("failed to store the upload: {error}")),
    };
    let mut file = tokio::fs::File::from_std(creating.await.map_err(unstored)?);
    let (mut chunks, mut head, mut checked) = (body.into_data_stream(), Vec::new(), 0);
    let stalled = |_elapsed| Refusal::slow();
    while let Some(chunk) = timeout(STALL_MAX, chunks.next()).await.map_err(stalled)? {
        let chunk =
            chunk.map_err(|error| Refusal::bad(format!("Failed to read request body: {error}")))?;
        head.extend(chunk.iter().take(HEAD_BYTES - head.len()));
        // Check again only when the head has doubled, so that tiny chunks cost little.
        if head.len() > checked && head.len() >= HEAD_BYTES.min(checked * 2) {
            checked = head.len();
            let head = head.clone();
            let checking = blocking(move || crate::archive::check_start(&head));
            checking.await.map_err(|error| unreadable(&error))?;
        }
        file.write_all(&chunk).await.map_err(unstored)?;
    }
    file.flush().await.map_err(unstored)?;
    Ok(file.into_std().await)
}

/// Creates a file without a name in `dir`, if there is room for `len` bytes.
fn spool(dir: &Path, len: u64) -> io::Result<File> {
    let file = tempfile::tempfile_in(dir)?;
    let disk = rustix::fs::fstatvfs(&file)?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    if len > free {
        let text = format!("it has {len} bytes, but {} has {free} free", dir.display());
        return Err(io::Error::new(io::ErrorKind::StorageFull, text));
    }
    Ok(file)
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    spawn_blocking(work).await?
}

fn unreadable(error: &io::Error) -> Refusal {
    if error.kind() == io::ErrorKind::OutOfMemory {
        return Refusal::bad(
            "the snapshot's catalog and ACL objects are too large for this client's memory; \
             restore it through a server",
        );
    }
    Refusal::failed(format!("failed to read snapshot file: {error}"))
}

/// Writes a state of `len` bytes to the raft log, and then the `last` step.
async fn replicate(
    context: &Context,
    export: Export,
    len: usize,
    last: RestoreStep,
) -> Result<(), Refusal> {
    let id = rand::random();
    let step = |step| write(context, Command::Restore { id, step });
    step(RestoreStep::Begin).await?;
    let mut chunks = chunked(CHUNK_BYTES, export);
    let uploading = async move {
        let mut written = 0_usize;
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.map_err(|error| unreadable(&error))?;
            written += chunk.len();
            step(RestoreStep::Append(chunk)).await?;
            if written % PROGRESS_BYTES < CHUNK_BYTES && written >= PROGRESS_BYTES {
                let progress = format!("{} of {} MiB", written >> 20, len >> 20);
                info!(target: "agent", %progress, "restoring snapshot");
            }
        }
        Ok::<(), Refusal>(())
    };
    if let Err(refusal) = uploading.await {
        // Ignore a failure to abort, because the next restore discards any leftover chunks.
        drop(step(RestoreStep::Abort).await);
        return Err(refusal.with_prefix("nothing was restored"));
    }
    step(last).await?;
    context.node.services().look_again();
    Ok(())
}
