//! Workload clients that run next to an agent: a writer, a reader that checks consistency, and an
//! application with a service and a session.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use quorate::http::{Consistency, Read};
use quorate::state::{Answer, Command, Query};
use rand::RngExt as _;
use serde_json::json;
use tokio::time::sleep;

use crate::computer::Process;
use crate::history::History;
use crate::security::APPLICATION;
use crate::story;

/// Longest pause between two operations of a client, in milliseconds.
const PAUSE_MS: u64 = 600;

/// The longest value, in bytes. It spans several sectors, so that a power cut can tear its record.
const VALUE_BYTES_MAX: usize = 2_000;
/// The name of every application's service.
pub const SERVICE: &str = "web";
/// How often an application renews its session. The TTL is 15 s, as for `quorate lock`.
const RENEW_EVERY: Duration = Duration::from_secs(3);

async fn pause() {
    let ms = rand::rng().random_range(50..PAUSE_MS);
    sleep(Duration::from_millis(ms)).await;
}

/// Writes 1, 2, 3 and so on to a key; switches to a new key after a write whose outcome is unknown.
pub async fn write(name: String, process: Process, history: History) {
    let mut series = 0;
    loop {
        pause().await;
        let Some(agent) = process.agent() else {
            continue;
        };
        let key = format!("{name}/{series}");
        let value = history.begin(&key, story::now());
        let width = rand::random_range(0..VALUE_BYTES_MAX);
        let command = Command::KvSet {
            key: key.clone(),
            value: Bytes::from(format!("{value:<width$}")),
            flags: 0,
            cas: None,
        };
        match agent.application.apply(command).await {
            Ok(_) => history.acknowledge(&key, story::now()),
            Err(_) => series += 1,
        }
    }
}

/// Reads keys written by any client, and fails the run on a read that is not linearizable.
pub async fn read(process: Process, history: History) {
    loop {
        pause().await;
        let Some(agent) = process.agent() else {
            continue;
        };
        let Some(key) = history.any_key() else {
            continue;
        };
        let consistency = if rand::rng().random_bool(0.3) {
            Consistency::Consistent
        } else {
            Consistency::Default
        };
        let began = story::now();
        let read = Read {
            query: Query::KvGet { key: key.clone() },
            consistency,
            min_index: None,
            wait: Duration::ZERO,
        };
        let Ok(found) = agent.application.read(read).await else {
            continue;
        };
        let value = value_of(&found.answer);
        if let Err(broken) = history.read(&key, value, (began, story::now())) {
            story::fail(&format!("{consistency:?}: {broken}"));
        }
    }
}

/// Registers a service and keeps a session. When that has ended, it creates a new one once the agent
/// is ready. Half of the applications give their sessions a TTL.
pub async fn serve(process: Process) {
    let session = json!({"TTL": if rand::random() { "15s" } else { "" }});
    loop {
        pause().await;
        let Some(agent) = process.agent() else {
            continue;
        };
        let put = async |path: &str, body| agent.put(APPLICATION, path, body).await;
        if !agent.has_service.load(Ordering::Relaxed) {
            let service = json!({"Name": SERVICE, "Port": 80});
            let registered = put("/v1/agent/service/register", service).await;
            agent
                .has_service
                .store(registered.is_ok(), Ordering::Relaxed);
        }
        if let Some(id) = process.session() {
            match put(&format!("/v1/session/renew/{id}"), json!({})).await {
                Ok(_) => sleep(RENEW_EVERY).await,
                Err(404) => process.set_session(None),
                Err(_) => {}
            }
        } else if agent.node.why().is_ready()
            && let Ok(created) = put("/v1/session/create", session.clone()).await
        {
            process.set_session(Some(created["ID"].as_str().unwrap().parse().unwrap()));
        }
    }
}

/// The number in an entry; 0 if there is none.
pub fn value_of(answer: &Answer) -> u64 {
    match answer {
        Answer::Entry(Some(entry)) => std::str::from_utf8(&entry.value)
            .ok()
            .and_then(|text| text.trim_end().parse().ok())
            .unwrap_or(u64::MAX),
        _ => 0,
    }
}
