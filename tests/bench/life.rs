//! A cluster of three servers and fifty clients with default settings: joining, failures, recovery,
//! restarts and stops.
//!
//! `just life` prints the median of three runs; `just life 5` makes five. `--beside
//! consul` also measures a second program, with the same flags and with `raft_multiplier = 1`;
//! `--with` adds one for it alone.
//! Fifty agents of Consul need 6 GiB.

use std::panic::{AssertUnwindSafe, resume_unwind};
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::join_all;

use crate::rows::{self, Options, Program, Row, cpu_time, until, until_every};
use crate::support::{Agent, World};
use crate::waits::{ALIVE, LOOK_EVERY, longest_wait, name_of, seen_failed, write_through};

/// The number of clients, excluding the one whose join is timed separately.
const CLIENTS: u8 = 50;
/// The agent number of the first of these clients.
const FIRST: u8 = 11;
/// The pause scenario suspends one in this many agents.
const PAUSED_OF: usize = 3;
/// How long idle CPU usage is measured. One minute gives a resolution of 0.17 ms/s.
const IDLE: Duration = Duration::from_mins(1);

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() {
    let options = Options::of_command_line(3).with_production_timeouts();
    let mut rows = empty_rows();
    println!("before: {}", rows::load());
    for _ in 0..options.runs {
        for (at, program) in options.programs.iter().enumerate() {
            let mut life = Life::new(program);
            let mut row = rows.iter_mut();
            let living = life.live(|value| row.next().unwrap().add(at, value));
            let lived = AssertUnwindSafe(living).catch_unwind().await;
            // Only our own program's failure is fatal. If the comparison program times out, keep
            // its partial results; the panic message names the failed step.
            if let (Err(panic), 0) = (lived, at) {
                resume_unwind(panic);
            }
        }
    }
    rows::print(&rows, &options.names());
}

/// The rows, in the order in which they are measured.
fn empty_rows() -> Vec<Row> {
    vec![
        Row::new("a client started, to its name in the catalog", "s", 0.15),
        Row::new("CPU of the busiest of three idle servers", "ms/s", 4.0),
        Row::new("CPU of an idle client", "ms/s", 1.0),
        Row::new(
            "50 clients started at once, to all in the catalog",
            "s",
            5.0,
        ),
        Row::new("the same, to all in the list of each", "s", 10.0),
        Row::new("a client killed, to failed in the list of each", "s", 5.0),
        Row::new("a server killed, to failed in the list of each", "s", 5.0),
        Row::new(
            "a third paused until failed, then going on, to alive in the list of each",
            "s",
            10.0,
        ),
        Row::new(
            "the leader stopped (TERM), the longest wait of a writer",
            "s",
            0.15,
        ),
        Row::new(
            "the leader killed, to a write through every survivor",
            "s",
            1.5,
        ),
        Row::new(
            "three servers restarted one by one, the longest wait of a writer",
            "s",
            0.15,
        ),
        Row::new(
            "all servers killed and restarted, to a write through each",
            "s",
            1.5,
        ),
    ]
}

/// The cluster used throughout one benchmark run.
struct Life {
    world: World,
    servers: Vec<Agent>,
    clients: Vec<Agent>,
}

impl Life {
    fn new(program: &Program) -> Self {
        let world = program.world();
        let servers = world.servers(3, &[]);
        Self {
            world,
            servers,
            clients: Vec::new(),
        }
    }

    /// Runs all steps and passes each measurement to `tell`, in row order.
    async fn live(&mut self, mut tell: impl FnMut(f64)) {
        write_through(&self.servers, Instant::now()).await;
        tell(self.start([FIRST - 1]).await);
        let (server, client) = self.idle().await;
        tell(server);
        tell(client);
        let at_once = Instant::now();
        tell(self.start(FIRST..FIRST + CLIENTS).await);
        tell(self.all_alive(at_once).await);
        tell(self.client_killed().await);
        tell(self.server_killed().await);
        tell(self.paused().await);
        tell(self.leader_stopped().await);
        tell(self.leader_killed().await);
        tell(self.rolling().await);
        tell(self.all_restarted().await);
    }

    /// Starts clients. Returns the time until all are in the catalog.
    async fn start(&mut self, numbers: impl IntoIterator<Item = u8>) -> f64 {
        let joins = self.world.list(1..=3);
        let joins: Vec<&str> = joins.iter().map(String::as_str).collect();
        let started = Instant::now();
        for n in numbers {
            self.clients.push(self.world.agent(n, &joins));
            tokio::task::yield_now().await;
        }
        let all = self.servers.len() + self.clients.len();
        until("all in the catalog", started, || async {
            let nodes = self.servers[0].try_get("/v1/catalog/nodes").await;
            nodes.is_some_and(|(_, body)| body.matches("\"Node\":").count() == all)
        })
        .await
    }

