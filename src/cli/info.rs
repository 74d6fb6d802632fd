//! The `info` command. It prints an agent's state, and can explain why the agent is not ready.

use std::collections::BTreeMap;
use std::fmt::Display;

use quorate_http::{Client, ClientError, SelfJson, Stats, WhyJson};
use serde::de::DeserializeOwned;

use super::connect::AgentOptions;
use super::format::Format;
use super::live::{Frame, watch};
use super::screen::Part;
use super::{DONE, Failure, NOT_READY, World, why};

const SELF: &str = "/v1/agent/self";
/// The endpoint that reports why an agent is not ready.
const WHY: &str = "/v1/agent/why";

/// Agent statistics that change constantly or with every write. When writing to a pipe or file,
/// `info -watch` prints a line per change. It then omits these statistics, because they would flood
/// the output.
const VOLATILE: [&str; 7] = [
    "applied_index",
    "commit_index",
    "event_queue",
    "fsm_pending",
    "goroutines",
    "last_contact",
    "last_log_index",
];

/// The most important agent statistics, in display order. They must fit in a 24-row terminal. Two
/// rows above them are used to show whether the agent is ready.
const KEY_VALUES: [(&str, &[&str]); 2] = [
    (
        "raft",
        &[
            "state",
            "term",
            "num_peers",
            "last_contact",
            "commit_index",
            "applied_index",
            "last_log_index",
            "latest_configuration",
        ],
    ),
    (
        "serf_lan",
        &[
            "members",
            "failed",
            "left",
            "health_score",
            "refused_key",
            "refused_cluster",
        ],
    ),
];

/// Show the agent's state: roles, raft, gossip, process
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  quorate info -why\n  quorate info -watch")]
pub(super) struct Info {
    /// Explain why the agent is not ready and what to do; exits with code 2 if it is not ready
    #[arg(long)]
    why: bool,

    /// Refresh until interrupted; without a terminal, print one line per change
    #[arg(long, conflicts_with = "format")]
    watch: bool,

