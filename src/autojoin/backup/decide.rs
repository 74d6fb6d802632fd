//! Decides who may serve, restore and take over a store. `docs/backups.md` states the five rules.
//!
//! The caller observes, carries out the [`Stage`], and observes again. It never trusts the answer to
//! a write, only the head that it reads afterwards.

use std::collections::BTreeSet;

use quorate_base::types::ClusterId;

use super::head::{Fork, Head, Order, Phase, UNKNOWN_SOURCE};
use super::observed::{Answer, CloudReport, Leader, Member, Observed, Role, Stored};
use super::records::{Backup, Name, Server, SuccessorRecord};

/// How many earlier moves of disks the head remembers.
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
    /// Create the next head.
    Write(Box<Head>),
    /// Stop serving, also after a restart, or with `false` serve again.
    Fence(bool),
    /// Store this survivor's data as a backup.
    Upload,
    /// The store has this survivor's data or newer data, so start again without it.
    HandOver,
    /// Name this member's cluster as the successor of the head's.
    Succeed(SuccessorRecord),
    /// Form the successor of the head's cluster from this backup, with indexes from `index` on.
    Restore {
        backup: Name,
        index: u64,
    },
}

/// Why the server cannot go on yet. Unless noted, a cause is about the head's cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// This server finds the store empty, although there is a backup or a cluster.
    EmptyStore,
    /// These clusters have backups, and none has replaced the others.
    SeveralClusters(BTreeSet<ClusterId>),
    /// A copy of the cluster has stored backups too.
    Copied,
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
    let step = match (&observed.member, &observed.head) {
        // Storing an imported head saves the next import.
        (None, Some(head)) if head.number == 0 => Ok(write(head.clone())),
        (None, Some(head)) => observed.as_blank(head),
        (None, None) => observed.start_empty(),
        (Some(member), Some(head)) => observed.as_member(member, head),
        (Some(member), None) => observed.without_head(member),
    };
    step.unwrap_or_else(|first| first)
}

fn write(head: Head) -> Stage {
    Stage::Write(Box::new(head))
}

