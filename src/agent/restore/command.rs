//! What `operator raft replace-cluster` does in the store. The servers then need no proof that the old
//! machines are gone, but a leader can still object.

use std::time::Duration;

use quorate_api::backups::{Replaced, Replacement};
use quorate_backup::bucket::{Bucket, BucketError};
use quorate_backup::{Backup, Fork, Manifest, Name, Order, SuccessorRecord};
use quorate_base::host::lock;
use quorate_base::types::{ClusterId, Warning, short_list};
use quorate_http::NodeError;
use quorate_raft::Raft;
use quorate_server::serve::backups::Stores;
use tokio::time::{Instant, sleep, timeout};

use super::advice::{outdated, released, unusable};
use super::observe::{OBJECTION_TIME, POLL_INTERVAL, check_empty_store};
use super::partners::found_by_others;
use crate::components::Components;

/// The caller waits, so a large backup is verified only before the bootstrap.
const VERIFY_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a store that hangs may delay a command that does not need it.
const HEAD_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the command waits for an objection, so that it can report one. A healthy leader needs less.
const LISTENING_TIME: Duration = POLL_INTERVAL.saturating_add(Duration::from_secs(2));
const LISTENING_PAUSE: Duration = Duration::from_secs(1);
const HOLD_REFUSED: &str = "these servers restore the backup by themselves, and then let the \
    clients in; leave out -hold-clients, or give them another backup.url and restore by hand";

/// `None` if the command still has its usual meaning.
type Outcome = Result<Option<Replaced>, NodeError>;

impl Components {
    /// Takes `replace-cluster` on a server whose store has a say in it.
    pub(crate) async fn replace_from_backup(&self, replacement: Replacement) -> Outcome {
        let own = self.membership.cluster();
        let command = self.raft_and_stores();
        let command = command.map(|(raft, stores)| Command {
            components: self,
            stores,
            raft,
            replacement,
        });
        let outcome = match (&command, own) {
            (Some(command), _) if command.awaits_restore() => Box::pin(command.restore()).await?,
            (Some(command), Some(own)) if replacement.backup.is_none() => {
                Box::pin(command.keep_cluster(own)).await?
            }
            _ => self.check_nobody_restores().await.map(|()| None)?,
        };
        if outcome.is_none() && replacement.backup.is_some() {
            let old = replacement.old;
            return invalid(format!(
                "this agent does not wait to restore cluster {old}; see `quorate snapshot restore`"
            ));
        }
        if let (Some(command), None, None) = (&command, own, &outcome) {
            Box::pin(command.start_without_backup()).await?;
        }
        Ok(outcome)
    }

    /// Fails on a blank server that would start without data while others wait to restore it.
    async fn check_nobody_restores(&self) -> Result<(), NodeError> {
        if !self.is_server() || self.membership.cluster().is_some() {
            return Ok(());
        }
        found_by_others(self).await.map_or(Ok(()), |found| {
            refuse(Warning::new(
                format!("{found}, but this server would not restore it"),
                "Give it the same `backup` block. To start without data, give all new servers \
                 another backup.url.",
            ))
        })
    }
}

/// One call on a server that has a store.
struct Command<'a> {
    components: &'a Components,
    stores: &'a Stores,
    raft: &'a Raft,
    replacement: Replacement,
}

