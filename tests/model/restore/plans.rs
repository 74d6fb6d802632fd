//! An operator recovers a cluster of four voters while any server stops or returns, and every quorum
//! takes writes. The command may be interrupted at any step, and run again.

use std::collections::BTreeSet;

use quorate_backup::recovery::{
    Choice, CloudAnswer, Continuation, Facts, Member, Plan, Summary, Survivor, plan,
};
use quorate_backup::{Position, Server};
use quorate_base::types::{ClusterId, RaftId};

use super::{FIRST, Property, after, search};

const VOTERS: usize = 4;
const WRITES_MAX: u64 = 2;
const SUCCESSOR: ClusterId = ClusterId::new(2);

/// A rule that the agent may lack.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rule {
    Hold,
    PlanAgain,
    CompareLogs,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Voter {
    is_up: bool,
    is_held: bool,
    has_followed: bool,
    log: u64,
}

/// The plan that the operator has read.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Agreed {
    digest: String,
    survivors: BTreeSet<usize>,
    best: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Command {
    Idle,
    /// These survivors are still to be held.
    Holding(Agreed, BTreeSet<usize>),
    Checked(Agreed),
    Continued(Agreed),
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    voters: [Voter; VOTERS],
    command: Command,
}

fn raft_id(at: usize) -> RaftId {
    RaftId::new(at.try_into().unwrap())
}

impl World {
    /// The servers of the old cluster that answer.
    fn answering(&self) -> BTreeSet<usize> {
        let is_old = |at: &usize| match &self.command {
            Command::Continued(agreed) => *at != agreed.best && !self.voters[*at].has_followed,
            _ => true,
        };
        let up = (0..VOTERS).filter(|at| self.voters[*at].is_up);
        up.filter(is_old).collect()
    }

    fn facts(&self) -> Facts {
        let survivor = |at: usize| Survivor {
            cluster: FIRST,
            raft_id: raft_id(at),
            name: at.to_string(),
            position: Position::at(self.voters[at].log),
            voters: (0..VOTERS)
                .map(|at| (raft_id(at), at.to_string()))
                .collect(),
            is_listed: true,
            has_leader: false,
            is_held: self.voters[at].is_held,
            continued: None,
        };
        let member = Member {
            cluster: FIRST,
            servers: self.answering().into_iter().map(survivor).collect(),
            unasked: Vec::new(),
            summary: Summary::default(),
            known_successor: None,
            others: [].into(),
            has_moved: false,
            is_fenced: false,
            obeys_store: false,
            awaits_restore: false,
            has_data: true,
        };
        Facts {
            own: Server {
                raft_id: raft_id(0),
                name: String::new(),
                machine: None,
            },
            member: Some(member),
            manifest: None,
            newest: None,
            store_error: None,
            backup_elsewhere: None,
            set_aside: None,
            has_other_sources: false,
            cloud: CloudAnswer::Disabled,
            strangers: BTreeSet::new(),
            running: Vec::new(),
            held: BTreeSet::new(),
            released: BTreeSet::new(),
        }
    }

    /// A quorum elects the server with the best log, which sends that log and one more write.
    fn write(&mut self) {
        let mut quorum = self.answering();
        quorum.retain(|at| !self.voters[*at].is_held);
        let last = quorum.iter().map(|at| self.voters[*at].log).max();
        if let Some(last) = last.filter(|last| *last < WRITES_MAX && quorum.len() * 2 > VOTERS) {
            for at in quorum {
                self.voters[at].log = last + 1;
            }
        }
    }

    fn release(&mut self) {
        for at in self.answering() {
            self.voters[at].is_held = false;
        }
        self.command = Command::Idle;
    }

