//! Light callers that work beside the measured one, because nobody is alone in a real cluster.

use std::net::Ipv4Addr;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use tokio::time::MissedTickBehavior;

use super::client::{Client as _, Http, millis_since};

/// Each light caller sends 100 requests a second, one at a time.
const INTERVAL: Duration = Duration::from_millis(10);

/// How long the light callers' requests took, in milliseconds.
#[derive(Default)]
pub(super) struct Latencies {
    pub(super) writes: Vec<f64>,
    pub(super) reads: Vec<f64>,
}

/// Runs `work` while one light caller writes and another reads through `agent`.
pub(super) async fn beside<T>(
    agent: Ipv4Addr,
    latencies: &mut Latencies,
    work: impl Future<Output = T>,
) -> T {
    let working = Arc::new(());
    let until = Arc::downgrade(&working);
    // On a thread of their own, the light callers do not wait for the generator of the load.
    let light = tokio::task::spawn_blocking(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let both = async { tokio::join!(call(agent, "PUT", &until), call(agent, "GET", &until)) };
        runtime.unwrap().block_on(both)
    });
    let result = work.await;
    drop(working);
    let (writes, reads) = light.await.unwrap();
    latencies.writes.extend(writes);
    latencies.reads.extend(reads);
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
