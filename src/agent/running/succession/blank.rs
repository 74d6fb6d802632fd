//! What a blank server does before it may bootstrap: it looks for a backup, and for proof that the
//! backup's cluster is lost. An operator's `replace-cluster` counts as that proof.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::lost::Witness;
use super::partners::{left_out, missed_backup, partners, stand_aside};
use crate::agent::running::Parts;
use crate::agent::server::backups::Stores;
use crate::agent::server::bootstrap::{Gate, Plan};
use crate::api::backups::Finding;
use crate::backup::{History, Name, Server, unaccounted};
use crate::bootstrap::Predecessors;
use crate::bucket::{Bucket, BucketError};
use crate::gossip::members::alive_servers;
use crate::host::lock;
use crate::types::{ClusterId, RaftId, chain, short_list};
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
    pub(super) const fn new(stores: &'a Stores, witness: Witness<'a>) -> Self {
        Self {
            parts: witness.parts,
            stores,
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
        let history = bucket.history().await.map_err(unreadable)?;
        let is_exclusive = bucket.refuses_second_create().await.map_err(unreadable)?;
        let replaced = self.parts.membership.predecessors();
        if !history.latest().is_empty() {
            self.parts.backups.note_backup();
        }
        let Some(old) = choose(&history, &replaced, &bucket)? else {
            return missed_backup(self.parts).await.map_or(Ok(Gate::Open), Err);
        };
        check_unreleased(&replaced, old)?;
        let partners = partners(self.parts).await?;
        let mut agreeing = Vec::new();
        if !replaced.contains(old) {
            let listed = bucket.servers(old).await.map_err(|it| doubt(old, &it))?;
            let servers = unaccounted(listed, history.origin(old), blank);
            let gone;
            [gone, agreeing] =
                servers.ok_or_else(|| doubt(old, &"its servers are not recorded"))?;
            self.confirm(old, gone, is_exclusive).await?;
        }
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

    async fn confirm(
        &mut self,
        old: ClusterId,
        servers: Vec<Server>,
        is_exclusive: bool,
    ) -> Result<(), Warning> {
        if servers.is_empty() {
            return Ok(());
        } else if !is_exclusive {
            let why = "the store ignores the condition of a create, so it cannot keep two groups \
                       of servers from restoring";
            return Err(doubt(old, &why));
        }
        match self.witness.time_left(old, servers).await {
            Ok(Duration::ZERO) => Ok(()),
            Ok(left) => Err(Warning::new(
                format!("the cloud reports all servers of cluster {old} as gone; confirming that"),
                if left > PAUSE * 2 {
                    format!(
                        "The cloud no longer lists them, which it can also say of new machines. The \
                         restore begins within five minutes, or at once after {}.",
                        command(old)
                    )
                } else {
                    "Nothing is needed: the restore begins within seconds.".to_owned()
                },
            )),
            Err(why) => Err(doubt(old, &why)),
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

/// The cluster to replace; `None` if there is no backup.
fn choose(
    history: &History,
    replaced: &Predecessors,
    bucket: &Bucket,
) -> Result<Option<ClusterId>, Warning> {
    let mut latest = history.latest();
    if latest.iter().any(|it| replaced.contains(*it)) {
        latest.retain(|it| replaced.contains(*it));
    }
    if latest.len() <= 1 {
        return Ok(latest.pop_first());
    }
    let (place, all) = (&bucket.location, short_list(latest));
    Err(Warning::new(
        format!("{place} has backups of several clusters, and none has replaced the others: {all}"),
        format!(
            "Compare them with `quorate snapshot list '{place}'`. Once the servers of the right one \
             are gone for good, run `quorate operator raft replace-cluster ID` here."
        ),
    ))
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

fn command(old: ClusterId) -> String {
    format!("`quorate operator raft replace-cluster {old}`")
}

fn doubt(old: ClusterId, why: &dyn std::fmt::Display) -> Warning {
    Warning::new(
        format!(
            "the backup of cluster {old} is restored only once its servers are gone, and {why}"
        ),
        format!(
            "If they can come back, start or reconnect them. If they are gone for good, run {} \
             here; should they still run, there would then be two clusters. If the store or the \
             cloud's API is at fault, it is enough to repair that.",
            command(old)
        ),
    )
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn unreadable(error: BucketError) -> Warning {
    let advice = if matches!(error, BucketError::Damaged(_)) {
        "Put back an earlier version of that record. If there is none, delete it, but only once \
         you are sure that no other cluster of this datacenter runs or can come back."
    } else {
        "Repair the store, backup.url or this server's rights there; it keeps trying. To start \
         without data, turn off backup.restore_at_bootstrap on all new servers."
    };
    let line = format!("it is unknown whether there is a backup to restore: {error}");
    Warning::new(line, advice)
}

/// The warning for a backup of `old` that cannot be read.
pub(super) fn unusable(error: &BucketError, old: ClusterId) -> Warning {
    let older = format!(
        "To restore an older backup, choose one with `quorate snapshot list`, and run `quorate \
         operator raft replace-cluster -backup=URL {old}` here."
    );
    let advice = match error {
        BucketError::Store(_) => {
            "Repair the store or this server's rights there; it keeps trying.".into()
        }
        BucketError::Damaged(_) => older,
        BucketError::OtherKey(_) => {
            format!(
                "Give the servers that cluster's current secret file, or its backup.key. {older}"
            )
        }
    };
    Warning::new(format!("the backup cannot be restored: {error}"), advice)
}
