//! Decides what `operator raft recover` does on a running server (ADR 84).
//!
//! The caller collects the [`Facts`], shows the [`Plan`], and carries it out only if the operator
//! repeats its digest. No plan gives up data that the operator was not shown.

mod facts;
mod split;
mod stored;

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::types::{ClusterId, RaftId};
use serde::{Deserialize, Serialize};

pub use self::facts::{CloudAnswer, Continuation, Facts, Member, OtherCluster, Summary, Survivor};
pub use self::stored::{Halt, check_stored};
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
    /// The data of this side of a split.
    Side(ClusterId),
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
        /// The other side of a split, whose servers join the successor by themselves.
        given_up: Option<ClusterId>,
    },
    /// This cluster goes on as it is, and the servers of this other side join it.
    GiveUp(ClusterId),
    /// These servers set their data aside, and join the cluster that has replaced theirs.
    Rejoin {
        servers: BTreeSet<RaftId>,
        /// Whether the operator has chosen the successor, so that the other servers follow too.
        is_chosen: bool,
    },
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
    /// The server's cluster and this one may each have writes that the other lacks.
    TwoSides(ClusterId),
    /// This side has not replaced the server's, so only its own servers can make the choice for it.
    KeepThere(ClusterId),
    /// The operator has named a cluster that is neither side.
    UnknownSide(ClusterId),
    /// The store names a successor, and most of the old servers are missing.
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
    /// Without the store, it is unknown whether there is a backup.
    StoreUnreadable(String),
    /// Without the store, the old leader cannot object.
    CannotChallenge,
    /// The store's cluster has another `retry_join`, as production has for staging.
    OtherSources,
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
            given_up: None,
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
        if let Some(other) = facts.other_side(member) {
            return self.between_sides(member, other);
        }
        if let Source::Side(named) = choice.source {
            return Err(Obstacle::UnknownSide(named));
        }
        if facts.is_replaced_in_store(member) && !facts.is_declared_lost_by(member) {
            self.without_successor(member)
        } else if !member.has_leader() || facts.is_declared_lost_by(member) {
            self.after_lost_quorum(member)
        } else if member.is_held() {
            Ok(Plan::Release)
        } else if member.has_moved {
            self.go_on(member)
        } else {
            self.while_serving(member)
        }
    }

    fn after_lost_quorum(&self, member: &Member) -> Result<Plan, Obstacle> {
        let Self { facts, choice } = self;
        let best = Self::best_survivor(member)?;
        if member.has_majority() && !choice.is_forced && !facts.is_declared_lost_by(member) {
            return require(member.is_held(), Obstacle::MajorityAnswers).map(|()| Plan::Release);
        }
        // The successor replaces a later cluster too. Otherwise the two would be forks.
        let in_store = facts.manifest.as_ref().map(|manifest| &manifest.cluster);
        let given_up = self.latest(facts.strangers.iter().chain(in_store), member.cluster);
        self.check_none_is_later(given_up)?;
        let continues = match choice.source {
            // As in an unattended restore, a reverted disk does not win by its later elections.
            Source::Newest => facts.newest_of(member.cluster).is_none_or(|newest| {
                !newest.position.outranks(best.position) && !best.position.lacks(newest.committed())
            }),
            Source::Own | Source::Side(_) => true,
            Source::Backup(_) | Source::File | Source::Empty => false,
        };
        if !continues {
            let lost = given_up.into_iter().chain([member.cluster]);
            return self.without_disks(lost.collect(), positions(member));
        }
        self.continue_from_disk(member, given_up)
    }

    fn best_survivor(member: &Member) -> Result<&Survivor, Obstacle> {
        let cannot_hold = Obstacle::CannotHold(member.unasked.clone());
        require(member.unasked.is_empty(), cannot_hold)?;
        // A server that was only being added has no log to continue.
        member.best().ok_or(Obstacle::NoData)
    }

    /// Plans a successor with the best survivor's data, which also replaces the `other` cluster.
    fn continue_from_disk(
        &self,
        member: &Member,
        other: Option<ClusterId>,
    ) -> Result<Plan, Obstacle> {
        Self::best_survivor(member)?;
        // A majority that is held leaves no servers that could serve, unless it is a copy.
        if !member.has_quorum() || member.is_fenced || member.has_moved {
            self.check_leader_can_object()?;
        }
        self.check_old_cluster()?;
        let is_chosen = matches!(self.choice.source, Source::Own | Source::Side(_))
            || other.is_some() && self.choice.cluster == other;
        Ok(Plan::Succeed {
            succession: Succession {
                others: other.into_iter().collect(),
                ..Succession::new(member.cluster, Data::Disk)
            },
            survivors: positions(member),
            backup: None,
            given_up: other.filter(|_| is_chosen),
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
                self.check_old_cluster()?;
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
            given_up: None,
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
            Source::Own | Source::Side(_) => return Err(Obstacle::UnfitSource),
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
            self.check_old_cluster()?;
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

    /// Lets a cluster go on whose disks have moved.
    fn go_on(&self, member: &Member) -> Result<Plan, Obstacle> {
        self.check_store()?;
        let newest = self.facts.newest.zip(member.best());
        match (self.choice.source, newest) {
            (Source::Newest, Some((newest, best))) if best.position.lacks(newest.committed()) => {
                return Err(Obstacle::Behind(newest.name));
            }
            (Source::Newest | Source::Own, _) => self.check_old_cluster()?,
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
            self.check_old_cluster()?;
        }
        // Clients must not meet an empty cluster unless the operator has asked for one.
        let data = match (choice.source, member.has_data || lost.contains(&own)) {
            (Source::Own, _) | (Source::Newest, true) | (Source::Empty, false) => Data::Disk,
            (Source::Newest, false) => return Err(Obstacle::NoData),
            (Source::File, false) => Data::File,
            _ => return Err(Obstacle::UnfitSource),
        };
        // A later cluster names this one as replaced, so only a new id can outrank it.
        let later = self.latest(lost.difference(&facts.held), own);
        if data == Data::Disk && later.is_some_and(|later| later.succeeds(own)) {
            return self.continue_from_disk(member, later);
        }
        Succession::of_all(lost, data).map(Plan::of)
    }

    const fn new_data(&self) -> Result<Data, Obstacle> {
        match self.choice.source {
            Source::File => Ok(Data::File),
            Source::Empty => Ok(Data::Empty),
            Source::Newest => Err(Obstacle::NoData),
            Source::Own | Source::Side(_) | Source::Backup(_) => Err(Obstacle::UnfitSource),
        }
    }

    fn check_store(&self) -> Result<(), Obstacle> {
        let error = self.facts.store_error.clone();
        error.map_or(Ok(()), |error| Err(Obstacle::StoreUnreadable(error)))
    }

    fn check_leader_can_object(&self) -> Result<(), Obstacle> {
        let is_reachable = self.facts.store_error.is_none();
        require(
            is_reachable || self.choice.is_forced,
            Obstacle::CannotChallenge,
        )
    }

    /// Fails on a sign that the old cluster may come back, or is somebody else's. `-force` overrules both.
    fn check_old_cluster(&self) -> Result<(), Obstacle> {
        let Self { facts, choice } = self;
        if choice.is_forced {
            return Ok(());
        }
        if let CloudAnswer::Exist(machines) = &facts.cloud {
            return Err(Obstacle::MachinesExist(machines.clone()));
        }
        // The servers of a drill have their own `retry_join`, and a copy needs a flag anyway.
        let is_copy = facts.manifest.as_ref().is_some_and(|found| found.is_copy);
        require(!facts.has_other_sources || is_copy, Obstacle::OtherSources)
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

/// The survivors with the data that the operator agrees to. A cluster with a leader goes on writing, so
/// its positions are left out.
fn positions(member: &Member) -> BTreeMap<RaftId, Position> {
    let agreed = |server: &Survivor| {
        if member.has_quorum() {
            (server.raft_id, Position::default())
        } else {
            (server.raft_id, server.position)
        }
    };
    member.servers.iter().map(agreed).collect()
}
