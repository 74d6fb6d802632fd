//! Join tokens, and the life of an enrolled node.

use std::os::unix::fs::PermissionsExt as _;

use super::*;
use crate::support::Clock;

const TOKENS: &str = "secure_join { allow_tokens = true }";

async fn token(cluster: &Secured, more: &[&str]) -> String {
    let words = [&["secure-join", "token", "create"], more].concat();
    format!("-join-token={}", cluster.run(&words).await)
}

async fn three_voters(settings: &str) -> Secured {
    let cluster = Secured::start(World::new(), 3, settings).await;
    eventually("all servers vote", || async {
        let configuration = cluster.get("/v1/operator/raft/configuration").await;
        let servers = configuration["Servers"].as_array()?.iter();
        (servers.filter(|server| server["Voter"] == true).count() == 3).then_some(())
    })
    .await;
    cluster
}

#[tokio::test]
async fn join_token_admits_one_client_until_it_is_revoked() {
    let cluster = Secured::start(World::new(), 1, TOKENS).await;
    let (server, token) = (&cluster.servers[0], token(&cluster, &[]).await);
    assert_eq!(server.put("/v1/secure-join/tokens", "{}").await.0, 403);
    let client = cluster.client(2, &[&token], Env::new());
    cluster.admits(&client, "n2").await;
    let stored = std::fs::metadata(cluster.world.path("data-2/enrolment.record")).unwrap();
    assert_eq!(stored.permissions().mode() & 0o077, 0);
    let second = cluster.client(3, &[&token], Env::new());
    until_reported(&second, "credentials", "unknown, expired or spent").await;

    let accessor = cluster.records().await[0]["AccessorID"].clone();
    let path = format!("/v1/acl/token/{}", accessor.as_str().unwrap());
    let secret = cluster.get(&path).await["SecretID"]
        .as_str()
        .unwrap()
        .to_owned();
    let register = format!("/v1/catalog/register?token={secret}");
    let other = r#"{"Node": "other", "Address": "127.0.0.1"}"#;
    assert_eq!(client.put(&register, other).await.0, 403);

    let read = format!("/v1/catalog/nodes?token={ROOT}");
    assert_eq!(client.get(&read).await.0, 200);
    cluster.run(&["secure-join", "revoke", "N2"]).await;
    assert_eq!(client.get(&read).await.0, 500);
    assert_eq!(server.get(&format!("{path}?token={ROOT}")).await.0, 403);
    client.logged("refused: the node is revoked").await;
    assert!(
        cluster
            .run(&["secure-join", "list"])
            .await
            .contains("false    true ")
    );

    let logs = [server, &client, &second].map(Agent::log_text).concat();
    for secret in [token.split('.').nth(1).unwrap(), &secret, GOSSIP_KEY] {
        assert!(!logs.contains(secret));
    }
}

#[tokio::test]
async fn restore_revives_no_node_whose_name_was_freed_and_keeps_the_token_of_a_later_one() {
    let cluster = Secured::start(World::new(), 1, TOKENS).await;
    let token = token(&cluster, &["-uses=5"]).await;
    let revoked = cluster.client(2, &[&token], Env::new());
    cluster.admits(&revoked, "n2").await;
    let backup = cluster.world.path("backup.snap");
    let backup = backup.to_str().unwrap();
    cluster.run(&["snapshot", "save", backup]).await;
    let freed = cluster
        .try_run(&["secure-join", "revoke", "-free-name", "n2"])
        .await;
    assert!(freed.stdout.contains("listed as n2.revoked-"), "{freed:?}");
    assert!(
        freed.stderr.contains("secure-join token delete"),
        "{freed:?}"
    );
    cluster.run(&["snapshot", "restore", backup]).await;
    assert_eq!(cluster.get("/v1/catalog/node/n2").await, Value::Null);
    let read = format!("/v1/catalog/nodes?token={ROOT}");
    assert_eq!(revoked.get(&read).await.0, 500);
    revoked.logged("refused: the node is revoked").await;

    // The revoked agent still runs.
    let next = cluster.client(3, &[&token, "-node=n2"], Env::new());
    cluster.admits(&next, "n2").await;
    let records = cluster.records().await;
    let accessor = records[0]["AccessorID"].as_str().unwrap();
    let path = format!("/v1/acl/token/{accessor}");
    let before = cluster.get(&path).await;
    for flag in ["-acls=false", "-acls"] {
        cluster.run(&["snapshot", "restore", flag, backup]).await;
        assert_eq!(cluster.get(&path).await, before);
        assert_eq!(cluster.records().await.len(), 2);
        assert_eq!(next.get(&read).await.0, 200);
    }
    let metrics = cluster.get("/v1/agent/metrics").await.to_string();
    assert!(metrics.contains("state.enrolled_nodes"));
}

