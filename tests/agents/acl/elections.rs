//! Tokens while the leader changes.

use std::time::{Duration, Instant};

use serde_json::json;

use super::{ROOT, acl, eventually, get, put, send};
use crate::support::{Door, SOON, STEADY, World, ready};

/// With `STEADY`, a server that has had no leader for 4 s decides from its last state.
const ELECTION_MAX: Duration = Duration::from_millis(3_500);

#[tokio::test]
async fn server_that_lacks_a_new_token_waits_for_the_election() {
    let world = World::new();
    let (acl, join) = (acl("allow", ""), world.list([1]));
    let flags = ["-server", STEADY, SOON, &acl, &join[0]];
    let mut leader = world.agent(1, &[&flags[..], &["-bootstrap-expect=1"]].concat());
    ready(&leader).await;
    let _next = world.agent(2, &flags);
    let (behind, gate) = world.gated(3, &flags).await;
    eventually("three servers vote", || async {
        let peers = get(&leader, ROOT, "status/peers").await.json();
        (peers.as_array()?.len() == 3).then_some(())
    })
    .await;
    send(&leader, ROOT, "PUT", "kv/a", &json!(1)).await.json();
    behind.holds("a").await;

    let cut = Instant::now();
    gate.set(Door::Refusing);
    eventually("the gate is closed", || async {
        let connected = tokio::net::TcpStream::connect((behind.addr(), 8300)).await;
        connected.err().map(drop)
    })
    .await;
    let token = put(&leader, "acl/token", json!({})).await;
    leader.kill().await;
    gate.set(Door::Open);
    let read = get(&behind, token["SecretID"].as_str().unwrap(), "kv/a?stale").await;
    assert!(
        read.status == 200 || cut.elapsed() > ELECTION_MAX,
        "{read:?}"
    );
}
