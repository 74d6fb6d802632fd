//! The manifest: which cluster a store belongs to, and on which machines that cluster runs (ADR 62).
//!
//! A change creates the record with the next number, and only if that number is free. So of two
//! servers that have read the same manifest, only one changes it.

use std::collections::BTreeSet;

use quorate_base::types::{ClusterId, INDEX_GAP};
use serde::{Deserialize, Serialize};

use super::records::{AsText, AsTexts, Backup, Name, Position, Server, SuccessorRecord};
use super::seals::{Seals, Verdict};
use super::stop::{self, Stop};

/// How many earlier clusters the manifest names. A client needs one name from its own lineage, but each
/// id that version 0.8 has created is a lineage of its own, and a client may still have stored one.
pub(crate) const PREDECESSORS_MAX: usize = 32;

/// Bounds the record's size. Older backups of predecessors are left in the store.
const INHERITED_MAX: usize = 1_000;

/// Stands for sources that the store has lost, and matches those of no server.
pub const UNKNOWN_SOURCE: &str = "unknown";

/// One version of the manifest.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Manifest {
    /// The number in the record's name, or 0 if the store has no record yet.
    #[serde(skip)]
    pub number: u64,
    /// Whether a holder of the backups' key vouches for this record. A server begins to vouch only as
    /// the leader or after a challenge, so its other changes cannot make a forged record count.
    #[serde(skip)]
    pub is_signed: bool,
    #[serde(skip)]
    pub seals: Seals,
    #[serde(with = "AsText")]
    pub cluster: ClusterId,
    pub phase: Phase,
    /// The servers that may hold the cluster's data.
    pub servers: Vec<Server>,
    /// Whether all their machines are too old for the cloud to deny them by mistake.
    pub has_old_machines: bool,
    /// The provider strings of the servers' `retry_join`, without secrets.
    pub sources: Vec<String>,
    /// Its other entries. Versions before 0.8 have not recorded them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub addresses: Option<Vec<String>>,
    /// Random for each term of a leader, because a copied disk has all other ids of its original.
    pub leader: Option<u64>,
    /// The leader renews the record each day, because a bucket's rules may expire old objects.
    pub day: u64,
    /// The backup that the cluster has begun with, or that its successor will begin with.
    pub backup: Option<Backup>,
    /// Backups with names up to this index do not displace `backup`. It never falls.
    pub index: u64,
    pub challenge: Option<Challenge>,
    pub fork: Option<Fork>,
    /// Other clusters that store backups here.
    #[serde(with = "AsTexts")]
    pub rivals: BTreeSet<ClusterId>,
    /// The latest first.
    pub predecessors: Vec<Predecessor>,
    /// The servers as they were before their disks took over on other machines. The latest first.
    pub moved_from: Vec<Server>,
    /// The backups of restored predecessors, which count towards `backup.retain`. The oldest first.
    pub inherited: Vec<Name>,
    /// The servers that have stopped in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stops: Vec<Stop>,
    /// The backup that has every write of the predecessor, if one is known to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_backup: Option<Name>,
    /// Whether the record was copied from another store, and no cluster has taken this one over yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_copy: bool,
}

/// Where the manifest's cluster is in its life.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Its bootstrap may still fail. It has never served.
    Proposed,
    #[default]
    Serving,
    /// It may not serve, and waits for a successor. The manifest lists only its survivors.
    Lost {
        declared_by: Server,
        /// The position of its last backup at that time.
        committed: Position,
        /// Whether this is a drill, or servers with another `retry_join` have taken over.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        ends_lineage: bool,
    },
}

/// Announces that somebody wants to take over. A leader objects by removing it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Challenge {
    /// The number of the record that has introduced it.
    pub number: u64,
    pub(crate) order: Option<Order>,
}

