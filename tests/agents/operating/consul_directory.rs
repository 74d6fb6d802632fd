//! Agents that start on a data directory that Consul left.

use std::fs;

use crate::agents::recovery::lost_quorum::{data, files};
use crate::support::{Agent, World, quorate};

const RETIRED: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";
const PRIMARY: &str = "ZmVkY2JhOTg3NjU0MzIxMA==";
const SECOND: &str = "MDEyMzQ1Njc4OWFiY2RlZmdoaWprbG1u";

/// Writes a file into the data directory of the n-th agent.
fn leave(world: &World, n: u8, file: &str, content: &str) {
    let path = data(world, n).join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}

async fn keys(agent: &Agent) -> String {
    agent.led().await;
    agent.get("/v1/operator/keyring").await.1
}

#[tokio::test]
async fn server_refuses_consuls_raft_data_and_changes_nothing() {
    let world = World::new();
    for (n, file) in (1..).zip(["raft.db", "wal/wal-meta.db", "peers.info"]) {
        leave(&world, n, &format!("raft/{file}"), "of Consul");
        let before = files(&data(&world, n));
        let mut server = world.agent(n, &["-server", "-bootstrap"]);
        let line = server.logged("data of a Consul server").await;
        assert!(
            line.contains("keep it") && !line.contains("empty"),
            "{line}"
        );
        assert_eq!(server.ended().await, Some(1));
        assert_eq!(files(&data(&world, n)), before);
    }
    let settings = format!(
        "server = true\ndata_dir = \"{}\"",
        data(&world, 1).display()
    );
    let settings = world.write("server.hcl", &settings);
    let validated = quorate(&["validate", settings.to_str().unwrap()], None).await;
    assert_eq!(validated.code, Some(0), "{validated:?}");
    assert!(validated.stderr.contains("Consul server"), "{validated:?}");
}

#[tokio::test]
async fn consuls_keyring_overrides_encrypt_until_the_setting_changes() {
    let world = World::new();
    let keyring = format!("[{PRIMARY:?}, {SECOND:?}]");
    for n in [1, 2] {
        leave(&world, n, "serf/local.keyring", &keyring);
    }
    let retired = format!("-encrypt={RETIRED}");
    let mut server = world.agent(1, &["-server", "-bootstrap", &retired]);
    let client = world.agent(2, &[&world.list([1])[0]]);
    let listed = keys(&client).await;
    assert!(
        listed.contains(&format!("\"PrimaryKeys\":{{{PRIMARY:?}:2}}")),
        "{listed}"
    );
    assert!(
        listed.contains(SECOND) && !listed.contains(RETIRED),
        "{listed}"
    );
    drop(client);
    server.kill().await;

    let new = "AAECAwQFBgcICQoLDA0ODw==";
    let server = world.agent(1, &["-server", "-bootstrap", &format!("-encrypt={new}")]);
    let listed = keys(&server).await;
    assert!(
        listed.contains(new) && !listed.contains(PRIMARY),
        "{listed}"
    );
    let kept = fs::read_to_string(data(&world, 1).join("serf/local.keyring"));
    assert_eq!(kept.unwrap(), keyring);
}

#[tokio::test]
async fn damaged_keyring_of_consul_prevents_the_start() {
    let world = World::new();
    leave(&world, 1, "serf/local.keyring", "[\"c2hvcnQ=\"]");
    let mut client = world.agent(1, &[]);
    let line = client.logged("local.keyring is damaged").await;
    assert!(!line.contains("c2hvcnQ"), "{line}");
    assert_eq!(client.ended().await, Some(1));
}
