//! `catalog`: nodes and services in the catalog.

use std::collections::BTreeMap;

use quorate_base::types::join_with;
use quorate_http::{Client, ClientError, Got};
use serde::{Deserialize, Serialize};

use super::connect::ReadOptions;
use super::format::{Format, print_json};
use super::table::columns;
use super::values::read_data;
use super::{Failure, World};

/// Printed if a list is empty.
const NO_NODES: &str = "No nodes match the given query - try expanding your search.";
const NO_SERVICES: &str = "No services match the given query - try expanding your search.";

/// Maximum size of a filter that is read from a file; more than the URL of a request may hold.
const FILTER_BYTES_MAX: u64 = 1 << 20;

/// How many characters of a node ID are shown without `-detailed`.
const ID_SHOWN: usize = 8;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Catalog {
    Datacenters(Datacenters),
    Nodes(Nodes),
    Services(Services),
}

/// List the datacenters
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate catalog datacenters")]
pub(super) struct Datacenters {
    #[command(flatten)]
    format: Format,

    #[command(flatten)]
    read: ReadOptions,
}

/// List the nodes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate catalog nodes -service=web")]
pub(super) struct Nodes {
    /// Show the full ID, all addresses and the metadata
    #[arg(long)]
    detailed: bool,

    /// Show only nodes that match this expression, such as 'Meta.rack == a'; @FILE reads it from a
    /// file, and - from standard input
    #[arg(long, value_name = "EXPRESSION")]
    filter: Option<String>,

    /// Sort by round-trip time from this node; _agent means the agent's own node
    #[arg(long, value_name = "NODE")]
    near: Option<String>,

    /// Show only nodes with this metadata; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    node_meta: Vec<String>,

    /// Show only nodes with an instance of this service
    #[arg(long, value_name = "NAME")]
    service: Option<String>,

    #[command(flatten)]
    format: Format,

    #[command(flatten)]
    read: ReadOptions,
}

/// List the services
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate catalog services -tags")]
pub(super) struct Services {
    /// Show only services on this node
    #[arg(long, value_name = "NAME")]
    node: Option<String>,

    /// Show only services on nodes with this metadata; may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    node_meta: Vec<String>,

    /// Show each service's tags
    #[arg(long)]
    tags: bool,

    #[command(flatten)]
    format: Format,

    #[command(flatten)]
    read: ReadOptions,
}

/// A node in the catalog. This type decodes entries of two API responses: the list of nodes, and
/// the list of a service's instances.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Node {
    #[serde(rename = "ID")]
    id: String,
    #[serde(rename = "Node")]
    name: String,
    address: String,
    datacenter: String,
    tagged_addresses: Option<BTreeMap<String, String>>,
    #[serde(default, alias = "NodeMeta")]
    meta: Option<BTreeMap<String, String>>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct NodeServices {
    services: BTreeMap<String, NodeService>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct NodeService {
    service: String,
    tags: Vec<String>,
}

impl Catalog {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        match self {
            Self::Datacenters(all) => all.run(world).await,
            Self::Nodes(nodes) => nodes.run(world).await,
            Self::Services(services) => services.run(world).await,
        }
    }
}

impl Datacenters {
    async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.read.agent.client(&world.env)?;
        let got = client
            .get("/v1/catalog/datacenters", "", &self.read.params())
            .await;
        let names: Vec<String> = read(got, "datacenters")?;
        self.format.print(&names, names.clone(), world)
    }
}

impl Nodes {
    async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.read.agent.client(&world.env)?;
        let meta = with_colons(&self.node_meta);
        let filter = self.filter.as_deref().unwrap_or_default();
        let filter = read_data(filter, FILTER_BYTES_MAX, world)?;
        let filter = String::from_utf8(filter).map_err(Failure::context("Invalid filter"))?;
        let mut params = self.read.params();
        params.extend((!filter.is_empty()).then_some(("filter", filter.as_str())));
        params.extend(self.near.as_deref().map(|node| ("near", node)));
        params.extend(meta.iter().map(|pair| ("node-meta", pair.as_str())));
        let got = match self.service.as_ref().filter(|name| !name.is_empty()) {
            Some(name) => client.get("/v1/catalog/service/", name, &params).await,
            None => client.get("/v1/catalog/nodes", "", &params).await,
        };
        let mut nodes: Vec<Node> = read(got, "nodes")?;
        nodes.dedup_by(|one, other| one.name == other.name);
        if self.format.is_json() {
            return print_json(&nodes, world);
        }
        if nodes.is_empty() {
            world.out.problem(NO_NODES);
            return Ok(());
        }
        let mut heads = vec!["Node", "ID", "Address", "DC"];
        if self.detailed {
            heads.extend(["TaggedAddresses", "Meta"]);
        }
        let mut rows = vec![heads.into_iter().map(str::to_owned).collect()];
        rows.extend(nodes.into_iter().map(|node| self.row(node)));
        world.out.lines(columns(&rows));
        Ok(())
    }

    fn row(&self, node: Node) -> Vec<String> {
        let mut id = node.id;
        if !self.detailed {
            id = id.chars().take(ID_SHOWN).collect();
        }
        let mut row = vec![node.name, id, node.address, node.datacenter];
        if self.detailed {
            row.extend(
                [node.tagged_addresses, node.meta].map(|pairs| listed(&pairs.unwrap_or_default())),
            );
        }
        row
    }
}

impl Services {
    async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.read.agent.client(&world.env)?;
        let services = self.find(&client).await?;
        if self.format.is_json() {
            return print_json(&services, world);
        }
        if services.is_empty() {
            world.out.problem(NO_SERVICES);
            return Ok(());
        }
        let mut rows = Vec::new();
        for (name, tags) in services {
            let tags = self.tags.then(|| tags.join(","));
            rows.push(vec![name, tags.unwrap_or_default()]);
        }
        for line in columns(&rows) {
            world.out.line(line.trim_end());
        }
        Ok(())
    }

    async fn find(&self, client: &Client) -> Result<BTreeMap<String, Vec<String>>, Failure> {
        let mut params = self.read.params();
        let Some(node) = self.node.as_ref().filter(|name| !name.is_empty()) else {
            let meta = with_colons(&self.node_meta);
            params.extend(meta.iter().map(|pair| ("node-meta", pair.as_str())));
            let got = client.get("/v1/catalog/services", "", &params).await;
            return read(got, "services");
        };
        let got = client.get("/v1/catalog/node/", node, &params).await;
        let found: Option<NodeServices> = read(got, "services")?;
        let mut services: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for service in found
            .into_iter()
            .flat_map(|found| found.services.into_values())
        {
            let tags = services.entry(service.service).or_default();
            tags.extend(service.tags);
            tags.sort_unstable();
            tags.dedup();
        }
        Ok(services)
    }
}

fn read<T: serde::de::DeserializeOwned>(
    got: Result<Got, ClientError>,
    what: &str,
) -> Result<T, Failure> {
    let read = got.and_then(|got| got.json());
    read.map_err(|error| Failure::new(format!("Error listing {what}: {error}")))
}

/// Converts `NAME=VALUE` to the `NAME:VALUE` that the API expects.
fn with_colons(pairs: &[String]) -> Vec<String> {
    let pairs = pairs.iter();
    pairs.map(|pair| pair.replacen('=', ":", 1)).collect()
}

fn listed(pairs: &BTreeMap<String, String>) -> String {
    let pairs = pairs.iter().map(|(name, value)| format!("{name}={value}"));
    join_with(pairs, ", ")
}
