//! `/v1/coordinate/`: network coordinates, from which round-trip times are estimated.

use quorate_api::{Consistency, Options, query};
use quorate_base::types::{Coordinate, MemberStatus, Real};
use quorate_state::Command;
use serde::{Deserialize, Serialize};

use super::catalog::write;
use crate::listing;
use crate::server::endpoint::Context;
use crate::server::reply::{HandlerResult, Refusal, Reply};
use crate::server::request::ApiRequest;

/// The distance of a silent datacenter: farther than any that answers.
const SILENT: std::time::Duration = std::time::Duration::from_secs(10);

/// How many dimensions Consul's coordinates have.
const DIMENSIONS: usize = 8;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct CoordinateJson {
    vec: Vec<f64>,
    error: f64,
    adjustment: f64,
    height: f64,
}

impl Default for CoordinateJson {
    fn default() -> Self {
        Coordinate::initial().into()
    }
}

impl From<Coordinate> for CoordinateJson {
    fn from(it: Coordinate) -> Self {
        Self {
            vec: it.vec.iter().map(|number| number.0).collect(),
            error: it.error.0,
            adjustment: it.adjustment.0,
            height: it.height.0,
        }
    }
}

impl From<&CoordinateJson> for Coordinate {
    fn from(it: &CoordinateJson) -> Self {
        Self {
            vec: it.vec.iter().copied().map(Real).collect(),
            error: Real(it.error),
            adjustment: Real(it.adjustment),
            height: Real(it.height),
        }
    }
}

/// A node with its coordinate.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct NodeCoordinateJson {
    pub node: String,
    segment: String,
    pub coord: CoordinateJson,
}

impl From<(String, Coordinate)> for NodeCoordinateJson {
    fn from((node, coordinate): (String, Coordinate)) -> Self {
        Self {
            node,
            segment: String::new(),
            coord: coordinate.into(),
        }
    }
}

/// This agent's coordinate, for the `Coord` field of `/v1/agent/self`.
pub(super) fn own(context: &Context) -> Option<serde_json::Value> {
    serde_json::to_value(CoordinateJson::from(context.node.coordinate()?)).ok()
}

fn check_enabled(context: &Context) -> Result<(), Refusal> {
    let own = context.node.coordinate().map(drop);
    own.ok_or_else(|| Refusal::unauthorized("Coordinate support disabled"))
}

/// Lists the servers' network coordinates, grouped by datacenter. The own servers have their LAN
/// coordinates. The others have the round-trip time from here as their height.
pub(crate) async fn datacenters(context: Context, request: ApiRequest) -> HandlerResult {
    check_enabled(&context)?;
    // A stale read is enough, because distances are only estimates.
    let options = Options {
        consistency: Consistency::Stale,
        ..Options::default()
    };
    let found = listing::read_with(&context, query::coordinates(None), options).await?;
    let stored = found.value()?;
    let own = |name: &str| Some(stored.iter().find(|(node, _)| node == name)?.1.clone());
    let mut shown = Vec::new();
    for listed in context.node.wan().datacenters().await? {
        let far = (listed.name != context.own.datacenter).then(|| Coordinate {
            height: Real(listed.round_trip.unwrap_or(SILENT).as_secs_f64()),
            ..Coordinate::initial()
        });
        let servers = listed.servers.iter();
        let servers = servers.filter(|it| it.status != MemberStatus::Left);
        let coordinates = servers.map(|member| {
            let name = member.info.name.to_string();
            let coordinate = far.clone().or_else(|| own(&name));
            NodeCoordinateJson::from((name, coordinate.unwrap_or_else(Coordinate::initial)))
        });
        shown.push(serde_json::json!({
            "Datacenter": listed.name,
            "AreaID": "wan",
            "Coordinates": coordinates.collect::<Vec<_>>(),
        }));
    }
    Reply::json(&request.params, &shown)
}

/// The coordinates of all nodes that have one.
pub(crate) async fn nodes(context: Context, request: ApiRequest) -> HandlerResult {
    list(context, request, None).await
}

/// Returns the network coordinate of the node named in the URL path. Responds with 404 if the node
/// has no coordinate.
pub(crate) async fn node(context: Context, request: ApiRequest) -> HandlerResult {
    let node = request.rest.clone();
    list(context, request, Some(node)).await
}

async fn list(context: Context, request: ApiRequest, node: Option<String>) -> HandlerResult {
    check_enabled(&context)?;
    let is_one = node.is_some();
    let found = listing::read(&context, &request, query::coordinates(node)).await?;
    if is_one && found.value()?.is_empty() {
        return Ok(Reply::nothing());
    }
    listing::reply(&context, &request, &found, |all, json| {
        json.list(all, |one| NodeCoordinateJson::from(one.clone()))
    })
    .await
}

/// Writes the coordinate of a node.
pub(crate) async fn update(context: Context, request: ApiRequest) -> HandlerResult {
    check_enabled(&context)?;
    let mut body = request.read_object().await?;
    let node = body.text("Node")?;
    let given = body.take("Coord").unwrap_or_default();
    let given: CoordinateJson =
        serde_json::from_value(given).map_err(|error| Refusal::decode(&error))?;
    if given.vec.len() != DIMENSIONS {
        return Err(Refusal::failed("incompatible coordinate dimensionality"));
    }
    let coordinate = Coordinate::from(&given);
    write(&context, Command::SetCoordinates(vec![(node, coordinate)])).await?;
    Ok(Reply::empty())
}