/// An operator's `raft recover`. An objection removes it, so it cannot take effect at a later outage.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Order {
    /// The order counts only for servers that reach this one.
    pub given_to: Server,
    /// The manifest's cluster, or one of its rivals.
    #[serde(with = "AsText")]
    pub cluster: ClusterId,
    /// The backup to restore, if that is not the manifest's newest.
    pub backup: Option<Backup>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purpose: Option<Purpose>,
}

/// Why an operator restores from a copy of a store. The copy itself cannot show that.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Purpose {
    /// The original goes on, so the successor starts a new lineage.
    Drill,
    /// The copy takes the original's place, so the successor continues the lineage.
    Move,
}

/// Says that the cluster's backups come from more than one history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Fork {
    /// The cluster's data went back. This backup has the writes that were undone, and is not pruned.
    Reverted(Name),
    /// Two leaders have used the cluster's id at once. Nothing is pruned, and no backup counts as the newest.
    Copied,
    /// An operator has chosen the running cluster, whose next backup ends the fork.
    Confirmed,
}

/// What a record's signature shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Signature {
    /// A holder of the backups' key has written the record for this store.
    Valid,
    /// It was written for another store, or with another key.
    Foreign,
    Missing,
}

/// A cluster that the manifest has named earlier.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Predecessor {
    #[serde(with = "AsText")]
    pub cluster: ClusterId,
    /// Only a cluster that could object in this store stops serving. Servers before 0.7 replace a
    /// cluster without a challenge, and records may have been copied from another store.
    pub(crate) was_challenged: bool,
    /// The highest index in the names of its backups that is accounted for. Version 0.7 records none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) last_index: Option<u64>,
}

impl Manifest {
    pub fn new(cluster: ClusterId) -> Self {
        Self {
            cluster,
            ..Self::default()
        }
    }

    pub const fn is_lost(&self) -> bool {
        matches!(self.phase, Phase::Lost { .. })
    }

    pub const fn is_disputed(&self) -> bool {
        matches!(self.fork, Some(Fork::Copied | Fork::Confirmed))
    }

    /// The server that has declared the manifest's cluster lost.
    pub const fn declared_by(&self) -> Option<&Server> {
        match &self.phase {
            Phase::Lost { declared_by, .. } => Some(declared_by),
            Phase::Proposed | Phase::Serving => None,
        }
    }

    pub fn order(&self) -> Option<&Order> {
        self.challenge.as_ref()?.order.as_ref()
    }

    /// The manifest's cluster and the predecessors that it names.
    pub fn clusters(&self) -> BTreeSet<ClusterId> {
        let earlier = self.predecessors.iter().map(|old| old.cluster);
        earlier.chain([self.cluster]).collect()
    }

    /// Whether `cluster` has stored backups here, as far as the manifest remembers.
    pub fn knows(&self, cluster: ClusterId) -> bool {
        self.clusters().contains(&cluster) || self.rivals.contains(&cluster)
    }

    /// Whether `cluster` has continued this manifest's somewhere else, so that this store is outdated.
    pub fn is_outdated_by(&self, cluster: ClusterId) -> bool {
        cluster.succeeds(self.cluster) && !self.knows(cluster)
    }

    /// The cluster whose number the successor has to exceed, or `None` if it starts a new lineage.
    /// An operator may have gone back to this manifest's cluster from a later one, or `overruled` one.
    pub fn last_of_lineage(&self, overruled: &BTreeSet<ClusterId>) -> Option<ClusterId> {
        let known = &self.clusters() | overruled;
        let later = known.into_iter().filter(|old| old.succeeds(self.cluster));
        let last = later.max_by_key(|old| old.number());
        (!self.ends_lineage()).then(|| last.unwrap_or(self.cluster))
    }

    pub(crate) const fn ends_lineage(&self) -> bool {
        matches!(
            self.phase,
            Phase::Lost {
                ends_lineage: true,
                ..
            }
        )
    }

