//! Several datacenters: requests between them, and which clusters are let in.

use hickory_proto::op::ResponseCode;
use serde_json::{Value, json};

use super::dns::ask;
use crate::agents::tls::{Pki, flag};
use crate::support::{Agent, World, eventually, quorate, ready};

const KEYS: [&str; 2] = [
    "-encrypt=MDEyMzQ1Njc4OWFiY2RlZg==",
    "-encrypt=ZmVkY2JhOTg3NjU0MzIxMA==",
];

/// Starts the n-th agent as the only server of a datacenter.
fn server(world: &World, n: u8, datacenter: &str, more: &[&str]) -> Agent {
    let name = format!("-datacenter={datacenter}");
    let own = ["-server", "-bootstrap", "-retry-interval-wan=1s", &name];
    world.agent(n, &[&own[..], more].concat())
}

fn join_wan(world: &World, n: u8) -> String {
    format!("-retry-join-wan={}", world.addr(n))
}

/// Runs a command against an agent, and returns its errors; empty if it succeeds.
async fn run(at: &Agent, words: &[&str]) -> String {
    let ran = quorate(words, Some(format!("{}:8500", at.addr()))).await;
    assert_eq!(ran.code == Some(0), ran.stderr.is_empty(), "{ran:?}");
    ran.stderr
}

async fn lists(at: &Agent, names: Value) {
    eventually(&format!("{} lists {names}", at.addr()), || async {
        let (_, body) = at.try_get("/v1/catalog/datacenters").await?;
        (serde_json::from_str::<Value>(&body).ok()? == names).then_some(())
    })
    .await;
}

/// Waits until the warnings of an agent have all these texts.
async fn warns(at: &Agent, texts: &[&str]) {
    eventually(&format!("{} warns of {texts:?}", at.addr()), || async {
        let (_, why) = at.try_get("/v1/agent/why").await?;
        texts.iter().all(|text| why.contains(text)).then_some(())
    })
    .await;
}

async fn address_of(at: &Agent, name: &str) -> String {
    let answer = eventually(name, || ask(at.addr(), name)).await;
    answer.answers[0].data.to_string()
}

/// The same read in two datacenters, also at the same index, and results that come in chunks.
async fn reads_stay_apart(client: &Agent) {
    for (dc, value) in [("dc1", "near"), ("dc2", "far")] {
        client.write(&format!("same/key?dc={dc}"), value).await;
    }
    for _miss_and_hit in 0..2 {
        for (dc, value) in [("dc1", "bmVhcg=="), ("dc2", "ZmFy")] {
            let path = format!("/v1/kv/same/?recurse&cached&dc={dc}");
            assert_eq!(client.get_json(&path).await[0]["Value"], value);
        }
    }
    let large = "x".repeat(400_000);
    for n in 0..3 {
        client.write(&format!("large/{n}?dc=dc2"), &large).await;
    }
    let found = client.get_json("/v1/kv/large/?recurse&dc=dc2").await;
    assert_eq!(found.as_array().unwrap().len(), 3);
    let unknown = (500, "No path to datacenter".to_owned());
    assert_eq!(client.get("/v1/kv/same/key?dc=DC2").await, unknown);
}

async fn query_fails_over_to_translated_addresses(client: &Agent) {
    let far = json!({"Datacenter": "dc2", "Node": "far", "Address": "192.0.2.2",
        "TaggedAddresses": {"wan": "192.0.2.2", "wan_ipv4": "198.51.100.2", "lan_ipv4": "192.0.2.2"},
        "Service": {"Service": "web", "Port": 80}});
    let registered = client.put("/v1/catalog/register", &far.to_string()).await;
    assert_eq!(registered.0, 200, "{registered:?}");
    let query = json!({"Name": "any", "Service": {"Service": "web", "Failover": {"NearestN": 1}}});
    let post = client.http().post(client.url("/v1/query"));
    let created = post.body(query.to_string()).send().await.unwrap();
    assert_eq!(created.status(), 200);
    let found = client.get_json("/v1/query/any/execute?cached").await;
    let address = &found["Nodes"][0]["Node"]["Address"];
    let shown = json!([found["Datacenter"], found["Failovers"], address]);
    assert_eq!(shown, json!(["dc2", 1, "198.51.100.2"]));
    for name in ["web.service.dc2.consul.", "any.query.consul."] {
        assert_eq!(address_of(client, name).await, "198.51.100.2");
    }
}

