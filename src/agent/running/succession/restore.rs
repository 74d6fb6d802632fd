//! The restore at bootstrap (ADR 56). New servers form the successor of a lost cluster while its
//! clients are held. Their leader then restores the backup, and only after that do they serve.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use rand::seq::IteratorRandom as _;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use super::advice::unusable;
use super::blank::{Blank, check_unreleased};
use super::lost::Witness;
use super::partners::{found_by_others, missed_backup};
use super::{moved_disk, survivor};
use crate::agent::membership::conflicts;
use crate::agent::membership::evidence::Evidence;
use crate::agent::running::Parts;
use crate::agent::server::bootstrap::Gate;
use crate::api::backups::Replacement;
use crate::backup::{Choice, Restored};
use crate::bootstrap::Predecessors;
use crate::bucket::BucketError;
use crate::datadir::DataDirError;
use crate::host::{chunked, lock, propagate_panic};
use crate::http::{Archive, NodeError};
use crate::protocol::cluster_version::cluster_version;
use crate::protocol::upgrade;
use crate::raft::{Raft, Status};
use crate::serve::backups::Stores;
use crate::state::{Applied, Command, RestoreStep, SessionsOf, State};
use crate::types::{ClusterId, chain, short_list};
use crate::why::{Warning, WarningCode};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// How long a leader fails to restore before it lets another server try.
const PATIENCE: Duration = Duration::from_secs(10);
const ERROR_TTL: Duration = Duration::from_mins(1);
const VERIFY_TIMEOUT: Duration = Duration::from_secs(5);
const HOLD_REFUSED: &str = "these servers restore the backup by themselves, and then let the \
    clients in; leave out -hold-clients, or turn off backup.restore_at_bootstrap and restore by hand";
/// As in a restore through the API.
const CHUNK_BYTES: usize = 512 << 10;

/// Runs until the agent stops.
pub(crate) async fn run(
    parts: Arc<Parts>,
    gate: watch::Sender<Gate>,
    evidence: watch::Receiver<Evidence>,
) {
    let (Some(stores), Some(raft)) = (parts.restoring_stores(), &parts.raft) else {
        return parts.backups.set_successor(false);
    };
    let blank = async {
        survivor::record_hand_over(&parts, stores).await;
        conflicts::sources_tried(evidence.clone()).await;
        let witness = Witness::new(&parts, stores, evidence.clone());
        Blank::new(witness).run(&gate).await;
    };
    let mut cluster = parts.membership.watch();
    let cluster = tokio::select! {
        biased;
        Ok(cluster) = cluster.wait_for(Option::is_some) => *cluster,
        () = Box::pin(blank) => None,
    };
    let Some(cluster) = cluster else { return };
    let restore = async {
        if parts.backups.is_successor() && holds_clients(&parts).await {
            let successor = Successor {
                parts: &parts,
                stores,
                raft,
                cluster,
            };
            successor.run().await;
        }
        parts.backups.set_successor(false);
        parts.why.warnings.set(WarningCode::RestoreWaiting, None);
        parts.services.look_again();
    };
    tokio::join!(
        Box::pin(restore),
        Box::pin(moved_disk::run(&parts, stores, raft, cluster)),
        Box::pin(survivor::run(&parts, stores, raft, cluster, evidence))
    );
}

/// Whether the cluster that this server has just entered holds the clients of another. A server that
/// joins during the restore learns that only from a member.
async fn holds_clients(parts: &Parts) -> bool {
    let is_held = || parts.membership.predecessors().held().is_some();
    while !is_held() && !parts.raft_view.borrow().is_leader {
        if parts.ask_own_servers().await.is_ok_and(|answered| answered) {
            break;
        }
        sleep(POLL_INTERVAL).await;
    }
    is_held()
}

/// A server of a cluster whose clients are held.
struct Successor<'a> {
    parts: &'a Parts,
    stores: &'a Stores,
    raft: &'a Raft,
    cluster: ClusterId,
}