    /// Whether others have taken the place of this server of `cluster`, or may do so at any time.
    pub fn has_replaced(&self, cluster: ClusterId, server: &Server) -> bool {
        let has_moved = self.moved_from.contains(server) && !self.servers.contains(server);
        if cluster == self.cluster {
            return self.is_lost() || has_moved;
        }
        let mut earlier = self.predecessors.iter();
        earlier.any(|old| old.cluster == cluster && (old.was_challenged || has_moved))
    }

    /// Whether the server `own` is known to have another `retry_join` than the manifest's cluster.
    /// `sources` are its provider strings, and `addresses` its other entries.
    pub fn has_other_sources(
        &self,
        own: &Server,
        sources: &[String],
        addresses: &[String],
    ) -> bool {
        let shares = |own: &[String], listed: &[String]| {
            own == listed || own.iter().any(|entry| listed.contains(entry))
        };
        let has_same_sources = match &self.addresses {
            _ if !self.sources.is_empty() => shares(sources, &self.sources),
            Some(listed) => sources.is_empty() && shares(addresses, listed),
            // An earlier version has left nothing to compare, and its deployments must go on restoring.
            None => true,
        };
        // Each server may have its own list, and the manifest has only the leader's.
        let is_listed = own.machine.is_some() && self.servers.contains(own);
        !has_same_sources && !is_listed && self.sources != [UNKNOWN_SOURCE]
    }

    /// Whether a holder of this server's key vouches for [`Self::has_replaced`]. Only that may stop it.
    pub fn proves_replaced(&self, cluster: ClusterId, server: &Server) -> bool {
        let verdicts = [Verdict::replaced(cluster), Verdict::moved(server)];
        let is_sealed = |verdict| self.seals.valid.contains(verdict);
        self.has_replaced(cluster, server) && (self.is_signed || verdicts.iter().any(is_sealed))
    }

    /// The verdicts that have to stop their servers however late those return.
    pub(crate) fn lasting_verdicts(&self) -> BTreeSet<Verdict> {
        let challenged = self.predecessors.iter().filter(|old| old.was_challenged);
        let moved = self.moved_from.iter();
        let moved = moved.filter(|old| !self.servers.contains(old));
        let replaced = challenged.map(|old| Verdict::replaced(old.cluster));
        replaced.chain(moved.map(Verdict::moved)).collect()
    }

    /// All that [`Self::has_replaced`] and [`Self::awaits_survivor`] depend on. The signature covers
    /// this, so its form never changes.
    pub fn verdicts(&self) -> impl Serialize {
        let challenged = self.predecessors.iter().filter(|old| old.was_challenged);
        let challenged: Vec<_> = challenged.map(|old| old.cluster.to_string()).collect();
        let ids = |servers: &[Server]| -> Vec<_> {
            let id = |server: &Server| (server.raft_id.to_string(), server.machine.clone());
            servers.iter().map(id).collect()
        };
        (
            self.cluster.to_string(),
            self.is_lost(),
            challenged,
            ids(&self.servers),
            ids(&self.moved_from),
        )
    }

    /// Whether this proposal has won the claim, while its predecessor still counted as lost.
    pub fn admits(&self, proposed: ClusterId) -> bool {
        self.cluster == proposed
            && self
                .predecessors
                .first()
                .is_some_and(|old| old.was_challenged)
    }

    /// Whether a leader of `cluster` has recorded itself, so that nobody takes it for a failed proposal.
    pub fn is_led_by(&self, cluster: ClusterId) -> bool {
        self.cluster == cluster && self.phase == Phase::Serving && self.leader.is_some()
    }

    /// Whether the successor of `cluster` waits for this server's data.
    pub fn awaits_survivor(&self, cluster: ClusterId, server: &Server) -> bool {
        self.cluster == cluster
            && self.is_lost()
            && self.servers.iter().any(|listed| listed.is(server))
    }

