//! A watcher, which follows one response with blocking queries. Beside it, plain reads at the
//! leader tell what it should have learnt.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::sleep;

use super::keys::{self, PAIR, SCRATCH, SHARED};
use super::{FRESH_MS, Round, When, any, services};
use crate::checks::Check;
use crate::process::Response;
use crate::story;

/// The `wait` of each query, in milliseconds. It is longer than [`FRESH_MS`], so that a query that
/// is not woken comes too late.
const WAIT_MS: u64 = 3_000;
/// How often one watcher is compared with a plain read, before the program watches something else.
const COMPARISONS: usize = 3;

/// Watches keys, sessions or the catalog for a few seconds.
pub(super) async fn watch(round: Round) -> Option<()> {
    let kv = |name: &str| format!("/v1/kv/{}", round.key(name));
    let (path, modes): (String, &[&str]) = if rand::random() {
        let paths = [
            kv(&format!("{SHARED}?")),
            kv(&format!("{PAIR}?recurse")),
            kv(&format!("{SCRATCH}?recurse")),
            kv("lock/release?"),
            kv("lock/delete?"),
            kv("lock/?recurse"),
            "/v1/session/list?".to_owned(),
        ];
        (any(&paths), &["", "consistent", "stale"])
    } else {
        let paths = [
            "/v1/health/service/job?passing",
            "/v1/health/service/job?",
            "/v1/health/service/web?passing",
            "/v1/health/state/critical?",
            "/v1/catalog/service/job?",
            "/v1/catalog/services?",
            "/v1/catalog/nodes?",
        ];
        (
            any(&paths).replace("job", &services::job(&round)),
            &["", "stale", "cached"],
        )
    };
    let (mode, seen) = (any(modes), Mutex::new(Vec::new()));
    tokio::select! {
        biased;
        failed = follow(&round, &path, mode, &seen) => failed,
        done = compare(&round, &path, mode, &seen) => done,
    }
}

/// Sends blocking queries until one fails, and collects the responses.
async fn follow(round: &Round, path: &str, mode: &str, seen: &Mutex<Vec<Response>>) -> Option<()> {
    let mut index = 0;
    loop {
        let request = format!("GET {path}&{mode}&index={index}&wait={WAIT_MS}ms");
        let began = story::now();
        let response = round.send(&request, "").await?;
        let took = story::now() - began;
        let failure = || format!("{request} gave {response} after {took} ms");
        let is_due = response.index > index || took >= WAIT_MS;
        let is_in_time = took <= WAIT_MS + WAIT_MS / 16 + FRESH_MS;
        round.expect(
            When::Quiet,
            Check::QueryBlocks,
            is_due && is_in_time,
            failure,
        );
        if matches!(mode, "" | "consistent") {
            round.require(Check::IndexNeverFalls, response.index >= index, failure);
        }
        if path.contains(PAIR) {
            keys::check_pair(round, &response.json(), mode, began)?;
        } else if path.contains(SHARED) {
            keys::check_entry(round, &round.key(SHARED), &response.json()[0], mode, began)?;
        }
        index = response.index;
        seen.lock().unwrap().push(response);
        // Programs limit their rate, which also keeps a query that never blocks from stopping time.
        sleep(Duration::from_millis(100)).await;
    }
}

async fn compare(round: &Round, path: &str, mode: &str, seen: &Mutex<Vec<Response>>) -> Option<()> {
    for _ in 0..COMPARISONS {
        round.pause(1_000).await;
        let plain = round.send(&format!("GET {path}"), "").await?;
        sleep(Duration::from_millis(FRESH_MS)).await;
        let seen = seen.lock().unwrap();
        let failure = |it: &Response| format!("{path}&{mode} has {it}, and the leader had {plain}");
        for same in seen.iter().filter(|it| it.index == plain.index) {
            let is_equal = same.body == plain.body;
            round.require(Check::IndexNamesOneResult, is_equal, || failure(same));
        }
        let latest = seen.last()?;
        let has_learnt = latest.index >= plain.index || latest.body == plain.body;
        round.expect(When::Quiet, Check::WatcherLearns, has_learnt, || {
            failure(latest)
        });
    }
    Some(())
}
