//! Watches for trouble that does not show in readiness, and raises warnings about it.

mod disk;
mod inbound;
mod members;
mod mistakes;
mod servers;
mod voters;

use std::time::Duration;

use tokio::time::{Interval, MissedTickBehavior, interval};

use super::Inputs;
use crate::datadir::DataDir;

/// Runs until the agent stops.
pub(crate) async fn run(inputs: Inputs, dir: DataDir) {
    tokio::join!(
        disk::run(&dir, &inputs.why.warnings),
        disk::watch_syncs(&dir, &inputs),
        inbound::run(&inputs.gossip, &inputs.why.warnings),
        inbound::watch_addresses(&inputs),
        members::run(&inputs),
        mistakes::run(&inputs),
        servers::ask_reasons(&inputs),
        servers::send_large(&inputs),
        voters::run(&inputs),
    );
}

/// A timer that does not catch up after the process was suspended.
fn every(period: Duration) -> Interval {
    let mut tick = interval(period);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    tick
}
