//! The effect on a running agent of settings that no other test uses.

use std::net::SocketAddr;

use hickory_proto::op::ResponseCode;
use serde_json::json;
use tokio::net::UdpSocket;

use crate::agents::serving::dns::ask;
use crate::support::{Agent, World, eventually};

const SCRIPT: &str =
    r#"-hcl=check { name = "c", args = ["/bin/sh", "-c", "echo 0123456789"], interval = "1s" }"#;
const REGISTER: &str = "/v1/agent/check/register";
const REMOTE_SCRIPT: &str = r#"{"Name": "r", "Args": ["/bin/true"], "Interval": "1s"}"#;

/// Waits until the script has passed, and returns its output.
async fn output(agent: &Agent) -> String {
    eventually("the script passes", || async {
        let check = &agent.get_json("/v1/agent/checks").await["c"];
        (check["Status"] == "passing").then(|| check["Output"].as_str().unwrap().to_owned())
    })
    .await
}

#[tokio::test]
async fn local_script_checks_run_only_from_files_and_their_output_is_limited() {
    let world = World::new();
    let flags = ["-enable-local-script-checks", "-check_output_max_size=4"];
    let agent = &world.servers(1, &[SCRIPT, flags[0], flags[1]])[0];
    let output = output(agent).await;
    assert!(!output.is_empty() && !output.contains("0123"), "{output}");
    let docker = REMOTE_SCRIPT.replace('{', r#"{"DockerContainerID": "c", "#);
    for body in [REMOTE_SCRIPT, &docker] {
        let (_, text) = agent.put(REGISTER, body).await;
        assert!(text.contains("Scripts are disabled"), "{text}");
    }
}

#[tokio::test]
async fn script_checks_run_from_the_api_and_their_output_can_be_discarded() {
    let world = World::new();
    let discard = "-hcl=discard_check_output = true";
    let agent = &world.servers(1, &[SCRIPT, "-enable-script-checks", discard])[0];
    assert_eq!(output(agent).await, "");
    assert_eq!(agent.put(REGISTER, REMOTE_SCRIPT).await.0, 200);
}

#[tokio::test]
async fn log_file_debug_endpoints_and_metric_filter_take_effect() {
    let world = World::new();
    let log = world.path("logs/agent.log");
    std::fs::create_dir(world.path("logs")).unwrap();
    let flag = format!("-log-file={}", log.display());
    let settings = "-hcl=enable_debug = true, telemetry { filter_default = false }";
    let agent = &world.servers(1, &[&flag, settings])[0];
    agent.write("a", "1").await;
    assert_eq!(agent.get("/debug/pprof/heap").await.0, 200);
    let (_, metrics) = agent.get("/v1/agent/metrics?format=prometheus").await;
    assert!(!metrics.contains("consul_kvs_apply"), "{metrics}");
    let files = std::fs::read_dir(log.parent().unwrap()).unwrap();
    let texts = files.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap());
    assert!(texts.collect::<String>().contains("[INFO]"));
}

