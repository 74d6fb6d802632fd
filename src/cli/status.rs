//! `status`: the leader, the servers, failing checks and all findings on one screen.

use std::time::Duration;

use serde::de::DeserializeOwned;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::connect::AgentOptions;
use super::out::sanitize_line;
use super::{DONE, Failure, NOT_READY, World, why};
use crate::api::backups::{Destination, Report};
use crate::http::{AutopilotStateJson, Client, ClientError, Seen, WarnedWhyJson};
use crate::why::ListedWarning;

/// How many failing checks are listed, and how many characters of each one's output.
const CHECKS_SHOWN: usize = 10;
const OUTPUT_SHOWN: usize = 80;
/// How long the servers may take while the agent is not ready. Without a leader they would hold a
/// request for seconds, and this command is needed most then.
const PATIENCE: Duration = Duration::from_millis(400);

/// Show the leader, how many servers may fail, failing checks and warnings
///
/// Exits with code 2 if the agent is not ready. The leader and the servers need a token with
/// operator:read. The warnings are those of the agent that answers, and of the leader.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate status")]
pub(super) struct Status {
    #[command(flatten)]
    agent: AgentOptions,
}

#[derive(serde::Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Check {
    node: String,
    name: String,
    status: String,
    output: String,
}

/// A label, and the text beside it.
type Row = (&'static str, String);

/// What the servers have answered, or why each part is unknown.
struct Cluster {
    state: Result<AutopilotStateJson, String>,
    critical: Result<Vec<Check>, String>,
    warning: Result<Vec<Check>, String>,
    backups: Result<Report, String>,
    leader_warnings: Result<Vec<ListedWarning>, String>,
}

impl Status {
    pub(super) async fn run(self, world: &mut World) -> Result<u8, Failure> {
        let client = self.agent.client(&world.env)?;
        let done = CancellationToken::new();
        let (report, cluster) = tokio::join!(
            watch_agent(&client, &done),
            Box::pin(Cluster::fetch(&client, &done))
        );
        let report = report.map_err(Failure::context("Error querying agent"))?;
        let mut rows = vec![("Agent", why::headline(&report.why))];
        if !report.why.ready {
            rows.extend(to_do(&report.why.advice));
        }
        for finding in report.other_findings() {
            let label = match finding.result.as_str() {
                "warning" => "Warning",
                "failed" => "Also",
                _ => "Unknown",
            };
            rows.push((label, format!("{}: {}", finding.code, finding.line)));
            rows.extend(to_do(&finding.advice));
        }
        rows.extend(cluster.leader_rows(&report));
        rows.extend(cluster.check_rows(&report));
        for (label, text) in rows {
            world.out.line(sanitize_line(&format!("{label:<9}{text}")));
        }
        Ok(if report.why.ready { DONE } else { NOT_READY })
    }
}

/// Reads the agent's report until the servers have answered. If the agent is not ready, or loses its
/// leader meanwhile, this ends the wait for them.
async fn watch_agent(
    client: &Client,
    done: &CancellationToken,
) -> Result<WarnedWhyJson, ClientError> {
    let _ends_the_wait = done.clone().drop_guard();
    loop {
        let pause = sleep(PATIENCE);
        let report: WarnedWhyJson = fetch(client, "/v1/agent/why", &[]).await?;
        if done.run_until_cancelled(pause).await.is_none() || !report.why.ready {
            return Ok(report);
        }
    }
}

impl Cluster {
    async fn fetch(client: &Client, done: &CancellationToken) -> Self {
        // Any server may list the checks, so that they also show while there is no leader.
        let any_server = [("stale", "")];
        let (state, critical, warning, backups, leader_warnings) = tokio::join!(
            until(done, fetch(client, "/v1/operator/autopilot/state", &[])),
            until(
                done,
                fetch(client, "/v1/health/state/critical", &any_server)
            ),
            until(done, fetch(client, "/v1/health/state/warning", &any_server)),
            until(done, fetch(client, "/v1/operator/backups", &[])),
            until(done, fetch(client, "/v1/operator/warnings", &[])),
        );
        done.cancel();
        Self {
            state,
            critical,
            warning,
            backups,
            leader_warnings,
        }
    }

    /// The servers, the backups, and those of the leader's warnings that the agent lacks.
    fn leader_rows(&self, agent: &WarnedWhyJson) -> Vec<Row> {
        let mut rows = match &self.state {
            Ok(state) => servers(state),
            Err(error) => {
                return vec![(
                    "Servers",
                    format!("unknown, as are their backups and warnings: {error}"),
                )];
            }
        };
        match &self.backups {
            Ok(backups) => rows.extend(backups.destinations.iter().map(backup)),
            Err(error) => rows.push(("Backup", format!("unknown: {error}"))),
        }
        if let Err(error) = &self.leader_warnings {
            rows.push(("Warning", format!("unknown for the leader: {error}")));
        }
        let own = agent.other_findings();
        for ListedWarning { code, line, advice } in self.leader_warnings.iter().flatten() {
            if !own.iter().any(|own| own.code == *code && own.line == *line) {
                rows.push(("Warning", format!("{code} (on the leader): {line}")));
                rows.extend(to_do(advice));
            }
        }
        rows
    }

    fn check_rows(&self, agent: &WarnedWhyJson) -> Vec<Row> {
        let unknown = |why: &str| vec![("Checks", format!("unknown: {why}"))];
        let seen = Seen::so_far();
        let hidden = if seen.has_token {
            "ACLs hide failing checks from this token"
        } else {
            "no token"
        };
        match (&self.critical, &self.warning) {
            _ if !agent.why.formed => unknown("the agent is in no cluster"),
            (Err(error), _) | (_, Err(error)) => unknown(error),
            (Ok(critical), Ok(warning)) => {
                let count = format!("{} critical, {} warning", critical.len(), warning.len());
                let mut rows = if seen.may_hide() {
                    unknown(hidden)
                } else if agent.why.ready {
                    vec![("Checks", count)]
                } else {
                    unknown(&format!(
                        "the agent is not ready; one server last knew {count}"
                    ))
                };
                rows.extend(failing_checks(critical, warning));
                rows
            }
        }
    }
}

fn to_do(advice: &str) -> Option<Row> {
    (!advice.is_empty()).then(|| ("", format!("To do: {advice}")))
}

/// Awaits an answer until `done`, and says in plain words why there is none.
async fn until<T>(
    done: &CancellationToken,
    answer: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, String> {
    let answer = done.run_until_cancelled(Box::pin(answer)).await;
    answer
        .ok_or("no answer while the agent is not ready")?
        .map_err(|error| match error {
            ClientError::Status { status: 403, .. } if !Seen::so_far().has_token => {
                "no token".to_owned()
            }
            ClientError::Status { body, .. } if !body.is_empty() => body,
            error => error.to_string(),
        })
}

async fn fetch<T: DeserializeOwned>(
    client: &Client,
    path: &str,
    params: &[(&str, &str)],
) -> Result<T, ClientError> {
    client.get(path, "", params).await?.json()
}

fn servers(state: &AutopilotStateJson) -> Vec<Row> {
    if state.servers.is_empty() {
        let why = "unknown: the new leader has not checked them yet";
        return vec![("Servers", why.to_owned())];
    }
    let leader = state.servers.get(&state.leader);
    let leader = leader.map(|it| ("Leader", format!("{} at {}", it.name, it.address)));
    let count = format!(
        "{}, of which {} vote; {} may fail",
        state.servers.len(),
        state.voters.len(),
        state.failure_tolerance
    );
    let unhealthy = state.servers.values().filter(|it| !it.healthy);
    let unhealthy = unhealthy.map(|it| ("", format!("{} is not healthy", it.name)));
    let rows = leader.into_iter().chain([("Servers", count)]);
    rows.chain(unhealthy).collect()
}

fn backup(at: &Destination) -> Row {
    let age = at.verified.as_ref().map_or_else(
        || "none verified by this leader".to_owned(),
        |it| format!("verified {} s ago", it.age_seconds),
    );
    let error = at.error.as_ref().map(|it| format!("; failing: {it}"));
    let error = error.unwrap_or_default();
    ("Backup", format!("{}: {age}{error}", at.url))
}

fn failing_checks(critical: &[Check], warning: &[Check]) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut failing = critical.iter().chain(warning);
    for check in failing.by_ref().take(CHECKS_SHOWN) {
        let output = check.output.lines().next().unwrap_or_default();
        let output: String = output.chars().take(OUTPUT_SHOWN).collect();
        let line = format!(
            "{} on {}: {}: {output}",
            check.status, check.node, check.name
        );
        rows.push(("", line.trim_end_matches([':', ' ']).to_owned()));
    }
    match failing.count() {
        0 => {}
        more => rows.push(("", format!("and {more} more; the web page lists them all"))),
    }
    rows
}
