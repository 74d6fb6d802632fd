//! A real `-dev` agent inside a test's process, so that requests take the path that users' do.

#![expect(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test panics after an unexpected result"
)]

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::{Consistency, Reader};
use quorate_http::{Found, Read};
use quorate_state::{Answer, Applied, Command, Query};

use super::Agent;

/// The node `server` with the metadata `rack=a`. It ends with the test's runtime.
#[derive(Debug)]
pub struct DevAgent {
    agent: Agent,
    /// The address of its HTTP API.
    pub addr: SocketAddr,
}

impl DevAgent {
    pub async fn start() -> Self {
        Self::with(&[]).await
    }

    /// Starts it with further flags, and waits until its own entries are in the catalog.
    pub async fn with(flags: &[&str]) -> Self {
        let own = [
            "--dev",
            "--node=server",
            "--node-id=00000000-0000-0000-0000-000000000001",
            "--node-meta=rack:a",
            "--server-port=0",
            "--serf-lan-port=0",
            "--http-port=auto",
            "--dns-port=-1",
        ];
        let agent = Box::pin(Agent::with_flags(&[&own[..], flags].concat())).await;
        agent.wait_until_ready().await;
        let addr = agent.http_addr().unwrap();
        let (dev, mut index) = (Self { agent, addr }, None);
        loop {
            let node = "server".to_owned();
            let found = dev.read(Query::NodeItems { node }, index).await;
            match found.answer {
                Answer::NodeItems(Some(own)) if !own.services.is_empty() => return dev,
                _ => index = Some(found.index),
            }
        }
    }

    pub async fn apply(&self, command: Command) -> Applied {
        self.agent.node().apply(command).await.unwrap()
    }

    /// Writes a key with the flags 7, and returns its index.
    pub async fn set(&self, key: &str, value: &[u8]) -> u64 {
        let command = Command::KvSet {
            key: key.to_owned(),
            value: value.to_vec().into(),
            flags: 7,
            cas: None,
        };
        self.apply(command).await;
        let key = key.to_owned();
        self.read(Query::Key { key }, None).await.index
    }

    /// Every key as `KEY=VALUE/FLAGS`.
    pub async fn keys(&self) -> Vec<String> {
        let prefix = String::new();
        let Answer::Entries(entries) = self.read(Query::KvList { prefix }, None).await.answer
        else {
            panic!("a list of keys has another answer");
        };
        let shown = entries.iter().map(|entry| {
            let value = String::from_utf8_lossy(&entry.value);
            format!("{}={value}/{}", entry.key, entry.flags)
        });
        shown.collect()
    }

    /// The read path, as the DNS server gets it.
    pub fn reader(&self) -> Reader {
        Reader::new(Arc::new(self.agent.backend()))
    }

    async fn read(&self, query: Query, min_index: Option<u64>) -> Found {
        let read = Read {
            query,
            consistency: Consistency::Default,
            min_index,
            wait: Duration::from_mins(1),
        };
        self.agent.backend().read(read).await.unwrap()
    }
}

impl AsRef<SocketAddr> for DevAgent {
    fn as_ref(&self) -> &SocketAddr {
        &self.addr
    }
}

impl Agent {
    /// Starts an agent with the flags of `quorate agent`.
    pub(crate) async fn with_flags(flags: &[&str]) -> Self {
        let started = Self::start(quorate_config::testing::test_config(flags)).await;
        // Nothing here serves reloads, so let them fail instead of wait.
        Self {
            reload_requests: None,
            ..started.unwrap()
        }
    }

    pub(crate) async fn wait_until_ready(&self) {
        let deadline = tokio::time::Instant::now() + Duration::from_mins(1);
        loop {
            let changed = self.why.next_change();
            if self.why.report().is_ready() {
                return;
            }
            let waited = tokio::time::timeout_at(deadline, changed).await;
            assert!(waited.is_ok(), "{:?}", self.why.report());
        }
    }

    #[cfg(test)]
    pub(crate) fn pool(&self) -> &quorate_server::rpc::Pool {
        self.cluster.router.pool()
    }
}