impl Command<'_> {
    fn awaits_restore(&self) -> bool {
        let Components {
            backups,
            membership,
            ..
        } = self.components;
        let is_empty = backups.awaits_restore(self.raft) && !backups.may_be_replaced();
        membership.cluster().is_none() || is_empty
    }

    /// On a server that has no data yet.
    async fn restore(&self) -> Outcome {
        let components = self.components;
        let Replacement {
            old,
            backup: wanted,
            ..
        } = self.replacement;
        components.check_replacement(old)?;
        let bucket = self.stores.first().await.map_err(failed)?;
        let Some(manifest) = bucket.manifest().await.map_err(failed)? else {
            let checked = check_empty_store(components, self.stores, self.raft.status().id).await;
            return checked.map(|()| None).or_else(refuse);
        };
        let own = components.membership.cluster();
        let Some(newest) = self.newest(&bucket, &manifest, own.unwrap_or(old)).await? else {
            return Ok(None);
        };
        self.check_restore(&manifest)?;
        let heard = components.heard_from_clients().await;
        let later = heard
            .into_iter()
            .find(|other| manifest.is_outdated_by(*other));
        if let Some(later) = later.filter(|_| own.is_none()) {
            let Warning { line, advice } = outdated(&bucket.location, manifest.cluster, later);
            return invalid(format!("{line}. {advice}"));
        }
        let name = wanted.unwrap_or(newest);
        if let Ok(Err(error)) =
            timeout(VERIFY_TIMEOUT, bucket.verify(name, &self.stores.keys())).await
        {
            return refuse(unusable(&error, old));
        }
        if let Some(own) = own {
            let choose = |manifest: &mut Manifest| {
                if let Some(backup) = manifest
                    .backup
                    .as_mut()
                    .filter(|backup| manifest.cluster == own && backup.name != name)
                {
                    backup.name = name;
                    manifest.inherited.clear();
                }
            };
            bucket.change_manifest(own, choose).await.map_err(failed)?;
        } else if name != newest
            || !manifest.is_lost()
            || !components.membership.predecessors().names(old)
        {
            let is_chosen = wanted.is_some() || old != manifest.cluster;
            self.order(&bucket, &manifest, is_chosen.then_some(Backup::named(name)))
                .await?;
        }
        Ok(Some(Replaced::Restores(
            bucket.location.below(&name.to_string()).to_string(),
        )))
    }

    /// On a server that will form an empty cluster: leaves the order in the store, so that this cluster
    /// gets the manifest.
    async fn start_without_backup(&self) -> Result<(), NodeError> {
        let old = self.replacement.old;
        // With held clients, the operator repeats the command after the restore.
        if !self.replacement.clients_follow {
            return Ok(());
        }
        let manifest = self.read_manifest().await;
        let Some((bucket, manifest)) = manifest.filter(|(_, manifest)| manifest.cluster == old)
        else {
            return Ok(());
        };
        self.components.check_replacement(old)?;
        match self.order(&bucket, &manifest, None).await {
            // The new cluster does not need the store.
            Err(NodeError::Failed(_)) => Ok(()),
            ordered => ordered,
        }
    }

    /// The backup that continues `cluster`, or `None` if the servers may go on without one.
    async fn newest(
        &self,
        bucket: &Bucket,
        manifest: &Manifest,
        cluster: ClusterId,
    ) -> Result<Option<Name>, NodeError> {
        let last = async |cluster| {
            bucket
                .backups(cluster)
                .await
                .map(|mut all| all.pop())
                .map_err(failed)
        };
        let source = manifest.source(last(manifest.cluster).await?.map(Backup::named));
        let newest = if manifest.rivals.contains(&cluster) {
            last(cluster).await?
        } else {
            source
                .filter(|_| cluster == manifest.cluster)
                .map(|backup| backup.name)
        };
        let mut latest = manifest.rivals.clone();
        latest.extend(source.map(|_| manifest.cluster));
        // Clients may belong to a cluster that has no backup. Any other id is a mistake.
        let old = self.replacement.old;
        let is_unrelated = !manifest.clusters().contains(&old)
            && (self.components.membership.strays.contains(&old)
                || self.components.follower().await.heard.contains(&old));
        if newest.is_some() || latest.is_empty() || is_unrelated {
            return Ok(newest);
        }
        let latest = short_list(latest);
        invalid(format!(
            "cluster {old} has no backup, or was replaced before; the latest is {latest}"
        ))
    }

    fn check_restore(&self, manifest: &Manifest) -> Result<(), NodeError> {
        let Replacement {
            old,
            backup,
            clients_follow,
            ..
        } = self.replacement;
        let is_related = |name: Name| {
            name.cluster == old
                || manifest.clusters().contains(&name.cluster) && !manifest.rivals.contains(&old)
        };
        let predecessors = self.components.membership.predecessors();
        if !clients_follow {
            invalid(HOLD_REFUSED.to_owned())
        } else if predecessors.names(old) && predecessors.clients_follow(old) == Some(true) {
            refuse(released(old, self.components.dir.reset_advice()))
        } else if backup.is_some_and(|name| !is_related(name)) {
            invalid(format!(
                "that backup is not from cluster {old} or its predecessors"
            ))
        } else if backup.is_none()
            && old == manifest.cluster
            && manifest.is_disputed()
            && !manifest.is_lost()
        {
            invalid(format!(
                "a copy of cluster {old} has stored backups too; choose one with `quorate snapshot list`, and add -backup=URL before the id"
            ))
        } else {
            Ok(())
        }
    }

    /// On a server with data, the command says that this cluster is the one to keep.
    async fn keep_cluster(&self, own: ClusterId) -> Outcome {
        let Replacement {
            old,
            clients_follow,
            ..
        } = self.replacement;
        let needs_store = self.components.backups.may_be_replaced() || old == own;
        if !clients_follow || !needs_store && !self.is_in_store(old).await {
            return Ok(None);
        }
        if old != own {
            self.components.check_replacement(old)?;
        }
        match self.keep_in_store(own).await {
            // A serving cluster lets the other's clients in, even if its store is down.
            Err(NodeError::Failed(_)) if !needs_store => Ok(None),
            Ok(Some(_)) if !needs_store => {
                self.components.record_replacement(old, true).await?;
                Ok(Some(Replaced::Continues(format!(
                    "Cluster {old} will be replaced in the store unless its leader objects within {} s. Its clients follow once this cluster has a leader. `quorate snapshot list` shows the result",
                    OBJECTION_TIME.as_secs()
                ))))
            }
            outcome => outcome,
        }
    }

    /// Reads the manifest, because a follower may not watch it. A store that is down has none.
    async fn read_manifest(&self) -> Option<(Bucket, Manifest)> {
        let reading = async {
            let bucket = self.stores.first().await.ok()?;
            let manifest = bucket.manifest().await.ok()??;
            Some((bucket, manifest))
        };
        timeout(HEAD_TIMEOUT, reading).await.ok()?
    }

    async fn is_in_store(&self, cluster: ClusterId) -> bool {
        let manifest = self.read_manifest().await;
        manifest.is_some_and(|(_, manifest)| {
            manifest.cluster == cluster || manifest.rivals.contains(&cluster)
        })
    }

    async fn keep_in_store(&self, own: ClusterId) -> Outcome {
        let old = self.replacement.old;
        let bucket = self.stores.first().await.map_err(failed)?;
        let manifest = bucket
            .manifest()
            .await
            .map_err(failed)?
            .unwrap_or_else(|| Manifest::new(own));
        let is_replaced =
            manifest.has_replaced(own, &self.components.as_server(self.raft.status().id));
        if manifest.cluster == own && !is_replaced && !self.components.backups.may_be_replaced() {
            return self.end_conflict(&bucket, &manifest).await.map_err(failed);
        }
        if old != manifest.cluster {
            return invalid(format!(
                "{} belongs to cluster {}; give that id",
                bucket.location, manifest.cluster
            ));
        }
        self.order(&bucket, &manifest, None).await?;
        Ok(Some(Replaced::Continues(format!(
            "Cluster {own} goes on with the data on these servers, unless another leader objects within {} s. `quorate info -why` shows how far it is",
            OBJECTION_TIME.as_secs()
        ))))
    }

    /// Removes a rival or a fork from this cluster's own manifest.
    async fn end_conflict(
        &self,
        bucket: &Bucket,
        manifest: &Manifest,
    ) -> Result<Option<Replaced>, BucketError> {
        let own = manifest.cluster;
        let old = self.replacement.old;
        if old != own {
            let claim = SuccessorRecord {
                successor: own,
                servers: Vec::new(),
                restores: None,
                index: 0,
            };
            bucket.claim(old, &claim).await?;
            bucket
                .change_manifest(own, |manifest| {
                    manifest.rivals.retain(|rival| *rival != old);
                })
                .await?;
            return Ok(None);
        }
        bucket
            .change_manifest(own, |manifest| manifest.confirm(own))
            .await?;
        Ok(manifest.fork.map(|fork| {
            let effect = match fork {
                Fork::Reverted(_) => {
                    "The backup with the undone writes is now pruned like any other"
                }
                Fork::Copied | Fork::Confirmed => {
                    "Its next backup follows within seconds, and counts as the newest"
                }
            };
            Replaced::Continues(format!("Cluster {own} keeps its data. {effect}"))
        }))
    }

    /// Stores the order, and fails if a leader objects at once. The servers carry it out later.
    async fn order(
        &self,
        bucket: &Bucket,
        manifest: &Manifest,
        backup: Option<Backup>,
    ) -> Result<(), NodeError> {
        let Replacement { old, is_forced, .. } = self.replacement;
        let given_to = self.components.as_server(self.raft.status().id);
        let order = Order {
            given_to,
            cluster: old,
            backup,
            purpose: None,
        };
        if manifest.order() == Some(&order) {
            return Ok(());
        }
        let existing = short_list(lock(&self.components.backups.existing_machines).iter());
        if !existing.is_empty() && !is_forced && old == manifest.cluster {
            return invalid(format!(
                "the cloud still has machines of cluster {old}: {existing}. For a drill, use a copy of \
                 the backups. Add -force only if they will never serve again; the flag goes before the id"
            ));
        }
        let challenge = |now: &mut Manifest| {
            if now.cluster == manifest.cluster && now.order() != Some(&order) {
                *now = now.challenged(Some(order.clone()));
            }
        };
        bucket
            .change_manifest(manifest.cluster, challenge)
            .await
            .map_err(failed)?;
        let deadline = Instant::now() + LISTENING_TIME;
        while Instant::now() < deadline {
            sleep(LISTENING_PAUSE).await;
            if let Ok(Some(now)) = bucket.manifest().await
                && now.challenge.is_none()
                && now.cluster == manifest.cluster
                && !now.is_lost()
            {
                return invalid(format!(
                    "a cluster that uses {} is running, and its leader has objected. Stop its servers \
                     first, or give these servers another backup.url",
                    bucket.location
                ));
            }
        }
        Ok(())
    }
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn failed(error: BucketError) -> NodeError {
    NodeError::Failed(error.to_string())
}

const fn invalid<T>(text: String) -> Result<T, NodeError> {
    Err(NodeError::Invalid(text))
}

fn refuse<T>(Warning { line, advice }: Warning) -> Result<T, NodeError> {
    Err(NodeError::Failed(format!("{line}. {advice}")))
}
