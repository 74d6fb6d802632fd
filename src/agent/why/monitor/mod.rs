//! Watches for trouble that does not show in readiness, and raises warnings about it.

mod disk;
mod udp;

use std::time::Duration;

use tokio::time::{Interval, MissedTickBehavior, interval};

use super::Inputs;
use crate::datadir::DataDir;
use crate::why::{Warning, WarningCode};

/// Runs until the agent stops.
pub(crate) async fn run(inputs: Inputs, dir: DataDir) {
    let warnings = &inputs.why.warnings;
    tokio::join!(
        disk::run(&dir, warnings),
        udp::run(&inputs.gossip, warnings),
        watch_settings(&inputs),
    );
}

#[expect(clippy::infinite_loop, reason = "the task set ends it with the agent")]
async fn watch_settings(inputs: &Inputs) {
    let mut tick = every(Duration::from_secs(2));
    loop {
        tick.tick().await;
        let warnings = &inputs.why.warnings;
        warnings.set(WarningCode::Unencrypted, unencrypted(inputs));
    }
}

/// Warns of TLS that is introduced only halfway.
fn unencrypted(inputs: &Inputs) -> Option<Warning> {
    let name = inputs.gossip.own().name;
    (inputs.tls.takes_tls() && !inputs.tls.dials_tls()).then(|| {
        Warning::new(
            format!("{name} has a certificate, but connects to servers without TLS"),
            format!(
                "Once all servers have certificates, set `verify_outgoing` on {name} and reload."
            ),
        )
    })
}

/// A timer that does not catch up after the process was suspended.
fn every(period: Duration) -> Interval {
    let mut tick = interval(period);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    tick
}