    /// The backup with the cluster's latest data. `newest` is the last one in its folder.
    pub fn source(&self, newest: Option<Backup>) -> Option<Backup> {
        let displaces = |newest: &Backup| {
            self.backup.is_none_or(|known| {
                newest.name.index > self.index && !known.position.outranks(newest.position)
            })
        };
        newest.filter(displaces).or(self.backup)
    }

    /// Makes [`Self::source`] the manifest's backup, so that a late upload of older data cannot hide it.
    pub fn with_newest(&self, newest: Option<Backup>) -> Self {
        Self {
            backup: self.source(newest),
            index: self.index.max(newest.map_or(0, |newest| newest.name.index)),
            ..self.clone()
        }
    }

    pub fn challenged(&self, order: Option<Order>) -> Self {
        let number = self.number + 1;
        Self {
            challenge: Some(Challenge { number, order }),
            ..self.clone()
        }
    }

    /// The manifest once a challenge has gone unanswered. From then on its cluster may not serve.
    pub fn declared_lost(mut self, by: Server, survivors: Vec<Server>, ends_lineage: bool) -> Self {
        // A predecessor that still serves has answered the challenge by listing itself as a rival.
        for old in &mut self.predecessors {
            old.was_challenged |= !self.rivals.contains(&old.cluster);
        }
        Self {
            phase: Phase::Lost {
                declared_by: by,
                committed: self.backup.map_or_default(Backup::committed),
                ends_lineage,
            },
            is_copy: false,
            is_signed: true,
            servers: survivors,
            has_old_machines: false,
            challenge: None,
            ..self
        }
    }

    /// Records the rivals that an operator has given up as replaced, which stops them.
    pub fn replace_rivals(&mut self, given_up: &BTreeSet<ClusterId>) {
        for cluster in &self.rivals & given_up {
            self.rivals.remove(&cluster);
            let mut earlier = self.predecessors.iter_mut();
            if let Some(known) = earlier.find(|old| old.cluster == cluster) {
                known.was_challenged = true;
                // Its last backups must not make it a rival again.
                known.last_index = None;
            } else {
                self.predecessors.truncate(PREDECESSORS_MAX - 1);
                self.predecessors.push(Predecessor {
                    cluster,
                    was_challenged: true,
                    last_index: None,
                });
            }
        }
    }

    /// Records that the leader of `cluster` is about to store older data after this backup.
    pub fn note_revert(&mut self, cluster: ClusterId, undone: Name) {
        if self.cluster == cluster && !self.is_disputed() {
            self.fork = Some(Fork::Reverted(undone));
        }
    }

    /// Records a stop of one of `cluster`'s servers, and with a last backup the `servers` that it knows.
    pub fn note_stop(&mut self, cluster: ClusterId, stop: &Stop, servers: &[Server]) {
        if self.cluster == cluster && !self.stops.contains(stop) {
            if stop.backup.is_some() && !self.is_lost() {
                self.add_servers(servers.to_vec());
            }
            self.stops.retain(|known| known.server != stop.server);
            self.stops.push(stop.clone());
        }
    }

    /// Makes the predecessor a rival if `newest` shows that it went on after it was replaced. That also
    /// happens if a copy of the store is refreshed after a drill in it.
    pub fn note_backup_of_predecessor(&mut self, newest: Option<Name>) {
        if let Some((old, newest)) = self.predecessors.first_mut().zip(newest)
            && old.cluster == newest.cluster
            && old.last_index.is_some_and(|last| newest.index > last)
        {
            old.last_index = Some(newest.index);
            self.rivals.insert(old.cluster);
        }
    }

    /// For a record that was copied from another store: keeps its history, and drops what it has
    /// concluded about servers, which could not object there.
    pub fn forget_verdicts(&mut self) {
        if self.is_lost() {
            self.phase = Phase::Serving;
            self.servers.clear();
        }
        for old in &mut self.predecessors {
            old.was_challenged = false;
        }
        self.challenge = None;
        self.moved_from.clear();
        self.stops.clear();
        self.is_copy = true;
    }

