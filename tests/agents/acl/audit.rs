//! The audit log says who did what, also for changes that a client decides, and follows logrotate.

use std::fs;

use super::*;
use crate::support::ready;

async fn audited_server(world: &World) -> Agent {
    let path = json!(world.path("audit.json"));
    let audit = format!(r#"-hcl=audit {{ enabled = true sink "file" {{ path = {path} }} }}"#);
    let server = world.agent(
        1,
        &["-server", "-bootstrap-expect=1", &acl("deny", ""), &audit],
    );
    ready(&server).await;
    server
}

fn text(world: &World) -> String {
    fs::read_to_string(world.path("audit.json")).unwrap_or_default()
}

/// Waits for a line that has all of these fields.
async fn line(world: &World, fields: Value) -> Value {
    let has_fields = |line: &Value| {
        fields
            .as_object()
            .unwrap()
            .iter()
            .all(|(name, value)| line[name] == *value)
    };
    eventually(&format!("a line with {fields}"), || async {
        text(world)
            .lines()
            .filter_map(|line| serde_json::from_str(line).ok())
            .find(has_fields)
    })
    .await
}

fn accessor(token: &Token) -> &str {
    token.path.rsplit('/').next().unwrap()
}

#[tokio::test]
async fn changes_at_a_client_name_their_caller_and_the_catalog_sync_names_none() {
    let world = World::new();
    let server = audited_server(&world).await;
    let client = client(
        &world,
        2,
        &[&acl("deny", &format!("tokens {{ agent = {ROOT:?} }}"))],
    )
    .await;
    let owner = Token::create(&server, "service web write").await;
    let other = Token::create(&server, "service web write; agent n2 write; operator write").await;
    let web = json!({"Name": "web", "Check": {"CheckID": "ttl", "TTL": "1h"}});
    send(
        &client,
        &owner.secret,
        "PUT",
        "agent/service/register",
        &web,
    )
    .await
    .json();
    send(
        &client,
        &owner.secret,
        "PUT",
        "agent/check/fail/ttl",
        &Value::Null,
    )
    .await
    .json();

    let body = json!({"Name": "db", "Token": owner.secret});
    for (path, operation, objects, result) in [
        ("agent/check/warn/ttl", "check.warn", json!(["ttl"]), "ok"),
        (
            "agent/service/register",
            "service.register",
            json!(["db"]),
            "denied",
        ),
        (
            "agent/service/deregister/web",
            "service.deregister",
            json!(["web"]),
            "ok",
        ),
        (
            "agent/force-leave/n9?prune",
            "force-leave",
            json!(["n9"]),
            "failed",
        ),
        ("agent/token/default", "token", json!(["default"]), "ok"),
        ("operator/keyring", "keyring.use", json!([]), "denied"),
        ("snapshot", "snapshot.restore", json!([]), "denied"),
        ("agent/leave", "leave", json!([]), "unknown"),
    ] {
        send(&client, &other.secret, "PUT", path, &body).await;
        let fields = json!({"operation": format!("agent.{operation}"), "objects": objects});
        let line = line(&world, fields).await;
        assert_eq!(line["accessor_id"], accessor(&other), "{line}");
        assert_eq!(line["result"], result, "{line}");
        assert_eq!(line["node"], "n2", "{line}");
        assert!(line["address"].as_str().unwrap().starts_with("127."));
    }
    let synced = line(&world, json!({"details": ["ttl=warning"]})).await;
    assert_eq!(synced["accessor_id"], "");
    assert_eq!(synced["sync_accessor_id"], accessor(&owner));
    let text = text(&world);
    assert!(
        !text.contains("check.fail"),
        "the check was critical already"
    );
    for secret in [ROOT, &owner.secret, &other.secret] {
        assert!(!text.contains(secret), "{text}");
    }
}

#[tokio::test]
async fn logins_and_grants_say_who_got_what_also_after_logrotate() {
    let world = World::new();
    let server = audited_server(&world).await;
    let token = Token::create(&server, "service web write").await;
    put(
        &server,
        &token.path,
        json!({"Policies": [{"Name": "global-management"}]}),
    )
    .await;
    let grant = line(&world, json!({"operation": "acl.token.update"})).await;
    assert_eq!(grant["objects"], json!([accessor(&token)]));
    assert_eq!(grant["details"], json!(["policy=global-management"]));

    // This is what logrotate does with `create`.
    fs::rename(world.path("audit.json"), world.path("audit.json.1")).unwrap();
    world.write("audit.json", "");

    let (key, jwt) = commands::sign("alice");
    let config = json!({"JWTValidationPubKeys": [key], "JWTSupportedAlgs": ["ES256"]});
    let method = json!({"Name": "ci", "Type": "jwt", "Config": config});
    put(&server, "acl/auth-method", method).await;
    let rule = json!({"AuthMethod": "ci", "BindType": "service", "BindName": "web"});
    put(&server, "acl/binding-rule", rule).await;
    let proof = json!({"AuthMethod": "ci", "BearerToken": jwt});
    let issued = send(&server, "", "POST", "acl/login", &proof).await.json();
    let login = line(&world, json!({"operation": "acl.login"})).await;
    assert_eq!(login["objects"], json!([issued["AccessorID"]]));
    assert_eq!(
        login["details"],
        json!(["identity=alice", "method=ci", "builtin/service=web"])
    );
    assert!(!text(&world).contains(&jwt));
}
