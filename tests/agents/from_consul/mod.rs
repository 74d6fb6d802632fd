//! Moving in from Consul: a snapshot that Consul 1.21 saved (see `make.sh`), with real agents.

use serde_json::{Value, json};

use crate::support::{Agent, World, quorate};

const SNAPSHOT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/agents/from_consul/consul.snap"
);

/// The names of the nodes that a prepared query finds.
async fn found(at: &Agent, query: &str) -> Vec<Value> {
    let answer = at.get_json(&format!("/v1/query/{query}/execute")).await;
    let nodes = answer["Nodes"].as_array().unwrap().iter();
    nodes.map(|entry| entry["Node"]["Node"].clone()).collect()
}

#[tokio::test]
async fn inspect_lists_skipped_records_without_secrets() {
    let shown = quorate(&["snapshot", "inspect", SNAPSHOT], None).await;
    for line in [
        "  keys: 3\n  locks: 1\n  nodes: 4\n  prepared queries: 3\n",
        "  config entries: 2\n    proxy-defaults global\n    service-defaults db\n",
    ] {
        assert!(shown.stdout.contains(line), "{shown:?}");
    }
    let as_json = quorate(&["snapshot", "inspect", "-format=json", SNAPSHOT], None).await;
    let report: Value = serde_json::from_str(&as_json.stdout).unwrap();
    assert_eq!(report["Import"]["Imported"]["keys"], 3);
    for text in [shown.stdout, as_json.stdout] {
        assert!(!text.contains("aaaa-bbbb") && !text.contains("hidden"));
    }
}

#[tokio::test]
async fn restore_through_a_client_keeps_keys_locks_and_queries() {
    let world = World::new();
    let _server = world.agent(1, &["-server", "-bootstrap"]);
    let client = world.agent(2, &[&format!("-retry-join={}", world.addr(1))]);
    client.write("before", "kept").await;
    let restore =
        async |file: &str| quorate(&["snapshot", "restore", file], Some(client.url(""))).await;

    let (whole, cut) = (std::fs::read(SNAPSHOT).unwrap(), world.path("cut.snap"));
    std::fs::write(&cut, &whole[..whole.len() - 9]).unwrap();
    assert_eq!(restore(cut.to_str().unwrap()).await.code, Some(1));
    assert_eq!(client.get("/v1/kv/before?raw").await.1, "kept");

    let restored = restore(SNAPSHOT).await;
    assert!(restored.stdout.contains("  keys: 3\n"), "{restored:?}");
    assert!(restored.stdout.ends_with("\nRestored snapshot\n"));
    let keys = client.get_json("/v1/kv/app/?recurse").await;
    assert_eq!(keys[0]["Value"], "//4B");
    assert_eq!(keys[0]["Flags"], json!(u64::MAX));
    client.write("after", "new").await;
    let after = client.get_json("/v1/kv/after").await;
    assert!(after[0]["ModifyIndex"].as_u64() > keys[1]["ModifyIndex"].as_u64());
    for query in ["main", "bound", "any-db"] {
        assert_eq!(found(&client, query).await, ["Db-1"]);
    }

    let session = keys[1]["Session"].as_str().unwrap();
    let destroy = format!("/v1/session/destroy/{session}");
    assert_eq!(client.put(&destroy, "").await.0, 200);
    let leader = client.get_json("/v1/kv/app/leader").await;
    assert_eq!(leader[0].get("Session"), None);
    assert_eq!(client.get("/v1/query/bound/execute").await.0, 404);
}

#[tokio::test]
async fn registration_of_an_older_consul_is_adopted() {
    let world = World::new();
    let folder = world.path("data-1").join("services");
    std::fs::create_dir_all(&folder).unwrap();
    let file = folder.join("8a5da52ed126447d359e70c05721a8aa");
    std::fs::write(&file, r#"{"Service": {"ID": "api", "Service": "api"}}"#).unwrap();
    let server = world.agent(1, &["-server", "-bootstrap"]);
    server.write("started", "yes").await;
    assert_eq!(server.get("/v1/agent/service/api").await.0, 200);
    assert!(!file.exists());
}
