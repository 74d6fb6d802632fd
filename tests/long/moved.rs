//! All servers and a client are stopped, and started at other addresses in different orders. They
//! are stopped by a signal, or killed one after another, and the join list is corrected early or
//! late.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use super::turn;
use crate::agents::recovery::moved::{are_back, filled};
use crate::support::{Agent, Cluster, Listing, SOON, World, from_to, throughout};

/// Time between two kills.
const STAGGER: Duration = Duration::from_secs(8);

/// How long the join list names the old addresses after all agents have started at the new ones.
const LATE: Duration = Duration::from_secs(20);

/// The deadline for electing a leader once a majority is running and discoverable.
const BOUND: Duration = Duration::from_secs(15);

/// After this time, no agent may show an old address.
const NO_TRACE: Duration = Duration::from_mins(1);

/// The difference between the old and new addresses.
const STEP: u8 = 10;

/// How the agents are stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stop {
    /// All at once, by a signal.
    Term,
    /// Killed one after another.
    Staggered,
    /// All at once, with SIGKILL.
    Kill,
}

/// When the join list names the new addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shown {
    Before,
    Late,
}

/// The agents that move: servers 1 to n and a client, and their join list.
struct Fleet {
    world: World,
    servers: u8,
    list: Listing,
    cluster: Cluster,
    agents: Vec<Agent>,
    /// Agent `n` uses address number `n + offset`.
    offset: u8,
}

impl Fleet {
    async fn form(servers: u8) -> Self {
        let _turn = turn().await;
        let world = World::new();
        let (agents, cluster) = filled(&world, servers).await;
        let fleet = Self {
            world,
            servers,
            list: Listing::start().await,
            cluster,
            agents,
            offset: 0,
        };
        fleet.show(0);
        fleet
    }

    /// Writes the servers' addresses with this offset into the join list.
    fn show(&self, offset: u8) {
        let host = |n| self.world.addr(n + offset).to_string();
        self.list.set((1..=self.servers).map(host).collect());
    }

    /// Stops all agents. Returns the writes that were acknowledged while a majority remained, which
    /// must not be lost.
    async fn stop(&mut self, how: Stop) -> Vec<String> {
        let mut keys = Vec::new();
        let quorum = self.agents.len() / 2;
        for at in 0..self.agents.len() {
            match how {
                Stop::Term => self.agents[at].signal("TERM").await,
                Stop::Kill => self.agents[at].kill().await,
                Stop::Staggered => {
                    self.agents[at].kill().await;
                    let left = usize::from(self.servers).saturating_sub(at + 1);
                    if left >= quorum {
                        let key = format!("after/{at}");
                        self.agents[at + 1].write(&key, "1").await;
                        keys.push(key);
                    }
                    throughout(STAGGER, || async {}).await;
                }
            }
        }
        if how == Stop::Term {
            for agent in &mut self.agents {
                agent.ended().await;
            }
        }
        keys
    }

    /// Starts all agents at their new addresses, one after another. Returns the position of the
    /// server that completed the majority.
    async fn start(&mut self, order: &[u8]) -> usize {
        self.offset += STEP;
        let source = format!("-retry-join=provider=http url={}", self.list.url());
        let expect = format!("-bootstrap-expect={}", self.servers);
        let mut agents: Vec<Option<Agent>> = self.agents.drain(..).map(|_stopped| None).collect();
        let (mut up, mut majority) = (0, None);
        for n in order {
            let place = usize::from(*n) - 1;
            let mut flags = vec![SOON, source.as_str()];
            if *n <= self.servers {
                flags.extend(["-server", expect.as_str()]);
                up += 1;
                if up == self.servers / 2 + 1 {
                    majority = Some(place);
                }
            }
            let agent = self.world.agent_at(n + self.offset, *n, &flags);
            agent.get("/v1/status/live").await;
            agents[place] = Some(agent);
        }
        self.agents = agents.into_iter().map(Option::unwrap).collect();
        majority.unwrap()
    }

    /// Waits until all servers know a leader, and checks that it was elected in time. `since` is
    /// either an instant (`Ok`) or the index of the server whose start completed the majority
    /// (`Err`). The latter case uses the agents' own clocks.
    async fn led(&self, since: Result<Instant, usize>, what: &str) {
        for server in &self.agents[..usize::from(self.servers)] {
            server.led().await;
        }
        let took = match since {
            Ok(shown) => shown.elapsed(),
            Err(place) => {
                let up = self.agents[place].logged_at(&["running!"]).unwrap();
                let led = |agent: &Agent| agent.logged_at(&["cluster leadership acquired"]);
                let after = |led| from_to(up, led);
                self.agents.iter().filter_map(led).map(after).min().unwrap()
            }
        };
        println!("{what}: a leader {took:?} after a majority was up and listed");
        assert!(took < BOUND, "{what}: {took:?}");
    }

