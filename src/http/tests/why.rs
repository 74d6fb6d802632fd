//! Why an agent does not serve, the probes, and the metrics.

use quorate_autojoin::why::Readiness;
use quorate_base::types::Reason;
use serde_json::{Value, json};

use super::{assert_rows, get};
use crate::testing::serve_fake;

#[tokio::test]
async fn why_includes_missing_servers_time_and_sources() {
    let served = serve_fake().await;
    let seen = get(&served, "/v1/agent/why").await;
    assert_eq!(
        (seen.status, seen.header("content-type")),
        (200, "application/json")
    );
    let expected = json!({
        "Code": "waiting-for-servers",
        "Line": "1 of 3 servers are here: s1",
        "Meaning": "fewer servers were found than `bootstrap_expect` requires",
        "Advice": "Start the others.",
        "Missing": ["2 more servers"],
        "Since": "2025-01-02T03:04:05.678Z",
        "SinceSeconds": 12.345,
        "Live": true,
        "Ready": false,
        "Formed": false,
        "Sources": [{
            "Source": "192.0.2.2",
            "Doing": "waiting",
            "Attempt": 3,
            "BusySeconds": null,
            "Code": "gossip-key-mismatch",
            "Error": "gossip key mismatch",
            "Refused": [{
                "Address": "192.0.2.2:8301",
                "Code": "gossip-key-mismatch",
                "Error": "gossip key mismatch",
            }],
            "FailedSecondsAgo": 1.5,
            "NextAttemptSeconds": 0.25,
            "Found": {
                "Count": 2,
                "Complete": false,
                "Gaps": [{"Part": "page 2", "Kind": "timeout", "Error": "no answer within 10 s"}],
                "Addresses": ["192.0.2.1:8301", "192.0.2.2:8301"],
                "SecondsAgo": 2.5,
            },
        }],
        "Founding": {
            "Expect": 3,
            "Here": ["s1"],
            "Silent": ["192.0.2.2"],
            "Proposer": null,
            "Cluster": null,
        },
        "Cause": "",
        "Node": "s1",
        "OpenAPI": [],
        "Protection": "",
        "Findings": [{
            "Check": "bootstrap",
            "Result": "failed",
            "Code": "waiting-for-servers",
            "Cause": "",
            "Line": "1 of 3 servers are here: s1",
            "Advice": "Start the others.",
        }, {
            "Check": "",
            "Result": "warning",
            "Code": "udp-blocked",
            "Cause": "",
            "Line": "no UDP packet arrives",
            "Advice": "Open the port.",
        }],
        "Warnings": [{
            "Code": "udp-blocked",
            "Line": "no UDP packet arrives",
            "Advice": "Open the port.",
        }],
    });
    assert_eq!(serde_json::from_str::<Value>(&seen.body).unwrap(), expected);
}

#[tokio::test]
async fn why_blocks_on_hash_until_change_or_timeout() {
    let served = serve_fake().await;
    let first = get(&served, "/v1/agent/why").await;
    let hash = first.header("x-consul-contenthash");
    served.node.report.lock().unwrap().held *= 2;
    let held = format!("/v1/agent/why?hash={hash}");
    // The request blocks for the whole wait, because only elapsed times change in the report.
    let same = get(&served, &format!("{held}&wait=1ms")).await;
    assert_eq!(same.header("x-consul-contenthash"), hash);
    // Clear the notification of the earlier requests.
    served.node.waits.notified().await;
    let change = async {
        served.node.waits.notified().await;
        served.node.report.lock().unwrap().findings.clear();
        served.node.report.lock().unwrap().readiness = Readiness::plain(Reason::Ready);
        served.node.reports.send_replace(());
    };
    let (next, ()) = tokio::join!(get(&served, &held), change);
    assert!(next.body.contains(r#""Code":"ready""#), "{}", next.body);
    assert_ne!(next.header("x-consul-contenthash"), hash);
    let wrong = get(&served, &format!("{held}&wait=soon")).await;
    assert_eq!(
        (wrong.status, wrong.body.as_str()),
        (400, "Invalid wait time")
    );
}

#[tokio::test]
async fn operator_why_lists_reason_or_error_per_server() {
    let served = serve_fake().await;
    let seen = get(&served, "/v1/operator/why").await;
    let id = "00000000-0000-0000-0000-000000000001";
    let expected = json!([
        {
            "Node": "s1", "ID": id, "Address": "192.0.2.1:8300", "Code": "waiting-for-servers",
            "Line": "1 of 3 servers are here: s1", "Missing": ["2 more servers"], "Error": "",
        },
        {
            "Node": "s2", "ID": id, "Address": "192.0.2.1:8300", "Code": "", "Line": "",
            "Missing": [], "Error": "connection refused",
        },
    ]);
    assert_eq!(serde_json::from_str::<Value>(&seen.body).unwrap(), expected);
}

#[tokio::test]
async fn probes_return_status_and_reason() {
    let served = serve_fake().await;
    let line = "waiting-for-servers: 1 of 3 servers are here: s1\n";
    let rows = [
        ("GET /v1/status/live", 200, line),
        ("GET /v1/status/ready", 503, line),
        ("GET /v1/status/formed", 503, line),
    ];
    assert_rows(&served, &rows).await;
    served.node.report.lock().unwrap().is_formed = true;
    let rows = [
        ("GET /v1/status/live", 200, line),
        ("GET /v1/status/ready", 503, line),
        ("GET /v1/status/formed", 200, line),
    ];
    assert_rows(&served, &rows).await;
    {
        let mut report = served.node.report.lock().unwrap();
        report.is_formed = false;
        report.is_live = false;
        report.readiness = Readiness::plain(Reason::Ready);
    }
    let line = "ready: the agent serves requests\n";
    let rows = [
        ("GET /v1/status/live", 503, line),
        ("GET /v1/status/ready", 200, line),
        ("GET /v1/status/formed", 503, line),
    ];
    assert_rows(&served, &rows).await;
}

#[tokio::test]
async fn metrics_label_reason_in_both_formats() {
    let served = serve_fake().await;
    let seen = get(&served, "/v1/agent/metrics?format=prometheus").await;
    let form = "text/plain; version=0.0.4; charset=utf-8";
    assert_eq!((seen.status, seen.header("content-type")), (200, form));
    let values: Vec<&str> = seen
        .body
        .lines()
        .filter(|line| !line.starts_with('#'))
        .collect();
    for line in [
        "quorate_why{code=\"waiting-for-servers\"} 1",
        "quorate_why{code=\"ready\"} 0",
        "quorate_why_seconds 12.345",
        "quorate_live 1",
        "quorate_ready 0",
        "quorate_formed 0",
        "quorate_raft_applied_index 142",
    ] {
        assert!(values.contains(&line), "{line}:\n{}", seen.body);
    }
    let ones = values
        .iter()
        .filter(|line| line.starts_with("quorate_why{") && line.ends_with(" 1"));
    assert_eq!(ones.count(), 1);
    assert_eq!(seen.body.matches("# TYPE quorate_why gauge\n").count(), 1);
    let seen = get(&served, "/v1/agent/metrics").await;
    let json: Value = serde_json::from_str(&seen.body).unwrap();
    assert_eq!(json["Timestamp"], "2025-01-02 03:04:18 +0000 UTC");
    let ready = json!({"Name": "quorate.ready", "Value": 0.0, "Labels": {}});
    assert!(
        json["Gauges"].as_array().unwrap().contains(&ready),
        "{json}"
    );
}
