//! Decides what `operator raft recover` does on a running server (ADR 84).
//!
//! The caller collects the [`Facts`], shows the [`Plan`], and carries it out only if the operator
//! repeats its digest. No plan gives up data that the operator was not shown.

mod facts;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorate_base::types::{ClusterId, RaftId};
use serde::{Deserialize, Serialize};

pub use self::facts::{Continuation, Facts, Member, Survivor};
use super::manifest::{Fork, Manifest, Purpose};
use super::records::{Name, Position};

/// The operator's flags.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Choice {
    pub source: Source,
    /// A lost cluster that neither a client nor the store names.
    pub cluster: Option<ClusterId>,
    /// Overrules the signs that the old cluster may still exist.
    pub is_forced: bool,
    /// Why the store is a copy.
    pub purpose: Option<Purpose>,
}

/// The data that the operator wants to go on with.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Source {
    #[default]
    Newest,
    /// The data on these servers, although there is newer data.
    Own,
    Backup(Name),
    File,
    Empty,
}

/// What `--apply` will do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Plan {
    /// Let a cluster take the place of another.
    Succeed {
        succession: Succession,
        /// The servers to hold first, with their data. Empty unless a quorum is lost.
        survivors: BTreeMap<RaftId, Position>,
        /// The backup that will be restored.
        backup: Option<Name>,
    },
    /// These servers set their data aside, and join the cluster that has replaced theirs.
    Rejoin(BTreeSet<RaftId>),
    /// An interrupted recovery has held survivors that a quorum now needs.
    Release,
    /// This server restarts with the data that it has set aside in this folder.
    TakeBack(String),
    /// The restore that has begun uses this backup instead.
    ChangeBackup(Name),
}

/// The operator's word that a cluster is replaced. A server stores it if it has to outlast a restart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Succession {
    /// The cluster whose clients and store pass on. It is the server's own if its disks have moved,
    /// or its backups have forked.
    pub old: ClusterId,
    pub data: Data,
    /// Further clusters whose clients follow.
    pub others: BTreeSet<ClusterId>,
    pub purpose: Option<Purpose>,
}

/// What the successor begins with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Data {
    /// The data of the best survivor, or of the cluster that runs.
    Disk,
    /// This backup, or else the newest.
    Backup(Option<Name>),
    /// A snapshot that the command uploads. The clients wait until then.
    File,
    Empty,
}

/// Why there is no plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    NothingLost,
    Restoring,
    /// These servers have a cluster's data, so the command belongs there.
    ServersRun(Vec<String>),
    /// This cluster has replaced the server's, and has a leader.
    SuccessorRuns(ClusterId),
    /// Servers of this fork or later cluster answer, so a recovery could make two clusters.
    ForkRuns(ClusterId),
    /// This cluster and the server's both have a leader, and each has replaced the other.
    ReplacedEachOther(ClusterId),
    /// The store names a successor, and the old cluster has no leader that could challenge it.
    ReplacedMinority,
    MajorityAnswers,
    /// These survivors answer, but cannot be compared or held.
    CannotHold(Vec<String>),
    /// The operator has to choose between a file and an empty start.
    NoData,
    /// The data that this server has set aside may be newer than the backup.
    SetAside,
    /// The flags ask for data that this case cannot use.
    UnfitSource,
    StoreUnreadable(String),
    /// Describes the backup that only other servers know of.
    BackupElsewhere(String),
    /// The operator has to choose one of the backups.
    SeveralHistories,
    /// The store has a backup, and the operator has asked for other data.
    BesideBackup,
    /// The operator has to state the [`Purpose`] of the copy.
    CopiedStore,
    /// This cluster's clients were let in without its backup.
    Released(ClusterId),
    /// This later cluster has clients or backups.
    Outdated(ClusterId),
    /// The moved disks lack writes that this backup has.
    Behind(Name),
    MachinesExist(Vec<String>),
}

impl Plan {
    /// Changes with everything that the operator has agreed to.
    pub fn digest(&self) -> String {
        let hash =
            aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, format!("{self:?}").as_bytes());
        let mut text = data_encoding::HEXLOWER.encode(hash.as_ref());
        text.truncate(6);
        text
    }

    const fn of(succession: Succession) -> Self {
        Self::Succeed {
            succession,
            survivors: BTreeMap::new(),
            backup: None,
        }
    }
}

impl Succession {
    pub const fn new(old: ClusterId, data: Data) -> Self {
        Self {
            old,
            data,
            others: BTreeSet::new(),
            purpose: None,
        }
    }

    /// Replaces all `lost` clusters.
    fn of_all(mut lost: BTreeSet<ClusterId>, data: Data) -> Result<Self, Obstacle> {
        let old = lost.pop_first().ok_or(Obstacle::NothingLost)?;
        Ok(Self {
            others: lost,
            ..Self::new(old, data)
        })
    }
}

