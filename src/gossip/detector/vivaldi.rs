//! Computes network coordinates with the Vivaldi algorithm (Dabek et al., 2004). Each measurement
//! moves this agent's position, until distances between agents predict their round-trip times. The
//! parameters match those of Serf (Consul's gossip library), so Consul API clients can use the
//! coordinates.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::wire::Position;

/// The network coordinate that an agent starts with, before it has measured any round-trip time.
/// `error` is at its maximum, and `height` is at its minimum.
const ORIGIN: Position = Position {
    vec: [0.0; 8],
    error: 1.5,
    adjustment: 0.0,
    height: 1e-5,
};

/// Limits how far one round-trip measurement can move this agent's network coordinate and its error
/// estimate.
const GAIN: f64 = 0.25;

/// The weight of one measurement in `Position::adjustment`. That field is a moving average of the
/// prediction error over about twenty measurements, and is added to predicted round-trip times.
const ADJUSTMENT_GAIN: f64 = 0.1;

/// Each update pulls the network coordinate towards the origin, so that the cluster as a whole does
/// not drift. A coordinate at `distance` from the origin moves by `(distance / GRAVITY)^2`.
/// Distances are in seconds.
const GRAVITY: f64 = 150.0;

/// Values below this are treated as zero.
const EPSILON: f64 = 1e-6;

/// The position of one agent.
#[derive(Debug)]
pub(super) struct Vivaldi {
    pub(super) own: Position,
    rng: StdRng,
}

impl Vivaldi {
    pub(super) fn new(seed: u64) -> Self {
        let rng = StdRng::seed_from_u64(seed);
        Self { own: ORIGIN, rng }
    }

    /// Updates this agent's position. `rtt` is the round-trip time to a member, in seconds, and
    /// `other` is that member's position.
    pub(super) fn update(&mut self, other: &Position, rtt: f64) {
        let (own, rtt) = (&mut self.own, rtt.max(EPSILON));
        let excess = rtt - distance(own, other);
        // The less certain our coordinate is compared to the peer's, the further we move it.
        let weight = GAIN * own.error / (own.error + other.error).max(EPSILON);
        own.error += weight * (excess.abs() / rtt - own.error);
        own.error = own.error.clamp(EPSILON, ORIGIN.error);

        let mut away = difference(own, other);
        if length(&away) < EPSILON {
            away = away.map(|_| self.rng.random_range(-1.0..1.0));
        }
        // The distance between two coordinates is the Euclidean distance plus both heights. Move
        // our vector and our height in proportion to those two parts.
        let heights = own.height + other.height;
        let step = weight * excess / (length(&away) + heights);
        let pull = length(&own.vec) / (GRAVITY * GRAVITY);
        for (x, away) in own.vec.iter_mut().zip(away) {
            *x += step * away - pull * *x;
        }
        own.height = (own.height + step * heights).max(ORIGIN.height);

        // `adjustment` corrects for the gap between the measured round-trip time and the distance
        // between the coordinates. A prediction adds the adjustments of both agents, so each agent
        // covers half of the gap.
        let rest = (rtt - distance(own, other)) / 2.0;
        own.adjustment += ADJUSTMENT_GAIN * (rest - own.adjustment);
        if !own.is_valid() {
            *own = ORIGIN;
        }
    }
}

fn distance(a: &Position, b: &Position) -> f64 {
    length(&difference(a, b)) + a.height + b.height
}

fn difference(a: &Position, b: &Position) -> [f64; 8] {
    let mut result = a.vec;
    for (a, b) in result.iter_mut().zip(b.vec) {
        *a -= b;
    }
    result
}

fn length(vec: &[f64]) -> f64 {
    vec.iter().map(|x| x * x).sum::<f64>().sqrt()
}
