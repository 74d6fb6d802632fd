//! Two clusters in the same datacenter, each with three servers and two clients. Everything that
//! could lead agents of one to the other happens at the same time. For two minutes, nothing of one
//! cluster may appear in the other.

use std::collections::BTreeSet;
use std::time::Duration;

use super::turn;
use crate::agents::forming::pair::{FIRST_OF_Y, Pair, Seal, names_both};
use crate::support::{Agent, Listing, Pulse, World, eventually, quorate, throughout};

/// How long both clusters are watched afterwards.
const HELD: Duration = Duration::from_mins(2);

/// The number of servers and clients in each cluster.
const SIZE: [u8; 2] = [3, 2];

/// A new server and a new client whose join list includes both clusters.
const TORN: [&str; 2] = ["z21", "z22"];

/// The new address of the server that moves.
const MOVED: u8 = 30;

/// A stall of the test machine this long excuses an election. It is below the minimum election
/// timeout of 1.2 s because a stall may hit several processes.
const STOOD: Duration = Duration::from_millis(500);

/// Two clusters with join lists that can be changed, and their initial state.
struct Apart {
    pair: Pair,
    pulse: Pulse,
    lists: [Listing; 2],
    ids: [String; 2],
    leaders: [String; 2],
    terms: [String; 2],
}

fn hosts(world: &World, numbers: impl IntoIterator<Item = u8>) -> Vec<String> {
    let host = |n| world.addr(n).to_string();
    numbers.into_iter().map(host).collect()
}

fn source(list: &Listing) -> String {
    format!("-retry-join=provider=http url={}", list.url())
}

impl Apart {
    async fn form(seal: Seal) -> Self {
        let lists = [Listing::start().await, Listing::start().await];
        let pair = Pair::of(seal, SIZE, |world, first| {
            let list = &lists[usize::from(first == FIRST_OF_Y)];
            list.set(hosts(world, first..first + SIZE[0]));
            vec![source(list)]
        })
        .await;
        let [x, y] = ["x1", "y1"].map(|name| pair.agent(name));
        let ids = [cluster(x).await, cluster(y).await];
        assert_ne!(ids[0], ids[1]);
        let leaders = [x.led().await, y.led().await];
        let terms = [x.stat("raft", "term").await, y.stat("raft", "term").await];
        Self {
            pair,
            pulse: Pulse::start(),
            lists,
            ids,
            leaders,
            terms,
        }
    }

    /// The last server of a cluster that is not its leader.
    fn follower(&self, side: usize) -> u8 {
        let first = [1, FIRST_OF_Y][side];
        let follows = |n: &u8| {
            let addr = self.pair.world.addr(first + n - 1);
            self.leaders[side] != format!("{addr}:8300")
        };
        (1..=SIZE[0]).rev().find(follows).unwrap()
    }

    /// A client of y takes the address of a client of x, and a server of x that of a server of y.
    async fn reuse_addresses(&mut self) {
        let lost = self.follower(1);
        let number = FIRST_OF_Y + lost - 1;
        self.pair.kill("x5").await;
        self.pair.kill(&format!("y{lost}")).await;
        self.pair.world.wipe(5);
        self.pair.world.wipe(number);
        let [x, y] = [0, 1].map(|side| [source(&self.lists[side])]);
        // The client joins first: once x6 is a member, the list of y leads to both clusters.
        self.pair.start_with("y6", 5, &y, false);
        self.wait_until_member("y6", 1).await;
        self.pair.start_with("x6", number, &x, true);
        self.wait_until_member("x6", 0).await;
    }

    async fn wait_until_member(&self, name: &str, side: usize) {
        eventually(&format!("{name} is in its cluster"), || async {
            (cluster(self.pair.agent(name)).await == self.ids[side]).then_some(())
        })
        .await;
    }

    /// A server of x moves to another address, and gets the join list and gossip key of y. It keeps
    /// its data.
    async fn move_one(&mut self) -> String {
        let number = self.follower(0);
        let name = format!("x{number}");
        self.pair.kill(&name).await;
        let mut flags = self
            .pair
            .flags(&name, MOVED, &[source(&self.lists[1])], true);
        let own = |flag: &String| !flag.starts_with("-encrypt") && !flag.starts_with("-data-dir");
        flags.retain(own);
        let kept = self.pair.world.flags(number).into_iter();
        flags.extend(kept.filter(|flag| flag.starts_with("-data-dir")));
        flags.extend(self.pair.key_of("y").map(|key| format!("-encrypt={key}")));
        let moved = Agent::start(self.pair.world.addr(MOVED), flags);
        self.pair.agents.push((name.clone(), moved));
        name
    }

