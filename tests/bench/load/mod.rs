//! Three servers under load: keys, services, DNS, blocking queries, and the memory that they take.
//!
//! `just load` prints the median of three runs. `--beside` and `--with` add a
//! comparison program, as in the `life` benchmark. `--only` with `keys`, `services` or `company`
//! selects a part of the benchmark. Every rate is measured beside two light callers.
//!
//! The programs run one after the other. With `--alternate`, both clusters run at once and take turns
//! in short steps, because a shared machine's speed varies more within a minute than two builds
//! differ. That is unfair if one program leaves more background work to the other's turn.

mod company;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use company::{Latencies, WRITER_AND_READER, beside};
use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::acl;
use crate::client::{Client, Dns, Http, Load, TOKENS, drive, millis_since};
use crate::rows::{Figures, Options, Program, quantile, until};
use crate::support::{Agent, World};

/// Each rate is measured in this many turns.
const TURNS: u32 = 10;
/// How long each turn lasts.
const WINDOW: Duration = Duration::from_millis(300);
/// Positions in [`Cluster::servers`].
const LEADER: usize = 0;
const FOLLOWER: usize = 1;
/// Without ACLs a caller is a node, so the light callers have a server to themselves.
const COMPANY: usize = 2;
const CONNECTIONS: usize = 64;
const FEW_KEYS: u32 = 40_000;
const MANY_KEYS: u32 = 400_000;
/// Keys that one transaction writes while the store is filled.
const TXN_KEYS: u32 = 50;
/// Service instances, each with one check; also the number of blocking queries.
const INSTANCES: u32 = 10_000;
const SERVICE_NAMES: u32 = 1_000;
/// Blocking queries that are woken one by one.
const WOKEN_ALONE: u32 = 300;

/// Held by the cluster whose turn it is. The lock is fair, so two clusters alternate.
static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() {
    quorate_base::host::raise_descriptor_limit();
    let options = Options::of_command_line(3);
    let one = async |program: &Program| measure(&options, program).await;
    if std::env::args().any(|word| word == "--alternate") {
        options
            .compare_runs(|| join_all(options.programs.iter().map(&one)))
            .await;
    } else {
        options.compare(one).await;
    }
}

async fn measure(options: &Options, program: &Program) -> Figures {
    let mut figures = Figures::new();
    if options.takes("keys") {
        let cluster = Cluster::start(program).await;
        let empty = cluster.resident_mib();
        cluster.turn(cluster.fill(0..FEW_KEYS)).await;
        figures.extend(cluster.keys(FEW_KEYS).await);
        cluster.turn(cluster.fill(FEW_KEYS..MANY_KEYS)).await;
        let bytes = (cluster.resident_mib() - empty) * 1024.0 * 1024.0;
        figures.extend(cluster.keys(MANY_KEYS).await);
        let per_key = bytes / f64::from(MANY_KEYS);
        figures.push(("memory per key of 100 bytes, bytes".into(), per_key));
    }
    if options.takes("services") {
        let cluster = Cluster::start(program).await;
        figures.extend(cluster.services().await);
        figures.extend(cluster.turn(cluster.blocking_queries()).await);
    }
    if options.takes("company") {
        figures.extend(Cluster::start(program).await.cost_of_company().await);
    }
    figures
}

struct Cluster {
    /// The servers, leader first.
    servers: Vec<Agent>,
    /// What [`TOKENS`] holds during this cluster's turns.
    tokens: RefCell<VecDeque<String>>,
    _world: World,
}

impl Cluster {
    async fn start(program: &Program) -> Self {
        let _turn = TURN.lock().await;
        let world = acl::configure(program).world();
        let flags = ["-hcl=limits { http_max_conns_per_client = 10000 }"];
        let mut servers = world.servers(3, &flags);
        for server in &servers {
            let writes = || async { server.try_put("/v1/kv/bench", "x").await == Some(200) };
            until("a write", Instant::now(), writes).await;
        }
        let leader = servers[0].led().await;
        servers.sort_by_key(|server| leader != format!("{}:8300", server.addr()));
        acl::create_tokens(program, &servers[0], false).await;
        Self {
            servers,
            tokens: RefCell::new(std::mem::take(&mut TOKENS.lock().unwrap())),
            _world: world,
        }
    }

