//! Commands with an agent that hangs: the kernel accepts connections for it, but there is no
//! answer.

use tokio::net::TcpListener;
use tokio::time::Instant;

use super::{Captured, run_in};

/// The longest time that a command waits, in seconds: 8 until it checks whether the agent is alive,
/// and 4 for that check.
const WAITS: u64 = 12;

#[tokio::test(start_paused = true)]
async fn hung_agent_times_out_with_advice() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = silent.local_addr().unwrap().to_string();
    for args in [
        &["info"][..],
        &["info", "-why"],
        &["info", "-watch"],
        &["members"],
        &["members", "-watch"],
        &["kv", "get", "a"],
        &["kv", "put", "a", "b"],
        &["operator", "raft", "list-peers"],
        &["operator", "raft", "transfer-leader"],
        &["operator", "autopilot", "state"],
        &["reload"],
        &["force-leave", "n1"],
        &["leave"],
        &["join", "10.0.0.5", "10.0.0.6"],
    ] {
        let (world, captured) = Captured::world([("QUORATE_HTTP_ADDR", addr.as_str())]);
        let begun = Instant::now();
        let ran = run_in(world, captured, args).await;
        assert_eq!(begun.elapsed().as_secs(), WAITS, "{args:?}: {ran:?}");
        assert_eq!((ran.code, ran.stdout.as_str()), (1, ""), "{args:?}");
        let output = ran.stderr.strip_prefix("Joining 10.0.0.5 (1 of 2)\n");
        let output = output.unwrap_or(&ran.stderr);
        assert_eq!(output.lines().count(), 1, "{args:?}: {ran:?}");
        let what =
            format!(": the agent at {addr} accepts connections but has not responded for 12 s");
        assert!(output.contains(&what), "{args:?}: {ran:?}");
        assert!(
            output.contains("check whether its process is hung"),
            "{args:?}"
        );
    }
}
