//! Logs and remembers recent TLS failures. The agent uses them to explain why it is not ready.

use std::net::{IpAddr, SocketAddr};
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::Fault;
use crate::host::{LogLimiter, Refusal, lock};
use crate::types::Reason;

/// Maximum number of TLS failures to remember. The oldest is dropped first.
const KEPT_MAX: usize = 64;

/// A connection that failed because of TLS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionFailure {
    /// The peer's address: the destination of an outgoing connection, or the source of an incoming
    /// one.
    pub addr: SocketAddr,
    /// True for an incoming connection, false for an outgoing one.
    pub is_caller: bool,
    /// What is wrong.
    pub fault: Fault,
    at: Instant,
}

#[derive(Debug, Default)]
pub(super) struct RecentFailures {
    kept: Mutex<Vec<ConnectionFailure>>,
    log: Mutex<LogLimiter<LogKey>>,
}

/// Identifies repeats of a TLS failure, so that their log lines can be rate-limited. The fields are
/// `(peer IP, is incoming, failure)`.
type LogKey = (IpAddr, bool, Fault);

impl RecentFailures {
    pub(super) fn record(&self, addr: SocketAddr, is_caller: bool, fault: &Fault) {
        let now = Instant::now();
        {
            let mut kept = lock(&self.kept);
            kept.retain(|one| !is_same(one, addr, is_caller));
            if kept.len() >= KEPT_MAX {
                kept.remove(0);
            }
            kept.push(ConnectionFailure {
                addr,
                is_caller,
                fault: fault.clone(),
                at: now,
            });
        }
        let refusal = Refusal {
            what: if is_caller {
                "incoming TLS failed"
            } else {
                "outgoing TLS failed"
            },
            node: None,
            addr,
            reason: Reason::TlsMismatch.code(),
            error: fault,
        };
        refusal.log(
            &mut lock(&self.log),
            (addr.ip(), is_caller, fault.clone()),
            now,
        );
    }

    /// Forgets any TLS failure that was recorded while connecting to `addr`.
    pub(super) fn clear_outgoing(&self, addr: SocketAddr) {
        lock(&self.kept).retain(|one| one.is_caller || one.addr != addr);
    }

    pub(super) fn within(&self, time: Duration) -> Vec<ConnectionFailure> {
        let kept = lock(&self.kept);
        let fresh = kept.iter().rev().filter(|one| one.at.elapsed() < time);
        fresh.cloned().collect()
    }
}

/// Returns whether a recorded failure matches the peer `addr` and the direction of the connection.
/// `is_caller` is true for incoming connections. Those are matched by IP address alone, because
/// their source port varies.
fn is_same(one: &ConnectionFailure, addr: SocketAddr, is_caller: bool) -> bool {
    let is_same_peer = if is_caller {
        one.addr.ip() == addr.ip()
    } else {
        one.addr == addr
    };
    one.is_caller == is_caller && is_same_peer
}
