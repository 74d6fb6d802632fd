//! Data of any size passes through a client, which holds only a little of it at a time.

use serde_json::Value;

use crate::support::{Agent, World, eventually, quorate, ready};

/// Keys of 500 kB each.
const KEYS: usize = 160;

async fn run(agent: &Agent, words: &[&str]) -> String {
    let output = quorate(words, Some(format!("{}:8500", agent.addr()))).await;
    assert_eq!(output.code, Some(0), "{words:?}: {}", output.stderr);
    output.stdout
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn eighty_megabytes_are_exported_imported_and_restored_through_a_client_that_hardly_grows() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap-expect=1"]);
    let client = world.agent(2, &[&world.list([1])[0]]);
    ready(&client).await;
    for number in 0..KEYS {
        let value = format!("{number:05}").repeat(100_000);
        server.write(&format!("large/{number:03}"), &value).await;
    }
    let before_kib = client.status_kib("VmHWM:");
    let snapshot = world.path("saved.snap").display().to_string();
    run(&client, &["snapshot", "save", &snapshot]).await;
    let exported = run(&client, &["kv", "export", "large/"]).await;
    assert_eq!(exported.matches("\"key\"").count(), KEYS);
    let file = format!("@{}", world.write("keys.json", &exported).display());

    run(&client, &["kv", "delete", "-recurse", "large/"]).await;
    run(&client, &["kv", "import", &file]).await;
    assert_eq!(run(&client, &["kv", "export"]).await, exported);

    run(&client, &["kv", "delete", "-recurse", "large/"]).await;
    run(&client, &["snapshot", "restore", &snapshot]).await;
    assert_eq!(run(&client, &["kv", "export"]).await, exported);
    let grown_kib = client.status_kib("VmHWM:") - before_kib;
    assert!(grown_kib < 60 << 10, "{grown_kib} KiB");

    let summary = run(&client, &["snapshot", "inspect", "-format=json", &snapshot]).await;
    let summary: Value = serde_json::from_str(&summary).unwrap();
    assert_eq!(summary["Stats"][0]["Count"], KEYS);

    // A start would otherwise read the upload once more, besides the state that it has become.
    eventually("the upload has left the log", || async {
        let files = std::fs::read_dir(world.path("data-1/raft/log")).unwrap();
        let sizes = files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len()));
        (sizes.sum::<u64>() < 10 << 20).then_some(())
    })
    .await;
}
