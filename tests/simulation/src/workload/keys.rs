//! Programs that write and read keys: plainly, by compare-and-set, and in transactions.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};

use super::registers::Seen;
use super::{FRESH_MS, History, Round, When, any};
use crate::checks::Check;
use crate::coverage::Event;
use crate::process::{Response, Running};
use crate::security::APPLICATION;
use crate::story;

/// The key that all writers share.
pub(super) const SHARED: &str = "shared";
/// The folder of two keys that only transactions write, always with the same value.
pub(super) const PAIR: &str = "pair/";
/// The folder of the keys that are created and deleted again.
pub(super) const SCRATCH: &str = "scratch/";
const COUNTER: &str = "counter";

/// Writes in one of four ways.
pub(super) async fn write(round: Round) -> Option<()> {
    match rand::random_range(0..6) {
        // Nobody overwrites these keys later, so they must come through every snapshot and restart.
        0 | 1 => {
            let own = format!("own/{}/{}", round.users.computer, round.began / 8_000);
            put(&round, &own).await
        }
        2 | 3 => put(&round, SHARED).await,
        4 => increment(&round).await,
        _ => write_pair(&round).await,
    }
}

async fn put(round: &Round, name: &str) -> Option<()> {
    let key = round.key(name);
    let width = rand::random_range(0..round.users.value_bytes_max);
    let write = round.log()?.registers.begin(&key, story::now());
    let request = format!("PUT /v1/kv/{key}?flags={write}");
    let response = round.send(&request, format!("{write:<width$}")).await;
    let is_applied = conclude(round, write, response)?;
    round.require(Check::WriteHasItsEffect, is_applied, || {
        format!("{request} was refused")
    });
    Some(())
}

/// Records the outcome of a write. Returns whether it was applied, if that is known.
fn conclude(round: &Round, write: usize, response: Option<Response>) -> Option<bool> {
    let Some(response) = response else {
        Event::WriteWithUnknownOutcome.count();
        return None;
    };
    let is_applied = response.status == 200 && response.json() != false;
    if is_applied {
        round.log()?.registers.finish(write, story::now());
    } else {
        let is_unseen = round.log()?.registers.refuse(write);
        Check::WriteIsAppliedOnce.that(is_unseen, || {
            format!("write {write} has been read, but gave {response}")
        });
    }
    Some(is_applied)
}

/// Adds one to the counter. Its value is the write and the count.
async fn increment(round: &Round) -> Option<()> {
    let key = round.key(COUNTER);
    let before = get(round, &key, "").await?;
    let index = before["ModifyIndex"].as_u64().unwrap_or(0);
    let count = numbers(&before).get(1).unwrap_or(&0) + 1;
    let write = round.log()?.registers.begin(&key, story::now());
    let request = format!("PUT /v1/kv/{key}?cas={index}&flags={write}");
    let response = round.send(&request, format!("{write} {count}")).await;
    if conclude(round, write, response)? {
        let other = round.log()?.counts.insert(count, write);
        Check::CompareAndSet.that(other.is_none(), || {
            format!("writes {other:?} and {write} both brought the counter to {count}")
        });
    } else {
        Event::ContendedCounter.count();
        let after = get(round, &key, "").await?;
        round.require(Check::CompareAndSet, after != before, || {
            format!("{request} was refused, but the key has not changed")
        });
    }
    Some(())
}

