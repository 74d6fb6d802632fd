//! `operator limits`: shows who uses the servers, and sets the quota and the rates of callers.

use std::num::NonZeroU32;

use quorate_api::limits::{AgentReport, Prefix, Report, quota_warning};
use quorate_base::types::{bytes, short_list};
use quorate_http::Client;
use quorate_state::limits::quota::Thresholds;
use serde_json::json;

use crate::cli::connect::ServerOptions;
use crate::cli::format::{Format, print_json};
use crate::cli::table::with_head;
use crate::cli::{Failure, World};

const LIMITS: &str = "/v1/operator/limits";

/// Show the quota of the state, the largest prefixes, the busiest callers and their limits
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate operator limits show")]
pub(in crate::cli) struct Show {
    #[command(flatten)]
    format: Format,

    #[command(flatten)]
    server: ServerOptions,
}

/// Set the quota of the state, or limit the requests of one token or node
///
/// The rates of a token or node are replaced together, so give neither to remove its limit.
#[derive(Debug, clap::Args)]
#[command(
    group = clap::ArgGroup::new("what").required(true).args(["quota", "accessor_id", "node"]),
    after_help = "Examples:\n  quorate operator limits set -quota=2GiB\n  \
        quorate operator limits set -node=web1 -write-rate=10"
)]
pub(in crate::cli) struct Set {
    /// Memory that the state may take, such as 512MiB; auto is a quarter of the smallest server's
    #[arg(long, value_name = "SIZE", value_parser = quota, conflicts_with_all = ["read_rate", "write_rate"])]
    quota: Option<usize>,

    /// Accessor ID of the token to limit, or * for each token without a limit of its own
    #[arg(long, value_name = "ID")]
    accessor_id: Option<String>,

    /// Name of the node to limit, or * for each node without a limit of its own
    #[arg(long, value_name = "NAME")]
    node: Option<String>,

    /// Reads per second at each server
    #[arg(long, value_name = "COUNT", value_parser = rate)]
    read_rate: Option<NonZeroU32>,

    /// Writes per second
    #[arg(long, value_name = "COUNT", value_parser = rate)]
    write_rate: Option<NonZeroU32>,

    #[command(flatten)]
    server: ServerOptions,
}

/// The API takes 0 for `auto`.
fn quota(text: &str) -> Result<usize, &'static str> {
    let size = || bytes::parse(text).filter(|it| *it > 0);
    (text == "auto")
        .then_some(0)
        .or_else(size)
        .ok_or("use auto, or a size such as 512MiB or 2GiB")
}

fn rate(text: &str) -> Result<NonZeroU32, &'static str> {
    let hint = "use a whole number from 1; to remove the limit, leave the flag out";
    text.parse().ok().ok_or(hint)
}

impl Set {
    pub(in crate::cli) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let body = match self.quota {
            Some(quota) => json!({ "Quota": quota }),
            None => json!({
                "AccessorID": self.accessor_id,
                "Node": self.node,
                "ReadRate": self.read_rate,
                "WriteRate": self.write_rate,
            }),
        };
        let (client, params) = (self.server.agent.client(&world.env)?, self.server.params());
        let before = match self.quota {
            Some(_) => fetch(&client, &params).await,
            None => None,
        };
        let response = client
            .put(LIMITS, "", &params, body.to_string().into())
            .await;
        response.map_err(Failure::context("Error setting the limit"))?;
        world.out.line("Limits updated");
        if let Some(before) = before
            && let Some(after) = fetch(&client, &params).await
        {
            let [old, new, used] = [before.quota, after.quota, after.bytes].map(bytes::format);
            world.out.problem(format!(
                "The quota was {old}, and is now {new}. The state takes {used}."
            ));
            warn(&after, world);
        }
        Ok(())
    }
}

/// The report for a command that has to succeed without it.
async fn fetch(client: &Client, params: &[(&str, &str)]) -> Option<Report> {
    client.get_json(LIMITS, params).await.ok()
}

