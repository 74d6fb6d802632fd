//! Recent TLS faults, for the log and for explaining why the agent is not ready.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::Fault;
use crate::host::{LogLimiter, Refusal};
use crate::types::Reason;

/// Maximum number of TLS failures to remember. The oldest is dropped first.
const KEPT_MAX: usize = 64;

/// A connection that failed because of TLS.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trouble {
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
    kept: Mutex<Vec<Trouble>>,
    log: Mutex<LogLimiter<LogKey>>,
}

/// The key by which log lines about TLS failures are rate-limited: the peer's IP address, whether
/// the connection was incoming, and the failure.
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
            kept.push(Trouble {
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

    /// Clears the fault of outgoing connections to this address.
    pub(super) fn clear_outgoing(&self, addr: SocketAddr) {
        lock(&self.kept).retain(|one| one.is_caller || one.addr != addr);
    }

    pub(super) fn within(&self, time: Duration) -> Vec<Trouble> {
        let kept = lock(&self.kept);
        let fresh = kept.iter().rev().filter(|one| one.at.elapsed() < time);
        fresh.cloned().collect()
    }
}

/// Whether the recorded failure `one` has this peer and direction. Incoming connections are
/// compared by IP only, because their source port changes.
fn is_same(one: &Trouble, addr: SocketAddr, is_caller: bool) -> bool {
    let is_same_peer = if is_caller {
        one.addr.ip() == addr.ip()
    } else {
        one.addr == addr
    };
    one.is_caller == is_caller && is_same_peer
}

/// Locks a mutex, ignoring poisoning. Hold the guard only for a lookup or an update, never across
/// an await.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
