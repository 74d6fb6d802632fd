//! `/v1/coordinate/`: network coordinates, from which round-trip times are estimated.

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::catalog::write;
use crate::http::endpoint::Behind;
use crate::http::listing;
use crate::http::reply::{Refusal, Reply};
use crate::http::request::Ask;
use crate::state::{Answer, Command, Query};
use crate::types::{Coordinate, MemberStatus, Real};

type Served = BoxFuture<'static, Result<Reply, Refusal>>;

/// How many dimensions Consul's coordinates have.
const DIMENSIONS: usize = 8;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct CoordinateJson {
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
pub(crate) struct NodeCoordinateJson {
    pub(crate) node: String,
    segment: String,
    pub(crate) coord: CoordinateJson,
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
pub(super) fn own(behind: &Behind) -> Option<serde_json::Value> {
    serde_json::to_value(CoordinateJson::from(behind.node.coordinate()?)).ok()
}

fn check_enabled(behind: &Behind) -> Result<(), Refusal> {
    let own = behind.node.coordinate();
    own.map(drop).ok_or_else(Refusal::no_coordinates)
}

/// Lists server coordinates by datacenter. Only the local datacenter exists, so LAN coordinates are
/// returned in place of WAN coordinates.
pub(in crate::http) fn datacenters(behind: Behind, ask: Ask) -> Served {
    async move {
        check_enabled(&behind)?;
        let stored = listing::coordinates(&behind).await?;
        let datacenter = behind.own.datacenter.clone();
        let members = behind.node.members();
        let servers = members
            .iter()
            .filter(|it| it.says.server().is_some() && it.status != MemberStatus::Left);
        let coordinates = servers.map(|member| {
            let name = member.says.name.to_string();
            let found = stored.iter().find(|(node, _)| *node == name).cloned();
            found
                .unwrap_or_else(|| (name, Coordinate::initial()))
                .into()
        });
        let coordinates: Vec<NodeCoordinateJson> = coordinates.collect();
        let shown = serde_json::json!([{
            "Datacenter": datacenter.as_str(),
            "AreaID": "wan",
            "Coordinates": coordinates,
        }]);
        Reply::json(&ask.params, &shown)
    }
    .boxed()
}

/// The coordinates of all nodes that have one.
pub(in crate::http) fn nodes(behind: Behind, ask: Ask) -> Served {
    list(behind, ask, None).boxed()
}

/// The coordinate of the node in the path; 404 if it has none.
pub(in crate::http) fn node(behind: Behind, ask: Ask) -> Served {
    let node = ask.rest.clone();
    list(behind, ask, Some(node)).boxed()
}

async fn list(behind: Behind, ask: Ask, node: Option<String>) -> Result<Reply, Refusal> {
    check_enabled(&behind)?;
    let is_one = node.is_some();
    let (answer, found) = listing::read(&behind, &ask, Query::Coordinates { node }).await?;
    let Answer::Coordinates(coordinates) = answer else {
        return Err(Refusal::mismatch());
    };
    if is_one && coordinates.is_empty() {
        return Ok(Reply::nothing());
    }
    let coordinates = coordinates.into_iter();
    let coordinates: Vec<NodeCoordinateJson> = coordinates.map(NodeCoordinateJson::from).collect();
    found.reply(&ask, &coordinates)
}

/// Writes the coordinate of a node.
pub(in crate::http) fn update(behind: Behind, ask: Ask) -> Served {
    async move {
        check_enabled(&behind)?;
        let mut body = ask.into_object().await?;
        let node = body.text("Node")?;
        let given = body.take("Coord").unwrap_or_default();
        let given: CoordinateJson =
            serde_json::from_value(given).map_err(|error| Refusal::decode(&error))?;
        if given.vec.len() != DIMENSIONS {
            return Err(Refusal::failed("incompatible coordinate dimensionality"));
        }
        let coordinate = Coordinate::from(&given);
        write(&behind, Command::SetCoordinates(vec![(node, coordinate)])).await?;
        Ok(Reply::empty())
    }
    .boxed()
}
