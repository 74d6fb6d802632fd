//! A server returns with an older copy of its own data directory, as after the revert of a virtual
//! machine.

use super::lost_quorum::copy;
use crate::support::{STEADY, World, make_leader, ready, vote};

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
