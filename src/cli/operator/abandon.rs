//! `operator bootstrap abandon`: cancels a stuck attempt to bootstrap a cluster.

use bytes::Bytes;
use quorate_http::Abandoned;

use crate::cli::connect::AgentOptions;
use crate::cli::{Failure, World};

/// Abandon a bootstrap that is waiting for permanently lost servers
///
/// Use this on a server whose `info` shows `founding-blocked`: it agreed to bootstrap a cluster
/// with servers that were then lost. If they return, their data belongs to a cluster that never
/// formed. Other servers in the same bootstrap abandon it too when they learn of this.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate operator bootstrap abandon")]
pub(in crate::cli) struct Abandon {
    #[command(flatten)]
    agent: AgentOptions,
}

impl Abandon {
    /// Tells one server to abandon its stuck bootstrap attempt. If other servers are stuck too, the
    /// operator runs the command against each of them.
    pub(in crate::cli) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.agent.client(&world.env)?;
        let path = "/v1/operator/bootstrap/abandon";
        let response = client.put(path, "", &[], Bytes::new()).await;
        let abandoned: Abandoned = response
            .and_then(|got| got.json())
            .map_err(Failure::context("Error abandoning the bootstrap"))?;
        let Abandoned {
            cluster,
            others,
            wipes_raft,
        } = abandoned;
        world
            .out
            .line(format!("Abandoned the bootstrap of cluster {cluster}"));
        if wipes_raft {
            world
                .out
                .line("The agent is restarting to delete that cluster's raft data");
        }
        if !others.is_empty() {
            let names = others.join(", ");
            world.out.line(format!(
                "Its other members: {names}. They abandon it too when they learn of this; run this \
                 command on any that still reports founding-blocked"
            ));
        }
        Ok(())
    }
}
