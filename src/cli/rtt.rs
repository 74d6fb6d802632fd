//! `rtt`: estimates the round-trip time between two nodes from their network coordinates.

use quorate_base::types::Coordinate;
use quorate_http::{Client, ClientError, NodeCoordinateJson, SelfJson};
use serde::Deserialize;

use super::connect::AgentOptions;
use super::{Failure, World};

/// Estimate the round-trip time between two nodes
///
/// A node has a coordinate about ten seconds after it starts, or later in a large cluster.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate rtt web-1 db-1")]
pub(super) struct Rtt {
    /// One or two node names; the second defaults to the agent's own node
    #[arg(value_name = "NODE")]
    nodes: Vec<String>,

    /// Compare servers, named as NODE.DATACENTER
    #[arg(long)]
    wan: bool,

    #[command(flatten)]
    agent: AgentOptions,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Area {
    datacenter: String,
    coordinates: Vec<NodeCoordinateJson>,
}

impl Rtt {
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let ([first] | [first, _]) = self.nodes.as_slice() else {
            return Err(Failure::misuse("One or two node names must be specified"));
        };
        if self.wan && !self.nodes.iter().all(|name| name.contains('.')) {
            let text = "Node names must be specified as <node name>.<datacenter> with -wan";
            return Err(Failure::new(text));
        }
        let client = self.agent.client(&world.env)?;
        let second = self.second(&client).await;
        let second = second.map_err(Failure::context("Unable to look up agent info"))?;
        let known = self.coordinates(&client).await;
        let known = known.map_err(Failure::context("Error getting coordinates"))?;
        let find = |name: &str| {
            let found = known.iter().find(|it| it.node.eq_ignore_ascii_case(name));
            let missing = || Failure::new(format!("Could not find a coordinate for node {name:?}"));
            found
                .map(|it| Coordinate::from(&it.coord))
                .ok_or_else(missing)
        };
        let Some(rtt) = find(first)?.distance(&find(&second)?) else {
            return Err(Failure::new("The two coordinates cannot be compared"));
        };
        let (ms, pool) = (
            rtt.as_secs_f64() * 1e3,
            if self.wan { "WAN" } else { "LAN" },
        );
        world.out.line(format!(
            "Estimated {first} <-> {second} rtt: {ms:.3} ms (using {pool} coordinates)"
        ));
        Ok(())
    }

    async fn second(&self, client: &Client) -> Result<String, ClientError> {
        if let Some(name) = self.nodes.get(1) {
            return Ok(name.clone());
        }
        let SelfJson { config, .. } = client.get_json("/v1/agent/self", &[]).await?;
        if self.wan {
            return Ok(format!("{}.{}", config.node_name, config.datacenter));
        }
        Ok(config.node_name)
    }

    async fn coordinates(&self, client: &Client) -> Result<Vec<NodeCoordinateJson>, ClientError> {
        if !self.wan {
            return client.get_json("/v1/coordinate/nodes", &[]).await;
        }
        let areas: Vec<Area> = client.get_json("/v1/coordinate/datacenters", &[]).await?;
        let mut servers = Vec::new();
        for area in areas {
            for mut server in area.coordinates {
                server.node = format!("{}.{}", server.node, area.datacenter);
                servers.push(server);
            }
        }
        Ok(servers)
    }
}
