//! Survivors hand their data over at the same time. Their uploads arrive in any order, and a survivor
//! may be terminated while its upload is on its way.

use std::collections::BTreeSet;

use super::decide::{Stage, decide};
use super::manifest::{Manifest, Phase};
use super::observed::{Answer, CloudReport, Peer, Role};
use super::records::{Backup, Position};
use super::{Property, after, backup, first_manifest, member, observed, position, search, server};

const COMMITTED: Position = position(2, 20);
/// From the worst to the best: an old disk that has held many elections, a former leader whose last
/// entries were never committed, and two followers of the last leader.
const LOGS: [Position; 4] = [
    position(9, 10),
    position(2, 40),
    position(3, 30),
    position(3, 31),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Survivor {
    Running,
    Blank,
    Terminated,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    survivors: [Survivor; 4],
    uploading: [Option<Backup>; 4],
    manifest: Manifest,
    backups: BTreeSet<Backup>,
    restored: Option<Position>,
}

impl World {
    fn hand_over(&mut self, at: usize) {
        let own = server(at, at);
        let mut seen = observed(
            own.clone(),
            self.manifest.clone(),
            self.backups.last().copied(),
        );
        seen.member
            .insert(member(Role::Survivor, &own, LOGS[at]))
            .is_fenced = true;
        match decide(&seen) {
            Stage::Write(next) => self.manifest = *next,
            Stage::Upload => {
                let mut upload = backup(LOGS[at]);
                upload.name.index = upload.name.index.max(self.manifest.index + 1);
                // Of two equal indexes, the worse data gets the later name.
                upload.name.random = u32::try_from(LOGS.len() - at).unwrap();
                self.uploading[at] = Some(upload);
            }
            Stage::HandOver => self.survivors[at] = Survivor::Blank,
            other => panic!("{other:?}"),
        }
    }

    fn those(&self, kind: Survivor) -> impl Iterator<Item = usize> {
        (0..LOGS.len()).filter(move |at| self.survivors[*at] == kind)
    }

    fn restore(&mut self) {
        let mut seen = observed(
            server(9, 9),
            self.manifest.clone(),
            self.backups.last().copied(),
        );
        let peer = |at| Peer {
            server: server(10 + at, at),
            cluster: None,
            restores: true,
            knows_of_backup: true,
        };
        seen.peers = self.those(Survivor::Blank).map(peer).collect();
        seen.answer = Answer::Silence;
        seen.cloud = (!self.survivors.contains(&Survivor::Running)).then_some(CloudReport::Gone);
        match decide(&seen) {
            Stage::Write(next) => self.manifest = *next,
            Stage::Restore { backup, .. } => {
                let found = self.backups.iter().find(|stored| stored.name == backup);
                self.restored = Some(found.unwrap().position);
            }
            _ => {}
        }
    }

    fn steps(&self) -> Vec<Self> {
        let mut all = vec![after(self, Self::restore)];
        for at in 0..LOGS.len() {
            all.push(after(self, |world| {
                world.backups.extend(world.uploading[at].take());
            }));
        }
        for at in self.those(Survivor::Running) {
            all.push(after(self, |world| {
                world.survivors[at] = Survivor::Terminated;
            }));
            all.extend(
                self.uploading[at]
                    .is_none()
                    .then(|| after(self, |world| world.hand_over(at))),
            );
        }
        all
    }

    fn violation(&self) -> Option<Property> {
        let restored = self.restored?;
        let mut kept = self
            .those(Survivor::Blank)
            .chain(self.those(Survivor::Running));
        let is_older = restored == LOGS[0] || kept.any(|at| at > 0 && LOGS[at] > restored);
        is_older.then_some(Property::BestLogSurvives)
    }
}

/// The positions that a successor has begun with, if the manifest knows this one as committed.
fn restored(committed: Position) -> Result<BTreeSet<Position>, Property> {
    let manifest = Manifest {
        phase: Phase::Lost {
            ends_lineage: false,
            declared_by: server(0, 0),
            committed,
        },
        servers: (0..LOGS.len()).map(|at| server(at, at)).collect(),
        ..first_manifest()
    };
    let first = World {
        survivors: [Survivor::Running; 4],
        uploading: [None; 4],
        manifest: manifest.with_newest(Some(backup(COMMITTED))),
        backups: [backup(COMMITTED)].into(),
        restored: None,
    };
    let worlds = search(first, World::steps, World::violation)?;
    Ok(worlds.iter().filter_map(|world| world.restored).collect())
}

#[test]
fn successor_has_the_best_log_of_all_survivors() {
    assert_eq!(
        restored(COMMITTED),
        Ok([COMMITTED, LOGS[1], LOGS[2], LOGS[3]].into())
    );
}

#[test]
fn rafts_order_alone_would_prefer_an_old_disk() {
    assert!(restored(Position::default()).is_err());
}
