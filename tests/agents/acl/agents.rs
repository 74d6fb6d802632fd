//! An agent's own tokens: syncing services, persistence, and outages of the servers.

use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use serde_json::json;

use super::{ROOT, Token, acl, client, get, put, register, send, server};
use crate::support::{Agent, World, eventually};

pub(super) async fn catalog_has(server: &Agent, path: &str, text: &str, is_wanted: bool) {
    eventually(&format!("{path} has {text}: {is_wanted}"), || async {
        (get(server, ROOT, path).await.text.contains(text) == is_wanted).then_some(())
    })
    .await;
}

#[tokio::test]
async fn services_sync_with_their_tokens_despite_one_bad_token() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let (web, api) = (
        Token::create(&server, "service web write").await,
        Token::create(&server, "service api write").await,
    );
    let files = format!(
        "-hcl=services {{ name = \"refused\" token = \"unknown\" }} services {{ name = \"web\" token = \"{}\" }} \
         checks {{ name = \"tokenless\" service_id = \"web\" ttl = \"1h\" status = \"passing\" }}",
        web.secret
    );
    let mut client = client(
        &world,
        2,
        &[&acl("deny", "enable_token_persistence = true"), &files],
    )
    .await;
    // The leader has entered the node, so the services need no right to it.
    catalog_has(&server, "catalog/nodes", "n2", true).await;
    let (path, service) = ("agent/service/register", json!({"Name": "api"}));
    let registered = send(&client, &api.secret, "PUT", path, &service).await;
    assert_eq!(registered.status, 200);
    let any_token = json!({"Token": "starts-a-sync"});
    put(&client, "agent/token/dns", any_token).await;
    for name in ["web", "api"] {
        catalog_has(&server, "catalog/node/n2", name, true).await;
    }
    eventually("the agent names the setting and the rule", || async {
        let why = get(&client, ROOT, "agent/why").await.text;
        why.contains("acl.tokens.agent needs the rule node")
            .then_some(())
    })
    .await;
    let synced = get(&server, ROOT, "internal/ui/node/n2").await.text;
    assert!(
        !synced.contains("refused") && !synced.contains("tokenless"),
        "{synced}"
    );

    let agent = Token::create(&server, "node n2 write; service_prefix * read").await;
    put(&client, "agent/token/agent", json!({"Token": agent.secret})).await;
    catalog_has(&server, "catalog/node/n2", "consul-version", true).await;
    let stored = std::fs::metadata(world.path("data-2/acl-tokens.json")).unwrap();
    assert_eq!(stored.permissions().mode() & 0o777, 0o600);
    client.kill().await;
    let instance = json!({"Node": "n2", "ServiceID": "api"});
    put(&server, "catalog/deregister", instance).await;
    client.restart();
    client.led().await;
    catalog_has(&server, "catalog/node/n2", "api", true).await;

    // The agent's token removes a service whose own token is gone.
    api.delete(&server).await;
    put(&client, "agent/service/deregister/api", json!(null)).await;
    catalog_has(&server, "catalog/node/n2", "api", false).await;
}

#[tokio::test]
async fn new_agent_token_starts_a_sync_before_the_backoff_ends() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let agent = Token::create(&server, "node n2 write").await;
    let client = client(&world, 2, &[&acl("deny", "")]).await;
    client.logged("acl.tokens.agent needs the rule node").await;
    put(&client, "agent/token/agent", json!({"Token": agent.secret})).await;
    // By itself, the agent repeats a refused sync after 15 s.
    let synced = catalog_has(&server, "catalog/node/n2", "consul-version", true);
    let limit = Duration::from_secs(10);
    tokio::time::timeout(limit, synced).await.unwrap();
}

#[tokio::test]
async fn token_resolves_while_it_is_changed_and_is_refused_once_deleted() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let token = Token::create(&server, "agent n2 read").await;
    let client = client(&world, 2, &[&acl("deny", "token_ttl = \"0s\"")]).await;
    let status = async || get(&client, &token.secret, "agent/self").await.status;
    for round in 0..10 {
        let rules = format!("agent n2 read; key k{round} read");
        let (first, (), second) =
            tokio::join!(status(), token.set_rules(&server, &rules), status());
        assert_eq!([first, second], [200, 200]);
    }
    let (during, ()) = tokio::join!(status(), token.delete(&server));
    assert!(matches!(during, 200 | 403), "{during}");
    assert_eq!(status().await, 403);
}

#[tokio::test]
async fn waiting_query_with_an_unknown_token_is_not_retried() {
    let world = World::new();
    let _server = server(&world, "deny").await;
    let client = client(&world, 2, &[]).await;
    let before = client.requests_to_servers_with(ROOT).await;
    let reply = get(&client, "unknown", "kv/k?index=99999&wait=10m").await;
    assert_eq!((reply.status, reply.text.as_str()), (403, "ACL not found"));
    // The agent's own work may add a few requests.
    let requests = client.requests_to_servers_with(ROOT).await - before;
    assert!(requests < 10, "{requests}");
}

#[tokio::test]
async fn default_token_is_not_stored_with_a_service() {
    let world = World::new();
    let server = server(&world, "deny").await;
    put(&server, "agent/token/default", json!({"Token": ROOT})).await;
    send(
        &server,
        "",
        "PUT",
        "agent/service/register",
        &json!({"Name": "web"}),
    )
    .await
    .json();
    catalog_has(&server, "catalog/services", "web", true).await;
    let file = std::fs::read_dir(world.path("data-1/services"))
        .unwrap()
        .next()
        .unwrap();
    assert!(
        !std::fs::read_to_string(file.unwrap().path())
            .unwrap()
            .contains(ROOT)
    );
    assert_eq!(
        get(&server, "unknown", "kv/k").await.status,
        403,
        "no fallback"
    );
}

