//! Prints why an agent is not ready to serve requests.

use quorate_http::{SourceJson, WhyJson};

/// Width of the label column in the output of `info -why`, including padding.
pub(super) const INDENT: usize = 11;

/// Formats the report on why an agent is not ready. After a summary line, the report explains the
/// problem, what is missing and what to do. It ends with the status of each source of join
/// addresses. A `retry_join` entry is one such source.
pub(super) fn lines(why: &WhyJson) -> Vec<String> {
    let held = seconds(why.since_seconds);
    let mut lines = vec![headline(why)];
    let mut row = |name: &str, text: &str| {
        if !text.is_empty() {
            lines.push(format!("  {name:<8} {text}"));
        }
    };
    row("since", &format!("{held} ({})", why.since));
    // Skip the explanation if it only repeats the summary line.
    if !why.line.starts_with(&why.meaning) {
        row("meaning", &why.meaning);
    }
    row("cause", &why.cause);
    row("missing", &why.missing.join(", "));
    if !why.ready || why.other_findings().next().is_none() {
        row("to do", &why.advice);
    }
    for finding in why.other_findings() {
        row(
            &finding.result,
            &format!("{}: {}", finding.code, finding.line),
        );
        row("to do", &finding.advice);
    }
    for source in &why.sources {
        row("source", &line(source));
    }
    lines
}

/// Like [`lines`], without the details that say nothing about what to do.
pub(super) fn advice(why: &WhyJson) -> Vec<String> {
    let mut lines = vec![headline(why)];
    if !why.ready {
        lines.push(format!("  {:<8} {}", "to do", why.advice));
    }
    // A finding without advice is an effect of an earlier one.
    let findings = why.other_findings();
    for finding in findings.filter(|finding| !finding.advice.is_empty()) {
        lines.push(format!(
            "  {:<8} {}: {}",
            finding.result, finding.code, finding.line
        ));
        lines.push(format!("  {:<8} {}", "to do", finding.advice));
    }
    lines
}

/// Formats the first line of an agent's readiness report: a code such as `no-leader`, then a short
/// summary.
pub(super) fn headline(why: &WhyJson) -> String {
    // The agent sends no line to a caller that lacks the permission.
    let line = match why.line.as_str() {
        "" => {
            "no details, because the token is missing, lacks agent:read, or could not be checked in \
             time; with sudo and without a token, the command shows this agent's details"
        }
        line => line,
    };
    format!("{}: {line}", why.code)
}

fn line(source: &SourceJson) -> String {
    // The API's terms are stable for programs. People get plainer ones.
    let name = match source.source.as_str() {
        "members of the last life" => "members from the last run",
        name => name,
    };
    let doing = source.doing.replace("resting", "idle");
    let mut parts = vec![format!("{name}: {doing}")];
    if source.attempt > 0 {
        parts.push(format!(", attempt {}", source.attempt));
    }
    if let Some(busy) = source.busy_seconds {
        parts.push(format!(", for {} so far", seconds(busy)));
    }
    if let Some(next) = source.next_attempt_seconds {
        parts.push(format!(", next in {}", seconds(next)));
    }
    if source.code.is_empty() {
        return parts.concat();
    }
    parts.push(format!("; last: {}", source.code));
    if let Some(ago) = source.failed_seconds_ago {
        parts.push(format!(" {} ago", seconds(ago)));
    }
    if !source.error.is_empty() {
        parts.push(format!(": {}", source.error));
    }
    parts.concat()
}

/// Formats a number of seconds: with one decimal if below a minute, otherwise in whole seconds.
fn seconds(time: f64) -> String {
    if time < 60.0 {
        format!("{time:.1} s")
    } else {
        format!("{time:.0} s")
    }
}
