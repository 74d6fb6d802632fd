//! The validated configuration: typed, complete, and without contradictions.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use quorate_base::telemetry::{Facility, Level, Rotation};
use quorate_base::tls::{self, Tls, TlsError};
use quorate_base::types::{AutopilotConfig, Datacenter, NodeId, NodeName};
use serde_json::{Map, Value};

use super::limits::AuditConfig;
use super::macros::{with_unset, words};
use super::network::{GossipLan, WanConfig};
use super::secret::SecretConfig;
use super::{
    AclConfig, ApiAddress, ApiPlace, ApiPort, BackupConfig, CloudConfig, Definitions, DnsConfig,
    EnrolmentConfig, GossipKey, HttpConfig, LoadedFiles, RateConfig, SETTINGS, ScriptChecks,
    Setting, TelemetryConfig, TlsBlocks, UiConfig, UnixSockets,
};

with_unset! {
    /// The validated settings of an agent. A program gets them from [`load`](super::load), and
    /// changes them through flags and files.
    // Each field holds the setting of the same name; `SETTINGS` has the flags and the defaults.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub struct Config {
        /// Name of this node; by default the host name.
        pub node_name: NodeName = "unset".parse().ok()?,
        /// This node's id. If `None`, the agent uses the id stored in its data directory, or
        /// generates a new id.
        pub node_id: Option<NodeId>,
        /// Datacenter of this node.
        pub datacenter: Datacenter = "unset".parse().ok()?,
        /// Key-value metadata for this node in the catalog. The metadata has been checked against
        /// Consul's limits.
        pub node_meta: BTreeMap<String, String>,
        /// The data directory; `None` only with `-dev`.
        pub data_dir: Option<PathBuf>,
        /// File for the process id.
        pub pid_file: Option<PathBuf>,
        /// Create a random node id instead of deriving it from the machine's id.
        pub disable_host_node_id: bool,
        /// Reload when one of [`Config::watched_paths`] has changed.
        pub auto_reload_config: bool,
        /// The files and directories that the settings were read from. Filled in only if
        /// `auto_reload_config` is on.
        pub config_paths: Vec<PathBuf>,
        /// Whether `-dev` was given. Development mode runs a single server on the loopback address
        /// and keeps all data in memory.
        pub dev: bool,
        /// Server or client.
        pub mode: Mode = Mode::Client,
        /// `-bootstrap`: form a cluster alone, without asking other servers. Only on a server.
        pub bootstrap: bool,
        /// How many servers bootstrap the cluster together: 1 to 64. Always `None` on a client, or
        /// if `bootstrap` is set.
        ///
        /// A value of 1 is not the same as `bootstrap`. With 1, the server still waits for
        /// unresponsive servers in `retry_join`.
        pub bootstrap_expect: Option<u32>,
        /// Determines which servers must respond before a cluster is bootstrapped.
        pub bootstrap_safety: BootstrapSafety = BootstrapSafety::Majority,
        /// Where to find agents to join. Each entry is an IP address, a DNS name or a validated
        /// `provider=...` string. Entries may contain credentials, so display them only through
        /// [`Config::describe`].
        pub retry_join: Texts,
        /// Maximum delay before a `retry_join` entry is tried again. Never zero.
        pub retry_interval: Duration,
        /// The number of join attempts before giving up; `None` for no limit.
        pub retry_max: Option<u32>,
        /// Additional addresses to join, with the same meaning as `retry_join`.
        pub start_join: Texts,
        /// At startup, rejoin the previously known members even if this agent had left the cluster.
        pub rejoin_after_leave: bool,
        /// How long a failed member stays in the member list. Configuration files cannot set less
        /// than 8 h.
        pub reconnect_timeout: Duration,
        /// The gossip key.
        pub encrypt: Option<GossipKey>,
        /// Additional gossip keys that are used only to decrypt. There are at most 8, with no
        /// duplicates, and none equals `encrypt`. Empty if `encrypt` is not set.
        pub encrypt_accept: Vec<GossipKey>,
        /// If a gossip key is set, refuse unencrypted gossip.
        pub encrypt_verify_incoming: bool,
        /// If a gossip key is set, encrypt outgoing gossip.
        pub encrypt_verify_outgoing: bool,
        /// Neither read nor write the keyring in the data directory.
        pub disable_keyring_file: bool,
        /// Do not compute network coordinates.
        pub disable_coordinates: bool,
        /// The `tls` block as configured. Use [`Config::tls_of_rpc`] for the settings in effect on
        /// the server port.
        pub tls: TlsBlocks,
        /// The address that gossip and the server's RPC port listen on.
        pub bind_addr: IpAddr = Ipv4Addr::UNSPECIFIED.into(),
        /// The setting `serf_lan`, which overrides `bind_addr` for gossip.
        pub serf_lan_addr: Option<IpAddr>,
        /// The address at which other agents reach this agent. Never `0.0.0.0` or `::`.
        pub advertise_addr: IpAddr = Ipv4Addr::UNSPECIFIED.into(),
        /// Additional addresses of this node in the catalog, keyed by a tag such as `wan`.
        pub tagged_addresses: BTreeMap<String, String>,
        /// The default addresses for the HTTP API and DNS.
        pub client_addrs: Vec<IpAddr>,
        /// The setting `addresses.http`, which overrides `client_addrs` for the HTTP API.
        pub http_addrs: Option<Vec<ApiAddress>>,
        /// The setting `addresses.https`, which overrides `client_addrs` for the HTTPS API.
        pub https_addrs: Option<Vec<ApiAddress>>,
        /// Owner and mode of the unix sockets.
        pub unix_sockets: UnixSockets,
        /// The ports, except those of HTTPS and DNS.
        pub ports: Ports = Ports { server: 0, serf_lan: 0, http: None },
        /// The port of the HTTPS API (`ports.https`), or `None` if HTTPS is disabled.
        pub https_port: Option<u16>,
        /// The DNS settings.
        pub dns: DnsConfig = DnsConfig::unset()?,
        /// The HTTP API's settings, except for its listen addresses.
        pub http: HttpConfig,
        /// The web page.
        pub ui: UiConfig,
        /// Services, checks and watches from configuration files.
        pub definitions: Definitions,
        /// Which checks may run programs.
        pub script_checks: ScriptChecks,
        /// Maximum delay before a check's new output is written to the catalog.
        pub check_update_interval: Duration,
        /// Maximum size of a check's output in bytes; at least 1.
        pub check_output_max_size: usize,
        /// Do not store the output of checks.
        pub discard_check_output: bool,
        /// Whether health checks use the same CA and certificate as RPC between agents.
        pub enable_agent_tls_for_checks: bool,
        /// Minimum TTL of a session.
        pub session_ttl_min: Duration,
        /// Multiplies raft's timeouts, 1 to 10.
        pub raft_multiplier: u8,
        /// How long a request is held while there is no leader.
        pub rpc_hold_timeout: Duration,
        /// The number of raft log entries between one snapshot and the next. At least 1.
        pub raft_snapshot_threshold: u64,
        /// The number of raft log entries to keep after taking a snapshot. At least 1.
        pub raft_trailing_logs: u64,
        /// The initial autopilot settings. The cluster's first leader writes them to the replicated
        /// state.
        pub autopilot: AutopilotConfig,
        /// The time allowed for in-flight requests to finish when this server stops or leaves the
        /// cluster.
        pub leave_drain_time: Duration,
        /// A server refuses to start if it has been offline for longer than this; at least 6 hours.
        pub server_rejoin_age_max: Duration,
        /// Leave on SIGTERM.
        pub leave_on_terminate: bool,
        /// Do not leave on SIGINT.
        pub skip_leave_on_interrupt: bool,
        /// The lowest level that is logged.
        pub log_level: Level,
        /// Log JSON.
        pub log_json: bool,
        /// A file to write the log to. The log still goes to standard output as well.
        pub log_file: Option<PathBuf>,
        /// When to rotate the log file, and how many rotated files to keep.
        pub log_rotation: Rotation,
        /// Whether to log to syslog too.
        pub enable_syslog: bool,
        /// The facility for syslog.
        pub syslog_facility: Facility,
        /// Where metrics are sent.
        pub telemetry: TelemetryConfig,
        /// Whether the operator set `retry_interval`, even if to its default.
        pub has_retry_interval: bool,
        pub gossip_lan: GossipLan,
        pub wan: WanConfig,
        pub enrolment: EnrolmentConfig,
        pub acl: AclConfig = AclConfig::unset()?,
        pub secret: SecretConfig,
        pub rates: RateConfig,
        pub audit: AuditConfig,
        pub cloud: CloudConfig,
        pub backup: BackupConfig,
        /// Sentences that name the settings that have no effect, and what they lack.
        pub without_effect: Vec<String>,
        /// Whether a list of addresses leaves out an interface that had no address when it was read.
        pub lacks_interface: bool,
        /// Whether no setting names the advertised address. Until the agent has picked one,
        /// `advertise_addr` is the machine's only private address, or else unspecified.
        pub picks_address: bool,
        pub files: LoadedFiles,
    }
}

