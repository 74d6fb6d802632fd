//! JSON types for `/v1/agent/why` and `/v1/operator/why`. Consul has neither endpoint.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use quorate_autojoin::join::Activity;
use quorate_autojoin::why::{
    BootstrapProgress, Finding, Listing, Problem, Refused, Report, ServerWord, Source,
};
use quorate_base::telemetry::rfc3339;
use quorate_base::types::{ListedWarning, WarningCode};
use serde::{Deserialize, Serialize};

/// Whether the agent is ready to serve, and if not, why.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct WhyJson {
    /// The agent's node name.
    #[serde(default)]
    pub node: String,
    /// The reason code: a short identifier for why the agent is or is not ready.
    pub code: String,
    /// One line that explains why the agent is or is not ready, with specific names and counts.
    pub line: String,
    /// One sentence that explains what `code` means.
    pub meaning: String,
    /// What the operator can do.
    pub advice: String,
    /// The node names, addresses or `retry_join` entries that are missing or that prevent
    /// readiness.
    pub missing: Vec<String>,
    /// When `code` last changed (RFC 3339, UTC).
    pub since: String,
    /// Seconds since the reason code last changed.
    pub since_seconds: f64,
    /// Whether the agent's main loop runs.
    pub live: bool,
    /// Whether the agent serves requests.
    pub ready: bool,
    /// Whether the agent is in a cluster.
    pub formed: bool,
    /// The state of each join source.
    pub sources: Vec<SourceJson>,
    /// The progress of the cluster bootstrap that this server is waiting for. Null on a client
    /// agent. Also null once the cluster exists.
    founding: Option<BootstrapProgress>,
    /// The code of the observed cause, from which `advice` then follows; empty if none is known.
    pub cause: String,
    warnings: Vec<ListedWarning>,
    /// All that is wrong, in order: the reason, the other checks that have not passed, the warnings.
    findings: Vec<FindingJson>,
    /// The addresses beyond loopback at which the API serves every caller.
    #[serde(default, rename = "OpenAPI")]
    pub open_api: Vec<String>,
    /// What keeps strangers out of the cluster, in one line.
    #[serde(default)]
    pub protection: String,
    /// The ids of the files' services whose present definition has not reached the catalog.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unregistered: Vec<String>,
}

/// A check that has not passed, or a warning.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct FindingJson {
    /// The name of the check; empty for a warning.
    check: String,
    /// `failed`, `unknown` or `warning`.
    pub result: String,
    pub code: String,
    cause: String,
    pub line: String,
    /// Empty for a check after the first. It may only show an effect of the first, and its advice,
    /// such as a recovery, could then do harm.
    pub advice: String,
}

impl FindingJson {
    fn of_check(finding: &Finding) -> Self {
        let Problem {
            readiness, cause, ..
        } = &finding.problem;
        let result = if finding.is_unknown {
            "unknown"
        } else {
            "failed"
        };
        Self {
            check: finding.check.to_owned(),
            result: result.to_owned(),
            code: readiness.reason.code().to_owned(),
            cause: cause.map_or("", WarningCode::as_str).to_owned(),
            line: readiness.line.clone(),
            advice: String::new(),
        }
    }

    fn of_warning(warning: &ListedWarning) -> Self {
        Self {
            check: String::new(),
            result: "warning".to_owned(),
            code: warning.code.clone(),
            cause: String::new(),
            line: warning.line.clone(),
            advice: warning.advice.clone(),
        }
    }
}

/// The status of a join source: a configured address, DNS name or discovery provider.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SourceJson {
    /// The `retry_join` entry as configured, with secrets redacted.
    pub source: String,
    /// What the agent is doing with this `retry_join` entry: `resolving`, `joining`, `waiting`,
    /// `resting` or `ended`.
    pub doing: String,
    /// The number of join attempts since the agent last started looking for peers. It is 0 while
    /// this `retry_join` entry is idle (`resting`).
    pub attempt: u32,
    /// Seconds since the current join attempt started; null if no attempt is running.
    pub busy_seconds: Option<f64>,
    /// A short code for why the last join attempt failed; empty if it did not fail.
    pub code: String,
    /// The full error message of the last failed join attempt.
    pub error: String,
    /// Addresses that responded and refused the join.
    pub refused: Vec<RefusedJson>,
    /// Seconds since a join through this `retry_join` entry last failed; null if no attempt has
    /// failed.
    pub failed_seconds_ago: Option<f64>,
    /// Seconds until the agent tries this `retry_join` entry again; null if no retry is scheduled.
    pub next_attempt_seconds: Option<f64>,
    /// The result of the last successful lookup; null if none has succeeded.
    pub found: Option<FoundJson>,
}

/// The result of the last successful address lookup for a `retry_join` entry. The format matches
/// `quorate discover -json`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct FoundJson {
    #[serde(flatten)]
    pub listing: Listing,
    /// Seconds since the lookup.
    pub seconds_ago: f64,
}

/// A peer that was reachable but rejected the join.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RefusedJson {
    /// The address.
    pub address: String,
    /// The reason code.
    pub code: String,
    /// The complete error.
    pub error: String,
}

/// What one server reports about itself, in the response of `/v1/operator/why`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct ServerWhyJson {
    /// Its name.
    pub node: String,
    /// Its node id.
    #[serde(rename = "ID")]
    pub id: String,
    /// The address of its server port.
    pub address: String,
    /// The reason code that says why the server is or is not ready; empty if the server did not
    /// respond.
    pub code: String,
    /// One line that explains why the server is or is not ready, with specific names and counts.
    /// Empty if the server did not respond.
    pub line: String,
    /// The node names, addresses or `retry_join` entries that are missing or that prevent
    /// readiness.
    pub missing: Vec<String>,
    /// The reason that the server did not respond; empty if it responded.
    pub error: String,
}

