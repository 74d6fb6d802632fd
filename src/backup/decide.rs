//! Decides who may serve, restore and take over a store. `docs/backups.md` states the five rules.
//!
//! The caller observes, carries out the [`Stage`], and observes again. It never trusts the answer to
//! a write, only the manifest that it reads afterwards.

use std::collections::BTreeSet;

use quorate_base::types::ClusterId;

use super::manifest::{Fork, Manifest, Order, Phase, Purpose, UNKNOWN_SOURCE};
use super::observed::{Answer, CloudReport, Leader, Member, Observed, Role, Stored};
use super::records::{Backup, Name, Server, SuccessorRecord};

/// How many earlier moves of disks the manifest remembers.
const MOVES_MAX: usize = 100;

/// What to do next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stage {
    /// A member serves, and a blank server may form an empty cluster.
    Idle,
    Blocked(Cause),
    /// Fill in [`Observed::stored`].
    ListBackups,
    /// Fill in [`Observed::cloud`] for the machines of these servers.
    AskCloud(Vec<Server>),
    /// Stop listening to the clients of these clusters, so that they hold up no restore.
    Ignore(BTreeSet<ClusterId>),
    /// Create the next manifest.
    Write(Box<Manifest>),
    /// Stop serving, also after a restart, or with `false` serve again.
    Fence(bool),
    /// Store this survivor's data as a backup.
    Upload,
    /// The store has this survivor's data or newer data, so start again without it.
    HandOver,
    /// Name this member's cluster as the successor of the manifest's.
    Succeed(SuccessorRecord),
    /// Form the successor of the manifest's cluster from this backup, with indexes from `index` on.
    Restore {
        backup: Name,
        index: u64,
    },
}

/// Why the server cannot go on yet. Unless noted, a cause is about the manifest's cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// This server finds the store empty, although there is a backup or a cluster.
    EmptyStore,
    /// These clusters have backups, and none has replaced the others.
    SeveralClusters(BTreeSet<ClusterId>),
    /// A copy of the cluster has stored backups too.
    Copied,
    /// Clients belong to this later cluster of the lineage, which the store does not know.
    Outdated(ClusterId),
    /// The store is a copy of another, and only an operator knows its [`Purpose`].
    CopiedStore,
    BackupsMissing,
    OtherKey,
    /// An operator has let its clients in without a restore.
    Released,
    OtherSources,
    NoConditionalWrites,
    /// Why its servers may still exist.
    Doubt(String),
    /// The challenge stands, and the cloud or a leader still has time. `is_slow` if that takes minutes.
    Confirming {
        is_slow: bool,
    },
    Objection,
    /// Why no successor could form.
    NoBootstrap(String),
    /// These servers would not restore the backup.
    OtherSettings(Vec<String>),
    /// This member's data is older than this backup.
    Behind(Name),
    /// This member has moved, and its leader decides.
    AwaitsLeader,
    /// This member's cluster was replaced.
    Replaced,
}

/// `Err` is a stage too: the one that has to come first.
type Step<T = Stage> = Result<T, Stage>;

pub fn decide(observed: &Observed) -> Stage {
    let step = match (&observed.member, &observed.manifest) {
        // Storing an imported manifest saves the next import.
        (None, Some(manifest)) if manifest.number == 0 => Ok(write(manifest.clone())),
        (None, Some(manifest)) => observed.as_blank(manifest),
        (None, None) => observed.start_empty(),
        (Some(member), Some(manifest)) => observed.as_member(member, manifest),
        (Some(member), None) => observed.without_manifest(member),
    };
    step.unwrap_or_else(|first| first)
}

fn write(manifest: Manifest) -> Stage {
    Stage::Write(Box::new(manifest))
}

fn write_if_changed(manifest: &Manifest, next: Manifest) -> Step<()> {
    if next == *manifest {
        Ok(())
    } else {
        Err(write(next))
    }
}

fn require(condition: bool, cause: Cause) -> Step<()> {
    condition.then_some(()).ok_or(Stage::Blocked(cause))
}

/// The servers in `listed` whose machines do not take part. A machine takes part if one of the `present`
/// servers runs on it, also with a new disk, as after a reimage.
fn missing(listed: &[Server], present: &[Server]) -> Vec<Server> {
    let takes_part = |listed: &Server| {
        let is_there = |server: &Server| server.is(listed) || server.has_machine_of(listed);
        present.iter().any(is_there)
    };
    let missing = listed.iter().filter(|listed| !takes_part(listed));
    missing.cloned().collect()
}

