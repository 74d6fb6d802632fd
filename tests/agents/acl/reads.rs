//! What lists, waiting queries, the cache and DNS show to whom.

use hickory_proto::op::ResponseCode;
use serde_json::{Value, json};

use super::{ROOT, Token, acl, client, get, put, register, send, server};
use crate::agents::serving::dns::ask;
use crate::support::{Clock, World, eventually};

#[tokio::test]
async fn lists_are_filtered_before_grouping_and_before_an_expression() {
    let world = World::new();
    let server = server(&world, "deny").await;
    register(&server, "open", "web", "web").await;
    register(&server, "hidden", "web", "web").await;
    register(&server, "open", "web-2", "secret").await;
    let token = Token::create(&server, "node open read; service_prefix web read").await;
    let services = get(&server, &token.secret, "catalog/services").await;
    assert_eq!(services.json(), json!({"web": ["open"]}));
    assert!(services.is_filtered);
    let node = get(&server, &token.secret, "catalog/node/open").await;
    assert!(
        node.text.contains("web") && !node.text.contains("secret"),
        "{node:?}"
    );
    for name in ["secret", "absent"] {
        let path = format!("catalog/services?filter=ServiceName=={name}");
        let found = get(&server, &token.secret, &path).await;
        assert_eq!(
            (found.json(), found.is_filtered),
            (json!({}), true),
            "{name}"
        );
    }
    let anonymous = get(&server, "", "catalog/services").await;
    assert_eq!(
        (anonymous.json(), anonymous.is_filtered),
        (json!({}), false)
    );
    assert!(!get(&server, ROOT, "catalog/services").await.is_filtered);
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn streamed_keys_are_filtered_like_others() {
    let world = World::new();
    let server = server(&world, "deny").await;
    for number in 0..35 {
        put(
            &server,
            &format!("kv/open/{number}"),
            json!("x".repeat(500_000)),
        )
        .await;
    }
    put(&server, "kv/secret", json!(1)).await;
    let token = Token::create(&server, "key_prefix open/ read").await;
    let plain = get(&server, &token.secret, "kv/?recurse").await;
    let streamed = get(&server, &token.secret, "kv/?recurse&stream").await;
    assert!(streamed.is_filtered && streamed.text == plain.text.trim_end());
    assert!(plain.text.contains("open/34") && !plain.text.contains("secret"));
    assert_eq!(get(&server, "", "kv/?recurse&stream").await.status, 404);
}

#[tokio::test]
async fn transaction_does_not_reveal_hidden_key() {
    let world = World::new();
    let server = server(&world, "deny").await;
    put(&server, "kv/there", json!(1)).await;
    let mut replies = Vec::new();
    for key in ["there", "absent"] {
        let ops = json!([{"KV": {"Verb": "get", "Key": key}}]);
        let reply = send(&server, "", "PUT", "txn", &ops).await;
        replies.push((reply.status, reply.json()["Results"].clone()));
    }
    assert_eq!(replies[0], replies[1]);
}

#[tokio::test]
async fn overwrite_needs_permission_for_the_existing_name() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let id = "11111111-2222-3333-4444-555555555555";
    put(
        &server,
        "catalog/register",
        json!({"ID": id, "Node": "db", "Address": "192.0.2.1"}),
    )
    .await;
    let token = Token::create(&server, "node DB write; node mine write").await;
    for (path, body) in [
        (
            "catalog/register",
            json!({"Node": "DB", "Address": "192.0.2.2"}),
        ),
        (
            "catalog/register",
            json!({"ID": id, "Node": "mine", "Address": "192.0.2.2"}),
        ),
        ("catalog/deregister", json!({"Node": "DB"})),
    ] {
        let reply = send(&server, &token.secret, "PUT", path, &body).await;
        assert!(
            reply.text.ends_with("'node:write' on \"db\""),
            "{body}: {reply:?}"
        );
    }
}

