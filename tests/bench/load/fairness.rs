//! The latency of a modest caller, alone and beside a greedy one.

use std::time::{Duration, Instant};

use super::CONNECTIONS;
use super::client::{Client as _, Http, drive, millis_since};
use super::rows::{Figures, quantile};
use super::support::Agent;

/// The modest caller sends this many requests, one at a time and at this interval.
const REQUESTS: u32 = 1_000;
const INTERVAL: Duration = Duration::from_millis(3);

/// Without ACLs a caller is a node, so the two use different agents.
pub(super) async fn measure(greedy: &Agent, modest: &Agent) -> Figures {
    let mut figures = Figures::new();
    for (what, method, body) in [("writes", "PUT", "x"), ("reads", "GET", "")] {
        let request = Http::request(method, "/v1/kv/bench", body);
        let alone = p99_ms(modest, request.clone()).await.unwrap();
        let beside = p99_ms(modest, request.clone());
        let more = |_, _| (!beside.is_finished()).then(|| request.clone());
        let load = drive::<Http>(greedy.addr(), CONNECTIONS, more).await;
        let beside = beside.await.unwrap();
        figures.extend([
            (format!("modest {what} alone, p99 ms"), alone),
            (format!("modest {what} beside greedy ones, p99 ms"), beside),
            (format!("greedy {what} per second"), load.per_second()),
        ]);
    }
    figures
}

/// Measures on a thread of its own, so that the caller does not wait for the generator of the load.
fn p99_ms(agent: &Agent, request: Vec<u8>) -> tokio::task::JoinHandle<f64> {
    let addr = agent.addr();
    let measure = async move {
        let (mut client, mut latencies) = (Http::connect(addr).await, Vec::new());
        for _ in 0..REQUESTS {
            tokio::time::sleep(INTERVAL).await;
            let asked = Instant::now();
            client.call(&request).await;
            latencies.push(millis_since(asked));
        }
        quantile(&latencies, 0.99)
    };
    tokio::task::spawn_blocking(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        runtime.unwrap().block_on(measure)
    })
}
