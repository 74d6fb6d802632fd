//! The state of the bootstrap as structured data: how many servers are needed, which are present,
//! and which are missing.

use quorate_autojoin::bootstrap::{Decision, Expectation, View, Waiting};
use quorate_autojoin::why::BootstrapProgress;

/// Summarises the bootstrap's progress for the status report. Returns `None` if a cluster already
/// exists.
///
/// The summary always lists the servers that are present. Some decisions add details, such as the
/// proposer or the servers that do not respond.
pub(super) fn describe(view: &View, decision: &Decision) -> Option<BootstrapProgress> {
    let expect = match view.own.expectation {
        Expectation::Nothing => None,
        Expectation::Servers(count) => Some(count),
    };
    let own = view.own.server.name.to_string();
    let same_expectation = view
        .blank()
        .filter(|peer| peer.expectation == view.own.expectation);
    let mut here: Vec<String> = same_expectation
        .map(|peer| peer.server.name.to_string())
        .collect();
    here.push(own.clone());
    here.sort();
    let progress = BootstrapProgress {
        expect,
        here,
        ..BootstrapProgress::default()
    };
    match decision {
        Decision::Serve(_) | Decision::Join(_) => None,
        Decision::Propose(_) => Some(BootstrapProgress {
            proposer: Some(own),
            ..progress
        }),
        Decision::Wait(waiting) => Some(with_wait(progress, waiting)),
        Decision::Write { .. } | Decision::Wipe(_) | Decision::Initialize(_) | Decision::Ask(_) => {
            Some(progress)
        }
    }
}

fn with_wait(progress: BootstrapProgress, waiting: &Waiting) -> BootstrapProgress {
    match waiting {
        Waiting::UnknownPeers { .. } => BootstrapProgress {
            silent: waiting.missing(),
            ..progress
        },
        Waiting::Blocked { cluster, .. } => BootstrapProgress {
            silent: waiting.missing(),
            cluster: Some(cluster.to_string()),
            ..progress
        },
        Waiting::StandBy { proposer } => BootstrapProgress {
            proposer: Some(proposer.to_string()),
            ..progress
        },
        Waiting::InProgress { cluster, proposer } => BootstrapProgress {
            cluster: Some(cluster.to_string()),
            proposer: proposer.as_ref().map(ToString::to_string),
            ..progress
        },
        Waiting::NotAsked
        | Waiting::Unlisted { .. }
        | Waiting::LedgerLost
        | Waiting::Ambiguous { .. }
        | Waiting::Mismatch { .. }
        | Waiting::Servers { .. } => progress,
    }
}