impl Member {
    /// The survivor whose log raft would prefer. Every server that sees the same survivors picks the
    /// same one, so two operators cannot make two clusters.
    pub fn best(&self) -> Option<&Survivor> {
        let listed = self.servers.iter().filter(|server| server.is_listed);
        listed.max_by_key(|server| (server.position, Reverse((&server.name, server.raft_id))))
    }

    /// The names of the voters that do not answer.
    pub fn missing(&self) -> Vec<&String> {
        let answers = |id: &RaftId| self.servers.iter().any(|server| server.raft_id == *id);
        let voters = self.best().into_iter().flat_map(|best| &best.voters);
        let mut names: Vec<_> = voters
            .filter(|(id, _)| !answers(id))
            .map(|(_, name)| name)
            .collect();
        names.sort();
        names
    }

    /// Whether a recovery holds any of the servers.
    pub fn is_held(&self) -> bool {
        self.servers.iter().any(|server| server.is_held)
    }

    fn has_leader(&self) -> bool {
        self.servers.iter().any(|server| server.has_leader)
    }
}

/// Decides what `operator raft recover` does, or why it cannot. Every rule about the facts and the flags
/// belongs here. The driver adds only one refusal: it reads the plan's backup, which may be damaged.
pub fn plan(facts: &Facts, choice: Choice) -> Result<Plan, Obstacle> {
    let planner = Planner { facts, choice };
    let set_aside = facts.set_aside.clone();
    match (
        &facts.member,
        set_aside.filter(|_| choice.source == Source::Own),
    ) {
        (Some(member), Some(folder)) if !member.has_data => Ok(Plan::TakeBack(folder)),
        (Some(member), _) => planner.as_member(member),
        (None, Some(folder)) => Ok(Plan::TakeBack(folder)),
        (None, None) if facts.running.is_empty() => {
            let has_both = facts.set_aside.is_some() && facts.newest.is_some();
            let is_open = has_both && choice.source == Source::Newest;
            require(!is_open, Obstacle::SetAside)?;
            let mut lost = &facts.strangers | &facts.held;
            lost.extend(choice.cluster);
            planner.without_disks(lost, BTreeMap::new())
        }
        (None, None) => Err(Obstacle::ServersRun(facts.running.clone())),
    }
}

/// Whether `other` is a later cluster of `own`'s lineage, or a fork with the same number.
pub fn has_caught_up(other: ClusterId, own: ClusterId) -> bool {
    other != own && other.successor(0).succeeds(own)
}

fn require(condition: bool, obstacle: Obstacle) -> Result<(), Obstacle> {
    condition.then_some(()).ok_or(obstacle)
}

struct Planner<'a> {
    facts: &'a Facts,
    choice: Choice,
}