// These methods serve our other crates, and are no promise to programs.
#[doc(hidden)]
impl Config {
    /// Returns all settings and their values, structured like a JSON configuration file. Secrets
    /// and credentials are redacted.
    pub fn describe(&self) -> Value {
        let mut shown = Map::new();
        for setting in SETTINGS.iter() {
            if let Some(show) = setting.show {
                put(&mut shown, setting.key, show(self));
            }
        }
        Value::Object(shown)
    }

    /// Returns the settings whose values differ between `self` and `other`. Secret settings are
    /// compared too.
    pub fn differences(&self, other: &Self) -> Vec<&'static Setting> {
        let differs = |setting: &&Setting| {
            (setting.differs)(self, other)
                || setting.show.is_some_and(|show| show(self) != show(other))
        };
        SETTINGS.iter().filter(differs).collect()
    }

    /// The TLS settings for the server port: `tls.internal_rpc`, falling back to `tls.defaults`.
    pub fn tls_of_rpc(&self) -> tls::Settings {
        let domain = self.dns.domain.trim_end_matches('.');
        let server_name = format!("server.{}.{domain}", self.datacenter);
        self.tls.of_rpc(self.mode, server_name)
    }

    /// The TLS settings for the HTTPS API: `tls.https`, falling back to `tls.defaults`. Empty if
    /// the HTTPS port is off or has no certificate.
    pub fn tls_of_https(&self) -> tls::Settings {
        let settings = self.tls.of_https();
        let is_served = self.https_port.is_some() && settings.cert_file.is_some();
        if is_served {
            settings
        } else {
            tls::Settings::default()
        }
    }

    /// Whether the HTTPS port is served with a certificate that the cluster issues.
    pub fn awaits_https_certificate(&self) -> bool {
        let is_issued = self.enrolment.proof_kind().is_some() || self.secret.is_set();
        is_issued && self.tls_of_https().cert_file.is_none()
    }

    /// Loads the certificates of the HTTPS port.
    pub fn load_https(&self) -> Result<Tls, TlsError> {
        if self.awaits_https_certificate() && self.https_port.is_some() {
            return Tls::load_awaiting(&self.tls.of_https(), true);
        }
        Tls::load(&self.tls_of_https())
    }

    /// The TLS client settings for health checks: the CA to trust and the certificate to present.
    pub fn tls_of_checks(&self) -> tls::Caller {
        if !self.enable_agent_tls_for_checks {
            return tls::Caller::default();
        }
        let rpc = self.tls_of_rpc();
        tls::Caller {
            ca: rpc.ca_file,
            cert_file: rpc.cert_file,
            key_file: rpc.key_file,
            ..tls::Caller::default()
        }
    }

    /// The configuration files and certificates that `auto_reload_config` watches.
    pub fn watched_paths(&self) -> Vec<PathBuf> {
        let tls = [self.tls_of_rpc(), self.tls_of_https()].into_iter();
        let files = tls.flat_map(|tls| [tls.ca_file, tls.cert_file, tls.key_file]);
        files.flatten().chain(self.config_paths.clone()).collect()
    }

    /// Returns whether this server forms a cluster alone, as it does with `bootstrap` or `-dev`.
    pub const fn founds_alone(&self) -> bool {
        matches!(self.mode, Mode::Server) && (self.bootstrap || self.dev)
    }

    /// The address to bind for a configured one. If the agent advertises an IPv6 address, `0.0.0.0`
    /// stands for both families, as it always does in Consul.
    pub const fn listen_ip(&self, configured: IpAddr) -> IpAddr {
        if configured.is_unspecified() && self.advertise_addr.is_ipv6() {
            return IpAddr::V6(std::net::Ipv6Addr::UNSPECIFIED);
        }
        configured
    }

    /// The gossip address, for TCP and UDP.
    pub const fn gossip_bind(&self) -> SocketAddr {
        let addr = match self.serf_lan_addr {
            Some(addr) => addr,
            None => self.bind_addr,
        };
        SocketAddr::new(self.listen_ip(addr), self.ports.serf_lan)
    }

    /// Returns the address on which a server listens for RPCs and raft messages.
    pub const fn server_bind(&self) -> SocketAddr {
        SocketAddr::new(self.listen_ip(self.bind_addr), self.ports.server)
    }

    /// Returns the addresses that the API listens on: for HTTPS if `is_tls`, otherwise for plain
    /// HTTP. Falls back to `client_addrs` if that protocol has no addresses configured. If HTTPS
    /// demands certificates, plain HTTP gets only the loopback part of those.
    pub(super) fn api_addrs(&self, is_tls: bool) -> Vec<ApiAddress> {
        let own = if is_tls {
            &self.https_addrs
        } else {
            &self.http_addrs
        };
        let is_local_only = !is_tls && self.keeps_http_on_loopback();
        let clients = self.client_addrs.iter().filter_map(|ip| match ip {
            _ if !is_local_only || ip.is_loopback() => Some(*ip),
            _ if ip.is_unspecified() => Some(Ipv4Addr::LOCALHOST.into()),
            _ => None,
        });
        let clients = clients.map(ApiAddress::Ip);
        own.clone().unwrap_or_else(|| clients.collect())
    }

    /// Whether plain HTTP leaves out some of `client_addrs`, because it would be a way around the
    /// certificates that HTTPS demands there.
    pub(super) fn keeps_http_on_loopback(&self) -> bool {
        self.http_addrs.is_none()
            && self.ports.http.is_some()
            && self.https_port.is_some()
            && self.tls_of_https().verify_incoming
            && self.client_addrs.iter().any(|ip| !ip.is_loopback())
    }

    /// Returns the addresses that the API listens on. Plain HTTP addresses come before HTTPS
    /// addresses. Empty if both protocols are disabled.
    pub fn api_ports(&self) -> Vec<ApiPort> {
        let has_certificate =
            self.tls_of_https().cert_file.is_some() || self.awaits_https_certificate();
        let https_port = self.https_port.filter(|_| has_certificate);
        let mut ports = Vec::new();
        for (port, is_tls) in [(self.ports.http, false), (https_port, true)] {
            let Some(port) = port else { continue };
            for addr in self.api_addrs(is_tls) {
                let place = match addr {
                    ApiAddress::Ip(addr) => ApiPlace::Tcp((self.listen_ip(addr), port).into()),
                    ApiAddress::Socket(path) => ApiPlace::Socket(path),
                };
                ports.push(ApiPort { place, is_tls });
            }
        }
        ports
    }
}

