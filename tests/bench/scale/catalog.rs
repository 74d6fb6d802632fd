//! A large catalog, and the CPU time of reading and changing it.
//!
//! It has 1,000 nodes. The service `big` has 1,000 instances, and 200 services share the others.
//! Each instance has one check, and one check is critical.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use serde_json::{Value, json};

use super::Cluster;
use crate::client::{Client as _, Http, drive};
use crate::rows::Figures;

const NODES: u32 = 1_000;
const BIG: u32 = 1_000;
/// The number of services besides `big`. Instance `n` belongs to service `n` modulo this.
pub(crate) const SERVICES: u32 = 200;
/// Nodes or instances per transaction.
const BATCH: u32 = 25;
/// How long a request is repeated. The kernel counts CPU time in steps of 10 ms per process, so
/// the error is about 1%.
const WINDOW: Duration = Duration::from_secs(8);
const BIG_WATCHERS: usize = 100;
/// The pause in which blocking queries reach the server, before the next change.
const SETTLE: Duration = Duration::from_millis(100);

pub(crate) struct Catalog {
    pub(crate) cluster: Cluster,
    size: u32,
}

impl Catalog {
    pub(crate) async fn fill(cluster: Cluster, size: u32) -> Self {
        assert!(
            size >= BIG + SERVICES,
            "--size is at least {}",
            BIG + SERVICES
        );
        let catalog = Self { cluster, size };
        catalog.write_all(NODES, |n| {
            let node = json!({"Node": node(n), "Address": format!("127.1.{}.{}", n / 250, n % 250 + 1)});
            vec![json!({"Node": {"Verb": "set", "Node": node}})]
        })
        .await;
        catalog
            .write_all(size, |n| {
                let status = if n == 0 { "critical" } else { "passing" };
                let check = json!({
                    "Node": node(n), "CheckID": format!("c{n}"), "Name": "up",
                    "ServiceID": format!("i{n}"), "Status": status,
                });
                let check = json!({"Check": {"Verb": "set", "Check": check}});
                vec![catalog.set_instance(n, "v1"), check]
            })
            .await;
        let critical = catalog
            .cluster
            .leader()
            .get_json("/v1/health/state/critical");
        assert_eq!(critical.await.as_array().map(Vec::len), Some(1));
        catalog
    }

    async fn write_all(&self, count: u32, operations: impl Fn(u32) -> Vec<Value>) {
        drive::<Http>(self.cluster.leader().addr(), 4, |batch, _| {
            let numbers = batch * BATCH..count.min((batch + 1) * BATCH);
            (!numbers.is_empty()).then(|| transaction(&numbers.flat_map(&operations).collect()))
        })
        .await;
    }

    fn set_instance(&self, n: u32, tag: &str) -> Value {
        let name = if n < self.size - BIG {
            service(n)
        } else {
            "big".to_owned()
        };
        let service = json!({"ID": format!("i{n}"), "Service": name, "Port": 8080, "Tags": [tag]});
        json!({"Service": {"Verb": "set", "Node": node(n), "Service": service}})
    }

    /// The request that gives an instance the tag `rev-REVISION`.
    pub(crate) fn retag(&self, instance: u32, revision: u32) -> Vec<u8> {
        transaction(&json!([
            self.set_instance(instance, &format!("rev-{revision}"))
        ]))
    }

    /// The CPU time of all agents for one request to a client agent.
    pub(crate) async fn reads(&self) -> Figures {
        let mut http = Http::connect(self.cluster.clients[0].addr()).await;
        let mut figures = Figures::new();
        for path in [
            "catalog/services",
            "health/state/critical",
            "health/state/any?filter=CheckID==cN",
        ] {
            let read = async |n: u32| {
                let path = path.replace("==cN", &format!("%3D%3Dc{}", n % self.size));
                http.call(&Http::request("GET", &format!("/v1/{path}"), ""))
                    .await;
                assert!(http.text().contains("web-") || http.text().contains("big"));
            };
            figures.push((format!("CPU of `{path}`, ms"), self.cpu_ms_of(read).await));
        }
        figures
    }

    /// The CPU time of all agents for one change of `big`, which is watched through a client agent.
    pub(crate) async fn change(&self) -> (String, f64) {
        const PATH: &str = "/v1/health/service/big";
        let mut writer = Http::connect(self.cluster.leader().addr()).await;
        let mut watchers = Vec::new();
        for _ in 0..BIG_WATCHERS {
            let mut watcher = Http::connect(self.cluster.clients[0].addr()).await;
            watcher.call(&watcher.blocking(PATH)).await;
            watchers.push(watcher);
        }
        let change = async |revision| {
            let tag = format!("\"rev-{revision}\"");
            let watch = async |watcher: &mut Http| {
                while !watcher.text().contains(&tag) {
                    watcher.call(&watcher.blocking(PATH)).await;
                }
            };
            let write = async {
                tokio::time::sleep(SETTLE).await;
                writer.call(&self.retag(self.size - 1, revision)).await;
            };
            tokio::join!(join_all(watchers.iter_mut().map(watch)), write);
        };
        let cpu_ms = self.cpu_ms_of(change).await;
        writer
            .call(&transaction(&json!([
                self.set_instance(self.size - 1, "v1")
            ])))
            .await;
        let what = format!("CPU of a change with {BIG_WATCHERS} watchers of {BIG} instances, ms");
        (what, cpu_ms)
    }

    /// Repeats `work` after one round to warm up. Returns the mean CPU time of all agents.
    async fn cpu_ms_of(&self, mut work: impl AsyncFnMut(u32)) -> f64 {
        work(0).await;
        let (before, begun, mut rounds) = (self.cluster.cpu_ms(), Instant::now(), 0);
        while rounds < 3 || begun.elapsed() < WINDOW {
            rounds += 1;
            work(rounds).await;
        }
        (self.cluster.cpu_ms() - before) / f64::from(rounds)
    }
}

fn transaction(operations: &Value) -> Vec<u8> {
    Http::request("PUT", "/v1/txn", &operations.to_string())
}

fn node(n: u32) -> String {
    format!("node-{}", n % NODES)
}

pub(crate) fn service(n: u32) -> String {
    format!("web-{}", n % SERVICES)
}
