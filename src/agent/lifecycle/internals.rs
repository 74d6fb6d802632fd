//! What the simulation needs of an agent beyond its API: the ways in that a real agent has through
//! a DNS port and a signal, and a server's raft node. Nothing here is promised to programs.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_api::{ApiCaller, Node, Reader};
use quorate_config::Config;
use quorate_raft::Raft;

use super::Agent;
use crate::components::Components;
use crate::listeners::dns;
use crate::node::AgentNode;
use crate::settings::Reloader;

/// A handle on a running agent. It keeps the agent's ports open until it is dropped.
#[derive(Debug, Clone)]
pub struct Internals {
    components: Arc<Components>,
    reader: Reader,
}

impl Internals {
    pub fn of(agent: &Agent) -> Self {
        Self {
            components: Arc::clone(&agent.components),
            reader: agent.reader.clone(),
        }
    }

    /// The agent as the HTTP API sees it, for a caller with this token.
    pub fn node(&self, token: &str) -> Arc<dyn Node> {
        Arc::new(AgentNode::new(
            Arc::clone(&self.components),
            ApiCaller::with_token(token),
        ))
    }

    /// The raft node; `None` on a client.
    pub fn raft(&self) -> Option<&Raft> {
        self.components.raft()
    }

    /// Answers a DNS message as if it had come over TCP, even if no DNS port is open.
    pub fn answer_dns<'a>(&self, message: &'a [u8]) -> BoxFuture<'a, Option<Vec<u8>>> {
        let settings = self.components.settings.now();
        let backend = dns::backend(&self.components, &self.reader);
        Box::pin(async move { quorate_dns::answer(&settings, backend, message).await })
    }

    /// Reloads these settings, as on SIGHUP.
    ///
    /// # Errors
    /// A file cannot be used. Nothing is applied then.
    pub fn reload(&self, config: Config) -> Result<(), String> {
        self.components.settings.reload(&Reloader {
            load: Box::new(move || Ok(config.clone())),
            set_log_level: Box::new(drop),
        })
    }
}
