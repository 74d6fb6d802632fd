//! `status`: the leader, the servers, failing checks and the warnings of all agents on one screen.

use std::time::Duration;

use quorate_api::backups::{Destination, Report};
use quorate_api::fleet::FleetOverview;
use quorate_base::types::{ErrorKind, NODE_MAINTENANCE, SERVICE_MAINTENANCE};
use quorate_http::{AutopilotStateJson, Client, ClientError, Seen, WhyJson};
use quorate_state::SERF_HEALTH;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::connect::AgentOptions;
use super::fleet::{self, Row};
use super::format::{Format, print_json};
use super::out::sanitize_line;
use super::{DONE, Failure, NOT_READY, World, why};

/// How many failing checks are listed.
const CHECKS_SHOWN: usize = 10;
/// How many characters of a long output are shown from each end. A request names its failure at the
/// start, and a script at the end.
const OUTPUT_END: usize = 120;
/// How long the servers may take while the agent is not ready. Without a leader they would hold a
/// request for seconds, and this command is needed most then.
const PATIENCE: Duration = Duration::from_millis(400);

/// An agent that cannot start sends no report, so only its machine has the cause.
const NOT_LIVE_ADVICE: &str = "On the machine of an agent that is not live, `systemctl status quorate` \
    shows why it has stopped. If it runs, `quorate status` there shows why gossip does not reach it.";

/// Show the leader, how many servers may fail, failing checks and all agents' warnings
///
/// Exits with code 2 if the agent is not ready. The token needs operator:read, and node:read and
/// agent:read for each agent that it should show.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate status -node=web-1")]
pub(super) struct Status {
    /// Show only the warnings of this node, and its failing checks with their whole output
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    #[command(flatten)]
    format: Format,
    #[command(flatten)]
    agent: AgentOptions,
}

/// A health check, as the API lists it.
#[derive(Default, Serialize, serde::Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Check {
    pub(super) node: String,
    name: String,
    status: String,
    output: String,
    pub(super) notes: String,
    #[serde(rename = "CheckID")]
    pub(super) id: String,
    #[serde(rename = "ServiceID")]
    pub(super) service_id: String,
    pub(super) service_name: String,
}

/// What the servers have answered, or why each part is unknown.
struct Cluster {
    state: Result<AutopilotStateJson, String>,
    critical: Result<Vec<Check>, String>,
    warning: Result<Vec<Check>, String>,
    backups: Result<Report, String>,
    fleet: Result<FleetOverview, String>,
}

impl Status {
    pub(super) async fn run(self, world: &mut World) -> Result<u8, Failure> {
        let client = self.agent.client(&world.env)?;
        let done = CancellationToken::new();
        let (report, cluster) = tokio::join!(
            watch_agent(&client, &done),
            Box::pin(Cluster::fetch(&client, self.node.as_deref(), &done))
        );
        let report = report.map_err(Failure::context("Error querying agent"))?;
        let code = if report.ready { DONE } else { NOT_READY };
        if self.format.is_json() {
            print_json(&cluster.to_json(&report), world)?;
            return Ok(code);
        }
        let mut rows = match &self.node {
            Some(node) => cluster.node_rows(node),
            None => [agent_rows(&report), cluster.leader_rows(&report)].concat(),
        };
        rows.extend(cluster.check_rows(&report, self.node.is_some()));
        for (label, text) in rows {
            world.out.line(sanitize_line(&format!("{label:<9}{text}")));
        }
        Ok(code)
    }
}

