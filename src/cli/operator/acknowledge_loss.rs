//! `operator raft acknowledge-loss`.

use bytes::Bytes;

use crate::cli::connect::ServerOptions;
use crate::cli::{Failure, World};

/// End the warnings about lost writes
///
/// After a recovery or a restore, every server warns `writes-lost` or `backup-restored` for a week.
/// Run this once you have followed their advice. A later loss warns again.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate operator raft acknowledge-loss")]
pub(in crate::cli) struct AcknowledgeLoss {
    #[command(flatten)]
    server: ServerOptions,
}

impl AcknowledgeLoss {
    pub(in crate::cli) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.server.agent.client(&world.env)?;
        let params = self.server.params();
        let path = "/v1/operator/raft/acknowledge-loss";
        let response = client
            .request(reqwest::Method::PUT, path, "", &params, Bytes::new())
            .await;
        response.map_err(Failure::context("Error acknowledging the loss"))?;
        world.out.line("All recorded losses are acknowledged");
        Ok(())
    }
}
