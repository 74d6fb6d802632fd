//! A command succeeds only if it has done its whole job, and a refused failure is not hidden.

use serde_json::json;

use super::agents::catalog_has;
use super::commands::{output, run};
use super::{ROOT, Token, acl, client, put, send, server};
use crate::support::{World, eventually, quorate};

#[tokio::test]
async fn refused_maintenance_fails_and_takes_the_services_out_of_the_catalog() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let token = Token::create(&server, "service web write").await;
    let service = format!(
        "-hcl=services {{ name = \"web\" token = {:?} }}",
        token.secret
    );
    let _client = client(&world, 2, &[&acl("deny", ""), &service]).await;
    catalog_has(&server, "catalog/services", "web", true).await;

    // The agent has no token of its own, so the servers refuse its check.
    let socket = format!("unix://{}", world.path("data-2/admin.sock").display());
    let drained = quorate(&["maint", "-enable"], Some(socket)).await;
    assert_eq!(drained.code, Some(1), "{drained:?}");
    assert!(drained.stderr.contains("Permission denied"), "{drained:?}");
    catalog_has(&server, "catalog/services", "web", false).await;
}

#[tokio::test]
async fn maintenance_fails_without_servers() {
    let world = World::new();
    let client = world.agent(1, &[]);
    client.logged("agent running").await;
    let drained = run(&client, "", "maint|-enable").await;
    assert!(
        drained.code == Some(1) && drained.stderr.contains("No known"),
        "{drained:?}"
    );
}

#[tokio::test]
async fn refused_check_without_a_token_withholds_a_service_that_has_one() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let token = Token::create(&server, "service web write").await;
    let files = format!(
        "-hcl=services {{ name = \"web\" token = {:?} }} \
         checks {{ id = \"alive\" name = \"alive\" service_id = \"web\" ttl = \"1h\" status = \"passing\" }}",
        token.secret
    );
    let client = client(&world, 2, &[&acl("deny", ""), &files]).await;
    catalog_has(&server, "catalog/services", "web", true).await;
    let failed = send(&client, ROOT, "PUT", "agent/check/fail/alive", &json!(null));
    assert_eq!(failed.await.status, 200);
    catalog_has(&server, "catalog/services", "web", false).await;
}

#[tokio::test]
async fn export_needs_the_right_to_the_whole_prefix_and_no_more() {
    let world = World::new();
    let server = server(&world, "deny").await;
    for key in ["kv/app/a", "kv/app/secret/b", "kv/other"] {
        put(&server, key, json!("x")).await;
    }
    let whole = Token::create(&server, "key_prefix app/ read").await;
    let part = Token::create(&server, "key_prefix app/ read; key_prefix app/secret/ deny").await;
    assert_eq!(
        run(&server, &part.secret, "kv|export|app/").await.code,
        Some(1)
    );
    assert_eq!(run(&server, "", "kv|export|app/").await.code, Some(1));

    // The caller shows no token, but the agent's default token may read everything there.
    put(
        &server,
        "agent/token/default",
        json!({"Token": whole.secret}),
    )
    .await;
    assert!(
        output(&server, "", "kv|export|app/")
            .await
            .contains("app/secret/b")
    );
    assert_eq!(
        output(&server, "", "kv|export|app/none/").await.trim(),
        "[]"
    );
    put(
        &server,
        "agent/token/default",
        json!({"Token": part.secret}),
    )
    .await;
    assert_eq!(run(&server, "", "kv|export|app/").await.code, Some(1));
}

#[tokio::test]
async fn catalog_has_no_path_of_a_checked_url_unless_an_operator_has_registered_it() {
    let world = World::new();
    let server = server(&world, "deny").await;
    let url = server.url("/hook/s3cret?key=hush");
    let check = json!({"HTTP": url, "Interval": "1s"});
    put(
        &server,
        "agent/service/register",
        json!({"Name": "web", "Check": check}),
    )
    .await;
    let external = json!({"CheckID": "ext", "Name": "ext", "Definition": check});
    let node = json!({"Node": "ext", "Address": "192.0.2.1", "Check": external});
    put(&server, "catalog/register", node).await;

    let get = async |path| super::get(&server, ROOT, path).await.text;
    let stored = eventually("the check has run", || async {
        Some(get("health/checks/web").await).filter(|text| text.contains("404"))
    })
    .await;
    assert!(
        !stored.contains("s3cret") && !stored.contains("hush"),
        "{stored}"
    );
    assert!(get("agent/checks").await.contains("/hook/s3cret"));
    assert!(get("health/node/ext").await.contains(&url));
}