/// Writes both keys of the pair. Some transactions end with an operation that fails.
async fn write_pair(round: &Round) -> Option<()> {
    let [one, other] = ["a", "b"].map(|name| round.key(&format!("{PAIR}{name}")));
    let write = round.log()?.registers.begin(&one, story::now());
    let value = BASE64.encode(write.to_string());
    let set = |key| json!({"KV": {"Verb": "set", "Key": key, "Value": value, "Flags": write}});
    let failing = match rand::random_range(0..8) {
        0 => Some(json!({"KV": {"Verb": "check-not-exists", "Key": one}})),
        1 => Some(json!({"KV": {"Verb": "check-index", "Key": one, "Index": 1}})),
        2 => Some(json!({"KV": {"Verb": "cas", "Key": one, "Index": 1}})),
        _ => None,
    };
    let operations = [Some(set(&one)), Some(set(&other)), failing.clone()];
    let operations: Value = operations.into_iter().flatten().collect();
    let response = round.send("PUT /v1/txn", operations.to_string()).await;
    let is_applied = conclude(round, write, response)?;
    round.require(Check::Transaction, is_applied == failing.is_none(), || {
        format!("{operations} was applied: {is_applied}")
    });
    Some(())
}

/// Reads in one of the API's modes, most often the keys that change most.
pub(super) async fn read(round: Round) -> Option<()> {
    let mode = any(&["", "", "", "consistent", "stale", "max_stale=1s"]);
    let key = match rand::random_range(0..5) {
        0 => return read_pair(&round, mode).await,
        1 => any(&Some(round.log()?.registers.keys()).filter(|it| !it.is_empty())?),
        2 => round.key(COUNTER),
        _ => round.key(SHARED),
    };
    let entry = get(&round, &key, mode).await;
    if mode != "stale" {
        round.expect(
            When::CutOff,
            Check::CutOffServerRefuses,
            entry.is_none(),
            || format!("it answered {key}?{mode}"),
        );
    }
    Some(())
}

/// Reads a key, and checks the result. Returns null if the key does not exist.
async fn get(round: &Round, key: &str, mode: &str) -> Option<Value> {
    let began = story::now();
    let response = round.send(&format!("GET /v1/kv/{key}?{mode}"), "").await?;
    let entry = response.json()[0].clone();
    check_entry(round, key, &entry, mode, began)?;
    Some(entry)
}

/// Reads the pair as a folder, or in a transaction.
async fn read_pair(round: &Round, mode: &str) -> Option<()> {
    let (folder, began) = (round.key(PAIR), story::now());
    let entries = if mode.starts_with("max_stale") || rand::random() {
        let request = format!("GET /v1/kv/{folder}?recurse&{mode}");
        round.send(&request, "").await?.json()
    } else {
        let operations = json!([{"KV": {"Verb": "get-tree", "Key": folder}}]).to_string();
        let response = round
            .send(&format!("PUT /v1/txn?{mode}"), operations)
            .await?;
        let results = response.json()["Results"].clone();
        json!([results[0]["KV"], results[1]["KV"]])
    };
    check_pair(round, &entries, mode, began)
}

/// Checks that both keys of the pair come from one transaction, which is recent enough.
pub(super) fn check_pair(round: &Round, entries: &Value, mode: &str, began: u64) -> Option<()> {
    let is_whole = entry_of(&entries[0]) == entry_of(&entries[1]);
    round.require(Check::Transaction, is_whole, || {
        format!("a read saw half of one: {entries}")
    });
    let first = round.key(&format!("{PAIR}a"));
    check_entry(round, &first, &entries[0], mode, began)
}

/// Checks what a read that began at `began` has found.
pub(super) fn check_entry(
    round: &Round,
    key: &str,
    entry: &Value,
    mode: &str,
    began: u64,
) -> Option<()> {
    let seen = entry_of(entry);
    let written = round.log()?.registers.was_written(key, seen);
    Check::WriteIsAppliedOnce.passes(written);
    if mode.contains("stale") {
        let from = began.saturating_sub(FRESH_MS);
        let fresh = round.log()?.registers.is_fresh(key, seen, from);
        round.expect(When::Quiet, Check::StaleReadIsRecent, fresh.is_ok(), || {
            fresh.unwrap_err()
        });
    } else {
        let read = round.log()?.registers.read(key, seen, began, story::now());
        Check::ReadIsLinearizable.passes(read.map_err(|why| format!("?{mode}: {why}")));
    }
    Some(())
}

