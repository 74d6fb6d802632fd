//! The steps of "Getting started", as a user types them: three servers, one `join`, one cluster.

use crate::support::{Agent, World, eventually, quorate};

const EXPECT_3: [&str; 2] = ["-server", "-bootstrap-expect=3"];

fn three_alone(world: &World) -> Vec<Agent> {
    let mut servers = Vec::new();
    for n in 1..=3 {
        servers.push(world.agent(n, &EXPECT_3));
    }
    servers
}

async fn join_all(world: &World, at: &Agent) {
    let addresses: Vec<String> = (1..=3).map(|n| world.addr(n).to_string()).collect();
    let mut args = vec!["join"];
    args.extend(addresses.iter().map(String::as_str));
    let joined = quorate(&args, Some(format!("{}:8500", at.addr()))).await;
    assert_eq!(joined.code, Some(0), "{joined:?}\n{}", at.log_text());
    assert_eq!(
        joined.stdout,
        "Successfully joined cluster by contacting 3 nodes.\n"
    );
}

#[tokio::test]
async fn servers_without_peers_wait() {
    let world = World::new();
    let check = async |server: &Agent| {
        server.logged("no known peers").await;
        assert_eq!(
            server.get("/v1/status/leader").await,
            (200, "\"\"".to_owned())
        );
        assert_eq!(server.get("/v1/status/peers").await.1, "null");
        let (status, body) = server.get("/v1/kv/anything").await;
        assert_eq!((status, body.as_str()), (500, "No cluster leader"));
        assert!(!server.log_text().contains("leadership acquired"));
    };
    // Each read waits seven seconds for a leader, so the servers are checked concurrently.
    futures_util::future::join_all(three_alone(&world).iter().map(check)).await;
}

#[tokio::test]
async fn one_join_makes_three_servers_one_cluster() {
    let world = World::new();
    let servers = three_alone(&world);
    for server in &servers {
        server.logged("no known peers").await;
    }
    join_all(&world, &servers[0]).await;
    for server in &servers {
        for n in 1..=3 {
            let line = format!(
                "adding server n{n} (Addr: {}:8300) (DC: dc1)",
                world.addr(n)
            );
            server.logged(&line).await;
        }
        assert!(!server.led().await.is_empty());
    }
    let proposals = |text: &str| text.matches("Attempting bootstrap with nodes: [").count();
    for server in &servers {
        assert_eq!(proposals(&server.log_text()), 1, "{}", server.log_text());
    }
    // A busy machine can cause further elections, so several servers may have led by now.
    eventually(
        "all follow one server, which has logged that it leads",
        || async {
            let mut leaders =
                futures_util::future::join_all(servers.iter().map(Agent::leader)).await;
            leaders.dedup();
            let is_leader = |server: &&Agent| leaders == [format!("{}:8300", server.addr())];
            let log = servers.iter().find(is_leader)?.log_text();
            log.contains("cluster leadership acquired").then_some(())
        },
    )
    .await;
}

#[tokio::test]
async fn info_shows_two_peers_and_equal_logs() {
    let world = World::new();
    let servers = three_alone(&world);
    for server in &servers {
        server.get("/v1/status/leader").await;
    }
    join_all(&world, &servers[2]).await;
    for server in &servers {
        server.write(&format!("from/{}", server.addr()), "x").await;
    }
    eventually("equal logs on all three", || async {
        let mut last = Vec::new();
        for server in &servers {
            assert_eq!(server.stat("raft", "num_peers").await, "2");
            last.push(server.stat("raft", "last_log_index").await);
        }
        last.dedup();
        (last.len() == 1 && last[0] != "0").then_some(())
    })
    .await;
    let info = quorate(&["info"], Some(format!("{}:8500", servers[1].addr()))).await;
    assert_eq!(info.code, Some(0), "{info:?}");
    assert!(
        info.stdout.contains("raft:\n\tapplied_index = "),
        "{}",
        info.stdout
    );
    assert!(info.stdout.contains("\tnum_peers = 2\n"), "{}", info.stdout);
}

#[tokio::test]
async fn members_peers_and_kv_commands_work() {
    let world = World::new();
    let servers = world.servers(3, &[]);
    for server in &servers {
        server.write("probe", "x").await;
        server.sees(3).await;
    }
    let at = format!("{}:8500", servers[0].addr());
    let members = quorate(&["members"], Some(at.clone())).await;
    assert_eq!(members.stdout.lines().count(), 4, "{}", members.stdout);
    assert_eq!(
        members.stdout.matches(" alive ").count(),
        3,
        "{}",
        members.stdout
    );
    let peers = quorate(&["operator", "raft", "list-peers"], Some(at.clone())).await;
    assert_eq!(peers.stdout.matches("leader").count(), 1, "{peers:?}");
    let put = quorate(&["kv", "put", "greeting", "hello"], Some(at.clone())).await;
    assert_eq!(put.stdout, "Success! Data written to: greeting\n");
    let got = quorate(&["kv", "get", "greeting"], Some(at)).await;
    assert_eq!(got.stdout, "hello\n");
}

#[tokio::test]
async fn bootstrap_flag_creates_cluster_that_others_join() {
    let world = World::new();
    let first = world.agent(1, &["-server", "-bootstrap"]);
    first.write("before", "1").await;
    let to_first = format!("-retry-join={}", world.addr(1));
    let second = world.agent(2, &["-server", &to_first]);
    assert_eq!(second.led().await, first.leader().await);
    assert_eq!(second.read("before").await, (200, "1".to_owned()));
}

#[tokio::test]
async fn dev_mode_serves_from_memory() {
    let world = World::new();
    let addr = world.addr(1);
    let flags = [
        "agent",
        "-dev",
        &format!("-bind={addr}"),
        &format!("-client={addr}"),
    ];
    let flags = flags.iter().map(|flag| (*flag).to_owned()).collect();
    let mut agent = Agent::start(addr, flags);
    agent.write("key", "value").await;
    assert_eq!(agent.read("key").await, (200, "value".to_owned()));
    agent.kill().await;
    agent.restart();
    agent.led().await;
    assert_eq!(agent.read("key").await.0, 404);
}

#[tokio::test]
async fn joining_own_address_fails_with_explanation() {
    let world = World::new();
    let lonely = world.agent(1, &EXPECT_3);
    lonely.logged("no known peers").await;
    let (own, nobody) = (world.addr(1).to_string(), world.addr(9).to_string());
    let api = Some(format!("{own}:8500"));
    let (status, body) = lonely
        .put(&format!("/v1/agent/join/{own}?others"), "")
        .await;
    assert_eq!(status, 500, "{body}");
    assert!(
        body.starts_with(&own) && body.contains("this agent's own address"),
        "{body}"
    );
    for args in [&["join", own.as_str()][..], &["join", &own, &nobody]] {
        let output = quorate(args, api.clone()).await;
        assert_eq!(
            (output.code, output.stdout.as_str()),
            (Some(1), ""),
            "{output:?}"
        );
        let lines: Vec<&str> = output.stderr.lines().collect();
        assert_eq!(lines.len(), args.len(), "{output:?}");
        let names_it = |line: &&&str| line.contains("this agent's own address");
        assert_eq!(lines.iter().filter(names_it).count(), 1, "{output:?}");
        assert_eq!(
            lines.last(),
            Some(&"Failed to join any nodes."),
            "{output:?}"
        );
    }
    assert_eq!(lonely.members(1).await, ["n1"]);
    let line = lonely.logged("(LAN) couldn't join").await;
    assert!(line.contains("this agent's own address"), "{line}");
}