fn several_clusters(manifest: &Manifest) -> Cause {
    Cause::SeveralClusters(&manifest.rivals | &[manifest.cluster].into())
}

/// A server without a cluster.
impl Observed {
    /// A folder that is not mounted looks like an empty store, so the other servers' views count too.
    fn start_empty(&self) -> Step {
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

    fn as_blank(&self, manifest: &Manifest) -> Step {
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

/// A server of a cluster.
impl Observed {
    fn without_manifest(&self, member: &Member) -> Step {
        require(!member.has_moved && !member.is_fenced, Cause::EmptyStore)?;
        Ok(match member.role {
            // A successor that waits for its restore has a manifest, which this server cannot see.
            Role::Leader(leader) if self.held.is_empty() => {
                write(self.led(&Manifest::new(member.cluster), member, leader))
            }
            Role::Leader(_) | Role::Follower => Stage::Idle,
            Role::Survivor => Stage::Blocked(Cause::EmptyStore),
        })
    }

    fn as_member(&self, member: &Member, manifest: &Manifest) -> Step {
        let is_own = manifest.cluster == member.cluster;
        let is_listed = is_own && manifest.servers.iter().any(|listed| listed.is(&self.own));
        let is_trusted = manifest.is_signed || !self.needs_signature || member.is_fenced;
        // The manifest forgets old predecessors, so a fence ends only once the manifest lists this server.
        let is_replaced = is_trusted && manifest.has_replaced(member.cluster, &self.own)
            || member.is_fenced && !is_listed;
        if member.restores && member.is_fenced != is_replaced {
            return Ok(Stage::Fence(is_replaced));
        }
        if is_trusted && manifest.awaits_survivor(member.cluster, &self.own) && member.restores {
            return self.hand_over(member, manifest);
        }
        if is_own && !is_replaced {
            let mut running = manifest.clone();
            running.stops.retain(|stop| stop.server != self.own.raft_id);
            write_if_changed(manifest, running)?;
        }
        match member.role {
            Role::Leader(leader) if !is_own => self.as_rival(member, manifest, leader, is_replaced),
            Role::Leader(leader)
                if is_replaced || member.has_moved && !self.has_taken_over(manifest, leader) =>
            {
                self.resume(member, manifest, leader, is_replaced)
            }
            Role::Leader(leader) => Ok(self.lead(member, manifest, leader)),
            _ if is_replaced => Err(Stage::Blocked(Cause::Replaced)),
            Role::Follower if !member.has_moved => Ok(Stage::Idle),
            _ if !is_own => Err(Stage::Blocked(Cause::SeveralClusters(
                [manifest.cluster, member.cluster].into(),
            ))),
            // A follower asks the cloud only so that it can name the cause too.
            Role::Follower => {
                match self.ask_cloud(manifest, self.former_machines(member, manifest))? {
                    CloudReport::Exists(why) | CloudReport::Unknown(why) => {
                        Err(Stage::Blocked(Cause::Doubt(why)))
                    }
                    _ => Err(Stage::Blocked(Cause::AwaitsLeader)),
                }
            }
            Role::Survivor => self.survive(member, manifest),
        }
    }

    /// Whether the manifest shows this leader, or a claim that it has made after a challenge.
    fn has_taken_over(&self, manifest: &Manifest, leader: Leader) -> bool {
        match manifest.leader {
            Some(id) => id == leader.id,
            None => manifest.admits(manifest.cluster) && manifest.servers.contains(&self.own),
        }
    }

    /// Keeps the manifest current, which also objects to any challenge.
    fn lead(&self, member: &Member, manifest: &Manifest, leader: Leader) -> Stage {
        let mut next = self.led(manifest, member, leader);
        // No other leader of this cluster can have had a quorum since this one's record.
        let is_copied = manifest.leader.is_some_and(|other| other != leader.id)
            && leader.recorded_in.is_some_and(|own| own < manifest.number);
        if is_copied {
            next.fork = Some(Fork::Copied);
        }
        // The original and the copy would otherwise overwrite each other for ever.
        let is_known = manifest.fork == Some(Fork::Copied)
            && manifest.challenge.is_none()
            && manifest.day >= leader.day;
        if is_known || next == *manifest {
            Stage::Idle
        } else {
            write(next)
        }
    }

    /// The manifest as this leader would write it.
    fn led(&self, manifest: &Manifest, member: &Member, leader: Leader) -> Manifest {
        let servers = self.configuration(member, manifest);
        let has_new_machine = servers
            .iter()
            .any(|server| !manifest.servers.contains(server));
        let mut stops = manifest.stops.clone();
        stops.retain(|stop| servers.iter().any(|server| server.raft_id == stop.server));
        let mut next = Manifest {
            is_signed: true,
            phase: Phase::Serving,
            servers,
            stops,
            has_old_machines: !has_new_machine
                && (manifest.has_old_machines || leader.has_old_machines),
            sources: self.sources.clone(),
            addresses: Some(self.addresses.clone()),
            leader: Some(leader.id),
            day: leader.day,
            challenge: None,
            ..manifest.clone()
        };
        next.adopt(None);
        next
    }

    /// The servers of the raft configuration, each with the latest machine that is known of it.
    fn configuration(&self, member: &Member, manifest: &Manifest) -> Vec<Server> {
        let locate = |server: &Server| {
            let known = self.present().chain(&manifest.servers).chain([server]);
            let mut known = known.filter(|known| known.raft_id == server.raft_id);
            Server {
                machine: known.find_map(|known| known.machine.clone()),
                ..server.clone()
            }
        };
        member.servers.iter().map(locate).collect()
    }

    /// Lets a cluster serve again whose disks have moved, or that was declared lost.
    fn resume(
        &self,
        member: &Member,
        manifest: &Manifest,
        leader: Leader,
        is_replaced: bool,
    ) -> Step {
        let mut next = self.led(manifest, member, leader);
        if self.order(manifest).is_some() {
            self.await_silence(manifest)?;
            next.fork = manifest
                .is_disputed()
                .then_some(Fork::Confirmed)
                .or(manifest.fork);
            next.backup
                .take_if(|backup| backup.name.cluster == member.cluster);
            next.inherited.retain(|name| name.cluster != member.cluster);
        } else {
            require(!is_replaced, Cause::Replaced)?;
            self.prove_own_data(member, manifest, leader)?;
        }
        next.moved_from.clone_from(&manifest.servers);
        next.moved_from
            .retain(|old| !next.servers.iter().any(|server| server.is(old)));
        next.moved_from
            .extend(manifest.moved_from.iter().take(MOVES_MAX).cloned());
        Ok(write(next))
    }

    /// Passes once this leader's data may take the place of the manifest's cluster without an operator.
    fn prove_own_data(&self, member: &Member, manifest: &Manifest, leader: Leader) -> Step<()> {
        let report = self.ask_cloud(manifest, self.former_machines(member, manifest))?;
        if let CloudReport::Exists(why) | CloudReport::Unknown(why) = report {
            return Err(Stage::Blocked(Cause::Doubt(why)));
        }
        if let Some(newest) = self.stored(manifest)?.newest {
            let is_behind = member
                .position
                .is_behind(newest.committed(), leader.elected);
            require(!is_behind, Cause::Behind(newest.name))?;
        }
        self.check_origin(manifest)?;
        self.confirm(manifest, report)
    }

    /// The machines that must be gone, so that the original of these disks cannot have a quorum.
    fn former_machines(&self, member: &Member, manifest: &Manifest) -> Vec<Server> {
        let present = self.present_in(Some(member.cluster));
        let mut here = manifest.servers.clone();
        here.retain(|listed| {
            present
                .iter()
                .any(|server| server.raft_id == listed.raft_id)
        });
        let is_majority = here.len() * 2 > manifest.servers.len();
        missing(
            if is_majority {
                &here
            } else {
                &manifest.servers
            },
            &present,
        )
    }

    /// Leads a cluster that the manifest does not name. It gets the manifest only after an operator's command or recovery.
    fn as_rival(
        &self,
        member: &Member,
        manifest: &Manifest,
        leader: Leader,
        is_replaced: bool,
    ) -> Step {
        if let Phase::Lost { declared_by, .. } = &manifest.phase
            && declared_by.is(&self.own)
        {
            return Ok(Stage::Succeed(SuccessorRecord {
                successor: member.cluster,
                servers: self.configuration(member, manifest),
                restores: None,
                index: 0,
            }));
        }
        let serves = !member.has_moved && !member.is_fenced && self.held.is_empty();
        let mut next = manifest.clone();
        if serves && (leader.recorded_in.is_none() || manifest.challenge.is_some()) {
            next.rivals.insert(member.cluster);
        }
        if serves
            && manifest
                .order()
                .is_some_and(|order| order.cluster == member.cluster)
        {
            next.challenge = None;
        }
        write_if_changed(manifest, next)?;
        if self.order(manifest).is_some() {
            self.await_silence(manifest)?;
            return self.declare_lost(manifest, None, Vec::new());
        }
        // A recovery by hand names the predecessor without asking the store, and may have run on a copy.
        if !is_replaced && self.released.contains(&manifest.cluster) {
            self.prove_own_data(member, manifest, leader)?;
            return self.declare_lost(manifest, None, Vec::new());
        }
        require(
            !is_replaced && !manifest.clusters().contains(&member.cluster),
            Cause::Replaced,
        )?;
        Err(Stage::Blocked(Cause::SeveralClusters(
            [manifest.cluster, member.cluster].into(),
        )))
    }

    fn survive(&self, member: &Member, manifest: &Manifest) -> Step {
        let survivors = self.present_in(Some(member.cluster));
        let mut listed = manifest.clone();
        listed.add_servers(self.configuration(member, manifest));
        let present: Vec<_> = self.present().cloned().collect();
        // The leader had only begun to add this server, and the others may still elect one.
        let answers = |old: &&Server| present.iter().any(|server| server.is(old));
        let answering = listed.servers.iter().filter(answers).count();
        if member.servers.is_empty() && answering * 2 > listed.servers.len() {
            return Ok(Stage::Idle);
        }
        self.prove_loss(manifest, missing(&listed.servers, &present))?;
        self.declare_lost(manifest, None, survivors)
    }

    /// Survivors may have entries that were never committed, so raft's order decides between them.
    fn hand_over(&self, member: &Member, manifest: &Manifest) -> Step {
        let stored = self.stored(manifest)?;
        let mut next = manifest.with_newest(stored.newest);
        next.inherit(&stored.backups);
        write_if_changed(manifest, next)?;
        require(!stored.has_other_key, Cause::OtherKey)?;
        let own = member.position;
        let is_stale =
            matches!(manifest.phase, Phase::Lost { committed, .. } if own.lacks(committed));
        let is_newest = !is_stale
            && manifest
                .backup
                .is_none_or(|best| own.outranks(best.position));
        Ok(if is_newest {
            Stage::Upload
        } else {
            Stage::HandOver
        })
    }
}

/// The steps that every takeover has in common.
impl Observed {
    /// The backups, once the manifest has every conflict that they show.
    fn stored(&self, manifest: &Manifest) -> Step<&Stored> {
        let stored = self.stored.as_ref().ok_or(Stage::ListBackups)?;
        let mut next = manifest.clone();
        next.note_backup_of_predecessor(stored.newest_of_predecessor);
        write_if_changed(manifest, next).map(|()| stored)
    }

    /// The operator's order, if it was given to this group of servers.
    fn order<'a>(&self, manifest: &'a Manifest) -> Option<&'a Order> {
        let group = self.present_in(self.member.as_ref().map(|member| member.cluster));
        manifest
            .order()
            .filter(|order| group.iter().any(|server| server.is(&order.given_to)))
    }

    /// Passes once a successor may be formed without an operator.
    fn prove_loss(&self, manifest: &Manifest, missing: Vec<Server>) -> Step<()> {
        // The cloud is asked in any case, so that `raft recover` knows whether the machines exist.
        let report = self.ask_cloud(manifest, missing)?;
        let stored = self.stored(manifest)?;
        require(!stored.has_other_key, Cause::OtherKey)?;
        require(manifest.rivals.is_empty(), several_clusters(manifest))?;
        self.check_origin(manifest)?;
        require(!manifest.is_copy, Cause::CopiedStore)?;
        require(stored.is_exclusive, Cause::NoConditionalWrites)?;
        self.confirm(manifest, report)?;
        // Until a successor can form, the disks may return, and a survivor answers stale reads.
        self.check_settings()?;
        match &self.bootstrap_obstacle {
            Some(why) => Err(Stage::Blocked(Cause::NoBootstrap(why.clone()))),
            None => Ok(()),
        }
    }

    fn ask_cloud(&self, manifest: &Manifest, missing: Vec<Server>) -> Step<CloudReport> {
        if manifest.servers.is_empty() && !manifest.is_lost() {
            Ok(CloudReport::Unknown(
                "its servers are not recorded".to_owned(),
            ))
        } else {
            self.cloud.clone().ok_or(Stage::AskCloud(missing))
        }
    }

    /// Fails if the backups may come from servers other than those that this one replaces.
    fn check_origin(&self, manifest: &Manifest) -> Step<()> {
        require(!manifest.is_disputed(), Cause::Copied)?;
        require(
            manifest.sources != [UNKNOWN_SOURCE],
            Cause::Doubt("the store has lost its record of them".to_owned()),
        )?;
        require(!self.has_other_sources(manifest), Cause::OtherSources)
    }

    /// Whether this server is known to have another `retry_join` than the manifest's cluster.
    fn has_other_sources(&self, manifest: &Manifest) -> bool {
        let shares = |own: &[String], listed: &[String]| {
            own == listed || own.iter().any(|entry| listed.contains(entry))
        };
        let has_same_sources = match &manifest.addresses {
            _ if !manifest.sources.is_empty() => shares(&self.sources, &manifest.sources),
            Some(addresses) => self.sources.is_empty() && shares(&self.addresses, addresses),
            // An earlier version has left nothing to compare, and its deployments must go on restoring.
            None => true,
        };
        // Each server may have its own list, and the manifest has only the leader's.
        let is_listed = self.own.machine.is_some() && manifest.servers.contains(&self.own);
        !has_same_sources && !is_listed && manifest.sources != [UNKNOWN_SOURCE]
    }

    fn check_settings(&self) -> Step<()> {
        let others = self.peers.iter().filter(|peer| !peer.restores);
        let others: Vec<_> = others.map(|peer| peer.server.name.clone()).collect();
        require(others.is_empty(), Cause::OtherSettings(others))
    }

    /// The challenge begins at the cloud's first "gone", so that both waits overlap.
    fn confirm(&self, manifest: &Manifest, report: CloudReport) -> Step<()> {
        require(self.answer != Answer::Objection, Cause::Objection)?;
        let cause = match report {
            CloudReport::Exists(why) | CloudReport::Unknown(why) => {
                return Err(Stage::Blocked(Cause::Doubt(why)));
            }
            CloudReport::Gone => return self.await_silence(manifest),
            CloudReport::OtherMachines(why) => Cause::Doubt(why),
            CloudReport::Unconfirmed { is_slow } => Cause::Confirming { is_slow },
        };
        self.challenge(manifest)?;
        Err(Stage::Blocked(cause))
    }

    /// After an objection only an operator challenges again. Otherwise a standby would take over at
    /// the first moment in which the cluster cannot reach its store.
    fn challenge(&self, manifest: &Manifest) -> Step<()> {
        require(self.answer != Answer::Objection, Cause::Objection)?;
        match manifest.challenge {
            Some(_) => Ok(()),
            None => Err(write(manifest.challenged(None))),
        }
    }

    fn await_silence(&self, manifest: &Manifest) -> Step<()> {
        self.challenge(manifest)?;
        require(
            self.answer == Answer::Silence,
            Cause::Confirming { is_slow: false },
        )
    }

    fn declare_lost(
        &self,
        manifest: &Manifest,
        order: Option<&Order>,
        survivors: Vec<Server>,
    ) -> Step {
        let stored = self.stored(manifest)?;
        let mut next = manifest.with_newest(stored.newest);
        if let Some(&Order {
            cluster,
            backup: Some(backup),
            ..
        }) = order
        {
            next.backup = Some(backup);
            next.index = next.index.max(backup.name.index);
            if cluster != manifest.cluster {
                next.cluster = cluster;
                next.rivals.remove(&cluster);
                next.rivals.insert(manifest.cluster);
                next.predecessors.retain(|old| old.cluster != cluster);
                next.inherited.clear();
            }
        }
        next.inherit(&stored.backups);
        // A predecessor that still serves has answered the challenge by listing itself as a rival.
        for old in &mut next.predecessors {
            old.was_challenged |= !manifest.rivals.contains(&old.cluster);
        }
        next.phase = Phase::Lost {
            declared_by: self.own.clone(),
            committed: next.backup.map_or_default(Backup::committed),
            ends_lineage: match order.and_then(|order| order.purpose) {
                Some(purpose) => purpose == Purpose::Drill,
                None => manifest.ends_lineage() || self.has_other_sources(manifest),
            },
        };
        next.adopt(order.and_then(|order| order.purpose));
        next.is_signed = true;
        next.servers = survivors;
        next.has_old_machines = false;
        next.sources.clone_from(&self.sources);
        next.addresses = Some(self.addresses.clone());
        next.challenge = None;
        Ok(write(next))
    }
}