/// Inserts a value at a dotted path: `ports.http` becomes `{"ports": {"http": value}}`.
fn put(shown: &mut Map<String, Value>, key: &str, value: Value) {
    let Some((block, rest)) = key.split_once('.') else {
        shown.insert(key.to_owned(), value);
        return;
    };
    let block = shown
        .entry(block)
        .or_insert_with(|| Value::Object(Map::new()));
    if let Value::Object(block) = block {
        put(block, rest, value);
    }
}

/// A list of strings that may contain credentials. The `Debug` output hides the credentials.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Texts(Vec<String>);

impl Texts {
    /// Wraps strings.
    pub const fn new(texts: Vec<String>) -> Self {
        Self(texts)
    }

    /// The strings as written, including credentials.
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    /// Whether there are none.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl std::fmt::Debug for Texts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let shown = self.iter().map(super::mask::query);
        f.debug_list().entries(shown).finish()
    }
}

/// The ports of an agent; 0 means any free port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ports {
    /// Requests and raft messages between agents.
    pub server: u16,
    /// Gossip, over TCP and UDP.
    pub serf_lan: u16,
    /// The port of the HTTP API, or `None` if plain HTTP is disabled.
    pub http: Option<u16>,
}

/// The mode of an agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// A server stores the cluster's state and takes part in raft.
    Server,
    /// Forwards requests to servers.
    Client,
}

words! {
    /// Which servers must respond before a cluster is bootstrapped.
    BootstrapSafety {
        /// More than half of all possible servers must agree to bootstrap. A listed server counts
        /// as possible even if it has not responded (rule 5 of
        /// `docs/internals/one-cluster.md`).
        Majority = "majority",
        /// All listed addresses must answer.
        Strict = "strict",
        /// Unknown servers are ignored, as in Consul.
        Open = "open",
    }
}
