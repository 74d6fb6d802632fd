//! Runs the watches defined in configuration files. Each watch queries the agent's own API and
//! calls its handler when the response changes.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

use crate::config::AgentConfig;
use crate::definition::{Seen, WatchDefinition};
use crate::http::Api;
use crate::services::{hand_over, shell};
use crate::types::Loose;

/// Backoff after a failed query, multiplied by the number of consecutive failures.
const BACKOFF_STEP: Duration = Duration::from_secs(5);
const BACKOFF_MAX: Duration = Duration::from_mins(3);

/// Runs the watches of the current settings, and restarts them after a reload. Never returns.
pub(crate) async fn run(api: Api, mut settings: watch::Receiver<Arc<AgentConfig>>) {
    let mut blocks: Vec<Value> = Vec::new();
    let mut running = JoinSet::new();
    loop {
        let wanted = settings.borrow_and_update().definitions.watches.clone();
        if wanted != blocks {
            running.shutdown().await;
            for block in &wanted {
                // Parse errors can be ignored: invalid watches are rejected when the configuration
                // is loaded.
                let block = Loose::new(block.clone()).ok();
                let token = block.clone().and_then(|mut block| block.text("token").ok());
                let read = block.map(|block| WatchDefinition::read_with_shell(block, &shell()));
                if let Some(Ok(watch)) = read {
                    running.spawn(follow(api.clone(), watch, token.unwrap_or_default()));
                }
            }
            blocks = wanted;
        }
        if settings.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Runs one watch until the future is dropped.
#[expect(clippy::infinite_loop, reason = "it ends by being dropped")]
async fn follow(api: Api, watch: WatchDefinition, token: String) {
    let Ok(question) = watch.watched.question() else {
        return;
    };
    let kind = &watch.watched.kind;
    let mut seen = Seen::default();
    let mut failures = 0;
    loop {
        let asked = seen.index();
        let began = Instant::now();
        let (index, answer) = match api.ask_for(&token, &question, asked).await {
            Ok(answered) => answered,
            Err(why) => {
                failures += 1;
                let backoff = BACKOFF_STEP.saturating_mul(failures).min(BACKOFF_MAX);
                warn!(target: "agent.watch", kind, error = why, retry = ?backoff, "Watch errored");
                sleep(backoff).await;
                continue;
            }
        };
        failures = 0;
        let Some(news) = seen.news(&watch.watched, index, answer) else {
            sleep(seen.pause(asked, began.elapsed())).await;
            continue;
        };
        match hand_over(&watch.handler, index, &news).await {
            Ok(output) => debug!(target: "agent.watch", kind, output, "watch handler done"),
            Err(why) => {
                warn!(target: "agent.watch", kind, error = why, "Failed to run watch handler");
            }
        }
    }
}
