//! The ways in which an agent ends in order: it leaves, it is removed, or it only stops.

mod default_deny;
pub(crate) mod duplicate;
mod generation;
mod handover;
mod leave;
mod removal;
mod stop;

use std::sync::Arc;

use quorate_base::datadir::DataDir;
use quorate_cluster::Cluster;
use quorate_config::Config;
use quorate_enrol::Joiner;
use quorate_health::status::Why;

/// Takes this agent out of its cluster, for good or until its next start.
#[derive(Debug, Clone)]
pub(crate) struct Departure {
    cluster: Cluster,
    /// Shows the steps of a leave.
    why: Why,
    dir: DataDir,
    bootstrap_expect: Option<u32>,
}

impl Departure {
    pub(crate) const fn new(config: &Config, cluster: Cluster, why: Why, dir: DataDir) -> Self {
        Self {
            cluster,
            why,
            dir,
            bootstrap_expect: config.bootstrap_expect,
        }
    }
}

/// Starts the tasks that end or restart an agent that must not go on.
pub(crate) fn start(
    config: &Arc<Config>,
    cluster: &Cluster,
    dir: &DataDir,
    joiner: Option<Arc<Joiner>>,
    why: &Why,
) {
    let tasks = &cluster.tasks;
    tasks.spawn("generation", generation::run(cluster.clone(), dir.clone()));
    tasks.spawn(
        "duplicate",
        duplicate::run(cluster.clone(), Arc::clone(config), dir.clone(), joiner),
    );
    if cluster.is_server() {
        tasks.spawn(
            "default-deny",
            default_deny::run(cluster.clone(), dir.clone(), why.warnings.clone()),
        );
        tasks.spawn(
            "removed",
            removal::run(cluster.clone(), dir.clone(), why.clone()),
        );
    }
}