impl Successor<'_> {
    async fn run(&self) {
        let (warnings, mut is_claimed) = (&self.parts.why.warnings, false);
        // When the last step has failed, and when the present series of failures began.
        let (mut failed_at, mut sound_at) = (None::<Instant>, Instant::now());
        loop {
            match self.step(&mut is_claimed).await {
                Ok(true) => return,
                Ok(false) => {
                    // A server that has handed over keeps showing its error.
                    if failed_at.is_none_or(|it| it.elapsed() > ERROR_TTL) {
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
                    let old = self.parts.membership.predecessors().held();
                    let warning = unusable(&error, old.unwrap_or(self.cluster));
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
        let others = status.voters().filter(|it| it.id != status.id);
        let to = others.choose(&mut rand::rng())?;
        warn!(target: "agent.backup", to = to.peer.name, "handing leadership over: cannot restore");
        self.raft.transfer_leader(Some(to.id)).await.ok()
    }

    /// Returns whether nothing is left to do.
    async fn step(&self, is_claimed: &mut bool) -> Result<bool, BucketError> {
        // A follower that cannot reach the store learns from the others that the restore is done.
        let is_held = self.parts.membership.predecessors().held().is_some();
        if !is_held && !self.parts.backups.awaits_restore(self.raft) {
            return Ok(true);
        }
        if !*is_claimed {
            let history = self.stores.first().await?.history().await?;
            if !history.latest().is_empty() {
                self.parts.backups.note_backup();
            } else if let Some(missed) = missed_backup(self.parts).await {
                return Err(BucketError::store(missed.line));
            }
            // Without a claim, an operator holds the clients in order to restore by hand.
            *is_claimed = history.origin(self.cluster).is_some();
            return Ok(!*is_claimed);
        }
        if !self.parts.backups.awaits_restore(self.raft) {
            let held = self.parts.membership.predecessors().clusters();
            let released = self.parts.record(all(held, true)).await;
            return released
                .map(|()| true)
                .map_err(|it| BucketError::store(chain(&it)));
        }
        if self.parts.raft_view.borrow().is_leader {
            self.restore().await?;
        }
        Ok(false)
    }

    async fn restore(&self) -> Result<(), BucketError> {
        let bucket = self.stores.first().await?;
        // Once this cluster serves, nobody may take it for a proposal that has failed.
        if bucket.servers(self.cluster).await?.is_none() {
            let mut destinations = self.parts.backups.report().destinations.into_iter();
            let error = destinations.next().and_then(|it| it.error);
            return error.map_or(Ok(()), |it| Err(BucketError::store(it)));
        }
        let history = bucket.history().await?;
        let (source, origin) = (
            bucket.source(&history, self.cluster).await?,
            history.origin(self.cluster),
        );
        let missing =
            || BucketError::store(format!("{} has lost this cluster's claim", bucket.location));
        let (name, index) = source.zip(origin.map(|it| it.index)).ok_or_else(missing)?;
        let (name, mut told) = (name.to_string(), Instant::now());
        let url = bucket.location.below(&name).to_string();
        info!(target: "agent.backup", url, "restoring the backup");
        let progress = &mut |bytes: u64, _| {
            if told.elapsed() > RETRY_INTERVAL {
                told = Instant::now();
                info!(target: "agent.backup", downloaded_mib = bytes >> 20, "restoring the backup");
            }
        };
        let (packed, _) = bucket
            .fetch(&name, &self.stores.keys, Vec::new(), progress)
            .await?;
        let decoding = spawn_blocking(move || {
            let mut state = Archive::load(packed.as_slice())?.state.0;
            state.advance_to(index);
            std::io::Result::Ok(state)
        });
        let Some(state) = propagate_panic(decoding.await) else {
            return Ok(());
        };
        let state = state.map_err(|error| BucketError::Damaged(format!("{url}: {error}")))?;
        let mut sessions = state.sessions(&SessionsOf::All);
        sessions.retain(|entry| entry.session.ttl.is_none());
        let (header, ..) = bucket.header(&name).await?;
        let restored = Restored {
            backup_taken_ms: header.taken_ms,
            at_ms: self.parts.clock.now_ms(),
            sessions_without_ttl: short_list(sessions.iter().map(|entry| entry.session.id)),
        };
        bucket.set_restored(self.cluster, &restored).await?;
        let replicated = self.replicate(state).await;
        let is_leading = self.raft.status().is_leader() && self.raft.contact().leader.is_some();
        if replicated.is_err() && !is_leading {
            warn!(target: "agent.backup", "lost leadership during the restore; the next leader repeats it");
            return Ok(());
        }
        replicated.map_err(|error| BucketError::store(format!("cannot replicate it: {error}")))?;
        warn!(target: "agent.backup", url, "restored the backup; what was written after it is lost");
        Ok(())
    }

    async fn replicate(&self, state: State) -> Result<(), String> {
        let id = rand::random();
        let write = async |step| match self.raft.write(Command::Restore { id, step }).await {
            Ok(Applied::Refused(why)) => Err(why),
            written => written.map(drop).map_err(|it| it.to_string()),
        };
        // Another leader may have restored during the download. From here on, only one upload can end.
        write(RestoreStep::Begin).await?;
        let local = self.parts.router.local();
        let Some(local) = local.filter(|_| self.parts.backups.awaits_restore(self.raft)) else {
            return write(RestoreStep::Abort).await;
        };
        // A leader without the setting may have added an older server.
        if cluster_version(self.raft, &self.parts.gossip) < upgrade::V0_5 {
            return Err(
                "not all servers are known to run 0.5; upgrade or remove the others".into(),
            );
        }
        let mut chunks = chunked(CHUNK_BYTES, move |mut to| state.export(&mut to));
        while let Some(chunk) = chunks.next().await {
            write(RestoreStep::Append(chunk.map_err(|it| it.to_string())?)).await?;
        }
        match local.finish_restore(id).await {
            Ok(Applied::Refused(why)) => Err(why),
            finished => finished.map(drop).map_err(|it| it.to_string()),
        }
    }
}

fn refuse(Warning { line, advice }: Warning) -> Result<(), NodeError> {
    Err(NodeError::Failed(format!("{line}. {advice}")))
}

fn all(clusters: impl IntoIterator<Item = ClusterId>, clients_follow: bool) -> Predecessors {
    let each = clusters
        .into_iter()
        .map(|it| Predecessors::of(it, clients_follow));
    each.fold(Predecessors::default(), |all, it| all.merged(&it))
}

impl Parts {
    /// The stores, if this server restores at bootstrap.
    fn restoring_stores(&self) -> Option<&Stores> {
        self.stores.as_ref().filter(|it| it.config.restores)
    }

    /// Makes this blank server's cluster the successor of `lost`, which serves only after its restore.
    pub(super) async fn hold_clients_of(
        &self,
        lost: BTreeSet<ClusterId>,
    ) -> Result<(), DataDirError> {
        self.record(all(lost, false)).await
    }

    /// Fails on a blank server that would start without data while others wait to restore it.
    async fn check_nobody_restores(&self) -> Result<(), NodeError> {
        if self.raft.is_none() || self.membership.cluster().is_some() {
            return Ok(());
        }
        found_by_others(self).await.map_or(Ok(()), |found| {
            refuse(Warning::new(
                format!("{found}, but this server would not restore it"),
                "Give it the same `backup` block. To start without data, turn off \
                 backup.restore_at_bootstrap on all new servers.",
            ))
        })
    }

    /// Takes `replace-cluster` on a server that waits to restore. Returns the URL of the backup that
    /// it will restore; `None` if it will restore none, so that the command has its usual meaning.
    pub(crate) async fn replace_from_backup(
        &self,
        replacement: Replacement,
    ) -> Result<Option<String>, NodeError> {
        let Replacement {
            old,
            backup: wanted,
            clients_follow,
            is_forced,
        } = replacement;
        let (own, invalid) = (self.membership.cluster(), |text| {
            Err(NodeError::Invalid(text))
        });
        let awaits = self.raft.iter().any(|it| self.backups.awaits_restore(it));
        let none = || match wanted {
            Some(_) => invalid(format!(
                "this agent does not wait to restore cluster {old}; see `quorate snapshot restore`"
            )),
            None => Ok(None),
        };
        let Some(stores) = self.restoring_stores().filter(|_| own.is_none() || awaits) else {
            self.check_nobody_restores().await?;
            return none();
        };
        self.check_replacement(old)?;
        let failed = |error: BucketError| NodeError::Failed(error.to_string());
        let bucket = stores.first().await.map_err(failed)?;
        let history = bucket.history().await.map_err(failed)?;
        let last = own.unwrap_or(old);
        let (latest, newest) = (history.latest(), history.source(last));
        if latest.is_empty() {
            missed_backup(self).await.map_or(Ok(()), refuse)?;
        }
        // Clients may belong to a cluster that has no backup. Any other id is a mistake.
        if newest.is_none() && (latest.is_empty() || self.follower().await.heard.contains(&old)) {
            return none();
        }
        let Some(newest) = newest.filter(|_| own.is_some() || latest.contains(&old)) else {
            let latest = short_list(latest);
            return invalid(format!(
                "cluster {old} has no backup, or was replaced before; the latest is {latest}"
            ));
        };
        if !clients_follow {
            return invalid(HOLD_REFUSED.to_owned());
        }
        check_unreleased(&self.membership.predecessors(), old).or_else(refuse)?;
        let existing = short_list(lock(&self.backups.existing_machines).iter());
        if !existing.is_empty() && !is_forced && !self.membership.predecessors().contains(old) {
            return invalid(format!(
                "the cloud still has machines of cluster {old}: {existing}. For a drill, use a copy of \
                 the backups. Add -force only if they will never serve again, or there are two clusters"
            ));
        }
        let mut related = history.ancestors(last);
        related.insert(last);
        if wanted.is_some_and(|it| !related.contains(&it.cluster)) {
            return invalid(format!(
                "that backup is not from cluster {old} or its predecessors"
            ));
        }
        let chosen = bucket.source(&history, last).await.map_err(failed)?;
        let backup = wanted.or(chosen).unwrap_or(newest);
        // The caller waits, so a large backup is verified only before the bootstrap.
        if let Ok(Err(error)) = timeout(VERIFY_TIMEOUT, bucket.verify(backup, &stores.keys)).await {
            refuse(unusable(&error, old))?;
        }
        if Some(backup) != chosen {
            let instead_of = newest;
            let choice = Choice { backup, instead_of };
            bucket.choose(last, choice).await.map_err(failed)?;
        }
        if own.is_none() {
            let held = self.hold_clients_of(related).await;
            held.map_err(|error| NodeError::Failed(chain(&error)))?;
        }
        Ok(Some(bucket.location.below(&backup.to_string()).to_string()))
    }
}