    #[command(flatten)]
    format: Format,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Info {
    /// Queries the agent and prints its state. Returns the exit code.
    pub(super) async fn run(self, world: &mut World) -> Result<u8, Failure> {
        let client = self.agent.client(&world.env)?;
        let is_drawn = world.out.is_terminal();
        if self.watch {
            let frame = async || self.frame(&client, is_drawn).await;
            return watch(world, frame).await.map(|()| DONE);
        }
        if !self.why {
            let SelfJson { stats, .. } = fetch(&client, SELF).await?;
            self.format.print(&stats, values(&stats), world)?;
            return Ok(DONE);
        }
        let report: WhyJson = fetch(&client, WHY).await?;
        self.format.print(&report, why::lines(&report), world)?;
        Ok(if report.ready { DONE } else { NOT_READY })
    }

    /// Fetches the agent's state for one refresh of `-watch`.
    async fn frame(&self, client: &Client, is_drawn: bool) -> Result<Frame, Failure> {
        if self.why {
            let report: WhyJson = fetch(client, WHY).await?;
            let findings = report.other_findings().map(|finding| {
                let line = format!("{}: {}", finding.code, finding.line);
                (finding.code.clone(), line)
            });
            let headline = ("why".to_owned(), why::headline(&report));
            return Ok(Frame {
                lines: findings.chain([headline]).collect(),
                parts: vec![text(why::lines(&report))],
            });
        }
        let SelfJson { stats, .. } = fetch(client, SELF).await?;
        if !is_drawn {
            let lines = states(&stats);
            let parts = Vec::new();
            return Ok(Frame { parts, lines });
        }
        let headline = match client.get_json(WHY, &[]).await {
            Ok(why) => vec![why::headline(&why)],
            // Consul has no `/v1/agent/why` endpoint. Skip the readiness summary instead of
            // failing, so that this command also works against a Consul agent.
            Err(ClientError::Status { .. }) => Vec::new(),
            Err(error) => return Err(failure(&error)),
        };
        let parts = vec![text(headline), key_values_first(stats)];
        let lines = BTreeMap::new();
        Ok(Frame { parts, lines })
    }
}

fn failure(error: &ClientError) -> Failure {
    Failure::new(format!("Error querying agent: {error}"))
}

const fn text(lines: Vec<String>) -> Part {
    let indent = why::INDENT;
    Part::Text { lines, indent }
}

async fn fetch<T: DeserializeOwned>(client: &Client, path: &str) -> Result<T, Failure> {
    let decoded = client.get_json(path, &[]).await;
    decoded.map_err(|error| failure(&error))
}

/// Formats the statistics: a heading per group, such as `raft:`, then its `name = value` lines.
fn values(stats: &Stats) -> Vec<String> {
    stats
        .iter()
        .flat_map(|(group, values)| lines(group, values))
        .collect()
}

fn lines(
    group: &str,
    values: impl IntoIterator<Item = (impl Display, impl Display)>,
) -> Vec<String> {
    let mut lines = vec![format!("{group}:")];
    for (name, value) in values {
        lines.push(format!("\t{name} = {value}"));
    }
    lines
}

/// Formats each statistic as a `group.name = value` line, keyed by `group.name`. Skips the
/// statistics that change constantly (`VOLATILE`).
fn states(stats: &Stats) -> BTreeMap<String, String> {
    let mut stable = BTreeMap::new();
    for (group, values) in stats {
        for (name, value) in values {
            if !VOLATILE.contains(&name.as_str()) {
                stable.insert(
                    format!("{group}.{name}"),
                    format!("{group}.{name} = {value}"),
                );
            }
        }
    }
    stable
}

/// Lays out the statistics. The most important ones come first, so that they are visible in a small
/// terminal. The rest follow in the format of [`values`].
fn key_values_first(mut stats: Stats) -> Part {
    let mut first = Vec::new();
    for (group, names) in KEY_VALUES {
        let Some(values) = stats.get_mut(group) else {
            continue;
        };
        let selected = names.iter().filter_map(|name| values.remove_entry(*name));
        first.extend(lines(group, selected));
        if values.is_empty() {
            stats.remove(group);
        }
    }
    first.extend(values(&stats));
    Part::Values(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group(values: &[(&str, &str)]) -> BTreeMap<String, String> {
        let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
        values.iter().map(owned).collect()
    }

    #[test]
    fn watch_omits_volatile_values() {
        let values_of_one = group(&[("goroutines", "80"), ("os", "linux")]);
        let stats = BTreeMap::from([("runtime".to_owned(), values_of_one)]);
        let table = ["runtime:", "\tgoroutines = 80", "\tos = linux"];
        assert_eq!(values(&stats), table);
        let lines: Vec<String> = states(&stats).into_values().collect();
        assert_eq!(lines, ["runtime.os = linux"]);
    }

    #[test]
    fn terminal_lists_raft_and_gossip_first() {
        let stats = BTreeMap::from([
            ("agent".to_owned(), group(&[("checks", "0")])),
            (
                "raft".to_owned(),
                group(&[
                    ("num_peers", "2"),
                    ("protocol_version", "3"),
                    ("state", "Leader"),
                ]),
            ),
            (
                "serf_lan".to_owned(),
                group(&[("failed", "1"), ("members", "4")]),
            ),
        ]);
        let Part::Values(lines) = key_values_first(stats) else {
            panic!("values are cut");
        };
        let wanted = [
            "raft:",
            "\tstate = Leader",
            "\tnum_peers = 2",
            "serf_lan:",
            "\tmembers = 4",
            "\tfailed = 1",
            "agent:",
            "\tchecks = 0",
            "raft:",
            "\tprotocol_version = 3",
        ];
        assert_eq!(lines, wanted);
    }
}
