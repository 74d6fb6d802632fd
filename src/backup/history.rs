//! The backups of one datacenter, and the clusters that have succeeded each other there.
//!
//! The records are stored as JSON, so their field names never change. `tests/model` includes this
//! file, which is why it imports only ids.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::types::{ClusterId, RaftId};

/// How far a successor's indexes start above all that the bucket shows. The lost cluster has issued
/// further ones; to reach this, it needs 100,000 writes a second for a week without a backup. A
/// JavaScript number still holds the index after 100,000 restores.
pub(crate) const INDEX_GAP: u64 = 1 << 36;

/// How many clusters back a client may be and still follow. A group that is scaled to zero each night
/// makes a cluster a day, and an agent records only 64 predecessors.
const ANCESTORS_MAX: usize = 32;

/// The name of a backup below its datacenter: `CLUSTER/INDEX-RANDOM.backup`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Name {
    pub(crate) cluster: ClusterId,
    /// The index of the state, unless a recovery has set that below an earlier backup's.
    pub(crate) index: u64,
    /// Keeps an upload from overwriting a verified one.
    pub(crate) random: u32,
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (cluster, index, random) = (self.cluster, self.index, self.random);
        write!(f, "{cluster}/{index:020}-{random:08x}.backup")
    }
}

impl FromStr for Name {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (cluster, file) = text.strip_suffix(".backup")?.split_once('/')?;
            let (index, random) = file.split_once('-')?;
            Some(Self {
                cluster: cluster.parse().ok()?,
                index: index.parse().ok()?,
                random: u32::from_str_radix(random, 16).ok()?,
            })
        };
        let name = parse().filter(|it| it.to_string() == text);
        name.ok_or("is not the name of a backup")
    }
}

/// A machine as its cloud identifies it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Machine {
    pub(crate) cloud: String,
    pub(crate) scope: String,
    pub(crate) id: String,
}

/// A server of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Server {
    #[serde(with = "as_text")]
    pub(crate) raft_id: RaftId,
    pub(crate) name: String,
    pub(crate) machine: Option<Machine>,
}

/// Names the successor of a cluster. It is created only if there is none, and never changes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Claim {
    #[serde(with = "as_text")]
    pub(crate) successor: ClusterId,
    /// Its first servers. They count until its leader has stored a list.
    pub(crate) servers: Vec<Server>,
    /// The backup that it begins with; `None` if an operator has recovered it by hand.
    pub(crate) restores: Option<Name>,
    /// The index that it begins with.
    pub(crate) index: u64,
}

/// An operator's choice of another backup. It lapses once there is a newer one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Choice {
    pub(crate) backup: Name,
    pub(crate) instead_of: Name,
}

/// What the store says about the servers of one cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Records {
    /// The servers that are lost. One without a machine has given up its data itself.
    pub(crate) gone: Vec<Server>,
    /// The list that the leader has stored.
    pub(crate) servers: Option<Vec<Server>>,
    /// The provider strings of the leader's `retry_join`, without secrets.
    pub(crate) sources: Vec<String>,
}

impl Records {
    /// A record about a machine says nothing once the server's disk has moved to another.
    pub(crate) fn is_gone(&self, server: &Server) -> bool {
        let is_current = |gone: &Server| gone.machine.is_none() || gone.machine == server.machine;
        self.gone
            .iter()
            .any(|gone| gone.raft_id == server.raft_id && is_current(gone))
    }
}

/// Tells operators that a cluster has begun from a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Restored {
    pub(crate) backup_taken_ms: u64,
    pub(crate) at_ms: u64,
    /// Names the first of the backup's sessions that never expire.
    pub(crate) sessions_without_ttl: String,
}

/// What the folder of one datacenter holds.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct History {
    /// The backups of each cluster are in order, the oldest first.
    pub(crate) backups: Vec<Name>,
    /// By the cluster that was replaced.
    pub(crate) claims: BTreeMap<ClusterId, Claim>,
    /// The clusters that have stored a list of their servers.
    pub(crate) listed: BTreeSet<ClusterId>,
}

impl History {
    fn backups_of(&self, cluster: ClusterId) -> impl DoubleEndedIterator<Item = Name> {
        let all = self.backups.iter().copied();
        all.filter(move |it| it.cluster == cluster)
    }

