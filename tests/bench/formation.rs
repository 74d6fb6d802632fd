//! Measures how long a cluster takes to form and to recover, with real processes and default
//! settings.
//!
//! `just bench` prints the median of 20 runs for each row. `just bench 5` runs five
//! times, and `--only restarted` selects the rows that contain "restarted". `--beside consul`
//! adds two columns for Consul: with its defaults, and as it is advised for production.

use std::cell::Cell;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::{LocalBoxFuture, join};

use crate::rows::{self, Options, Row, until};
use crate::support::{Agent, World};

/// Runs a scenario once and returns the measured time in seconds.
type Run = fn(World) -> LocalBoxFuture<'static, f64>;

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() {
    let options = Options::of_command_line(20).with_production_timeouts();
    let all: [(&str, f64, Run); 6] = [
        (
            "three servers started at once, to a write through each",
            0.6,
            |world| at_once(world).boxed_local(),
        ),
        (
            "third server 7 s late, from its start to a write through each",
            0.4,
            |world| late(world).boxed_local(),
        ),
        (
            "leader killed, to a write through every survivor",
            1.5,
            |world| killed(world).boxed_local(),
        ),
        (
            "all killed and restarted, to a write through each",
            1.5,
            |world| restarted(world).boxed_local(),
        ),
        (
            "client started, to its name in the catalog",
            0.15,
            |world| client(world).boxed_local(),
        ),
        (
            "three servers restarted one by one under writes, longest wait",
            0.15,
            |world| rolling(world).boxed_local(),
        ),
    ];
    println!("before: {}", rows::load());
    let mut rows = Vec::new();
    for (what, target, run) in all.into_iter().filter(|(what, ..)| options.takes(what)) {
        let mut row = Row::new(what, "s", target);
        for _ in 0..options.runs {
            for (at, program) in options.programs.iter().enumerate() {
                row.add(at, run(program.world()).await);
            }
        }
        rows.push(row);
    }
    rows::print(&rows, &options.names());
}

async fn at_once(world: World) -> f64 {
    let started = Instant::now();
    let servers = world.servers(3, &[]);
    write_through(&servers, started).await
}

async fn late(world: World) -> f64 {
    let list = world.list(1..=3);
    let mut flags = vec!["-server", "-bootstrap-expect=3"];
    flags.extend(list.iter().map(String::as_str));
    let mut servers = vec![world.agent(1, &flags), world.agent(2, &flags)];
    tokio::time::sleep(Duration::from_secs(7)).await;
    let started = Instant::now();
    servers.push(world.agent(3, &flags));
    write_through(&servers, started).await
}

async fn killed(world: World) -> f64 {
    let mut servers = formed(&world).await;
    let leader = servers[0].led().await;
    let is_it = |s: &Agent| leader == format!("{}:8300", s.addr());
    let at = servers.iter().position(is_it).unwrap();
    let mut dead = servers.remove(at);
    let killed = Instant::now();
    dead.kill().await;
    write_through(&servers, killed).await
}

async fn restarted(world: World) -> f64 {
    let mut servers = formed(&world).await;
    for server in &mut servers {
        server.kill().await;
    }
    let restarted = Instant::now();
    for server in &mut servers {
        server.restart();
    }
    write_through(&servers, restarted).await
}

async fn client(world: World) -> f64 {
    let _servers = formed(&world).await;
    let started = Instant::now();
    let newcomer = world.agent(9, &[&world.list([1])[0]]);
    until("in the catalog", started, || async {
        let nodes = newcomer.try_get("/v1/catalog/nodes").await;
        nodes.is_some_and(|(_, body)| body.contains("\"n9\""))
    })
    .await
}

/// Stops and restarts each server, while a client agent writes continuously. Returns the longest
/// time between two acknowledgements.
async fn rolling(world: World) -> f64 {
    let mut servers = formed(&world).await;
    let client = world.agent(9, &[&world.list([1])[0]]);
    client.write("before", "x").await;
    let end = Cell::new(false);
    let write = async {
        let (mut gap, mut last) = (Duration::ZERO, Instant::now());
        while !end.get() {
            if client.put("/v1/kv/rolling", "x").await.0 == 200 {
                gap = gap.max(last.elapsed());
                last = Instant::now();
            }
        }
        gap.max(last.elapsed()).as_secs_f64()
    };
    let restart = async {
        for at in 0..servers.len() {
            servers[at].signal("TERM").await;
            servers[at].ended().await;
            servers[at].restart();
            let key = format!("back/{at}");
            servers[(at + 1) % servers.len()].write(&key, "x").await;
            servers[at].holds(&key).await;
        }
        end.set(true);
    };
    join(write, restart).await.0
}

/// Three servers that are ready.
async fn formed(world: &World) -> Vec<Agent> {
    let servers = world.servers(3, &[]);
    write_through(&servers, Instant::now()).await;
    servers
}

async fn write_through(servers: &[Agent], since: Instant) -> f64 {
    for server in servers {
        until("a write", since, || async {
            server.try_put("/v1/kv/bench", "x").await == Some(200)
        })
        .await;
    }
    since.elapsed().as_secs_f64()
}
