//! What a server does when most of its cluster's voters are gone for good: it stores its data as a
//! backup, and starts again blank, so that the restore at bootstrap takes over (ADR 58).

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::advice::{survivor_waits, unreadable};
use super::lost::Witness;
use super::partners::{partners, views};
use crate::agent::common::End;
use crate::agent::membership::evidence::Evidence;
use crate::agent::running::Parts;
use crate::agent::server::identity::HandedOver;
use crate::backup::decide::{Own, Stage, Survivor};
use crate::backup::{Machine, Server};
use crate::bucket::Bucket;
use crate::cloud::{META_CLOUD, META_INSTANCE, META_SCOPE};
use crate::raft::view::until;
use crate::raft::{PeerStatus, Raft, Status, offline};
use crate::serve::backups::Stores;
use crate::serve::backups::upload::Upload;
use crate::types::{ClusterId, chain};
use crate::why::{Warning, WarningCode};

/// The pause before each round. An election takes less.
const PAUSE: Duration = Duration::from_secs(3);

/// Runs until the agent stops.
pub(super) async fn run(
    parts: &Parts,
    stores: &Stores,
    raft: &Raft,
    cluster: ClusterId,
    evidence: watch::Receiver<Evidence>,
) {
    let mut view = parts.raft_view.clone();
    while parts.config.cloud.enabled && until(&mut view, |view| view.leader.is_none()).await {
        // The cloud's earlier answers say nothing about this outage.
        let mut witness = Witness::new(parts, stores, evidence.clone());
        let mut has_warned = false;
        while timeout(PAUSE, until(&mut view, |view| view.leader.is_some()))
            .await
            .is_err()
        {
            let mut leader = view.clone();
            let done = tokio::select! {
                done = Box::pin(round(&mut witness, raft, cluster)) => done,
                _ = until(&mut leader, |view| view.leader.is_some()) => break,
            };
            match done {
                Ok(None) => {}
                Ok(Some(handed_over)) => restart_blank(parts, handed_over).await,
                Err(warning) => {
                    has_warned = true;
                    parts
                        .why
                        .warnings
                        .set(WarningCode::RestoreWaiting, Some(warning));
                }
            }
        }
        if has_warned && !parts.backups.may_be_replaced() {
            parts.why.warnings.set(WarningCode::RestoreWaiting, None);
        }
        sleep(PAUSE / 10).await;
    }
}

/// Returns a record once the store has this server's data, and the server may give that up.
async fn round(
    witness: &mut Witness<'_>,
    raft: &Raft,
    cluster: ClusterId,
) -> Result<Option<HandedOver>, Warning> {
    let Witness { parts, stores, .. } = *witness;
    let status = raft.status();
    let others = views(parts).await.into_iter().map(|(_, view)| view.raft_id);
    let survivor = Survivor {
        cluster,
        voters: status.voters().map(|voter| describe(raft, voter)).collect(),
        answering: others.chain([status.id]).collect(),
    };
    // An ordinary election needs neither the store nor the cloud.
    if survivor.reaches_quorum(&survivor.voters) {
        return Ok(None);
    }
    let bucket = stores
        .first()
        .await
        .map_err(|error| survivor_waits(&error))?;
    let advanced = witness.advance(&bucket, Own::Survivor(survivor)).await;
    let (stage, _) = advanced.map_err(|wait| wait.for_survivor(&bucket.location))?;
    if stage != Stage::HandOver {
        return Ok(None);
    }
    partners(parts).await?;
    let stored = store_data(witness, &bucket, raft, &status, cluster).await;
    stored.map_err(|why| survivor_waits(&why))?;
    let raft_id = status.id;
    Ok((raft.status().last_log == status.last_log).then_some(HandedOver { cluster, raft_id }))
}

/// A voter with the machine from its entry in the catalog, in case the stored list lacks it.
fn describe(raft: &Raft, voter: &PeerStatus) -> Server {
    let state = raft.shared_state();
    let meta = |name| state.node_meta(voter.peer.node_id, name).map(str::to_owned);
    let scope = meta(META_SCOPE).unwrap_or_default();
    let machine = meta(META_CLOUD).zip(meta(META_INSTANCE));
    Server {
        raft_id: voter.id,
        name: voter.peer.name.clone(),
        machine: machine.map(|(cloud, id)| Machine { cloud, scope, id }),
    }
}

async fn store_data(
    witness: &Witness<'_>,
    bucket: &Bucket,
    raft: &Raft,
    status: &Status,
    cluster: ClusterId,
) -> Result<(), String> {
    let Witness { parts, stores, .. } = *witness;
    let committed = raft.state();
    // Nothing was written to a cluster that still waits for its restore.
    if parts.membership.predecessors().held().is_some() && committed.restore_index() == 0 {
        return Ok(());
    }
    let own = status.id;
    let replayed = parts
        .dir
        .work(move |dir| dir.location().map(|path| offline::last_state(path, own)));
    let replayed = replayed.await.transpose().map_err(|error| chain(&error))?;
    // Entries that may not be committed decide only between survivors that are otherwise equal.
    let highest = committed.last_index().saturating_add(1);
    let storing = async {
        let state = replayed.unwrap_or(committed);
        let upload = Upload::new(state, status.term, parts.clock.now_ms(), &stores.keys).await?;
        upload
            .store_if_newer(bucket, cluster, upload.index().min(highest))
            .await
    };
    storing.await.map_err(|error| error.to_string())
}

async fn restart_blank(parts: &Parts, handed_over: HandedOver) {
    if let Err(error) = parts.dir.work(move |dir| handed_over.store(dir)).await {
        return warn!(target: "agent.backup", error = %chain(&error), "cannot set the raft data aside, will retry");
    }
    warn!(target: "agent.backup", cluster_id = %handed_over.cluster,
        "the quorum is lost for good, and the store has this server's data; restarting to restore it");
    let _already_ending = parts.end.try_send(End::Restart);
    std::future::pending::<()>().await;
}

/// After that restart, records the former raft id as gone. Only now is it certain never to vote again.
pub(super) async fn record_hand_over(parts: &Parts, stores: &Stores) {
    while let Ok(Some(HandedOver { cluster, raft_id })) = parts.dir.work(HandedOver::load).await {
        let name = parts.config.node_name.to_string();
        let former = Server {
            raft_id,
            name,
            machine: None,
        };
        let recording = async { stores.first().await?.set_gone(cluster, &former).await };
        let Err(error) = recording.await else {
            // If this fails, the next start repeats the record, which does no harm.
            return drop(parts.dir.work(HandedOver::remove).await);
        };
        parts
            .why
            .warnings
            .set(WarningCode::RestoreWaiting, Some(unreadable(error)));
        sleep(PAUSE).await;
    }
}