/// The write that an entry of the API holds, in its value and in its flags; `None` for null.
pub fn entry_of(entry: &Value) -> Option<Seen> {
    let index = entry["ModifyIndex"].as_u64()?;
    let write = numbers(entry).first().copied();
    let write = write.filter(|write| entry["Flags"] == *write);
    let write = write.map_or(usize::MAX, |write| write as usize);
    Some(Seen { write, index })
}

fn numbers(entry: &Value) -> Vec<u64> {
    let value = BASE64.decode(entry["Value"].as_str().unwrap_or_default());
    let text = String::from_utf8(value.unwrap()).unwrap();
    let words = text.split_whitespace();
    words.map(|word| word.parse().unwrap()).collect()
}

/// Creates and deletes keys that nobody else touches, so every response is known beforehand. Most
/// of these requests would get another response if the cluster applied them twice.
pub(super) async fn create_and_delete(round: Round) -> Option<()> {
    let name = round.key(&format!(
        "{SCRATCH}{}-{}",
        round.users.computer, round.began
    ));
    let [a, b, c, sibling] = ["/a", "/b", "/c", "x"].map(|end| format!("{name}{end}"));
    let operation = |verb, key: &str| json!({"KV": {"Verb": verb, "Key": key}});
    let txn = |one, other| json!([one, other]).to_string();
    let step = async |request: String, body: String, status, expected: Option<Value>| {
        let response = round.send(&request, body).await?;
        let fits = response.status == status && expected.is_none_or(|it| response.json() == it);
        round.require(Check::WriteHasItsEffect, fits, || {
            format!("{request} gave {response}")
        });
        Some(response)
    };
    let change = async |verb, rest: String, result: bool| {
        let request = format!("{verb} /v1/kv/{rest}");
        step(request, String::new(), 200, Some(result.into())).await
    };
    let list = async |keys: Value| {
        let request = format!("GET /v1/kv/{name}?keys");
        step(request, String::new(), 200, Some(keys)).await
    };
    change("PUT", format!("{a}?cas=0"), true).await?;
    let create = txn(operation("check-not-exists", &b), operation("set", &b));
    step("PUT /v1/txn".to_owned(), create, 200, None).await?;
    change("PUT", format!("{sibling}?cas=0"), true).await?;
    match rand::random_range(0..3) {
        0 => change("PUT", format!("{a}?cas=0"), false).await?,
        1 => change("DELETE", format!("{a}?cas=1"), false).await?,
        _ => {
            let failing = txn(operation("set", &c), operation("check-not-exists", &a));
            step("PUT /v1/txn".to_owned(), failing, 409, None).await?
        }
    };
    let index = step(format!("GET /v1/kv/{a}"), String::new(), 200, None)
        .await?
        .index;
    change("DELETE", format!("{a}?cas={index}"), true).await?;
    list(json!([b, sibling])).await?;
    round.pause(600).await;
    change("DELETE", format!("{name}/?recurse"), true).await?;
    list(json!([sibling])).await?;
    change("DELETE", sibling.clone(), true).await?;
    step(format!("GET /v1/kv/{sibling}"), String::new(), 404, None).await?;
    Some(())
}

/// Reads every key that was written, and checks that none has lost a write.
///
/// # Errors
/// The request that failed, or the rule that is broken.
pub async fn read_all(agent: &Running, history: &History) -> Result<(), String> {
    let (began, folder) = (story::now(), history.lock().key(""));
    let request = format!("GET /v1/kv/{folder}?recurse");
    let response = agent.send(APPLICATION, &request, "").await;
    if !matches!(response.status, 200 | 404) {
        return Err(format!("{request} gave {response}"));
    }
    let (entries, registers) = (response.json(), &mut history.lock().registers);
    registers.keys().iter().try_for_each(|key| {
        let mut all = entries.as_array().into_iter().flatten();
        let seen = all.find(|it| it["Key"] == *key).and_then(entry_of);
        registers.read(key, seen, began, story::now())
    })
}
