//! 200 clients that start at the same time against three servers, on one machine.
//!
//! `just herd` prints how long it takes until all are in the catalog, how long a read takes
//! meanwhile, and how much memory each client uses. `3` makes three runs. The servers have the
//! same priority as in the systemd unit, which needs root. Without root, `nice` prints a warning,
//! and the servers get less processor time. With `--secure`, the cluster has mutual TLS and a
//! gossip key, and the clients enrol with a join token.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::rows::{self, Options, Program, Row, quantile, until_every};
use crate::servers::{join_flags, start_servers, term};
use crate::support::{Agent, World};

/// The number of clients.
const CLIENTS: u8 = 200;
/// The number of the first client.
const FIRST: u8 = 11;
/// Pause between two reads.
const READ_EVERY: Duration = Duration::from_millis(10);
/// How often the catalog is checked.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Pause before the memory is measured.
const SETTLE: Duration = Duration::from_secs(5);

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() {
    let options = Options::of_command_line(1);
    let mut rows = [
        Row::new("200 clients started at once, all in the catalog", "s", 20.0),
        Row::new("a read meanwhile, the median", "ms", 100.0),
        Row::new("a read meanwhile, of a hundred all but one", "ms", 100.0),
        Row::new("a read meanwhile, the longest", "ms", 1_000.0),
        Row::new("resident memory of a client, the median", "MiB", 15.0),
        Row::new("resident memory of a client, the most", "MiB", 15.0),
        Row::new("resident memory of a server, the most", "MiB", 25.0),
        Row::new("reads that failed", "", 0.0),
        Row::new("elections meanwhile", "", 0.0),
    ];
    println!("before: {}", rows::load());
    for _ in 0..options.runs {
        for (row, value) in rows.iter_mut().zip(one_herd(&options.programs[0]).await) {
            row.add(0, value);
        }
    }
    rows::print(&rows, &["Quorate"]);
}

/// The results of the reads.
#[derive(Default)]
struct Reads {
    millis: Vec<f64>,
    failed: f64,
}

async fn one_herd(program: &Program) -> [f64; 9] {
    let world = program.world();
    let servers = start_servers(&world, program, None);
    for server in &servers {
        server.write("herd", "x").await;
        server.sees(3).await;
    }
    let before = term(&servers[0]).await;
    let end = Arc::new(AtomicBool::new(false));
    let reader = spawn_reader(&world, &end);
    let (clients, took) = start_all(&world, &servers[0]).await;
    end.store(true, Ordering::Relaxed);
    let reads = reader.join().unwrap();
    tokio::time::sleep(SETTLE).await;
    let after = term(&servers[0]).await;
    let held = |agents: &[Agent]| agents.iter().map(mebibytes).collect::<Vec<f64>>();
    [
        took,
        quantile(&reads.millis, 0.5),
        quantile(&reads.millis, 0.99),
        quantile(&reads.millis, 1.0),
        quantile(&held(&clients), 0.5),
        quantile(&held(&clients), 1.0),
        quantile(&held(&servers), 1.0),
        reads.failed,
        after - before,
    ]
}

/// Starts all clients. Returns them, and the seconds until all are in the catalog.
async fn start_all(world: &World, server: &Agent) -> (Vec<Agent>, f64) {
    let joins = join_flags(world, server, CLIENTS.into()).await;
    let joins: Vec<&str> = joins.iter().map(String::as_str).collect();
    let started = Instant::now();
    let mut clients = Vec::new();
    for n in FIRST..FIRST + CLIENTS {
        clients.push(world.agent(n, &joins));
        tokio::task::yield_now().await;
    }
    let all = usize::from(CLIENTS) + 3;
    let is_so = || async { server.catalog().await.len() == all };
    let took = until_every(LOOK_EVERY, "all in the catalog", started, is_so).await;
    (clients, took)
}

/// Reads a key from the servers round-robin until `end` is set. Runs on its own thread because the
/// main thread is busy starting clients.
fn spawn_reader(world: &World, end: &Arc<AtomicBool>) -> JoinHandle<Reads> {
    let urls = [1, 2, 3].map(|n| format!("http://{}:8500/v1/kv/herd", world.addr(n)));
    let end = Arc::clone(end);
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        runtime.unwrap().block_on(read_on(&urls, &end))
    })
}

async fn read_on(urls: &[String], end: &AtomicBool) -> Reads {
    let client = reqwest::Client::builder()
        .tls_backend_preconfigured(quorate_http::plain_http().unwrap())
        .no_proxy()
        .build()
        .unwrap();
    let mut reads = Reads::default();
    for url in urls.iter().cycle() {
        if end.load(Ordering::Relaxed) {
            break;
        }
        let asked = Instant::now();
        let answer = client.get(url).send().await;
        if !answer.is_ok_and(|answer| answer.status() == 200) {
            reads.failed += 1.0;
        }
        reads.millis.push(asked.elapsed().as_secs_f64() * 1e3);
        tokio::time::sleep(READ_EVERY).await;
    }
    reads
}

#[expect(
    clippy::as_conversions,
    clippy::cast_precision_loss,
    reason = "a number that is shown"
)]
fn mebibytes(agent: &Agent) -> f64 {
    agent.resident_kib() as f64 / 1_024.0
}
