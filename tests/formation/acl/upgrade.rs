//! Switching ACLs on in a cluster that has ignored tokens so far.

use serde_json::json;

use super::{ROOT, acl, client, get, send};
use crate::support::{Agent, World, eventually};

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
