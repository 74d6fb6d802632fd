//! A model of succession: every order of commands, offers, joins and lost leaders, among an old
//! cluster, its successor and an unrelated cluster. It runs the real `consider` and `admit`.

use std::collections::BTreeSet;

use quorate_base::types::{ClusterId, RaftId};

use crate::bootstrap::{
    Admission, Follower, Ledger, Offer, Predecessors, Raft, ReplacementDecision, SenderCluster,
    admit, consider,
};

const OLD: ClusterId = ClusterId::new(1);
const NEW: ClusterId = ClusterId::new(2);
const OTHER: ClusterId = ClusterId::new(3);
const CLUSTERS: [ClusterId; 3] = [OLD, NEW, OTHER];

/// Indexes of the agents. The first three are a server of each cluster.
const NAMED: usize = 1;
const BLANK: usize = 3;
const CLIENT: usize = 4;

type Rule = fn(&Follower, &Offer) -> ReplacementDecision;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    agents: Vec<(Option<ClusterId>, Predecessors)>,
    /// The clusters that have a leader. All of them are reachable.
    led: BTreeSet<ClusterId>,
    /// Whether the operator has let the old cluster's clients follow.
    is_released: bool,
}

impl World {
    fn with(&self, change: impl FnOnce(&mut Self)) -> Self {
        let mut next = self.clone();
        change(&mut next);
        next
    }

    fn record(&mut self, at: usize, more: &Predecessors) {
        self.agents[at].1 = self.agents[at].1.merged(more);
    }

    /// The state after agent `at` has considered the offer of server `from`, or the broken invariant.
    fn offer(&self, rule: Rule, at: usize, from: usize) -> Result<Self, &'static str> {
        let (cluster, predecessors) = self.agents[from].clone();
        let has_leader = cluster.is_some_and(|it| self.led.contains(&it));
        let agent = Follower {
            is_server: at != CLIENT,
            cluster: self.agents[at].0,
            heard: CLUSTERS.into(),
            led: self.led.clone(),
        };
        match rule(
            &agent,
            &Offer {
                cluster,
                has_leader,
                predecessors,
            },
        ) {
            ReplacementDecision::Record(more) => Ok(self.with(|it| it.record(at, &more))),
            ReplacementDecision::Follow(_) if agent.is_server => {
                Err("a server changed its cluster")
            }
            ReplacementDecision::Follow(next) if next != NEW => {
                Err("followed a cluster that nobody named")
            }
            ReplacementDecision::Follow(_) if !self.is_released => Err("followed while held"),
            ReplacementDecision::Follow(_) if self.led.contains(&OLD) => {
                Err("left a cluster with a leader")
            }
            ReplacementDecision::Follow(next) => Ok(self.with(|it| it.agents[at].0 = Some(next))),
        }
    }

    fn steps(&self, rule: Rule) -> Result<Vec<Self>, &'static str> {
        let mut next = Vec::new();
        for cluster in CLUSTERS {
            next.push(self.with(|it| it.led = &it.led ^ &BTreeSet::from([cluster])));
            // A raft message of any cluster arrives at each server.
            for at in 0..CLIENT {
                let own = self.agents[at].0;
                let ledger = own.map_or_default(|own| Ledger::default().with_cluster(own));
                let sender = SenderCluster {
                    cluster,
                    has_committed: true,
                };
                match admit(&ledger, RaftId::new(1), Raft::Pristine, sender) {
                    Admission::Shut(_) => {}
                    _ if own.is_some_and(|own| own != cluster) => {
                        return Err("two clusters merged");
                    }
                    _ => next.push(self.with(|it| it.agents[at].0 = Some(cluster))),
                }
            }
        }
        for clients_follow in [false, true] {
            next.push(self.with(|it| {
                it.record(NAMED, &Predecessors::of(OLD, clients_follow));
                it.is_released |= clients_follow;
            }));
        }
        for (at, from) in (0..=CLIENT).flat_map(|at| (0..CLIENT).map(move |from| (at, from))) {
            next.push(self.offer(rule, at, from)?);
        }
        Ok(next)
    }
}

/// Visits every state, and returns them or the first broken invariant.
fn search(rule: Rule) -> Result<BTreeSet<World>, &'static str> {
    let clusters = [Some(OLD), Some(NEW), Some(OTHER), None, Some(OLD)];
    let mut open = vec![World {
        agents: clusters.map(|it| (it, Predecessors::default())).into(),
        led: CLUSTERS.into(),
        is_released: false,
    }];
    let mut seen = BTreeSet::new();
    while let Some(world) = open.pop() {
        if seen.insert(world.clone()) {
            open.extend(
                world
                    .steps(rule)?
                    .into_iter()
                    .filter(|it| !seen.contains(it)),
            );
        }
    }
    Ok(seen)
}

