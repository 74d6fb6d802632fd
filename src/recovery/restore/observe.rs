//! Collects what [`decide`] needs, and carries out the stages that need only the store and the cloud.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_backup::bucket::{Bucket, BucketError};
use quorate_backup::decide::{Cause, Stage, decide};
use quorate_backup::observed::{Answer, CloudReport, Observed, Stored};
use quorate_backup::{Backup, Manifest, Name, Server};
use quorate_base::host::lock;
use quorate_base::log::{info, warn};
use quorate_base::types::ClusterId;
use quorate_server::serve::backups::Stores;
use quorate_state::enrolment::Record;
use tokio::time::Instant;

use super::cloud::CloudCheck;
use super::partners::peers;
use super::role::Roles;
use crate::server::ServerRecovery;

/// How often a server looks for a new manifest.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// How long a leader has to object. That allows for an election, a poll, and a request that times out.
pub(crate) const OBJECTION_TIME: Duration = Duration::from_secs(20);
/// How often the store is read in full, and tested for conditional writes if it lacks them.
pub(crate) const READ_INTERVAL: Duration = Duration::from_mins(1);
/// A round needs at most four writes, unless other servers get ahead of it.
const WRITES_MAX: usize = 8;
const ONLY_AN_OPERATOR: &str =
    "only an operator may confirm that, because backup.restore_at_bootstrap is false";

/// One server's view of its store, with what it has to remember from one round to the next.
pub(crate) struct Observer<'a> {
    pub(super) recovery: &'a ServerRecovery,
    pub(super) stores: &'a Stores,
    /// `None` on a blank server.
    pub(super) roles: Option<Roles<'a>>,
    cloud_check: CloudCheck<'a>,
    /// The revoked nodes of the backup that was read last.
    pub(super) revoked: Option<(Name, Vec<Record>)>,
    challenges: Challenges,
    /// Whether the store has conditional writes, and when that was tested.
    exclusive: Option<(bool, Instant)>,
}

impl<'a> Observer<'a> {
    pub(super) fn new(
        recovery: &'a ServerRecovery,
        stores: &'a Stores,
        roles: Option<Roles<'a>>,
    ) -> Self {
        Self {
            recovery,
            stores,
            roles,
            cloud_check: CloudCheck::new(recovery, stores),
            revoked: None,
            challenges: Challenges::default(),
            exclusive: None,
        }
    }

    /// Returns the first stage that is left to the caller, with the store that it has opened.
    pub(super) async fn advance(&mut self) -> Result<(Stage, Observed, Bucket), BucketError> {
        let advanced = Box::pin(self.try_advance()).await;
        if advanced.is_err() {
            // The fault may also keep a leader from objecting.
            self.challenges.standing = None;
        }
        advanced
    }

    async fn try_advance(&mut self) -> Result<(Stage, Observed, Bucket), BucketError> {
        let bucket = self.stores.first().await?;
        let mut asked = None;
        for _ in 0..WRITES_MAX {
            let read_at = Instant::now();
            // A successor is in the manifest before it exists, so this order never takes it for a foreign cluster.
            let heard = match self.roles {
                Some(_) => BTreeSet::new(),
                None => self.recovery.successions.heard_from_clients().await,
            };
            let manifest = bucket.manifest().await?;
            let mut observed = self.observe(manifest, read_at).await;
            if let Some(manifest) = &observed.manifest {
                observed.proven = Box::pin(self.proven(&bucket, manifest, &heard)).await;
            }
            observed.heard = heard;
            match self.decide(&bucket, &mut observed, &mut asked).await? {
                Stage::Write(next) => {
                    log_change(observed.manifest.as_ref(), &next);
                    let is_first = next.number == 0;
                    bucket
                        .propose_manifest(observed.manifest.as_ref(), *next)
                        .await?;
                    if is_first {
                        self.recovery.backups.manifest_created.notify_waiters();
                    }
                }
                stage => {
                    self.challenges.note(&stage, &observed);
                    return Ok((stage, observed, bucket));
                }
            }
        }
        Err(bucket.contended())
    }

    /// Decides, and fetches what the decision asks for. `asked` saves the cloud a second call in one round.
    async fn decide(
        &mut self,
        bucket: &Bucket,
        observed: &mut Observed,
        asked: &mut Option<(Vec<Server>, CloudReport)>,
    ) -> Result<Stage, BucketError> {
        loop {
            match (decide(observed), &observed.manifest) {
                (Stage::ListBackups, Some(manifest)) => {
                    observed.stored = Some(self.list(bucket, manifest).await?);
                }
                (Stage::AskCloud(servers), Some(manifest)) => {
                    let report = match asked.take().filter(|(known, _)| *known == servers) {
                        Some((_, report)) => report,
                        None => Box::pin(self.cloud_check.report(manifest, &servers)).await,
                    };
                    let is_manual =
                        observed.member.is_none() && !self.stores.config.restores_unattended();
                    observed.cloud = Some(match report {
                        CloudReport::Gone
                        | CloudReport::Unconfirmed
                        | CloudReport::OtherMachines(_)
                            if is_manual =>
                        {
                            CloudReport::Unknown(ONLY_AN_OPERATOR.to_owned())
                        }
                        _ => report.clone(),
                    });
                    *asked = Some((servers, report));
                }
                (stage, _) => return Ok(stage),
            }
        }
    }

