//! A cluster, a copy of its disks and new servers compete for one store. The cloud calls every machine
//! gone, writes to the manifest and claims arrive late, and a cluster may lose its store or be reverted.
//!
//! One server stands for each group. The only assumption about time is that a leader which reaches the
//! store completes a round while a challenge stands.

use std::collections::{BTreeMap, BTreeSet};

use quorate_base::types::ClusterId;

use super::decide::{Cause, Stage, decide};
use super::manifest::{Manifest, Order};
use super::observed::{Answer, CloudReport, Member, Role};
use super::records::{Backup, Name, Position, Server, SuccessorRecord};
use super::{
    FIRST, Property, after, backup, first_manifest, leader, member, observed, position, search,
    server,
};

/// Bounds the search. It allows for two takeovers in a row, or for one after an objection.
const RECORDS_MAX: u64 = 6;
const SNAPSHOT: Position = position(1, 1);
const RECOVERED: ClusterId = ClusterId::new(2);
/// What blank servers form if they do not restore.
const EMPTY: ClusterId = ClusterId::new(3);

/// A rule to leave out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Without {
    Nothing,
    Objection,
    Fence,
    Condition,
    RevertCheck,
    /// The manifest records only provider strings.
    Addresses,
    /// A recorded predecessor counts as an operator's command.
    TestsAfterRecovery,
    /// New servers do not look into the store, as in version 0.8 without `restore_at_bootstrap`.
    LookIntoStore,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Original,
    Copy,
    Blank,
    /// It claims the succession without a challenge, and knows no manifest.
    BlankOf06,
    /// A blank server with another `retry_join`.
    Stranger,
    /// A copy of the disk, on which an operator has run `raft recover`.
    RecoveredCopy,
    /// A cluster with another `retry_join`, which has once restored a copy of the store.
    FormerDrill,
}

impl Kind {
    const fn is_stranger(self) -> bool {
        matches!(self, Self::Stranger | Self::FormerDrill)
    }

