//! Embeds an agent in a program. It takes the flags of `quorate agent`, each with two dashes, and
//! reports the leader until Ctrl-C.
//!
//! ```text
//! cargo run --example embed -- --dev
//! ```

use std::error::Error;
use std::io::{Write as _, stdout};
use std::sync::Arc;
use std::time::Duration;

use quorate::agent::Agent;
use quorate::config::{self, AgentConfig};
use quorate::host::Real;
use quorate_providers::Io;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let (config, _warnings) = AgentConfig::load(&config::command().get_matches(), |_| Ok(()))?;
    // The ports listen when this returns. Joining and the bootstrap go on in the background.
    let mut agent = Agent::start_with(Arc::new(Real), Io::real(), config).await?;
    writeln!(stdout(), "gossip listens on {}", agent.gossip_addr())?;

    let mut interrupt = std::pin::pin!(tokio::signal::ctrl_c());
    let mut ticks = tokio::time::interval(Duration::from_secs(1));
    let mut known = None;
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            _ = &mut interrupt => break,
            end = agent.ended() => return Err(format!("the agent has ended: {end:?}").into()),
        }
        if let Some(leader) = agent.leader().await.filter(|it| known != Some(*it)) {
            writeln!(stdout(), "the leader is {leader}")?;
            known = Some(leader);
        }
    }
    agent.stop().await;
    Ok(())
}
