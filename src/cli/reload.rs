//! `reload`: tells an agent to reload its settings.

use bytes::Bytes;
use quorate_http::Client;
use serde_json::Value;

use super::connect::AgentOptions;
use super::{Failure, World};

/// Tell the agent to reload its settings
///
/// Reloadable settings take effect immediately. The agent logs any changed settings that need a
/// restart. If the configuration has an error, nothing is applied. A server says how many running nodes
/// lose rights by its new enrolment rules.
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
        if let Some(count) = nodes_losing_rights(&client).await {
            world.out.problem(format!(
                "Warning: {count} of the running nodes will lose rights once most servers have these \
                 rules. If you did not intend that, put the old rule back, and reload."
            ));
        }
        Ok(())
    }
}

async fn nodes_losing_rights(client: &Client) -> Option<String> {
    let agent: Value = client
        .get("/v1/agent/self", "", &[])
        .await
        .ok()?
        .json()
        .ok()?;
    let count = agent.pointer("/Stats/quorate/nodes_reduced_by_reload")?;
    count.as_str().map(str::to_owned)
}
