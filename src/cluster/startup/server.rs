//! Builds the parts of a server that need both raft and gossip.

use std::net::SocketAddr;
use std::sync::Arc;

use quorate_config::Config;
use quorate_enrol::{Issuer, Policy, Rules};
use quorate_gossip::Gossip;
use quorate_raft::Raft;
use quorate_server::serve::local::Local;

use super::Startup;
use crate::error::StartError;
use crate::peers::datacenters::{self, Datacenters};

/// What only a server contributes to its cluster.
#[derive(Debug, Clone)]
pub struct ServerParts {
    /// Answers requests from this server's own state and log.
    pub local: Local,
    pub datacenters: Arc<Datacenters>,
}

impl Startup {
    /// `prefix` is the prefix length of the network of `rpc_addr`, if this machine has that address.
    pub async fn open_server(
        &self,
        config: &Config,
        gossip: &Gossip,
        raft: Raft,
        rules: Rules,
        rpc_addr: SocketAddr,
        prefix: Option<u8>,
    ) -> Result<ServerParts, StartError> {
        let inputs = datacenters::Inputs {
            gossip: gossip.clone(),
            membership: Arc::clone(&self.membership),
            pool: self.pool.clone(),
            tls: self.tls.clone(),
            dir: self.dir.clone(),
            host: Arc::clone(&self.host),
            prefix,
        };
        let datacenters = Datacenters::open(config, rpc_addr, inputs).await?;
        let issuer = Issuer::new(
            Policy::new(Arc::new(config.clone()), rules),
            self.directory.clone(),
            raft.clone(),
            gossip.clone(),
            Arc::clone(&self.clock),
            self.tls.clone(),
            self.membership.watch_predecessors(),
        )?;
        let local = Local::new(
            raft,
            issuer,
            self.pool.clone(),
            gossip.clone(),
            Arc::clone(&self.clock),
            self.tasks.stopping(),
            config,
        );
        Ok(ServerParts { local, datacenters })
    }
}
