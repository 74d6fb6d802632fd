//! Watches for trouble that does not show in readiness, raises warnings about it, and reports them
//! to the leader.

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

use std::sync::Arc;

use quorate_base::host::every;

use crate::components::Components;

/// Runs until the agent stops.
pub(crate) async fn run(components: Arc<Components>) {
    tokio::join!(
        disk::run(&components.dir, &components.why.warnings),
        disk::watch_syncs(&components.dir, &components),
        inbound::run(&components),
        inbound::watch_addresses(&components, &components.services),
        members::run(&components),
        mistakes::run(&components),
        servers::ask_reasons(&components),
        servers::send_large(&components),
        sources::run(&components),
        voters::run(&components),
    );
}