fn warn(report: &Report, world: &mut World) {
    if let Some(warning) = quota_warning(report.bytes, report.quota) {
        world.out.problem(warning);
    }
}

impl Show {
    pub(in crate::cli) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.server.agent.client(&world.env)?;
        let report = client.get_json(LIMITS, &self.server.params()).await;
        let report: AgentReport = report.map_err(Failure::context("Error reading the limits"))?;
        if self.format.is_json() {
            return print_json(&report, world);
        }
        let refused = report
            .refused_by_agent
            .into_iter()
            .map(|(rule, count)| [rule, count.to_string()]);
        let report = report.servers;
        world.out.lines(lines(&report));
        world
            .out
            .lines(table(["Rule", "RefusedByThisAgent"], refused));
        warn(&report, world);
        if !report.silent_servers.is_empty() {
            let names = short_list(&report.silent_servers);
            world.out.problem(format!(
                "Warning: these servers did not report their callers: {names}"
            ));
        }
        Ok(())
    }
}

/// Why the quota has its size.
const fn origin(report: &Report) -> &'static str {
    if report.quota_is_set {
        "set by an operator"
    } else if report.quota > report.memory / 4 {
        "not lowered for that server, because the state was too large when it joined"
    } else {
        "a quarter of that"
    }
}

fn lines(report: &Report) -> Vec<String> {
    let [used, quota, memory] = [report.bytes, report.quota, report.memory].map(bytes::format);
    let size = bytes::format;
    let parts = report
        .parts
        .iter()
        .map(|it| [it.part.as_str().to_owned(), size(it.bytes), size(it.limit)]);
    let prefixes = report
        .prefixes
        .iter()
        .map(|it| [it.name.clone(), it.keys.to_string(), size(it.bytes)]);
    let slash_note = report.prefixes.iter().find_map(Prefix::slash_note);
    let callers = report.callers.iter().map(|it| {
        let [requests, refused] = [it.requests, it.refused].map(|it| it.to_string());
        [
            or_dash(&it.accessor),
            it.node.clone(),
            requests,
            refused,
            size(it.bytes_written),
            size(it.bytes_read),
        ]
    });
    let rates = report.rates.iter().map(|it| {
        let [reads, writes] =
            [it.reads, it.writes].map(|it| it.map_or_else(|| "-".to_owned(), |it| it.to_string()));
        [format!("{:?}", it.subject), it.name.clone(), reads, writes]
    });
    [
        vec![
            format!("State:   {used}"),
            format!(
                "Memory:  {memory} on the smallest server, {}",
                report.smallest_server
            ),
            format!("Quota:   {quota}, {}", origin(report)),
        ],
        table(["Part", "Size", "Limit"], parts),
        table(["Prefix", "Keys", "Size"], prefixes),
        Vec::from_iter(slash_note.map(str::to_owned)),
        additions(report),
        table(
            [
                "AccessorID",
                "Node",
                "Requests",
                "Refused",
                "Written",
                "Read",
            ],
            callers,
        ),
        table(["Limited", "Name", "ReadRate", "WriteRate"], rates),
    ]
    .concat()
}

fn or_dash(accessor: &str) -> String {
    if accessor.is_empty() { "-" } else { accessor }.to_owned()
}

fn additions(report: &Report) -> Vec<String> {
    let least = Thresholds::new(report.quota).top_writer_bytes();
    let rows = report.additions.iter().map(|addition| {
        [
            or_dash(&addition.accessor),
            addition.node.clone(),
            addition.part.as_str().to_owned(),
            bytes::format(addition.bytes),
            (addition.bytes >= least).to_string(),
        ]
    });
    table(
        ["AccessorID", "Node", "Part", "AddedLately", "TopWriter"],
        rows,
    )
}

/// An empty line and a table, unless it has no rows.
fn table<const N: usize>(head: [&str; N], rows: impl Iterator<Item = [String; N]>) -> Vec<String> {
    let lines = with_head(head, rows);
    if lines.len() == 1 {
        return Vec::new();
    }
    [vec![String::new()], lines].concat()
}