    /// Records an operator's word that the running `cluster` has the right data.
    pub fn confirm(&mut self, cluster: ClusterId) {
        match self.fork.filter(|_| self.cluster == cluster) {
            Some(Fork::Reverted(_)) => self.fork = None,
            Some(Fork::Copied) => {
                self.fork = Some(Fork::Confirmed);
                // The copy's last record must not count as a new sign of it.
                self.leader = None;
            }
            Some(Fork::Confirmed) | None => {}
        }
    }

    /// Lets the successor prune these backups, except any with data that it does not restore.
    pub(super) fn inherit(&mut self, folder: &[Name]) {
        let restored = self.backup.map(|backup| backup.name);
        let restored = restored.filter(|_| self.fork.is_none());
        let is_covered = |name: &&Name| {
            restored.is_some_and(|last| last.cluster == name.cluster && last.index >= name.index)
        };
        self.inherited.retain(|name| name.cluster != self.cluster);
        self.inherited.extend(folder.iter().filter(is_covered));
        let surplus = self.inherited.len().saturating_sub(INHERITED_MAX);
        self.inherited.drain(..surplus);
    }

    /// An index above all that any cluster here may have issued.
    pub(crate) const fn next_index(&self) -> u64 {
        self.index.saturating_add(INDEX_GAP)
    }

    /// Whether the record of a successor counts. A manifest that is not signed itself, as in a copy of
    /// a store, takes every record. A store may hold an unsigned one from version 0.8, which counts if it
    /// carries out exactly what a signed manifest has decided.
    pub fn follows(&self, claim: &SuccessorRecord, signature: Signature) -> bool {
        match signature {
            _ if !self.is_signed => true,
            Signature::Valid => true,
            Signature::Missing => {
                self.is_lost() && claim.restores == self.backup.map(|backup| backup.name)
            }
            Signature::Foreign => false,
        }
    }

    /// The manifest once its cluster has this successor.
    pub fn succeeded_by(mut self, claim: SuccessorRecord) -> Self {
        let old = Predecessor {
            cluster: self.cluster,
            was_challenged: self.is_lost(),
            last_index: Some(self.index.max(claim.index.saturating_sub(INDEX_GAP))),
        };
        // Nobody has challenged this leader, so the claim is no proof that its cluster has ended.
        if self.leader.is_some() && !self.is_lost() {
            self.rivals.insert(self.cluster);
        }
        let complete = self
            .backup
            .filter(|last| self.fork.is_none() && stop::is_complete(last.position, &self.stops));
        self.predecessors.insert(0, old);
        self.predecessors
            .retain(|old| old.cluster != claim.successor);
        self.predecessors.truncate(PREDECESSORS_MAX);
        self.rivals.remove(&claim.successor);
        // A claim may be unsigned, so it must not be what stops a server whose disk has moved back.
        self.moved_from.retain(|old| !self.servers.contains(old));
        let mut next = Self {
            number: self.number,
            is_signed: self.is_signed,
            seals: self.seals,
            servers: claim.servers,
            sources: self.sources,
            addresses: self.addresses,
            complete_backup: complete.map(|last| last.name),
            index: self.index.max(claim.index),
            rivals: self.rivals,
            predecessors: self.predecessors,
            moved_from: self.moved_from,
            is_copy: self.is_copy,
            ..Self::new(claim.successor)
        };
        if let Some(name) = claim.restores {
            next.phase = Phase::Proposed;
            next.backup = Some(Backup::at(name, Position::at(claim.index)));
            next.inherited = self.inherited;
        }
        next
    }

    /// Adds those that are not listed yet.
    pub fn add_servers(&mut self, listed: Vec<Server>) {
        for server in listed {
            if let Some(known) = self.servers.iter_mut().find(|known| known.is(&server)) {
                known.machine = known.machine.take().or(server.machine);
            } else {
                self.has_old_machines = false;
                self.servers.push(server);
            }
        }
    }
}
