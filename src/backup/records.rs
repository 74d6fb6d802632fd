//! The names and positions of backups, and the small records beside them.
//!
//! The records are stored as JSON, so their field names never change.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use quorate_base::types::{ClusterId, RaftId};
use serde::{Deserialize, Serialize};
use serde_with::{As, DeserializeFromStr, DisplayFromStr, SerializeDisplay};

/// Stores a value as an operator knows it, where an id would otherwise be a number.
pub(super) type AsText = As<DisplayFromStr>;
pub(super) type AsTexts = As<BTreeSet<DisplayFromStr>>;

/// The name of a backup below its datacenter: `CLUSTER/INDEX-RANDOM.backup`.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, SerializeDisplay, DeserializeFromStr,
)]
pub struct Name {
    pub cluster: ClusterId,
    /// Orders a cluster's backups. It is the index of the state, unless that has ever gone back.
    pub index: u64,
    /// Keeps an upload from overwriting a verified one.
    pub random: u32,
}

impl Name {
    /// The name for a state at `index` that follows `newest`. Names keep the distance of their states,
    /// so of two uploads that overlap, the later state gets the later name.
    pub fn after(newest: Option<Backup>, cluster: ClusterId, index: u64, random: u32) -> Self {
        let index = newest.map_or(index, |newest| {
            let distance = index.checked_sub(newest.position.index).unwrap_or(1);
            newest.name.index.saturating_add(distance)
        });
        Self {
            cluster,
            index,
            random,
        }
    }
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
        let name = parse().filter(|name| name.to_string() == text);
        name.ok_or("is not the name of a backup")
    }
}

/// How far a state has come in its cluster's history.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The term of the last log entry. `snapshot save` and versions before 0.7 record none.
    pub term: Option<u64>,
    /// The index of the last write.
    pub index: u64,
    /// The index of the last write to keys or ACLs. Unlike the others, it does not grow while a
    /// cluster only holds elections.
    pub keys_index: u64,
}

impl Position {
    /// A position of which only the index is known.
    pub const fn at(index: u64) -> Self {
        Self {
            term: None,
            index,
            keys_index: 0,
        }
    }

    /// Whether `other` has a write that this state cannot have.
    pub fn lacks(self, other: Self) -> bool {
        self.index < other.index || self.keys_index < other.keys_index || self.term < other.term
    }

    /// Whether raft would prefer this log to the other.
    pub(crate) fn outranks(self, other: Self) -> bool {
        match self.term.zip(other.term) {
            Some((own, theirs)) => (own, self.index) > (theirs, other.index),
            None => self.index > other.index,
        }
    }

    /// Whether the data of a leader at this position has gone back behind a backup. A leader has all
    /// writes of earlier terms once it is `elected`, so its own writes cannot hide their loss.
    pub fn is_behind(self, backup: Self, elected: Self) -> bool {
        let is_earlier = backup.term.is_some() && backup.term < elected.term;
        self.lacks(backup) || is_earlier && elected.lacks(backup)
    }
}

/// A backup, with the position that its header gives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Backup {
    pub name: Name,
    pub position: Position,
    /// Set if the backup ends with log entries that its server did not know to be committed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub committed: Option<Position>,
}

impl Backup {
    /// A backup whose header gives no position.
    pub const fn named(name: Name) -> Self {
        Self::at(name, Position::at(name.index))
    }

    /// A backup of committed entries.
    pub(crate) const fn at(name: Name, position: Position) -> Self {
        Self {
            name,
            position,
            committed: None,
        }
    }

    /// The position that every later leader must have reached.
    pub fn committed(self) -> Position {
        self.committed.unwrap_or(self.position)
    }
}

/// A machine as its cloud identifies it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Machine {
    pub cloud: String,
    pub scope: String,
    pub id: String,
}

/// A server of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Server {
    #[serde(with = "AsText")]
    pub raft_id: RaftId,
    pub name: String,
    pub machine: Option<Machine>,
}

impl Server {
    /// Whether both are the same server, and not known to be on different machines.
    pub(crate) fn is(&self, other: &Self) -> bool {
        let machines = self.machine.as_ref().zip(other.machine.as_ref());
        self.raft_id == other.raft_id && machines.is_none_or(|(own, theirs)| own == theirs)
    }

    /// Whether a cloud has named the same machine for both.
    pub(crate) fn has_machine_of(&self, other: &Self) -> bool {
        self.machine.is_some() && self.machine == other.machine
    }

    /// Whether both run on one machine. Without a cloud, only the name can tell.
    pub(crate) fn shares_machine(&self, other: &Self) -> bool {
        match self.machine.as_ref().zip(other.machine.as_ref()) {
            Some((own, theirs)) => own == theirs,
            None => self.name == other.name,
        }
    }
}

/// Names the successor of a cluster. It is created only if there is none, by servers of all versions.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SuccessorRecord {
    #[serde(with = "AsText")]
    pub successor: ClusterId,
    /// Its first servers. They count until its leader has stored a list.
    pub servers: Vec<Server>,
    /// The backup that it begins with; `None` if an operator has recovered it by hand.
    pub restores: Option<Name>,
    /// The index that it begins with.
    pub index: u64,
}
