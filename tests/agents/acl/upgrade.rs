//! Switching ACLs on in a cluster that has ignored tokens so far.

use serde_json::json;

use super::{ROOT, acl, client, get, send};
use crate::support::{Agent, SOON, World, eventually};

/// A server whose cluster was formed without enforced ACLs, like every cluster of earlier versions.
async fn upgraded(world: &World, default: &str) -> Agent {
    let mut before = world.agent(1, &["-server", "-bootstrap-expect=1"]);
    eventually("the first leader has stored its settings", || async {
        (before.get("/v1/operator/autopilot/configuration").await.0 == 200).then_some(())
    })
    .await;
    before.kill().await;
    let after = world.agent(1, &["-server", "-bootstrap-expect=1", &acl(default, "")]);
    after.led().await;
    after
}

#[tokio::test]
async fn tokens_are_ignored_under_allow_until_the_bootstrap() {
    let world = World::new();
    let server = upgraded(&world, "allow").await;
    for path in ["catalog/nodes", "agent/self", "snapshot"] {
        assert_eq!(
            get(&server, "never-created", path).await.status,
            200,
            "{path}"
        );
    }
    server.logged("tokens are ignored").await;
    let refused = send(&server, "", "PUT", "acl/token", &json!({})).await;
    assert!(
        refused.status == 401 && refused.text.contains("acl bootstrap"),
        "{refused:?}"
    );

    // A client that denies by default must not pass this openness on.
    let strict = client(&world, 2, &[&acl("deny", "")]).await;
    assert_eq!(get(&strict, "", "catalog/nodes").await.status, 403);

    send(&server, "", "PUT", "acl/bootstrap", &json!({}))
        .await
        .json();
    assert_eq!(
        get(&server, "never-created", "catalog/nodes").await.status,
        403
    );
    get(&server, ROOT, "acl/tokens").await.json();
}

#[tokio::test]
async fn deny_is_enforced_at_once() {
    let world = World::new();
    let server = upgraded(&world, "deny").await;
    assert_eq!(get(&server, "", "kv/k").await.status, 403);
    assert_eq!(get(&server, ROOT, "kv/k").await.status, 404);
    assert_eq!(
        send(&server, "", "PUT", "acl/bootstrap", &json!({}))
            .await
            .status,
        403
    );
}

#[tokio::test]
async fn server_drops_default_deny_only_when_told_to() {
    let world = World::new();
    let start = |more: &[&str]| world.agent(1, &[&["-server", "-bootstrap"], more].concat());
    let mut server = super::server(&world, "deny").await;
    super::put(&server, "kv/k", json!(1)).await;
    server.kill().await;
    for silent in [&[][..], &["-hcl=acl { enabled = true }"]] {
        let mut server = start(silent);
        assert_eq!(server.ended().await, Some(1));
        server.logged("acl.default_policy").await;
    }
    // Once ACLs were switched off on purpose, the setting may go.
    for open in [&["-hcl=acl { enabled = false }"][..], &[]] {
        let mut server = start(open);
        server.holds("k").await;
        server.kill().await;
    }
}

#[tokio::test]
async fn new_server_without_acls_serves_nothing_and_an_open_one_is_named() {
    let world = World::new();
    let server = super::server(&world, "deny").await;
    super::put(&server, "kv/secret", json!(1)).await;
    let join = &world.list([1])[0];
    let mut silent = world.agent(2, &["-server", join]);
    super::admit(&server, &silent).await;
    eventually("the server without ACLs stops", || async {
        let reply = silent.try_get("/v1/kv/secret?stale").await;
        assert!(reply.is_none_or(|(status, _)| status != 200));
        let log = silent.log_text();
        log.contains("does not set acl.default_policy")
            .then_some(())
    })
    .await;
    assert_eq!(silent.ended().await, Some(1));

    let open = world.agent(2, &["-server", join, "-hcl=acl { enabled = false }"]);
    open.logged("this server enforces no ACLs, but n1 denies by default")
        .await;
    server
        .logged("this server denies by default, but n2 enforces no ACLs")
        .await;
    let members = get(&server, ROOT, "agent/members?filter=Name==n2").await;
    assert_eq!(members.json()[0]["Tags"]["acls"], "0");
}

#[tokio::test]
async fn server_with_acls_switched_off_does_not_stay_the_leader() {
    let world = World::new();
    let server = world.agent(1, &["-server", "-bootstrap", &acl("deny", ""), SOON]);
    server.led().await;
    let join = &world.list([1])[0];
    let open = world.agent(2, &["-server", join, "-hcl=acl { enabled = false }"]);
    super::admit(&server, &open).await;
    for (method, path) in [("POST", "operator/raft/transfer-leader"), ("PUT", "kv/a")] {
        eventually(path, || async {
            (send(&server, ROOT, method, path, &json!({})).await.status == 200).then_some(())
        })
        .await;
    }
}
