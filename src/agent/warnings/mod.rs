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

use crate::components::Parts;

/// Runs until the agent stops.
pub(crate) async fn run(parts: Arc<Parts>) {
    tokio::join!(
        disk::run(&parts.dir, &parts.why.warnings),
        disk::watch_syncs(&parts.dir, &parts),
        inbound::run(&parts),
        inbound::watch_addresses(&parts, &parts.services),
        members::run(&parts),
        mistakes::run(&parts),
        servers::ask_reasons(&parts),
        servers::send_large(&parts),
        sources::run(&parts),
        voters::run(&parts),
    );
}
