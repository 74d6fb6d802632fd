//! Turns a blank server's [`Stage`] into the gate of its bootstrap, and into what it tells the others.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::backups::BackupAvailability;
use quorate_autojoin::bootstrap::Predecessors;
use quorate_backup::Name;
use quorate_backup::bucket::{Bucket, BucketError};
use quorate_backup::decide::{Cause, Stage};
use quorate_base::datadir::DataDirError;
use quorate_base::host::lock;
use quorate_base::log::warn;
use quorate_base::types::{ClusterId, Warning, WarningCode, chain, short_list};
use quorate_formation::bootstrap::{Gate, Plan};
use quorate_gossip::members::alive_servers;
use quorate_server::serve::backups::BackupStatus;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::advice::{Advice, unreadable, unusable};
use super::observe::Observer;
use super::partners::{left_out, missed_backup, partners};
use crate::server::ServerRecovery;

/// The pause between two rounds. Each reads the store.
const PAUSE: Duration = Duration::from_secs(5);
/// How long a backup counts as verified, or as damaged, before it is downloaded again.
const VERDICT_TTL: Duration = Duration::from_mins(2);
/// Bounds the record of the ignored clusters, and the restarts that they cause.
const IGNORED_CLUSTERS_MAX: usize = 256;

/// The size of a backup, or what is wrong with it.
type Verdict = Result<u64, BucketError>;

/// Why the gate does not open.
struct Wait {
    warning: Warning,
    /// `None` if this round has learnt nothing about the backup.
    finding: Option<BackupAvailability>,
}

impl From<Warning> for Wait {
    fn from(warning: Warning) -> Self {
        Self {
            warning,
            finding: None,
        }
    }
}

/// A server that has no cluster yet.
pub(super) struct UninitialisedServer<'a> {
    recovery: &'a ServerRecovery,
    observer: Observer<'a>,
    verdict: Option<(Name, Verdict, Instant)>,
}

impl<'a> UninitialisedServer<'a> {
    pub(super) const fn new(observer: Observer<'a>) -> Self {
        Self {
            recovery: observer.recovery,
            observer,
            verdict: None,
        }
    }

    /// Keeps the gate up to date. The caller drops this once the server is in a cluster.
    #[expect(clippy::infinite_loop, reason = "the caller ends it")]
    pub(super) async fn run(mut self, gate: &watch::Sender<Gate>) {
        let recovery = self.recovery;
        let mut predecessors = recovery.cluster.membership.watch_predecessors();
        loop {
            let servers = recovery.cluster.gossip.servers();
            let is_joining =
                alive_servers(&servers).any(|(server, _)| server.info.cluster.is_some());
            let blank = if is_joining {
                None
            } else {
                recovery.bootstrap.blank_servers().await
            };
            let Some(blank) = blank else {
                recovery.warnings.set(WarningCode::RestoreWaiting, None);
                tokio::time::sleep(PAUSE / 10).await;
                continue;
            };
            let mut examining = Box::pin(self.examine());
            let examined = if let Ok(examined) = timeout(PAUSE * 2, &mut examining).await {
                examined
            } else {
                publish(recovery, gate, Err(slow(&recovery.backups).into())).await;
                examining.await
            };
            publish(recovery, gate, examined).await;
            // Another server may not have looked into the store yet.
            let is_settled = matches!(*gate.borrow(), Gate::Closed)
                || gate.borrow().accepts(blank.iter().copied());
            let pause = if is_settled { PAUSE } else { PAUSE / 5 };
            let _changed_or_due = timeout(pause, predecessors.changed()).await;
        }
    }

