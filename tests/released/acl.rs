//! Upgrades of clusters that have `acl.enabled`. Version 0.1 refused that setting.

use crate::support::{Agent, World, eventually, our_program};

fn acl(policy: &str) -> String {
    format!(
        "-hcl=acl {{ enabled = true default_policy = {policy:?} tokens {{ initial_management = \"root\" }} }}"
    )
}

#[tokio::test]
#[ignore = "takes the program of version 0.2: just upgrade 286fcc0e"]
async fn upgrade_keeps_ignoring_tokens_and_default_deny_rejects_old_servers() {
    let released = std::env::var("QUORATE_RELEASED").expect("the path of the released program");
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

#[tokio::test]
#[ignore = "takes the program of version 0.7: just ci upgrades"]
async fn old_leader_that_allows_does_not_open_a_new_server_that_denies() {
    let released = std::env::var("QUORATE_RELEASED").expect("the path of the released program");
    let world = World::of(&released);
    let leader = world.agent(1, &["-server", "-bootstrap-expect=1", &acl("allow")]);
    leader.write("k", "1").await;
    let own = vec!["-server".to_owned(), acl("deny")];
    let strict = Agent::start(
        world.addr(2),
        [world.flags(2), world.list([1]), own].concat(),
    );
    eventually("the new server has the leader's settings", || async {
        let stored = strict
            .try_get("/v1/acl/token/self?stale&token=root")
            .await?;
        (stored.0 == 200).then_some(())
    })
    .await;
    strict.write("k?token=root", "2").await;
    let (status, text) = strict.get("/v1/kv/k").await;
    assert!(
        status == 403 && text.contains("allows by default"),
        "{status} {text}"
    );
    assert_eq!(strict.try_put("/v1/kv/k", "3").await, Some(403));
}
