//! Light callers that work beside the measured one, because nobody is alone in a real cluster.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use tokio::time::MissedTickBehavior;

use crate::client::{Client as _, Http, millis_since};

/// Each light caller sends 100 requests a second, one at a time.
const INTERVAL: Duration = Duration::from_millis(10);

/// The usual company: one caller writes, and another reads.
pub(super) const WRITER_AND_READER: &[&str] = &["PUT", "GET"];

/// How long the light callers' requests took, in milliseconds, by their method.
pub(super) type Latencies = BTreeMap<&'static str, Vec<f64>>;

/// Runs `work` while a light caller for each of the `methods` sends requests through `agent`.
pub(super) async fn beside<T>(
    agent: Ipv4Addr,
    methods: &[&'static str],
    latencies: &mut Latencies,
    work: impl Future<Output = T>,
) -> T {
    let callers = methods.to_vec();
    let working = Arc::new(());
    let until = Arc::downgrade(&working);
    // On a thread of their own, the light callers do not wait for the generator of the load.
    let light = tokio::task::spawn_blocking(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let calls = callers.iter().map(|method| call(agent, method, &until));
        runtime.unwrap().block_on(join_all(calls))
    });
    let result = work.await;
    drop(working);
    for (method, measured) in methods.iter().zip(light.await.unwrap()) {
        latencies.entry(method).or_default().extend(measured);
    }
    result
}

async fn call(agent: Ipv4Addr, method: &str, working: &Weak<()>) -> Vec<f64> {
    let request = Http::request(method, "/v1/kv/bench", "");
    let mut client = Http::connect(agent).await;
    let mut tick = tokio::time::interval(INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut latencies = Vec::new();
    while working.strong_count() > 0 {
        tick.tick().await;
        let asked = Instant::now();
        client.call(&request).await;
        latencies.push(millis_since(asked));
    }
    latencies
}
