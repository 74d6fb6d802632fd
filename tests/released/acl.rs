//! Upgrades a cluster of version 0.2 that has `acl.enabled`. Version 0.1 refused that setting.

use crate::support::{Agent, World, eventually, our_program};

#[tokio::test]
#[ignore = "takes the program of version 0.2: just upgrade 286fcc0e"]
async fn upgrade_keeps_ignoring_tokens_and_default_deny_rejects_old_servers() {
    let released = std::env::var("QUORATE_RELEASED").expect("the path of the released program");
    let acl = |policy: &str| {
        format!(
            "-hcl=acl {{ enabled = true default_policy = {policy:?} tokens {{ initial_management = \"root\" }} }}"
        )
    };
    let world = World::of(&released);
    let mut servers = world.servers(3, &[&acl("allow")]);
    servers[0].write("k", "1").await;
    let flags = [world.flags(4), world.list([1]), vec![acl("deny")]].concat();
    let strict = Agent::start(world.addr(4), flags);
    strict.led().await;
    let (status, text) = strict.get("/v1/kv/k").await;
    assert!(status == 403 && text.contains("too old"), "{status} {text}");
    for at in 0..servers.len() {
        servers[at].signal("TERM").await;
        servers[at].ended().await;
        servers[at].restart_as(our_program());
        for server in &servers {
            server.write("k?token=never-created", "2").await;
        }
    }
    servers[0].logged("tokens are ignored").await;
    eventually(
        "the bootstrap succeeds once all versions are known",
        || async { (servers[0].try_put("/v1/acl/bootstrap", "").await == Some(200)).then_some(()) },
    )
    .await;
    assert_eq!(servers[0].get("/v1/kv/k?token=never-created").await.0, 403);
    assert_eq!(servers[0].get("/v1/acl/tokens?token=root").await.0, 200);
}
