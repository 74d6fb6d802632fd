//! Decides what a server of a cluster does: as its leader, after a move, and as a survivor.

use super::super::manifest::{Fork, Manifest, Order, Phase};
use super::super::observed::{CloudReport, Leader, Member, Observed, Role};
use super::super::records::{Server, SuccessorRecord};
use super::{Cause, Stage, Step, missing, require, write, write_if_changed};

/// How many earlier moves of disks the manifest remembers.
const MOVES_MAX: usize = 100;

impl Observed {
    pub(super) fn without_manifest(&self, member: &Member) -> Step {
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

    pub(super) fn as_member(&self, member: &Member, manifest: &Manifest) -> Step {
        let is_own = manifest.cluster == member.cluster;
        let is_listed = is_own && manifest.servers.iter().any(|listed| listed.is(&self.own));
        let is_trusted = manifest.is_signed || member.is_fenced;
        // The manifest forgets old predecessors, so a fence ends only once the manifest lists this server.
        let is_replaced = manifest.proves_replaced(member.cluster, &self.own)
            || member.is_fenced && (!is_listed || manifest.has_replaced(member.cluster, &self.own));
        if member.is_fenced != is_replaced {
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
            _ if is_replaced => Err(Stage::Blocked(Cause::Replaced)),
            Role::Leader(leader) if member.has_moved && !self.has_taken_over(manifest, leader) => {
                self.resume(member, manifest, leader)
            }
            Role::Leader(leader) => Ok(self.lead(member, manifest, leader)),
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
        next.replace_rivals(&self.given_up);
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
        Manifest {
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
            is_copy: false,
            ..manifest.clone()
        }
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

    /// Lets a cluster serve again whose disks have moved.
    fn resume(&self, member: &Member, manifest: &Manifest, leader: Leader) -> Step {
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
        // With `peers.json`, any of the survivors may have declared the loss, and any may lead.
        let has_continued = !is_replaced && self.released.contains(&manifest.cluster);
        let is_survivor = |server: &Server| member.servers.iter().any(|own| own.is(server));
        if let Some(declared_by) = manifest.declared_by()
            && (declared_by.is(&self.own) || has_continued && is_survivor(declared_by))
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
        // The other side objects until its servers have learnt of the operator's choice.
        if serves && self.given_up.contains(&manifest.cluster) && manifest.challenge.is_none() {
            return Ok(write(manifest.challenged(Some(Order {
                given_to: self.own.clone(),
                cluster: manifest.cluster,
                backup: None,
                purpose: None,
            }))));
        }
        // A forced recovery names the predecessor without asking the store, and may have run on a copy.
        if has_continued {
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
