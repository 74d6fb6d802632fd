//! `operator usage instances`: counts services, their instances, and nodes.

use std::collections::BTreeMap;

use quorate_http::{Client, ClientError};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::cli::connect::ReadOptions;
use crate::cli::format::{Format, print_json};
use crate::cli::table::with_head;
use crate::cli::{Failure, World};

/// Count services, their instances, and nodes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate operator usage instances")]
pub(in crate::cli) struct Instances {
    /// Count only ordinary services, which Consul calls billable
    #[arg(long, conflicts_with = "connect")]
    billable: bool,

    /// Count only service mesh proxies and gateways
    #[arg(long)]
    connect: bool,

    /// Count in every datacenter
    #[arg(long)]
    all_datacenters: bool,

    #[command(flatten)]
    format: Format,

    #[command(flatten)]
    read: ReadOptions,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Report {
    usage: BTreeMap<String, Counts>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Counts {
    #[serde(default)]
    nodes: usize,
    services: usize,
    service_instances: usize,
    billable_service_instances: usize,
    connect_service_instances: BTreeMap<String, usize>,
}

impl Instances {
    /// Prints the usage counts. The leader answers the query, unless `-stale` allows any server to
    /// answer.
    pub(in crate::cli) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.read.agent.client(&world.env)?;
        let report = self.fetch(&client).await;
        let report = report.map_err(Failure::context("Error fetching usage"))?;
        if self.format.is_json() {
            return print_json(&report, world);
        }
        let mut parts = Vec::new();
        for (datacenter, counts) in report.usage {
            let billable = counts.billable_service_instances;
            if !self.connect {
                parts.push(format!(
                    "Billable Service Instances Total: {billable}\n\
                     {datacenter} Billable Service Instances: {billable}"
                ));
                let services = [(counts.services.to_string(), billable)];
                parts.push(table(
                    "Billable Services",
                    ["Services", "Service instances"],
                    services,
                ));
                parts.push(table(
                    "Nodes",
                    ["Datacenter", "Count"],
                    [(datacenter, counts.nodes)],
                ));
            }
            if !self.billable {
                let kinds = counts.connect_service_instances;
                parts.push(table(
                    "Connect Services",
                    ["Type", "Service instances"],
                    kinds,
                ));
            }
        }
        world.out.line(parts.join("\n\n"));
        Ok(())
    }

    async fn fetch(&self, client: &Client) -> Result<Report, ClientError> {
        let mut params = self.read.params();
        params.retain(|(name, _)| *name != "dc");
        params.extend(self.all_datacenters.then_some(("global", "true")));
        let mut report: Report = client.get_json("/v1/operator/usage", &params).await?;
        for (datacenter, counts) in &mut report.usage {
            let params = [&params[..], &[("dc", datacenter.as_str())]].concat();
            let nodes: Vec<IgnoredAny> = client.get_json("/v1/catalog/nodes", &params).await?;
            counts.nodes = nodes.len();
        }
        Ok(report)
    }
}

fn table(
    title: &str,
    head: [&str; 2],
    counts: impl IntoIterator<Item = (String, usize)>,
) -> String {
    let row = |(name, count): (String, usize)| [name, count.to_string()];
    let lines = with_head(head, counts.into_iter().map(row));
    format!("{title}\n{}", lines.join("\n"))
}
