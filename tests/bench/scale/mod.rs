//! Three servers and two clients with a large catalog, thousands of watchers, or a large snapshot.
//!
//! `just scale` prints a table for each size, and one for snapshots. `--only`
//! selects `reads`, `change`, `watchers` or `snapshots`. If a program fails a part, its remaining
//! figures are missing from that table.

mod catalog;
mod snapshots;
mod watchers;

use std::panic::AssertUnwindSafe;
use std::time::{Duration, Instant};

use catalog::Catalog;
use futures_util::FutureExt as _;

use crate::acl;
use crate::rows::{self, Figures, Options, Program, cpu_time, until};
use crate::support::{Agent, World};

/// The numbers of service instances.
const SIZES: [u32; 3] = [2_000, 20_000, 100_000];
/// How long one program may take for one table.
const TIMEOUT: Duration = Duration::from_mins(15);

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() {
    quorate_base::host::raise_descriptor_limit();
    let options = Options::of_command_line(1);
    let sizes = number("--size").map_or_else(|| SIZES.to_vec(), |size| vec![size]);
    let has_catalog = ["reads", "change", "watchers"].map(|part| options.takes(part));
    for size in sizes.into_iter().filter(|_| has_catalog.contains(&true)) {
        println!("## {size} instances\n");
        compare(&options, async |program, figures| {
            let catalog = Catalog::fill(Cluster::start(program, 2, &[]).await, size).await;
            figures.push((
                "memory of the leader, MiB".into(),
                mib(catalog.cluster.leader(), "VmRSS:"),
            ));
            if options.takes("reads") {
                figures.extend(catalog.reads().await);
            }
            if options.takes("change") {
                figures.push(catalog.change().await);
            }
            if options.takes("watchers") {
                let count = number("--watchers").unwrap_or(5_000);
                let seconds = number("--seconds").unwrap_or(60);
                figures.extend(watchers::measure(&catalog, count, seconds).await);
            }
        })
        .await;
    }
    if options.takes("snapshots") {
        let size = number("--mib").unwrap_or(100);
        println!("## {size} MiB of keys\n");
        compare(&options, async |program, figures| {
            snapshots::measure(program, size, figures).await;
        })
        .await;
    }
}

/// Prints one table. A program that fails or hangs keeps the figures that it had until then.
async fn compare(options: &Options, measure: impl AsyncFn(&Program, &mut Figures)) {
    options
        .compare(async |program| {
            let mut figures = Figures::new();
            let measuring = AssertUnwindSafe(measure(program, &mut figures)).catch_unwind();
            if !matches!(tokio::time::timeout(TIMEOUT, measuring).await, Ok(Ok(()))) {
                println!("{} did not finish", program.name);
            }
            figures
        })
        .await;
}

fn number(option: &str) -> Option<u32> {
    rows::option(option).map(|text| text.parse().unwrap())
}

/// A size in `/proc/PID/status`, in MiB.
fn mib(agent: &Agent, name: &str) -> f64 {
    f64::from(u32::try_from(agent.status_kib(name)).unwrap()) / 1024.0
}

struct Cluster {
    /// The servers, leader first.
    servers: Vec<Agent>,
    clients: Vec<Agent>,
    _world: World,
}

impl Cluster {
    async fn start(program: &Program, clients: u8, server_flags: &[&str]) -> Self {
        let limit = "-hcl=limits { http_max_conns_per_client = 10000 }";
        let world = acl::configure(program).with(program.name, limit).world();
        let mut servers = world.servers(3, server_flags);
        let join = world.list([1]).remove(0);
        let clients: Vec<_> = (4..4 + clients).map(|n| world.agent(n, &[&join])).collect();
        for agent in servers.iter().chain(&clients) {
            let writes = || async { agent.try_put("/v1/kv/bench", "x").await == Some(200) };
            until("a write", Instant::now(), writes).await;
            agent.sees(servers.len() + clients.len()).await;
        }
        let leader = servers[0].led().await;
        servers.sort_by_key(|server| leader != format!("{}:8300", server.addr()));
        acl::create_tokens(program, &servers[0], true).await;
        Self {
            servers,
            clients,
            _world: world,
        }
    }

    fn leader(&self) -> &Agent {
        &self.servers[0]
    }

    fn agents(&self) -> impl Iterator<Item = &Agent> {
        self.servers.iter().chain(&self.clients)
    }

    /// The CPU time of all agents so far, in milliseconds.
    fn cpu_ms(&self) -> f64 {
        let sum: Duration = self.agents().map(cpu_time).sum();
        sum.as_secs_f64() * 1e3
    }
}
