//! What a DNS server leaves to the next one when the agent restarts within its process.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use quorate_api::LastResults;
use quorate_base::host::lock;
use tokio::net::TcpListener;

use super::datagrams::Datagrams;

/// The sockets and last results of a DNS server. Clones share them.
///
/// The sockets stay open for as long as a clone exists. So a query that arrives during a restart waits
/// in its socket, instead of being refused.
#[derive(Debug, Clone, Default)]
pub struct Handover {
    sockets: Arc<Mutex<Vec<Sockets>>>,
    pub last_results: LastResults,
}

/// The two sockets of one address.
#[derive(Debug, Clone)]
pub(super) struct Sockets {
    /// The address in the settings that they were opened for. Its port may be 0.
    pub(super) wanted: SocketAddr,
    pub(super) bound: SocketAddr,
    pub(super) udp: Arc<Datagrams>,
    pub(super) tcp: Arc<TcpListener>,
}

impl Handover {
    /// Takes the sockets for these addresses. It closes the others, which may be in the way of new ones.
    pub(super) fn take(&self, wanted: &[SocketAddr]) -> Vec<Sockets> {
        let mut sockets = std::mem::take(&mut *lock(&self.sockets));
        sockets.retain(|sockets| wanted.contains(&sockets.wanted));
        sockets
    }

    pub(super) fn keep(&self, sockets: Vec<Sockets>) {
        *lock(&self.sockets) = sockets;
    }
}
