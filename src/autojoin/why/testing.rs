//! A sample report for tests of code that displays reports.

use std::time::Duration;

use quorate_base::types::{Reason, Warning, WarningCode};

use super::{
    BootstrapProgress, Finding, Gap, Listing, Problem, Readiness, Refused, Report, Source,
};
use crate::join::Activity;

/// Returns a sample readiness report. It describes a server that needs two more servers to
/// bootstrap a cluster of three.
pub fn waiting() -> Report {
    let readiness = Readiness {
        reason: Reason::WaitingForServers,
        line: "1 of 3 servers are here: s1".to_owned(),
        missing: vec!["2 more servers".to_owned()],
    };
    Report {
        readiness: readiness.clone(),
        held: Duration::from_millis(12_345),
        since_ms: 1_735_787_045_678,
        is_formed: false,
        is_live: true,
        sources: vec![Source {
            name: "192.0.2.2".to_owned(),
            activity: Activity::Sleeping { attempt: 3 },
            busy_for: None,
            failure: Some(Reason::KeyMismatch),
            error: "gossip key mismatch".to_owned(),
            refused: vec![Refused {
                address: "192.0.2.2:8301".to_owned(),
                reason: Reason::KeyMismatch,
                error: "gossip key mismatch".to_owned(),
            }],
            failed_ago: Some(Duration::from_millis(1_500)),
            next_in: Some(Duration::from_millis(250)),
            listing: Some((
                Listing {
                    count: 2,
                    is_complete: false,
                    gaps: vec![Gap {
                        part: "page 2".to_owned(),
                        kind: "timeout".to_owned(),
                        error: "no answer within 10 s".to_owned(),
                    }],
                    addresses: vec!["192.0.2.1:8301".to_owned(), "192.0.2.2:8301".to_owned()],
                },
                Duration::from_millis(2_500),
            )),
        }],
        founding: Some(BootstrapProgress {
            expect: Some(3),
            here: vec!["s1".to_owned()],
            silent: vec!["192.0.2.2".to_owned()],
            proposer: None,
            cluster: None,
        }),
        findings: vec![Finding {
            check: "bootstrap",
            is_unknown: false,
            problem: Problem::with_remedy(readiness, "Start the others."),
        }],
        warnings: [(
            WarningCode::UdpBlocked,
            Warning::new("no UDP packet arrives", "Open the port."),
        )]
        .into(),
        node: "s1".to_owned(),
        open_api: Vec::new(),
        protection: String::new(),
        unregistered: Vec::new(),
    }
}
