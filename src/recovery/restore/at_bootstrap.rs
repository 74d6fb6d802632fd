//! The restore at bootstrap (ADR 62). New servers form the successor of a lost cluster while its
//! clients are held. Their leader then restores the backup, and only after that do they serve.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use quorate_api::backups::BackupAvailability;
use quorate_autojoin::bootstrap::Predecessors;
use quorate_backup::bucket::{Bucket, BucketError, Header};
use quorate_backup::{Manifest, Name};
use quorate_base::host::{chunked, lock, run_blocking};
use quorate_base::log::{info, warn};
use quorate_base::types::{ClusterId, Warning, WarningCode, chain, short_list};
use quorate_cluster::membership::{conflicts, gossip_keys};
use quorate_formation::bootstrap::Gate;
use quorate_formation::server::identity::HandedOver;
use quorate_http::archive;
use quorate_raft::{Raft, Status};
use quorate_server::serve::backups::Stores;
use quorate_state::losses::LossCause;
use quorate_state::{Applied, Command, RestoreStep, SessionsOf, State};
use rand::seq::IteratorRandom as _;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::advice::unusable;
use super::cloud::forecast;
use super::hold;
use super::member::Watcher;
use super::observe::Observer;
use super::partners::{found_by_others, missed_backup};
use super::role::Roles;
use super::uninitialised::UninitialisedServer;
use crate::server::ServerRecovery;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// How long a leader fails to restore before it lets another server try.
const PATIENCE: Duration = Duration::from_secs(10);
const ERROR_TTL: Duration = Duration::from_mins(1);
/// As in a restore through the API.
const CHUNK_BYTES: usize = 512 << 10;

/// Runs until the agent stops. Returns at once if the server has no store.
pub(crate) async fn run(
    recovery: Arc<ServerRecovery>,
    gate: watch::Sender<Gate>,
    on_restored: Box<dyn FnOnce() + Send>,
) {
    let Some(stores) = &recovery.stores else {
        return;
    };
    let raft = &recovery.raft;
    let observer = |roles| Observer::new(&recovery, stores, roles);
    let blank = async {
        let _names_a_former_raft_id = recovery.dir.work(HandedOver::remove).await;
        conflicts::sources_tried(recovery.cluster.evidence.clone()).await;
        UninitialisedServer::new(observer(None)).run(&gate).await;
    };
    let mut ids = recovery.cluster.membership.watch();
    let cluster_id = tokio::select! {
        biased;
        Ok(id) = ids.wait_for(Option::is_some) => *id,
        () = Box::pin(blank) => None,
    };
    let Some(cluster_id) = cluster_id else { return };
    let restore = async {
        if !recovery.backups.state().is_successor {
            return;
        }
        if holds_clients(&recovery).await {
            let successor = Successor {
                recovery: &recovery,
                stores,
                raft,
                cluster: cluster_id,
            };
            successor.run().await;
        }
        recovery.backups.update(|state| state.is_successor = false);
        hold::show(&recovery, cluster_id);
        on_restored();
    };
    let watch = async {
        hold::await_machine(&recovery, cluster_id).await;
        let roles = Roles::new(&recovery, raft, cluster_id);
        Watcher::new(observer(Some(roles)), raft, cluster_id)
            .run()
            .await;
    };
    tokio::join!(
        Box::pin(restore),
        Box::pin(hold::run(&recovery, raft, cluster_id)),
        Box::pin(watch),
        Box::pin(forecast(&recovery, stores))
    );
}

/// Whether the cluster that this server has just entered holds the clients of another. A server that
/// joins during the restore learns that only from a member.
async fn holds_clients(recovery: &ServerRecovery) -> bool {
    let is_held = || recovery.cluster.membership.predecessors().held().is_some();
    while !is_held() && !recovery.cluster.raft_view.borrow().is_leader {
        if recovery
            .successions
            .ask_own_servers()
            .await
            .is_ok_and(|answered| answered)
        {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }
    is_held()
}

/// Downloads a backup, and passes its state to `prepare`, which may block.
pub(super) async fn load_backup<T: Send + 'static>(
    bucket: &Bucket,
    name: Name,
    stores: &Stores,
    prepare: impl FnOnce(State) -> T + Send + 'static,
) -> Result<T, BucketError> {
    let mut told = Instant::now();
    let progress = &mut |bytes: u64, _| {
        if told.elapsed() > RETRY_INTERVAL {
            told = Instant::now();
            info!(target: "agent.backup", downloaded_mib = bytes >> 20, "reading the backup");
        }
    };
    let object = name.to_string();
    let keys = stores.keys();
    let (packed, _) = bucket.fetch(&object, &keys, Vec::new(), progress).await?;
    let decode = move || archive::load(packed.as_slice()).map(|backup| prepare(backup.state.0));
    let stopped = || BucketError::store("the agent is stopping");
    let decoded = run_blocking(decode).await.ok_or_else(stopped)?;
    decoded.map_err(|error| BucketError::Damaged(format!("{}: {error}", bucket.url(name))))
}

