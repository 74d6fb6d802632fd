//! Compatibility with released versions: data that an earlier version stored can be opened, and
//! a cluster of the last release can be upgraded one agent at a time. The scripts `examples` and
//! `guides` try that release's programs and procedures.
//!
//! `COMMIT.tar.gz` has the data that the release at that commit stored: the data directories of
//! three servers and a client that were stopped with TERM, with snapshots and later log entries,
//! and what the API returned then. Since version 0.2 it also has a backup of the same state. That of
//! version 0.3 is of a [`secured`] cluster, and has its certificates. Since version 0.4 it is of two
//! [`linked`] datacenters, and has their secret file. Version 0.5 adds an encrypted backup in `bucket`.

mod interface;
mod linked;
mod refusal;
mod secured;
mod upgrade;

use std::path::PathBuf;

use serde_json::Value;
use tokio::process::Command;

use crate::support::{Agent, World, eventually, quorate};

/// The commit of the last release.
pub(crate) const COMMIT: &str = include_str!("commit");

/// The stored data are older than the default of `server_rejoin_age_max`.
const ANY_AGE: &str = "-hcl=server_rejoin_age_max = \"876000h\"";

/// Unpacks the data of a released commit into the data directories of a test's agents. Returns the
/// JSON file `responses` that is packed with them.
async fn unpacked(world: &World, commit: &str, responses: &str) -> Value {
    let file = format!("tests/released/{commit}.tar.gz");
    let packed: PathBuf = [env!("CARGO_MANIFEST_DIR"), &file].iter().collect();
    let into = world.path("");
    let mut unpacking = Command::new("tar");
    unpacking.arg("xzf").arg(packed).arg("-C").arg(into);
    assert!(unpacking.status().await.unwrap().success());
    serde_json::from_slice(&std::fs::read(world.path(responses)).unwrap()).unwrap()
}

/// All keys except those that a test wrote, once the agent serves.
async fn keys(at: &Agent) -> Value {
    let all = eventually(&format!("{} serves", at.addr()), || async {
        let (status, body) = at.try_get("/v1/kv/?recurse").await?;
        (status == 200).then(|| serde_json::from_str::<Vec<Value>>(&body).unwrap())
    })
    .await;
    let is_theirs = |row: &Value| row["Key"] != "after-the-upgrade";
    all.into_iter().filter(is_theirs).collect()
}

#[tokio::test]
async fn data_of_version_0_1_is_readable_and_writable() {
    let world = World::new();
    let before = unpacked(&world, "c5d092a", "kv.json").await;
    assert_eq!(before.as_array().map(Vec::len), Some(22));
    let mut servers = world.servers(3, &[ANY_AGE]);
    let mut client = world.agent(4, &[&world.list([1])[0]]);
    // After a restart, the agent must read what it added to the old data.
    for life in ["first", "second"] {
        for agent in servers.iter().chain([&client]) {
            agent.write("after-the-upgrade", life).await;
            assert_eq!(
                keys(agent).await,
                before,
                "{} in its {life} life",
                agent.addr()
            );
        }
        let autopilot = servers[0]
            .get_json("/v1/operator/autopilot/configuration")
            .await;
        assert_eq!(autopilot["LastContactThreshold"], "300ms");
        for agent in servers.iter_mut().chain([&mut client]) {
            agent.kill().await;
        }
        for agent in servers.iter_mut().chain([&mut client]) {
            agent.restart();
        }
    }
}

/// Whether `now` equals `before`, except for fields that were added to objects.
fn includes(now: &Value, before: &Value) -> bool {
    match (now, before) {
        (Value::Object(now), Value::Object(before)) => before
            .iter()
            .all(|(key, before)| now.get(key).is_some_and(|now| includes(now, before))),
        (Value::Array(now), Value::Array(before)) => {
            now.len() == before.len() && now.iter().zip(before).all(|(a, b)| includes(a, b))
        }
        _ => now == before,
    }
}

/// Checks that an agent gives the recorded response for each path.
async fn assert_responses(agent: &Agent, recorded: &Value) {
    for (path, before) in recorded.as_object().unwrap() {
        let now = agent.get_json(path).await;
        assert!(includes(&now, before), "{path}: {now:#}\nwas {before:#}");
    }
}

/// Checks that a recorded session still holds its lock, and ends with the check that it depends on.
async fn assert_session_follows_its_check(agent: &Agent) {
    const LOCK: &str = "/v1/kv/data/in-snapshot/lock";
    assert!(agent.get_json(LOCK).await[0]["Session"].is_string());
    let check = r#"{"Node": "in-snapshot", "CheckID": "up"}"#;
    assert_eq!(agent.put("/v1/catalog/deregister", check).await.0, 200);
    assert_eq!(agent.get_json(LOCK).await[0]["Session"], Value::Null);
}

/// Checks that every agent takes a write and gives the recorded responses, and that the fourth gives
/// those of the client. With `is_restart`, they must first read what they added to the old data.
async fn assert_cluster(agents: &mut [Agent], recorded: &Value, is_restart: bool) {
    for agent in agents.iter_mut().filter(|_| is_restart) {
        agent.kill().await;
        agent.restart();
    }
    for agent in &*agents {
        agent.write("after-the-upgrade", "x").await;
        assert_responses(agent, &recorded["cluster"]).await;
    }
    assert_responses(&agents[3], &recorded["client"]).await;
}

/// Inspects the unpacked backup, and restores it over other data.
async fn restore_backup(world: &World, server: &Agent) {
    server.write("before", "x").await;
    let file = world.path("backup.snap");
    for command in ["inspect", "restore"] {
        let words = ["snapshot", command, file.to_str().unwrap()];
        let output = quorate(&words, Some(server.url(""))).await;
        assert_eq!(output.code, Some(0), "{output:?}");
    }
}

#[tokio::test]
async fn data_directories_of_version_0_2_open_whole() {
    let world = World::new();
    let recorded = unpacked(&world, "286fcc0e", "responses.json").await;
    let mut agents = world.servers(3, &[ANY_AGE]);
    agents.push(world.agent(4, &[&world.list([1])[0]]));
    for is_restart in [false, true] {
        assert_cluster(&mut agents, &recorded, is_restart).await;
    }
    assert_session_follows_its_check(&agents[3]).await;
}

#[tokio::test]
async fn backup_of_version_0_2_restores_whole() {
    let world = World::new();
    let mut recorded = unpacked(&world, "286fcc0e", "responses.json").await;
    let server = world.agent(9, &["-server", "-bootstrap"]);
    restore_backup(&world, &server).await;
    // A restore does not fire events again.
    recorded["cluster"]["/v1/event/list"] = Value::Array(Vec::new());
    assert_responses(&server, &recorded["cluster"]).await;
    assert_session_follows_its_check(&server).await;
}
