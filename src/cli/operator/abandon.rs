//! `operator bootstrap abandon`: cancels a stuck attempt to bootstrap a cluster.

use bytes::Bytes;

use crate::cli::connect::AgentOptions;
use crate::cli::{Failure, World};
use crate::http::AbandonedJson;

/// End a bootstrap that waits for servers that are lost for good
///
/// For a server whose `info` shows `founding-blocked`: it promised to form a cluster with servers
/// that were lost at that moment. If they come back, their data belong to a cluster that never
/// existed. Other servers with the same promise that hear of this are released too.
#[derive(Debug, clap::Args)]
pub(in crate::cli) struct Abandon {
    #[command(flatten)]
    agent: AgentOptions,
}

impl Abandon {
    /// Sends the request to one agent only. If other servers report the same stuck bootstrap, run
    /// the command for each of them.
    pub(in crate::cli) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.agent.client(&world.env)?;
        let path = "/v1/operator/bootstrap/abandon";
        let asked = client.put(path, "", &[], Bytes::new()).await;
        let abandoned: AbandonedJson = asked
            .and_then(|got| got.json())
            .map_err(Failure::context("Error abandoning the founding"))?;
        let AbandonedJson {
            cluster,
            others,
            wipes_raft,
        } = abandoned;
        world
            .out
            .line(format!("Abandoned the founding of cluster {cluster}"));
        if wipes_raft {
            world
                .out
                .line("The agent starts again to wipe what raft held for it");
        }
        if !others.is_empty() {
            let names = others.join(", ");
            world.out.line(format!(
                "Its other members: {names}. Those that hear of it let go, too; run this command on \
                 each that still says founding-blocked"
            ));
        }
        Ok(())
    }
}