impl WhyJson {
    pub(crate) fn new(report: Report) -> Self {
        let (reason, ready) = (report.readiness.reason, report.is_ready());
        let cause = report.cause();
        let first = report.findings.first().map(|first| &first.problem);
        let advice = first.map_or_else(|| reason.advice().to_owned(), Problem::advice);
        let repeated = first.and_then(|first| first.repeats);
        let mut findings: Vec<_> = report.findings.iter().map(FindingJson::of_check).collect();
        if let Some(first) = findings.first_mut() {
            first.advice.clone_from(&advice);
        }
        let mut warnings = Vec::new();
        for (code, warning) in report.warnings {
            let warning = ListedWarning::new(code, warning);
            if Some(code) != repeated {
                findings.push(FindingJson::of_warning(&warning));
            }
            if Some(code) != cause {
                warnings.push(warning);
            }
        }
        Self {
            node: report.node,
            code: reason.code().to_owned(),
            line: report.readiness.line,
            meaning: reason.prose().to_owned(),
            advice,
            missing: report.readiness.missing,
            since: rfc3339(report.since_ms),
            since_seconds: rounded(report.held.as_secs_f64()),
            live: report.is_live,
            ready,
            formed: report.is_formed,
            sources: report.sources.into_iter().map(SourceJson::from).collect(),
            founding: report.founding,
            cause: cause.map_or("", WarningCode::as_str).to_owned(),
            warnings,
            findings,
            open_api: report.open_api,
            protection: report.protection,
            unregistered: report.unregistered,
        }
    }

    /// The findings after the reason.
    pub fn other_findings(&self) -> impl Iterator<Item = &FindingJson> {
        self.findings.iter().skip(usize::from(!self.ready))
    }

    /// Removes whatever names a machine, for a caller that may not read this agent.
    pub(crate) fn redact(&mut self) {
        const LINE: &str = ListedWarning::HIDDEN;
        const ADVICE: &str = "To see the cause and its remedy, use a token with agent:read. \
            On the agent's machine, `sudo quorate status` needs no token and no servers.";
        self.node.clear();
        self.line.clear();
        self.missing.clear();
        self.sources.clear();
        self.open_api.clear();
        self.protection.clear();
        self.unregistered.clear();
        self.founding = None;
        if !self.ready {
            ADVICE.clone_into(&mut self.advice);
        }
        for warning in &mut self.warnings {
            LINE.clone_into(&mut warning.line);
            ADVICE.clone_into(&mut warning.advice);
        }
        for finding in &mut self.findings {
            LINE.clone_into(&mut finding.line);
            finding.advice.clear();
        }
        if let Some(first) = self.findings.first_mut() {
            let advice = if self.ready { ADVICE } else { &self.advice };
            advice.clone_into(&mut first.advice);
        }
    }

    /// Hashes this readiness report. A client passes the hash back as `?hash` to wait for the
    /// report to change. Elapsed times and countdowns are not hashed, because they change
    /// constantly.
    pub(crate) fn content_hash(&self) -> String {
        let mut ageless = self.clone();
        ageless.since_seconds = 0.0;
        for source in &mut ageless.sources {
            source.busy_seconds = None;
            source.failed_seconds_ago = None;
            source.next_attempt_seconds = None;
            if let Some(found) = &mut source.found {
                found.seconds_ago = 0.0;
            }
        }
        let mut hasher = DefaultHasher::new();
        format!("{ageless:?}").hash(&mut hasher);
        format!("{:016x}", hasher.finish())
    }
}

impl From<ServerWord> for ServerWhyJson {
    fn from(server: ServerWord) -> Self {
        let error = server.readiness.as_ref().err().cloned().unwrap_or_default();
        let readiness = server.readiness.ok();
        let (code, line, missing) =
            readiness.map_or_default(|state| (state.reason.code(), state.line, state.missing));
        Self {
            node: server.name,
            id: server.node_id.to_string(),
            address: server.address.to_string(),
            code: code.to_owned(),
            line,
            missing,
            error,
        }
    }
}

impl From<Source> for SourceJson {
    fn from(source: Source) -> Self {
        let code = source.failure.map(|reason| reason.code().to_owned());
        let (doing, attempt) = match source.activity {
            Activity::Idle => ("resting", 0),
            Activity::Resolving { attempt } => ("resolving", attempt),
            Activity::Joining { attempt } => ("joining", attempt),
            Activity::Sleeping { attempt } => ("waiting", attempt),
            Activity::Ended(_) => ("ended", 0),
        };
        Self {
            source: source.name,
            doing: doing.to_owned(),
            attempt,
            busy_seconds: source.busy_for.map(|busy| rounded(busy.as_secs_f64())),
            code: code.unwrap_or_default(),
            error: source.error,
            refused: source.refused.into_iter().map(RefusedJson::from).collect(),
            failed_seconds_ago: source.failed_ago.map(|ago| rounded(ago.as_secs_f64())),
            next_attempt_seconds: source.next_in.map(|next| rounded(next.as_secs_f64())),
            found: source.listing.map(|(listing, ago)| FoundJson {
                listing,
                seconds_ago: rounded(ago.as_secs_f64()),
            }),
        }
    }
}

impl From<Refused> for RefusedJson {
    fn from(refused: Refused) -> Self {
        Self {
            address: refused.address,
            code: refused.reason.code().to_owned(),
            error: refused.error,
        }
    }
}

/// Rounds to milliseconds.
fn rounded(seconds: f64) -> f64 {
    (seconds * 1_000.0).round() / 1_000.0
}
