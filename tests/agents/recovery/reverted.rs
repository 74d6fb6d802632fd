//! A server returns with an older copy of its own data directory, as after the revert of a virtual
//! machine.

use super::backups::explains;
use super::lost_quorum::copy;
use crate::support::{STEADY, World, make_leader, quorate, ready, vote};

#[tokio::test]
async fn reverted_follower_catches_up_before_it_is_ready() {
    let world = World::new();
    let mut servers = world.servers(3, &[STEADY]);
    vote(&servers.iter().collect::<Vec<_>>()).await;
    make_leader(&servers[0]).await;
    ready(&servers[2]).await;
    servers[2].kill().await;
    copy(&world.path("data-3"), &world.path("snapshot"));
    servers[2].restart();
    // The write now needs the third server's acknowledgement.
    ready(&servers[2]).await;
    servers[1].kill().await;
    servers[0].write("forgotten", "1").await;

    servers[2].kill().await;
    world.wipe(3);
    copy(&world.path("snapshot"), &world.path("data-3"));
    servers[2].restart();
    ready(&servers[2]).await;
    assert_eq!(servers[2].get("/v1/kv/forgotten?stale&raw").await.1, "1");
    servers[0].write("after", "2").await;
    let line = servers[0].logged("has lost log entries").await;
    assert!(line.contains("n3"), "{line}");
}

#[tokio::test]
#[ignore = "waits until a new server is ready"]
async fn server_with_the_only_copy_of_a_write_keeps_it_aside_and_reports_the_loss() {
    let world = World::new();
    let mut servers = world.servers(3, &[STEADY]);
    vote(&servers.iter().collect::<Vec<_>>()).await;
    make_leader(&servers[0]).await;
    ready(&servers[2]).await;
    servers[2].kill().await;
    copy(&world.path("data-3"), &world.path("snapshot"));
    servers[2].restart();
    ready(&servers[2]).await;
    servers[1].kill().await;
    servers[0].write("lost", "1").await;
    servers[0].kill().await;
    servers[2].kill().await;
    world.wipe(3);
    copy(&world.path("snapshot"), &world.path("data-3"));
    servers[1].restart();
    servers[2].restart();
    ready(&servers[1]).await;
    servers[1].write("after", "3").await;

    servers[0].restart();
    for server in &servers {
        explains(server, &["writes-lost", "former-"]).await;
    }
    ready(&servers[0]).await;
    assert_eq!(servers[0].get("/v1/kv/after?stale&raw").await.1, "3");
    assert_eq!(servers[0].get("/v1/kv/lost?stale").await.0, 404);

    // The manual's steps.
    let entries = world.path("data-1").read_dir().unwrap();
    let mut paths = entries.map(|entry| entry.unwrap().path());
    let kept = paths.find(|path| path.is_dir() && path.to_string_lossy().contains("former-"));
    copy(&kept.unwrap(), &world.path("data-4"));
    let dir = format!("-data-dir={}", world.path("data-4").display());
    let recover = ["operator", "raft", "recover", &dir, "-drill", "--apply"];
    let recovered = quorate(&recover, None).await;
    assert_eq!(recovered.code, Some(0), "{recovered:?}");
    let reader = world.agent(4, &["-server"]);
    ready(&reader).await;
    assert_eq!(reader.get("/v1/kv/lost?raw").await.1, "1");
}
