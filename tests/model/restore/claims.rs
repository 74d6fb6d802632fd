//! A cluster takes backups and replaces a server, machines are terminated, and groups of new servers
//! try to succeed it. Claims arrive late, and proposals fail at any step.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::decide::{Own, Stage, decide};
use super::history::{Claim, History, Name, Records, Server};
use super::observed;
use quorate::types::{ClusterId, RaftId};

/// Server 0 begins the first cluster, and this one may replace it.
const REPLACEMENT: usize = 1;
/// The servers that may bootstrap together. Two groups overlap, and one knows neither.
const GROUPS: [&[usize]; 3] = [&[2, 3], &[3], &[4]];
/// The first cluster, and two proposals.
const CLUSTERS_MAX: u128 = 3;
const TWO_CLUSTERS: &str = "two clusters with one history";
const REPEATED_INDEX: &str = "an index repeats";

/// A rule to leave out, or a limit of the surroundings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Without {
    /// The store refuses a second claim.
    Condition,
    /// The cloud confirms that the listed servers are gone.
    Cloud,
    /// A blank server counts only if it agrees to the proposal.
    Agreement,
    /// The leader lists a new server before that votes. A store that is down prevents this.
    TimelyList,
    /// The join sources list all servers, including stopped ones.
    Sources,
    /// A successor's indexes start far above the bucket's.
    Gap,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Seat {
    Unborn,
    Blank,
    Promised(ClusterId),
    Member(ClusterId),
    Terminated,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Plan {
    old: ClusterId,
    backup: Name,
    index: u64,
    agreeing: Vec<Server>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    seats: [Seat; 5],
    history: History,
    listed: BTreeMap<ClusterId, Vec<Server>>,
    plans: [Option<Plan>; 3],
    /// The claims that were sent, and have not arrived.
    sent: BTreeSet<(ClusterId, Claim)>,
    /// The last index of each cluster that has served.
    served: BTreeMap<ClusterId, u64>,
    clusters: u128,
}

fn server(at: usize) -> Server {
    Server {
        raft_id: RaftId::new(at.try_into().unwrap()),
        name: at.to_string(),
        machine: None,
    }
}

impl World {
    fn new() -> Self {
        let (first, blank) = (ClusterId::new(1), Seat::Blank);
        let mut history = History::default();
        history.backups.push(history.next_name(first, 1, 0));
        Self {
            seats: [Seat::Member(first), Seat::Unborn, blank, blank, blank],
            history,
            listed: [(first, vec![server(0)])].into(),
            plans: Default::default(),
            sent: BTreeSet::new(),
            // It has written since its backup.
            served: [(first, 3)].into(),
            clusters: 1,
        }
    }

    fn seat(&self, server: &Server) -> Seat {
        self.seats[server.name.parse::<usize>().unwrap()]
    }

    fn with(&self, seat: Seat) -> Vec<Server> {
        (0..5)
            .filter(|at| self.seats[*at] == seat)
            .map(server)
            .collect()
    }

    /// What a blank server concludes. It may believe an answer that is out of date.
    fn plan(&self, group: usize, without: &[Without]) -> Option<Plan> {
        let blank = (2..5).filter(|at| self.seats[*at] != Seat::Terminated);
        let own = Own::Blank(blank.map(|at| server(at).raft_id).collect());
        let view = |gone: &[Server]| {
            observed(own.clone(), &self.history, |cluster| Records {
                gone: gone.to_vec(),
                servers: self.listed.get(&cluster).cloned(),
                sources: Vec::new(),
            })
        };
        let mut stage = decide(&view(&[]));
        // No disk returns here, so the record of a loss needs no step of its own.
        if let Stage::AskCloud { servers, .. } = &stage {
            let are_gone = servers
                .iter()
                .all(|server| self.seat(server) == Seat::Terminated);
            let is_found = matches!(self.seats[REPLACEMENT], Seat::Member(_));
            let is_lost = (are_gone || without.contains(&Without::Cloud))
                && (!is_found || without.contains(&Without::Sources));
            stage = is_lost.then(|| decide(&view(servers)))?;
        }
        let Stage::Ready { old, agreeing } = stage else {
            return None;
        };
        let backup = self.history.source(old)?;
        (self.seats[GROUPS[group][0]] == Seat::Blank).then(|| Plan {
            index: if without.contains(&Without::Gap) {
                backup.index + 1
            } else {
                self.history.next_index()
            },
            old,
            backup,
            agreeing,
        })
    }

    fn propose(&mut self, group: usize, without: &[Without]) -> Option<()> {
        let (plan, members) = (self.plans[group].take()?, GROUPS[group]);
        let are_blank = members.iter().all(|at| self.seats[*at] == Seat::Blank);
        let is_agreed = plan.agreeing.iter().all(|it| self.seat(it) == Seat::Blank);
        let is_agreed = is_agreed || without.contains(&Without::Agreement);
        (are_blank && is_agreed && self.clusters < CLUSTERS_MAX).then_some(())?;
        self.clusters += 1;
        let successor = ClusterId::new(self.clusters);
        for at in members {
            self.seats[*at] = Seat::Promised(successor);
        }
        let claim = Claim {
            successor,
            servers: members.iter().copied().map(server).collect(),
            restores: Some(plan.backup),
            index: plan.index,
        };
        self.sent.insert((plan.old, claim));
        Some(())
    }

    fn reseat(&mut self, from: Seat, to: Seat) {
        self.seats = self.seats.map(|it| if it == from { to } else { it });
    }

    /// The steps of a cluster or a proposal.
    fn steps_of(&self, cluster: ClusterId, next: &mut impl FnMut(&dyn Fn(&mut Self))) {
        let (promised, member) = (Seat::Promised(cluster), Seat::Member(cluster));
        next(&|it| it.reseat(promised, Seat::Blank));
        let claim = self.history.origin(cluster);
        if claim.is_some() {
            next(&|it| it.reseat(promised, member));
        }
        if self.with(member).is_empty() {
            return;
        }
        next(&|it| drop(it.listed.insert(cluster, it.with(member))));
        match (self.served.get(&cluster), claim) {
            (None, Some(claim)) if self.listed.contains_key(&cluster) => {
                next(&|it| _ = it.served.insert(cluster, claim.index));
            }
            (Some(index), Some(_)) if self.history.newest(cluster).is_none() => {
                let name = self.history.next_name(cluster, *index, 0);
                next(&|it| it.history.backups.push(name));
            }
            _ => {}
        }
    }

    fn steps(&self, without: &[Without]) -> Vec<Self> {
        let mut all = Vec::new();
        let mut next = |step: &dyn Fn(&mut Self)| {
            all.push(self.clone());
            step(all.last_mut().unwrap());
        };
        for at in [0, REPLACEMENT, 3]
            .into_iter()
            .filter(|at| self.seats[*at] != Seat::Unborn)
        {
            next(&|it| it.seats[at] = Seat::Terminated);
        }
        if let (first @ Seat::Member(cluster), Seat::Unborn) =
            (self.seats[0], self.seats[REPLACEMENT])
        {
            next(&|it| {
                it.seats[REPLACEMENT] = first;
                if !without.contains(&Without::TimelyList) {
                    it.listed.insert(cluster, it.with(first));
                }
            });
        }
        for group in 0..GROUPS.len() {
            next(&|it| it.plans[group] = self.plan(group, without));
            next(&|it| _ = it.propose(group, without));
        }
        for sent @ (old, claim) in &self.sent {
            next(&|it| {
                it.sent.remove(sent);
                if !it.history.claims.contains_key(old) || without.contains(&Without::Condition) {
                    it.history.claims.insert(*old, claim.clone());
                }
            });
        }
        for cluster in 1..=self.clusters {
            self.steps_of(ClusterId::new(cluster), &mut next);
        }
        all
    }

    fn violation(&self) -> Option<&'static str> {
        let exists = |it: &u128| !self.with(Seat::Member(ClusterId::new(*it))).is_empty();
        if (1..=self.clusters).filter(exists).count() > 1 {
            return Some(TWO_CLUSTERS);
        }
        // A cluster that has served may have issued some more indexes.
        let mut indexes: Vec<u64> = self.served.values().copied().collect();
        indexes.sort_unstable();
        let repeats = indexes.windows(2).any(|it| it[1] <= it[0] + 1_000);
        repeats.then_some(REPEATED_INDEX)
    }
}

