//! Decides whether a server without a cluster starts an empty one, restores, or waits.

use std::collections::BTreeSet;

use super::super::manifest::{Manifest, Order, Phase};
use super::super::observed::Observed;
use super::super::records::Server;
use super::{Cause, Stage, Step, missing, require, several_clusters};

impl Observed {
    /// A folder that is not mounted looks like an empty store, so the other servers' views count too.
    pub(super) fn start_empty(&self) -> Step {
        let has_backup = self.knew_of_backup || self.peers.iter().any(|peer| peer.knows_of_backup);
        require(!has_backup, Cause::EmptyStore).map(|()| Stage::Idle)
    }

    /// The store decides what is restored. A client can only show that the store is outdated.
    fn weigh_clients(&self, manifest: &Manifest) -> Step<()> {
        let mut others = &self.heard - &self.released;
        others.remove(&manifest.cluster);
        let (later, strays): (BTreeSet<_>, BTreeSet<_>) = others
            .into_iter()
            .partition(|other| self.proven.contains(other) && manifest.is_outdated_by(*other));
        match later.into_iter().max_by_key(|cluster| cluster.number()) {
            Some(latest) => Err(Stage::Blocked(Cause::Outdated(latest))),
            None if strays.is_empty() => Ok(()),
            None => Err(Stage::Ignore(strays)),
        }
    }

    pub(super) fn as_blank(&self, manifest: &Manifest) -> Step {
        let latest = manifest.with_newest(self.stored(manifest)?.newest);
        let is_released = self.released.contains(&manifest.cluster);
        if latest.backup.is_some() && !is_released {
            self.weigh_clients(manifest)?;
        }
        // An order to start without a backup is for the leader of the new cluster.
        let restores = |order: &&Order| !is_released && order.backup.or(latest.backup).is_some();
        if let Some(order) = self.order(manifest).filter(restores) {
            self.await_silence(manifest)?;
            return self.declare_lost(manifest, Some(order), Vec::new());
        }
        let Some(backup) = latest.backup else {
            require(manifest.rivals.is_empty(), several_clusters(manifest))?;
            require(is_released, Cause::BackupsMissing)?;
            return self.start_empty();
        };
        require(!is_released, Cause::Released)?;
        let blank = self.present_in(None);
        let missing = match &manifest.phase {
            // The servers of a proposal that has failed are blank again.
            Phase::Serving | Phase::Proposed => missing(&manifest.servers, &blank),
            // A server records a predecessor only once one of its group has come this far.
            Phase::Lost { .. } if self.held.contains(&manifest.cluster) => Vec::new(),
            // Whoever has declared the loss counts too, so that no standby gets ahead of that group.
            Phase::Lost { declared_by, .. } => {
                let awaited: BTreeSet<_> = manifest.servers.iter().chain([declared_by]).collect();
                let is_missing = |old: &&Server| !blank.iter().any(|new| new.shares_machine(old));
                awaited.into_iter().filter(is_missing).cloned().collect()
            }
        };
        if manifest.is_lost() && missing.is_empty() {
            self.check_settings()?;
            return Ok(Stage::Restore {
                backup: backup.name,
                index: latest.next_index(),
            });
        }
        self.prove_loss(manifest, missing)?;
        self.declare_lost(manifest, None, Vec::new())
    }
}