#[tokio::test]
async fn join_token_is_bound_to_its_ca_datacenter_and_name() {
    let cluster = Secured::start(World::new(), 1, TOKENS).await;
    let token = token(&cluster, &["-node-prefix=n", "-uses=5"]).await;
    let other_pin = format!("{}.{}", token.rsplit_once('.').unwrap().0, "A".repeat(43));
    let refusals = [
        (
            vec![&*other_pin],
            "tls-mismatch",
            "certificate was rejected",
        ),
        (
            vec![&token, "-datacenter=dc2"],
            "tls-mismatch",
            "certificate was rejected",
        ),
        (
            vec![&token, "-node=web"],
            "credentials",
            "for another node name",
        ),
        (
            vec![&token, "-node=N1"],
            "credentials",
            "another node has this name",
        ),
    ];
    for (n, (flags, code, words)) in (2..).zip(refusals) {
        until_reported(&cluster.client(n, &flags, Env::new()), code, words).await;
    }
    assert_eq!(cluster.records().await, [Value::Null; 0]);
    let listed = cluster.get("/v1/secure-join/tokens").await;
    assert_eq!(listed[0]["Uses"], 5);
    let id = listed[0]["ID"].as_str().unwrap();
    cluster.run(&["secure-join", "token", "delete", id]).await;
    until_reported(
        &cluster.client(9, &[&token], Env::new()),
        "credentials",
        "unknown",
    )
    .await;
}

#[tokio::test]
async fn join_token_used_at_two_servers_at_once_admits_one_client() {
    let cluster = three_voters(TOKENS).await;
    let (world, token) = (&cluster.world, token(&cluster, &[]).await);
    let start = |n: u8, at: u8| world.agent(n, &[&token, &world.list([at])[0], EAGER]);
    let (first, second) = (start(4, 2), start(5, 3));
    let record = eventually("a client is enrolled", || async {
        cluster.records().await.pop()
    })
    .await;
    let name = record["Node"].as_str().unwrap();
    let (winner, loser) = if name == "n4" {
        (first, second)
    } else {
        (second, first)
    };
    cluster.admits(&winner, name).await;
    until_reported(&loser, "credentials", "unknown, expired or spent").await;
    assert_eq!(cluster.records().await.len(), 1);
}

#[tokio::test]
async fn name_of_a_live_client_is_refused() {
    let cluster = Secured::start(World::new(), 1, TOKENS).await;
    let token = token(&cluster, &["-uses=2"]).await;
    let client = cluster.client(2, &[&token], Env::new());
    cluster.admits(&client, "n2").await;
    let before = cluster.records().await;
    let second = cluster.client(3, &[&token, "-node=N2"], Env::new());
    until_reported(&second, "credentials", "another node has this name").await;
    second.logged("set another `node_name`").await;
    assert_eq!(cluster.records().await, before);
}

#[tokio::test]
#[ignore = "waits for a server to fail"]
async fn name_of_a_failed_server_is_refused() {
    let settings = format!("{TOKENS}\nautopilot {{ cleanup_dead_servers = false }}");
    let mut cluster = three_voters(&settings).await;
    let token = token(&cluster, &[]).await;
    let second_leads = cluster.servers[0].led().await == format!("{}:8300", cluster.world.addr(2));
    let (at, name) = if second_leads {
        (2, "-node=n3")
    } else {
        (1, "-node=n2")
    };
    cluster.servers.remove(at).kill().await;
    let client = cluster.client(4, &[&token, name], Env::new());
    until_reported(&client, "credentials", "a server has this name").await;
    assert_eq!(cluster.records().await, [Value::Null; 0]);
}

#[tokio::test]
async fn client_that_lost_the_response_joins_with_its_spent_token() {
    let mut cluster = Secured::start(World::new(), 1, TOKENS).await;
    let token = token(&cluster, &[]).await;
    // Without a server, the client stores its key and nothing else.
    cluster.servers[0].kill().await;
    let mut client = cluster.client(2, &[&token], Env::new());
    until_reported(&client, "peers-unreachable", "no server port answers").await;
    let file = cluster.world.path("data-2/enrolment.record");
    let only_key = std::fs::read(&file).unwrap();
    cluster.servers[0].restart();
    cluster.admits(&client, "n2").await;
    assert_eq!(cluster.get("/v1/secure-join/tokens").await, json!([]));

    client.kill().await;
    std::fs::write(&file, &only_key).unwrap();
    client.restart();
    cluster.admits(&client, "n2").await;
    assert_ne!(std::fs::read(&file).unwrap(), only_key);
    assert_eq!(cluster.records().await.len(), 1);
}

