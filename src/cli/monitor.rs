//! `monitor`: prints the log of an agent as it is written.

use super::connect::AgentOptions;
use super::{Failure, World};

/// Follow the log of an agent
///
/// The output can be more verbose than the agent's own log level.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate monitor -log-level=debug")]
pub(super) struct Monitor {
    /// Lowest level to show: trace, debug, info, warn or error
    #[arg(long, value_name = "LEVEL", default_value = "info")]
    log_level: String,

    /// Print each line as JSON
    #[arg(long)]
    log_json: bool,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Monitor {
    /// Prints the agent's log until the user interrupts the command or the agent stops.
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        tokio::select! {
            biased;
            Ok(()) = tokio::signal::ctrl_c() => Ok(()),
            ended = self.follow(world) => ended,
        }
    }

    async fn follow(&self, world: &mut World) -> Result<(), Failure> {
        let client = self.agent.client(&world.env)?;
        let mut params = vec![("loglevel", self.log_level.as_str())];
        params.extend(self.log_json.then_some(("logjson", "true")));
        let log = client.stream("/v1/agent/monitor", &params, None).await;
        let mut log = log.map_err(Failure::context("Error starting monitor"))?;
        while let Ok(Some(lines)) = log.next().await {
            // No sanitizing is needed, because the agent has already escaped control characters.
            world.out.raw(lines);
            world.out.flush();
            if world.out.is_broken() {
                return Ok(());
            }
        }
        Err(Failure::new(
            "Remote side ended the monitor! The agent has stopped, or the connection was lost.",
        ))
    }
}
