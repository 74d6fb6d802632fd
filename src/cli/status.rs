//! `status`: the leader, the servers, failing checks and the agent's warnings on one screen.

use serde::de::DeserializeOwned;

use super::connect::AgentOptions;
use super::out::sanitize_line;
use super::{DONE, Failure, NOT_READY, World, why};
use crate::api::backups::{Destination, Report};
use crate::http::{AutopilotStateJson, Client, ClientError, WarnedWhyJson};

/// How many failing checks are listed, and how many characters of each one's output.
const CHECKS_SHOWN: usize = 10;
const OUTPUT_SHOWN: usize = 80;

/// Show the leader, how many servers may fail, failing checks and warnings
///
/// Exits with code 2 if the agent is not ready. The leader and the servers need a token with
/// operator:read. The warnings are those of the agent that answers.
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

impl Status {
    pub(super) async fn run(self, world: &mut World) -> Result<u8, Failure> {
        let client = self.agent.client(&world.env)?;
        // Any server may list the checks, so that they also show while there is no leader.
        let any_server = [("stale", "")];
        let (report, state, critical, warning, backups) = tokio::join!(
            fetch::<WarnedWhyJson>(&client, "/v1/agent/why", &[]),
            fetch(&client, "/v1/operator/autopilot/state", &[]),
            fetch::<Vec<Check>>(&client, "/v1/health/state/critical", &any_server),
            fetch::<Vec<Check>>(&client, "/v1/health/state/warning", &any_server),
            fetch::<Report>(&client, "/v1/operator/backups", &[]),
        );
        let report = report.map_err(Failure::context("Error querying agent"))?;
        let mut rows = vec![("Agent", why::headline(&report.why))];
        if !report.why.ready {
            rows.push(("", format!("To do: {}", report.why.advice)));
        }
        match state {
            Ok(state) => rows.extend(servers(&state)),
            Err(error) => rows.push(("Servers", format!("unknown: {error}"))),
        }
        // Whatever hides them has hidden the servers too, and an earlier version has none.
        rows.extend(backups.iter().flat_map(|it| &it.destinations).map(backup));
        match critical.and_then(|critical| Ok((critical, warning?))) {
            Ok((critical, warning)) => rows.extend(checks(&critical, &warning)),
            Err(error) => rows.push(("Checks", format!("unknown: {error}"))),
        }
        for warning in &report.other_findings() {
            rows.push(("Warning", format!("{}: {}", warning.code, warning.line)));
            rows.push(("", format!("To do: {}", warning.advice)));
        }
        for (label, text) in rows {
            world.out.line(sanitize_line(&format!("{label:<9}{text}")));
        }
        Ok(if report.why.ready { DONE } else { NOT_READY })
    }
}

async fn fetch<T: DeserializeOwned>(
    client: &Client,
    path: &str,
    params: &[(&str, &str)],
) -> Result<T, ClientError> {
    client.get(path, "", params).await?.json()
}

fn servers(state: &AutopilotStateJson) -> Vec<(&'static str, String)> {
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

fn backup(at: &Destination) -> (&'static str, String) {
    let age = at.verified.as_ref().map_or_else(
        || "none verified by this leader".to_owned(),
        |it| format!("verified {} s ago", it.age_seconds),
    );
    let error = at.error.as_ref().map(|it| format!("; failing: {it}"));
    let error = error.unwrap_or_default();
    ("Backup", format!("{}: {age}{error}", at.url))
}

fn checks(critical: &[Check], warning: &[Check]) -> Vec<(&'static str, String)> {
    let count = format!("{} critical, {} warning", critical.len(), warning.len());
    let mut rows = vec![("Checks", count)];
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
