//! Outages, odd input and borrowed names give a caller no more rights than its token has.

use serde_json::{Value, json};

use super::{ROOT, Token, acl, client, get, put, send, server};
use crate::support::{World, eventually};

#[tokio::test]
async fn what_reaches_beyond_a_client_is_refused_unless_a_server_allows_it() {
    let world = World::new();
    let mut server = server(&world, "deny").await;
    let token = Token::create(&server, "keyring write; operator write; acl write").await;
    let brief = "-hcl=performance { rpc_hold_timeout = \"1s\" }";
    let clients = [
        client(&world, 2, &[brief]).await,
        client(&world, 3, &[brief, "-hcl=acl { enabled = true }"]).await,
        client(&world, 4, &[brief, &acl("deny", "")]).await,
    ];
    let requests = [
        ("GET", "operator/keyring"),
        ("POST", "operator/keyring"),
        ("GET", "operator/why"),
        ("PUT", "agent/force-leave/n1?prune"),
        ("PUT", "snapshot"),
    ];
    for client in &clients {
        get(client, &token.secret, "operator/why").await.json();
        for (method, path) in requests {
            let reply = send(client, "", method, path, &Value::Null).await;
            assert_eq!(reply.status, 403, "{path}: {reply:?}");
        }
    }
    server.kill().await;
    let secret = &token.secret;
    let tries = clients.iter().flat_map(|client| {
        requests.map(async move |(method, path)| {
            let reply = send(client, secret, method, path, &Value::Null).await;
            let causes = ["No cluster leader", "No known Consul servers", "rpc error"];
            let has_cause = causes.iter().any(|cause| reply.text.contains(cause));
            assert!(reply.status == 500 && has_cause, "{path}: {reply:?}");
        })
    });
    futures_util::future::join_all(tries).await;
}

#[tokio::test]
async fn malformed_token_does_not_fall_back_to_the_default_token() {
    let world = World::new();
    let server = server(&world, "deny").await;
    put(&server, "agent/token/default", json!({"Token": ROOT})).await;
    let headers: [(_, &[u8]); 5] = [
        ("x-consul-token", b"\xef\xbb\xbfsecret"),
        ("x-consul-token", b"\xff"),
        ("authorization", b"Bearer s\xe9cret"),
        ("authorization", b"Bearer \xc2\xa0"),
        ("authorization", b"Bearer\tsecret"),
    ];
    for (name, value) in headers {
        let request = server.http().get(server.url("/v1/kv/k"));
        let response = request.header(name, value).send().await.unwrap();
        assert_eq!(response.text().await.unwrap(), "ACL not found", "{value:?}");
    }
    assert_eq!(get(&server, "", "kv/k?token=%ff").await.status, 403);

    let file = "-hcl=services { name = \"web\" token = 1234 }";
    let settings = format!("-hcl=acl {{ tokens {{ default = {ROOT:?} }} }}");
    let client = client(&world, 2, &[&acl("deny", ""), &settings, file]).await;
    client.logged("service web: ACL not found").await;
}

#[tokio::test]
async fn token_of_a_service_cannot_take_the_ids_of_others() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let web = Token::create(&server, "service web write").await.secret;
    let db = json!({"Name": "db", "Check": {"CheckID": "db-up", "TTL": "1h"}});
    put(&server, "agent/service/register", db).await;
    let register = async |kind: &str, body: Value| {
        let path = format!("agent/{kind}/register");
        send(&server, &web, "PUT", &path, &body).await.status
    };
    for (id, status) in [("DB", 403), ("Consul", 403), ("web", 200)] {
        let service = json!({"Name": "web", "ID": id});
        assert_eq!(register("service", service).await, status, "{id}");
    }
    for (id, status) in [
        ("serfHealth", 403),
        ("SERFHEALTH", 403),
        ("_node_maintenance", 403),
        ("_service_maintenance:db", 403),
        ("DB-up", 403),
        ("_service_maintenance:web", 200),
    ] {
        let service = json!({"Name": "web", "Check": {"CheckID": id, "TTL": "1h"}});
        assert_eq!(register("service", service).await, status, "{id}");
        let check = json!({"Name": id, "ServiceID": "web", "TTL": "1h"});
        assert_eq!(register("check", check).await, status, "{id}");
    }
}

#[tokio::test]
async fn agent_removes_services_that_its_token_cannot_read() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let agent = Token::create(&server, "node n2 write").await.secret;
    let service = |name| format!("services {{ name = {name:?} token = {ROOT:?} }}\n");
    let file = world.write("services.hcl", &(service("web") + &service("db")));
    let file = format!("-config-file={}", file.display());
    let client = client(&world, 2, &[&acl("deny", ""), &file]).await;
    let lists = async |name: &str, is_wanted| {
        super::agents::catalog_has(&server, "catalog/services", name, is_wanted).await;
    };
    lists("web", true).await;
    // Without a token, the removal is refused at first.
    put(&client, "agent/service/deregister/web", Value::Null).await;
    put(&client, "agent/token/agent", json!({"Token": agent})).await;
    lists("web", false).await;
    lists("db", true).await;
    let token = format!("acl {{ tokens {{ agent = {agent:?} }} }}");
    world.write("services.hcl", &token);
    put(&client, "agent/reload", Value::Null).await;
    lists("db", false).await;
}