    async fn are_back(&self) {
        let offset = self.offset;
        are_back(&self.world, &self.agents, |n| n + offset, &self.cluster).await;
    }

    /// Checks that no agent shows an old address during `span`.
    async fn leave_no_trace(&self, span: Duration) {
        let numbers = 1..=u8::try_from(self.agents.len()).unwrap();
        let now: Vec<String> = numbers
            .map(|n| self.world.addr(n + self.offset).to_string())
            .collect();
        let looked = RefCell::new(0);
        throughout(span, || async {
            for agent in &self.agents {
                let members = agent.get_json("/v1/agent/members").await;
                for member in members.as_array().unwrap() {
                    let addr = member["Addr"].as_str().unwrap().to_owned();
                    assert!(now.contains(&addr), "{} shows {addr}", agent.addr());
                }
            }
            *looked.borrow_mut() += 1;
        })
        .await;
        println!(
            "{} looks at members without an old address",
            looked.borrow()
        );
    }
}

/// Moves all agents once, starting them in this order.
async fn moves(order: &[u8], how: Stop, shown: Shown) {
    let servers = u8::try_from(order.len()).unwrap() - 1;
    let what = format!("{servers} servers, {how:?}, the list right {shown:?}");
    let mut fleet = Fleet::form(servers).await;
    let written = fleet.stop(how).await;
    if shown == Shown::Before {
        fleet.show(fleet.offset + STEP);
    }
    let mut busy = turn().await;
    let mut since = Err(fleet.start(order).await);
    if shown == Shown::Late {
        drop(busy);
        throughout(LATE, || async {
            for agent in &fleet.agents {
                assert_eq!(agent.leader().await, "");
            }
        })
        .await;
        busy = turn().await;
        fleet.show(fleet.offset);
        since = Ok(Instant::now());
    }
    fleet.led(since, &what).await;
    let led = Instant::now();
    fleet.are_back().await;
    drop(busy);
    for key in written {
        let read = fleet.agents[0].read(&key).await;
        assert_eq!(read, (200, "1".to_owned()), "{key}");
    }
    fleet
        .leave_no_trace(NO_TRACE.saturating_sub(led.elapsed()))
        .await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn three_stopped_servers_return_on_new_addresses() {
    moves(&[3, 1, 4, 2], Stop::Term, Shown::Before).await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn three_stopped_servers_return_after_list_update() {
    moves(&[2, 3, 1, 4], Stop::Term, Shown::Late).await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn three_killed_servers_return_on_new_addresses() {
    moves(&[4, 1, 2, 3], Stop::Staggered, Shown::Before).await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn three_killed_servers_return_after_list_update() {
    moves(&[1, 3, 2, 4], Stop::Staggered, Shown::Late).await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn five_stopped_servers_return_on_new_addresses() {
    moves(&[5, 4, 3, 2, 1, 6], Stop::Term, Shown::Before).await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn five_stopped_servers_return_after_list_update() {
    moves(&[2, 4, 1, 6, 5, 3], Stop::Term, Shown::Late).await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn five_killed_servers_return_on_new_addresses() {
    moves(&[1, 2, 3, 4, 5, 6], Stop::Staggered, Shown::Before).await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn five_killed_servers_return_after_list_update() {
    moves(&[6, 3, 5, 1, 4, 2], Stop::Staggered, Shown::Late).await;
}

#[tokio::test]
#[ignore = "takes minutes: just long"]
async fn moved_servers_return_in_any_start_order() {
    let orders = [
        [1, 2, 3, 4],
        [1, 3, 2, 4],
        [4, 2, 1, 3],
        [2, 3, 1, 4],
        [3, 1, 2, 4],
        [4, 3, 2, 1],
    ];
    let mut fleet = Fleet::form(3).await;
    for (order, how) in orders.iter().zip([Stop::Term, Stop::Kill].iter().cycle()) {
        fleet.stop(*how).await;
        fleet.show(fleet.offset + STEP);
        let _turn = turn().await;
        let majority = fleet.start(order).await;
        fleet
            .led(Err(majority), &format!("{how:?}, {order:?}"))
            .await;
        fleet.are_back().await;
    }
}