#[tokio::test]
async fn down_policy_applies_while_servers_are_unreachable() {
    let world = World::new();
    let mut server = server(&world, "deny").await;
    let token = Token::create(&server, "agent_prefix * read").await;
    let policies = [
        ("extend-cache", 200, 403),
        ("async-cache", 200, 403),
        ("deny", 403, 403),
        ("allow", 200, 200),
    ];
    let mut clients = Vec::new();
    for (n, (policy, ..)) in (2..).zip(policies) {
        let settings = acl(
            "deny",
            &format!("down_policy = \"{policy}\" token_ttl = \"0s\""),
        );
        let client = client(
            &world,
            n,
            &[&settings, "-hcl=performance { rpc_hold_timeout = \"1s\" }"],
        )
        .await;
        get(&client, &token.secret, "agent/self").await.json();
        clients.push(client);
    }
    server.kill().await;
    let tries = clients
        .iter()
        .zip(policies)
        .map(async |(client, (policy, cached, uncached))| {
            assert_eq!(
                get(client, &token.secret, "agent/self").await.status,
                cached,
                "{policy}"
            );
            let reply = get(client, ROOT, "agent/self").await;
            assert_eq!(reply.status, uncached, "{policy}");
            assert!(
                uncached == 200 || reply.text.contains("agent_recovery"),
                "{reply:?}"
            );
        });
    futures_util::future::join_all(tries).await;

    let open = get(&clients[0], "", "agent/why").await.json();
    assert!(
        open["Code"] != "" && open["Line"] == "" && open["Sources"] == json!([]),
        "{open}"
    );
    let recovery = std::fs::read_to_string(world.path("data-2/agent-recovery-token")).unwrap();
    assert_ne!(
        get(&clients[0], &recovery, "agent/why").await.json()["Line"],
        ""
    );
}

#[tokio::test]
async fn new_tokens_and_server_leave_work_under_default_deny() {
    let world = World::new();
    let mut servers = world.servers(3, &[&acl("deny", "")]);
    for server in &servers {
        server.led().await;
    }
    for server in &servers {
        let token = Token::create(&servers[0], "key k read; agent_prefix * read").await;
        assert_eq!(get(server, &token.secret, "kv/k?stale").await.status, 404);
        assert_eq!(get(server, &token.secret, "agent/self").await.status, 200);
        assert_eq!(
            get(server, "", "operator/raft/configuration").await.status,
            403
        );
    }
    put(&servers[2], "agent/leave", json!(null)).await;
    assert_eq!(servers[2].ended().await, Some(0));
}

#[tokio::test]
async fn watches_and_alias_checks_read_with_their_own_tokens() {
    let world = World::new();
    let server = server(&world, "deny").await;
    register(&server, "ext", "web", "web").await;
    let reader = Token::create(&server, "node ext read; service web read")
        .await
        .secret;
    let file = world.path("watched");
    let watch =
        json!({"type": "nodes", "token": reader, "args": ["sh", "-c", "cat >\"$0\"", file]});
    let alias = |id, token| json!({"id": id, "name": id, "alias_node": "ext", "alias_service": "web", "token": token});
    let settings = json!({"watches": [watch], "checks": [alias("seeing", reader.as_str()), alias("blind", "")]});
    let path = world.path("more.json");
    std::fs::write(&path, settings.to_string()).unwrap();
    let flag = format!("-config-file={}", path.display());
    let client = client(&world, 2, &[&acl("deny", ""), &flag]).await;
    let watched = eventually("the watch has run", || async {
        serde_json::from_slice::<Vec<serde_json::Value>>(&std::fs::read(&file).ok()?).ok()
    })
    .await;
    assert!(
        watched.len() == 1 && watched[0]["Node"] == "ext",
        "{watched:?}"
    );
    let checks = eventually("both checks have a result", || async {
        let checks = get(&client, ROOT, "agent/checks").await.json();
        (checks["seeing"]["Status"] == "passing" && checks["blind"]["Output"] != "")
            .then_some(checks)
    })
    .await;
    assert_eq!(checks["blind"]["Status"], "critical", "{checks}");
}

#[tokio::test]
async fn each_ttl_limits_how_long_a_client_caches_a_token() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let role = json!({"Name": "ops", "Policies": [{"Name": "global-management"}]});
    send(&server, ROOT, "PUT", "acl/role", &role).await.json();
    let settings = [
        ("", 200),
        ("token_ttl", 403),
        ("policy_ttl", 403),
        ("role_ttl", 403),
    ];
    for (n, (zero, status)) in (2..).zip(settings) {
        let ttls = ["token_ttl", "policy_ttl", "role_ttl"];
        let ttls = ttls.map(|setting| format!("{setting} = \"{}h\"", u8::from(setting != zero)));
        let client = client(&world, n, &[&acl("deny", &ttls.join(" "))]).await;
        let links = json!({"Roles": [{"Name": "ops"}]});
        let token = send(&server, ROOT, "PUT", "acl/token", &links).await.json();
        let [secret, id] = ["SecretID", "AccessorID"].map(|field| token[field].as_str().unwrap());
        get(&client, secret, "agent/self").await.json();
        let path = format!("acl/token/{id}");
        send(&server, ROOT, "DELETE", &path, &json!(null))
            .await
            .json();
        assert_eq!(
            get(&client, secret, "agent/self").await.status,
            status,
            "{zero}"
        );
    }
}