#[tokio::test]
async fn client_reads_and_writes_in_another_datacenter_which_fails_alone() {
    let world = World::new();
    let one = server(&world, 1, "dc1", &[]);
    let mut two = server(&world, 2, "dc2", &[&join_wan(&world, 1)]);
    let join = format!("-retry-join={}", world.addr(1));
    let client = world.agent(3, &[&join, "-hcl=translate_wan_addrs = true"]);
    lists(&client, json!(["dc1", "dc2"])).await;
    reads_stay_apart(&client).await;
    query_fails_over_to_translated_addresses(&client).await;
    let file = world.path("dc2.snap");
    for verb in ["save", "restore"] {
        let words = ["snapshot", verb, "-datacenter=dc2", file.to_str().unwrap()];
        assert_eq!(run(&client, &words).await, "");
    }
    assert_eq!(one.read("same/key").await.1, "near");
    assert_eq!(two.read("same/key").await.1, "far");

    two.kill().await;
    let address = format!("dc2 at {}:8300", world.addr(2));
    warns(&one, &["datacenter-unreachable", &address]).await;
    let (status, text) = client.get("/v1/kv/same/key?dc=dc2").await;
    assert!(status == 500 && text.contains(&address), "{text}");
    // Only a name that has resolved before gets an answer.
    let known = address_of(&client, "web.service.dc2.consul.").await;
    assert_eq!(known, "198.51.100.2");
    let name = "other.service.dc2.consul.";
    let answer = eventually(name, || ask(client.addr(), name)).await;
    assert_eq!(answer.metadata.response_code, ResponseCode::ServFail);
    assert_eq!(client.get("/v1/status/ready").await.0, 200);
}

#[tokio::test]
async fn new_or_closed_server_never_denies_a_datacenter_that_its_cluster_knows() {
    let world = World::new();
    let one = server(&world, 1, "dc1", &[]);
    let two = server(&world, 2, "dc2", &[&join_wan(&world, 1)]);
    lists(&one, json!(["dc1", "dc2"])).await;
    two.write("who", "two").await;
    let join = format!("-retry-join={}", world.addr(1));
    let open = world.agent(3, &["-server", &join]);
    let closed = world.agent(4, &["-server", &join, "-serf-wan-port=-1"]);
    for new in [&open, &closed] {
        eventually("the new server reads in dc2", || async {
            let (status, text) = new.try_get("/v1/kv/who?dc=dc2").await?;
            assert!(!text.contains("No path"), "{text}");
            (status == 200).then_some(())
        })
        .await;
        let unknown = (500, "No path to datacenter".to_owned());
        assert_eq!(new.get("/v1/kv/who?dc=dc3").await, unknown);
    }
}

#[tokio::test]
#[ignore = "waits for several rounds of probes"]
async fn name_belongs_to_one_cluster_until_an_operator_gives_it_to_another() {
    let world = World::new();
    let mut one = server(&world, 1, "dc1", &[]);
    let mut first = server(&world, 2, "dc2", &[&join_wan(&world, 1)]);
    one.write("who?dc=dc2", "first").await;
    let second = server(&world, 3, "dc2", &[&join_wan(&world, 1)]);
    for agent in [&one, &second] {
        warns(agent, &["datacenter-conflict"]).await;
    }
    let address = world.addr(1).to_string();
    let join = ["join", "-wan", &address];
    assert!(run(&second, &join).await.contains("belongs to cluster"));

    first.kill().await;
    one.kill().await;
    one.restart();
    warns(&one, &["datacenter-unreachable", "datacenter-conflict"]).await;
    assert_eq!(one.get("/v1/kv/who?dc=dc2").await.0, 500);
    assert_eq!(run(&second, &join).await, "");
    one.write("who?dc=dc2", "second").await;
    assert_eq!(second.read("who").await.1, "second");

    second.write("who?dc=dc1", "second").await;
    let cached = "/v1/kv/who?dc=dc2&cached";
    assert_eq!(one.get(cached).await.0, 200);
    assert_eq!(run(&one, &["force-leave", "-wan", "*.dc2"]).await, "");
    eventually("the cache drops what dc2 has answered", || async {
        (one.get(cached).await.0 == 500).then_some(())
    })
    .await;
    assert_eq!(second.get("/v1/kv/who?dc=dc1").await.0, 500);
    warns(&second, &["datacenter-refused", "removed"]).await;
    lists(&one, json!(["dc1"])).await;
    assert_eq!(run(&second, &join).await, "");
    one.write("who?dc=dc2", "back").await;
}

#[tokio::test]
#[ignore = "waits for timeouts"]
async fn read_in_a_datacenter_that_hangs_is_ended_by_the_probes() {
    let world = World::new();
    let hold = "-hcl=performance { rpc_hold_timeout = \"5m\" }";
    let one = server(&world, 1, "dc1", &[hold]);
    let two = server(&world, 2, "dc2", &[&join_wan(&world, 1)]);
    one.write("key?dc=dc2", "value").await;
    two.signal("STOP").await;
    let (status, text) = one.get("/v1/kv/key?dc=dc2").await;
    assert!(status == 500 && text.contains("no answer from"), "{text}");
    two.signal("CONT").await;
    one.write("key?dc=dc2", "again").await;
}