#[tokio::test]
async fn blocking_and_cached_reads_follow_token_permissions() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let client = client(&world, 2, &[&acl("deny", "")]).await;
    register(&server, "ext", "web", "web").await;
    put(&server, "kv/k", json!("old")).await;
    for agent in [&server, &client] {
        let token = Token::create(&server, "key k read").await;
        let path = "health/service/web";
        let empty = get(agent, &token.secret, path).await;
        let waiting = format!("{path}?index={}", empty.index);
        let granting = token.set_rules(&server, "key k read; node ext read; service web read");
        let (shown, ()) = tokio::join!(get(agent, &token.secret, &waiting), granting);
        assert_eq!(
            (empty.json(), shown.json()[0]["Node"]["Node"].clone()),
            (json!([]), json!("ext"))
        );

        let cached = format!("{path}?cached");
        assert_eq!(
            get(agent, &token.secret, &cached).await.json(),
            shown.json()
        );
        assert_eq!(get(agent, "", &cached).await.json(), json!([]));
        let waiting = format!(
            "kv/k?raw&index={}",
            get(agent, &token.secret, "kv/k").await.index
        );
        let revoking = async {
            token.delete(&server).await;
            put(&server, "kv/k", json!(token.path)).await;
        };
        let (reply, ()) = tokio::join!(get(agent, &token.secret, &waiting), revoking);
        assert_eq!((reply.status, reply.text.as_str()), (403, "ACL not found"));
        eventually("the cache drops the token", || async {
            (get(agent, &token.secret, &cached).await.status == 403).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn dns_uses_its_token_and_fails_with_an_unknown_one() {
    let world = World::new();
    let server = server(&world, "deny").await;
    register(&server, "ext", "web", "web").await;
    let token = Token::create(&server, "node ext read; service web read").await;
    for (secret, code) in [
        ("", ResponseCode::Refused),
        (&token.secret, ResponseCode::NoError),
        ("unknown", ResponseCode::Refused),
        ("", ResponseCode::Refused),
    ] {
        put(&server, "agent/token/dns", json!({"Token": secret})).await;
        for name in ["web.service.consul.", "ext.node.consul."] {
            let answer = eventually(name, || ask(server.addr(), name)).await;
            assert_eq!(
                answer.metadata.response_code, code,
                "{name} with {secret:?}"
            );
        }
    }
    // A resolver goes on with its search list only after NXDOMAIN.
    put(&server, "agent/token/dns", json!({"Token": token.secret})).await;
    for name in ["wiki.service.consul.", "consul.service.consul."] {
        let answer = eventually(name, || ask(server.addr(), name)).await;
        assert_eq!(answer.metadata.response_code, ResponseCode::NXDomain);
    }
    put(&server, "agent/token/dns", json!({"Token": ""})).await;
    ask(server.addr(), "ext.node.consul.").await;
    eventually("the agent names the missing rule", || async {
        let why = get(&server, ROOT, "agent/why").await.text;
        why.contains(r#"acl.tokens.dns needs the rule node \"ext\""#)
            .then_some(())
    })
    .await;
}

#[tokio::test]
async fn servers_enforce_acls_for_client_without_acls() {
    let world = World::new();
    let _server = server(&world, "deny").await;
    let client = client(&world, 2, &[]).await;
    for path in [
        "kv/k",
        "snapshot",
        "operator/keyring",
        "operator/why",
        "operator/raft/configuration",
    ] {
        assert_eq!(get(&client, "", path).await.status, 403, "{path}");
    }
    assert_eq!(get(&client, ROOT, "kv/k").await.status, 404);
}

#[tokio::test]
async fn default_allow_counts_and_logs_what_deny_would_refuse() {
    let world = World::new();
    let server = server(&world, "allow").await;
    assert_eq!(get(&server, "", "kv/app/config").await.status, 404);
    server.logged("app/config").await;
    let metrics = get(&server, "", "agent/metrics?format=prometheus").await;
    let counted = metrics
        .text
        .lines()
        .find(|line| line.starts_with("consul_acl_would_deny"));
    assert!(
        counted.is_some_and(|line| !line.ends_with(" 0")),
        "{metrics:?}"
    );
    assert_eq!(get(&server, "unknown", "kv/k").await.status, 403);
    assert_eq!(get(&server, "", "snapshot").await.status, 403);
}

#[tokio::test]
async fn expired_token_is_refused_although_it_is_cached_and_hidden_although_it_is_stored() {
    let world = World::new();
    let is_slow = world.path("clock-is-slow");
    let env = Clock::new(&world).env_while(-600, &is_slow);
    let server = world.agent_in(
        1,
        &["-server", "-bootstrap-expect=1", &acl("deny", "")],
        env,
    );
    server.led().await;
    let token = json!({"ExpirationTTL": "5m", "Policies": [{"Name": "builtin/global-read-only"}]});
    let token = put(&server, "acl/token", token).await;
    let secret = token["SecretID"].as_str().unwrap();
    assert_eq!(get(&server, secret, "kv/k").await.status, 404);
    let id = token["AccessorID"].as_str().unwrap();
    assert!(get(&server, ROOT, "acl/tokens").await.text.contains(id));
    std::fs::remove_file(is_slow).unwrap();
    for path in ["kv/k", "agent/self", "acl/token/self"] {
        assert_eq!(get(&server, secret, path).await.status, 403, "{path}");
    }
    let listed = get(&server, ROOT, "acl/tokens").await.text;
    assert!(listed.contains(ROOT) && !listed.contains(id), "{listed}");
    for path in [
        "token/ID",
        "token/ID?expanded",
        "explain?resource=key&access=read&accessor=ID",
    ] {
        let path = format!("acl/{}", path.replace("ID", id));
        assert_eq!(get(&server, ROOT, &path).await.status, 403, "{path}");
    }
    let path = format!("acl/token/{id}");
    let updated = send(&server, ROOT, "PUT", &path, &json!({})).await.text;
    assert!(updated.contains("Cannot find token"), "{updated}");
    let deleted = send(&server, ROOT, "DELETE", &path, &Value::Null).await;
    assert_eq!(deleted.status, 200, "it was still stored");
}

#[tokio::test]
async fn key_list_policy_needs_list_for_recursive_reads() {
    let world = World::new();
    let settings = acl("deny", "enable_key_list_policy = true");
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", &settings]);
    server.led().await;
    put(&server, "kv/a/k", json!(1)).await;
    for (level, status) in [("read", 403), ("list", 200), ("write", 200)] {
        let token = Token::create(&server, &format!("key_prefix a/ {level}")).await;
        for (path, status) in [
            ("kv/a/k", 200),
            ("kv/a/?keys", status),
            ("kv/a/?recurse", status),
        ] {
            assert_eq!(
                get(&server, &token.secret, path).await.status,
                status,
                "{level} {path}"
            );
        }
    }
}

#[tokio::test]
async fn restore_brings_back_the_tokens_of_the_snapshot_only_on_request() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let old = Token::create(&server, "key k read").await;
    let snapshot = |method, query: &str| {
        server
            .http()
            .request(method, server.url(&format!("/v1/snapshot{query}")))
            .header("x-consul-token", ROOT)
    };
    let saved = snapshot(reqwest::Method::GET, "")
        .send()
        .await
        .unwrap()
        .bytes()
        .await
        .unwrap();
    old.delete(&server).await;
    let new = Token::create(&server, "key k read").await;
    let statuses = async || {
        [
            get(&server, &old.secret, "kv/k").await.status,
            get(&server, &new.secret, "kv/k").await.status,
        ]
    };
    assert_eq!(statuses().await, [403, 404]);
    for (query, status, words, wanted) in [
        ("", 200, "stay deleted or changed: 1.", [403, 404]),
        ("?acls=no", 400, "Invalid acls", [403, 404]),
        ("?acls", 200, "", [404, 403]),
    ] {
        let request = snapshot(reqwest::Method::PUT, query).body(saved.clone());
        let restored = request.send().await.unwrap();
        assert_eq!(restored.status(), status);
        let text = restored.text().await.unwrap();
        assert!(
            text.contains(words) && text.is_empty() == words.is_empty(),
            "{text}"
        );
        assert_eq!(statuses().await, wanted);
    }
}

#[tokio::test]
async fn empty_lists_reject_unknown_token_and_members_report_acls() {
    let world = World::new();
    let server = server(&world, "deny").await;
    for path in [
        "config/mesh",
        "catalog/connect/a",
        "health/service/a?peer=b",
    ] {
        assert_eq!(get(&server, "unknown", path).await.status, 403, "{path}");
        assert_eq!(get(&server, "", path).await.json(), json!([]), "{path}");
    }
    let members = get(&server, ROOT, "agent/members").await.json();
    assert_eq!(members[0]["Tags"]["acls"], "1");
}

#[tokio::test]
async fn token_list_explains_a_missing_bootstrap_and_takes_one_filter() {
    let world = World::new();
    let deny = r#"-hcl=acl { enabled = true default_policy = "deny" }"#;
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", deny]);
    server.led().await;
    let refused = get(&server, "early", "acl/tokens").await;
    assert_eq!(refused.status, 403);
    assert!(refused.text.contains("must be bootstrapped"), "{refused:?}");
    let token = send(&server, "", "PUT", "acl/bootstrap", &json!({}))
        .await
        .json();
    let path = "acl/tokens?servicename=a&authmethod=b";
    let refused = get(&server, token["SecretID"].as_str().unwrap(), path).await;
    assert!(refused.text.contains("only filter by one"), "{refused:?}");
}

/// Such a caller has read from a server that is further ahead, where the result may have differed.
#[tokio::test]
async fn query_with_an_index_ahead_of_the_server_returns_once_the_server_has_passed_it() {
    let world = World::new();
    let server = server(&world, "deny").await;
    register(&server, "far", "web", "web").await;
    let ahead = get(&server, ROOT, "catalog/service/web").await.index + 10;
    let path = format!("catalog/service/web?index={ahead}");
    let writes = async {
        for number in 0..20 {
            put(&server, "kv/other", json!(number)).await;
        }
        // A check moves the service's index, and leaves this result as it is.
        let check = json!({"Name": "up", "ServiceID": "web"});
        let body = json!({"Node": "far", "Address": "192.0.2.1", "Check": check});
        put(&server, "catalog/register", body).await;
    };
    let (reply, ()) = tokio::join!(get(&server, ROOT, &path), writes);
    assert!(reply.index > ahead);
}
