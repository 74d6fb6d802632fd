//! The output and exit code of `info -why`, and `reload`.

use quorate_autojoin::why::Readiness;
use quorate_base::types::Reason;
use quorate_http::NodeError;
use quorate_http::testing::serve_fake;

use super::{Ran, done, failed, run, run_in};
use crate::cli::tests::Captured;

#[tokio::test]
async fn waiting_agent_prints_details_and_exits_with_2() {
    let served = serve_fake().await;
    let text = "\
waiting-for-servers: 1 of 3 servers are here: s1
  since    12.3 s (2025-01-02T03:04:05.678Z)
  meaning  fewer servers were found than `bootstrap_expect` requires
  missing  2 more servers
  to do    Start the others.
  warning  udp-blocked: no UDP packet arrives
  to do    Open the port.
  source   192.0.2.2: waiting, attempt 3, next in 0.2 s; last: gossip-key-mismatch 1.5 s ago: \
         gossip key mismatch
";
    let told = Ran {
        code: 2,
        stdout: text.to_owned(),
        stderr: String::new(),
    };
    assert_eq!(run(&served, &["info", "-why"]).await, told);
}

#[tokio::test]
async fn reload_prints_success_or_error() {
    let served = serve_fake().await;
    let told = done("Configuration reload triggered\n");
    assert_eq!(run(&served, &["reload"]).await, told);
    assert_eq!(served.node.calls(), ["reload"]);
    served
        .node
        .fail(NodeError::Failed("agent.hcl: x".to_owned()));
    let told = failed("Error reloading: Unexpected response code: 500 (agent.hcl: x)\n");
    assert_eq!(run(&served, &["reload"]).await, told);
}

#[tokio::test]
async fn ready_exits_with_0_and_unreachable_with_1() {
    let served = serve_fake().await;
    served.node.report.lock().unwrap().findings.clear();
    served.node.report.lock().unwrap().readiness = Readiness::plain(Reason::Ready);
    let ran = run(&served, &["info", "-why"]).await;
    assert_eq!(ran.code, 0);
    let told = "ready: the agent serves requests\n  since    12.3 s ";
    assert!(ran.stdout.starts_with(told), "{ran:?}");
    assert!(!ran.stdout.contains("meaning"), "said twice: {ran:?}");
    let (world, captured) = Captured::world([("CONSUL_HTTP_ADDR", "127.0.0.1:1")]);
    let ran = run_in(world, captured, &["info", "-why"]).await;
    assert_eq!((ran.code, ran.stdout.as_str()), (1, ""));
    assert!(ran.stderr.starts_with("Error querying agent: "), "{ran:?}");
}