#[tokio::test]
async fn certificate_names_the_datacenter_and_without_one_the_gossip_key_admits() {
    let world = World::new();
    let (pki, join) = (Pki::new(&world, "ca"), join_wan(&world, 1));
    let tls = |file, dc| flag(&pki.server_of(&world, file, dc));
    let one = server(&world, 1, "dc1", &[&tls("1.hcl", "dc1"), KEYS[0]]);
    let _two = server(&world, 2, "dc2", &[&tls("2.hcl", "dc2"), KEYS[1], &join]);
    let posing = server(&world, 3, "dc3", &[&tls("3.hcl", "dc2"), KEYS[0], &join]);
    let plain = server(&world, 4, "dc4", &[KEYS[0]]);
    let other_key = server(&world, 5, "dc5", &[KEYS[1], &join_wan(&world, 4)]);
    let _same_key = server(&world, 6, "dc6", &[KEYS[0], &join_wan(&world, 4)]);
    one.write("key?dc=dc2", "value").await;
    warns(&one, &["datacenter-refused", "datacenter dc3"]).await;
    lists(&one, json!(["dc1", "dc2"])).await;
    warns(&posing, &["datacenter-refused", "has no certificate"]).await;
    lists(&posing, json!(["dc3"])).await;
    warns(&other_key, &["datacenter-refused", "gossip keys differ"]).await;
    lists(&plain, json!(["dc4", "dc6"])).await;
}

#[tokio::test]
async fn datacenter_that_denies_by_default_uses_one_without_acls() {
    let world = World::new();
    let deny = "-hcl=acl { enabled = true default_policy = \"deny\" }";
    let closed = server(&world, 1, "dc1", &[deny]);
    let open = server(&world, 2, "dc2", &[&join_wan(&world, 1)]);
    closed.write("key?dc=dc2", "value").await;
    assert_eq!(open.read("key").await.1, "value");
    assert_eq!(open.put("/v1/kv/key?dc=dc1", "value").await.0, 403);
}

#[tokio::test]
async fn server_without_a_cluster_is_not_taken_for_a_closed_port() {
    let world = World::new();
    let one = server(&world, 1, "dc1", &[&join_wan(&world, 2)]);
    let _two = world.agent(2, &["-server", "-bootstrap-expect=3", "-datacenter=dc2"]);
    warns(&one, &["datacenter-unreachable", "or for a recovery"]).await;
    let (_, why) = one.get("/v1/agent/why").await;
    assert!(!why.contains("force-leave"), "{why}");
}

#[tokio::test]
#[ignore = "waits twice for the servers to share their records"]
async fn successor_that_has_already_formed_is_linked_only_when_all_its_servers_hold() {
    let world = World::new();
    let (near, wan) = (server(&world, 1, "dc1", &[]), join_wan(&world, 1));
    let mut lost = server(&world, 2, "dc2", &[&wan]);
    lists(&near, json!(["dc1", "dc2"])).await;
    let old = &lost.cluster_id().await;
    lost.kill().await;
    let first = server(&world, 3, "dc2", &[&wan]);
    let flags = ["-server", "-datacenter=dc2", &world.list([3])[0]];
    let others = [4, 5].map(|n| world.agent(n, &flags));
    for other in &others {
        ready(other).await;
    }
    warns(&near, &["datacenter-conflict"]).await;
    world.hold_clients(3, old).await;
    eventually("the successor is linked", || async {
        let (status, text) = near.get("/v1/kv/a?dc=dc2").await;
        assert_eq!(status, 500, "{text}");
        text.contains("is being recovered").then_some(())
    })
    .await;
    for other in &others {
        assert!(other.stat("quorate", "replaces").await.contains(old));
    }
    warns(&first, &["clients-held", old]).await;
}

#[tokio::test]
async fn removal_of_a_name_that_one_server_has_by_mistake_is_refused() {
    let world = World::new();
    let (near, wan) = (server(&world, 1, "dc1", &[]), join_wan(&world, 1));
    let _far = server(&world, 2, "dc2", &[&wan]);
    let mut second = world.agent(3, &["-server", "-datacenter=dc2", &world.list([2])[0]]);
    ready(&second).await;
    lists(&near, json!(["dc1", "dc2"])).await;
    second.kill().await;
    let _misnamed = world.agent(3, &["-server", "-datacenter=dc9", &wan]);
    eventually("the wrong name answers", || async {
        (near.get("/v1/status/peers?dc=dc9").await.0 == 200).then_some(())
    })
    .await;
    let error = run(&near, &["force-leave", "-wan", "*.dc9"]).await;
    assert!(error.contains("dc9 and dc2 are one cluster"), "{error}");
}
