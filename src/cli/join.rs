//! `join`: tells an agent to join other agents.

use bytes::Bytes;
use quorate_base::types::ErrorKind;
use quorate_http::ClientError;

use super::connect::AgentOptions;
use super::live::wait_for;
use super::{Failure, World};

/// Tell the agent to join the cluster of another agent
///
/// Succeeds if at least one address can be joined, and prints an error for each address that fails.
/// Shows progress if a join takes longer than a second.
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  quorate join 10.0.0.5 10.0.0.6:8301")]
pub(super) struct Join {
    /// Gossip addresses of the agents to join; the port defaults to 8301. A "provider=..." string
    /// is looked up by this command, with its own credentials
    #[arg(value_name = "ADDRESS")]
    addresses: Vec<String>,

    /// Link this server's datacenter with those of the servers at these addresses
    #[arg(long)]
    wan: bool,

    #[command(flatten)]
    agent: AgentOptions,
}

impl Join {
    /// Tries one address after the other.
    pub(super) async fn run(self, world: &mut World) -> Result<(), Failure> {
        if self.addresses.is_empty() {
            let text = "At least one address to join must be specified.";
            return Err(Failure::misuse(text));
        }
        let client = self.agent.client(&world.env)?;
        let mut joined = 0_usize;
        // Users often pass a list of all servers, including this agent. Unlike Consul, the agent
        // returns an error when asked to join its own address. Hold such errors back, and report
        // them only if no join succeeds.
        let mut own = Vec::new();
        let mut params = vec![("others", "")];
        params.extend(self.wan.then_some(("wan", "1")));
        // The API takes no such string, because `provider=exec` runs programs.
        let addresses = super::discover::expand(&self.addresses, world).await;
        let count = addresses.len();
        for (place, address) in (1..).zip(&addresses) {
            let what = format!("Joining {address} ({place} of {count})");
            let request = client.put("/v1/agent/join/", address, &params, Bytes::new());
            let response = wait_for(world, &what, request).await;
            match response {
                Ok(_empty) => joined += 1,
                Err(error) => {
                    let text = format!("Error joining address '{address}': {error}");
                    if matches!(error, ClientError::Silent { .. }) {
                        // The agent that should perform the joins is not responding, so there is no
                        // point in trying the remaining addresses.
                        return Err(Failure::new(text));
                    }
                    if is_own(&error) {
                        own.push(text);
                    } else {
                        world.out.problem(text);
                    }
                }
            }
        }
        if joined == 0 {
            for text in own {
                world.out.problem(text);
            }
            return Err(Failure::new("Failed to join any nodes."));
        }
        joined += own.len();
        let text = format!("Successfully joined cluster by contacting {joined} nodes.");
        world.out.line(text);
        Ok(())
    }
}

/// Returns whether a join failed because the agent was asked to join its own address.
fn is_own(error: &ClientError) -> bool {
    matches!(error, ClientError::Status { body, .. } 
        if ErrorKind::of_message(body.trim_end()) == ErrorKind::OwnAddress)
}