    const fn names_first_as_predecessor(self) -> bool {
        matches!(self, Self::RecoveredCopy | Self::FormerDrill)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Link {
    Unbroken,
    Cut,
    Repaired,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Operator {
    Absent,
    MayOrder,
    HasOrdered,
}

/// A write that is on its way to the store.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Sent {
    Head(Box<Manifest>),
    Claim(ClusterId, SuccessorRecord),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    kind: Kind,
    server: Server,
    cluster: Option<ClusterId>,
    position: Position,
    recorded_in: Option<u64>,
    has_moved: bool,
    is_fenced: bool,
    awaits_restore: bool,
    sent: Option<Sent>,
}

impl Group {
    const fn serves(&self) -> bool {
        self.cluster.is_some() && !self.has_moved && !self.is_fenced && !self.awaits_restore
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    without: Without,
    groups: Vec<Group>,
    /// Between the original and the store. A cut also stands for a stop.
    link: Link,
    stored: Manifest,
    claims: BTreeMap<ClusterId, SuccessorRecord>,
    /// The first cluster's newest backup.
    newest: Backup,
    /// The challenge that has stood for long enough.
    unanswered: Option<u64>,
    operator: Operator,
    has_lost_data: bool,
    /// Whether older data than the newest backup's has taken the store over.
    has_taken_with_old_data: bool,
}

impl World {
    fn new(without: Without, others: &[Kind], may_order: bool) -> Self {
        let group = |(at, &kind)| {
            let has_disk = matches!(kind, Kind::Original | Kind::Copy | Kind::RecoveredCopy);
            let own_cluster = kind.names_first_as_predecessor().then_some(RECOVERED);
            Group {
                kind,
                server: server(if has_disk { 0 } else { at }, at),
                cluster: own_cluster.or_else(|| has_disk.then_some(FIRST)),
                position: SNAPSHOT,
                recorded_in: (at == 0).then_some(1),
                has_moved: has_disk && kind != Kind::Original,
                is_fenced: false,
                awaits_restore: !has_disk && own_cluster.is_none(),
                sent: None,
            }
        };
        Self {
            without,
            groups: [Kind::Original]
                .iter()
                .chain(others)
                .enumerate()
                .map(group)
                .collect(),
            link: Link::Unbroken,
            stored: first_manifest(),
            claims: BTreeMap::new(),
            newest: backup(SNAPSHOT),
            unanswered: None,
            operator: if may_order {
                Operator::MayOrder
            } else {
                Operator::Absent
            },
            has_lost_data: false,
            has_taken_with_old_data: false,
        }
    }

    /// As `Bucket::manifest` reads it.
    fn manifest(&self) -> Manifest {
        let mut manifest = self.stored.clone();
        manifest
            .addresses
            .take_if(|_| self.without == Without::Addresses);
        let mut seen = BTreeSet::new();
        while let Some(claim) = self
            .claims
            .get(&manifest.cluster)
            .filter(|_| seen.insert(manifest.cluster))
        {
            manifest = manifest.succeeded_by(claim.clone());
        }
        manifest
    }

    fn reaching_store(&self) -> std::ops::Range<usize> {
        usize::from(self.link == Link::Cut)..self.groups.len()
    }

    fn decide(&mut self, at: usize, manifest: &Manifest) -> Stage {
        let group = &mut self.groups[at];
        let mut seen = observed(
            group.server.clone(),
            manifest.clone(),
            (manifest.cluster == FIRST).then_some(self.newest),
        );
        seen.cloud = Some(CloudReport::Gone);
        if group.kind.is_stranger() {
            seen.addresses = vec!["staging.example".to_owned()];
        }
        if group.kind.names_first_as_predecessor() {
            seen.released.insert(FIRST);
            let is_named = self.without == Without::TestsAfterRecovery && manifest.cluster == FIRST;
            if is_named && manifest.challenge.is_none() && !manifest.is_lost() {
                let order = order_for(&group.server, manifest);
                return Stage::Write(Box::new(manifest.challenged(Some(order))));
            }
        }
        if manifest
            .challenge
            .as_ref()
            .is_some_and(|challenge| Some(challenge.number) == self.unanswered)
        {
            seen.answer = Answer::Silence;
        }
        if let Some(cluster) = group.cluster {
            let mut leader = leader(at.try_into().unwrap(), group.position);
            leader.note(manifest, cluster);
            leader.recorded_in = group.recorded_in.or(leader.recorded_in);
            group.recorded_in = leader.recorded_in;
            seen.member = Some(Member {
                cluster,
                has_moved: group.has_moved,
                is_fenced: group.is_fenced,
                ..member(Role::Leader(leader), &group.server, group.position)
            });
        }
        match group.kind {
            Kind::BlankOf06 if self.claims.is_empty() => Stage::Restore {
                backup: self.newest.name,
                index: manifest.next_index(),
            },
            Kind::BlankOf06 if group.cluster.is_none() => Stage::Blocked(Cause::Replaced),
            Kind::BlankOf06 => Stage::Idle,
            Kind::Blank if self.without == Without::LookIntoStore => Stage::Idle,
            _ => decide(&seen),
        }
    }

    /// Lets a group's write arrive, or else lets the group read and decide.
    fn step(&mut self, at: usize) {
        if let Some(sent) = self.groups[at].sent.take() {
            return self.arrive(at, sent);
        }
        let manifest = self.manifest();
        let stage = self.decide(at, &manifest);
        let group = &mut self.groups[at];
        match stage {
            Stage::Write(next) => {
                let takes_over =
                    next.is_lost() && !manifest.is_lost() || next.leader != manifest.leader;
                let is_older =
                    manifest.cluster == FIRST && group.position.index < self.newest.position.index;
                self.has_taken_with_old_data |= group.has_moved && takes_over && is_older;
                group.sent = Some(Sent::Head(next));
            }
            Stage::Fence(is_fenced) => {
                group.is_fenced = is_fenced && self.without != Without::Fence;
            }
            Stage::Succeed(claim) => {
                self.claims.remove(&claim.successor);
                group.sent = Some(Sent::Claim(manifest.cluster, claim));
            }
            Stage::Restore { backup, index } => {
                assert!(index > manifest.index, "an index repeats");
                let successor =
                    ClusterId::new(u128::from(manifest.number) * 10 + u128::try_from(at).unwrap());
                let claim = SuccessorRecord {
                    successor,
                    servers: vec![group.server.clone()],
                    restores: Some(backup),
                    index,
                };
                group.sent = Some(Sent::Claim(manifest.cluster, claim));
            }
            Stage::Idle if group.cluster.is_none() => group.cluster = Some(EMPTY),
            Stage::Idle => {
                group.has_moved = false;
                group.awaits_restore &= !group
                    .cluster
                    .is_some_and(|cluster| manifest.is_led_by(cluster));
            }
            Stage::Blocked(_) => {}
            other => panic!("{other:?}"),
        }
    }

    fn arrive(&mut self, at: usize, sent: Sent) {
        match sent {
            Sent::Head(next) => self.create(*next),
            Sent::Claim(old, claim) => {
                let successor = claim.successor;
                let has_won = self.claims.entry(old).or_insert(claim).successor == successor;
                if self.groups[at].kind == Kind::BlankOf06 && has_won
                    || self.manifest().admits(successor)
                {
                    self.groups[at].cluster = Some(successor);
                }
            }
        }
    }

    fn create(&mut self, next: Manifest) {
        if next.number == self.stored.number || self.without == Without::Condition {
            self.stored = Manifest {
                number: self.stored.number + 1,
                ..next
            };
        }
    }

    /// Each cluster that serves and reaches the store completes a round.
    fn settle(&mut self) {
        for at in self.reaching_store() {
            for _ in 0..4 {
                if self.groups[at].serves() {
                    self.step(at);
                }
            }
        }
    }

    fn let_challenge_stand(&mut self) {
        let Some(challenge) = self.manifest().challenge else {
            return;
        };
        if self.without != Without::Objection {
            self.settle();
        }
        self.unanswered = Some(challenge.number);
    }

    /// As the leader's schedule does it.
    fn back_up(&mut self, at: usize) {
        let own = self.groups[at].position;
        let mut manifest = self.manifest();
        if own.is_behind(self.newest.position, own) && self.without != Without::RevertCheck {
            manifest.note_revert(FIRST, self.newest.name);
            self.create(manifest.clone());
        }
        let name = Name::after(Some(self.newest), FIRST, own.index, 0);
        assert!(
            name > self.newest.name,
            "the leader's backup does not count as the newest"
        );
        self.has_lost_data |= own.index < self.newest.position.index
            && manifest.cluster == FIRST
            && manifest.fork.is_none();
        self.newest = Backup::at(name, own);
    }

    /// An operator runs `raft recover -force` on a group that waits.
    fn order(&mut self, at: usize) {
        let manifest = self.manifest();
        let order = order_for(&self.groups[at].server, &manifest);
        self.create(manifest.challenged(Some(order)));
        self.operator = Operator::HasOrdered;
    }

    fn steps(&self) -> Vec<Self> {
        let mut all = vec![after(self, Self::let_challenge_stand)];
        for at in self.reaching_store() {
            let group = &self.groups[at];
            all.push(after(self, |world| world.step(at)));
            if group.serves()
                && group.cluster == Some(FIRST)
                && group.position.index != self.newest.position.index
            {
                all.push(after(self, |world| world.back_up(at)));
            }
            all.extend(
                (self.operator == Operator::MayOrder && !group.serves())
                    .then(|| after(self, |world| world.order(at))),
            );
        }
        let original = &self.groups[0];
        all.extend(
            original
                .sent
                .is_some()
                .then(|| after(self, |world| world.step(0))),
        );
        // The original takes one write, and is then reverted. Only runs with a copy draw that.
        if original.serves() && matches!(self.groups[1].kind, Kind::Copy | Kind::RecoveredCopy) {
            let next = if original.position == SNAPSHOT {
                position(1, 2)
            } else {
                position(2, 1)
            };
            all.push(after(self, |world| world.groups[0].position = next));
        }
        let link = if self.link == Link::Unbroken {
            Link::Cut
        } else {
            Link::Repaired
        };
        all.push(after(self, |world| world.link = link));
        all.retain(|world| world.stored.number <= RECORDS_MAX && world != self);
        all
    }

    fn violation(&self) -> Option<Property> {
        if self.groups.iter().any(|group| group.cluster == Some(EMPTY)) {
            return Some(Property::NoEmptyClusterBesideBackups);
        }
        if self.link == Link::Unbroken
            && self.manifest().has_replaced(FIRST, &self.groups[0].server)
        {
            return Some(Property::LivingClusterIsKept);
        }
        let manifest = self.manifest();
        let has_store =
            |group: &Group| group.kind.is_stranger() && group.cluster == Some(manifest.cluster);
        if self.operator != Operator::HasOrdered && self.groups.iter().any(has_store) {
            return Some(Property::StrangerNeedsACommand);
        }
        if self.operator != Operator::HasOrdered && self.has_taken_with_old_data {
            return Some(Property::OlderDiskNeedsACommand);
        }
        if self.serving() > 1 && after(self, Self::settle).serving() > 1 {
            return Some(Property::OneClusterServes);
        }
        self.has_lost_data.then_some(Property::LossIsReported)
    }

    /// A former drill has its own history, so it may serve beside the others.
    fn serving(&self) -> usize {
        let groups = self.reaching_store().map(|at| &self.groups[at]);
        groups
            .filter(|group| group.serves() && group.kind != Kind::FormerDrill)
            .count()
    }
}

fn order_for(server: &Server, manifest: &Manifest) -> Order {
    Order {
        given_to: server.clone(),
        cluster: manifest.cluster,
        backup: None,
        purpose: None,
    }
}

/// The kinds of groups that have served in some order of events.
fn served(without: Without, others: &[Kind], may_order: bool) -> Result<BTreeSet<Kind>, Property> {
    let worlds = search(
        World::new(without, others, may_order),
        World::steps,
        World::violation,
    )?;
    let groups = worlds.iter().flat_map(|world| &world.groups);
    Ok(groups
        .filter(|group| group.serves())
        .map(|group| group.kind)
        .collect())
}

#[test]
fn one_cluster_remains_whatever_is_copied_reverted_or_forced() {
    for (others, may_order) in [
        (&[Kind::Copy][..], true),
        (&[Kind::Blank], true),
        (&[Kind::Copy, Kind::Blank], false),
        (&[Kind::Copy, Kind::Copy], false),
        (&[Kind::Blank, Kind::Blank], true),
        (&[Kind::RecoveredCopy], true),
        (&[Kind::FormerDrill], false),
        (&[Kind::Stranger], true),
    ] {
        let all = others.iter().copied().chain([Kind::Original]).collect();
        assert_eq!(
            served(Without::Nothing, others, may_order),
            Ok(all),
            "{others:?}"
        );
    }
}

/// Such a server can still make a second cluster, which the model does not count.
#[test]
fn server_of_0_6_stops_no_living_cluster_and_leads_to_no_further_one() {
    for other in [Kind::Blank, Kind::Copy] {
        let served = served(Without::Nothing, &[Kind::BlankOf06, other], false);
        assert_eq!(served, Ok([Kind::Original, other].into()));
    }
}

#[test]
fn servers_with_other_addresses_never_restore_by_themselves() {
    let served = served(Without::Nothing, &[Kind::Stranger], false);
    assert_eq!(served, Ok([Kind::Original].into()));
}

#[test]
fn each_rule_is_needed() {
    for (without, other, violation) in [
        (
            Without::Objection,
            Kind::Blank,
            Property::LivingClusterIsKept,
        ),
        (
            Without::Objection,
            Kind::Copy,
            Property::LivingClusterIsKept,
        ),
        (Without::Fence, Kind::Blank, Property::OneClusterServes),
        (
            Without::LookIntoStore,
            Kind::Blank,
            Property::NoEmptyClusterBesideBackups,
        ),
        (Without::Condition, Kind::Copy, Property::OneClusterServes),
        (Without::RevertCheck, Kind::Copy, Property::LossIsReported),
        (
            Without::Addresses,
            Kind::Stranger,
            Property::StrangerNeedsACommand,
        ),
        (
            Without::TestsAfterRecovery,
            Kind::RecoveredCopy,
            Property::OlderDiskNeedsACommand,
        ),
        (
            Without::TestsAfterRecovery,
            Kind::FormerDrill,
            Property::StrangerNeedsACommand,
        ),
    ] {
        assert_eq!(
            served(without, &[other], false),
            Err(violation),
            "{without:?}"
        );
    }
}
