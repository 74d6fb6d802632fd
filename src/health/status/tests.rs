//! What is logged and reported when the reason changes.

use super::*;

fn why() -> Why {
    let (_sights, seen) = watch::channel(Vec::new());
    Why::new(seen, Warnings::default(), watch::Sender::new(false), 0)
}

fn readiness_of(reason: Reason, line: &str) -> Readiness {
    Readiness {
        line: line.to_owned(),
        ..Readiness::plain(reason)
    }
}

fn diagnosis(readiness: Readiness) -> Diagnosis {
    Diagnosis {
        readiness,
        findings: Vec::new(),
    }
}

async fn pass(time: Duration) {
    tokio::time::advance(time).await;
}

#[tokio::test(start_paused = true)]
async fn reason_time_resets_only_on_new_code() {
    let why = why();
    let second = Duration::from_secs(1);
    let mut seen = Vec::new();
    for (at_ms, reason, line, is_formed) in [
        (
            1_000,
            Reason::WaitingForServers,
            "1 of 3 servers are here",
            false,
        ),
        (
            2_000,
            Reason::WaitingForServers,
            "2 of 3 servers are here",
            false,
        ),
        (
            3_000,
            Reason::WaitingForServers,
            "2 of 3 servers are here",
            false,
        ),
        (4_000, Reason::Ready, "in cluster", true),
        (5_000, Reason::Ready, "in cluster", true),
        (
            6_000,
            Reason::WaitingForServers,
            "1 of 3 servers are here",
            true,
        ),
    ] {
        pass(second).await;
        why.publish(diagnosis(readiness_of(reason, line)), is_formed, at_ms);
        let report = why.report();
        assert_eq!(report.readiness, readiness_of(reason, line));
        assert_eq!(report.is_formed, is_formed);
        seen.push((report.since_ms, report.held.as_secs()));
    }
    let expected = [
        (1_000, 0),
        (1_000, 1),
        (1_000, 2),
        (4_000, 0),
        (4_000, 1),
        (6_000, 0),
    ];
    assert_eq!(seen, expected);
}

#[tokio::test(start_paused = true)]
async fn subscribers_wake_on_code_line_or_cluster_change() {
    let why = why();
    let hears = |reason, line, is_formed| {
        let changes = why.watch();
        why.publish(diagnosis(readiness_of(reason, line)), is_formed, 0);
        changes.has_changed().unwrap()
    };
    assert!(hears(Reason::NoLeader, "a", false));
    assert!(!hears(Reason::NoLeader, "a", false));
    assert!(hears(Reason::NoLeader, "b", false), "words");
    assert!(hears(Reason::NoLeader, "b", true), "a cluster");
    assert!(hears(Reason::Ready, "b", true), "a code");
}

#[tokio::test(start_paused = true)]
async fn liveness_ends_five_seconds_after_last_tick() {
    let why = why();
    for _ in 0..10 {
        pass(Duration::from_secs(4)).await;
        why.publish(diagnosis(Readiness::plain(Reason::NoLeader)), false, 0);
        assert!(why.report().is_live);
    }
    pass(Duration::from_millis(4_999)).await;
    assert!(why.is_live());
    pass(Duration::from_millis(1)).await;
    assert!(!why.is_live() && !why.report().is_live);
}

#[tokio::test(start_paused = true)]
async fn new_code_is_logged_at_once_and_new_line_is_throttled() {
    let why = why();
    let should_log = |reason, line| why.should_log(&readiness_of(reason, line), false);
    assert!(should_log(Reason::NoLeader, "a"));
    assert!(!should_log(Reason::NoLeader, "a"), "nothing new");
    assert!(!should_log(Reason::NoLeader, "b"), "new words so soon");
    pass(LOG_EVERY).await;
    assert!(
        !should_log(Reason::NoLeader, "a"),
        "the words that were logged"
    );
    assert!(should_log(Reason::NoLeader, "b"));
    assert!(should_log(Reason::Formed, "c"), "a new code at once");
    assert!(should_log(Reason::Ready, "d"));
    pass(LOG_EVERY * 10).await;
    assert!(!should_log(Reason::Ready, "d"));
    assert!(should_log(Reason::NoLeader, "b"), "a code that comes again");
}

#[tokio::test(start_paused = true)]
async fn reason_is_logged_again_once_it_is_no_longer_settling() {
    let why = why();
    let readiness = Readiness::plain(Reason::NoLeader);
    let logged = [true, true, false, false].map(|settling| why.should_log(&readiness, settling));
    assert_eq!(logged, [true, false, true, false]);
}

#[tokio::test(start_paused = true)]
async fn starting_agent_has_its_reason_as_a_finding() {
    let report = why().report();
    assert_eq!(report.findings[0].problem.readiness, report.readiness);
    assert!(report.findings[0].is_unknown);
}
