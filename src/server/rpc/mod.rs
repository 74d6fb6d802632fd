//! RPC between agents on the server port (8300). Requests are multiplexed as frames over TCP, and
//! every frame carries a cluster id so that agents of other clusters are rejected.
//!
//! This module treats payloads as opaque bytes. It never retries a request that may already have
//! run. Instead, each error tells the caller whether the request may have run.
//!
//! This is not Consul's wire protocol. A Consul connection starts with a byte from 0 to 9 and ours
//! starts with a letter, so a mix-up is detected at the first byte.
//!
//! ```text
//!  caller                                                                        listener
//!  Pool::call --> outbound (one task per address) --- hello, frames ---> inbound (one per
//!      ^              | waiting: id -> caller                              | connection)
//!      +--------------+                                                    +--> Dispatch::dispatch
//!
//!  hello   "qrte" | version u16 | length u16 | the sender's `PeerIdentity`, in postcard | features u8
//!  frame   length u32 | kind u8 | request id u64 | cluster id u128, 0 if none yet | payload
//! ```
//!
//! Numbers are big-endian; `length` counts what follows it. Both sides send a hello, the caller
//! first. Only the listener's hello has features. See [`Limits`] for the limits.

mod error;
mod frame;
mod hello;
mod identity;
mod inbound;
mod limits;
mod link;
mod listener;
mod outbound;
mod outbox;
mod pool;
mod slots;
pub mod testing;
#[cfg(test)]
mod tests;

pub use error::{Outcome, RpcError};
pub use hello::HelloError;
pub use identity::{Caller, Certified, Conflict, Identity, PeerIdentity, Remote};
pub use limits::Limits;
pub use listener::{Enrolments, Listener};
pub use pool::Pool;

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::runtime::Handle;

/// A request handler's error, sent to the caller as plain text. If the caller needs to match on an
/// error, the handler should encode that error in a normal response instead.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Refusal {
    /// Describes what failed and why. Truncated to 4 KiB on the wire.
    pub reason: String,
}

impl Refusal {
    /// Creates a refusal with the given reason.
    pub fn new(reason: impl Into<String>) -> Self {
        Self {
            reason: reason.into(),
        }
    }
}

/// The encoded response to a request. A [`Refusal`] reaches the caller as [`RpcError::Refused`].
pub type Reply = BoxFuture<'static, Result<Bytes, Refusal>>;

/// The work for a request.
pub struct Work {
    pub reply: Reply,
    /// Where it runs as a task of its own. Otherwise the connection's task runs it.
    pub runtime: Option<Handle>,
    /// Whether it is dropped when its caller gives up or disconnects. It must then change nothing.
    pub is_cancellable: bool,
    pub lane: Lane,
}

/// Which limit counts a running request. A full lane delays no request of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lane {
    /// [`Limits::running`] and [`Limits::running_total`].
    Ordinary,
    /// A second [`Limits::running_total`], for requests without which callers lose their locks.
    Renewals,
    /// None here, because the handler has a budget for such requests.
    Budgeted,
}

impl From<Reply> for Work {
    /// Work that runs to completion on the connection's task.
    fn from(reply: Reply) -> Self {
        Self {
            reply,
            runtime: None,
            is_cancellable: false,
            lane: Lane::Ordinary,
        }
    }
}

/// Handles the requests that a [`Listener`] receives.
///
/// Requests run concurrently, even those of one caller. Work that is not cancellable runs to
/// completion even if the caller disconnects, unless the listener stops. So it need not be
/// cancel-safe, but it needs its own time limit. A panic ends [`Listener::serve`] with the same panic.
pub trait Dispatch: Send + Sync + 'static {
    /// Returns the work for a request. The connection waits meanwhile, so this should do little
    /// more than decode the request. The work is dropped without being started if its lane is full.
    /// The listener has checked that both agents have the same cluster id, or that at least one of
    /// them has not joined a cluster yet.
    fn dispatch(self: Arc<Self>, caller: Caller, payload: Bytes) -> Work;

    /// The names and addresses of the servers, for which the port keeps room. Asked only when a
    /// limit is reached.
    fn servers(&self) -> Vec<(String, IpAddr)> {
        Vec::new()
    }
}