/// The findings of the agent that answers. They need no leader.
fn agent_rows(report: &WhyJson) -> Vec<Row> {
    let mut rows = vec![("Agent", why::headline(report))];
    if !report.ready {
        rows.extend(to_do(&report.advice));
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
    if !report.protection.is_empty() {
        rows.push(("Security", report.protection.clone()));
    }
    if !report.open_api.is_empty() {
        let addresses = report.open_api.join(", ");
        let text = format!("open: whoever reaches {addresses} can read and write without a token");
        rows.push(("Access", text));
    }
    rows
}

/// Reads the agent's report until the servers have answered. If the agent is not ready, or loses its
/// leader meanwhile, this ends the wait for them.
async fn watch_agent(client: &Client, done: &CancellationToken) -> Result<WhyJson, ClientError> {
    let _ends_the_wait = done.clone().drop_guard();
    loop {
        let pause = sleep(PATIENCE);
        let report: WhyJson = client.get_json("/v1/agent/why", &[]).await?;
        if done.run_until_cancelled(pause).await.is_none() || !report.ready {
            return Ok(report);
        }
    }
}

impl Cluster {
    async fn fetch(client: &Client, node: Option<&str>, done: &CancellationToken) -> Self {
        // Any server may list the checks, so that they also show while there is no leader.
        let any_server = [("stale", "")];
        let only = [("node", node.unwrap_or_default())];
        let (state, critical, warning, backups, fleet) = tokio::join!(
            until(done, client.get_json("/v1/operator/autopilot/state", &[])),
            until(
                done,
                client.get_json("/v1/health/state/critical", &any_server)
            ),
            until(
                done,
                client.get_json("/v1/health/state/warning", &any_server)
            ),
            until(done, client.get_json("/v1/operator/backups", &[])),
            until(done, client.get_json("/v1/operator/fleet", &only)),
        );
        done.cancel();
        Self {
            state,
            critical: critical.map(|checks| of_node(checks, node)),
            warning: warning.map(|checks| of_node(checks, node)),
            backups,
            fleet,
        }
    }

    fn to_json(&self, agent: &WhyJson) -> Value {
        json!({
            "Agent": agent,
            "Servers": or_error(&self.state),
            "Backups": or_error(&self.backups),
            "Fleet": or_error(&self.fleet),
            "CriticalChecks": or_error(&self.critical),
            "WarningChecks": or_error(&self.warning),
        })
    }

    fn node_rows(&self, node: &str) -> Vec<Row> {
        let (fleet, notes) = match &self.fleet {
            Ok(fleet) if fleet.running.agents == 0 && fleet.left.count > 0 => {
                return vec![("Node", format!("{node} has left, and has not returned"))];
            }
            Ok(fleet) => (&fleet.running, &fleet.notes),
            Err(error) => return vec![("Node", format!("unknown: {error}"))],
        };
        let problems = fleet::problem_rows(fleet, node, &[]);
        let verdict = match (fleet.versions.keys().next(), problems.is_empty()) {
            (Some(version), true) => format!("{node} runs {version}, and reports no warning"),
            (Some(version), false) => format!("{node} runs {version}"),
            (None, false) => format!("{node} runs, but gossip does not reach it"),
            (None, true) if fleet.filtered => {
                format!("unknown: no running agent that this token may read is named {node}")
            }
            (None, true) => format!("unknown: no running agent is named {node}"),
        };
        [vec![("Node", verdict)], problems, fleet::note_rows(notes)].concat()
    }

    /// The servers, the backups and the warnings of all agents.
    fn leader_rows(&self, agent: &WhyJson) -> Vec<Row> {
        let mut rows = match &self.state {
            Ok(state) => servers(state),
            Err(error) => {
                let text = format!("unknown, as are their backups and warnings: {error}");
                return vec![("Servers", text)];
            }
        };
        match &self.backups {
            Ok(backups) => rows.extend(backups.destinations.iter().map(backup)),
            Err(error) => rows.push(("Backup", format!("unknown: {error}"))),
        }
        let shown: Vec<_> = agent
            .other_findings()
            .map(|own| own.code.as_str())
            .collect();
        match &self.fleet {
            Ok(fleet) => {
                rows.extend(fleet::version_rows(&fleet.running));
                rows.extend(fleet::left_row(&fleet.left));
                rows.extend(fleet::problem_rows(&fleet.running, &agent.node, &shown));
                rows.extend(fleet::note_rows(&fleet.notes));
            }
            Err(error) => rows.push(("Agents", format!("unknown, as are their warnings: {error}"))),
        }
        rows
    }

    fn check_rows(&self, agent: &WhyJson, shows_whole: bool) -> Vec<Row> {
        let unknown = |why: &str| vec![("Checks", format!("unknown: {why}"))];
        let seen = Seen::so_far();
        let hidden = if seen.is_filtered {
            "ACLs hide failing checks from this token"
        } else {
            "no token"
        };
        match (&self.critical, &self.warning) {
            _ if !agent.formed => unknown("the agent is in no cluster"),
            (Err(error), _) | (_, Err(error)) => unknown(error),
            (Ok(critical), Ok(warning)) => {
                let count = count_checks(critical, warning);
                let mut rows = if seen.may_hide() {
                    unknown(hidden)
                } else if agent.ready {
                    vec![("Checks", count)]
                } else {
                    unknown(&format!(
                        "the agent is not ready; one server last knew {count}"
                    ))
                };
                rows.extend(failing_checks(critical, warning, shows_whole));
                rows
            }
        }
    }
}

fn of_node(mut checks: Vec<Check>, node: Option<&str>) -> Vec<Check> {
    checks.retain(|check| node.is_none_or(|node| node.eq_ignore_ascii_case(&check.node)));
    checks
}

fn or_error(part: &Result<impl Serialize, String>) -> Value {
    match part {
        Ok(part) => json!(part),
        Err(error) => json!({"Error": error}),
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
            ClientError::Status { status: 403, body, .. } if body == ErrorKind::UnknownToken.message("") => {
                "the servers do not know this token; an agent's recovery token shows only that agent".to_owned()
            }
            ClientError::Status { body, .. } if !body.is_empty() => body,
            error => error.to_string(),
        })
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

fn count_checks(critical: &[Check], warning: &[Check]) -> String {
    let count = format!("{} critical, {} warning", critical.len(), warning.len());
    let is_planned =
        |check: &&Check| check.id == NODE_MAINTENANCE || check.id.starts_with(SERVICE_MAINTENANCE);
    match critical.iter().filter(is_planned).count() {
        0 => count,
        planned => format!("{count}; {planned} for maintenance"),
    }
}

fn failing_checks(critical: &[Check], warning: &[Check], shows_whole: bool) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut failing = critical.iter().chain(warning);
    for check in failing.by_ref().take(CHECKS_SHOWN) {
        let service = match check.service_name.as_str() {
            "" => String::new(),
            name if name == check.service_id => format!(", service {name}"),
            name => format!(", service {name} ({})", check.service_id),
        };
        let line = format!(
            "{} on {}{service}: {}: {}",
            check.status,
            check.node,
            check.name,
            output_line(check, shows_whole)
        );
        rows.push(("", line));
    }
    match failing.count() {
        0 => {}
        more => rows.push(("", format!("and {more} more; the web page lists them all"))),
    }
    if critical.iter().any(|check| check.id == SERF_HEALTH) {
        rows.extend(to_do(NOT_LIVE_ADVICE));
    }
    rows
}

/// A check's output on one line. Maintenance has its reason in the notes.
fn output_line(check: &Check, shows_whole: bool) -> String {
    let text = [&check.output, &check.notes]
        .into_iter()
        .find(|text| !text.is_empty());
    let text = fleet::single_spaced(text.map_or("no result yet, or an empty one", String::as_str));
    let head = text.char_indices().nth(OUTPUT_END).map(|(at, _)| at);
    let tail = text.char_indices().nth_back(OUTPUT_END).map(|(at, _)| at);
    match head.zip(tail) {
        Some((head, tail)) if head < tail && !shows_whole => {
            format!("{} [...] {}", text.split_at(head).0, text.split_at(tail).1)
        }
        _ => text,
    }
}
