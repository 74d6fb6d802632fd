//! Why nobody was found.

use super::super::*;
use super::{check, decide, failed, readiness_of, server, source};

/// The expected reason, the bootstrap's reason, and the sources' failures.
type Row = (Reason, Reason, &'static [Reason]);

#[test]
fn isolated_agent_reports_most_actionable_failure() {
    use Reason::{
        Credentials, DiscoveryEmpty, DiscoveryFailed, DiscoveryGaps, DiscoveryTimeout,
        FoundNotAsked, Misconfigured, OnlySelf, PeersUnreachable, Throttled, WaitingForServers,
        WaitingUnknownPeers,
    };
    let rows: [Row; 11] = [
        (
            Credentials,
            WaitingUnknownPeers,
            &[OnlySelf, Credentials, DiscoveryEmpty],
        ),
        (
            Misconfigured,
            WaitingUnknownPeers,
            &[Credentials, Misconfigured],
        ),
        (
            Throttled,
            WaitingUnknownPeers,
            &[DiscoveryFailed, Throttled],
        ),
        (
            DiscoveryFailed,
            WaitingUnknownPeers,
            &[DiscoveryFailed, PeersUnreachable],
        ),
        (
            DiscoveryTimeout,
            WaitingUnknownPeers,
            &[DiscoveryTimeout, DiscoveryEmpty],
        ),
        (
            DiscoveryGaps,
            WaitingUnknownPeers,
            &[DiscoveryEmpty, DiscoveryGaps],
        ),
        (
            DiscoveryEmpty,
            WaitingForServers,
            &[DiscoveryEmpty, OnlySelf],
        ),
        (OnlySelf, WaitingForServers, &[OnlySelf]),
        // The bootstrap names the silent addresses itself.
        (
            WaitingUnknownPeers,
            WaitingUnknownPeers,
            &[OnlySelf, PeersUnreachable],
        ),
        (
            PeersUnreachable,
            FoundNotAsked,
            &[OnlySelf, PeersUnreachable],
        ),
        (WaitingForServers, WaitingForServers, &[]),
    ];
    check(rows.map(|(expected, waits, failures)| (expected, failed(waits, failures))));
    let named = decide(&failed(WaitingForServers, &[OnlySelf, OnlySelf]));
    assert_eq!(named.line, "only this agent itself was found: a, b");
}

#[test]
fn source_failure_is_reason_only_if_nothing_else_is_missing() {
    let waits = |missing: &[&str]| Facts {
        is_alone: false,
        founding: Some(readiness_of(Reason::WaitingUnknownPeers, missing)),
        sources: vec![source("a", Some(Reason::Credentials))],
        ..server()
    };
    check([
        (Reason::Credentials, waits(&["a"])),
        (Reason::WaitingUnknownPeers, waits(&["a", "s3"])),
        (Reason::WaitingUnknownPeers, waits(&["s3"])),
    ]);
}

/// A source whose first attempt has been running for `seconds`.
fn asked(name: &str, seconds: u64) -> Source {
    Source {
        activity: Activity::Resolving { attempt: 1 },
        busy_for: Some(Duration::from_secs(seconds)),
        ..source(name, None)
    }
}

#[test]
fn first_attempt_reports_looking() {
    let mut facts = failed(Reason::WaitingUnknownPeers, &[Reason::OnlySelf]);
    facts.sources.push(asked("b", 1));
    check([(Reason::Looking, facts.clone())]);
    for source in &mut facts.sources {
        source.activity = Activity::Resolving { attempt: 2 };
    }
    check([(Reason::OnlySelf, facts)]);
}

#[test]
fn hung_source_is_appended_to_other_failure() {
    for failure in [Reason::OnlySelf, Reason::Credentials] {
        let mut facts = failed(Reason::WaitingUnknownPeers, &[failure]);
        facts.sources.push(asked("b", 7));
        let told = decide(&facts);
        assert_eq!(told.reason, failure);
        assert_eq!(told.missing, ["a", "b"]);
        let end = ": a; no answer for 5 s or more from b";
        assert!(told.line.ends_with(end), "{}", told.line);
    }
}

#[test]
fn source_is_not_blamed_for_silent_addresses() {
    let mut facts = failed(Reason::WaitingUnknownPeers, &[]);
    facts.sources = vec![Source {
        activity: Activity::Joining { attempt: 1 },
        ..asked("a", 12)
    }];
    let line = decide(&facts).line;
    assert!(line.ends_with("more from the addresses of a"), "{line}");
}

#[test]
fn hung_source_alone_is_named() {
    let with = |seconds| Facts {
        sources: vec![asked("a", seconds)],
        ..failed(Reason::WaitingUnknownPeers, &[])
    };
    let lines = [0, 3, 12, 29].map(|seconds| decide(&with(seconds)));
    let plain = format!("{}: a", Reason::Looking.prose());
    assert_eq!(lines[0].line, plain);
    for (readiness, step) in lines[1..].iter().zip([2, 10, 20]) {
        assert_eq!(readiness.reason, Reason::Looking);
        let line = format!("{plain}; no answer for {step} s or more from a");
        assert_eq!((&readiness.line, readiness.missing.len()), (&line, 1));
    }
}