    pub(crate) fn newest(&self, cluster: ClusterId) -> Option<Name> {
        self.backups_of(cluster).next_back()
    }

    /// The name for the next backup of a state with this index. A recovery can set that back.
    pub(crate) fn next_name(&self, cluster: ClusterId, index: u64, random: u32) -> Name {
        let ahead = self.newest(cluster).filter(|newest| newest.index > index);
        Name {
            cluster,
            index: ahead.map_or(index, |newest| newest.index.saturating_add(1)),
            random,
        }
    }

    /// The backups that may be deleted once `verified` has been read back. With `retain` 0, none.
    pub(crate) fn expired(&self, verified: Name, retain: usize) -> Vec<Name> {
        let older = self.backups_of(verified.cluster).rev();
        let older = older.filter(|it| *it != verified && it.index <= verified.index);
        older.skip(retain.wrapping_sub(1)).collect()
    }

    /// The claim with which this cluster has begun from a backup.
    pub(crate) fn origin(&self, cluster: ClusterId) -> Option<&Claim> {
        let mut claims = self.claims.values();
        claims.find(|it| it.successor == cluster && it.restores.is_some())
    }

    /// The backup with the latest state of a cluster: its newest, or else the one that it began with.
    pub(crate) fn source(&self, cluster: ClusterId) -> Option<Name> {
        let first = || self.origin(cluster)?.restores;
        self.newest(cluster).or_else(first)
    }

    /// The clusters that have data and no successor. New servers choose by themselves only if there
    /// is exactly one, so an unrelated cluster never takes the place of another.
    pub(crate) fn latest(&self) -> BTreeSet<ClusterId> {
        let successors = self.claims.values().map(|it| it.successor);
        let all = self.backups.iter().map(|it| it.cluster).chain(successors);
        let all: BTreeSet<_> = all.filter(|it| self.source(*it).is_some()).collect();
        let last = all.iter().filter(|it| !self.claims.contains_key(it));
        let last: BTreeSet<_> = last.copied().collect();
        // Someone has deleted the successor's backups, or two clusters have replaced each other.
        if last.is_empty() { all } else { last }
    }

    /// The index that a state needs, so that its backup displaces no newer data of the cluster.
    pub(crate) fn least_index(&self, cluster: ClusterId) -> u64 {
        let first = self.origin(cluster).map(|claim| claim.index);
        let newest = self.newest(cluster).map(|name| name.index);
        newest.max(first).unwrap_or_default()
    }

    /// A cluster that has stored a backup after another was restored in its place, as when a drill
    /// has used the store of production.
    pub(crate) fn contested(&self) -> Option<ClusterId> {
        self.claims.iter().find_map(|(old, claim)| {
            let is_later = self.newest(*old)?.index.saturating_add(INDEX_GAP) > claim.index;
            (claim.restores.is_some() && is_later).then_some(*old)
        })
    }

    /// The clusters that this one has replaced, directly or not. Clients may belong to any of them.
    pub(crate) fn ancestors(&self, cluster: ClusterId) -> BTreeSet<ClusterId> {
        let (mut found, mut open) = (BTreeSet::new(), vec![cluster]);
        while let Some(next) = open.pop().filter(|_| found.len() < ANCESTORS_MAX) {
            let replaced = self.claims.iter().filter(|it| it.1.successor == next);
            let replaced = replaced.map(|it| *it.0);
            open.extend(replaced.filter(|it| *it != cluster && found.insert(*it)));
        }
        found
    }

    /// An index above all that any cluster here may have issued.
    pub(crate) fn next_index(&self) -> u64 {
        let claimed = self.claims.values().map(|it| it.index);
        let all = self.backups.iter().map(|it| it.index).chain(claimed);
        all.max().unwrap_or_default().saturating_add(INDEX_GAP)
    }
}

impl Serialize for Name {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        as_text::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Name {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        as_text::deserialize(deserializer)
    }
}

/// Stores a value as an operator knows it, where an id would otherwise be a number.
mod as_text {
    use std::fmt::Display;
    use std::str::FromStr;

    use serde::{Deserialize as _, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(it: &impl Display, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(it)
    }

    pub(super) fn deserialize<'de, D, T>(from: D) -> Result<T, D::Error>
    where
        D: Deserializer<'de>,
        T: FromStr<Err: Display>,
    {
        let text = String::deserialize(from)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}
