//! Which check finds a mistake, and whose remedy it shows.

use super::*;

fn first(facts: &Facts, signs: &Signs) -> Problem {
    diagnose(facts, signs).findings.remove(0).problem
}

fn warned(code: WarningCode) -> Signs {
    Signs {
        warnings: [(code, Warning::new("the line", "The remedy."))].into(),
        ..Signs::default()
    }
}

/// A leader that has stalled while the disk of s2 is slow.
fn stall(behind: &[&str], stops_writes: bool) -> Signs {
    let behind = behind.iter().map(|name| (*name).to_owned()).collect();
    Signs {
        stall: Some(Stall {
            behind,
            stops_writes,
        }),
        ..slow_disk()
    }
}

fn slow_disk() -> Signs {
    Signs {
        slow_disks: vec!["s2".to_owned()],
        ..Signs::default()
    }
}

#[test]
fn slow_disk_is_named_instead_of_the_network() {
    let leader = first(&member(true, true), &stall(&[], true));
    let follower = Signs {
        reported: [("s3".to_owned(), leader.said.clone())].into(),
        ..slow_disk()
    };
    let follower = first(&member(true, true), &follower);
    let leaderless = first(&member(false, true), &slow_disk());
    for problem in [leader, follower, leaderless] {
        assert_eq!(problem.cause, Some(WarningCode::DiskSlow));
        assert!(problem.said.line.ends_with("s2"), "{problem:?}");
    }
}

#[test]
fn slow_disk_hides_no_other_cause_and_is_none_while_writes_succeed() {
    let serving = member(true, true);
    assert_eq!(diagnose(&serving, &stall(&[], false)).findings, []);
    let problem = first(&serving, &stall(&["s3"], true));
    assert_eq!(problem.cause, Some(WarningCode::ReplicationStalled));
    assert_eq!(problem.said.missing, ["s3"]);
}

#[test]
fn failed_lookup_shows_the_providers_error_and_remedy() {
    let mut facts = failed(Reason::WaitingForServers, &[Reason::Credentials]);
    facts.sources[0].error = "the error".to_owned();
    let general = first(&facts, &Signs::default()).advice();
    let preface = general.strip_suffix(Reason::Credentials.advice());
    assert_ne!(
        preface.unwrap(),
        "",
        "general advice says that it is general"
    );
    let notes = LookupNotes {
        remedy: Some("The remedy.".to_owned()),
        auto_query: None,
    };
    let signs = Signs {
        lookups: [("a".to_owned(), notes)].into(),
        ..Signs::default()
    };
    let problem = first(&facts, &signs);
    assert!(problem.said.line.ends_with("the error"), "{problem:?}");
    assert_eq!(problem.advice(), "The remedy.");
}

#[test]
fn failed_lookup_is_awaited_only_if_no_server_is_lacking() {
    for (lacking, cause) in [(0, Some(WarningCode::SourceAwaited)), (2, None)] {
        let facts = Facts {
            lacking,
            founding: Some(said(Reason::WaitingUnknownPeers, &["a"])),
            sources: vec![source("a", Some(Reason::DiscoveryFailed))],
            ..server()
        };
        assert_eq!(first(&facts, &Signs::default()).cause, cause);
    }
}

#[test]
fn client_with_a_servers_address_blames_no_port() {
    let facts = Facts {
        told: Some(Err("refused".to_owned())),
        ..told(client(), Reason::Ready)
    };
    let code = WarningCode::SameAddress;
    assert_eq!(first(&facts, &warned(code)).cause, Some(code));
}

#[test]
fn missing_setting_is_named() {
    let unlisted = first(
        &founding(Reason::WaitingForServers, true),
        &Signs::default(),
    );
    assert_eq!(unlisted.advice(), Reason::NoSources.advice());
    let signs = Signs {
        lacks_credentials: true,
        ..Signs::default()
    };
    for (facts, setting) in [(client(), "-join-token"), (server(), "secret_file")] {
        let advice = first(&refusing(facts, Reason::KeyMismatch), &signs).advice();
        assert!(advice.contains(setting), "{advice}");
    }
}

#[test]
fn refused_enrolment_counts_only_while_the_client_is_turned_away() {
    let signs = Signs {
        enrolment: Some(Reason::Credentials),
        ..warned(WarningCode::NotEnrolled)
    };
    let problem = first(&refusing(client(), Reason::KeyMismatch), &signs);
    assert_eq!(problem.said.reason, Reason::Credentials);
    assert_eq!(problem.advice(), "The remedy.");
    let answered = told(client(), Reason::QuorumLost);
    assert_eq!(first(&answered, &signs).said.reason, Reason::QuorumLost);
}

#[test]
fn client_that_has_no_answer_yet_is_not_ready() {
    let facts = Facts {
        cluster: Some(ClusterId::new(7)),
        is_current: true,
        told: None,
        ..told(client(), Reason::Ready)
    };
    let diagnosis = diagnose(&facts, &Signs::default());
    assert_eq!(diagnosis.said.reason, Reason::Looking);
    assert!(diagnosis.findings[0].is_unknown);
}

#[test]
fn silent_address_does_not_hide_the_answer_of_another_server() {
    let signs = Signs {
        enrolment: Some(Reason::PeersUnreachable),
        ..warned(WarningCode::NotEnrolled)
    };
    let facts = Facts {
        sources: vec![source("a", Some(Reason::PeersUnreachable))],
        ..client()
    };
    assert_eq!(first(&facts, &signs).cause, Some(WarningCode::NotEnrolled));
    let answered = refusing(facts, Reason::NoLeader);
    assert_eq!(first(&answered, &signs).said.reason, Reason::NoLeader);
}
