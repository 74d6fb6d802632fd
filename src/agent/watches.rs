//! Runs the watches defined in configuration files. Each watch queries the agent's own API and
//! calls its handler when the response changes.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_api::warnings::Warnings;
use quorate_api::{AccessControl as _, Resolution};
use quorate_base::acl::{ApiCaller, Level, Resource};
use quorate_base::host::lock;
use quorate_base::log::{debug, warn};
use quorate_base::types::{Loose, Warning, WarningCode, short_list};
use quorate_config::Config;
use quorate_credentials::access::Access;
use quorate_definitions::{Seen, WatchDefinition, Watched};
use quorate_http::Api;
use quorate_services::{run_handler, shell};
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// Backoff after a failed query, multiplied by the number of consecutive failures.
const BACKOFF_STEP: Duration = Duration::from_secs(5);
const BACKOFF_MAX: Duration = Duration::from_mins(3);

/// A warning needs more failed queries in a row than a start or an election causes.
const WARN_AFTER_FAILURES: u32 = 3;

/// Keeps the warning about failing watches up to date.
struct FailedWatches {
    warnings: Warnings,
    /// The error of each watch, by its position in the settings.
    errors: Mutex<BTreeMap<usize, String>>,
}

impl FailedWatches {
    fn set(&self, number: usize, error: Option<&str>) {
        let mut errors = lock(&self.errors);
        match error {
            Some(error) => errors.insert(number, format!("watch {number} fails: {error}")),
            None => errors.remove(&number),
        };
        let advice = "Correct its token or handler in `watches`, and reload the agent (`systemctl reload quorate`).";
        let warning =
            (!errors.is_empty()).then(|| Warning::new(short_list(errors.values()), advice));
        self.warnings.set(WarningCode::WatchFailed, warning);
    }
}

/// Runs the watches of the current settings, and restarts them if a reload changes any. A reload
/// also restarts those that fail. Never returns.
pub(crate) async fn run(
    api: Api,
    access: Access,
    mut settings: watch::Receiver<Arc<Config>>,
    warnings: Warnings,
) {
    let failed = Arc::new(FailedWatches {
        warnings,
        errors: Mutex::default(),
    });
    let mut blocks: Vec<Value> = Vec::new();
    // A set for each watch, because only a set can wait for the end of an aborted task.
    let mut running = BTreeMap::<usize, JoinSet<()>>::new();
    loop {
        let wanted = settings.borrow_and_update().definitions.watches.clone();
        // The reload may follow the repair of a handler, which changes no setting.
        let must_end =
            |number: &usize| wanted != blocks || lock(&failed.errors).contains_key(number);
        let ending: Vec<_> = running
            .extract_if(.., |number, _| must_end(number))
            .collect();
        for (number, mut task) in ending {
            task.shutdown().await;
            failed.set(number, None);
        }
        for (number, block) in (1..).zip(&wanted) {
            // Parse errors can be ignored: invalid watches are rejected when the configuration is loaded.
            let block = Loose::new(block.clone()).ok();
            let read = block.map(|block| WatchDefinition::read(block, &shell()));
            if let Some(Ok(watch)) = read
                && let Entry::Vacant(free) = running.entry(number)
            {
                let task = free.insert(JoinSet::new());
                task.spawn(follow(
                    api.clone(),
                    access.clone(),
                    watch,
                    number,
                    Arc::clone(&failed),
                ));
            }
        }
        blocks = wanted;
        if settings.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Runs one watch until the future is dropped.
#[expect(clippy::infinite_loop, reason = "it ends by being dropped")]
async fn follow(
    api: Api,
    access: Access,
    watch: WatchDefinition,
    number: usize,
    failed: Arc<FailedWatches>,
) {
    let Ok(question) = watch.watched.question() else {
        return;
    };
    let kind = &watch.watched.kind;
    let mut seen = Seen::default();
    let (mut failures, mut handler_error) = (0, None);
    loop {
        // After a failure the query must not block, or the warning would outlast its cause.
        let asked = if failures == 0 { seen.index() } else { 0 };
        let began = Instant::now();
        let (index, answer) = match api.ask(watch.token.expose(), &question, asked).await {
            Ok(answered) => answered,
            Err(why) => {
                failures += 1;
                let backoff = BACKOFF_STEP.saturating_mul(failures).min(BACKOFF_MAX);
                warn!(target: "agent.watch", kind, error = why, retry = ?backoff, "Watch errored");
                failed.set(
                    number,
                    (failures >= WARN_AFTER_FAILURES).then_some(why.as_str()),
                );
                sleep(backoff).await;
                continue;
            }
        };
        failures = 0;
        let is_empty = answer.as_array().is_some_and(Vec::is_empty);
        let news = seen.news(&watch.watched, index, answer);
        if let Some(news) = &news {
            handler_error = call_handler(&watch, index, news).await.err();
        }
        let error = if is_empty && is_hidden(&access, &watch.watched, watch.token.expose()).await {
            Some("it has no token that may read its service")
        } else {
            handler_error.as_deref()
        };
        failed.set(number, error);
        if news.is_none() {
            sleep(seen.pause(asked, began.elapsed())).await;
        }
    }
}

/// Whether ACLs hide the service of a watch. Its answer is then an empty list, and no error.
async fn is_hidden(access: &Access, watched: &Watched, token: &str) -> bool {
    if watched.service.is_empty() {
        return false;
    }
    let caller = access.identify(&ApiCaller::with_token(token));
    let rights = access.authorizer(caller, Resolution::Quick).await;
    rights.is_ok_and(|rights| !rights.allows(Resource::Service, Level::Read, &watched.service))
}

/// Returns whether the handler has succeeded.
async fn call_handler(watch: &WatchDefinition, index: u64, news: &Value) -> Result<(), String> {
    let kind = &watch.watched.kind;
    let result = run_handler(&watch.handler, index, news).await;
    match &result {
        Ok(output) => debug!(target: "agent.watch", kind, output, "watch handler done"),
        Err(why) => {
            warn!(target: "agent.watch", kind, error = why.message, "Failed to run watch handler");
        }
    }
    result
        .map(drop)
        .map_err(|error| format!("its handler has failed: {}", error.cause))
}