#[tokio::test]
async fn negative_lifetime_is_an_error() {
    let world = World::new();
    let server = server(&world, "deny").await;
    for (path, field) in [
        ("acl/token", "ExpirationTTL"),
        ("acl/auth-method", "MaxTokenTTL"),
        ("session/create", "TTL"),
    ] {
        for ttl in [json!("-5m"), json!("-1ns"), json!(-300)] {
            let reply = send(&server, ROOT, "PUT", path, &json!({field: ttl})).await;
            assert!(
                reply.status >= 400 && reply.text.contains(field),
                "{reply:?}"
            );
        }
    }
}

#[tokio::test]
async fn anonymous_secret_is_not_told_that_something_is_hidden() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let token = Token::create(&server, "").await.secret;
    put(&server, "kv/secret", json!(1)).await;
    put(&server, "agent/service/register", json!({"Name": "web"})).await;
    for path in ["kv/s?keys", "health/service/web", "agent/services"] {
        assert!(get(&server, &token, path).await.is_filtered, "{path}");
        assert!(!get(&server, "anonymous", path).await.is_filtered, "{path}");
    }
}

#[tokio::test]
async fn doubled_slash_needs_only_access_to_the_cleaned_key() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let token = Token::create(&server, "key_prefix app/ read").await.secret;
    for key in ["app/x", "/app/hidden"] {
        put(&server, &format!("kv/{key}"), json!(1)).await;
    }
    for (path, status) in [
        ("kv//app/x", 200),
        ("kv//app/x?index=1", 200),
        ("kv//app/?keys", 200),
        ("kv//app/hidden", 404),
        ("kv//other", 403),
    ] {
        assert_eq!(get(&server, &token, path).await.status, status, "{path}");
    }
}

#[tokio::test]
async fn caller_without_write_access_adds_no_log_entry() {
    let world = World::new();
    let server = server(&world, "deny").await;
    super::register(&server, "ext", "web", "web").await;
    let unknown = "11111111-2222-4333-8444-555555555555";
    let destroy = format!("session/destroy/{unknown}");
    let txn = json!([{"Session": {"Verb": "delete", "Session": {"ID": unknown}}},
        {"KV": {"Verb": "get-or-empty", "Key": "k", "Value": "eA=="}}]);
    let query = json!({"Session": unknown, "Service": {"Service": "web"}});
    let node = json!({"Node": "ext", "Address": "192.0.2.1"});
    let requests = [
        ("PUT", destroy.as_str(), Value::Null, 200),
        ("PUT", "txn", txn, 200),
        (
            "PUT",
            "catalog/register",
            json!({"Node": "ext", "SkipNodeUpdate": true}),
            200,
        ),
        ("PUT", "catalog/register", node, 200),
        ("POST", "query", query, 500),
        ("PUT", "txn", json!([]), 200),
        (
            "PUT",
            "txn",
            json!([{"KV": {"Verb": "set", "Key": "k"}}]),
            409,
        ),
        ("PUT", "kv/k", Value::Null, 403),
        ("DELETE", "kv/absent?recurse", Value::Null, 403),
        ("PUT", "catalog/deregister", json!({"Node": "absent"}), 403),
        ("PUT", "session/create", json!({}), 403),
        ("PUT", "event/fire/e", Value::Null, 403),
        ("PUT", "acl/bootstrap", json!({}), 403),
        (
            "POST",
            "acl/login",
            json!({"AuthMethod": "m", "BearerToken": "t"}),
            403,
        ),
    ];
    let last = async || {
        let own = get(&server, ROOT, "agent/self").await.json();
        let index = own["Stats"]["raft"]["last_log_index"].as_str();
        index.unwrap().parse::<u64>().unwrap()
    };
    for (method, path, body, status) in requests {
        let before = last().await;
        for _ in 0..20 {
            let reply = send(&server, "", method, path, &body).await;
            assert_eq!(reply.status, status, "{path}: {reply:?}");
        }
        // The server's own work may add a few entries.
        assert!(last().await < before + 10, "{path} {body}");
    }
}

#[tokio::test]
async fn local_alias_check_sees_only_what_its_token_may_read() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let db = json!({"Name": "db", "Check": {"Name": "private", "TTL": "1h"}});
    put(&server, "agent/service/register", db).await;
    for (name, more, output) in [
        ("web", "", "Service db could not be found"),
        (
            "api",
            "service db read",
            "Aliased check \"private\" failing",
        ),
    ] {
        let token = Token::create(&server, &format!("service {name} write; {more}")).await;
        let service = json!({"Name": name, "Check": {"CheckID": name, "AliasService": "db"}});
        let path = "agent/service/register";
        send(&server, &token.secret, "PUT", path, &service)
            .await
            .json();
        let shown = eventually("the alias has a result", || async {
            let checks = get(&server, &token.secret, "agent/checks").await.json();
            Some(checks[name]["Output"].as_str()?.to_owned()).filter(|output| !output.is_empty())
        })
        .await;
        assert!(shown.starts_with(output), "{shown}");
    }
}