/// A server of a cluster whose clients are held.
struct Successor<'a> {
    recovery: &'a ServerRecovery,
    stores: &'a Stores,
    raft: &'a Raft,
    cluster: ClusterId,
}

impl Successor<'_> {
    async fn run(&self) {
        let warnings = &self.recovery.warnings;
        let mut is_claimed = false;
        // When the last step has failed, and when the present series of failures began.
        let mut failed_at = None::<Instant>;
        let mut sound_at = Instant::now();
        loop {
            // The hold has its own warning.
            while self.recovery.backups.may_be_replaced() {
                sleep(POLL_INTERVAL).await;
            }
            match self.step(&mut is_claimed).await {
                Ok(true) => return,
                Ok(false) => {
                    // A server that has handed over keeps showing its error.
                    if failed_at.is_none_or(|at| at.elapsed() > ERROR_TTL) {
                        let warning = Warning::new(
                            "the leader is restoring the backup, and no server answers until then",
                            "If this lasts, `quorate info -why` at the leader says why.",
                        );
                        warnings.set(WarningCode::RestoreWaiting, Some(warning));
                    }
                    sleep(POLL_INTERVAL).await;
                    sound_at = Instant::now();
                }
                Err(error) => {
                    let warning = unusable(&error);
                    warnings.set(WarningCode::RestoreWaiting, Some(warning));
                    failed_at = Some(Instant::now());
                    if sound_at.elapsed() > PATIENCE && !matches!(error, BucketError::Damaged(_)) {
                        self.hand_over().await;
                    }
                    sleep(RETRY_INTERVAL).await;
                }
            }
        }
    }

    /// Lets another server try, if this one leads: the fault may be its own. The choice is random, so
    /// that two faulty servers do not take turns.
    async fn hand_over(&self) -> Option<()> {
        let status = Some(self.raft.status()).filter(Status::is_leader)?;
        let others = status.voters().filter(|voter| voter.id != status.id);
        let to = others.choose(&mut rand::rng())?;
        warn!(target: "agent.backup", to = to.peer.name, "handing leadership over: cannot restore");
        self.raft.transfer_leader(Some(to.id)).await.ok()
    }

    /// Returns whether nothing is left to do.
    async fn step(&self, is_claimed: &mut bool) -> Result<bool, BucketError> {
        // A follower that cannot reach the store learns from the others that the restore is done.
        let is_held = self
            .recovery
            .cluster
            .membership
            .predecessors()
            .held()
            .is_some();
        if !is_held && !self.recovery.backups.awaits_restore(self.raft) {
            return Ok(true);
        }
        if !*is_claimed {
            let Some(manifest) = self.stores.first().await?.manifest().await? else {
                // A folder that is not mounted looks like an empty store.
                let has_seen_backup = lock(&self.recovery.backups.finding).knows_of_backup();
                if has_seen_backup || found_by_others(&self.recovery.cluster).await.is_some() {
                    return Err(BucketError::store(
                        missed_backup(&self.recovery.cluster, &self.recovery.backups)
                            .await
                            .line,
                    ));
                }
                return Ok(true);
            };
            // Without a claim, an operator holds the clients in order to restore by hand.
            *is_claimed = manifest.backup.is_some() && manifest.clusters().contains(&self.cluster);
            if *is_claimed {
                *lock(&self.recovery.backups.finding) = BackupAvailability::Backup;
            }
            return Ok(!*is_claimed);
        }
        if !self.recovery.backups.awaits_restore(self.raft) {
            let held = self.recovery.cluster.membership.predecessors().clusters();
            let released = self
                .recovery
                .successions
                .record(Predecessors::of_all(held, true))
                .await;
            return released
                .map(|()| true)
                .map_err(|error| BucketError::store(chain(&error)));
        }
        if self.recovery.cluster.raft_view.borrow().is_leader {
            self.restore().await?;
        }
        Ok(false)
    }

    async fn restore(&self) -> Result<(), BucketError> {
        let bucket = self.stores.first().await?;
        let manifest = bucket
            .manifest()
            .await?
            .filter(|manifest| manifest.cluster == self.cluster);
        let missing =
            || BucketError::store(format!("{} has lost this cluster's claim", bucket.location));
        let manifest = manifest.ok_or_else(missing)?;
        if !manifest.is_led_by(self.cluster) {
            let mut destinations = self.recovery.backups.report().destinations.into_iter();
            let error = destinations.next().and_then(|first| first.error);
            return error.map_or(Ok(()), |error| Err(BucketError::store(error)));
        }
        let name = manifest.backup.ok_or_else(missing)?.name;
        let is_complete = manifest.complete_backup == Some(name)
            && !self.has_met_foreign_cluster(&manifest, name.cluster);
        let url = bucket.url(name);
        let index = manifest.index;
        info!(target: "agent.backup", url, "restoring the backup");
        let advance = move |mut state: State| {
            state.advance_to(index);
            state
        };
        let state = load_backup(&bucket, name, self.stores, advance).await?;
        let mut sessions = state.sessions(&SessionsOf::All);
        sessions.retain(|entry| entry.session.ttl.is_none());
        let (header, ..) = bucket.header(&name.to_string()).await?;
        let sessions_without_ttl = short_list(sessions.iter().map(|entry| entry.session.id));
        // Before the restore, so that a crash right after it cannot hide the loss.
        if !is_complete {
            let recorded = self.recovery.record_loss(LossCause::BackupRestored {
                from: name.cluster,
                taken_ms: header.taken_ms,
                sessions_without_ttl: sessions_without_ttl.clone(),
            });
            let unwritable = |error| BucketError::store(chain(&error));
            recorded.await.map_err(unwritable)?;
        }
        Box::pin(self.restore_gossip_key(&header)).await;
        let replicated = self.replicate(state, is_complete).await;
        let is_leading = self.raft.status().is_leader() && self.raft.contact().leader.is_some();
        if replicated.is_err() && !is_leading {
            warn!(target: "agent.backup", "lost leadership during the restore; the next leader repeats it");
            return Ok(());
        }
        replicated.map_err(|error| BucketError::store(format!("cannot replicate it: {error}")))?;
        if is_complete {
            info!(target: "agent.backup", url, sessions_without_ttl,
                "restored the backup; the old servers had stopped in order, so no write is lost");
        } else {
            warn!(target: "agent.backup", url, "restored the backup; later writes, if any, are lost");
        }
        Ok(())
    }

    /// Whether this server has ignored or let in the clients of a cluster that the store does not know,
    /// and which may have had later writes than the `restored` one.
    fn has_met_foreign_cluster(&self, manifest: &Manifest, restored: ClusterId) -> bool {
        let membership = &self.recovery.cluster.membership;
        let mut met = membership.predecessors().clusters();
        met.extend(&membership.ignored_clusters);
        met.into_iter()
            .any(|other| !manifest.knows(other) && !restored.succeeds(other))
    }

    /// Only with a secret file. With `encrypt`, the operator's setting decides.
    async fn restore_gossip_key(&self, header: &Header) {
        if let Some(key) = self.stores.keys().gossip_key(header)
            && self.recovery.config.secret.content.is_some()
            && let Err(error) = gossip_keys::restore(&self.recovery.cluster.gossip, key).await
        {
            warn!(target: "agent.backup", error, "cannot restore the gossip key; check `quorate keyring -list`");
        }
    }

    async fn replicate(&self, state: State, is_complete: bool) -> Result<(), String> {
        let id = rand::random();
        let write = async |step| match self.raft.write(Command::Restore { id, step }).await {
            Ok(Applied::Refused(why)) => Err(why),
            written => written.map(drop).map_err(|error| error.to_string()),
        };
        // Another leader may have restored during the download. From here on, only one upload can end.
        write(RestoreStep::Begin).await?;
        let local = match self.recovery.cluster.router.local() {
            Some(local) if self.recovery.backups.awaits_restore(self.raft) => local,
            _ => return write(RestoreStep::Abort).await,
        };
        // A restore keeps the cluster's own limits and join tokens, so this cluster gets them first.
        let mut commands: Vec<_> = state.commands_for_limits().collect();
        // After a loss of writes, a token may have been spent or deleted.
        if is_complete {
            commands.extend(state.commands_for_join_tokens());
        }
        for command in commands {
            let written = self.raft.write(command).await;
            written.map_err(|error| error.to_string())?;
        }
        let mut chunks = chunked(CHUNK_BYTES, move |mut to| state.export(&mut to));
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.map_err(|error| error.to_string())?;
            write(RestoreStep::Append(chunk)).await?;
        }
        match local.finish_restore(id).await {
            Ok(Applied::Refused(why)) => Err(why),
            finished => finished.map(drop).map_err(|error| error.to_string()),
        }
    }
}