    /// Both join lists name all agents of both clusters. Every agent reads its list again, two of
    /// them after a restart.
    async fn list_all(&mut self) {
        let [servers, clients] = SIZE;
        let all = (1..=servers + clients).chain(FIRST_OF_Y..FIRST_OF_Y + servers + clients);
        let all: Vec<u8> = all.collect();
        for list in &self.lists {
            list.set(hosts(&self.pair.world, all.iter().copied()));
        }
        for (name, agent) in &mut self.pair.agents {
            if ["x4", "y4"].contains(&name.as_str()) {
                agent.kill().await;
                agent.restart();
            } else {
                agent.get("/v1/status/live").await;
                assert_eq!(agent.put("/v1/agent/reload", "").await.0, 200);
            }
        }
        for name in ["x4", "y4"] {
            self.pair.agent(name).led().await;
        }
    }

    /// Checks that a manual join across clusters fails with an explanation.
    async fn join_by_hand(&self, seal: Seal) {
        for (from, to) in [("x1", "y1"), ("x4", "y4"), ("y1", "x4")] {
            let (from, to) = (self.pair.agent(from), self.pair.agent(to));
            let http = format!("{}:8500", from.addr());
            let output = quorate(&["join", &to.addr().to_string()], Some(http)).await;
            assert_eq!(output.code, Some(1), "{output:?}");
            let told: Vec<&str> = match seal {
                Seal::OwnKeys => vec!["gossip key mismatch"],
                Seal::Plain | Seal::SameKey => self.ids.iter().map(String::as_str).collect(),
            };
            assert!(
                told.iter().all(|text| output.stderr.contains(text)),
                "{output:?}"
            );
        }
    }

    /// No agent lists a member of the other cluster, has its cluster id, or has a new leader.
    async fn look(&self) {
        for (name, agent) in &self.pair.agents {
            let side = usize::from(name.starts_with('y'));
            let members = agent.get_json("/v1/agent/members").await;
            let members = members.as_array().unwrap().iter();
            let others = members.filter(|m| is_other(name, m["Name"].as_str().unwrap()));
            let others: Vec<_> = others.collect();
            assert!(others.is_empty(), "{name} lists {others:?}");
            assert_eq!(cluster(agent).await, self.ids[side], "{name}");
            let leader = agent.leader().await;
            assert!(
                leader.is_empty() || self.is_leader(side, &leader),
                "{name} follows {leader}, and not {}; no beat for {:?}",
                self.leaders[side],
                self.pulse.longest()
            );
        }
    }

    /// Whether the leader is unchanged or, if the machine paused, another server of the same
    /// cluster.
    fn is_leader(&self, side: usize, leader: &str) -> bool {
        let is_own = |(name, agent): &(String, Agent)| {
            usize::from(name.starts_with('y')) == side && leader == format!("{}:8300", agent.addr())
        };
        leader == self.leaders[side]
            || (self.pulse.longest() > STOOD && self.pair.agents.iter().any(is_own))
    }

    /// Every agent reports the same leaders, terms and data as before.
    async fn are_unchanged(&self, moved: &str) {
        for (name, agent) in &self.pair.agents {
            if name == moved {
                continue;
            }
            let side = usize::from(name.starts_with('y'));
            assert_eq!(
                agent.read("of").await,
                (200, name[..1].to_owned()),
                "{name}"
            );
            assert!(self.is_leader(side, &agent.led().await), "{name}");
            let term = agent.stat("raft", "term").await;
            let is_same = term.is_empty() || term == self.terms[side];
            assert!(is_same || self.pulse.longest() > STOOD, "{name}: {term}");
        }
    }
}

/// Whether `agent` and `member` belong to different clusters, judging by their names.
fn is_other(agent: &str, member: &str) -> bool {
    !TORN.contains(&member) && member[..1] != agent[..1]
}

