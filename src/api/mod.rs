//! What the interfaces for programs need from the agent.

pub(crate) mod node;
