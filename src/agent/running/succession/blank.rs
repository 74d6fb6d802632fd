//! What a blank server does before it may bootstrap: it looks for a backup, and for proof that the
//! backup's cluster is lost. An operator's `replace-cluster` counts as that proof.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::advice::{Wait, doubt, unreadable, unusable};
use super::lost::Witness;
use super::partners::{left_out, missed_backup, partners, stand_aside};
use crate::agent::running::Parts;
use crate::agent::server::bootstrap::{Gate, Plan};
use crate::api::backups::Finding;
use crate::backup::Name;
use crate::backup::decide::{Cause, Observed, Own, Stage};
use crate::bootstrap::Predecessors;
use crate::bucket::{Bucket, BucketError};
use crate::gossip::members::alive_servers;
use crate::host::lock;
use crate::serve::backups::Stores;
use crate::types::{ClusterId, RaftId, chain};
use crate::why::{Warning, WarningCode};

/// The pause between two rounds. Each reads the store.
const PAUSE: Duration = Duration::from_secs(5);
/// How long a backup counts as verified, or as damaged, before it is downloaded again.
const VERDICT_TTL: Duration = Duration::from_mins(2);

/// The size of a backup, or what is wrong with it.
type Verdict = Result<u64, BucketError>;

/// A server that has no cluster yet.
pub(super) struct Blank<'a> {
    parts: &'a Parts,
    stores: &'a Stores,
    witness: Witness<'a>,
    verdict: Option<(Name, Verdict, Instant)>,
}

impl<'a> Blank<'a> {
    pub(super) const fn new(witness: Witness<'a>) -> Self {
        Self {
            parts: witness.parts,
            stores: witness.stores,
            witness,
            verdict: None,
        }
    }

    /// Keeps the gate up to date. The caller drops this once the server is in a cluster.
    #[expect(clippy::infinite_loop, reason = "the caller ends it")]
    pub(super) async fn run(mut self, gate: &watch::Sender<Gate>) {
        let (parts, mut predecessors) = (self.parts, self.parts.membership.watch_predecessors());
        loop {
            let servers = parts.gossip.servers();
            let is_joining = alive_servers(&servers).any(|(it, _)| it.says.cluster.is_some());
            let blank = match &parts.bootstrap {
                Some(bootstrap) if !is_joining => bootstrap.blank_servers().await,
                _ => None,
            };
            let Some(blank) = blank else {
                parts.why.warnings.set(WarningCode::RestoreWaiting, None);
                tokio::time::sleep(PAUSE / 10).await;
                continue;
            };
            let mut examining = Box::pin(self.examine(&blank));
            let examined = if let Ok(examined) = timeout(PAUSE * 2, &mut examining).await {
                examined
            } else {
                (parts.why.warnings).set(WarningCode::RestoreWaiting, Some(slow(parts)));
                gate.send_replace(stand_aside(parts).await);
                examining.await
            };
            let warning = (examined.as_ref())
                .map_or_else(|it| Some(it.clone()), |open| left_out(parts, open));
            parts.why.warnings.set(WarningCode::RestoreWaiting, warning);
            if let Ok(open) = examined {
                gate.send_replace(open);
            } else {
                gate.send_replace(stand_aside(parts).await);
            }
            // Another server may not have looked into the store yet.
            let is_settled = matches!(*gate.borrow(), Gate::Closed)
                || gate.borrow().accepts(blank.iter().copied());
            let pause = if is_settled { PAUSE } else { PAUSE / 5 };
            let _changed_or_due = timeout(pause, predecessors.changed()).await;
        }
    }

