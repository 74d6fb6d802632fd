//! Takes, verifies and prunes the backups of one destination.

use std::collections::btree_map::{BTreeMap, Entry};
use std::io;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{info, warn};

use super::Backups;
use crate::api::backups::Verified;
use crate::backup::{Claim, History, Location, Name};
use crate::bucket::{Bucket, BucketError};
use crate::host::{Hashed, propagate_panic};
use crate::http::Archive;
use crate::raft::Freshness;
use crate::state::State;
use crate::types::{ClusterId, short_list};
use crate::why::{Warning, WarningCode};

/// The pause after a failure. It doubles, up to the interval.
const RETRY_MIN: Duration = Duration::from_secs(2);
const RETRY_MAX: Duration = Duration::from_mins(1);

/// One round at one destination.
struct Round<'a> {
    backups: &'a Backups,
    at: usize,
    cluster: ClusterId,
    bucket: Bucket,
    history: History,
    known: &'a mut Known,
}

/// What a server remembers about the backups that the store lists.
#[derive(Default)]
struct Known {
    /// The uploads that were not verified.
    unverified: Vec<Name>,
    /// For each backup whose header it has read, whether it lacks the key.
    has_other_key: BTreeMap<Name, bool>,
}

/// Runs until the agent stops. A backup that has begun goes on if the leader changes.
pub(super) async fn run(backups: &Backups, at: usize, location: &Location) {
    let (mut view, interval) = (backups.raft_view.clone(), backups.stores.config.interval);
    let mut predecessors = backups.membership.watch_predecessors();
    let mut known = Known::default();
    while let Some(cluster) = backups.leading().await {
        let (mut is_early, mut retry) = (true, RETRY_MIN);
        while backups.is_leader() {
            // The empty state of a successor that waits for its restore must not become the newest.
            let mut pause = interval;
            if predecessors.borrow_and_update().held().is_none() {
                let done = round(backups, (at, location), cluster, is_early, &mut known);
                let done = Box::pin(done).await;
                backups.note(Some(at), done.as_ref().err());
                is_early = done.is_err();
                (pause, retry) = match done {
                    Ok(age) => (interval.saturating_sub(age), RETRY_MIN),
                    Err(_) => (retry.min(interval), RETRY_MAX.min(retry * 2)),
                };
            }
            tokio::select! {
                () = sleep(pause) => {}
                Ok(()) = predecessors.changed() => {}
                _ = view.wait_for(|it| !it.is_leader) => break,
            }
        }
        backups.note(Some(at), None);
        backups.status.set_verified(at, None);
        for code in [
            WarningCode::ClusterReplaced,
            WarningCode::RestoreNeedsOperator,
        ] {
            backups.warnings.set(code, None);
        }
    }
}

/// Returns the age of the verified backup.
async fn round(
    backups: &Backups,
    (at, location): (usize, &Location),
    cluster: ClusterId,
    is_early: bool,
    known: &mut Known,
) -> Result<Duration, BucketError> {
    let bucket = backups.stores.open(location).await?;
    // The list comes before the state, so that no listed backup is newer than that.
    let history = bucket.history().await?;
    known.unverified.retain(|it| history.backups.contains(it));
    let mut round = Round {
        backups,
        at,
        cluster,
        bucket,
        history,
        known,
    };
    let (name, age) = round.back_up(is_early).await?;
    if at == 0 {
        round.record_succession().await?;
    }
    // They go first, because they must not count among the backups that are kept.
    for upload in &round.known.unverified {
        round.bucket.delete(*upload).await?;
        round.history.backups.retain(|it| it != upload);
    }
    let retain = backups.stores.config.retain;
    if !round.history.expired(name, retain).is_empty() {
        round.leave_out_other_keys().await?;
    }
    for expired in round.history.expired(name, retain) {
        round.bucket.delete(expired).await?;
        round.known.has_other_key.remove(&expired);
    }
    Ok(age)
}

