//! What the flags of all commands have in common.

use quorate_http::testing::serve_fake;
use serde_json::{Value, json};

use super::{done, failed, run, run_alone};

#[tokio::test]
async fn all_mistakes_in_flags_are_reported_at_once_with_one_line_each() {
    let args = [
        "services",
        "register",
        "-port",
        "x",
        "-nmae=a",
        "-meta=b",
        "-namespace=team",
    ];
    let lines = "\
invalid value \"x\" for flag -port: invalid digit found in string; expected an integer
flag provided but not defined: -nmae; did you mean -name?
invalid value \"b\" for flag -meta: expected NAME=VALUE
invalid value \"team\" for flag -namespace: namespaces and partitions are Consul Enterprise features; remove the flag
";
    assert_eq!(run_alone(&args).await, failed(lines));
    let args = [
        "agent",
        "-sever",
        "-bootstrap-expect=3",
        "-retry-interval=5",
    ];
    let stderr = run_alone(&args).await.stderr;
    let lines: Vec<&str> = stderr.lines().collect();
    assert_eq!(lines.len(), 2, "{stderr}");
    assert!(lines[0].ends_with("did you mean -server?"), "{stderr}");
    assert!(lines[1].contains("retry_interval = \"5\""), "{stderr}");
}

#[tokio::test]
async fn flags_may_be_repeated_empty_or_state_the_default_as_scripts_write_them() {
    let served = serve_fake().await;
    let line = "kv put -flags=1 -flags=2 -stale -ca-file= -partition=default -namespace= k";
    let ran = run(&served, &line.split(' ').collect::<Vec<_>>()).await;
    assert_eq!(ran, done("Success! Data written to: k\n"));
    assert!(served.node.calls().last().unwrap().contains("flags: 2"));
    for args in [&["join", "-wan", "a"][..], &["force-leave", "-wan", "a"]] {
        let ran = run(&served, args).await;
        assert!(ran.code == 1 && ran.stderr.contains("WAN"), "{ran:?}");
    }
}

#[tokio::test]
async fn results_are_printed_as_json() {
    let served = quorate_agent::testing::DevAgent::start().await;
    for (line, at, wanted) in [
        ("members", "/0/Name", json!("server")),
        ("catalog nodes", "/0/Meta/rack", json!("a")),
        ("catalog services", "", json!({"consul": []})),
        ("catalog datacenters", "", json!(["dc1"])),
        ("operator raft list-peers", "/Servers/0/Leader", json!(true)),
        (
            "operator autopilot get-config",
            "/MaxTrailingLogs",
            json!(250),
        ),
        ("operator usage instances", "/Usage/dc1/Nodes", json!(1)),
        ("config explain -dev -node=a", "/0/From", json!(["-node"])),
    ] {
        let args: Vec<&str> = line.split(' ').chain(["-format=json"]).collect();
        let ran = run(&served, &args).await;
        let found: Value = serde_json::from_str(&ran.stdout).expect(&ran.stderr);
        assert_eq!(found.pointer(at), Some(&wanted), "{line}");
    }
}