fn write_if_changed(head: &Head, next: Head) -> Step<()> {
    if next == *head {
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

fn several_clusters(head: &Head) -> Cause {
    Cause::SeveralClusters(&head.rivals | &[head.cluster].into())
}

/// A server without a cluster.
impl Observed {
    /// A folder that is not mounted looks like an empty store, so the other servers' views count too.
    fn start_empty(&self) -> Step {
        let has_backup = self.knew_of_backup || self.peers.iter().any(|peer| peer.knows_of_backup);
        require(!has_backup, Cause::EmptyStore).map(|()| Stage::Idle)
    }

    fn as_blank(&self, head: &Head) -> Step {
        let latest = head.with_newest(self.stored(head)?.newest);
        let is_released = self.released.contains(&head.cluster);
        // An order to start without a backup is for the leader of the new cluster.
        let restores = |order: &&Order| !is_released && order.backup.or(latest.backup).is_some();
        if let Some(order) = self.order(head).filter(restores) {
            self.await_silence(head)?;
            return self.declare_lost(head, Some(order), Vec::new());
        }
        let Some(backup) = latest.backup else {
            require(head.rivals.is_empty(), several_clusters(head))?;
            require(is_released, Cause::BackupsMissing)?;
            return self.start_empty();
        };
        require(!is_released, Cause::Released)?;
        let blank = self.present_in(None);
        let missing = match &head.phase {
            // The servers of a proposal that has failed are blank again.
            Phase::Serving | Phase::Proposed => missing(&head.servers, &blank),
            // A server records a predecessor only once one of its group has come this far.
            Phase::Lost { .. } if self.held.contains(&head.cluster) => Vec::new(),
            // Whoever has declared the loss counts too, so that no standby gets ahead of that group.
            Phase::Lost { declared_by, .. } => {
                let awaited: BTreeSet<_> = head.servers.iter().chain([declared_by]).collect();
                let is_missing = |old: &&Server| !blank.iter().any(|new| new.shares_machine(old));
                awaited.into_iter().filter(is_missing).cloned().collect()
            }
        };
        if head.is_lost() && missing.is_empty() {
            self.check_settings()?;
            return Ok(Stage::Restore {
                backup: backup.name,
                index: latest.next_index(),
            });
        }
        self.prove_loss(head, missing)?;
        self.declare_lost(head, None, Vec::new())
    }
}

/// A server of a cluster.
impl Observed {
    fn without_head(&self, member: &Member) -> Step {
        require(!member.has_moved && !member.is_fenced, Cause::EmptyStore)?;
        Ok(match member.role {
            // A successor that waits for its restore has a head, which this server cannot see.
            Role::Leader(leader) if self.held.is_empty() => {
                write(self.led(&Head::new(member.cluster), member, leader))
            }
            Role::Leader(_) | Role::Follower => Stage::Idle,
            Role::Survivor => Stage::Blocked(Cause::EmptyStore),
        })
    }

    fn as_member(&self, member: &Member, head: &Head) -> Step {
        let is_own = head.cluster == member.cluster;
        let is_listed = is_own && head.servers.iter().any(|listed| listed.is(&self.own));
        // The head forgets old predecessors, so a fence ends only once the head lists this server.
        let is_replaced =
            head.has_replaced(member.cluster, &self.own) || member.is_fenced && !is_listed;
        if member.restores && member.is_fenced != is_replaced {
            return Ok(Stage::Fence(is_replaced));
        }
        if head.awaits_survivor(member.cluster, &self.own) && member.restores {
            return self.hand_over(member, head);
        }
        if is_own && !is_replaced {
            let mut running = head.clone();
            running.stops.retain(|stop| stop.server != self.own.raft_id);
            write_if_changed(head, running)?;
        }
        match member.role {
            Role::Leader(leader) if !is_own => self.as_rival(member, head, leader, is_replaced),
            Role::Leader(leader)
                if is_replaced || member.has_moved && !self.has_taken_over(head, leader) =>
            {
                self.resume(member, head, leader, is_replaced)
            }
            Role::Leader(leader) => Ok(self.lead(member, head, leader)),
            _ if is_replaced => Err(Stage::Blocked(Cause::Replaced)),
            Role::Follower if !member.has_moved => Ok(Stage::Idle),
            _ if !is_own => Err(Stage::Blocked(Cause::SeveralClusters(
                [head.cluster, member.cluster].into(),
            ))),
            // A follower asks the cloud only so that it can name the cause too.
            Role::Follower => match self.ask_cloud(head, self.former_machines(member, head))? {
                CloudReport::Exists(why) | CloudReport::Unknown(why) => {
                    Err(Stage::Blocked(Cause::Doubt(why)))
                }
                _ => Err(Stage::Blocked(Cause::AwaitsLeader)),
            },
            Role::Survivor => self.survive(member, head),
        }
    }

    /// Whether the head shows this leader, or a claim that it has made after a challenge.
    fn has_taken_over(&self, head: &Head, leader: Leader) -> bool {
        match head.leader {
            Some(id) => id == leader.id,
            None => head.admits(head.cluster) && head.servers.contains(&self.own),
        }
    }

    /// Keeps the head current, which also objects to any challenge.
    fn lead(&self, member: &Member, head: &Head, leader: Leader) -> Stage {
        let mut next = self.led(head, member, leader);
        // No other leader of this cluster can have had a quorum since this one's record.
        let is_copied = head.leader.is_some_and(|other| other != leader.id)
            && leader.recorded_in.is_some_and(|own| own < head.number);
        if is_copied {
            next.fork = Some(Fork::Copied);
        }
        // The original and the copy would otherwise overwrite each other for ever.
        let is_known =
            head.fork == Some(Fork::Copied) && head.challenge.is_none() && head.day >= leader.day;
        if is_known || next == *head {
            Stage::Idle
        } else {
            write(next)
        }
    }

    /// The head as this leader would write it.
    fn led(&self, head: &Head, member: &Member, leader: Leader) -> Head {
        let servers = self.configuration(member, head);
        let has_new_machine = servers.iter().any(|server| !head.servers.contains(server));
        let mut stops = head.stops.clone();
        stops.retain(|stop| servers.iter().any(|server| server.raft_id == stop.server));
        Head {
            phase: Phase::Serving,
            servers,
            stops,
            has_old_machines: !has_new_machine
                && (head.has_old_machines || leader.has_old_machines),
            sources: self.sources.clone(),
            addresses: Some(self.addresses.clone()),
            leader: Some(leader.id),
            day: leader.day,
            challenge: None,
            ..head.clone()
        }
    }

    /// The servers of the raft configuration, each with the latest machine that is known of it.
    fn configuration(&self, member: &Member, head: &Head) -> Vec<Server> {
        let locate = |server: &Server| {
            let known = self.present().chain(&head.servers).chain([server]);
            let mut known = known.filter(|known| known.raft_id == server.raft_id);
            Server {
                machine: known.find_map(|known| known.machine.clone()),
                ..server.clone()
            }
        };
        member.servers.iter().map(locate).collect()
    }

    /// Lets a cluster serve again whose disks have moved, or that was declared lost.
    fn resume(&self, member: &Member, head: &Head, leader: Leader, is_replaced: bool) -> Step {
        let mut next = self.led(head, member, leader);
        if self.order(head).is_some() {
            self.await_silence(head)?;
            next.fork = Some(Fork::Confirmed)
                .filter(|_| head.is_disputed())
                .or(head.fork);
            next.backup
                .take_if(|backup| backup.name.cluster == member.cluster);
            next.inherited.retain(|name| name.cluster != member.cluster);
        } else {
            require(!is_replaced, Cause::Replaced)?;
            self.prove_own_data(member, head, leader)?;
        }
        next.moved_from.clone_from(&head.servers);
        next.moved_from
            .retain(|old| !next.servers.iter().any(|server| server.is(old)));
        next.moved_from
            .extend(head.moved_from.iter().take(MOVES_MAX).cloned());
        Ok(write(next))
    }

    /// Passes once this leader's data may take the place of the head's cluster without an operator.
    fn prove_own_data(&self, member: &Member, head: &Head, leader: Leader) -> Step<()> {
        let report = self.ask_cloud(head, self.former_machines(member, head))?;
        if let CloudReport::Exists(why) | CloudReport::Unknown(why) = report {
            return Err(Stage::Blocked(Cause::Doubt(why)));
        }
        if let Some(newest) = self.stored(head)?.newest {
            let is_behind = member
                .position
                .is_behind(newest.committed(), leader.elected);
            require(!is_behind, Cause::Behind(newest.name))?;
        }
        self.check_origin(head)?;
        self.confirm(head, report)
    }

    /// The machines that must be gone, so that the original of these disks cannot have a quorum.
    fn former_machines(&self, member: &Member, head: &Head) -> Vec<Server> {
        let present = self.present_in(Some(member.cluster));
        let mut here = head.servers.clone();
        here.retain(|listed| {
            present
                .iter()
                .any(|server| server.raft_id == listed.raft_id)
        });
        let is_majority = here.len() * 2 > head.servers.len();
        missing(if is_majority { &here } else { &head.servers }, &present)
    }

    /// Leads a cluster that the head does not name. It gets the head only after an operator's command or recovery.
    fn as_rival(&self, member: &Member, head: &Head, leader: Leader, is_replaced: bool) -> Step {
        if let Phase::Lost { declared_by, .. } = &head.phase
            && declared_by.is(&self.own)
        {
            return Ok(Stage::Succeed(SuccessorRecord {
                successor: member.cluster,
                servers: self.configuration(member, head),
                restores: None,
                index: 0,
            }));
        }
        let serves = !member.has_moved && !member.is_fenced && self.held.is_empty();
        let mut next = head.clone();
        if serves && (leader.recorded_in.is_none() || head.challenge.is_some()) {
            next.rivals.insert(member.cluster);
        }
        if serves
            && head
                .order()
                .is_some_and(|order| order.cluster == member.cluster)
        {
            next.challenge = None;
        }
        write_if_changed(head, next)?;
        if self.order(head).is_some() {
            self.await_silence(head)?;
            return self.declare_lost(head, None, Vec::new());
        }
        // A recovery by hand names the predecessor without asking the store, and may have run on a copy.
        if !is_replaced && self.released.contains(&head.cluster) {
            self.prove_own_data(member, head, leader)?;
            return self.declare_lost(head, None, Vec::new());
        }
        require(
            !is_replaced && !head.lineage().contains(&member.cluster),
            Cause::Replaced,
        )?;
        Err(Stage::Blocked(Cause::SeveralClusters(
            [head.cluster, member.cluster].into(),
        )))
    }

    fn survive(&self, member: &Member, head: &Head) -> Step {
        let survivors = self.present_in(Some(member.cluster));
        let mut listed = head.clone();
        listed.add_servers(self.configuration(member, head));
        let present: Vec<_> = self.present().cloned().collect();
        // The leader had only begun to add this server, and the others may still elect one.
        let answers = |old: &&Server| present.iter().any(|server| server.is(old));
        let answering = listed.servers.iter().filter(answers).count();
        if member.servers.is_empty() && answering * 2 > listed.servers.len() {
            return Ok(Stage::Idle);
        }
        self.prove_loss(head, missing(&listed.servers, &present))?;
        self.declare_lost(head, None, survivors)
    }

    /// Survivors may have entries that were never committed, so raft's order decides between them.
    fn hand_over(&self, member: &Member, head: &Head) -> Step {
        let stored = self.stored(head)?;
        let mut next = head.with_newest(stored.newest);
        next.inherit(&stored.backups);
        write_if_changed(head, next)?;
        require(!stored.has_other_key, Cause::OtherKey)?;
        let own = member.position;
        let is_stale = matches!(head.phase, Phase::Lost { committed, .. } if own.lacks(committed));
        let is_newest = !is_stale && head.backup.is_none_or(|best| own.outranks(best.position));
        Ok(if is_newest {
            Stage::Upload
        } else {
            Stage::HandOver
        })
    }
}

/// The steps that every takeover has in common.
impl Observed {
    /// The backups, once the head has every conflict that they show.
    fn stored(&self, head: &Head) -> Step<&Stored> {
        let stored = self.stored.as_ref().ok_or(Stage::ListBackups)?;
        let mut next = head.clone();
        next.note_backup_of_predecessor(stored.newest_of_predecessor);
        write_if_changed(head, next).map(|()| stored)
    }

    /// The operator's order, if it was given to this group of servers.
    fn order<'a>(&self, head: &'a Head) -> Option<&'a Order> {
        let group = self.present_in(self.member.as_ref().map(|member| member.cluster));
        head.order()
            .filter(|order| group.iter().any(|server| server.is(&order.given_to)))
    }

    /// Passes once a successor may be formed without an operator.
    fn prove_loss(&self, head: &Head, missing: Vec<Server>) -> Step<()> {
        // The cloud is asked in any case, so that `replace-cluster` knows whether the machines exist.
        let report = self.ask_cloud(head, missing)?;
        let stored = self.stored(head)?;
        require(!stored.has_other_key, Cause::OtherKey)?;
        require(head.rivals.is_empty(), several_clusters(head))?;
        self.check_origin(head)?;
        require(stored.is_exclusive, Cause::NoConditionalWrites)?;
        self.confirm(head, report)?;
        // Until a successor can form, the disks may return, and a survivor answers stale reads.
        self.check_settings()?;
        match &self.bootstrap_obstacle {
            Some(why) => Err(Stage::Blocked(Cause::NoBootstrap(why.clone()))),
            None => Ok(()),
        }
    }

    fn ask_cloud(&self, head: &Head, missing: Vec<Server>) -> Step<CloudReport> {
        if head.servers.is_empty() && !head.is_lost() {
            Ok(CloudReport::Unknown(
                "its servers are not recorded".to_owned(),
            ))
        } else {
            self.cloud.clone().ok_or(Stage::AskCloud(missing))
        }
    }

    /// Fails if the backups may come from servers other than those that this one replaces.
    fn check_origin(&self, head: &Head) -> Step<()> {
        require(!head.is_disputed(), Cause::Copied)?;
        let is_recorded = head.sources != [UNKNOWN_SOURCE];
        require(
            is_recorded,
            Cause::Doubt("the store has lost its record of them".to_owned()),
        )?;
        let shares = |own: &[String], listed: &[String]| {
            own == listed || own.iter().any(|entry| listed.contains(entry))
        };
        let has_same_sources = match &head.addresses {
            _ if !head.sources.is_empty() => shares(&self.sources, &head.sources),
            Some(addresses) => self.sources.is_empty() && shares(&self.addresses, addresses),
            // An earlier version has left nothing to compare, and its deployments must go on restoring.
            None => true,
        };
        // Each server may have its own list, and the head has only the leader's.
        let is_listed = self.own.machine.is_some() && head.servers.contains(&self.own);
        require(has_same_sources || is_listed, Cause::OtherSources)
    }

    fn check_settings(&self) -> Step<()> {
        let others = self.peers.iter().filter(|peer| !peer.restores);
        let others: Vec<_> = others.map(|peer| peer.server.name.clone()).collect();
        require(others.is_empty(), Cause::OtherSettings(others))
    }

    /// The challenge begins at the cloud's first "gone", so that both waits overlap.
    fn confirm(&self, head: &Head, report: CloudReport) -> Step<()> {
        require(self.answer != Answer::Objection, Cause::Objection)?;
        let cause = match report {
            CloudReport::Exists(why) | CloudReport::Unknown(why) => {
                return Err(Stage::Blocked(Cause::Doubt(why)));
            }
            CloudReport::Gone => return self.await_silence(head),
            CloudReport::OtherMachines(why) => Cause::Doubt(why),
            CloudReport::Unconfirmed { is_slow } => Cause::Confirming { is_slow },
        };
        self.challenge(head)?;
        Err(Stage::Blocked(cause))
    }

    /// After an objection only an operator challenges again. Otherwise a standby would take over at
    /// the first moment in which the cluster cannot reach its store.
    fn challenge(&self, head: &Head) -> Step<()> {
        require(self.answer != Answer::Objection, Cause::Objection)?;
        match head.challenge {
            Some(_) => Ok(()),
            None => Err(write(head.challenged(None))),
        }
    }

    fn await_silence(&self, head: &Head) -> Step<()> {
        self.challenge(head)?;
        require(
            self.answer == Answer::Silence,
            Cause::Confirming { is_slow: false },
        )
    }

    fn declare_lost(&self, head: &Head, order: Option<&Order>, survivors: Vec<Server>) -> Step {
        let stored = self.stored(head)?;
        let mut next = head.with_newest(stored.newest);
        if let Some(&Order {
            cluster,
            backup: Some(backup),
            ..
        }) = order
        {
            next.backup = Some(backup);
            next.index = next.index.max(backup.name.index);
            if cluster != head.cluster {
                next.cluster = cluster;
                next.rivals.remove(&cluster);
                next.rivals.insert(head.cluster);
                next.predecessors.retain(|old| old.cluster != cluster);
                next.inherited.clear();
            }
        }
        next.inherit(&stored.backups);
        // A predecessor that still serves has answered the challenge by listing itself as a rival.
        for old in &mut next.predecessors {
            old.was_challenged |= !head.rivals.contains(&old.cluster);
        }
        next.phase = Phase::Lost {
            declared_by: self.own.clone(),
            committed: next.backup.map(Backup::committed).unwrap_or_default(),
        };
        next.servers = survivors;
        next.has_old_machines = false;
        next.sources.clone_from(&self.sources);
        next.addresses = Some(self.addresses.clone());
        next.challenge = None;
        Ok(write(next))
    }
}