impl Round<'_> {
    /// Returns a backup that was just read back, and its age.
    async fn back_up(&mut self, is_early: bool) -> Result<(Name, Duration), BucketError> {
        let Backups { raft, stores, .. } = self.backups;
        let confirmed = raft.read_barrier(Freshness::Quorum).await;
        confirmed.map_err(|error| BucketError::Store(format!("cannot read the state: {error}")))?;
        let (state, term, now_ms) = (
            raft.state(),
            raft.status().term,
            self.backups.clock.now_ms(),
        );
        let fingerprint = stores.keys.fingerprint(&digest(state.clone()).await?);
        if let Some(newest) = self.history.newest(self.cluster) {
            match self.keep(newest, &fingerprint, is_early).await {
                Ok(Some(age)) => {
                    self.known.unverified.retain(|it| *it != newest);
                    return Ok((newest, age));
                }
                Ok(None) => {}
                Err(BucketError::OtherKey(url)) => {
                    warn!(target: "agent.backup", url, "the newest backup has another key; taking another");
                }
                Err(BucketError::Damaged(error)) => {
                    warn!(target: "agent.backup", error, "the newest backup is damaged; taking another");
                }
                Err(error) => return Err(error),
            }
        }
        let name = (self.history).next_name(self.cluster, state.last_index(), rand::random());
        let pack = move |to: &mut dyn io::Write| Archive::pack(&state, term, now_ms, to);
        let (what, progress) = ((name, now_ms, fingerprint), &mut |_, _| {});
        self.known.unverified.push(name);
        let bytes = self
            .bucket
            .store(what, &stores.keys, pack, progress)
            .await?;
        self.known.unverified.pop();
        self.history.backups.push(name);
        let url = self.report(name, bytes, Duration::ZERO);
        info!(target: "agent.backup", url, bytes, "saved and verified a backup");
        Ok((name, Duration::ZERO))
    }

    /// Verifies the newest backup and returns its age, unless a new one is needed. A new leader and
    /// a retry are early, and keep one that is not due yet. Otherwise a series of elections or of
    /// failures would push the older ones out.
    async fn keep(
        &self,
        newest: Name,
        fingerprint: &str,
        is_early: bool,
    ) -> Result<Option<Duration>, BucketError> {
        let (stores, now_ms) = (&self.backups.stores, self.backups.clock.now_ms());
        let (header, ..) = self.bucket.header(&newest.to_string()).await?;
        let age = now_ms
            .checked_sub(header.taken_ms)
            .map(Duration::from_millis);
        let age = age.filter(|it| is_early && *it < stores.config.interval);
        let is_same = header.fingerprint == fingerprint;
        let Some(age) = is_same.then_some(Duration::ZERO).or(age) else {
            return Ok(None);
        };
        let bytes = self.bucket.verify(newest, &stores.keys).await?;
        self.report(newest, bytes, age);
        Ok(Some(age))
    }

    /// Backups with another key are neither pruned nor counted among those that are kept, because
    /// either key may be the wrong one.
    async fn leave_out_other_keys(&mut self) -> Result<(), BucketError> {
        let (keys, known) = (&self.backups.stores.keys, &mut self.known.has_other_key);
        let own = self.history.backups.iter();
        for name in own.filter(|it| it.cluster == self.cluster) {
            if let Entry::Vacant(unread) = known.entry(*name) {
                match self.bucket.check_start(&name.to_string(), keys).await {
                    Err(error @ BucketError::Store(_)) => return Err(error),
                    read => unread.insert(matches!(read, Err(BucketError::OtherKey(_)))),
                };
            }
        }
        (self.history.backups).retain(|it| known.get(it) != Some(&true));
        Ok(())
    }

    /// Shows a verified backup to the operator, and returns its URL.
    fn report(&self, name: Name, bytes: u64, age: Duration) -> String {
        let url = self.bucket.location.below(&name.to_string()).to_string();
        let verified = Verified {
            url: url.clone(),
            bytes,
            age_seconds: age.as_secs(),
        };
        self.backups
            .status
            .set_verified(self.at, Some((name, verified)));
        url
    }

    /// Records the successions that an operator has made by hand, now that this cluster has a
    /// backup. Then warns of what would keep new servers from restoring it.
    async fn record_succession(&mut self) -> Result<(), BucketError> {
        let (own, place) = (self.cluster, &self.bucket.location);
        let replaced = self.backups.membership.predecessors();
        let mut others = Vec::new();
        for other in self.history.latest().into_iter().filter(|it| *it != own) {
            let claim = Claim {
                successor: own,
                servers: Vec::new(),
                restores: None,
                index: 0,
            };
            if !replaced.contains(other) || self.bucket.claim(other, &claim).await? != own {
                others.push(other);
            }
        }
        let successor = self.history.claims.get(&own).map(|it| it.successor);
        let warning = successor.map(|successor| {
            Warning::new(
                format!("{place} records that cluster {successor} has replaced this cluster"),
                format!(
                    "Both may be serving. Stop the servers of one. To go on with this cluster, run \
                     `quorate operator raft replace-cluster {successor}` here, and delete \
                     {own}/successor.json there."
                ),
            )
        });
        let warnings = &self.backups.warnings;
        warnings.set(WarningCode::ClusterReplaced, warning);
        if self.backups.stores.config.restores && successor.is_none() {
            let warning = self.obstacle(&others).await?;
            warnings.set(WarningCode::RestoreNeedsOperator, warning);
        }
        Ok(())
    }

    async fn obstacle(&self, others: &[ClusterId]) -> Result<Option<Warning>, BucketError> {
        let (place, effect) = (
            &self.bucket.location,
            "new servers would wait for an operator",
        );
        if let Some(first) = others.first() {
            let others = short_list(others);
            return Ok(Some(Warning::new(
                format!("{place} also has backups of cluster {others}, so {effect}"),
                format!(
                    "If that cluster still runs, give it another backup.url, and move its folder there. \
                     If it is gone for good, run `quorate operator raft replace-cluster {first}` here. \
                     If this cluster should have its data, first find its last backup with `quorate \
                     snapshot list`, and give that URL to `quorate snapshot restore`."
                ),
            )));
        }
        let is_safe = self.bucket.refuses_second_create().await?;
        Ok((!is_safe).then(|| {
            Warning::new(
                format!("{place} ignores the condition of a create, so {effect}"),
                "The backups are not affected. For a restore without an operator, use a store that \
                 supports If-None-Match.",
            )
        }))
    }
}

/// The digest of all that a backup should not lose.
async fn digest(state: State) -> Result<Vec<u8>, BucketError> {
    let hashing = spawn_blocking(move || {
        let mut hashed = io::BufWriter::new(Hashed::new(io::sink()));
        state.without_passing_data().export(&mut hashed)?;
        io::Result::Ok(hashed.into_inner()?.finish().as_ref().to_vec())
    });
    let digest = propagate_panic(hashing.await).and_then(Result::ok);
    digest.ok_or_else(|| BucketError::Store("cannot read the state".to_owned()))
}
