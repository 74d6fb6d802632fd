//! `operator raft replace-cluster`: names a new cluster as the successor of a lost one.

use bytes::Bytes;

use crate::cli::connect::AgentOptions;
use crate::cli::{Failure, World};

/// Name this server's cluster as the successor of one whose servers are all lost
///
/// Run this on one new server. The new servers stop waiting for the lost cluster, and its clients
/// follow with their services. No data is deleted. If a server's data has survived, use `recover`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example:\n  quorate operator raft replace-cluster -hold-clients \
    a8dafaeb-17ed-4e05-8678-ebd1aaf06481"
)]
pub(in crate::cli) struct ReplaceCluster {
    /// ID of the lost cluster, as `info -why` shows it
    #[arg(value_name = "CLUSTER_ID")]
    old: String,

    /// Keep the clients out until this command is run without the flag, to restore a backup first
    #[arg(long)]
    hold_clients: bool,

    #[command(flatten)]
    agent: AgentOptions,
}

impl ReplaceCluster {
    pub(in crate::cli) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.agent.client(&world.env)?;
        let mut params = vec![("id", self.old.as_str())];
        params.extend(self.hold_clients.then_some(("hold-clients", "")));
        let path = "/v1/operator/raft/replace-cluster";
        let response = client.put(path, "", &params, Bytes::new()).await;
        response.map_err(Failure::context("Error replacing the cluster"))?;
        let clients = if self.hold_clients {
            "Unless they were let in before, its clients wait until you run this command without \
             -hold-clients"
        } else {
            "Its clients follow once this cluster has a leader"
        };
        world
            .out
            .line(format!("Cluster {} is replaced. {clients}", self.old));
        Ok(())
    }
}
