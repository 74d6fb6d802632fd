//! An operator recovers a cluster of three by hand, rightly or by mistake. Any server stops and returns,
//! a cut separates the first server from the others, and the bucket, if there is one, goes down.
//!
//! A cut looks to the first server exactly like the loss of the other two. The only assumption about time
//! is that a leader which reaches the bucket reads it while a challenge stands.

use std::collections::BTreeSet;

use super::{Property, after, search};

const SERVERS: usize = 3;
/// The first cluster, a recovery, and either a second recovery or the side that is kept against the first.
const CLUSTERS_MAX: usize = 3;

/// A rule that the agent may lack. Release 0.9 had none of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rule {
    /// A recovery from a disk challenges the old leader through the bucket.
    Challenge,
    /// A stored plan is checked when its server starts.
    CheckAtStart,
    /// A server without a leader does not vote while it knows of a successor.
    Abstain,
    /// The bucket's record stops a replaced cluster under every setting.
    ObeyBucket,
    /// A plan proposes nothing if the servers have writes that the successor lacks.
    OperatorChooses,
    /// The side that is kept gets a higher number, and the other side gives way to it.
    LastDecision,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Bucket {
    None,
    Up,
    Down,
}

/// The position of a cluster in [`World::clusters`].
type ClusterIndex = usize;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Server {
    is_up: bool,
    cluster: ClusterIndex,
    has_stored_plan: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
struct Cluster {
    voters: BTreeSet<usize>,
    replaces: BTreeSet<ClusterIndex>,
    /// The sides against which the operator has kept this one.
    given_up: BTreeSet<ClusterIndex>,
    has_leader: bool,
    /// Whether it has taken writes since another cluster has replaced it.
    has_own_writes: bool,
    /// Whether the bucket records it as replaced.
    is_replaced_in_bucket: bool,
    /// Whether its servers have read that record.
    is_stopped: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct World {
    lacks: Option<Rule>,
    servers: [Server; SERVERS],
    clusters: Vec<Cluster>,
    is_cut: bool,
    bucket: Bucket,
    /// The cluster that the bucket belongs to.
    owner: ClusterIndex,
    is_forced: bool,
    /// The side that the operator has kept last, and the side that was given up then.
    last_decision: Option<(ClusterIndex, ClusterIndex)>,
    /// Set by the step that has broken a property.
    broken: Option<Property>,
}

impl World {
    fn new(bucket: Bucket, lacks: Option<Rule>, is_forced: bool) -> Self {
        let server = Server {
            is_up: true,
            cluster: 0,
            has_stored_plan: false,
        };
        let first = Cluster {
            voters: (0..SERVERS).collect(),
            has_leader: true,
            ..Cluster::default()
        };
        Self {
            lacks,
            servers: [server; SERVERS],
            clusters: vec![first],
            is_cut: false,
            bucket,
            owner: 0,
            is_forced,
            last_decision: None,
            broken: None,
        }
    }

    fn has(&self, rule: Rule) -> bool {
        self.lacks != Some(rule)
    }

    /// The running servers that `from` reaches, including itself.
    fn reached_by(&self, from: usize) -> impl Iterator<Item = usize> {
        let is_beyond_cut = move |other: usize| self.is_cut && (from == 0) != (other == 0);
        (0..SERVERS).filter(move |other| self.servers[*other].is_up && !is_beyond_cut(*other))
    }

    /// The servers of its own cluster that `from` reaches.
    fn side_of(&self, from: usize) -> Vec<usize> {
        let own = self.servers[from].cluster;
        let reached = self.reached_by(from);
        reached
            .filter(|other| self.servers[*other].cluster == own)
            .collect()
    }

    /// The other clusters of which `from` reaches a server.
    fn others_met_by(&self, from: usize) -> BTreeSet<ClusterIndex> {
        let met = self.reached_by(from).map(|at| self.servers[at].cluster);
        met.filter(|other| *other != self.servers[from].cluster)
            .collect()
    }

    fn has_replaced(&self, later: ClusterIndex, earlier: ClusterIndex) -> bool {
        self.clusters[later].replaces.contains(&earlier)
            && !self.clusters[earlier].replaces.contains(&later)
    }

    fn successor_met_by(&self, from: usize) -> Option<ClusterIndex> {
        let own = self.servers[from].cluster;
        let mut met = self.others_met_by(from).into_iter();
        met.find(|other| self.has_replaced(*other, own))
    }

    fn has_quorum(&self, from: usize) -> bool {
        let voters = &self.clusters[self.servers[from].cluster].voters;
        let mut side = self.side_of(from);
        side.retain(|at| voters.contains(at) && !self.servers[*at].has_stored_plan);
        self.servers[from].is_up && side.len() * 2 > voters.len()
    }

    fn follows_leader(&self, from: usize) -> bool {
        self.clusters[self.servers[from].cluster].has_leader && self.has_quorum(from)
    }

    fn serves(&self, cluster: ClusterIndex) -> bool {
        self.clusters[cluster].has_leader && !self.clusters[cluster].is_stopped
    }

    /// Whether `from` could find out that its cluster was recovered elsewhere.
    fn can_know_of_recovery(&self, from: usize) -> bool {
        let own = &self.clusters[self.servers[from].cluster];
        let is_recorded = self.bucket == Bucket::Up && own.is_replaced_in_bucket;
        is_recorded || self.successor_met_by(from).is_some()
    }

    fn elect(&mut self, candidate: usize) {
        let own = self.servers[candidate].cluster;
        if self.clusters[own].has_leader || !self.has_quorum(candidate) {
            return;
        }
        if self.can_know_of_recovery(candidate) {
            if self.has(Rule::Abstain) {
                return;
            }
            self.broken = Some(Property::ReturningServersElectNobody);
        }
        self.clusters[own].has_leader = true;
    }

    /// What follows by itself, and soon, from the last step.
    fn settle(&mut self) {
        loop {
            let before = self.clone();
            self.give_way();
            self.update_leaders();
            if *self == before {
                return;
            }
        }
    }

    /// The servers of a side that was given up join the side that was kept.
    fn give_way(&mut self) {
        for at in 0..SERVERS {
            let own = self.servers[at].cluster;
            let mut met = self.others_met_by(at).into_iter();
            let kept = met.find(|other| {
                let has_given_up = self.clusters[*other].given_up.contains(&own);
                has_given_up && self.has_replaced(*other, own) && self.serves(*other)
            });
            if let Some(kept) = kept.filter(|_| self.servers[at].is_up) {
                self.join(at, kept);
            }
        }
    }

    fn update_leaders(&mut self) {
        for cluster in 0..self.clusters.len() {
            let has_quorum =
                (0..SERVERS).any(|at| self.servers[at].cluster == cluster && self.has_quorum(at));
            let reads_bucket = self.bucket == Bucket::Up && self.has(Rule::ObeyBucket);
            let is_replaced = self
                .clusters
                .iter()
                .any(|any| any.replaces.contains(&cluster));
            let now = &mut self.clusters[cluster];
            now.has_leader &= has_quorum;
            now.is_stopped |= now.has_leader && now.is_replaced_in_bucket && reads_bucket;
            now.has_own_writes |= now.has_leader && !now.is_stopped && is_replaced;
        }
    }

    fn join(&mut self, at: usize, cluster: ClusterIndex) {
        self.servers[at].cluster = cluster;
        self.servers[at].has_stored_plan = false;
    }

    /// Lets the servers that `at` reaches go on under a new id, unless a leader objects.
    fn continue_from(&mut self, at: usize, given_up: Option<ClusterIndex>, is_checked: bool) {
        let own = self.servers[at].cluster;
        let challenges = is_checked && self.has(Rule::Challenge);
        if self.clusters.len() == CLUSTERS_MAX
            || challenges && self.bucket == Bucket::Down && !self.is_forced
        {
            return;
        }
        let is_owner_held = self.owner == own && self.follows_leader(at);
        let is_owner_present = is_owner_held || given_up == Some(self.owner);
        let is_challenged = self.bucket == Bucket::Up && !is_owner_present;
        if is_challenged && self.serves(self.owner) {
            if challenges {
                return;
            }
            self.broken = Some(Property::LivingClusterGetsNoSuccessor);
        }
        let mut next = Cluster {
            voters: [at].into(),
            replaces: self.clusters[own].replaces.clone(),
            given_up: self.clusters[own].given_up.clone(),
            has_leader: true,
            ..Cluster::default()
        };
        next.replaces.extend(given_up.into_iter().chain([own]));
        next.given_up.extend(given_up);
        let successor = self.clusters.len();
        if is_challenged {
            next.replaces.insert(self.owner);
            self.clusters[self.owner].is_replaced_in_bucket = true;
            self.owner = successor;
        }
        self.clusters.push(next);
        for survivor in self.side_of(at) {
            self.join(survivor, successor);
        }
    }

    /// The operator applies the plan that the command proposes without a flag.
    fn apply_proposal(&mut self, at: usize) {
        let own = self.servers[at].cluster;
        let Some(successor) = self.successor_met_by(at) else {
            if !self.has_quorum(at) && self.others_met_by(at).is_empty() {
                self.continue_from(at, None, true);
            }
            return;
        };
        if self.clusters[own].has_own_writes {
            if self.has(Rule::OperatorChooses) {
                return;
            }
            self.broken = Some(Property::OnlyTheOperatorGivesWritesUp);
        }
        for server in self.side_of(at) {
            self.join(server, successor);
        }
    }

    /// The operator keeps the side of `at`, and gives the `other` one up.
    fn keep(&mut self, at: usize, other: ClusterIndex) {
        let own = self.servers[at].cluster;
        if !self.has(Rule::LastDecision) {
            self.clusters[own].replaces.insert(other);
        } else if self.has_replaced(own, other) && self.follows_leader(at) && self.serves(own) {
            self.clusters[own].given_up.insert(other);
        } else {
            let before = self.clusters.len();
            self.continue_from(at, Some(other), true);
            if self.clusters.len() == before {
                return;
            }
        }
        self.last_decision = Some((self.servers[at].cluster, other));
    }

    fn start_with_stored_plan(&mut self, at: usize) {
        self.servers[at].is_up = true;
        self.servers[at].has_stored_plan = false;
        if !self.has(Rule::CheckAtStart) {
            let own = self.servers[at].cluster;
            if self.serves(own) && self.has_quorum(at) {
                self.broken = Some(Property::LivingClusterGetsNoSuccessor);
            }
            self.continue_from(at, None, false);
        } else if !self.has_quorum(at) && self.others_met_by(at).is_empty() {
            self.continue_from(at, None, true);
        }
    }

    fn steps(&self) -> Vec<Self> {
        let mut all = vec![after(self, |world| world.is_cut ^= true)];
        match self.bucket {
            Bucket::None => {}
            Bucket::Up => all.push(after(self, |world| world.bucket = Bucket::Down)),
            Bucket::Down => all.push(after(self, |world| world.bucket = Bucket::Up)),
        }
        for (at, server) in self.servers.iter().enumerate() {
            if server.is_up {
                all.push(after(self, |world| world.servers[at].is_up = false));
                all.push(after(self, |world| world.elect(at)));
            } else if server.has_stored_plan {
                all.push(after(self, |world| world.start_with_stored_plan(at)));
            } else {
                all.push(after(self, |world| world.servers[at].is_up = true));
            }
        }
        // The last two servers are alike, so the operator uses only one of them.
        for at in [0, 1] {
            if self.servers[at].is_up {
                all.push(after(self, |world| world.apply_proposal(at)));
                let others = self.others_met_by(at).into_iter();
                all.extend(others.map(|other| after(self, |world| world.keep(at, other))));
            } else if self.clusters.len() == 1 && self.reached_by(at).next().is_none() {
                all.push(after(self, |world| {
                    world.servers[at].has_stored_plan = true;
                }));
            }
        }
        all.iter_mut().for_each(Self::settle);
        all
    }

    fn violation(&self) -> Option<Property> {
        let ignores_bucket = |cluster: ClusterIndex| {
            self.bucket == Bucket::Up
                && self.clusters[cluster].is_replaced_in_bucket
                && self.serves(cluster)
        };
        if (0..self.clusters.len()).any(ignores_bucket) {
            return Some(Property::OneClusterServes);
        }
        if let Some((kept, given_up)) = self.last_decision {
            let meets_kept_side = |at: usize| {
                let server = self.servers[at];
                server.is_up && server.cluster == given_up && self.others_met_by(at).contains(&kept)
            };
            if self.serves(kept) && (0..SERVERS).any(meets_kept_side) {
                return Some(Property::LastDecisionWins);
            }
        }
        self.broken
    }

    fn serving(&self) -> usize {
        (0..self.clusters.len())
            .filter(|cluster| self.serves(*cluster))
            .count()
    }
}

fn explore(bucket: Bucket, lacks: Option<Rule>, is_forced: bool) -> Result<Vec<World>, Property> {
    let first = World::new(bucket, lacks, is_forced);
    search(first, World::steps, World::violation).map(Vec::from_iter)
}

/// The manual lists the cases with two clusters, which no design can prevent.
#[test]
fn without_a_bucket_a_cut_can_make_two_clusters_and_the_operator_settles_them() {
    let worlds = explore(Bucket::None, None, false).unwrap();
    assert!(worlds.iter().any(|world| world.serving() > 1));
    assert!(worlds.iter().any(|world| world.last_decision.is_some()));
}

#[test]
fn with_a_bucket_two_clusters_serve_only_while_it_is_down() {
    let mut split = explore(Bucket::Up, None, false).unwrap();
    split.retain(|world| world.serving() > 1 && world.last_decision.is_none());
    assert!(!split.is_empty());
    assert!(split.iter().all(|world| world.bucket == Bucket::Down));
}

#[test]
#[ignore = "takes several seconds: just model"]
fn force_overrules_only_a_bucket_that_is_down() {
    let worlds = explore(Bucket::Up, None, true).unwrap();
    let is_split = |world: &World| world.serving() > 1 && world.bucket == Bucket::Up;
    assert!(worlds.iter().any(is_split));
}

#[test]
fn each_rule_of_a_recovery_by_hand_is_needed() {
    use Property::{
        LastDecisionWins, LivingClusterGetsNoSuccessor, OneClusterServes,
        OnlyTheOperatorGivesWritesUp, ReturningServersElectNobody,
    };
    for (rule, bucket, property) in [
        (Rule::Challenge, Bucket::Up, LivingClusterGetsNoSuccessor),
        (
            Rule::CheckAtStart,
            Bucket::None,
            LivingClusterGetsNoSuccessor,
        ),
        (Rule::Abstain, Bucket::None, ReturningServersElectNobody),
        (Rule::ObeyBucket, Bucket::Up, OneClusterServes),
        (
            Rule::OperatorChooses,
            Bucket::None,
            OnlyTheOperatorGivesWritesUp,
        ),
        (Rule::LastDecision, Bucket::None, LastDecisionWins),
    ] {
        let found = explore(bucket, Some(rule), false).err();
        assert_eq!(found, Some(property), "{rule:?}");
    }
}