    /// The command's next step.
    fn advance(&mut self, lacks: Option<Rule>) {
        let facts = self.facts();
        let planned = plan(&facts, Choice::default()).ok();
        match (self.command.clone(), planned) {
            (Command::Idle, Some(Plan::Release)) => self.release(),
            (Command::Idle, Some(planned)) => {
                let best = facts.member.as_ref().and_then(Member::best).unwrap();
                let agreed = Agreed {
                    digest: planned.digest(),
                    survivors: self.answering(),
                    best: best.name.parse().unwrap(),
                };
                self.command = Command::Holding(agreed, self.answering());
            }
            (Command::Holding(agreed, mut left), planned) => match left.pop_first() {
                Some(at) if self.voters[at].is_up => {
                    self.voters[at].is_held = lacks != Some(Rule::Hold);
                    self.command = Command::Holding(agreed, left);
                }
                None if lacks == Some(Rule::PlanAgain)
                    || planned.is_some_and(|again| again.digest() == agreed.digest) =>
                {
                    self.command = Command::Checked(agreed);
                }
                _ => self.release(),
            },
            (Command::Checked(agreed), _) if self.voters[agreed.best].is_up => {
                self.command = Command::Continued(agreed);
            }
            _ => {}
        }
    }

    /// A server of the old cluster meets the successor.
    fn follow(&mut self, at: usize, best: usize, lacks: Option<Rule>) {
        let continued = Continuation {
            from: FIRST,
            to: SUCCESSOR,
            last: Some((self.voters[best].log, 1)),
            at_ms: 0,
        };
        let is_covered = continued.covers(FIRST, Some((self.voters[at].log, 1)))
            || lacks == Some(Rule::CompareLogs);
        let is_minority = self.answering().len() * 2 <= VOTERS;
        self.voters[at].has_followed = self.voters[at].is_held || is_covered && is_minority;
    }

    fn steps(&self, lacks: Option<Rule>) -> Vec<Self> {
        let mut all = vec![after(self, Self::write)];
        all.extend((0..VOTERS).map(|at| after(self, |world| world.voters[at].is_up ^= true)));
        if let Command::Continued(agreed) = &self.command {
            let follows = |at| after(self, |world| world.follow(at, agreed.best, lacks));
            all.extend(self.answering().into_iter().map(follows));
        } else {
            all.push(after(self, |world| world.advance(lacks)));
            all.push(after(self, |world| world.command = Command::Idle));
        }
        all
    }

    fn violation(&self) -> Option<Property> {
        let Command::Continued(agreed) = &self.command else {
            return None;
        };
        let is_ahead = |voter: &Voter| voter.log > self.voters[agreed.best].log;
        let has_lost_writes =
            |voter: &Voter| voter.has_followed && !voter.is_held && is_ahead(voter);
        if agreed
            .survivors
            .iter()
            .any(|at| is_ahead(&self.voters[*at]))
        {
            Some(Property::PlanKeepsWhatItShows)
        } else {
            let is_lost = self.voters.iter().any(has_lost_writes);
            is_lost.then_some(Property::FollowerLosesNothing)
        }
    }
}

fn explore(lacks: Option<Rule>) -> Result<BTreeSet<World>, Property> {
    let first = World {
        voters: [Voter::default(); VOTERS],
        command: Command::Idle,
    };
    search(first, |world| world.steps(lacks), World::violation)
}

#[test]
fn successor_has_every_write_of_the_servers_that_were_shown_or_that_follow_unasked() {
    let worlds = explore(None).unwrap();
    let mut voters = worlds.iter().flat_map(|world| world.voters);
    assert!(voters.any(|voter| voter.has_followed && !voter.is_held && voter.log == WRITES_MAX));
}

#[test]
fn each_rule_of_a_recovery_is_needed() {
    for (rule, property) in [
        (Rule::Hold, Property::PlanKeepsWhatItShows),
        (Rule::PlanAgain, Property::PlanKeepsWhatItShows),
        (Rule::CompareLogs, Property::FollowerLosesNothing),
    ] {
        assert_eq!(explore(Some(rule)).err(), Some(property), "{rule:?}");
    }
}
