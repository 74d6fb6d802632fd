//! Changing the gossip key by reloads: no member fails, and an agent that was down during the
//! change returns as long as its key is accepted.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value;

use crate::support::{Agent, STEADY, World, Writer, eventually, quorate};

const OLD: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";
const NEW: &str = "ZmVkY2JhOTg3NjU0MzIxMA==";

/// The steps of a key rotation, as (primary key, other accepted keys).
const ROUNDS: [(&str, &[&str]); 3] = [(OLD, &[NEW]), (NEW, &[OLD]), (NEW, &[])];

/// Writes the configuration file of the n-th agent, and returns its flag.
fn set(world: &World, n: u8, (own, accepted): (&str, &[&str])) -> String {
    let text = format!("encrypt = {own:?}\nencrypt_accept = {accepted:?}\n");
    let file = world.write(&format!("n{n}.hcl"), &text);
    format!("-config-file={}", file.display())
}

/// Starts servers n1 to n3 with the old key.
fn servers(world: &World) -> [Agent; 3] {
    [1, 2, 3].map(|n| {
        let file = set(world, n, (OLD, &[]));
        let mut flags = vec!["-server", "-bootstrap-expect=3", STEADY, &file];
        let list = world.list(1..=3);
        flags.extend(list.iter().map(String::as_str));
        world.agent(n, &flags)
    })
}

async fn until_reported(agent: &Agent, code: &str) {
    eventually(&format!("{} says {code}", agent.addr()), || async {
        let (_, body) = agent.try_get("/v1/agent/why").await?;
        let output: Value = serde_json::from_str(&body).ok()?;
        (output["Code"] == code).then_some(())
    })
    .await;
}

async fn reload(agent: &Agent) {
    let (status, body) = agent.put("/v1/agent/reload", "").await;
    assert_eq!(status, 200, "{body}");
}

/// The state of each gossip key in `info`, by fingerprint.
async fn shown(agent: &Agent) -> BTreeMap<String, String> {
    let own = agent.get_json("/v1/agent/self").await;
    serde_json::from_value(own["Stats"]["gossip_keys"].clone()).unwrap()
}

/// The fingerprint of the key whose state begins with this text.
async fn fingerprint(agent: &Agent, begin: &str) -> String {
    let shown = shown(agent).await;
    let mut found = shown.iter().filter(|(_, text)| text.starts_with(begin));
    found.next().unwrap().0.clone()
}

/// Waits until `agent` reports a message from `from` that was encrypted with `key`. An agent shows
/// only the last sender, so no other agent may encrypt with that key.
async fn hears(agent: &Agent, key: &str, from: &Agent) {
    let end = format!("s ago from {}", from.addr());
    eventually(&format!("{} opens with {key}", agent.addr()), || async {
        let text = shown(agent).await.remove(key)?;
        (text.starts_with("accepted, decrypted ") && text.ends_with(&end)).then_some(())
    })
    .await;
}

/// No member failed, every message could be decrypted, and the log shows no key.
async fn was_quiet(agent: &Agent) {
    let log = agent.log_text();
    for text in ["EventMemberFailed", "key mismatch", OLD, NEW] {
        assert!(!log.contains(text), "{text}:\n{log}");
    }
    assert_eq!(agent.stat("serf_lan", "refused_key").await, "0");
}

/// A file with an invalid key is refused with one line that does not show the key, and nothing
/// changes.
async fn a_bad_key_changes_nothing(world: &World, agent: &Agent) {
    let before = shown(agent).await;
    set(world, 1, (NEW, &["bm90IGEga2V5"]));
    let (status, body) = agent.put("/v1/agent/reload", "").await;
    assert_eq!(status, 500);
    agent.signal("HUP").await;
    let line = agent.logged("settings not reloaded").await;
    for output in [body, line] {
        for text in [
            "n1.hcl:2:19: encrypt_accept = ",
            "hidden",
            "is 9 bytes long",
        ] {
            assert!(output.contains(text), "{output}");
        }
        assert!(!output.contains("bm90"), "{output}");
    }
    assert_eq!(shown(agent).await, before);
}

