//! What the simulation needs of an agent beyond its API: the ways in that a real agent has through
//! a DNS port and a signal, and a server's raft node. Nothing here is promised to programs.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_api::{ApiCaller, Node};
use quorate_config::Config;
use quorate_dns::Backend;
use quorate_raft::Raft;

use super::Agent;
use crate::node::AgentNode;
use crate::settings::{Reloader, Settings};

/// A handle on a running agent. It keeps the agent's ports open until it is dropped.
#[derive(Debug, Clone)]
pub struct Internals {
    node: AgentNode,
    raft: Option<Raft>,
    settings: Arc<Settings>,
    dns_backend: Backend,
}

impl Internals {
    pub fn of(agent: &Agent) -> Self {
        Self {
            node: agent.node.clone(),
            raft: agent.cluster.raft().cloned(),
            settings: Arc::clone(&agent.settings),
            dns_backend: agent.dns_backend.clone(),
        }
    }

    /// The agent as the HTTP API sees it, for a caller with this token.
    pub fn node(&self, token: &str) -> Arc<dyn Node> {
        Arc::new(self.node.with_caller(ApiCaller::with_token(token)))
    }

    /// The raft node; `None` on a client.
    pub const fn raft(&self) -> Option<&Raft> {
        self.raft.as_ref()
    }

    /// Answers a DNS message as if it had come over TCP, even if no DNS port is open.
    pub fn answer_dns<'a>(&self, message: &'a [u8]) -> BoxFuture<'a, Option<Vec<u8>>> {
        let settings = self.settings.now();
        let backend = self.dns_backend.clone();
        Box::pin(async move { quorate_dns::answer(&settings, backend, message).await })
    }

    /// Reloads these settings, as on SIGHUP.
    ///
    /// # Errors
    /// A file cannot be used. Nothing is applied then.
    pub fn reload(&self, config: Config) -> Result<(), String> {
        self.settings.reload(&Reloader {
            load: Box::new(move || Ok(config.clone())),
            set_log_level: Box::new(drop),
        })
    }
}
