//! The records of a drill are copied back into production's store, in any selection and order.
//! Production goes on until it is terminated, and new servers then try to restore.

use std::collections::BTreeSet;

use quorate_base::types::ClusterId;

use super::decide::{Stage, decide};
use super::manifest::{Manifest, Order, Phase, Purpose, Signature};
use super::observed::{Answer, CloudReport, Observed, Role};
use super::records::{Backup, Name, Position, Server, SuccessorRecord};
use super::{
    FIRST, Property, after, backup, first_manifest, leader, member, observed, position, search,
    server,
};

/// Bounds the search. The drill has written four manifests.
const RECORDS_MAX: u64 = 8;
const COPIED: Position = position(1, 1);
const LATER: Position = position(1, 2);

/// A rule to leave out. Version 0.8 had neither, if two stores differed only in their endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Without {
    Nothing,
    SignedManifest,
    SignedClaim,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Production {
    Serving,
    Fenced,
    Terminated,
}

/// What the drill has stored in its copy of the store.
struct Drill {
    manifests: [Manifest; 3],
    claim: SuccessorRecord,
}

impl Drill {
    fn run() -> Self {
        let own = server(5, 5);
        let mut ordered = first_manifest().challenged(Some(Order {
            given_to: own.clone(),
            cluster: FIRST,
            backup: None,
            purpose: Some(Purpose::Drill),
        }));
        ordered.number = 2;
        let Stage::Write(mut lost) = decide(&unopposed(own.clone(), &ordered, backup(COPIED)))
        else {
            panic!("the drill has not begun");
        };
        lost.number = 3;
        let claim = SuccessorRecord {
            successor: ClusterId::new(2),
            servers: vec![own],
            restores: Some(backup(COPIED).name),
            index: lost.next_index(),
        };
        let led = Manifest {
            number: 4,
            phase: Phase::Serving,
            leader: Some(5),
            ..lost.clone().succeeded_by(claim.clone())
        };
        let manifests = [ordered, *lost, led];
        Self { manifests, claim }
    }
}

/// What a server sees whose cloud calls every machine gone, and whose challenge nobody answers.
fn unopposed(own: Server, manifest: &Manifest, newest: Backup) -> Observed {
    let is_first = manifest.cluster == FIRST;
    let mut seen = observed(own, manifest.clone(), is_first.then_some(newest));
    seen.stored.as_mut().unwrap().newest_of_predecessor = (!is_first).then_some(newest.name);
    (seen.cloud, seen.answer) = (Some(CloudReport::Gone), Answer::Silence);
    seen
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    without: Without,
    production: Production,
    stored: Manifest,
    /// The drill's, once it was copied.
    claim: Option<SuccessorRecord>,
    newest: Backup,
    restored: Option<Name>,
}

impl World {
    /// As `Bucket::manifest` reads it.
    fn manifest(&self) -> Manifest {
        let signature = match self.without {
            Without::SignedClaim => Signature::Valid,
            _ => Signature::Foreign,
        };
        let stored = self.stored.clone();
        match &self.claim {
            Some(claim) if stored.cluster == FIRST && stored.follows(claim, signature) => {
                stored.succeeded_by(claim.clone())
            }
            _ => stored,
        }
    }

    fn copy_back(&mut self, manifest: &Manifest) {
        self.stored.clone_from(manifest);
        if self.without != Without::SignedManifest {
            self.stored.is_signed = false;
            self.stored.forget_verdicts();
        }
    }

    /// A round of production's leader, or of the new server that replaces it.
    fn round(&mut self) {
        let is_blank = self.production == Production::Terminated;
        let own = if is_blank { server(9, 9) } else { server(0, 0) };
        let mut seen = unopposed(own, &self.manifest(), self.newest);
        let role = Role::Leader(leader(0, COPIED));
        seen.member = (!is_blank).then(|| member(role, &seen.own, self.newest.position));
        match decide(&seen) {
            Stage::Write(next) => {
                self.stored = *next;
                self.stored.number += 1;
            }
            Stage::Fence(true) => self.production = Production::Fenced,
            Stage::Restore { backup, .. } => self.restored = Some(backup),
            Stage::Idle | Stage::Blocked(_) => {}
            other => panic!("{other:?}"),
        }
    }

    fn steps(&self, drill: &Drill) -> Vec<Self> {
        let mut all = vec![
            after(self, Self::round),
            after(self, |world| world.claim = Some(drill.claim.clone())),
        ];
        for manifest in &drill.manifests {
            if manifest.number > self.stored.number {
                all.push(after(self, |world| world.copy_back(manifest)));
            }
        }
        if self.production == Production::Serving {
            all.push(after(self, |world| world.newest = backup(LATER)));
            all.push(after(self, |world| {
                world.production = Production::Terminated;
            }));
        }
        all.retain(|world| world.stored.number <= RECORDS_MAX);
        all
    }

    fn violation(&self) -> Option<Property> {
        let has_lost_store =
            self.stored.is_signed && self.manifest().cluster != self.stored.cluster;
        let has_lost_writes = self.restored.is_some_and(|name| name != self.newest.name);
        (self.production == Production::Fenced || has_lost_store || has_lost_writes)
            .then_some(Property::CopiedRecordDecidesNothing)
    }
}

fn copy_back(without: Without) -> Result<BTreeSet<World>, Property> {
    let first = World {
        without,
        production: Production::Serving,
        stored: first_manifest(),
        claim: None,
        newest: backup(COPIED),
        restored: None,
    };
    let drill = Drill::run();
    search(first, |world| world.steps(&drill), World::violation)
}

#[test]
fn records_of_a_drill_neither_stop_production_nor_hide_its_backups() {
    let worlds = copy_back(Without::Nothing).unwrap();
    let restores_beside_claim =
        |world: &World| world.claim.is_some() && world.restored == Some(backup(LATER).name);
    assert!(worlds.iter().any(restores_beside_claim));
}

#[test]
fn each_rule_is_needed() {
    for without in [Without::SignedManifest, Without::SignedClaim] {
        let violation = Some(Property::CopiedRecordDecidesNothing);
        assert_eq!(copy_back(without).err(), violation, "{without:?}");
    }
}
