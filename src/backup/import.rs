//! Derives a manifest from the clusters' folders, for a store that was written before version 0.7.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::types::{ClusterId, INDEX_GAP};

use super::manifest::{Manifest, PREDECESSORS_MAX, Predecessor};
use super::records::{Backup, Name, Position, SuccessorRecord};

/// What a list of the store shows of one cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Folder {
    /// The last backup, and when it was stored.
    pub newest: Option<(Name, u64)>,
    /// When the claim of its successor was stored.
    pub replaced_ms: Option<u64>,
    /// That claim, if it is recent and could be read.
    pub claim: Option<SuccessorRecord>,
}

impl Folder {
    fn index(&self) -> u64 {
        self.newest.map_or(0, |(name, _)| name.index)
    }

    /// Whether the cluster has stored a backup after another was restored in its place.
    fn has_outlived_its_claim(&self) -> bool {
        self.claim.as_ref().is_some_and(|claim| {
            claim.restores.is_some() && self.index().saturating_add(INDEX_GAP) > claim.index
        })
    }
}

/// The folders of one datacenter.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct History(pub BTreeMap<ClusterId, Folder>);

impl History {
    /// The clusters whose claims are worth reading, the latest first.
    pub fn recently_replaced(&self) -> Vec<ClusterId> {
        let replaced = self
            .0
            .iter()
            .filter(|(_, folder)| folder.replaced_ms.is_some());
        let (mut replaced, mut failed): (Vec<_>, Vec<_>) =
            replaced.partition(|(_, folder)| folder.newest.is_some());
        replaced.sort_by_key(|(_, folder)| folder.index());
        // Failed proposals have no backups, and so no index that would tell their age.
        failed.sort_by_key(|(_, folder)| folder.replaced_ms);
        let latest = [replaced, failed]
            .into_iter()
            .flat_map(|all| all.into_iter().rev().take(PREDECESSORS_MAX));
        latest.map(|(cluster, _)| *cluster).collect()
    }

    /// The claims that name this successor, with the clusters that it has replaced.
    pub fn claims_of(
        &self,
        successor: ClusterId,
    ) -> impl Iterator<Item = (ClusterId, &SuccessorRecord)> {
        let claims = self
            .0
            .iter()
            .filter_map(|(old, folder)| Some((*old, folder.claim.as_ref()?)));
        claims.filter(move |(_, claim)| claim.successor == successor)
    }

    /// The claim with which this cluster has begun from a backup.
    fn origin(&self, cluster: ClusterId) -> Option<&SuccessorRecord> {
        let mut claims = self.claims_of(cluster).map(|(_, claim)| claim);
        claims.find(|claim| claim.restores.is_some())
    }

    /// A cluster's newest backup, or else the one that it began with.
    pub fn source(&self, cluster: ClusterId) -> Option<Name> {
        let newest = self.0.get(&cluster).and_then(|folder| folder.newest);
        newest
            .map(|(name, _)| name)
            .or_else(|| self.origin(cluster)?.restores)
    }

    /// The clusters that have data and no successor.
    pub fn latest(&self) -> BTreeSet<ClusterId> {
        let claims = self.0.values().filter_map(|folder| folder.claim.as_ref());
        let all = claims
            .map(|claim| claim.successor)
            .chain(self.0.keys().copied());
        let mut latest: BTreeSet<_> = all
            .filter(|cluster| !self.is_replaced(*cluster) && self.source(*cluster).is_some())
            .collect();
        // The last claim cannot be read, or somebody has deleted the successor's backups.
        if latest.is_empty() {
            latest.extend(self.recently_replaced().first());
        }
        latest
    }

    fn is_replaced(&self, cluster: ClusterId) -> bool {
        self.0
            .get(&cluster)
            .is_some_and(|folder| folder.replaced_ms.is_some())
    }

    fn predecessors(&self, cluster: ClusterId) -> Vec<Predecessor> {
        let mut found = vec![cluster];
        for at in 0..PREDECESSORS_MAX {
            let Some(next) = found.get(at).copied() else {
                break;
            };
            let replaced = self.claims_of(next).map(|(old, _)| old);
            found.extend(replaced.filter(|old| *old != cluster));
        }
        let predecessor = |cluster| Predecessor {
            cluster,
            was_challenged: false,
            last_index: None,
        };
        found
            .into_iter()
            .skip(1)
            .take(PREDECESSORS_MAX)
            .map(predecessor)
            .collect()
    }

    /// `None` for an empty store. The manifest inherits no backups, so an upgrade deletes none.
    pub fn manifest(&self) -> Option<Manifest> {
        let mut rivals = self.latest();
        let stored_ms = |cluster: &&ClusterId| Some(self.0.get(cluster)?.newest?.1);
        let last = rivals.iter().max_by_key(stored_ms);
        let cluster = *last.or_else(|| self.0.keys().next())?;
        let predecessors = self.predecessors(cluster);
        let earlier = predecessors.iter().map(|old| old.cluster);
        rivals.extend(
            earlier.filter(|old| self.0.get(old).is_some_and(Folder::has_outlived_its_claim)),
        );
        rivals.remove(&cluster);
        let mut manifest = Manifest {
            rivals,
            predecessors,
            ..Manifest::new(cluster)
        };
        if let Some(origin) = self.origin(cluster) {
            let position = Position::at(origin.index);
            manifest.backup = origin.restores.map(|name| Backup::at(name, position));
            manifest.index = origin.index;
            manifest.servers.clone_from(&origin.servers);
        }
        Some(manifest)
    }
}
