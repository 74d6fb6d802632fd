//! What an agent tells the servers for their audit log. These types are sent between agents.

use serde::{Deserialize, Serialize};

/// A request that an agent has carried out or refused by itself.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct AgentChange {
    /// Such as `check.fail`. The server puts `agent.` in front, so that no report can pass for a
    /// line of its own.
    pub operation: String,
    pub object: Option<String>,
    pub details: Vec<String>,
    pub outcome: AgentOutcome,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub enum AgentOutcome {
    /// The caller hung up, or the agent is about to end.
    #[default]
    Unknown,
    Ok,
    Denied,
    Failed,
    OverQuota,
}