    /// Runs a step while the other cluster has no load.
    async fn turn<T>(&self, step: impl Future<Output = T>) -> T {
        let _turn = TURN.lock().await;
        let swap = || std::mem::swap(&mut *TOKENS.lock().unwrap(), &mut self.tokens.borrow_mut());
        swap();
        let result = step.await;
        swap();
        result
    }

    async fn turn_in_company<T>(&self, step: impl Future<Output = T>) -> T {
        self.turn(beside(
            self.servers[COMPANY].addr(),
            WRITER_AND_READER,
            &mut Latencies::default(),
            step,
        ))
        .await
    }

    /// Compares a busy caller's rate alone and in company, and measures what the light callers see.
    async fn cost_of_company(&self) -> Figures {
        let mut figures = Figures::new();
        for method in ["PUT", "GET"] {
            let next =
                |_, time| (time < WINDOW * 2).then(|| Http::request(method, "/v1/kv/bench", ""));
            let busy = || drive::<Http>(self.servers[LEADER].addr(), CONNECTIONS, next);
            let mut alone = Load::default();
            let mut beside_one = Load::default();
            let mut beside_two = Load::default();
            let mut light = Latencies::default();
            let agent = self.servers[COMPANY].addr();
            for _ in 0..TURNS {
                alone.add(self.turn(busy()).await);
                beside_one.add(
                    self.turn(beside(agent, &[method], &mut light, busy()))
                        .await,
                );
                beside_two.add(
                    self.turn(beside(agent, WRITER_AND_READER, &mut light, busy()))
                        .await,
                );
            }
            let percent = |load: Load| load.per_second() / alone.per_second() * 100.0;
            figures.extend([
                (
                    format!("{method}/s beside one light {method} caller, % of the rate alone"),
                    percent(beside_one),
                ),
                (
                    format!("{method}/s beside both light callers, % of the rate alone"),
                    percent(beside_two),
                ),
                (
                    format!("{method} of a light caller meanwhile, p99, ms"),
                    quantile(&light[method], 0.99),
                ),
            ]);
        }
        figures
    }

    /// Sends requests for [`TURNS`] windows. `request` gets the number of the request.
    async fn rate<C: Client>(
        &self,
        server: usize,
        connections: usize,
        request: impl Fn(u32) -> Vec<u8>,
    ) -> Load {
        let (addr, mut load, numbers) = (
            self.servers[server].addr(),
            Load::default(),
            RefCell::new(0..),
        );
        for _ in 0..TURNS {
            let next =
                |_, time| (time < WINDOW).then(|| request(numbers.borrow_mut().next().unwrap()));
            load.add(
                self.turn_in_company(drive::<C>(addr, connections, next))
                    .await,
            );
        }
        load
    }

    /// The mean resident memory of the servers.
    fn resident_mib(&self) -> f64 {
        let kib: u64 = self.servers.iter().map(Agent::resident_kib).sum();
        f64::from(u32::try_from(kib).unwrap()) / 3.0 / 1024.0
    }

    async fn fill(&self, keys: Range<u32>) {
        let value = BASE64_STANDARD.encode([b'x'; 100]);
        let set = |n| json!({"KV": {"Verb": "set", "Key": key(n), "Value": value}});
        drive::<Http>(self.servers[LEADER].addr(), 8, |n, _| {
            let first = keys.start + n * TXN_KEYS;
            let body: Value = (first..first + TXN_KEYS).map(set).collect();
            (first < keys.end).then(|| Http::request("PUT", "/v1/txn", &body.to_string()))
        })
        .await;
    }

    /// Overwrites and reads existing keys at random.
    async fn keys(&self, keys: u32) -> Figures {
        let path = |mode| format!("/v1/kv/{}{mode}", key(rand::random_range(0..keys)));
        let put = |n| Http::request("PUT", &path(""), &format!("{n:0100}"));
        let few = self.rate::<Http>(LEADER, 2, put).await;
        let many = self.rate::<Http>(LEADER, CONNECTIONS, put).await;
        let mut figures = vec![
            ("PUT/s, 2 connections", few.per_second()),
            ("PUT/s", many.per_second()),
            ("PUT, p99, ms", many.p99_ms()),
        ];
        for (what, server, mode) in [
            ("GET/s at the leader", LEADER, ""),
            ("GET/s at a follower", FOLLOWER, ""),
            ("GET/s at a follower, consistent", FOLLOWER, "?consistent"),
            ("GET/s at a follower, stale", FOLLOWER, "?stale"),
        ] {
            let get = |_| Http::request("GET", &path(mode), "");
            let load = self.rate::<Http>(server, CONNECTIONS, get).await;
            figures.push((what, load.per_second()));
        }
        let named = |(what, value)| (format!("{keys} keys: {what}"), value);
        figures.into_iter().map(named).collect()
    }