#[tokio::test]
async fn restore_of_a_snapshot_without_acls_keeps_the_current_ones() {
    let world = World::new();
    let open = world.agent(2, &["-server", "-bootstrap"]);
    open.write("old", "1").await;
    let snapshot = open.http().get(open.url("/v1/snapshot")).send().await;
    let snapshot = snapshot.unwrap().bytes().await.unwrap();
    let deny = "-hcl=acl { enabled = true default_policy = \"deny\" }";
    let server = world.agent(1, &["-server", "-bootstrap", deny]);
    server.led().await;
    let bootstrap = async || send(&server, "", "PUT", "acl/bootstrap", &json!({})).await;
    let root = bootstrap().await.json();
    let root = root["SecretID"].as_str().unwrap();
    let restore = server.http().put(server.url("/v1/snapshot"));
    let restored = restore.bearer_auth(root).body(snapshot).send().await;
    let note = restored.unwrap().text().await.unwrap();
    assert!(note.contains("current ACL objects were kept"), "{note}");
    get(&server, root, "kv/old").await.json();
    assert_eq!(bootstrap().await.status, 403);
}

#[tokio::test]
async fn public_id_is_no_secret_and_no_rule_is_dropped_silently() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let other = put(&server, "acl/token", json!({})).await;
    let rules = "# rules\rkey \"a\" { policy = \"deny\" }\r";
    for (path, body, words) in [
        (
            "acl/token",
            json!({"SecretID": other["AccessorID"]}),
            "SecretID is already",
        ),
        (
            "acl/token",
            json!({"AccessorID": other["SecretID"]}),
            "AccessorID is already",
        ),
        (
            "acl/policy",
            json!({"Name": "p", "Rules": rules}),
            "carriage return",
        ),
    ] {
        let reply = send(&server, ROOT, "PUT", path, &body).await;
        assert!(
            reply.status >= 400 && reply.text.contains(words),
            "{reply:?}"
        );
    }
}

#[tokio::test]
async fn token_update_merges_policies_on_request() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let token = Token::create(&server, "key a read").await;
    let id = token.path.replace("acl/token/", "-accessor-id=");
    let (root, policy) = (format!("-token={ROOT}"), "-policy-name=global-management");
    let words = [
        "acl",
        "token",
        "update",
        &root,
        &id,
        policy,
        "-merge-policies",
    ];
    let output = crate::support::quorate(&words, Some(server.url(""))).await;
    let stored = get(&server, ROOT, &token.path).await.json();
    assert_eq!(
        stored["Policies"].as_array().unwrap().len(),
        2,
        "{output:?}"
    );
}

#[tokio::test]
async fn transaction_fails_alike_for_a_hidden_node_and_an_absent_one() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let token = Token::create(&server, "key k write").await.secret;
    let errors = async || {
        let mut all = Vec::new();
        for (verb, key) in [("check-index", "k"), ("cas", "k"), ("set", "denied")] {
            let ops = json!([{"Node": {"Verb": "get", "Node": {"Node": "ext"}}},
                {"KV": {"Verb": verb, "Key": key, "Index": 9}}]);
            all.push(send(&server, &token, "PUT", "txn", &ops).await.text);
        }
        all
    };
    let absent = errors().await;
    super::register(&server, "ext", "web", "web").await;
    assert_eq!(errors().await, absent);
}

#[tokio::test]
async fn leader_that_allows_by_default_does_not_open_a_server_that_denies() {
    let world = World::new();
    let leader = server(&world, "allow").await;
    let follower = world.agent(2, &["-server", &acl("deny", ""), &world.list([1])[0]]);
    follower.led().await;
    let reader = Token::create(&leader, "key open read").await.secret;
    put(&leader, "kv/open", json!(1)).await;

    // The leader caches the rights of a token, so each one goes to both servers in turn.
    for token in ["", "anonymous", &reader] {
        for (agent, status) in [(&leader, 200), (&follower, 403), (&leader, 200)] {
            let written = send(agent, token, "PUT", "kv/closed", &json!(1)).await;
            assert_eq!(written.status, status, "{token}: {written:?}");
            assert_eq!(get(agent, token, "kv/closed").await.status, status);
            assert_eq!(get(agent, token, "snapshot").await.status, 403);
        }
    }
    assert_eq!(get(&follower, "", "catalog/nodes").await.json(), json!([]));
    let keys = get(&follower, &reader, "kv/?keys").await;
    assert_eq!(keys.json(), json!(["open"]));
    put(&follower, "kv/closed", json!(2)).await;
}
