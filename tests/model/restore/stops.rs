//! Three servers stop in every order while their leader takes writes. Followers lag, and any of the
//! servers may lack the store. The leader hands its role to nobody.

use std::collections::BTreeSet;

use quorate_base::types::RaftId;

use super::manifest::Manifest;
use super::records::{Backup, Name, Position, SuccessorRecord};
use super::stop::{LastBackup, Stop, last_backup};
use super::{FIRST, Property, after, backup, first_manifest, position, search, server};

const LEADER: usize = 0;
const SERVERS: [usize; 3] = [0, 1, 2];
/// The index of the first backup.
const START: u64 = 1;
const INDEX_MAX: u64 = 3;

/// A rule to leave out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Without {
    Nothing,
    /// A follower relies on the leader, even if that lacks the store or the quorum.
    QuestionToLeader,
    /// A follower stores only what it knows to be committed.
    WholeLog,
    /// One server's stop makes a backup complete.
    Majority,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Process {
    Running,
    /// Its raft has shut down.
    Stopping,
    /// It has compared its log with the newest backup, and uploads this one.
    Uploading(Backup),
    /// It is about to note its stop in the manifest, with the backup that covers its log.
    Stored(Option<Position>),
    Ended,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    without: Without,
    reaches_store: [bool; 3],
    processes: [Process; 3],
    logs: [u64; 3],
    /// The last index that each server knows to be committed. The leader has acknowledged its own.
    committed: [u64; 3],
    /// The last acknowledged write that a stopped server with the store has had.
    within_reach: u64,
    backups: BTreeSet<Backup>,
    manifest: Manifest,
}

impl World {
    fn runs(&self, at: usize) -> bool {
        self.processes[at] == Process::Running
    }

    fn newest(&self) -> Backup {
        *self.backups.last().unwrap()
    }

    fn compare(&mut self, at: usize) {
        let has_quorum = SERVERS.iter().filter(|at| self.runs(**at)).count() >= 2;
        let leader_goes_on = self.runs(LEADER)
            && (has_quorum && self.reaches_store[LEADER]
                || self.without == Without::QuestionToLeader);
        if !self.reaches_store[at] {
            self.processes[at] = Process::Ended;
            return;
        }
        self.within_reach = self
            .within_reach
            .max(self.logs[at].min(self.committed[LEADER]));
        let end = match self.without {
            Without::WholeLog => self.committed[at],
            _ => self.logs[at],
        };
        let (own, newest) = (position(1, end), self.newest());
        self.processes[at] = match last_backup(own, newest, false) {
            _ if leader_goes_on => Process::Stored(None),
            LastBackup::Covered => Process::Stored(Some(newest.position)),
            LastBackup::Store => Process::Uploading(Backup {
                name: Name::after(Some(newest), FIRST, end, at.try_into().unwrap()),
                position: own,
                committed: Some(position(1, self.committed[at])),
            }),
            LastBackup::StoreAfterRevert => panic!("a lagging server has reported a revert"),
        };
    }

    fn note_stop(&mut self, at: usize, backup: Option<Position>) {
        let id = |at: usize| server(at, at).raft_id;
        let voters: BTreeSet<RaftId> = match self.without {
            Without::Majority => [id(at)].into(),
            _ => SERVERS.map(id).into(),
        };
        let stop = Stop {
            server: id(at),
            term: 1,
            index: self.logs[at],
            voters,
            backup,
        };
        self.manifest.note_stop(FIRST, &stop, &[]);
        self.processes[at] = Process::Ended;
    }

    fn steps(&self) -> Vec<Self> {
        let mut all = Vec::new();
        for at in SERVERS {
            all.push(after(self, |world| match world.processes[at] {
                Process::Running => world.processes[at] = Process::Stopping,
                Process::Stopping => world.compare(at),
                Process::Uploading(backup) => {
                    world.backups.insert(backup);
                    world.processes[at] = Process::Stored(Some(backup.position));
                }
                Process::Stored(backup) => world.note_stop(at, backup),
                Process::Ended => {}
            }));
        }
        if self.runs(LEADER) {
            all.push(after(self, |world| {
                world.logs[LEADER] = INDEX_MAX.min(world.logs[LEADER] + 1);
            }));
            for follower in [1, 2].into_iter().filter(|at| self.runs(*at)) {
                all.push(after(self, |world| {
                    world.logs[follower] = world.logs[LEADER];
                    world.committed[follower] = world.committed[LEADER];
                    world.committed[LEADER] = world.logs[LEADER];
                }));
            }
        }
        all
    }

