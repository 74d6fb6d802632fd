//! Reads through a client agent: large results, many watchers, and the cache without servers.

use std::time::Duration;

use futures_util::future::join_all;
use hickory_proto::op::ResponseCode;

use super::dns::ask;
use crate::support::{Agent, World, eventually};

const DB: &str = r#"{"Node": "db", "Address": "10.0.0.7", "Service": {"Service": "db"}}"#;

/// A server, and a client with these flags that has joined it.
async fn server_and_client(world: &World, more: &[&str]) -> (Agent, Agent) {
    let join = format!("-retry-join={}", world.addr(1));
    let server = world.agent(1, &["-server", "-bootstrap-expect=1"]);
    let client = world.agent(2, &[&[join.as_str()], more].concat());
    client.led().await;
    (server, client)
}

#[tokio::test]
#[ignore = "takes over ten seconds: just long"]
async fn result_larger_than_a_frame_arrives_through_a_client() {
    let world = World::new();
    // Unoptimised agents compute for many seconds, and for many more beside other tests.
    let patient = "-hcl=performance { rpc_hold_timeout = \"5m\" }";
    let (server, client) = server_and_client(&world, &[patient]).await;
    let value = "v".repeat(512 << 10);
    for n in 0..132 {
        server.write(&format!("big/{n:03}"), &value).await;
    }
    let request = client.http().get(client.url("/v1/kv/big/?recurse"));
    let response = request
        .timeout(Duration::from_mins(5))
        .send()
        .await
        .unwrap();
    let (status, body) = (response.status(), response.text().await.unwrap());
    assert!(
        status == 200 && body.len() > 88 << 20,
        "{status}: {body:.200}"
    );
    let last = body.get(body.len() - (700 << 10)..).unwrap();
    assert!(last.contains("big/131") && last.ends_with("}]"));
}

#[tokio::test]
async fn watchers_at_a_client_all_see_a_change_and_cause_few_requests() {
    let world = World::new();
    let unlimited = "-hcl=limits { http_max_conns_per_client = 1000 }";
    let (_server, client) = server_and_client(&world, &[unlimited]).await;
    client.put("/v1/catalog/register", DB).await;
    let index = client
        .header("/v1/health/service/db", "x-consul-index")
        .await;
    let path = format!("/v1/health/service/db?index={index}&filter=Service.Port==1");
    let before = client.requests_to_servers().await;
    let watchers = join_all((0..300).map(|_| client.get(&path)));
    let (seen, _) = tokio::join!(watchers, async {
        eventually("the watchers are connected", || async {
            (client.open_descriptors() > 300).then_some(())
        })
        .await;
        let moved = DB.replace(r#""Service": "db""#, r#""Service": "db", "Port": 1"#);
        client.put("/v1/catalog/register", &moved).await
    });
    assert!(
        seen.iter()
            .all(|(status, body)| *status == 200 && body.contains("\"Port\":1"))
    );
    let requests = client.requests_to_servers().await - before;
    assert!((1..100).contains(&requests), "{requests}");
}

#[tokio::test]
async fn cached_requests_and_dns_are_answered_without_servers() {
    let world = World::new();
    let (mut server, client) =
        server_and_client(&world, &["-hcl=dns_config { use_cache = true }"]).await;
    client.put("/v1/catalog/register", DB).await;
    let paths = [
        "/v1/catalog/services?cached&filter=ServiceName==db",
        "/v1/health/service/db?cached&index=1",
        "/v1/health/service/db?cached&near=_agent",
    ];
    for path in paths {
        assert_eq!(client.header(path, "x-cache").await, "MISS", "{path}");
    }
    let address = async |name| {
        let answer = ask(client.addr(), name).await?;
        Some(answer.answers.first()?.data.to_string())
    };
    assert_eq!(
        eventually("DNS answers", || address("db.service.consul.")).await,
        "10.0.0.7"
    );
    server.kill().await;
    eventually("the cache knows that it is cut off", || async {
        (client.header(paths[0], "x-consul-knownleader").await == "false").then_some(())
    })
    .await;
    for path in paths {
        assert_eq!(client.header(path, "x-cache").await, "HIT", "{path}");
        assert!(client.get(path).await.1.contains("\"db\""), "{path}");
    }
    assert_eq!(
        eventually("DNS answers", || address("db.service.consul.")).await,
        "10.0.0.7"
    );
}

#[tokio::test]
async fn dns_cache_ends_at_its_max_age() {
    let world = World::new();
    let flags = [
        r#"-hcl=dns_config { use_cache = true cache_max_age = "1s" }"#,
        r#"-hcl=performance { rpc_hold_timeout = "200ms" }"#,
    ];
    let (mut server, client) = server_and_client(&world, &flags).await;
    let answers = async |code| {
        let answer = ask(client.addr(), "n1.node.consul.").await?;
        (answer.metadata.response_code == code).then_some(())
    };
    eventually("DNS answers", || answers(ResponseCode::NoError)).await;
    server.kill().await;
    eventually("the entry is too old", || answers(ResponseCode::ServFail)).await;
}

#[tokio::test]
async fn abandoned_blocking_queries_leave_the_servers() {
    const QUERIES: usize = 200;
    let world = World::new();
    let mut servers = world.servers(2, &[]);
    servers[0].write("k", "v").await;
    let leader = servers[0].led().await;
    servers.sort_by_key(|server| leader != format!("{}:8300", server.addr()));
    let client = world.agent(3, &[&format!("-retry-join={}", world.addr(1))]);
    client.write("k", "v").await;
    let tasks = async || -> usize {
        let count = servers[0].stat("runtime", "goroutines").await;
        count.parse().unwrap()
    };
    let idle = tasks().await;
    // The client may ask the follower, which asks the leader.
    for agent in [&client, &servers[1]] {
        let queries = (0..QUERIES).map(|n| async move {
            let path = format!("/v1/kv/job/{n}?index=999999&wait=10m");
            agent.try_get(&path).await
        });
        let held = eventually("the leader holds the queries", || async {
            (tasks().await > idle + QUERIES * 3 / 4).then_some(())
        });
        tokio::select! {
            answers = join_all(queries) => panic!("{answers:?}"),
            () = held => {}
        }
        eventually("the leader has dropped the queries", || async {
            (tasks().await < idle + QUERIES / 4).then_some(())
        })
        .await;
    }
}
