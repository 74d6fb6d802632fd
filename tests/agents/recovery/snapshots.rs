//! Backups: `snapshot save`, `inspect` and `restore` with real agents.

use std::os::unix::fs::PermissionsExt as _;

use rand::distr::{Alphanumeric, SampleString as _};
use serde_json::Value;

use crate::support::{Agent, Output, World, quorate};

async fn snapshot(at: &Agent, words: &[&str]) -> Output {
    quorate(&[&["snapshot"], words].concat(), Some(at.url(""))).await
}

async fn index(at: &Agent, key: &str) -> u64 {
    let entries = at.get_json(&format!("/v1/kv/{key}")).await;
    entries[0]["ModifyIndex"].as_u64().unwrap()
}

#[tokio::test]
async fn client_agent_saves_and_restores_a_state_of_several_chunks() {
    let world = World::new();
    let servers = world.servers(3, &[]);
    let client = world.agent(4, &[&format!("-retry-join={}", world.addr(1))]);
    client.led().await;
    let noise = Alphanumeric.sample_string(&mut rand::rng(), 400_000);
    for n in 0..4 {
        client.write(&format!("big/{n}"), &noise).await;
    }
    client.write("a", "saved").await;
    let path = world.path("backup.snap");
    let file = path.to_str().unwrap();
    let saved = snapshot(&client, &["save", file]).await;
    assert!(
        saved.stdout.starts_with("Saved and verified snapshot"),
        "{saved:?}"
    );
    let found = path.metadata().unwrap();
    assert!(found.len() > 1 << 20);
    assert_eq!(found.permissions().mode() & 0o777, 0o600);
    let shown = snapshot(&client, &["inspect", "-format=json", "-kvdepth=1", file]).await;
    let shown: Value = serde_json::from_str(&shown.stdout).unwrap();
    assert_eq!(shown["Stats"][0]["Count"], 5);
    assert_eq!(shown["StatsKV"][0]["Count"], 4);

    for key in ["big/3", "new", "a"] {
        client.write(key, "later").await;
    }
    let blocking = format!("/v1/kv/a?raw&index={}", index(&client, "a").await);
    let words = ["restore", file];
    let (woken, restored) = tokio::join!(servers[0].get(&blocking), snapshot(&client, &words));
    assert_eq!(restored.stdout, "Restored snapshot\n", "{restored:?}");
    for server in &servers {
        super::backups::explains(server, &["backup-restored", "restored a snapshot"]).await;
    }
    assert_eq!(woken, (200, "saved".to_owned()));
    for server in &servers {
        assert_eq!(server.get(&format!("{blocking}&stale")).await.1, "saved");
        assert_eq!(server.get("/v1/kv/big/3?raw&stale").await.1, noise);
        assert_eq!(server.get("/v1/kv/new?stale").await.0, 404);
    }
}

#[tokio::test]
async fn new_cluster_refuses_a_damaged_snapshot_and_keeps_a_good_one_over_a_restart() {
    let world = World::new();
    let [mut old, mut new] = [1, 2].map(|n| world.agent(n, &["-server", "-bootstrap"]));
    old.led().await;
    for n in 0..40 {
        old.write("a", &n.to_string()).await;
    }
    let written = index(&old, "a").await;
    let (good, bad) = (world.path("good"), world.path("bad"));
    let (good, bad) = (good.to_str().unwrap(), bad.to_str().unwrap());
    assert_eq!(snapshot(&old, &["save", good]).await.code, Some(0));
    snapshot(&old, &["save", "-append-filename=status,dc", good]).await;
    assert!(world.path("good-dc1-leader").exists());
    old.kill().await;
    // A failed save leaves the earlier backup alone.
    assert_eq!(snapshot(&old, &["save", good]).await.code, Some(1));
    let bytes = std::fs::read(good).unwrap();
    std::fs::write(bad, &bytes[..bytes.len() - 1]).unwrap();

    new.led().await;
    let refused = snapshot(&new, &["restore", bad]).await;
    assert!(
        refused.stderr.contains("failed to read snapshot file"),
        "{refused:?}"
    );
    assert_eq!(new.get("/v1/kv/a").await.0, 404);
    assert_eq!(snapshot(&new, &["restore", good]).await.code, Some(0));
    new.kill().await;
    new.restart();
    new.led().await;
    assert_eq!(index(&new, "a").await, written);
    new.write("a", "next").await;
    assert!(index(&new, "a").await > written);
}

/// Starts an upload of `len` bytes, sends only `head`, and returns the response.
async fn upload_start(at: &Agent, len: u64, head: &str) -> String {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let url = at.url("");
    let addr = url.trim_start_matches("http://");
    let mut socket = tokio::net::TcpStream::connect(addr).await.unwrap();
    let request =
        format!("PUT /v1/snapshot HTTP/1.1\r\nHost: {addr}\r\nContent-Length: {len}\r\n\r\n{head}");
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut response = [0; 1024];
    let len = socket.read(&mut response).await.unwrap();
    String::from_utf8_lossy(&response[..len]).into_owned()
}

#[tokio::test]
async fn wrong_or_oversized_upload_is_refused_before_it_has_arrived() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap"]);
    server.led().await;
    let wrong = upload_start(&server, 1 << 20, "this is not an archive").await;
    assert!(wrong.contains("invalid gzip header"), "{wrong}");
    let oversized = upload_start(&server, 1 << 60, "").await;
    assert!(oversized.starts_with("HTTP/1.1 413"), "{oversized}");
    assert!(oversized.contains(" free"), "{oversized}");
}

/// The most memory that an agent has used so far, in KiB.
fn peak_kib(agent: &Agent) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{}/status", agent.pid())).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    line.unwrap().trim_end_matches("kB").trim().parse().unwrap()
}

#[tokio::test]
async fn saving_a_backup_and_sending_a_snapshot_hold_no_copy_of_the_state() {
    const STATE_KIB: u64 = 32 * 1024;
    let world = World::new();
    let config = "raft_snapshot_threshold = 100\nraft_trailing_logs = 0\n";
    let config = format!(
        "-config-file={}",
        world.write("small.hcl", config).display()
    );
    let first = world.agent(1, &["-server", "-bootstrap", &config]);
    let value = "v".repeat(512 * 1024);
    for n in 0..STATE_KIB / 512 {
        first.write(&format!("big/{n}"), &value).await;
    }
    let before = peak_kib(&first);
    for n in 0..100 {
        first.write("small", &n.to_string()).await;
    }
    let file = world.path("backup.snap");
    let saved = snapshot(&first, &["save", file.to_str().unwrap()]).await;
    assert_eq!(saved.code, Some(0), "{saved:?}");
    let second = world.agent(2, &["-server", &format!("-retry-join={}", world.addr(1))]);
    second.holds("small").await;
    let grown = peak_kib(&first) - before;
    assert!(grown < STATE_KIB * 3 / 4, "{grown} KiB");
}