impl Planner<'_> {
    fn as_member(&self, member: &Member) -> Result<Plan, Obstacle> {
        let Self { facts, choice } = self;
        let manifest = facts.manifest.as_ref();
        let hands_over = |manifest: &Manifest| manifest.awaits_survivor(member.cluster, &facts.own);
        if member.obeys_store && manifest.is_some_and(hands_over) {
            return Err(Obstacle::Restoring);
        }
        if member.awaits_restore && member.has_leader() {
            let Source::Backup(name) = choice.source else {
                return Err(Obstacle::Restoring);
            };
            let is_related =
                manifest.is_some_and(|manifest| manifest.clusters().contains(&name.cluster));
            return require(is_related, Obstacle::UnfitSource).map(|()| Plan::ChangeBackup(name));
        }
        let has_lost_store = member.is_fenced
            || manifest.is_some_and(|manifest| manifest.has_replaced(member.cluster, &facts.own));
        // A successor that was given up still names its predecessor. Only the store knows which came last.
        if let Some(other) = member
            .successor
            .filter(|next| facts.released.contains(next))
        {
            require(
                has_lost_store || !member.has_leader(),
                Obstacle::ReplacedEachOther(other),
            )?;
        }
        let is_replaced = has_lost_store || member.successor.is_some();
        if is_replaced && choice.source != Source::Own {
            require(choice.source == Source::Newest, Obstacle::UnfitSource)?;
            let servers = member.servers.iter().map(|server| server.raft_id);
            Ok(Plan::Rejoin(servers.collect()))
        } else if let Some(successor) = member.successor {
            Err(Obstacle::SuccessorRuns(successor))
        } else if !member.has_leader() {
            // Only a leader asks the store, so nothing else would let the successor object.
            require(!is_replaced || choice.is_forced, Obstacle::ReplacedMinority)?;
            self.after_lost_quorum(member)
        } else if member.is_held() {
            Ok(Plan::Release)
        } else if is_replaced || member.has_moved {
            self.go_on(member)
        } else {
            self.while_serving(member)
        }
    }

    fn after_lost_quorum(&self, member: &Member) -> Result<Plan, Obstacle> {
        let Self { facts, choice } = self;
        let cannot_hold = Obstacle::CannotHold(member.unasked.clone());
        require(member.unasked.is_empty(), cannot_hold)?;
        // A server that was only being added has no log to continue.
        let best = member.best().ok_or(Obstacle::NoData)?;
        if member.missing().len() * 2 < best.voters.len() && !choice.is_forced {
            return require(member.is_held(), Obstacle::MajorityAnswers).map(|()| Plan::Release);
        }
        if let Some(fork) = self.latest(&member.others, member.cluster) {
            return Err(Obstacle::ForkRuns(fork));
        }
        // The successor replaces a later cluster too. Otherwise the two would be forks.
        let in_store = facts.manifest.as_ref().map(|manifest| &manifest.cluster);
        let given_up = self.latest(facts.strangers.iter().chain(in_store), member.cluster);
        self.check_none_is_later(given_up)?;
        let survivors = member.servers.iter();
        let survivors = survivors
            .map(|server| (server.raft_id, server.position))
            .collect();
        let continues = match choice.source {
            // As in an unattended restore, a reverted disk does not win by its later elections.
            Source::Newest => facts.newest_of(member.cluster).is_none_or(|newest| {
                !newest.position.outranks(best.position) && !best.position.lacks(newest.committed())
            }),
            Source::Own => true,
            Source::Backup(_) | Source::File | Source::Empty => false,
        };
        if !continues {
            let lost = given_up.into_iter().chain([member.cluster]);
            return self.without_disks(lost.collect(), survivors);
        }
        Ok(Plan::Succeed {
            succession: Succession {
                others: given_up.into_iter().collect(),
                ..Succession::new(member.cluster, Data::Disk)
            },
            survivors,
            backup: None,
        })
    }

    /// Plans a successor of the `lost` clusters that uses no server's data.
    fn without_disks(
        &self,
        mut lost: BTreeSet<ClusterId>,
        survivors: BTreeMap<RaftId, Position>,
    ) -> Result<Plan, Obstacle> {
        let Self { facts, choice } = self;
        self.check_store()?;
        let backup = match choice.source {
            Source::Backup(name) => Some(name),
            _ => facts.newest.map(|newest| newest.name),
        };
        let succession = match (&facts.manifest, backup, &facts.backup_elsewhere) {
            (Some(manifest), Some(name), _) => self.restore(manifest, name, &lost)?,
            (Some(manifest), None, _) => {
                require(manifest.rivals.is_empty(), Obstacle::SeveralHistories)?;
                // The servers form no cluster in this store while they hold its clients.
                require(choice.source != Source::File, Obstacle::BesideBackup)?;
                self.check_machines()?;
                lost.remove(&manifest.cluster);
                Succession {
                    others: lost,
                    ..Succession::new(manifest.cluster, self.new_data()?)
                }
            }
            (None, _, Some(found)) => return Err(Obstacle::BackupElsewhere(found.clone())),
            (None, _, None) => {
                require(!lost.is_empty(), Obstacle::NothingLost)?;
                Succession::of_all(lost, self.new_data()?)?
            }
        };
        Ok(Plan::Succeed {
            succession,
            survivors,
            backup,
        })
    }

    fn restore(
        &self,
        manifest: &Manifest,
        name: Name,
        heard: &BTreeSet<ClusterId>,
    ) -> Result<Succession, Obstacle> {
        let is_clear = manifest.is_lost() || manifest.rivals.is_empty() && !manifest.is_disputed();
        let chosen = match self.choice.source {
            Source::Backup(name) => Some(name),
            Source::Newest if is_clear => None,
            Source::Newest => return Err(Obstacle::SeveralHistories),
            Source::File | Source::Empty => return Err(Obstacle::BesideBackup),
            Source::Own => return Err(Obstacle::UnfitSource),
        };
        require(
            chosen.is_none() || manifest.knows(name.cluster),
            Obstacle::UnfitSource,
        )?;
        let is_of_rival = chosen.is_some() && manifest.rivals.contains(&name.cluster);
        let old = if is_of_rival {
            name.cluster
        } else {
            manifest.cluster
        };
        require(!self.facts.released.contains(&old), Obstacle::Released(old))?;
        let mut later = heard.clone();
        later.retain(|cluster| manifest.is_outdated_by(*cluster));
        self.check_none_is_later(later.first().copied())?;
        if !is_of_rival {
            self.check_machines()?;
        }
        let purpose = self.choice.purpose;
        require(
            !manifest.is_copy || purpose.is_some(),
            Obstacle::CopiedStore,
        )?;
        Ok(Succession {
            old,
            data: Data::Backup(chosen),
            others: later,
            purpose,
        })
    }

    /// Lets a cluster go on that was replaced, or whose disks have moved.
    fn go_on(&self, member: &Member) -> Result<Plan, Obstacle> {
        self.check_store()?;
        let newest = self.facts.newest.zip(member.best());
        match (self.choice.source, newest) {
            (Source::Newest, Some((newest, best))) if best.position.lacks(newest.committed()) => {
                return Err(Obstacle::Behind(newest.name));
            }
            (Source::Newest | Source::Own, _) => self.check_machines()?,
            _ => return Err(Obstacle::UnfitSource),
        }
        let in_store = self.facts.manifest.as_ref();
        let old = in_store.map_or(member.cluster, |manifest| manifest.cluster);
        Ok(Plan::of(Succession::new(old, Data::Disk)))
    }

    /// Settles what is left of other clusters: their clients, or their claim to the store.
    fn while_serving(&self, member: &Member) -> Result<Plan, Obstacle> {
        let Self { facts, choice } = self;
        let own = member.cluster;
        let in_store = facts.manifest.as_ref().and_then(|manifest| {
            let is_forked = matches!(manifest.fork, Some(Fork::Copied | Fork::Reverted(_)));
            if manifest.cluster != own || is_forked {
                return Some(manifest.cluster);
            }
            manifest.rivals.first().copied()
        });
        let lost = match (choice.cluster, in_store) {
            (Some(named), _) if named != own => [named].into(),
            _ if !facts.held.is_empty() => facts.held.clone(),
            (_, Some(old)) if old == own || facts.running.is_empty() => [old].into(),
            _ if facts.strangers.is_empty() && !facts.running.is_empty() => {
                return Err(Obstacle::ServersRun(facts.running.clone()));
            }
            _ => facts.strangers.clone(),
        };
        require(!lost.is_empty(), Obstacle::NothingLost)?;
        let is_named = choice.cluster.is_some() || !facts.held.is_empty();
        self.check_none_is_later(self.latest(&lost, own).filter(|_| !is_named))?;
        let takes_store =
            |manifest: &Manifest| manifest.cluster != own && lost.contains(&manifest.cluster);
        if facts.manifest.as_ref().is_some_and(takes_store) {
            self.check_machines()?;
        }
        // Clients must not meet an empty cluster unless the operator has asked for one.
        let data = match (choice.source, member.has_data || lost.contains(&own)) {
            (Source::Own, _) | (Source::Newest, true) | (Source::Empty, false) => Data::Disk,
            (Source::Newest, false) => return Err(Obstacle::NoData),
            (Source::File, false) => Data::File,
            _ => return Err(Obstacle::UnfitSource),
        };
        Succession::of_all(lost, data).map(Plan::of)
    }

    const fn new_data(&self) -> Result<Data, Obstacle> {
        match self.choice.source {
            Source::File => Ok(Data::File),
            Source::Empty => Ok(Data::Empty),
            Source::Newest => Err(Obstacle::NoData),
            Source::Own | Source::Backup(_) => Err(Obstacle::UnfitSource),
        }
    }

    fn check_store(&self) -> Result<(), Obstacle> {
        let error = self.facts.store_error.clone();
        error.map_or(Ok(()), |error| Err(Obstacle::StoreUnreadable(error)))
    }

    fn check_machines(&self) -> Result<(), Obstacle> {
        let existing = &self.facts.existing_machines;
        require(
            existing.is_empty() || self.choice.is_forced,
            Obstacle::MachinesExist(existing.clone()),
        )
    }

    fn check_none_is_later(&self, later: Option<ClusterId>) -> Result<(), Obstacle> {
        let later = later.filter(|_| !self.choice.is_forced && self.choice.source != Source::Own);
        later.map_or(Ok(()), |later| Err(Obstacle::Outdated(later)))
    }

    /// Among the clusters that have caught up with `own` and that it has not replaced, the one with the
    /// highest number. Of two forks, that is the one that comes last in `clusters`.
    fn latest<'a>(
        &self,
        clusters: impl IntoIterator<Item = &'a ClusterId>,
        own: ClusterId,
    ) -> Option<ClusterId> {
        let is_open = |other: &ClusterId| !self.facts.released.contains(other);
        let open = clusters.into_iter().copied().filter(is_open);
        open.filter(|other| has_caught_up(*other, own))
            .max_by_key(|other| other.number())
    }
}

#[cfg(test)]
mod tests;
