//! Three voters lose machines, hand their data over, or return with their disks on new machines. Each
//! read and write of the store is a step of its own, and the cloud's word may be out of date.

use std::collections::{BTreeSet, VecDeque};

use quorate::types::{ClusterId, RaftId};

use super::decide::{Own, Return, Stage, Survivor, decide, may_return};
use super::history::{History, Machine, Records, Server};
use super::observed;

const OLD: ClusterId = ClusterId::new(1);
/// The index of each voter's data, and that of the backup, which one voter lags behind.
const INDEXES: [u64; 3] = [1, 3, 4];
const BACKUP_INDEX: u64 = 2;
const TWO_CLUSTERS: &str = "a returned disk serves beside the successor";
const OLDER_DATA: &str = "the successor lacks a survivor's or the backup's data";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Without {
    Nothing,
    /// A returned server waits until the list has its new machine.
    Listing,
    /// A returned server looks for the record of its loss.
    Record,
    /// A survivor stores its data only if that is newer.
    Comparison,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Voter {
    Running,
    HandedOver,
    Terminated,
    /// Its disk is on a new machine. It has found that machine in the list, or not yet.
    Returned {
        is_listed: bool,
    },
    ServingAgain,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    voters: [Voter; 3],
    history: History,
    listed: Vec<Server>,
    gone: BTreeSet<Server>,
    /// The records of losses that are on their way to the store.
    sent: BTreeSet<Server>,
    /// The index of the data in the newest backup, and in the successor.
    stored: u64,
    restored: Option<u64>,
}

fn server(at: usize, machine: Option<&str>) -> Server {
    let machine = machine.map(|id| Machine {
        cloud: String::new(),
        scope: String::new(),
        id: id.to_owned(),
    });
    Server {
        raft_id: RaftId::new(at.try_into().unwrap()),
        name: String::new(),
        machine,
    }
}

fn first_servers() -> Vec<Server> {
    (0..3).map(|at| server(at, Some("first"))).collect()
}

impl World {
    fn those(&self, is_so: impl Fn(Voter) -> bool) -> Vec<usize> {
        (0..3).filter(|at| is_so(self.voters[*at])).collect()
    }

    /// Decides, and carries out what blank servers and survivors share.
    fn decide(&mut self, own: Own) -> Stage {
        let mut seen = observed(own, &self.history, |_| Records {
            gone: self.gone.iter().cloned().collect(),
            servers: Some(self.listed.clone()),
            sources: Vec::new(),
        });
        let ended = self.those(|voter| !matches!(voter, Voter::Running | Voter::HandedOver));
        seen.confirmed = ended
            .into_iter()
            .map(|at| server(at, Some("first")))
            .collect();
        let stage = decide(&seen);
        if let Stage::RecordLoss { servers, .. } = &stage {
            self.sent.extend(servers.iter().cloned());
        }
        stage
    }

    /// The survivor reaches no disk that has returned, which is the worst case.
    fn survive(&mut self, at: usize, without: Without) {
        let running = self.those(|voter| voter == Voter::Running).into_iter();
        let answering = running.map(|at| server(at, None).raft_id).collect();
        let own = Own::Survivor(Survivor {
            cluster: OLD,
            voters: first_servers(),
            answering,
        });
        if self.decide(own) != Stage::HandOver {
            return;
        }
        if INDEXES[at] > self.history.least_index(OLD) || without == Without::Comparison {
            self.history
                .backups
                .push(self.history.next_name(OLD, INDEXES[at], 0));
            self.stored = INDEXES[at];
        }
        self.voters[at] = Voter::HandedOver;
        self.sent.insert(server(at, None));
    }

    fn step_of_voter(&mut self, at: usize, without: Without) {
        let moved = server(at, Some("second"));
        match self.voters[at] {
            Voter::Running => self.survive(at, without),
            Voter::Terminated => self.voters[at] = Voter::Returned { is_listed: false },
            Voter::Returned { is_listed: false } => {
                let is_listed = may_return(&moved, &self.listed, &[]) == Return::Serve
                    || without == Without::Listing;
                self.voters[at] = Voter::Returned { is_listed };
            }
            Voter::Returned { is_listed: true } => {
                let gone: Vec<_> = self.gone.iter().cloned().collect();
                if may_return(&moved, &[], &gone) != Return::GivenUp || without == Without::Record {
                    self.voters[at] = Voter::ServingAgain;
                }
            }
            Voter::HandedOver | Voter::ServingAgain => {}
        }
    }

    fn steps(&self, without: Without) -> Vec<Self> {
        let mut all = Vec::new();
        let mut next = |step: &dyn Fn(&mut Self)| {
            all.push(self.clone());
            step(all.last_mut().unwrap());
        };
        let has_leader = self
            .those(|voter| matches!(voter, Voter::HandedOver | Voter::Terminated))
            .len()
            < 2;
        for at in 0..3 {
            next(&|world| world.step_of_voter(at, without));
            match self.voters[at] {
                Voter::Running => next(&|world| world.voters[at] = Voter::Terminated),
                Voter::Returned { .. } if has_leader => {
                    next(&|world| world.listed[at] = server(at, Some("second")));
                }
                _ => {}
            }
        }
        for record in &self.sent {
            next(&|world| world.gone.extend(world.sent.take(record)));
        }
        next(&|world| {
            if matches!(
                world.decide(Own::Blank(BTreeSet::new())),
                Stage::Ready { .. }
            ) {
                world.restored.get_or_insert(world.stored);
            }
        });
        all
    }

    fn violation(&self) -> Option<&'static str> {
        let restored = self.restored?;
        if self.voters.contains(&Voter::ServingAgain) {
            return Some(TWO_CLUSTERS);
        }
        let survivors = self.those(|voter| matches!(voter, Voter::Running | Voter::HandedOver));
        let newest = survivors
            .into_iter()
            .map(|at| INDEXES[at])
            .fold(BACKUP_INDEX, u64::max);
        (restored < newest).then_some(OLDER_DATA)
    }
}

/// Returns the first violation, or else the indexes that a successor has begun with.
fn search(without: Without) -> Result<BTreeSet<u64>, &'static str> {
    let mut history = History::default();
    history
        .backups
        .push(history.next_name(OLD, BACKUP_INDEX, 0));
    let mut open = VecDeque::from([World {
        voters: [Voter::Running; 3],
        history,
        listed: first_servers(),
        gone: BTreeSet::new(),
        sent: BTreeSet::new(),
        stored: BACKUP_INDEX,
        restored: None,
    }]);
    let mut seen = BTreeSet::new();
    while let Some(world) = open.pop_front() {
        world.violation().map_or(Ok(()), Err)?;
        let steps = world.steps(without).into_iter();
        open.extend(steps.filter(|next| *next != world && seen.insert(next.clone())));
    }
    println!("without {without:?}: {} states", seen.len());
    Ok(seen.iter().filter_map(|world| world.restored).collect())
}

#[test]
fn successor_has_the_newest_data_and_no_returned_disk_serves_beside_it() {
    assert_eq!(search(Without::Nothing), Ok([2, 3, 4].into()));
}

#[test]
fn each_rule_is_needed() {
    assert_eq!(search(Without::Listing), Err(TWO_CLUSTERS));
    assert_eq!(search(Without::Record), Err(TWO_CLUSTERS));
    assert_eq!(search(Without::Comparison), Err(OLDER_DATA));
}
