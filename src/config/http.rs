//! The HTTP API's settings: listen addresses, limits and access restrictions.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use ipnet::IpNet;

/// The prefix that marks a listen address as a unix socket path.
pub(super) const UNIX: &str = "unix://";

/// Hard limit on the size of a write, in bytes. No setting can raise it, because raft rejects
/// larger commands.
pub const WRITE_BYTES_MAX: usize = 4 << 20;

/// An address that the HTTP API listens on. The port is configured separately.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ApiAddress {
    /// An IP address of this machine.
    Ip(IpAddr),
    /// A unix socket.
    Socket(PathBuf),
}

impl fmt::Display for ApiAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(addr) => addr.fmt(f),
            Self::Socket(path) => write!(f, "{UNIX}{}", path.display()),
        }
    }
}

/// An address that the API listens on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ApiPort {
    /// The address.
    pub place: ApiPlace,
    /// Whether it uses TLS.
    pub is_tls: bool,
}

/// A TCP port or a unix socket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ApiPlace {
    /// An IP address with its port; 0 means any free port.
    Tcp(SocketAddr),
    /// A unix socket.
    Socket(PathBuf),
}

/// Owner and mode of the API's unix sockets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnixSockets {
    /// The owner: a name or an id.
    pub user: Option<String>,
    /// The group: a name or an id.
    pub group: Option<String>,
    /// The permissions, as for `chmod`.
    pub mode: Option<u32>,
}

/// The limits and access restrictions of the HTTP API. Each field is a setting.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HttpConfig {
    /// Headers that are added to every response.
    pub response_headers: BTreeMap<String, String>,
    /// Prefixes of paths that are refused.
    pub block_endpoints: Vec<String>,
    /// The client networks from which write requests are allowed; empty allows all.
    pub allow_write_from: Vec<IpNet>,
    /// `http_config.allowed_hosts`.
    pub allowed_hosts: Vec<String>,
    /// Whether `?cached` uses the cache.
    pub use_cache: bool,
    /// Maximum number of connections from one address; 0 for no limit.
    pub max_conns_per_client: usize,
    /// How long a client's TLS handshake may take.
    pub handshake_within: Duration,
    /// How long a connection may wait for its next request.
    pub idle_timeout: Duration,
    /// How long the head of a request may take, from its first byte.
    pub read_header_timeout: Duration,
    /// How long the body of a request may take.
    pub read_timeout: Duration,
    /// How long a client may accept nothing of a response.
    pub write_timeout: Duration,
    /// Maximum size of a request's body in bytes, unless its endpoint has a limit of its own.
    pub max_body_bytes: usize,
    /// Maximum size of a key's value, in bytes.
    pub max_value_bytes: usize,
    /// Maximum size of a transaction in bytes.
    pub max_txn_bytes: usize,
    /// The default wait of a blocking query.
    pub default_wait: Duration,
    /// Maximum wait of a blocking query.
    pub max_wait: Duration,
    /// The maximum staleness of node and service data, for requests that specify neither `?stale`
    /// nor `?consistent`. If the limit is zero, such requests go to the leader.
    pub discovery_max_stale: Duration,
    /// Whether profiles are served at `/debug/pprof/`.
    pub enable_debug: bool,
}