/// Encryption cannot be switched off while the agent runs.
async fn no_key_at_all_needs_a_restart(world: &World, agent: &Agent) {
    let before = shown(agent).await;
    world.write("n1.hcl", "");
    assert_eq!(agent.put("/v1/agent/reload", "").await.0, 500);
    let line = agent.logged("changed settings need a restart").await;
    assert!(line.ends_with("settings=encrypt"), "{line}");
    assert_eq!(shown(agent).await, before);
}

#[tokio::test]
async fn gossip_key_rotates_by_reload_without_failures() {
    let world = World::new();
    let servers = servers(&world);
    let (file, list) = (set(&world, 4, (OLD, &[])), world.list([1]));
    let client = Arc::new(world.agent(4, &[&file, &list[0]]));
    let agents: Vec<&Agent> = servers.iter().chain([&*client]).collect();
    for agent in &agents {
        until_reported(agent, "ready").await;
        agent.sees(4).await;
    }
    let writer = Writer::start(Arc::clone(&client));
    a_bad_key_changes_nothing(&world, &servers[0]).await;
    no_key_at_all_needs_a_restart(&world, &servers[0]).await;

    let old = fingerprint(&servers[0], "primary").await;
    for keys in ROUNDS {
        for (n, agent) in (1..).zip(&agents) {
            set(&world, n, keys);
            reload(agent).await;
            // In the middle of the second round, both keys are in use.
            if (n, keys) == (1, ROUNDS[1]) {
                let new = fingerprint(&servers[0], "primary").await;
                hears(&servers[1], &new, &servers[0]).await;
            } else if (n, keys) == (3, ROUNDS[1]) {
                hears(&servers[0], &old, &client).await;
            }
        }
        writer.more().await;
    }
    assert_eq!(writer.failures().await, Vec::<String>::new());
    let new = fingerprint(&servers[0], "primary").await;
    let by_both = format!("key={new} accepted={old}");
    for agent in &agents {
        agent.logged(&by_both).await;
        assert_eq!(
            shown(agent).await,
            BTreeMap::from([(new.clone(), "primary".to_owned())])
        );
        agent.sees(4).await;
        until_reported(agent, "ready").await;
        was_quiet(agent).await;
    }
    let api = format!("{}:8500", servers[0].addr());
    let printed = quorate(&["info"], Some(api)).await.stdout;
    assert!(printed.contains(&format!("\t{new} = primary")), "{printed}");
}

#[tokio::test]
async fn server_down_during_rotation_rejoins_with_accepted_key() {
    let world = World::new();
    let [first, second, mut third] = servers(&world);
    for agent in [&first, &second, &third] {
        until_reported(agent, "ready").await;
    }
    for (n, agent) in [(1, &first), (2, &second), (3, &third)] {
        set(&world, n, ROUNDS[0]);
        reload(agent).await;
    }
    let old = fingerprint(&first, "primary").await;
    third.kill().await;
    for (n, agent) in [(1, &first), (2, &second)] {
        set(&world, n, ROUNDS[1]);
        reload(agent).await;
    }
    // The third server still encrypts with the old key. The others must report that before the key
    // is removed.
    third.restart();
    until_reported(&third, "ready").await;
    for agent in [&first, &second, &third] {
        agent.sees(3).await;
    }
    hears(&first, &old, &third).await;

    third.kill().await;
    for (n, agent) in [(1, &first), (2, &second)] {
        set(&world, n, ROUNDS[2]);
        reload(agent).await;
    }
    third.restart();
    // Its reason may name the key only briefly: it can still read the others, so it rejoins raft as
    // soon as one of them calls.
    let failed = third.logged(&format!("(mine {old})")).await;
    assert!(failed.contains("reason=gossip-key-mismatch"), "{failed}");
    first.logged("gossip encryption key mismatch: ").await;
    // Correcting the file needs no restart.
    set(&world, 3, ROUNDS[2]);
    reload(&third).await;
    until_reported(&third, "ready").await;
    for agent in [&first, &second, &third] {
        agent.sees(3).await;
    }
}