    /// Idle CPU usage in ms/s, as (busiest server, client).
    async fn idle(&self) -> (f64, f64) {
        let before: Vec<Duration> = self.agents().map(cpu_time).collect();
        tokio::time::sleep(IDLE).await;
        let used = self
            .agents()
            .zip(before)
            .map(|(agent, before)| cpu_time(agent).saturating_sub(before));
        let mut rates: Vec<f64> = used
            .map(|used| used.div_duration_f64(IDLE) * 1000.0)
            .collect();
        let client = rates.pop().unwrap();
        (rates.into_iter().fold(0.0, f64::max), client)
    }

    fn agents(&self) -> impl Iterator<Item = &Agent> {
        self.servers.iter().chain(&self.clients)
    }

    /// The time until every agent sees all others alive.
    async fn all_alive(&self, since: Instant) -> f64 {
        let all = self.agents().count();
        // An agent that sees all members alive keeps doing so, so checking sequentially is enough.
        for agent in self.agents() {
            let is_so = || async { agent.members(ALIVE).await.len() == all };
            until_every(LOOK_EVERY, "all alive", since, is_so).await;
        }
        since.elapsed().as_secs_f64()
    }

    async fn client_killed(&mut self) -> f64 {
        let mut dead = self.clients.pop().unwrap();
        let name = name_of(&dead).await;
        let killed = Instant::now();
        dead.kill().await;
        let took = seen_failed(self.agents(), &[name], killed).await;
        dead.restart();
        self.clients.push(dead);
        self.all_alive(Instant::now()).await;
        took
    }

    async fn server_killed(&mut self) -> f64 {
        let at = (self.leader().await + 1) % self.servers.len();
        let mut dead = self.servers.remove(at);
        let name = name_of(&dead).await;
        let killed = Instant::now();
        dead.kill().await;
        let took = seen_failed(self.agents(), &[name], killed).await;
        dead.restart();
        self.servers.push(dead);
        self.settle().await;
        took
    }

    /// Pauses every third agent, including one server, until the others see them as failed. Returns
    /// the time from the end of the pause until every agent sees all others alive.
    async fn paused(&self) -> f64 {
        let leader = self.leader().await;
        let servers = self.servers.iter().enumerate();
        let follower = servers
            .filter(|(at, _)| *at != leader)
            .map(|(_, s)| s)
            .take(1);
        let paused: Vec<&Agent> = follower
            .chain(self.clients.iter().step_by(PAUSED_OF))
            .collect();
        let rest = self
            .agents()
            .filter(|agent| paused.iter().all(|p| p.addr() != agent.addr()));
        let names = join_all(paused.iter().map(|agent| name_of(agent))).await;
        for agent in &paused {
            agent.signal("STOP").await;
        }
        seen_failed(rest, &names, Instant::now()).await;
        let woken = Instant::now();
        for agent in &paused {
            agent.signal("CONT").await;
        }
        let took = self.all_alive(woken).await;
        self.settle().await;
        took
    }

    async fn leader_stopped(&mut self) -> f64 {
        let at = self.leader().await;
        let mut leader = self.servers.remove(at);
        let stop = async {
            leader.signal("TERM").await;
            leader.ended().await;
            write_through(&self.servers, Instant::now()).await;
        };
        let gap = longest_wait(&self.clients[0], stop).await;
        leader.restart();
        self.servers.push(leader);
        self.settle().await;
        gap
    }

    async fn leader_killed(&mut self) -> f64 {
        let at = self.leader().await;
        let mut leader = self.servers.remove(at);
        let killed = Instant::now();
        leader.kill().await;
        let took = write_through(&self.servers, killed).await;
        leader.restart();
        self.servers.push(leader);
        self.settle().await;
        took
    }

    async fn rolling(&mut self) -> f64 {
        let (client, servers) = (&self.clients[0], &mut self.servers);
        let restart = async {
            for at in 0..servers.len() {
                servers[at].signal("TERM").await;
                servers[at].ended().await;
                servers[at].restart();
                let key = format!("back/{at}");
                servers[(at + 1) % servers.len()].write(&key, "x").await;
                servers[at].holds(&key).await;
            }
        };
        let gap = longest_wait(client, restart).await;
        self.settle().await;
        gap
    }

    async fn all_restarted(&mut self) -> f64 {
        for server in &mut self.servers {
            server.kill().await;
        }
        let restarted = Instant::now();
        for server in &mut self.servers {
            server.restart();
        }
        write_through(&self.servers, restarted).await
    }

    /// Waits until the cluster is complete again, including servers that lost their vote.
    async fn settle(&self) {
        let since = Instant::now();
        write_through(&self.servers, since).await;
        self.all_alive(since).await;
        until_every(LOOK_EVERY, "all vote", since, || async {
            let path = "/v1/operator/raft/configuration";
            let voters = self.servers[0].try_get(path).await;
            voters.is_some_and(|(_, body)| {
                body.matches("\"Voter\":true").count() == self.servers.len()
            })
        })
        .await;
    }

    /// The position of the leader in the list of servers.
    async fn leader(&self) -> usize {
        let leader = self.servers[0].led().await;
        let is_it = |s: &Agent| leader == format!("{}:8300", s.addr());
        self.servers.iter().position(is_it).unwrap()
    }
}