#[tokio::test]
async fn stopped_client_returns_after_the_gossip_key_and_the_ca_were_rotated() {
    let cluster = Secured::start(World::new(), 1, TOKENS).await;
    let token = cluster.run(&["secure-join", "token", "create"]).await;
    let file = cluster.world.write("token", &token);
    let flags = [
        &*format!("-join-token-file={}", file.display()),
        "-hcl=leave_on_terminate=true",
    ];
    let mut client = cluster.client(2, &flags, Env::new());
    cluster.admits(&client, "n2").await;
    std::fs::remove_file(file).unwrap();
    client.signal("TERM").await;
    client.ended().await;

    let next = "ZmVkY2JhOTg3NjU0MzIxMA==";
    for (flag, key) in [("-install", next), ("-use", next), ("-remove", GOSSIP_KEY)] {
        cluster.run(&["keyring", flag, key]).await;
    }
    cluster.run(&["secure-join", "rotate-ca"]).await;
    let roots = cluster.servers[0]
        .get_json("/v1/agent/connect/ca/roots")
        .await;
    assert_eq!(roots["Roots"].as_array().unwrap().len(), 2);
    client.restart();
    cluster.admits(&client, "n2").await;
    assert_eq!(cluster.records().await.len(), 1);
}

#[tokio::test]
#[ignore = "waits for certificates to expire"]
async fn certificate_is_renewed_while_running_and_after_its_expiry() {
    let settings = format!("{TOKENS}\nsecure_join {{ certificate_ttl = \"4s\" }}");
    let mut cluster = Secured::start(World::new(), 1, &settings).await;
    let mut client = cluster.client(2, &[&token(&cluster, &[]).await], Env::new());
    client.logged("certificate renewed").await;
    client.kill().await;
    cluster.servers[0].kill().await;
    // Without a server it starts with what it has stored.
    client.restart();
    client.logged("Starting server").await;
    // Without a server it knows no other token.
    let recovery = cluster.world.path("data-2/agent-recovery-token");
    let token = std::fs::read_to_string(recovery).unwrap();
    let expiry = || async {
        let (_, metrics) = client
            .try_get(&format!(
                "/v1/agent/metrics?format=prometheus&token={token}"
            ))
            .await?;
        let is_over = |line: &str| line.contains("agent_tls_cert_expiry") && line.ends_with(" 0");
        metrics.lines().any(is_over).then_some(())
    };
    eventually("the certificate has expired", expiry).await;
    cluster.servers[0].restart();
    client.logged("certificate renewed").await;
    cluster.admits(&client, "n2").await;
}

#[tokio::test]
#[ignore = "waits for an election"]
async fn clients_get_one_record_each_although_the_leader_is_killed() {
    let mut cluster = three_voters(TOKENS).await;
    let token = token(&cluster, &["-uses=8"]).await;
    let leader = cluster.servers[0].led().await;
    let at = cluster
        .servers
        .iter()
        .position(|server| leader.starts_with(&format!("{}:", server.addr())));
    let clients: Vec<Agent> = (11..19)
        .map(|n| cluster.client(n, &[&token], Env::new()))
        .collect();
    let mut leader = cluster.servers.remove(at.unwrap());
    leader.logged("node enrolled").await;
    leader.kill().await;
    for (n, client) in (11..).zip(&clients) {
        cluster.admits(client, &format!("n{n}")).await;
    }
    assert_eq!(cluster.records().await.len(), 8);
    assert_eq!(cluster.get("/v1/secure-join/tokens").await, json!([]));
}

#[tokio::test]
async fn clock_that_is_ahead_for_a_while_deletes_nothing() {
    let mut cluster = Secured::start(World::new(), 1, TOKENS).await;
    let mut client = cluster.client(2, &[&token(&cluster, &[]).await], Env::new());
    cluster.admits(&client, "n2").await;
    token(&cluster, &[]).await;
    let brief = json!({"ExpirationTTL": "1h"});
    let brief = cluster.put("/v1/acl/token", &brief).await;
    client.signal("INT").await;
    client.ended().await;
    eventually("n2 has left the catalog", || async {
        let nodes = cluster.get("/v1/catalog/nodes").await;
        (nodes.as_array()?.len() == 1).then_some(())
    })
    .await;

    let (world, is_wrong) = (&cluster.world, cluster.world.path("clock-is-wrong"));
    let env = Clock::new(world).env_while(31 * 86_400, &is_wrong);
    let files = ["tls.hcl", "common.hcl"].map(|name| flag(&world.path(name)));
    cluster.servers[0].kill().await;
    let flags = ["-server", "-bootstrap-expect=1", &files[0], &files[1]];
    cluster.servers[0] = world.agent_in(1, &flags, env);
    until_reported(&cluster.servers[0], "ready", "").await;
    token(&cluster, &[]).await;
    std::fs::remove_file(is_wrong).unwrap();

    let secret = brief["SecretID"].as_str().unwrap();
    let own = format!("/v1/acl/token/self?token={secret}");
    assert_eq!(cluster.servers[0].get(&own).await.0, 200);
    let join_tokens = cluster.get("/v1/secure-join/tokens").await;
    assert_eq!(join_tokens.as_array().unwrap().len(), 2);
    client.restart();
    cluster.admits(&client, "n2").await;
}