    /// Returns the open gate, or why it stays closed.
    async fn examine(&mut self) -> Result<Gate, Wait> {
        let recovery = self.recovery;
        let (stage, observed, bucket) = self.observer.advance().await.map_err(unreadable)?;
        let is_exclusive = self
            .observer
            .is_exclusive(&bucket)
            .await
            .map_err(unreadable)?;
        lock(&recovery.backups.manifest).clone_from(&observed.manifest);
        let advice = Advice::new(&observed, &bucket.location);
        let with_backup = |warning| Wait {
            warning,
            finding: Some(BackupAvailability::Backup),
        };
        let (backup, index, manifest) = match (stage, &observed.manifest) {
            (Stage::Idle, _) => return Ok(Gate::Open),
            (Stage::Restore { backup, index }, Some(manifest)) => (backup, index, manifest),
            (Stage::Ignore(ignored), _) => {
                return self.ignore(&ignored).await.map_err(with_backup);
            }
            (Stage::Blocked(Cause::EmptyStore), _) => {
                return Err(Wait {
                    warning: missed_backup(&recovery.cluster, &recovery.backups).await,
                    finding: Some(BackupAvailability::OutOfReach),
                });
            }
            (Stage::Blocked(cause @ Cause::BackupsMissing), _) => {
                return Err(advice.waiting(&cause).into());
            }
            (Stage::Blocked(cause), _) => return Err(with_backup(advice.waiting(&cause))),
            _ => return Ok(Gate::Closed),
        };
        let verified = self.verify(&bucket, backup).await;
        verified.map_err(|error| with_backup(unusable(&error)))?;
        // The clients wait until the successor has restored the backup.
        let held = recovery
            .successions
            .record(Predecessors::of_all(manifest.clusters(), false))
            .await;
        held.map_err(|error| with_backup(unwritable(&error)))?;
        Ok(Gate::Restores(Arc::new(Plan {
            partners: partners(&recovery.cluster, &recovery.backups).await,
            own_machine: observed.own.machine.clone(),
            old: manifest.cluster,
            last_of_lineage: manifest.last_of_lineage(&observed.released),
            bucket,
            backup,
            index,
            is_exclusive,
        })))
    }

    /// Restarts this server without the clients of these clusters.
    async fn ignore(&self, ignored: &BTreeSet<ClusterId>) -> Result<Gate, Warning> {
        let clusters = short_list(ignored);
        if (&self.recovery.cluster.membership.ignored_clusters | ignored).len()
            > IGNORED_CLUSTERS_MAX
        {
            return Err(Warning::new(
                format!(
                    "clients of more than {IGNORED_CLUSTERS_MAX} other clusters call this server, such as {clusters}"
                ),
                "Stop those clients or correct their retry_join, and restart this server.",
            ));
        }
        warn!(target: "agent.backup", clusters, "ignoring clients of other clusters than the store's");
        let restarted = self.recovery.successions.restart_ignoring(ignored).await;
        restarted.map_err(|error| unwritable(&error))?;
        Ok(Gate::Closed)
    }

    async fn verify(&mut self, bucket: &Bucket, backup: Name) -> Verdict {
        let known = self.verdict.take();
        let known = known.filter(|(name, _, at)| *name == backup && at.elapsed() < VERDICT_TTL);
        let (verdict, at) = match known {
            Some((_, Err(BucketError::Store { .. }), _)) | None => (
                bucket.verify(backup, &self.observer.stores.keys()).await,
                Instant::now(),
            ),
            Some((_, verdict, at)) => (verdict, at),
        };
        self.verdict = Some((backup, verdict.clone(), at));
        verdict
    }
}

/// Sets the gate, the warning and the finding together, so that they never disagree.
async fn publish(
    recovery: &ServerRecovery,
    sender: &watch::Sender<Gate>,
    examined: Result<Gate, Wait>,
) {
    let warning = match &examined {
        Ok(gate) => left_out(&recovery.cluster, gate),
        Err(wait) => Some(wait.warning.clone()),
    };
    let (gate, finding) = match examined {
        Ok(Gate::Open) => (Gate::Open, Some(BackupAvailability::Empty)),
        Ok(gate) => (gate, Some(BackupAvailability::Backup)),
        // The others have found that the old cluster is lost, and this server's fault must not hold them up.
        Err(_) if recovery.cluster.membership.predecessors().held().is_some() => (
            Gate::Agrees(partners(&recovery.cluster, &recovery.backups).await),
            Some(BackupAvailability::OutOfReach),
        ),
        Err(wait) => (Gate::Closed, wait.finding),
    };
    if let Some(finding) = finding {
        *lock(&recovery.backups.finding) = finding;
    }
    recovery.warnings.set(WarningCode::RestoreWaiting, warning);
    sender.send_replace(gate);
}

/// The warning for a round that lasts, which the store's own time limit ends only after minutes.
fn slow(backups: &BackupStatus) -> Warning {
    let url = backups.first_url().unwrap_or_default();
    Warning::new(
        format!(
            "reading {url}, or asking the cloud, has not finished within {} s",
            (PAUSE * 2).as_secs()
        ),
        "A large backup takes a while to verify. Otherwise check that this server reaches the store \
         and the cloud's API; it keeps trying.",
    )
}

fn unwritable(error: &DataDirError) -> Warning {
    Warning::new(
        chain(error),
        "Free space on this server's disk, or repair it.",
    )
}
