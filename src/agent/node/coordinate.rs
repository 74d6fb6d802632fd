//! Publishes this agent's network coordinate in the catalog.
//!
//! A coordinate estimates round-trip times to other agents, and changes a little with every gossip
//! probe. The coordinate is written only if it has moved far enough from the catalog's copy. If
//! the coordinate keeps moving, as on an overloaded host, the agent writes less and less often.

use std::time::Duration;

use quorate_base::acl::{ApiCaller, TokenSetting};
use quorate_base::log::debug;
use quorate_base::types::Coordinate;
use quorate_http::{Consistency, Node, NodeError, Read};
use quorate_state::{Answer, Command, Query};
use tokio::time::sleep;

use super::AgentNode;

/// How long the agent waits before it first tries to publish its network coordinate. The coordinate
/// needs about ten gossip probes to become usable.
const FIRST_AFTER: Duration = Duration::from_secs(10);

/// The agent periodically checks whether to republish its network coordinate. This is the minimum
/// interval between checks (Consul's `sync_coordinate_interval_min`).
const INTERVAL: Duration = Duration::from_secs(15);

/// Maximum interval between checks of whether to republish the network coordinate. The agent backs
/// off while the coordinate keeps moving. This cap ensures that changes are still published within
/// minutes.
const INTERVAL_MAX: Duration = Duration::from_mins(4);

/// Scales the random delay that precedes each check for whether to republish the network
/// coordinate. The maximum delay is this value times the number of members. A cluster of any size
/// thus averages at most eight checks per second.
const SPREAD_PER_MEMBER: Duration = Duration::from_millis(250);

/// The agent republishes its network coordinate only after the coordinate has moved this far, in
/// seconds of round-trip time. This threshold is above the jitter of a local network, and below the
/// round trip between two availability zones.
const MOVE_MIN: f64 = 0.000_25;

/// To be republished, the network coordinate must move by this fraction of its distance from the
/// origin. The fixed threshold `MOVE_MIN` alone is not enough, because slow links have more jitter.
const MOVE_SHARE: f64 = 0.2;

/// Runs until the agent stops.
pub(crate) async fn publish(node: AgentNode) {
    let node = node.with_caller(ApiCaller::of(TokenSetting::Agent));
    let gossip = &node.backends.cluster.gossip;
    let name = gossip.own().name;
    let registered = node.services().listed();
    let mut pause = Duration::ZERO;
    sleep(FIRST_AFTER).await;
    loop {
        let members = u32::try_from(gossip.roster().len()).unwrap_or(u32::MAX);
        sleep(pause + (SPREAD_PER_MEMBER * members).mul_f64(rand::random())).await;
        pause = pause.max(INTERVAL);
        let Some(own) = node.coordinate() else {
            return std::future::pending().await;
        };
        // Skip this round if the node is not in the catalog yet.
        if !*registered.borrow() {
            continue;
        }
        match update(&node, name.as_str(), own).await {
            Ok(true) => pause = INTERVAL_MAX.min(pause * 2),
            Ok(false) => pause = INTERVAL.max(pause / 2),
            Err(error) => debug!(target: "agent", %error, "cannot publish the network coordinate"),
        }
    }
}

/// Writes this agent's network coordinate to the catalog if the coordinate has moved. Returns
/// `true` if it was written.
///
/// Compares against a fresh read of the catalog, because deregistering the node or restoring a
/// snapshot may have removed the stored coordinate.
async fn update(node: &AgentNode, name: &str, own: Coordinate) -> Result<bool, NodeError> {
    let read = Read {
        query: Query::Coordinates {
            node: Some(name.to_owned()),
        },
        consistency: Consistency::Stale,
        min_index: None,
        wait: Duration::ZERO,
    };
    if let Answer::Coordinates(stored) = node.read(read).await?.answer
        && stored.iter().all(|(_, stored)| has_moved(stored, &own))
    {
        node.apply(Command::SetCoordinates(vec![(name.to_owned(), own)]))
            .await?;
        return Ok(true);
    }
    Ok(false)
}

fn has_moved(stored: &Coordinate, own: &Coordinate) -> bool {
    stored.shift(own) > MOVE_MIN.max(MOVE_SHARE * own.shift(&Coordinate::initial()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coordinate_is_written_only_after_significant_move() {
        let at = |(x_ms, height_ms): (f64, f64)| {
            let mut coordinate = Coordinate::initial();
            (coordinate.vec[0].0, coordinate.height.0) = (x_ms / 1e3, height_ms / 1e3);
            coordinate
        };
        for (stored, own, expected) in [
            ((0.1, 0.1), (0.2, 0.2), false),
            ((0.1, 0.1), (0.5, 0.1), true),
            ((0.1, 0.1), (0.1, 0.5), true),
            ((20.0, 0.1), (22.0, 0.1), false),
            ((20.0, 0.1), (30.0, 0.1), true),
        ] {
            assert_eq!(has_moved(&at(stored), &at(own)), expected, "{own:?}");
        }
    }
}
