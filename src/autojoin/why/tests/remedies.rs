//! Which check finds a mistake, and whose remedy it shows.

use quorate_base::types::{Warning, WarningCode};

use super::*;

fn first(facts: &Facts) -> Problem {
    diagnose(facts).findings.remove(0).problem
}

fn warned(facts: Facts, code: WarningCode) -> Facts {
    Facts {
        warnings: [(code, Warning::new("the line", "The remedy."))].into(),
        ..facts
    }
}

/// A leader that has stalled while the disk of s2 is slow.
fn stall(behind: &[&str], stops_writes: bool) -> Facts {
    let behind = behind.iter().map(|name| (*name).to_owned()).collect();
    Facts {
        stall: Some(Stall {
            behind,
            stops_writes,
        }),
        ..slow_disk(true)
    }
}

fn slow_disk(is_led: bool) -> Facts {
    Facts {
        slow_disks: vec!["s2".to_owned()],
        ..member(is_led, true)
    }
}

#[test]
fn slow_disk_is_named_instead_of_the_network() {
    let leader = first(&stall(&[], true));
    let follower = Facts {
        reported: [("s3".to_owned(), leader.readiness.clone())].into(),
        ..slow_disk(true)
    };
    let follower = first(&follower);
    let leaderless = first(&slow_disk(false));
    for problem in [leader, follower, leaderless] {
        assert_eq!(problem.cause, Some(WarningCode::DiskSlow));
        assert!(problem.readiness.line.ends_with("s2"), "{problem:?}");
    }
}

#[test]
fn slow_disk_hides_no_other_cause_and_is_none_while_writes_succeed() {
    assert_eq!(diagnose(&stall(&[], false)).findings, []);
    let problem = first(&stall(&["s3"], true));
    assert_eq!(problem.cause, Some(WarningCode::ReplicationStalled));
    assert_eq!(problem.readiness.missing, ["s3"]);
}

#[test]
fn failed_lookup_shows_the_providers_error_and_remedy() {
    let mut facts = failed(Reason::WaitingForServers, &[Reason::Credentials]);
    facts.sources[0].error = "the error".to_owned();
    let general = first(&facts).advice();
    let preface = general.strip_suffix(Reason::Credentials.advice());
    assert_ne!(
        preface.unwrap(),
        "",
        "general advice says that it is general"
    );
    let notes = LookupNotes {
        remedy: Some("The remedy.".to_owned()),
        ..LookupNotes::default()
    };
    facts.lookups.insert("a".to_owned(), notes);
    let problem = first(&facts);
    assert!(problem.readiness.line.ends_with("the error"), "{problem:?}");
    assert_eq!(problem.advice(), "The remedy.");
}

#[test]
fn failed_lookup_is_awaited_only_if_no_server_is_lacking() {
    for (lacking, is_awaited) in [(0, true), (2, false)] {
        let facts = Facts {
            lacking,
            founding: Some(readiness_of(Reason::WaitingUnknownPeers, &["a"])),
            sources: vec![source("a", Some(Reason::DiscoveryFailed))],
            ..server()
        };
        let advice = first(&facts).advice();
        assert_eq!(advice.contains("waits for this entry"), is_awaited);
    }
}

#[test]
fn client_with_a_servers_address_blames_no_port() {
    let facts = Facts {
        told: Some(Err("refused".to_owned())),
        ..told(client(), Reason::Ready)
    };
    let code = WarningCode::SameAddress;
    assert_eq!(first(&warned(facts, code)).cause, Some(code));
}

#[test]
fn missing_setting_is_named() {
    let unlisted = first(&founding(Reason::WaitingForServers, true));
    assert_eq!(unlisted.advice(), Reason::NoSources.advice());
    for (mut facts, setting) in [(client(), "secure-join admit"), (server(), "secret_file")] {
        facts.lacks_credentials = true;
        let advice = first(&refusing(facts, Reason::KeyMismatch)).advice();
        assert!(advice.contains(setting), "{advice}");
    }
}

#[test]
fn refused_enrolment_counts_only_while_the_client_is_turned_away() {
    let refused = Facts {
        enrolment: Some(Reason::Credentials),
        ..warned(client(), WarningCode::NotEnrolled)
    };
    let problem = first(&refusing(refused.clone(), Reason::KeyMismatch));
    assert_eq!(problem.readiness.reason, Reason::Credentials);
    assert_eq!(problem.advice(), "The remedy.");
    let answered = told(refused, Reason::QuorumLost);
    assert_eq!(first(&answered).readiness.reason, Reason::QuorumLost);
}

#[test]
fn client_that_has_no_answer_yet_is_not_ready() {
    let facts = Facts {
        cluster: Some(ClusterId::new(7)),
        is_current: true,
        told: None,
        ..told(client(), Reason::Ready)
    };
    let diagnosis = diagnose(&facts);
    assert_eq!(diagnosis.readiness.reason, Reason::Looking);
    assert!(diagnosis.findings[0].is_unknown);
}

#[test]
fn silent_address_does_not_hide_the_answer_of_another_server() {
    let facts = Facts {
        enrolment: Some(Reason::PeersUnreachable),
        sources: vec![source("a", Some(Reason::PeersUnreachable))],
        ..warned(client(), WarningCode::NotEnrolled)
    };
    assert_eq!(first(&facts).cause, Some(WarningCode::NotEnrolled));
    let answered = refusing(facts, Reason::NoLeader);
    assert_eq!(first(&answered).readiness.reason, Reason::NoLeader);
}

#[test]
fn agent_on_loopback_needs_a_restart_only_if_its_machine_has_an_address() {
    for (address, needs_restart) in [("10.0.0.9", true), ("fe80::9", false)] {
        let (own, peer) = ([127, 0, 0, 1].into(), ([10, 0, 0, 1], 8301).into());
        let local = || vec![own, address.parse().unwrap()];
        let warning = loopback_warning("web", own, [peer], local).unwrap();
        assert_eq!(warning.advice.contains("restart"), needs_restart);
    }
}

#[test]
fn reset_names_this_data_directory_only_if_it_is_the_one_to_reset() {
    let refused = |reason| Facts {
        refusal: Some(readiness_of(reason, &[])),
        ..server()
    };
    let copy = Facts {
        is_copy: true,
        ..warned(server(), WarningCode::RaftIdConflict)
    };
    for (mut facts, is_named) in [
        (refused(Reason::ClusterConflict), true),
        (founding(Reason::LedgerLost, true), true),
        (copy, true),
        (refused(Reason::NodeIdConflict), false),
        (refused(Reason::NameConflict), false),
    ] {
        facts.reset_command = Some("`quorate reset -data-dir=/data`".to_owned());
        let advice = first(&facts).advice();
        assert_eq!(advice.contains("-data-dir=/data"), is_named, "{advice}");
    }
}

#[test]
fn server_that_remembers_its_cluster_names_the_way_back_and_the_way_to_start_over() {
    let facts = Facts {
        remembers_cluster: true,
        ..founding(Reason::Joining, true)
    };
    let advice = first(&facts).advice();
    assert!(
        advice.contains("raft recover") && advice.contains("-forget"),
        "{advice}"
    );
}
