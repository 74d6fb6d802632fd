//! `reload`: tells an agent to reload its settings.

use bytes::Bytes;

use super::connect::AgentOptions;
use super::{Failure, World};

/// Tell the agent to reload its settings
///
/// Reloadable settings take effect immediately. The agent logs any changed settings that need a
/// restart. If the configuration has an error, nothing is applied.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate reload")]
pub(super) struct Reload {
    #[command(flatten)]
    agent: AgentOptions,
}

impl Reload {
    /// Asks the agent to reload its configuration, and waits for the result.
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        let client = self.agent.client(&world.env)?;
        let response = client.put("/v1/agent/reload", "", &[], Bytes::new()).await;
        response.map_err(Failure::context("Error reloading"))?;
        world.out.line("Configuration reload triggered");
        Ok(())
    }
}