async fn cluster(agent: &Agent) -> String {
    agent.stat("quorate", "cluster_id").await
}

/// How many times an agent has refused another cluster, according to its metrics.
async fn refusals(agent: &Agent) -> u64 {
    let (_, text) = agent.get("/v1/agent/metrics?format=prometheus").await;
    let names = ["refused_cluster", "refused_key"];
    let counted = names.map(|name| {
        let name = format!("quorate_serf_lan_{name} ");
        let value = text.lines().find_map(|line| line.strip_prefix(&name));
        value.unwrap().parse::<u64>().unwrap()
    });
    counted.iter().sum()
}

/// Checks that an empty agent is in neither cluster, and says why.
async fn is_torn(torn: &Agent) {
    assert_eq!(cluster(torn).await, "");
    let output = torn.get_json("/v1/agent/why").await;
    assert_eq!(output["Code"], "ambiguous-cluster", "{output}");
}

/// Starts a new server and a new client whose join list includes both clusters. Starts none if the
/// clusters use different gossip keys, because each agent has only one.
async fn led_to_both(apart: &Apart, seal: Seal) -> Vec<Agent> {
    if seal == Seal::OwnKeys {
        return Vec::new();
    }
    let mut torn = Vec::new();
    for (name, n, is_server) in [(TORN[0], 21, true), (TORN[1], 22, false)] {
        let list = [source(&apart.lists[0])];
        let flags = apart.pair.flags(name, n, &list, is_server);
        torn.push(Agent::start(apart.pair.world.addr(n), flags));
    }
    let ids: Vec<&str> = apart.ids.iter().map(String::as_str).collect();
    for agent in &torn {
        names_both(agent, "ambiguous-cluster", &ids).await;
    }
    torn
}

async fn stay_apart(seal: Seal) {
    let turn = turn().await;
    let mut apart = Apart::form(seal).await;
    apart.reuse_addresses().await;
    let moved = apart.move_one().await;
    apart.list_all().await;
    apart.join_by_hand(seal).await;
    let between = led_to_both(&apart, seal).await;
    drop(turn);
    throughout(HELD, || async {
        apart.look().await;
        for agent in &between {
            is_torn(agent).await;
        }
    })
    .await;
    apart.are_unchanged(&moved).await;
    println!("{seal:?}: no beat for {:?} at most", apart.pulse.longest());
    stayed_out(&apart.pair).await;
    have_refused(&apart.pair, &moved).await;
    have_named(&apart, seal, &moved).await;
}

/// Checks that neither cluster lists a `TORN` agent as alive.
async fn stayed_out(pair: &Pair) {
    for (name, agent) in &pair.agents {
        let alive = agent.members(1).await;
        let is_out = |torn: &&str| !alive.contains(&(**torn).to_owned());
        assert!(TORN.iter().all(is_out), "{name} lists {alive:?}");
    }
}

/// Checks that refusals were counted: by agents at reused addresses, by the one that moved, by
/// those that read the new list, and on both sides of a join by hand.
async fn have_refused(pair: &Pair, moved: &str) {
    let met: BTreeSet<&str> = ["x6", "y6", moved, "x4", "y4", "x1", "y1"].into();
    for name in met {
        let count = refusals(pair.agent(name)).await;
        println!("{name} refused {count}");
        assert_ne!(count, 0, "{name}");
    }
}

/// Checks that the log names both clusters. With different keys, an agent cannot read the other
/// cluster's id; only the server that moved has the other key.
async fn have_named(apart: &Apart, seal: Seal, moved: &str) {
    let ids: Vec<&str> = apart.ids.iter().map(String::as_str).collect();
    let told: &[&str] = match seal {
        Seal::OwnKeys => &[moved],
        Seal::Plain | Seal::SameKey => &[moved, "x1", "y1", "x4", "y4"],
    };
    for name in told {
        names_both(apart.pair.agent(name), "cluster-conflict", &ids).await;
    }
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn unencrypted_clusters_stay_apart() {
    stay_apart(Seal::Plain).await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn clusters_with_same_key_stay_apart() {
    stay_apart(Seal::SameKey).await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn clusters_with_different_keys_stay_apart() {
    stay_apart(Seal::OwnKeys).await;
}
