//! Log messages about joining, using Consul's wording where Consul has an equivalent.

use std::net::SocketAddr;

use quorate_autojoin::join::{Ended, Notice, SourceId, Waker};
use quorate_base::log::{debug, error, info, warn};
use quorate_base::types::{Reason, chain};
use quorate_gossip::JoinReport;

use super::{SourceStatus, Sources};

/// Logged once at the start.
pub(super) fn start(sources: &Sources) {
    if sources.len() == 0 {
        return;
    }
    info!(target: "agent", cluster = "LAN", sources = sources.len(), "Joining cluster...");
}

/// Logs a progress notice from the join state machine. The first failure of a `retry_join` entry is
/// logged as a warning. Failed retries are logged at debug level, and so is an entry that names only
/// this agent, because servers usually share one list.
pub(super) fn notice(statuses: &[SourceStatus], notice: Notice) {
    let status = |source: SourceId| statuses.get(usize::from(source.0));
    let name = |source| status(source).map_or("", |status| status.name.as_str());
    // Omit an empty error from the log line. The error is empty if a `retry_join` entry found only
    // this agent's own address.
    let detail = |source| Some(status(source)?.error.as_str()).filter(|error| !error.is_empty());
    match notice {
        Notice::Resolved {
            source,
            count,
            complete,
        } => {
            debug!(target: "agent", source = %name(source), count, complete, "Discovered servers");
        }
        Notice::Joined { source, count } => {
            info!(target: "agent", cluster = "LAN", num_agents = count, source = %name(source),
                "Join cluster completed. Synced with initial agents");
        }
        Notice::Failed {
            source,
            attempt: 1,
            reason,
        } if reason != Reason::OnlySelf => {
            warn!(target: "agent", cluster = "LAN", source = %name(source), reason = %reason,
                error = detail(source), "Join cluster failed, will retry");
        }
        Notice::Failed {
            source,
            attempt,
            reason,
        } => {
            debug!(target: "agent", cluster = "LAN", source = %name(source), attempt,
                reason = %reason, error = detail(source), "Join cluster failed, will retry");
        }
        Notice::Ended {
            source,
            ended,
            reason,
        } => {
            let why = match ended {
                Ended::Exhausted => "retry_max is reached",
                Ended::Misconfigured => "the source cannot work as it is configured",
            };
            error!(target: "agent", cluster = "LAN", source = %name(source), why,
                reason = %reason, error = detail(source), "Retry join failed");
        }
        Notice::Rests => {
            debug!(target: "agent", "joined a cluster with a leader; reducing the discovery rate");
        }
        Notice::Woken(waker) => {
            debug!(target: "agent", why = cause(waker), "looking for other agents again");
        }
    }
}

const fn cause(waker: Waker) -> &'static str {
    match waker {
        Waker::Refresh => "it is time to refresh the sources",
        Waker::Changed(_) => "the source has changed",
        Waker::LeaderLost => "the cluster has no leader",
        Waker::Isolated => "no other member is alive",
        Waker::BelowFloor => "too few members are alive",
        Waker::Asked => "an operator asked",
    }
}

/// Formats the error of each address that could not be joined, all on one line.
pub fn failures(report: &JoinReport) -> String {
    let lines: Vec<String> = report
        .failed
        .iter()
        .map(|(addr, error)| format!("failed to join {addr}: {}{}", chain(error), hint(*addr)))
        .collect();
    lines.join("; ")
}

/// Suggests the gossip port if the address uses the default RPC or HTTP port.
fn hint(addr: SocketAddr) -> String {
    let whose = match addr.port() {
        8300 => "the port for requests to servers",
        8500 => "the port of the HTTP API",
        _ => return String::new(),
    };
    let right = SocketAddr::new(addr.ip(), 8301);
    format!(" (that is {whose}; join at {right})")
}
