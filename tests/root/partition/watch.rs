//! Polls the API of every agent while the network is cut. Every agent must keep answering, and
//! reports the leader.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::Value;
use tokio::task::JoinHandle;

use super::Cluster;

/// Far longer than an answer from memory takes on a busy machine.
const LIVE_WITHIN: Duration = Duration::from_secs(10);

/// Polls all agents until it is stopped.
pub(super) struct Watch {
    stop: Arc<AtomicBool>,
    polling: JoinHandle<Seen>,
}

/// The collected answers.
#[derive(Debug, Default)]
struct Seen {
    answers: u32,
    /// The terms in which some agent was the leader.
    led: BTreeSet<u64>,
}

impl Watch {
    /// Starts polling.
    pub(super) fn begin(cluster: &Cluster) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let urls: Vec<String> = cluster.agents.iter().map(|agent| agent.url("")).collect();
        let requests = poll(urls, Arc::clone(&stop));
        // On a thread of its own, because cutting the network blocks that of the test for seconds.
        let polling = tokio::task::spawn_blocking(|| {
            let mut runtime = tokio::runtime::Builder::new_current_thread();
            runtime.enable_all().build().unwrap().block_on(requests)
        });
        Self { stop, polling }
    }

    /// Stops polling. Checks that every answer was 200, and that there were at most this many
    /// elections after the first.
    pub(super) async fn end(self, elections: usize) {
        self.stop.store(true, Ordering::SeqCst);
        let Seen { answers, led } = self.polling.await.unwrap();
        println!("{answers} answers while the network was cut; led in the terms {led:?}");
        assert!(led.len() <= elections + 1, "elections: {led:?}");
    }
}

async fn poll(urls: Vec<String>, stop: Arc<AtomicBool>) -> Seen {
    let client = reqwest::Client::builder()
        .tls_backend_preconfigured(quorate_http::plain_http().unwrap())
        .no_proxy()
        .timeout(LIVE_WITHIN)
        .build()
        .unwrap();
    let mut seen = Seen::default();
    while !stop.load(Ordering::SeqCst) {
        for url in &urls {
            for path in ["/v1/status/live", "/v1/agent/self"] {
                let answer = client.get(format!("{url}{path}")).send().await.unwrap();
                assert_eq!(answer.status().as_u16(), 200, "{url}{path}");
                let body = answer.text().await.unwrap();
                seen.answers += 1;
                seen.led.extend(led_term(&body));
            }
        }
    }
    seen
}

/// The term in which an agent says that it is the leader.
fn led_term(body: &str) -> Option<u64> {
    let own: Value = serde_json::from_str(body).ok()?;
    let raft = &own["Stats"]["raft"];
    if raft["state"] != "Leader" {
        return None;
    }
    raft["term"].as_str()?.parse().ok()
}
