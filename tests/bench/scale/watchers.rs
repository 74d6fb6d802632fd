//! Thousands of blocking queries while the catalog changes: does the cluster stay up?
//!
//! Half of the watchers follow `catalog/services`, the others one service each, through the client
//! agents. Change `n` gives an instance of service `n` the tag `rev-n`, so it wakes the whole first
//! half.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{interval, sleep};

use super::Cluster;
use super::catalog::{Catalog, SERVICES, service};
use crate::client::{Client as _, Http, millis_since};
use crate::rows::{Figures, quantile};
use crate::support::Agent;

const CHANGE_EVERY: Duration = Duration::from_millis(50);
/// How long watching goes on after the last change. A change that is still unseen then counts as
/// seen at that time.
const GRACE: Duration = Duration::from_secs(10);
/// One in this many watchers searches its answers for changes; all would take too much CPU. The
/// number shares no factor with the numbers of services and clients.
const SAMPLE: u32 = 7;
/// Sessions per client agent. They have the shortest TTL, 10 s, and are renewed at half of it.
const SESSIONS: usize = 5;
const RENEW_EVERY: Duration = Duration::from_secs(5);
/// The pause after an error, and between two looks at the member lists.
const PAUSE: Duration = Duration::from_millis(500);

#[derive(Default)]
struct Record {
    /// When each change was sent.
    sent: Vec<Instant>,
    /// For each sampled watcher, the first change that concerns it and that it has not seen, and
    /// the distance to the next one.
    unseen: Vec<(usize, usize)>,
    delays_ms: Vec<f64>,
    answers: u32,
    errors: u32,
}

impl Record {
    /// Notes that a sampled watcher has seen all changes before `end`.
    fn saw(&mut self, sampled: usize, end: usize) {
        let (next, step) = &mut self.unseen[sampled];
        while *next < end {
            self.delays_ms.push(millis_since(self.sent[*next]));
            *next += *step;
        }
    }
}

type Shared = Arc<Mutex<Record>>;

pub(crate) async fn measure(catalog: &Catalog, count: u32, seconds: u32) -> Figures {
    let (cluster, record) = (&catalog.cluster, Shared::default());
    let mut tasks = start_watchers(cluster, count, &record).await;
    let mut sessions = Vec::new();
    for client in cluster
        .clients
        .iter()
        .cycle()
        .take(SESSIONS * cluster.clients.len())
    {
        let (_, created) = client
            .put("/v1/session/create", &json!({"TTL": "10s"}).to_string())
            .await;
        let created: Value = serde_json::from_str(&created).unwrap();
        let id = created["ID"].as_str().unwrap().to_owned();
        tasks.spawn(renew(client.addr(), id.clone(), Arc::clone(&record)));
        sessions.push(id);
    }
    let (term_before, cpu_before, mut failed) =
        (term(cluster).await, cluster.cpu_ms(), BTreeSet::new());
    let changing = async {
        change(catalog, Duration::from_secs(seconds.into()), &record).await;
        sleep(GRACE).await;
    };
    tokio::select! {
        () = changing => {}
        () = collect_failed(cluster, &mut failed) => {}
    }
    let cpu_ms = cluster.cpu_ms() - cpu_before;
    tasks.shutdown().await;
    let mut record = std::mem::take(&mut *record.lock().unwrap());
    for sampled in 0..record.unseen.len() {
        record.saw(sampled, record.sent.len());
    }
    cluster.leader().write("recovered", "x").await;
    let (_, live) = cluster.leader().get("/v1/session/list").await;
    sessions.retain(|id| !live.contains(id));
    let float = |count: usize| f64::from(u32::try_from(count).unwrap());
    let per_second = |total: f64| total / f64::from(seconds);
    let figures = [
        ("elections", term(cluster).await - term_before),
        ("members marked failed", float(failed.len())),
        ("sessions lost", float(sessions.len())),
        ("errors", record.errors.into()),
        ("changes per second", per_second(float(record.sent.len()))),
        ("answers per second", per_second(record.answers.into())),
        (
            "delay of a change, median, ms",
            quantile(&record.delays_ms, 0.5),
        ),
        (
            "delay of a change, p99, ms",
            quantile(&record.delays_ms, 0.99),
        ),
        ("CPU of all agents, s", cpu_ms / 1e3),
    ];
    let named = |(what, value)| (format!("{count} watchers: {what}"), value);
    figures.map(named).into()
}

