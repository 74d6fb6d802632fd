//! Compatibility with released versions: data that an earlier version stored can be opened,
//! programs that were written for it compile, and a cluster can be upgraded one agent at a time.
//!
//! `COMMIT.tar.gz` has the data that version 0.1 at that commit stored: the data directories of
//! three servers and a client that were stopped with TERM, with snapshots and later log entries,
//! and every key as the API returned it then.

mod interface;
mod paths;
mod programs;
mod shapes;
mod upgrade;

use std::path::PathBuf;

use serde_json::Value;
use tokio::process::Command;

use crate::support::{Agent, World, eventually};

/// The stored data are older than the default of `server_rejoin_age_max`.
const ANY_AGE: &str = "-hcl=server_rejoin_age_max = \"876000h\"";

/// Unpacks the data of a released commit into the data directories of a test's agents. Returns the
/// keys.
async fn unpacked(world: &World, commit: &str) -> Value {
    let file = format!("tests/released/{commit}.tar.gz");
    let packed: PathBuf = [env!("CARGO_MANIFEST_DIR"), &file].iter().collect();
    let into = world.path("");
    let mut unpacking = Command::new("tar");
    unpacking.arg("xzf").arg(packed).arg("-C").arg(into);
    assert!(unpacking.status().await.unwrap().success());
    let keys = std::fs::read(world.path("kv.json")).unwrap();
    serde_json::from_slice(&keys).unwrap()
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
async fn what_version_0_1_stored_is_served_whole_and_can_be_written_to() {
    let world = World::new();
    let before = unpacked(&world, "c5d092a").await;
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
