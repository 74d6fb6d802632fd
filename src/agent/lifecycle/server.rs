//! Opens a server's port and raft, once every subject has checked the data directory.

use std::net::SocketAddr;

use quorate_base::acl::DefaultPolicy;
use quorate_base::datadir::DataDir;
use quorate_base::types::RaftId;
use quorate_cluster::startup::Startup;
use quorate_config::{AclConfig, Config};
use quorate_formation::server::identity::Starting;
use quorate_formation::server::{OpenServer, removed};
use quorate_recovery::disk;
use quorate_server::rpc::{Limits, Listener};
use quorate_server::serve::acl::agreement;

use crate::error::AgentError;
use crate::shutdown::duplicate;

pub(super) async fn open(
    config: &Config,
    startup: &Startup,
) -> Result<(Listener, OpenServer), AgentError> {
    let bind = config.server_bind();
    let mut limits = Limits::default();
    limits.connections = startup.host.connections_max();
    limits.follow_memory(startup.host.memory());
    limits.drain = config.leave_drain_time;
    let listener = Listener::bind(&*startup.host, bind, startup.identity.clone(), limits)
        .map_err(|error| AgentError::listen_for_agents(bind, "-server-port", error))?;
    let rpc_addr = SocketAddr::new(config.advertise_addr, listener.addr().port());
    let acl = config.acl.clone();
    let starting = Starting::new(config, startup.node_id);
    let now_ms = startup.clock.wall_ms();
    let prepared = startup.dir.work(move |dir| {
        check_default_policy(dir, &acl)?;
        prepare(dir, starting, now_ms)
    });
    let raft_id = prepared.await?;
    let server = OpenServer::open(config, startup, raft_id, rpc_addr).await?;
    Ok((listener, server))
}

/// Makes the data directory ready for raft, and returns the raft id. Does blocking I/O.
fn prepare(dir: &DataDir, starting: Starting, now_ms: u64) -> Result<RaftId, AgentError> {
    disk::before_ids(dir)?;
    // A recovery comes first, because it keeps the raft id under any node id.
    if let Some(raft_id) = dir.known_raft_id()?
        && disk::at_start(dir, now_ms)? == disk::Start::WithStoredPlan
    {
        // The server restarts after the check, whatever that finds.
        return Ok(raft_id);
    }
    // Store the raft id before writing any raft file. Raft files without an id would appear to
    // belong to another server.
    let raft_id = starting.raft_id(dir)?;
    disk::at_start(dir, now_ms)?;
    removed::check(dir, raft_id)?;
    duplicate::check(dir, starting.node_id, raft_id)?;
    Ok(raft_id)
}

/// Refuses a configuration that drops default deny without saying so. Does blocking I/O.
fn check_default_policy(dir: &DataDir, config: &AclConfig) -> Result<(), AgentError> {
    let has_denied = dir.load::<()>(agreement::RECORD)?.is_some();
    let denies = config.default_policy() == Some(DefaultPolicy::Deny);
    match (has_denied, denies) {
        (false, true) => Ok(agreement::remember_deny(dir)?),
        (true, false) if config.is_stated => Ok(dir.remove(agreement::RECORD)?),
        (true, false) => Err(AgentError::AclPolicyMissing),
        (true, true) | (false, false) => Ok(()),
    }
}
