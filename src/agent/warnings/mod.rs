//! Watches for trouble that does not show in readiness, and raises warnings about it.

pub(crate) mod acl;
pub(crate) mod clocks;
mod disk;
mod inbound;
mod members;
mod mistakes;
pub(crate) mod reporter;
mod servers;
mod sources;
mod strangers;
mod voters;

use quorate_base::datadir::DataDir;
use quorate_base::host::every;
use quorate_services::Services;

use crate::why::Inputs;

/// Runs until the agent stops.
pub(crate) async fn run(inputs: Inputs, dir: DataDir, services: Services) {
    tokio::join!(
        disk::run(&dir, &inputs.why.warnings),
        disk::watch_syncs(&dir, &inputs),
        inbound::run(&inputs),
        inbound::watch_addresses(&inputs, &services),
        members::run(&inputs),
        mistakes::run(&inputs),
        servers::ask_reasons(&inputs),
        servers::send_large(&inputs),
        sources::run(&inputs),
        voters::run(&inputs),
    );
}