    /// Adds what the servers know to a manifest that was current at `read_at`.
    pub(super) async fn observe(
        &mut self,
        manifest: Option<Manifest>,
        read_at: Instant,
    ) -> Observed {
        let recovery = self.recovery;
        let answer = self.challenges.answer(manifest.as_ref(), read_at);
        let own = recovery.as_server();
        let view = recovery.cluster.raft_view.borrow().clone();
        let only_follows =
            view.leader.is_some() && !view.is_leader && !recovery.backups.may_be_replaced();
        let peers = if only_follows {
            Vec::new()
        } else {
            peers(&recovery.cluster, &recovery.backups).await
        };
        let member = match &mut self.roles {
            Some(roles) => Some(roles.member(manifest.as_ref(), &own, &peers).await),
            None => None,
        };
        let bootstrap_obstacle = if view.leader.is_none() {
            recovery
                .bootstrap
                .obstacle_once_blank(&peers.iter().map(|peer| peer.server.raft_id).collect())
        } else {
            None
        };
        let predecessors = recovery.cluster.membership.predecessors();
        let is_released = |old: &ClusterId| predecessors.clients_follow(*old) == Some(true);
        let (released, held) = predecessors.clusters().into_iter().partition(is_released);
        Observed {
            own,
            member,
            peers,
            sources: self.stores.sources(),
            addresses: recovery.join_addresses(),
            held,
            released,
            given_up: recovery.raft.shared_state().given_up_clusters(),
            heard: BTreeSet::new(),
            proven: BTreeSet::new(),
            knew_of_backup: lock(&recovery.backups.finding).knows_of_backup(),
            bootstrap_obstacle,
            manifest,
            answer,
            stored: None,
            cloud: None,
        }
    }

    async fn list(&mut self, bucket: &Bucket, manifest: &Manifest) -> Result<Stored, BucketError> {
        let backups = bucket.backups(manifest.cluster).await?;
        let mut newest = backups.last().copied().map(Backup::named);
        // An operator may have chosen another backup because the newest cannot be read.
        let is_chosen = manifest.order().is_some_and(|order| order.backup.is_some());
        if let Some(backup) = &mut newest
            && !is_chosen
            && (manifest.backup.is_none() || backup.name.index > manifest.index)
        {
            *backup = bucket.describe(backup.name).await?;
        }
        let opened = match manifest.source(newest) {
            Some(source) => {
                bucket
                    .check_start(&source.name.to_string(), &self.stores.keys())
                    .await
            }
            None => Ok(()),
        };
        Ok(Stored {
            backups,
            newest,
            newest_of_predecessor: bucket.newest_of_predecessor(manifest).await?,
            has_other_key: matches!(opened, Err(BucketError::OtherKey(_))),
            is_exclusive: self.is_exclusive(bucket).await?,
        })
    }

    /// Whether the store has conditional writes.
    pub(super) async fn is_exclusive(&mut self, bucket: &Bucket) -> Result<bool, BucketError> {
        if let Some((is_exclusive, tested_at)) = self.exclusive
            && (is_exclusive || tested_at.elapsed() < READ_INTERVAL)
        {
            return Ok(is_exclusive);
        }
        let is_exclusive = bucket.refuses_second_create().await?;
        self.exclusive = Some((is_exclusive, Instant::now()));
        Ok(is_exclusive)
    }

    /// What the cloud and the leaders have said in one outage says nothing about the next.
    pub(super) fn end_outage(&mut self) {
        self.cloud_check.forget();
        self.challenges = Challenges::default();
    }
}

fn log_change(old: Option<&Manifest>, next: &Manifest) {
    let Some(old) = old else { return };
    let cluster_id = next.cluster.to_string();
    if next.is_lost() && !old.is_lost() {
        warn!(target: "agent.backup", cluster_id, "no leader has objected; declaring the cluster lost");
    } else if next.challenge.is_some() && old.challenge.is_none() {
        info!(target: "agent.backup", cluster_id, "announcing a takeover in the store");
    } else if next.challenge.is_none() && old.challenge.is_some() && !next.is_lost() {
        warn!(target: "agent.backup", cluster_id, "answering a takeover in the store: this cluster has a leader");
    }
}

/// Times the manifest's challenge by this server's own clock, and notices objections.
#[derive(Default)]
struct Challenges {
    /// The number of the challenge, and since when the store has shown it without an error.
    standing: Option<(u64, Instant)>,
    /// The servers whose answer this server waits for.
    awaited: Option<Vec<Server>>,
    /// The servers whose leader has objected.
    objectors: Option<Vec<Server>>,
}

impl Challenges {
    fn answer(&mut self, manifest: Option<&Manifest>, read_at: Instant) -> Answer {
        let number = manifest.and_then(|manifest| Some(manifest.challenge.as_ref()?.number));
        let known = self.standing.filter(|(known, _)| Some(*known) == number);
        self.standing = known.or_else(|| Some((number?, Instant::now())));
        let Some(manifest) = manifest else {
            return Answer::Pending;
        };
        if number.is_none() && self.awaited.is_some() {
            let awaited = self.awaited.take();
            self.objectors = if manifest.is_lost() { None } else { awaited };
        }
        if self.objectors.as_ref() == Some(&manifest.servers) && manifest.order().is_none() {
            Answer::Objection
        } else if known.is_some_and(|(_, since)| read_at >= since + OBJECTION_TIME) {
            Answer::Silence
        } else {
            Answer::Pending
        }
    }

    /// Only an objection to a takeover that this server wanted counts against it.
    fn note(&mut self, stage: &Stage, observed: &Observed) {
        let is_waiting = matches!(stage, Stage::Blocked(Cause::Confirming))
            || matches!(observed.cloud, Some(CloudReport::OtherMachines(_)));
        if let Some(manifest) = &observed.manifest
            && is_waiting
            && manifest.challenge.is_some()
        {
            self.awaited = Some(manifest.servers.clone());
        }
    }
}
