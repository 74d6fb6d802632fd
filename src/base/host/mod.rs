//! The agent's interface to its machine: network, wall clock and disk.
//!
//! [`Real`] passes every call to the operating system. The `quorate-simulation` package substitutes
//! a simulated network and disk.
//!
//! Timers and randomness are not part of this interface. The agent uses tokio's timers directly,
//! since tests can pause them.

mod bind_error;
mod blocking;
mod bound;
mod clock;
mod closing;
mod descriptors;
mod file_system;
mod location;
mod log_limit;
mod memory;
mod oldest_first;
mod panics;
mod private;
mod proxy;
mod real;
mod regular;
mod sockets;
mod stream;
mod sync_times;
pub mod testing;
mod timer;
mod whole_file;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::{fmt, io};

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};

pub use bind_error::why_not_bound;
pub use blocking::{run_blocking, work_on};
pub use bound::leaving_from;
pub use clock::{CLOCK_TOLERANCE_MS, Clock};
pub use closing::{WriteTimeout, drain};
pub use descriptors::{Refused, connection_limit, descriptor_share, raise_descriptor_limit};
pub use file_system::{FileSystem, OpenFile, Opening};
pub use location::Location;
pub use log_limit::{LogLimiter, Refusal};
pub use oldest_first::OldestFirst;
pub use panics::{lock, propagate_panic};
pub use private::create_private_dir;
pub use proxy::proxy_for;
pub use quorate_discovery::Environment;
pub use real::{Real, boot_id, host_name, interface_of, ipv6_loopback_for};
pub use regular::open_regular;
pub use sockets::listening_sockets;
pub use stream::{Allowance, Counter, Hashed, chunked};
pub use sync_times::SyncTimes;
pub use timer::{every, sleep_to_tick};
pub use whole_file::{create_file, replace_file};

/// The computer that an agent runs on.
pub trait Host: fmt::Debug + Send + Sync + 'static {
    /// Binds a TCP listener; port 0 picks a free port. Peers can connect as soon as this returns.
    /// Must be called within a tokio runtime.
    ///
    /// # Errors
    /// The address is in use or does not belong to this host.
    fn listen(&self, addr: SocketAddr) -> io::Result<Box<dyn Listener>>;

    /// Opens a TCP connection with Nagle's algorithm disabled. Applies no timeout.
    ///
    /// # Errors
    /// Any I/O error.
    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<Stream>>;

    /// Connects from the given local address, which is of the family of `to`. By
    /// default that address is ignored, which suits a host with one address.
    ///
    /// # Errors
    /// Any I/O error.
    fn connect_from(&self, _source: IpAddr, to: SocketAddr) -> BoxFuture<'_, io::Result<Stream>> {
        self.connect(to)
    }

    /// Binds a UDP socket; port 0 picks a free port. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// The address is in use or does not belong to this host.
    fn datagrams(&self, addr: SocketAddr) -> io::Result<Arc<dyn Datagrams>>;

    /// Wall-clock time in milliseconds since the Unix epoch. It may be wrong or jump backwards.
    fn now_ms(&self) -> u64;

    /// Returns a simulated file system, whose `/data` is the data directory, or `None` on a real machine.
    fn file_system(&self) -> Option<Arc<dyn FileSystem>> {
        None
    }

    /// How many connections the server port may hold; by default [`descriptor_share`].
    fn connections_max(&self) -> usize {
        descriptor_share()
    }

    /// The IP addresses of the host's interfaces; by default none are known.
    fn addresses(&self) -> Vec<IpAddr> {
        Vec::new()
    }

    /// How many cores the agent may use; by default those of this process.
    fn cores(&self) -> usize {
        std::thread::available_parallelism().map_or(1, usize::from)
    }

    /// How many bytes of memory the agent may use; by default the limit of this process.
    fn memory(&self) -> usize {
        memory::memory_limit()
    }
}

/// A TCP listener, real or simulated.
pub trait Listener: fmt::Debug + Send + Sync {
    /// The local address, with the port that was actually bound.
    fn addr(&self) -> SocketAddr;

    /// Accepts the next stream and returns it with the remote address. Nagle's algorithm is
    /// disabled on the stream.
    ///
    /// # Errors
    /// Any I/O error, usually a temporary lack of file descriptors.
    ///
    /// # Cancel safety
    /// This method is cancel safe.
    fn accept(&self) -> BoxFuture<'_, io::Result<(Stream, SocketAddr)>>;
}

/// A UDP socket, real or simulated.
pub trait Datagrams: fmt::Debug + Send + Sync {
    /// The local address, with the port that was actually bound.
    fn addr(&self) -> SocketAddr;

    /// Sends a datagram without blocking.
    ///
    /// # Errors
    /// Any I/O error; `WouldBlock` if the send queue is full. The datagram is lost then.
    fn send(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()>;

    /// Receives a datagram, truncating it to fit the buffer. Returns its length and sender.
    ///
    /// # Errors
    /// Any I/O error.
    ///
    /// # Cancel safety
    /// This method is cancel safe.
    fn receive<'a>(
        &'a self,
        buffer: &'a mut [u8],
    ) -> BoxFuture<'a, io::Result<(usize, SocketAddr)>>;
}

/// Whether an error or one of its causes is a full disk or an exceeded quota.
pub fn is_disk_full(error: &(dyn std::error::Error + 'static)) -> bool {
    use io::ErrorKind::{QuotaExceeded, StorageFull};
    is_caused_by(error, &[StorageFull, QuotaExceeded])
}

/// Whether this error, or one of its causes, is an I/O error of one of these kinds.
pub fn is_caused_by(error: &(dyn std::error::Error + 'static), kinds: &[io::ErrorKind]) -> bool {
    crate::types::sources(error)
        .filter_map(|error| error.downcast_ref().map(io::Error::kind))
        .any(|kind| kinds.contains(&kind))
}

/// A stream between two agents.
pub type Stream = Box<dyn Duplex>;

/// A bidirectional byte stream.
pub trait Duplex: AsyncRead + AsyncWrite + fmt::Debug + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + fmt::Debug + Send + Sync + Unpin> Duplex for T {}
