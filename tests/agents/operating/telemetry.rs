//! The log and the metrics of a real agent, read through its API.

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use crate::support::{Agent, World, ready};

/// Starts a streaming request and waits for the response status.
async fn follow(at: &Agent, path: &str) -> BufReader<TcpStream> {
    let mut stream = BufReader::new(TcpStream::connect((at.addr(), 8500)).await.unwrap());
    let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut status = String::new();
    stream.read_line(&mut status).await.unwrap();
    assert_eq!(status, "HTTP/1.1 200 OK\r\n");
    stream
}

#[tokio::test]
async fn monitor_level_and_format_are_per_stream_and_stop_ends_streams() {
    const REFUSED: &str = "http request refused";
    let world = World::new();
    let agent = world.agent(1, &["-server", "-bootstrap"]);
    agent.led().await;
    let streams = [
        follow(&agent, "/v1/agent/monitor?loglevel=debug").await,
        follow(&agent, "/v1/agent/monitor?logjson").await,
        follow(&agent, "/v1/agent/metrics/stream").await,
    ];
    let refused = agent.get("/v1/agent/monitor?loglevel=loud").await;
    assert_eq!(refused, (400, "Unknown log level: loud".to_owned()));
    agent
        .put("/v1/agent/service/register", r#"{"Name": "web"}"#)
        .await;
    agent.logged("synced service").await;
    agent.signal("TERM").await;
    let mut texts = [const { String::new() }; 3];
    for (mut stream, text) in streams.into_iter().zip(&mut texts) {
        stream.read_to_string(text).await.unwrap();
        assert!(text.ends_with("\r\n0\r\n\r\n"), "cut off: {text}");
    }
    let [debug, info, metrics] = texts;
    assert!(debug.contains(REFUSED), "{debug}");
    assert!(info.contains(r#""@message":"synced service""#), "{info}");
    assert!(!info.contains(REFUSED) && !agent.log_text().contains(REFUSED));
    assert!(metrics.contains("quorate.ready"), "{metrics}");
}

#[tokio::test]
async fn metrics_have_consuls_names_with_the_configured_prefix_and_filter() {
    let world = World::new();
    let settings =
        r#"-hcl=telemetry { metrics_prefix = "c" prefix_filter = ["-c.raft", "+c.raft.apply"] }"#;
    let agent = world.agent(1, &["-server", "-bootstrap", settings]);
    ready(&agent).await;
    for key in ["a", "b", "a"] {
        agent.write(key, "1").await;
    }
    let (_, text) = agent.get("/v1/agent/metrics?format=prometheus").await;
    for line in [
        "c_kvs_apply_count 3",
        "c_state_kv_entries{datacenter=\"dc1\"} 2",
        "c_members_servers{datacenter=\"dc1\"} 1",
        "c_server_isLeader 1",
        "# TYPE c_raft_apply counter",
        "quorate_formed 1",
    ] {
        assert!(text.lines().any(|shown| shown == line), "{line}:\n{text}");
    }
    assert!(!text.contains("c_raft_commitTime"), "{text}");
    assert_eq!(agent.get("/debug/pprof/heap").await.0, 404);
}

#[tokio::test]
async fn leader_without_a_quorum_does_not_count_as_leader() {
    let world = World::new();
    let mut servers = world.servers(2, &[]);
    crate::support::all_vote(&servers.iter().collect::<Vec<_>>()).await;
    let leader = servers[0].led().await;
    servers.sort_by_key(|server| leader != format!("{}:8300", server.addr()));
    servers[1].kill().await;
    crate::support::eventually("the survivor knows no leader", || async {
        servers[0].leader().await.is_empty().then_some(())
    })
    .await;
    let (_, metrics) = servers[0].get("/v1/agent/metrics?format=prometheus").await;
    assert!(metrics.contains("consul_server_isLeader 0"), "{metrics}");
}

#[tokio::test]
async fn user_signals_do_not_end_the_agent() {
    let world = World::new();
    let agent = world.agent(1, &[]);
    agent.logged("agent running").await;
    agent.signal("USR2").await;
    agent.signal("USR1").await;
    agent.logged("the metrics are at /v1/agent/metrics").await;
    assert_eq!(agent.get("/v1/agent/metrics").await.0, 200);
}
