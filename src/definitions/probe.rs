//! What a check does to determine the state of a service or a node.

use std::time::Duration;

/// How the state of a check is determined.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Probe {
    /// The application reports the check's state itself, and must report again within this time.
    Ttl(Duration),
    /// Sends an HTTP request. The response's status code determines the state.
    Http(HttpProbe),
    /// Whether a TCP connection can be opened.
    Tcp {
        /// Host and port.
        address: String,
        /// If set, a TLS handshake must succeed too.
        tls: Option<ProbeTls>,
    },
    /// Sends a UDP datagram, and fails if the port is reported as unreachable.
    Udp {
        /// Host and port.
        address: String,
    },
    /// The status reported through the gRPC health checking protocol.
    Grpc {
        /// Host and port, optionally followed by a slash and the name of a gRPC service.
        target: String,
        /// Use TLS.
        tls: Option<ProbeTls>,
    },
    /// Whether an HTTP/2 ping is answered.
    H2Ping {
        /// Host and port.
        address: String,
        /// Use TLS.
        tls: Option<ProbeTls>,
    },
    /// The check mirrors the health of another service, or of a node.
    Alias {
        /// The node's name; empty for this node.
        node: String,
        /// The id of the service whose health is mirrored. If empty, only the node's own checks are
        /// mirrored.
        service: String,
    },
    /// The exit code of a program.
    Script {
        /// The program and its arguments.
        args: Vec<String>,
    },
    /// The exit code of a program that runs in a Docker container.
    Docker {
        /// The container's id.
        container: String,
        /// The shell; empty for the default.
        shell: String,
        /// The program and its arguments.
        args: Vec<String>,
    },
    /// A check on a service that the operating system manages. Quorate accepts such a check, but
    /// never runs it.
    OsService {
        /// Name of the unit.
        name: String,
    },
}

/// The request of an HTTP check.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HttpProbe {
    /// The URL.
    pub url: String,
    /// The method; empty for GET.
    pub method: String,
    /// The request headers, as name-value pairs. They may contain secrets.
    pub headers: Vec<(String, String)>,
    /// The body.
    pub body: String,
    /// Whether a redirect is treated as the final response instead of being followed.
    pub keeps_redirects: bool,
    /// How the server's certificate is checked.
    pub tls: ProbeTls,
}

/// How a check verifies the certificate of the server that it connects to.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProbeTls {
    /// The name to verify the certificate against. If empty, the host that the check connects to is
    /// used.
    pub server_name: String,
    /// Accept any certificate.
    pub skips_verify: bool,
}

impl Probe {
    /// The name of this check type in Consul's API, such as `http`.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Ttl(_) => "ttl",
            Self::Http(_) => "http",
            Self::Tcp { .. } => "tcp",
            Self::Udp { .. } => "udp",
            Self::Grpc { .. } => "grpc",
            Self::H2Ping { .. } => "h2ping",
            Self::Alias { .. } => "alias",
            Self::Script { .. } => "script",
            Self::Docker { .. } => "docker",
            Self::OsService { .. } => "os_service",
        }
    }

    /// Whether the check runs an external program.
    pub const fn is_script(&self) -> bool {
        matches!(self, Self::Script { .. } | Self::Docker { .. })
    }
}
