//! What a program gets of an agent that it embeds. These types are promised (ADR 48), so they hide
//! the interfaces between our own crates.

use bytes::Bytes;
use quorate_api::{Node as _, NodeError};
use quorate_base::types::Member;
use quorate_http::{Request, Response};
use quorate_state::{Applied, Command};

use super::AgentNode;

/// An embedded agent as a member of its cluster.
#[derive(Debug, Clone)]
pub struct Node(pub(crate) AgentNode);

impl Node {
    /// Submits a command to the leader, and returns once it is committed and applied.
    ///
    /// # Errors
    /// There is no leader, or it has refused the command.
    pub async fn apply(&self, command: Command) -> Result<Applied, NodeError> {
        self.0.apply(command).await
    }

    /// All members known through gossip, including this agent.
    pub fn members(&self) -> Vec<Member> {
        self.0.members()
    }
}

/// The HTTP API of an embedded agent.
#[derive(Debug, Clone)]
pub struct Api(pub(crate) quorate_http::Api);

impl Api {
    /// Answers a request without a connection. The types are those of the crate `http`.
    ///
    /// # Errors
    /// A streamed response, such as a snapshot, broke off.
    pub async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, String> {
        self.0.send(request).await
    }
}