/// Returns the first violation, or else the most clusters that have served one after another.
fn search(without: &[Without]) -> Result<usize, &'static str> {
    let (mut seen, mut open) = (BTreeSet::new(), VecDeque::from([World::new()]));
    let mut most = 0;
    while let Some(world) = open.pop_front() {
        world.violation().map_or(Ok(()), Err)?;
        most = world.served.len().max(most);
        let steps = world.steps(without).into_iter();
        open.extend(steps.filter(|it| *it != world && seen.insert(it.clone())));
    }
    println!("without {without:?}: {} states", seen.len());
    Ok(most)
}

#[test]
fn one_cluster_continues_a_history_if_the_list_or_the_sources_show_all_servers() {
    for without in [Without::TimelyList, Without::Sources] {
        assert_eq!(search(&[without]), Ok(3), "{without:?}");
    }
}

#[test]
fn each_rule_is_needed() {
    for (without, violation) in [
        (&[Without::Condition][..], TWO_CLUSTERS),
        (&[Without::Cloud], TWO_CLUSTERS),
        (&[Without::Agreement], TWO_CLUSTERS),
        (&[Without::TimelyList, Without::Sources], TWO_CLUSTERS),
        (&[Without::Gap], REPEATED_INDEX),
    ] {
        assert_eq!(search(without), Err(violation), "{without:?}");
    }
}