    /// Returns the open gate, or why it stays closed.
    async fn examine(&mut self, blank: &BTreeSet<RaftId>) -> Result<Gate, Warning> {
        let bucket = self.stores.first().await.map_err(unreadable)?;
        let advanced = self
            .witness
            .advance(&bucket, Own::Blank(blank.clone()))
            .await;
        let (
            stage,
            Observed {
                history,
                is_exclusive,
                ..
            },
        ) = match advanced {
            Ok(advanced) => advanced,
            Err(wait) => return Err(self.explain(wait, &bucket).await),
        };
        let Stage::Ready { old, agreeing } = stage else {
            return missed_backup(self.parts).await.map_or(Ok(Gate::Open), Err);
        };
        check_unreleased(&self.parts.membership.predecessors(), old)?;
        let partners = partners(self.parts).await?;
        let backup = bucket.source(&history, old).await.map_err(unreadable)?;
        let backup = backup.ok_or_else(|| doubt(old, &"it has no backup"))?;
        self.verify(&bucket, backup)
            .await
            .map_err(|error| unusable(&error, old))?;
        // A failed proposal has no clients, and the agreement to the next one is still to come.
        let mut lost = history.ancestors(old);
        lost.extend(agreeing.is_empty().then_some(old));
        self.parts.hold_clients_of(lost).await.map_err(|error| {
            let advice = "Free space on this server's disk, or repair it.";
            Warning::new(chain(&error), advice)
        })?;
        *lock(&self.parts.backups.finding) = Finding::Backup;
        Ok(Gate::Restores(Arc::new(Plan {
            index: history.next_index(),
            own_machine: lock(&self.parts.backups.machine).clone(),
            bucket,
            old,
            backup,
            agreeing,
            partners,
            is_exclusive,
        })))
    }

    /// Backups with another key are most likely another cluster's, so that is said before any advice
    /// on replacing their cluster.
    async fn explain(&self, wait: Wait, bucket: &Bucket) -> Warning {
        let (Wait::Doubt { old, .. } | Wait::Blocked(Cause::OtherSources { old, .. })) = wait
        else {
            return wait.for_blank(&bucket.location);
        };
        let warning = wait.for_blank(&bucket.location);
        match bucket.check_newest(&self.stores.keys).await {
            Err(error @ BucketError::OtherKey(_)) => {
                let other_key = unusable(&error, old);
                Warning::new(
                    format!("{}; {}", other_key.line, warning.line),
                    other_key.advice,
                )
            }
            _ => warning,
        }
    }

    async fn verify(&mut self, bucket: &Bucket, backup: Name) -> Verdict {
        let known = self.verdict.take();
        let known = known.filter(|it| it.0 == backup && it.2.elapsed() < VERDICT_TTL);
        let (verdict, at) = match known {
            Some((_, Err(BucketError::Store(_)), _)) | None => (
                bucket.verify(backup, &self.stores.keys).await,
                Instant::now(),
            ),
            Some((_, verdict, at)) => (verdict, at),
        };
        self.verdict = Some((backup, verdict.clone(), at));
        verdict
    }
}

/// Fails if an operator has let the clients of `old` in without a restore. A server that does not
/// know of the backup accepts that command, and the record cannot be taken back.
pub(super) fn check_unreleased(replaced: &Predecessors, old: ClusterId) -> Result<(), Warning> {
    if replaced.clients_follow(old) != Some(true) {
        return Ok(());
    }
    Err(Warning::new(
        format!("cluster {old} has a backup, but was replaced on a server that did not know of it"),
        "To restore the backup, stop all new servers, empty their data directories, and start them \
         again. To start without data, turn off backup.restore_at_bootstrap on all new servers.",
    ))
}

/// The warning for a round that lasts, which the store's own time limit ends only after minutes.
fn slow(parts: &Parts) -> Warning {
    let url = parts.backups.first_url().unwrap_or_default();
    Warning::new(
        format!(
            "reading {url}, or asking the cloud, has not finished within {} s",
            (PAUSE * 2).as_secs()
        ),
        "A large backup takes a while to verify. Otherwise check that this server reaches the store \
         and the cloud's API; it keeps trying.",
    )
}
