//! Writes the findings of the readiness checks to the log.

use tracing::{info, warn};

use crate::types::{Reason, Stage};
use crate::why::{Finding, Problem, Said};

/// Logs the reason with its advice, and the other findings in the field `also`.
pub(crate) fn log_readiness(said: &Said, findings: &[Finding]) {
    let reason = said.reason;
    let detail = &said.line;
    if reason == Reason::Ready {
        return info!(target: "agent", %reason, detail, "agent is ready");
    }
    let mut problems = findings.iter().map(|finding| &finding.problem);
    let first = problems.next();
    if reason.stage() == Stage::Well {
        let advice = first.and_then(|problem| problem.remedy.as_deref());
        return info!(target: "agent", %reason, detail, advice, "agent is not ready");
    }
    let advice = first.map(Problem::advice);
    let others = problems.map(|problem| format!("{}: {}", problem.said.reason, problem.said.line));
    let also = others.reduce(|earlier, next| format!("{earlier}; {next}"));
    warn!(target: "agent", %reason, detail, advice, also, "agent is not ready");
}
