//! Limits and timeouts for RPC connections between agents.

use std::time::Duration;

use quorate_base::host::descriptor_share;
use quorate_state::limits::REQUEST_BYTES;

/// Size limits, concurrency limits and timeouts for RPC connections. Agents use
/// [`Limits::default`]; tests use smaller limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Limits {
    /// Maximum payload size of a frame, in bytes. Default 64 MiB, to leave room for the largest
    /// payloads, which are snapshots of the in-memory state. Both sides must use the same limit.
    pub payload_bytes: usize,
    /// Maximum number of inbound connections. The default is a third of the process's file
    /// descriptor limit.
    ///
    /// A quarter of them, but at most 512, is kept for servers and handshakes. A connection that
    /// sends nothing loses its slot when the handshake times out, or when a new one needs it.
    pub connections: usize,
    /// Maximum number of concurrent ordinary requests per connection; further ones get a "busy"
    /// response. Default 65,536, since a follower forwards the requests of all its clients over one
    /// connection.
    pub running: usize,
    /// Maximum number of concurrent requests of one lane across all connections. Default 262,144; see
    /// [`Limits::follow_memory`]. Requests of servers are taken beyond it, so that raft goes on.
    pub running_total: usize,
    /// Maximum total payload size of a connection's running requests. At the limit, reading pauses
    /// until a request completes. Default 128 MiB, which is two frames of maximum size.
    pub running_bytes: usize,
    /// Maximum number of bytes waiting to be written to a connection. At the limit, the connection
    /// takes no more requests. The last frame added may exceed the limit. Default 1 MiB, which
    /// takes about a second to send at 10 Mbit/s.
    pub unsent_bytes: usize,
    /// Maximum number of outbound requests queued for one connection. Default 1,024.
    pub queued: usize,
    /// Timeout for connecting. Default 2 s.
    ///
    /// TCP retransmits a lost SYN at 1 s and again at 3 s (RFC 6298, section 2). The default allows
    /// the first retransmission. After that, a new connection attempt is faster than waiting for
    /// the second retransmission.
    pub connect: Duration,
    /// Timeout for reading the other side's handshake message after connecting. Default 5 s.
    pub hello: Duration,
    /// A connection is closed if a write makes no progress for this long. Default 30 s. That gives
    /// a paused peer time to resume. If the peer is dead, our buffers are freed long before TCP's
    /// own timeout of about 15 minutes.
    pub stall: Duration,
    /// How long an idle outbound connection stays open. Default 5 min.
    ///
    /// Inbound connections stay open twice as long, so that the connecting side closes first. If
    /// the accepting side closed first, it could lose a request that is already on its way.
    pub idle: Duration,
    /// How long running requests may continue after the listener starts to shut down. Default 1 s.
    pub drain: Duration,
}

impl Limits {
    /// Lets the requests of a lane take a sixteenth of a server's `memory`, as when they pile up
    /// during an election.
    pub fn follow_memory(&mut self, memory: usize) {
        self.running_total = self.running_total.min(memory / 16 / REQUEST_BYTES);
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            payload_bytes: 64 << 20,
            connections: descriptor_share(),
            running: 65_536,
            running_total: 262_144,
            running_bytes: 128 << 20,
            unsent_bytes: 1 << 20,
            queued: 1_024,
            connect: Duration::from_secs(2),
            hello: Duration::from_secs(5),
            stall: Duration::from_secs(30),
            idle: Duration::from_mins(5),
            drain: Duration::from_secs(1),
        }
    }
}
