//! A rotation of the gossip key goes on without the agents that can fetch keys, and those catch up.

use std::time::Duration;

use super::secret::init;
use super::*;
use crate::support::throughout;

const TOKENS: &str = "secure_join { allow_tokens = true }";
const NEXT: &str = "ZmVkY2JhOTg3NjU0MzIxMA==";

async fn token(cluster: &Secured) -> String {
    let token = cluster.run(&["secure-join", "token", "create"]).await;
    format!("-join-token={token}")
}

/// Returns what each step has printed.
async fn rotate(cluster: &Secured, old: &str, new: &str) -> Vec<String> {
    let mut printed = Vec::new();
    for (flag, key) in [("-install", new), ("-use", new), ("-remove", old)] {
        printed.push(cluster.run(&["keyring", flag, key]).await);
    }
    printed
}

/// Waits until `count` members answer the agent, and have no other key than this.
async fn all_have_only(agent: &Agent, key: &str, count: usize) {
    let path = format!("/v1/operator/keyring?local-only=true&token={ROOT}");
    eventually(&format!("{count} members have the key"), || async {
        let (_, body) = agent.try_get(&path).await?;
        let pools: Value = serde_json::from_str(&body).ok()?;
        (pools[0]["Keys"] == json!({ key: count })).then_some(())
    })
    .await;
}

#[tokio::test]
async fn client_that_accepts_no_connection_follows_a_rotation_and_keeps_its_session() {
    let cluster = Secured::start(World::new(), 1, TOKENS).await;
    let (token, join) = (token(&cluster).await, cluster.world.list([1]));
    let (client, gate) = cluster.world.gated(2, &[&token, &join[0], EAGER]).await;
    cluster.admits(&client, "n2").await;
    let session = json!({"Node": "n2"});
    let session = cluster.put("/v1/session/create", &session).await;
    gate.refuse_gossip_streams();

    for printed in rotate(&cluster, GOSSIP_KEY, NEXT).await {
        assert!(printed.contains("===> n2: skipped"), "{printed}");
    }
    let listed = cluster.run(&["keyring", "-list"]).await;
    assert!(listed.contains("n2: skipped") && listed.contains("[1/2]"));
    all_have_only(&client, NEXT, 2).await;
    // The time in which a node whose port is closed becomes critical.
    throughout(Duration::from_secs(5), || async {
        let sessions = cluster.get("/v1/session/node/n2").await;
        assert_eq!(sessions[0]["ID"], session["ID"]);
    })
    .await;
}

#[tokio::test]
async fn silent_client_stops_a_change_only_if_it_cannot_fetch_keys() {
    let settings = format!("{TOKENS}\nauto_encrypt {{ allow_tls = true }}");
    let cluster = Secured::start(World::new(), 1, &settings).await;
    let own_key = format!(
        "-hcl=encrypt = {GOSSIP_KEY:?} auto_encrypt {{ tls = true }} \
         acl {{ enabled = true tokens {{ agent = {ROOT:?} }} }}"
    );
    let enrolled = cluster.client(2, &[&token(&cluster).await], Env::new());
    let other = cluster.client(3, &[&cluster.trust(), &own_key], Env::new());
    cluster.admits(&enrolled, "n2").await;
    cluster.admits(&other, "n3").await;

    other.signal("STOP").await;
    let refused = cluster.try_run(&["keyring", "-install", NEXT]).await;
    other.signal("CONT").await;
    assert!(refused.stderr.contains("* n3: "), "{refused:?}");
    all_have_only(&cluster.servers[0], GOSSIP_KEY, 3).await;

    enrolled.signal("STOP").await;
    let printed = rotate(&cluster, GOSSIP_KEY, NEXT).await;
    enrolled.signal("CONT").await;
    assert!(printed[0].contains("===> n2: skipped"), "{printed:?}");
    all_have_only(&cluster.servers[0], NEXT, 3).await;
}

#[tokio::test]
async fn server_and_client_that_missed_a_rotation_together_return() {
    let world = World::new();
    let (path, _) = init(&world, "cluster.secret").await;
    let old = quorate(&["secure-join", "show", "gossip-key", &path], None).await;
    let secret = format!("-secret-file={path}");
    let root = format!("-hcl=acl {{ tokens {{ initial_management = {ROOT:?} }} }}");
    let servers = world.servers(3, &[&secret, &root, STEADY]);
    let mut cluster = Secured { servers, world };
    for server in &cluster.servers {
        until_reported(server, "ready", "").await;
    }
    let mut client = cluster.client(4, &[&token(&cluster).await], Env::new());
    cluster.admits(&client, "n4").await;
    all_have_only(&client, old.stdout.trim(), 4).await;
    cluster.servers[2].kill().await;
    client.kill().await;
    all_have_only(&cluster.servers[0], old.stdout.trim(), 2).await;
    until_reported(&cluster.servers[0], "ready", "").await;
    rotate(&cluster, old.stdout.trim(), NEXT).await;

    // The two meet before they can reach the others. The server has no join source.
    cluster.servers[0].signal("STOP").await;
    cluster.servers[1].kill().await;
    let server = cluster.world.agent(3, &["-server", &secret, &root, STEADY]);
    client.restart();
    server.logged("EventMemberJoin: n4").await;
    // A server that starts alone meets only those two, and must not go back to their key.
    cluster.servers[1].restart();
    cluster.servers[1].logged("key mismatch").await;
    throughout(Duration::from_secs(3), || async {
        assert!(
            !cluster.servers[1]
                .log_text()
                .contains("took the gossip keys")
        );
    })
    .await;
    cluster.servers[0].signal("CONT").await;
    all_have_only(&cluster.servers[0], NEXT, 4).await;
}

#[tokio::test]
#[ignore = "waits for a server to fail, and for a check of the keys"]
async fn server_and_client_that_missed_only_the_removal_drop_the_key() {
    let world = World::new();
    let (path, _) = init(&world, "cluster.secret").await;
    let old = quorate(&["secure-join", "show", "gossip-key", &path], None).await;
    let root = format!("-hcl=acl {{ tokens {{ initial_management = {ROOT:?} }} }}");
    let servers = world.servers(3, &[&format!("-secret-file={path}"), &root, STEADY]);
    let mut cluster = Secured { servers, world };
    for server in &cluster.servers {
        until_reported(server, "ready", "").await;
    }
    let mut client = cluster.client(4, &[&token(&cluster).await], Env::new());
    cluster.admits(&client, "n4").await;
    all_have_only(&client, old.stdout.trim(), 4).await;
    for step in ["-install", "-use"] {
        cluster.run(&["keyring", step, NEXT]).await;
    }
    cluster.servers[2].kill().await;
    client.kill().await;
    eventually("the others remove the old key", || async {
        let removed = cluster
            .try_run(&["keyring", "-remove", old.stdout.trim()])
            .await;
        (removed.code == Some(0)).then_some(())
    })
    .await;
    cluster.servers[2].restart();
    client.restart();
    all_have_only(&cluster.servers[0], NEXT, 4).await;
}