#[test]
fn only_leaderless_clients_follow_the_named_successor() {
    let states = search(consider).unwrap();
    assert!(states.iter().any(|it| it.agents[CLIENT].0 == Some(NEW)));
    let (cluster, invites) = (Some(NEW), Predecessors::of(OLD, true));
    let spread = (cluster, invites);
    assert!(states.iter().any(|it| it.agents[BLANK] == spread));
}

#[test]
fn model_detects_each_broken_rule() {
    let rows: [(Rule, &str); 3] = [
        (
            |agent, offer| {
                consider(
                    &Follower {
                        led: [].into(),
                        ..agent.clone()
                    },
                    offer,
                )
            },
            "left a cluster with a leader",
        ),
        (
            |agent, offer| {
                consider(
                    &Follower {
                        is_server: false,
                        ..agent.clone()
                    },
                    offer,
                )
            },
            "a server changed its cluster",
        ),
        (
            |agent, offer| match agent.cluster {
                None => ReplacementDecision::Record(offer.predecessors.clone()),
                Some(_) => consider(agent, offer),
            },
            "followed a cluster that nobody named",
        ),
    ];
    for (rule, broken) in rows {
        assert_eq!(search(rule).err(), Some(broken));
    }
}

#[test]
fn bytes_of_the_record_are_pinned() {
    quorate_formats::pin::<Predecessors>("record-predecessors");
}

#[test]
fn record_names_its_clusters_and_the_one_whose_clients_are_held() {
    let record = Predecessors::of(OLD, true).merged(&Predecessors::of(OTHER, false));
    assert_eq!(record.clusters(), [OLD, OTHER]);
    let follow = CLUSTERS.map(|cluster| record.clients_follow(cluster));
    assert_eq!(follow, [Some(true), None, Some(false)]);
    assert_eq!(record.held(), Some(OTHER));
    assert_eq!(record.to_string(), format!("{OLD}, {OTHER} (clients held)"));
}

#[test]
fn entry_stands_for_the_earlier_clusters_of_its_lineage_and_holds_their_clients() {
    let second = OLD.successor(0);
    let (third, fork) = (second.successor(0), OLD.successor(u128::MAX));
    let record = Predecessors::of(third, true);
    let follow = [OLD, fork, third.successor(0), OTHER].map(|id| record.clients_follow(id));
    assert_eq!(follow, [Some(true), Some(true), None, None]);
    let held = record.merged(&Predecessors::of(second, false));
    let follow = [OLD, second, third].map(|id| held.clients_follow(id));
    assert_eq!(follow, [Some(false), Some(false), Some(true)]);
    assert_eq!((held.latest(), held.names(OLD)), (Some(third), false));
}

#[test]
fn full_record_takes_no_further_cluster_but_still_lets_its_clients_follow() {
    let full = Predecessors::of_all((1..=70).map(ClusterId::new), false);
    let (kept, further) = (ClusterId::new(64), ClusterId::new(65));
    assert_eq!(full.len(), 64);
    assert!(full.names(kept) && full.contains(kept) && !full.contains(further));
    let merged = full.merged(&Predecessors::of_all([kept, further], true));
    let follow = [kept, further].map(|id| merged.clients_follow(id));
    assert_eq!(follow, [Some(true), None]);
}

/// What a server of the `own` cluster records of the successor's offer, which names these clusters.
fn recorded(own: Option<ClusterId>, led: &[ClusterId], named: &[ClusterId]) -> Vec<ClusterId> {
    let agent = Follower {
        is_server: true,
        cluster: own,
        heard: CLUSTERS.into(),
        led: led.iter().copied().collect(),
    };
    let offer = Offer {
        cluster: Some(NEW),
        has_leader: true,
        predecessors: Predecessors::of_all(named.iter().copied(), true),
    };
    match consider(&agent, &offer) {
        ReplacementDecision::Record(record) => record.clusters(),
        follow @ ReplacementDecision::Follow(_) => panic!("{follow:?}"),
    }
}

#[test]
fn server_records_only_named_clusters_without_a_leader_and_never_the_successor_itself() {
    for own in [Some(NEW), None] {
        assert_eq!(recorded(own, &[], &[OLD]), [OLD]);
        assert_eq!(recorded(own, &[OLD], &[OLD, OTHER]), [OTHER]);
        assert_eq!(recorded(own, &[], &[OLD, NEW]), [OLD]);
    }
}