    /// Whether new servers would restore the newest backup without a warning.
    fn counts_as_complete(&self) -> bool {
        let newest = self.newest();
        let claim = SuccessorRecord {
            successor: quorate_base::types::ClusterId::new(2),
            servers: Vec::new(),
            restores: Some(newest.name),
            index: 0,
        };
        let successor = self.manifest.with_newest(Some(newest)).succeeded_by(claim);
        successor.complete_backup == Some(newest.name)
    }

    fn has_ended(&self) -> bool {
        self.processes == [Process::Ended; 3]
    }

    fn violation(&self) -> Option<Property> {
        let (stored, acknowledged) = (self.newest().position.index, self.committed[LEADER]);
        if self.counts_as_complete() && stored < acknowledged {
            return Some(Property::CompleteBackupLacksNothing);
        }
        // Each write is on a majority, so a majority with the store has all of them within reach.
        let with_store = self.reaches_store.iter().filter(|reaches| **reaches);
        let due = if with_store.count() >= 2 {
            acknowledged
        } else {
            self.within_reach
        };
        (self.has_ended() && stored < due).then_some(Property::OrderlyStopLosesNothing)
    }
}

/// Returns the worlds in which all servers have ended.
fn stop_all(without: Without, reaches_store: [bool; 3]) -> Result<Vec<World>, Property> {
    let first = World {
        without,
        reaches_store,
        processes: [Process::Running; 3],
        logs: [START; 3],
        committed: [START; 3],
        within_reach: START,
        backups: [backup(position(1, START))].into(),
        manifest: first_manifest(),
    };
    let worlds = search(first, World::steps, World::violation)?;
    Ok(worlds.into_iter().filter(World::has_ended).collect())
}

#[test]
fn orderly_stop_loses_nothing_whichever_servers_lack_the_store() {
    for pattern in 0..8 {
        let reaches_store = SERVERS.map(|at| pattern >> at & 1 == 1);
        let ended = stop_all(Without::Nothing, reaches_store);
        assert_eq!(ended.err(), None, "{reaches_store:?}");
    }
}

#[test]
fn last_backup_counts_as_complete_if_a_majority_reaches_the_store() {
    for lacking in [None, Some(LEADER), Some(1)] {
        let reaches_store = SERVERS.map(|at| Some(at) != lacking);
        let ended = stop_all(Without::Nothing, reaches_store).unwrap();
        assert!(ended.len() > 1 && ended.iter().all(World::counts_as_complete));
    }
}

#[test]
fn each_rule_is_needed() {
    for (without, violation) in [
        (Without::QuestionToLeader, Property::OrderlyStopLosesNothing),
        (Without::WholeLog, Property::CompleteBackupLacksNothing),
        (Without::Majority, Property::CompleteBackupLacksNothing),
    ] {
        let ended = stop_all(without, [false, true, true]);
        assert_eq!(ended.err(), Some(violation), "{without:?}");
    }
}

#[test]
fn server_that_lacks_writes_of_the_backup_stores_its_own_only_after_a_revert() {
    let newest = backup(position(3, 50));
    for (own, has_led_since, expected) in [
        (position(3, 40), false, LastBackup::Covered),
        (position(2, 60), false, LastBackup::Covered),
        (position(2, 40), true, LastBackup::StoreAfterRevert),
        (position(4, 40), false, LastBackup::StoreAfterRevert),
    ] {
        assert_eq!(last_backup(own, newest, has_led_since), expected, "{own:?}");
    }
}

#[test]
fn entries_that_were_never_committed_are_no_sign_of_a_revert() {
    let of_former_leader = Backup {
        committed: Some(position(3, 40)),
        ..backup(position(3, 50))
    };
    let decision = last_backup(position(4, 45), of_former_leader, true);
    assert_eq!(decision, LastBackup::Store);
}