#[tokio::test]
async fn zero_check_update_interval_syncs_every_output() {
    let world = World::new();
    let agent = &world.servers(1, &[r#"-hcl=check_update_interval = "0s""#])[0];
    agent.write("ready", "1").await;
    agent.put(REGISTER, r#"{"Name": "c", "TTL": "1h"}"#).await;
    for note in ["first", "second", "third"] {
        agent
            .put(&format!("/v1/agent/check/pass/c?note={note}"), "")
            .await;
        eventually(note, || async {
            let (_, checks) = agent.get("/v1/health/node/n1").await;
            checks.contains(note).then_some(())
        })
        .await;
    }
}

/// Starts a name server that answers every query with this code.
async fn recursor(code: ResponseCode) -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let addr = socket.local_addr().unwrap();
    tokio::spawn(async move {
        let mut message = [0; 512];
        while let Ok((len, from)) = socket.recv_from(&mut message).await {
            (message[2], message[3]) = (0x80, code.low());
            socket.send_to(&message[..len], from).await.unwrap();
        }
    });
    addr
}

#[tokio::test]
async fn recursors_are_queried_in_order_unless_strategy_is_random() {
    let world = World::new();
    let codes = [ResponseCode::NoError, ResponseCode::NXDomain];
    let first = format!("-recursor={}", recursor(codes[0]).await);
    let second = format!("-recursor={}", recursor(codes[1]).await);
    for (n, strategy, expected) in [(1, "sequential", &codes[..1]), (2, "random", &codes[..])] {
        let setting = format!(
            r#"-hcl=dns_config {{ recursor_strategy = "{strategy}" recursor_timeout = "1m" }}"#
        );
        let agent = world.agent(n, &[&first, &second, &setting]);
        let mut seen = Vec::new();
        for _ in 0..40 {
            let answer = eventually("an answer", || ask(agent.addr(), "example.test.")).await;
            seen.push(answer.metadata.response_code);
        }
        seen.sort_by_key(|code| code.low());
        seen.dedup();
        assert_eq!(seen, expected, "{strategy}");
    }
}

#[tokio::test]
async fn node_id_comes_from_the_machine_only_if_enabled() {
    let world = World::new();
    let derives = "-disable-host-node-id=false";
    let agents = [(1, &[derives][..]), (2, &[derives]), (3, &[])];
    let mut ids = Vec::new();
    for agent in agents.map(|(n, flags)| world.agent(n, flags)) {
        agent.logged("agent running").await;
        ids.push(agent.node_id().await);
    }
    assert!(ids[0] == ids[1] && ids[0] != ids[2], "{ids:?}");
}

#[tokio::test]
async fn gauges_have_the_host_name_unless_it_is_disabled() {
    let world = World::new();
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap();
    let with_host = format!("\"consul.{}.runtime.", host.trim());
    for (n, is_disabled) in [(1, false), (2, true)] {
        let setting = format!("-hcl=telemetry {{ disable_hostname = {is_disabled} }}");
        let agent = world.agent(n, &[&setting]);
        agent.logged("agent running").await;
        let (_, text) = agent.get("/v1/agent/metrics").await;
        assert_eq!(text.contains("\"consul.runtime."), is_disabled, "{text}");
        assert_eq!(text.contains(&with_host), !is_disabled, "{text}");
    }
}

#[tokio::test]
#[ignore = "metrics are sent every ten seconds"]
async fn statsd_gets_plain_metrics_and_dogstatsd_tagged_ones() {
    let world = World::new();
    let plain = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let tagged = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let settings = json!({"telemetry": {
        "statsd_address": plain.local_addr().unwrap(),
        "dogstatsd_addr": tagged.local_addr().unwrap(),
        "dogstatsd_tags": ["env:prod"],
    }});
    let file = world.write("metrics.json", &settings.to_string());
    let _agent = world.agent(1, &[&format!("-config-file={}", file.display())]);
    for (socket, has_tags) in [(plain, false), (tagged, true)] {
        let text = eventually("metrics arrive", || async {
            let mut buffer = [0; 2_000];
            let len = socket.try_recv(&mut buffer).ok()?;
            Some(String::from_utf8_lossy(&buffer[..len]).into_owned())
        })
        .await;
        assert!(text.contains("|g"), "{text}");
        assert_eq!(text.contains("env:prod"), has_tags, "{text}");
    }
}

#[tokio::test]
async fn pid_file_addresses_query_times_and_log_rotation_take_effect() {
    let world = World::new();
    std::fs::create_dir(world.path("logs")).unwrap();
    let settings = json!({
        "pid_file": world.path("pid"),
        "advertise_addr_ipv4": "192.0.2.1", "advertise_addr_ipv6": "2001:db8::1",
        "advertise_addr_wan": "192.0.2.2",
        "advertise_addr_wan_ipv4": "192.0.2.3", "advertise_addr_wan_ipv6": "2001:db8::3",
        "default_query_time": "10ms", "max_query_time": "1s",
        "log_file": world.path("logs/agent.log"), "log_json": true,
        "log_rotate_bytes": 1, "log_rotate_max_files": 2,
    });
    let file = world.write("settings.json", &settings.to_string());
    let flag = format!("-config-file={}", file.display());
    let mut agent = world.agent(1, &["-server", "-bootstrap", &flag]);
    agent.write("a", "1").await;
    let pid = std::fs::read_to_string(world.path("pid")).unwrap();
    assert_eq!(pid.trim(), agent.pid().to_string());
    let addresses = json!({
        "lan": agent.addr(), "lan_ipv4": "192.0.2.1", "lan_ipv6": "2001:db8::1",
        "wan": "192.0.2.2", "wan_ipv4": "192.0.2.3", "wan_ipv6": "2001:db8::3",
    });
    eventually("the catalog has the addresses", || async {
        let node = agent.get_json("/v1/catalog/node/n1").await;
        (node["Node"]["TaggedAddresses"] == addresses).then_some(())
    })
    .await;
    // Without the settings, both would wait for minutes.
    for wait in ["", "&wait=5m"] {
        let path = format!("/v1/kv/a?index=1000000{wait}");
        eventually("the query ends", || agent.try_get(&path)).await;
    }
    agent.signal("TERM").await;
    agent.ended().await;
    let files = std::fs::read_dir(world.path("logs")).unwrap();
    let texts: Vec<_> = files
        .map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap())
        .collect();
    assert!((2..=3).contains(&texts.len()), "{texts:?}");
    assert!(
        texts.concat().lines().all(|line| line.starts_with('{')),
        "{texts:?}"
    );
}
