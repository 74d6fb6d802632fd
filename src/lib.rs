//! Quorate joins machines into one cluster, and serves the cluster's nodes, services and keys over
//! Consul's API. To embed an agent, begin with [`agent`].

// This crate has the commands. Everything else is in the crates beside this file, which promise
// nothing. The modules below export what the examples show, and the types that those return (ADR 48).

#![warn(
    missing_debug_implementations,
    missing_docs,
    unnameable_types,
    rustdoc::private_intra_doc_links,
    clippy::len_without_is_empty,
    clippy::missing_errors_doc,
    clippy::missing_panics_doc,
    clippy::new_without_default,
    clippy::return_self_not_must_use
)]

pub mod cli;

// Links the built-in providers, which register themselves with `quorate-discovery`. No crate below this
// one depends on them, so those crates need not wait for the clouds' SDKs (ADR 86).
use quorate_providers as _;

/// Starts an agent inside a program. This example takes all settings from a file:
///
/// ```no_run
/// # use quorate::{agent::Agent, config};
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let flags = config::command().try_get_matches_from(["agent", "--config-file=agent.hcl"])?;
/// let agent = Agent::start(config::load(&flags, |_| Ok(()))?.config).await?;
/// # Ok(())
/// # }
/// ```
pub mod agent {
    pub use quorate_agent::{Agent, AgentError, Api, Node};
    pub use quorate_api::NodeError;
    pub use quorate_base::types::Member;
    pub use quorate_cluster::End;
}

/// Loads an agent's configuration from defaults, files and flags.
pub mod config {
    pub use quorate_config::{AgentConfig, Config, ConfigErrors, Loaded, command, load};
}

/// The machine on which an agent runs.
pub mod host {
    pub use quorate_base::host::Real;
}

/// Writes to the replicated state.
pub mod state {
    pub use quorate_state::{Applied, Command};
}

/// Formats times as the agent does.
pub mod telemetry {
    pub use quorate_base::telemetry::rfc3339;
}
