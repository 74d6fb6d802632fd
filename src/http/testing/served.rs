//! A simulated agent with the real API.

use std::net::SocketAddr;
use std::sync::Arc;

use quorate_config::HttpConfig;
use quorate_config::testing::defaults;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::FakeNode;

/// A test server for the HTTP API of a fake agent. It listens on a free loopback port until it is
/// dropped or stopped.
#[derive(Debug)]
pub struct Served {
    /// The agent that backs the API.
    pub node: Arc<FakeNode>,
    /// The listen address.
    pub addr: SocketAddr,
    /// Cancelling or dropping this stops the server.
    stop: CancellationToken,
    _stop_at_drop: DropGuard,
    /// Completes when the server has stopped.
    pub server: JoinHandle<()>,
}

/// Serves the API of a simulated agent.
pub async fn serve_fake() -> Served {
    serve_fake_with(defaults().http).await
}

/// Like [`serve_fake`], with custom API settings.
pub async fn serve_fake_with(http: HttpConfig) -> Served {
    let node = Arc::new(FakeNode {
        http,
        ..FakeNode::default()
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let addr = listener.local_addr().unwrap();
    let stop = CancellationToken::new();
    let stopped = stop.clone().cancelled_owned();
    let server = tokio::spawn(node.api().serve(listener.into(), stopped));
    Served {
        node,
        addr,
        _stop_at_drop: stop.clone().drop_guard(),
        stop,
        server,
    }
}

impl Served {
    /// Tells the server to stop.
    pub fn stop(&self) {
        self.stop.cancel();
    }
}

impl AsRef<SocketAddr> for Served {
    fn as_ref(&self) -> &SocketAddr {
        &self.addr
    }
}
