//! `operator raft remove-peer` and `transfer-leader`.

use bytes::Bytes;

use crate::cli::connect::ServerOptions;
use crate::cli::values::filled;
use crate::cli::{Failure, World};

/// Remove a server from the raft configuration
///
/// Use this for a permanently lost server: it cannot rejoin with its existing data. If it is alive
/// or comes back, it stops with the code `removed`. To let it come back later, use `leave` instead.
/// The command is refused if the remaining servers would have no quorum.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example:\n  quorate operator raft remove-peer -id=8a0c4f7e-1111-2222-3333-444455556666"
)]
pub(in crate::cli) struct RemovePeer {
    /// Raft address of the server, as IP:port (usually port 8300)
    #[arg(long, value_name = "ADDRESS")]
    address: Option<String>,

    /// ID of the server: its node ID or raft ID
    #[arg(long, value_name = "ID")]
    id: Option<String>,

    #[command(flatten)]
    server: ServerOptions,
}

impl RemovePeer {
    /// Asks the leader, through the agent, to remove a server from the raft configuration.
    pub(in crate::cli) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let fail = |why: String| Failure::new(format!("Error removing peer: {why}"));
        let filled = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
        let (named, value) = match (filled(&self.address), filled(&self.id)) {
            (Some(address), None) => ("address", address),
            (None, Some(id)) => ("id", id),
            (None, None) => {
                let why = "an address or id is required for the peer to remove";
                return Err(fail(why.to_owned()));
            }
            (Some(_), Some(_)) => {
                return Err(fail("cannot give both an address and id".to_owned()));
            }
        };
        let client = self.server.agent.client(&world.env)?;
        let mut params = self.server.params();
        params.push((named, &value));
        let response = client.delete("/v1/operator/raft/peer", "", &params).await;
        response.map_err(|error| fail(error.to_string()))?;
        let removed = format!("Removed peer with {named} {value:?}");
        world.out.line(removed);
        Ok(())
    }
}

/// Transfer leadership to another server
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate operator raft transfer-leader")]
pub(in crate::cli) struct TransferLeader {
    /// ID of the new leader: its node ID or raft ID [default: the server with the longest log]
    #[arg(long, value_name = "ID", value_parser = filled)]
    id: Option<String>,

    #[command(flatten)]
    server: ServerOptions,
}

impl TransferLeader {
    /// Asks the leader, through the agent, to hand leadership to another server.
    pub(in crate::cli) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.server.agent.client(&world.env)?;
        let mut params = self.server.params();
        params.extend(self.id.as_deref().map(|id| ("id", id)));
        let path = "/v1/operator/raft/transfer-leader";
        let response = client
            .request(reqwest::Method::POST, path, "", &params, Bytes::new())
            .await;
        // The misspelling "transfering" is Consul's. Keep it, because scripts search for it.
        response.map_err(Failure::context("Error transfering leadership"))?;
        world.out.line("Success");
        Ok(())
    }
}
