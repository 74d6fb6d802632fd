//! Clients with join tokens that get in again although their machine or their servers have changed.

use super::secret::init;
use super::*;

async fn cluster() -> Secured {
    Secured::start(World::new(), 1, "secure_join { allow_tokens = true }").await
}

/// Writes a new token into the file of the n-th agent, and returns the flag for that file.
async fn give_token(cluster: &Secured, n: u8, more: &[&str]) -> String {
    let token = cluster
        .run(&[&["secure-join", "token", "create"], more].concat())
        .await;
    let path = cluster.world.write(&format!("token-{n}"), &token);
    format!("-join-token-file={}", path.display())
}

async fn leave(client: &mut Agent) {
    client.signal("INT").await;
    client.ended().await;
}

#[tokio::test]
async fn client_with_a_new_host_name_keeps_its_enrolled_one() {
    let cluster = cluster().await;
    let token = give_token(&cluster, 2, &[]).await;
    let mut client = cluster.client(2, &[&token], Env::new());
    cluster.admits(&client, "n2").await;
    leave(&mut client).await;

    let mut flags = cluster.world.flags(2);
    flags.retain(|flag| !flag.starts_with("-node="));
    flags.extend([token, cluster.world.list([1]).concat()]);
    client = Agent::start(cluster.world.addr(2), flags);
    client.logged("keeps its enrolled one").await;
    cluster.admits(&client, "n2").await;
}

#[tokio::test]
async fn new_join_token_replaces_the_grants_and_is_spent_once() {
    let cluster = cluster().await;
    let token = give_token(&cluster, 2, &["-service=web"]).await;
    let client = cluster.client(2, &[&token, "-hcl=services { name = \"api\" }"], Env::new());
    client.logged("agent: enrolled").await;
    give_token(&cluster, 2, &["-service=api", "-uses=3"]).await;
    eventually("the new service is registered", || async {
        cluster
            .get("/v1/catalog/services")
            .await
            .get("api")
            .map(drop)
    })
    .await;
    assert_eq!(cluster.records().await[0]["Services"], json!(["api"]));
    assert_eq!(cluster.get("/v1/secure-join/tokens").await[0]["Uses"], 2);
}

#[tokio::test]
async fn clones_of_a_template_that_never_joined_take_their_own_ids() {
    let cluster = cluster().await;
    let world = &cluster.world;
    let mut template = world.agent(2, &[]);
    template.logged("agent running").await;
    leave(&mut template).await;
    let mut clones = Vec::new();
    for n in [3, 4] {
        damage::copy(&world.path("data-2"), &world.path(&format!("data-{n}")));
        let clone = cluster.client(n, &[&give_token(&cluster, n, &[]).await], Env::new());
        cluster.admits(&clone, &format!("n{n}")).await;
        clones.push(clone);
    }
    let id = |n| std::fs::read_to_string(world.path(&format!("data-{n}/node-id"))).unwrap();
    assert_ne!(id(3), id(4));
}

#[tokio::test]
async fn client_returns_to_its_last_servers_unless_its_join_sources_were_changed() {
    let cluster = cluster().await;
    let world = &cluster.world;
    let token = give_token(&cluster, 2, &[]).await;
    let list = world.write("servers", &world.addr(1).to_string());
    let join = format!("-retry-join=provider=file path={}", list.display());
    let mut client = world.agent(2, &[&token, &join]);
    cluster.admits(&client, "n2").await;
    leave(&mut client).await;

    world.write("servers", &world.addr(9).to_string());
    client.restart();
    cluster.admits(&client, "n2").await;
    leave(&mut client).await;

    client = world.agent(2, &[&token, &world.list([9]).concat()]);
    until_reported(&client, "peers-unreachable", "").await;
    assert!(!client.log_text().contains("members of the last life"));
}

#[tokio::test]
async fn listed_clients_without_a_token_do_not_block_the_bootstrap() {
    let world = World::new();
    let (path, _) = init(&world, "cluster.secret").await;
    let all = world.list(1..=3);
    let all: Vec<&str> = all.iter().map(String::as_str).chain([EAGER]).collect();
    let clients =
        [2, 3].map(|n| world.agent(n, &[&all[..], &["-join-token-file=absent"]].concat()));
    for client in &clients {
        client.logged("agent running").await;
    }
    let flags = ["-server", "-bootstrap-expect=1", "-secret-file", &path];
    until_reported(&world.agent(1, &[&all[..], &flags].concat()), "ready", "").await;
}
