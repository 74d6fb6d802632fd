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
    let mut progress = BootstrapProgress {
        expect,
        here,
        ..BootstrapProgress::default()
    };
    match decision {
        Decision::Serve(_) | Decision::Join(_) => return None,
        Decision::Propose(_) => progress.proposer = Some(own),
        Decision::Wait(waiting @ Waiting::UnknownPeers { .. }) => {
            progress.silent = waiting.missing();
        }
        Decision::Wait(waiting @ Waiting::Blocked { cluster, .. }) => {
            progress.silent = waiting.missing();
            progress.cluster = Some(cluster.to_string());
        }
        Decision::Wait(Waiting::StandBy { proposer }) => {
            progress.proposer = Some(proposer.to_string());
        }
        Decision::Wait(Waiting::InProgress { cluster, proposer }) => {
            progress.cluster = Some(cluster.to_string());
            progress.proposer = proposer.as_ref().map(ToString::to_string);
        }
        _ => {}
    }
    Some(progress)
}
