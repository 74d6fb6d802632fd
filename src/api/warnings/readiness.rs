//! Writes the findings of the readiness checks to the log.

use std::time::Duration;

use quorate_autojoin::why::{Finding, Problem, Readiness};
use quorate_base::log::{info, warn};
use quorate_base::types::{Reason, Stage};

/// Longer than a join or an election takes when nothing is wrong.
pub const SETTLING_TIME: Duration = Duration::from_secs(5);

/// The agent's liveness check fails if readiness has not been re-evaluated for this long. The limit
/// tolerates a busy machine, which can delay the evaluation by a second or two.
pub const LIVE_WITHIN: Duration = Duration::from_secs(5);

/// Whether a correct agent also passes through this state, and it has not lasted long yet.
pub fn is_settling(reason: Reason, held: Duration) -> bool {
    held < SETTLING_TIME
        && matches!(
            reason,
            Reason::OnlySelf
                | Reason::WaitingForServers
                | Reason::WaitingUnknownPeers
                | Reason::NoLeader
        )
}

/// Logs the reason with its advice, and the other findings in the field `also`.
pub fn log_readiness(readiness: &Readiness, findings: &[Finding], is_settling: bool) {
    let reason = readiness.reason;
    let detail = &readiness.line;
    if reason == Reason::Ready {
        return info!(target: "agent", %reason, detail, "agent is ready");
    }
    let mut problems = findings.iter().map(|finding| &finding.problem);
    let first = problems.next();
    if is_settling || reason.stage() == Stage::Well {
        let advice = first
            .filter(|_| !is_settling)
            .and_then(|problem| problem.remedy.as_deref());
        return info!(target: "agent", %reason, detail, advice, "agent is not ready");
    }
    let advice = first.map(Problem::advice);
    let others =
        problems.map(|problem| format!("{}: {}", problem.readiness.reason, problem.readiness.line));
    let also = others.reduce(|earlier, next| format!("{earlier}; {next}"));
    warn!(target: "agent", %reason, detail, advice, also, "agent is not ready");
}