/// Starts the watchers one after the other, each with a first read.
async fn start_watchers(cluster: &Cluster, count: u32, record: &Shared) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    for (n, client) in (0..count).zip(cluster.clients.iter().cycle()) {
        let (path, first, step) = if n < count / 2 {
            ("/v1/catalog/services".to_owned(), 0, 1)
        } else {
            (
                format!("/v1/health/service/{}", service(n)),
                n % SERVICES,
                SERVICES,
            )
        };
        let sampled = n.is_multiple_of(SAMPLE).then(|| {
            let unseen = &mut record.lock().unwrap().unseen;
            unseen.push((first.try_into().unwrap(), step.try_into().unwrap()));
            unseen.len() - 1
        });
        let (agent, record) = (client.addr(), Arc::clone(record));
        let mut http = Http::connect(agent).await;
        http.call(&http.blocking(&path)).await;
        tasks.spawn(async move {
            loop {
                let request = http.blocking(&path);
                if call(&mut http, agent, &request, &record).await {
                    note_answer(&http, sampled, &mut record.lock().unwrap());
                }
            }
        });
    }
    tasks
}

fn note_answer(http: &Http, sampled: Option<usize>, record: &mut Record) {
    record.answers += 1;
    let Some(sampled) = sampled else { return };
    let text = http.text();
    let tags = text.split("\"rev-").skip(1);
    let revisions = tags.filter_map(|rest| rest.split_once('"')?.0.parse::<usize>().ok());
    record.saw(sampled, revisions.max().map_or(0, |last| last + 1));
}

/// Sends a request and returns whether it succeeded. After an error, counts it and reconnects.
async fn call(http: &mut Http, agent: Ipv4Addr, request: &[u8], record: &Shared) -> bool {
    if http.try_call(request).await {
        return true;
    }
    record.lock().unwrap().errors += 1;
    sleep(PAUSE).await;
    *http = Http::connect(agent).await;
    false
}

/// Writes one change after the other, and catches up after a delay.
async fn change(catalog: &Catalog, time: Duration, record: &Shared) {
    let agent = catalog.cluster.leader().addr();
    let (mut http, mut ticks) = (Http::connect(agent).await, interval(CHANGE_EVERY));
    let begun = Instant::now();
    for n in (0..u32::MAX).take_while(|_| begun.elapsed() < time) {
        ticks.tick().await;
        record.lock().unwrap().sent.push(Instant::now());
        while !call(&mut http, agent, &catalog.retag(n % SERVICES, n), record).await {}
    }
}

#[expect(clippy::infinite_loop, reason = "the task is aborted")]
async fn renew(agent: Ipv4Addr, session: String, record: Shared) {
    let request = Http::request("PUT", &format!("/v1/session/renew/{session}"), "");
    let mut http = Http::connect(agent).await;
    loop {
        if call(&mut http, agent, &request, &record).await {
            sleep(RENEW_EVERY).await;
        }
    }
}

/// Collects the members that some agent does not list as alive.
#[expect(clippy::infinite_loop, reason = "it is dropped after the last change")]
async fn collect_failed(cluster: &Cluster, failed: &mut BTreeSet<String>) {
    let all = cluster.leader().members(1).await;
    loop {
        for agent in cluster.agents() {
            let alive = agent.members(1).await;
            // An empty list means that the request failed.
            let is_failed = |name: &&String| !alive.is_empty() && !alive.contains(name);
            failed.extend(all.iter().filter(is_failed).cloned());
        }
        sleep(PAUSE).await;
    }
}

async fn term(cluster: &Cluster) -> f64 {
    let of = async |server: &Agent| server.stat("raft", "term").await.parse().unwrap();
    let terms: Vec<f64> = futures_util::future::join_all(cluster.servers.iter().map(of)).await;
    quantile(&terms, 1.0)
}