    /// Registers the instances, ten to a node, and looks them up.
    async fn services(&self) -> Figures {
        let register = |n| {
            let (node, name) = (n / 10, service(n));
            let body = json!({
                "Node": format!("node-{node}"),
                "Address": format!("127.1.{}.{}", node / 250, node % 250 + 1),
                "Service": {"ID": name, "Service": name, "Port": 8080, "Tags": ["v1"]},
                "Check": {"CheckID": name, "Name": "up", "ServiceID": name, "Status": "passing"},
            });
            Http::request("PUT", "/v1/catalog/register", &body.to_string())
        };
        let (mut registered, share) = (Load::default(), INSTANCES / TURNS);
        for turn in 0..TURNS {
            let next = |n, _| (n < share).then(|| register(turn * share + n));
            let step = drive::<Http>(self.servers[LEADER].addr(), CONNECTIONS, next);
            registered.add(self.turn_in_company(step).await);
        }
        let memory = self.resident_mib();
        let health = |n| {
            let path = format!("/v1/health/service/{}?passing&stale", service(n));
            Http::request("GET", &path, "")
        };
        let health = self.rate::<Http>(FOLLOWER, CONNECTIONS, health).await;
        let resolve = |n| Dns::request(&format!("{}.service.consul.", service(n)));
        let resolved = self.rate::<Dns>(FOLLOWER, CONNECTIONS, resolve).await;
        vec![
            (
                "10000 services: registrations/s".into(),
                registered.per_second(),
            ),
            ("10000 services: memory of a server, MiB".into(), memory),
            (
                "10000 services: health queries/s".into(),
                health.per_second(),
            ),
            (
                "10000 services: DNS queries/s".into(),
                resolved.per_second(),
            ),
        ]
    }

    /// Opens one blocking query per key, spread evenly over the servers. Then updates some keys
    /// individually, and deletes all keys in one write. Latency is measured from when the write is
    /// sent.
    async fn blocking_queries(&self) -> Figures {
        self.fill(0..INSTANCES).await;
        let mut waiting = Vec::new();
        for (n, server) in (0..INSTANCES).zip(self.servers.iter().cycle()) {
            let path = format!("/v1/kv/{}", key(n));
            let mut reader = Http::connect(server.addr()).await;
            reader.call(&Http::request("GET", &path, "")).await;
            reader.send(&reader.blocking(&path)).await;
            waiting.push((reader, path));
        }
        let memory = self.resident_mib();
        let mut writer = Http::connect(self.servers[LEADER].addr()).await;
        let mut alone = Vec::new();
        for (_, (reader, path)) in (0..WOKEN_ALONE).zip(&mut waiting) {
            let written = Instant::now();
            writer.call(&Http::request("PUT", path, "new")).await;
            reader.receive("200").await;
            alone.push(millis_since(written));
            reader.send(&reader.blocking(path)).await;
        }
        let written = Instant::now();
        writer
            .call(&Http::request("DELETE", "/v1/kv/load/?recurse", ""))
            .await;
        for (reader, _) in &mut waiting {
            reader.receive("404").await;
        }
        let all = millis_since(written);
        vec![
            (
                "10000 blocking queries: memory of a server, MiB".into(),
                memory,
            ),
            (
                "10000 blocking queries: one wakes, p99, ms".into(),
                quantile(&alone, 0.99),
            ),
            ("10000 blocking queries: all wake, ms".into(), all),
        ]
    }
}

fn key(n: u32) -> String {
    format!("load/{n:08}")
}

fn service(n: u32) -> String {
    format!("web-{}", n % SERVICE_NAMES)
}
