//! Prepared queries under ACLs, and ACLs that come from a snapshot of Consul.

use serde_json::{Value, json};

use super::{ROOT, Token, get, register, send, server};
use crate::support::World;

#[tokio::test]
async fn query_is_managed_by_its_rules_and_runs_with_its_own_token() {
    let world = World::new();
    let server = server(&world, "deny").await;
    register(&server, "n1", "db", "db").await;
    register(&server, "n2", "db", "db").await;
    let runner = Token::create(&server, "service db read; node n1 read").await;
    let owner = Token::create(&server, "query_prefix own write")
        .await
        .secret;
    let write = async |token: &str, method, path: &str, name: &str, stored: &str| {
        let body = json!({"Name": name, "Token": stored, "Service": {"Service": "db"}});
        send(&server, token, method, path, &body).await
    };
    let path = |made: Value| format!("query/{}", made["ID"].as_str().unwrap());
    let own = path(
        write(&owner, "POST", "query", "own", &runner.secret)
            .await
            .json(),
    );
    let other = path(write(ROOT, "POST", "query", "other", "").await.json());
    for (method, path, name) in [
        ("POST", "query", "new"),
        ("PUT", &own, "new"),
        ("PUT", &other, "own-too"),
        ("DELETE", &other, ""),
        ("GET", &other, ""),
        ("GET", "query/other/explain", ""),
    ] {
        let reply = write(&owner, method, path, name, "").await;
        assert_eq!(reply.status, 403, "{method} {path}");
    }
    let stored = get(&server, ROOT, &own).await.json();
    assert_eq!(stored[0]["Service"].get("Tags"), Some(&Value::Null));
    for path in ["query", &own, "query/own/explain"] {
        let text = get(&server, &owner, path).await.text;
        assert!(
            text.contains("<hidden>") && !text.contains("other"),
            "{text}"
        );
    }
    assert_eq!(
        get(&server, ROOT, &own).await.json()[0]["Token"],
        *runner.secret
    );

    for (token, query, count) in [
        ("", "own", 1),
        (ROOT, "own", 1),
        ("", "other", 0),
        (ROOT, "other", 2),
    ] {
        let reply = get(&server, token, &format!("query/{query}/execute")).await;
        let found = reply.json()["Nodes"].as_array().unwrap().len();
        let is_told = count < 2 && !token.is_empty();
        assert_eq!((found, reply.is_filtered), (count, is_told), "{query}");
    }
    runner.delete(&server).await;
    assert_eq!(get(&server, "", "query/own/execute").await.status, 403);
}

#[tokio::test]
async fn tokens_of_a_consul_snapshot_keep_their_rights() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let upload = server.http().put(server.url("/v1/snapshot"));
    let upload = upload.body(&include_bytes!("../from_consul/consul.snap")[..]);
    let restored = upload.header("x-consul-token", ROOT).send().await.unwrap();
    assert!(restored.text().await.unwrap().contains("ACL tokens: 4"));
    let secret = |n| format!("00000000-aaaa-bbbb-cccc-00000000000{n}");
    for (token, path, status) in [
        (secret(1), "kv/secret/key", 200),
        (secret(2), "kv/app/leader", 200),
        (secret(2), "kv/secret/key", 403),
        (String::new(), "kv/app/leader", 403),
    ] {
        assert_eq!(get(&server, &token, path).await.status, status, "{path}");
    }
    let found = get(&server, "", "query/main/execute").await.json();
    assert_eq!(found["Nodes"][0]["Node"]["Node"], "Db-1");
    let again = send(&server, "", "PUT", "acl/bootstrap", &json!({})).await;
    assert_eq!(again.status, 403, "{}", again.text);
}
