//! Network coordinates: the distance between two nodes' coordinates estimates their round-trip
//! time.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// An `f64` compared by its bits, so that types that contain it can implement `Eq`.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Real(pub f64);

impl PartialEq for Real {
    fn eq(&self, other: &Self) -> bool {
        self.0.to_bits() == other.0.to_bits()
    }
}

impl Eq for Real {}

/// A node's position in the Vivaldi network model. The distance between two positions estimates the
/// round-trip time between the nodes, in seconds. `height` represents the latency of the node's own
/// network link.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coordinate {
    /// The position; eight dimensions in Consul.
    pub vec: Vec<Real>,
    /// The estimated error; smaller is better.
    pub error: Real,
    /// An offset derived from recent measurements.
    pub adjustment: Real,
    /// The latency of the node's access link.
    pub height: Real,
}

impl Coordinate {
    /// The initial coordinate of a node, before any measurement. Matches Consul's.
    pub fn initial() -> Self {
        Self {
            vec: vec![Real(0.0); 8],
            error: Real(1.5),
            adjustment: Real(0.0),
            height: Real(1e-5),
        }
    }

    /// Measures how far a node moves when its coordinate changes from `self` to `other`. The
    /// result, in seconds, is an upper bound on the change in any estimated round-trip time to that
    /// node.
    pub fn shift(&self, other: &Self) -> f64 {
        let offset = |it: &Self| it.height.0 + it.adjustment.0;
        self.euclidean_distance(other) + (offset(self) - offset(other)).abs()
    }

    fn euclidean_distance(&self, other: &Self) -> f64 {
        let differences = self.vec.iter().zip(&other.vec).map(|(a, b)| a.0 - b.0);
        differences.map(|it| it * it).sum::<f64>().sqrt()
    }

    /// Estimates the round-trip time to the node at `other`. Returns `None` if the coordinates have
    /// different numbers of dimensions, or if the estimate is not a valid duration.
    pub fn distance(&self, other: &Self) -> Option<Duration> {
        if self.vec.len() != other.vec.len() {
            return None;
        }
        let plain = self.euclidean_distance(other) + self.height.0 + other.height.0;
        let adjusted = plain + self.adjustment.0 + other.adjustment.0;
        let seconds = if adjusted > 0.0 { adjusted } else { plain };
        Duration::try_from_secs_f64(seconds).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(x: f64, height: f64, adjustment: f64) -> Coordinate {
        Coordinate {
            vec: vec![Real(x), Real(0.0)],
            error: Real(0.1),
            adjustment: Real(adjustment),
            height: Real(height),
        }
    }

    #[test]
    fn distance_includes_heights_and_positive_adjustment() {
        let here = at(0.0, 0.001, 0.0);
        assert_eq!(
            here.distance(&at(0.003, 0.001, 0.0)),
            Some(Duration::from_millis(5))
        );
        assert_eq!(
            here.distance(&at(0.003, 0.001, 0.001)),
            Some(Duration::from_millis(6))
        );
        assert_eq!(
            here.distance(&at(0.003, 0.001, -1.0)),
            Some(Duration::from_millis(5))
        );
        assert_eq!(here.distance(&Coordinate::default()), None);
    }
}
