//! The JSON types of Consul's API, with conversions from Quorate's internal types.
//!
//! The types are shared by the server and the client. Field names and order match Consul.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use quorate_api::node::{Own, RaftConfiguration, RaftPeer, Stats};
use quorate_base::types::{Announcement, CONSUL_VERSION, Member, NodeId, Role};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The date of every build, so that builds are reproducible. Clients need a valid date.
pub(crate) const BUILD_DATE: &str = "1970-01-01T00:00:01Z";

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct MemberJson {
    /// Name of the node.
    pub name: String,
    /// The IP address for gossip.
    pub addr: String,
    /// The port for gossip.
    pub port: u16,
    /// The member's gossip metadata, under Consul's tag names.
    pub tags: BTreeMap<String, String>,
    /// The member's status: 0 none, 1 alive, 2 leaving, 3 left, 4 failed.
    pub status: u8,
    /// Oldest supported gossip protocol version, in Consul's numbering.
    pub protocol_min: u8,
    /// Newest gossip protocol.
    pub protocol_max: u8,
    /// Gossip protocol in use.
    pub protocol_cur: u8,
    /// Oldest serf protocol.
    pub delegate_min: u8,
    /// Newest serf protocol.
    pub delegate_max: u8,
    /// Serf protocol in use.
    pub delegate_cur: u8,
}

impl From<&Member> for MemberJson {
    /// Converts a gossip member to Consul's JSON format. Some clients check the protocol versions,
    /// so these are set to the values that Consul 1.21 reports.
    fn from(member: &Member) -> Self {
        Self {
            name: member.info.name.to_string(),
            addr: member.info.gossip_addr.ip().to_string(),
            port: member.info.gossip_addr.port(),
            tags: tags(&member.info),
            status: member.status.code(),
            protocol_min: 1,
            protocol_max: 5,
            protocol_cur: 2,
            delegate_min: 2,
            delegate_max: 5,
            delegate_cur: 4,
        }
    }
}

/// Builds a member's `Tags` map. It contains the tags that Consul clients rely on, and an extra
/// `cluster` tag.
fn tags(info: &Announcement) -> BTreeMap<String, String> {
    let mut tags: BTreeMap<&str, String> = BTreeMap::from([
        ("dc", info.datacenter.to_string()),
        ("id", info.node_id.to_string()),
        ("vsn", "2".to_owned()),
        ("vsn_min", "2".to_owned()),
        ("vsn_max", "3".to_owned()),
        // Clients derive features from the version before the colon, and ignore the rest.
        ("build", format!("{CONSUL_VERSION}:{}", info.build)),
        ("segment", String::new()),
    ]);
    tags.extend(info.cluster.map(|id| ("cluster", id.to_string())));
    match &info.role {
        Role::Client => {
            tags.insert("role", "node".to_owned());
        }
        Role::Server(server) => {
            tags.insert("role", "consul".to_owned());
            tags.insert("port", server.rpc_addr.port().to_string());
            tags.insert("raft_vsn", "3".to_owned());
            tags.insert("acls", "0".to_owned());
            tags.extend(server.expect.map(|count| ("expect", count.to_string())));
            tags.extend(server.bootstrap.then(|| ("bootstrap", "1".to_owned())));
        }
    }
    tags.into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

/// The response of `/v1/agent/self`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SelfJson {
    /// The settings that Consul always shows here.
    pub config: SelfConfigJson,
    /// Every setting, with secrets masked.
    pub debug_config: Value,
    /// This agent's network coordinate; null if coordinates are disabled.
    pub coord: Option<Value>,
    /// This agent as a member.
    pub member: MemberJson,
    /// Statistics by section and name, as `quorate info` prints them.
    pub stats: Stats,
    /// The configured metadata of the node.
    pub meta: BTreeMap<String, String>,
}

/// The settings under `Config` of `/v1/agent/self`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SelfConfigJson {
    /// The datacenter.
    pub datacenter: String,
    /// The setting `primary_datacenter`, or else the datacenter.
    pub primary_datacenter: String,
    /// Name of the node.
    pub node_name: String,
    /// Id of the node.
    #[serde(rename = "NodeID")]
    pub node_id: String,
    /// The revision of the source code. Always empty.
    pub revision: String,
    /// Whether the agent is a server.
    pub server: bool,
    /// The Consul version whose API this agent implements. Programs such as Nomad check this field.
    pub version: String,
    /// A fixed date, to keep builds reproducible.
    pub build_date: String,
}

impl SelfJson {
    /// Builds the response of `/v1/agent/self`. `member` is this agent's own entry in the member
    /// list.
    pub(crate) fn new(own: Own, member: &Member) -> Self {
        let datacenter = own.info.datacenter.to_string();
        let primary = own
            .settings
            .get("primary_datacenter")
            .and_then(Value::as_str);
        Self {
            config: SelfConfigJson {
                primary_datacenter: primary.unwrap_or(&datacenter).to_owned(),
                datacenter,
                node_name: own.info.name.to_string(),
                node_id: own.info.node_id.to_string(),
                revision: String::new(),
                server: own.info.server().is_some(),
                version: CONSUL_VERSION.to_owned(),
                build_date: BUILD_DATE.to_owned(),
            },
            debug_config: with_consul_keys(own.settings, &own.info),
            coord: None,
            member: member.into(),
            stats: own.stats,
            meta: own.meta,
        }
    }
}

/// Adds Quorate's version to `DebugConfig`, and the keys that Consul's clients read. Nomad reads
/// the ports, and others join `SerfAdvertiseAddrLAN`.
fn with_consul_keys(mut settings: Value, info: &Announcement) -> Value {
    let port = settings.pointer("/ports/dns").and_then(Value::as_u64);
    let port = port.and_then(|port| u16::try_from(port).ok());
    let hosts = settings.pointer("/addresses/dns").and_then(Value::as_str);
    let hosts = hosts.unwrap_or_default().split(' ');
    let addrs = hosts.filter_map(|host| Some(SocketAddr::new(host.parse().ok()?, port?)));
    let urls = addrs.flat_map(|addr| ["tcp", "udp"].map(|scheme| format!("{scheme}://{addr}")));
    let keys = [
        ("DNSAddrs", urls.collect()),
        ("DNSPort", port.map_or(-1, i32::from).into()),
        ("GRPCPort", Value::from(-1)),
        ("GRPCTLSPort", Value::from(-1)),
        ("ConnectEnabled", Value::from(false)),
    ];
    if let Value::Object(settings) = &mut settings {
        settings.extend(keys.map(|(name, value)| (name.to_owned(), value)));
        settings.insert("QuorateVersion".to_owned(), info.build.clone().into());
        settings
            .entry("SerfAdvertiseAddrLAN")
            .or_insert_with(|| format!("tcp://{}", info.gossip_addr).into());
    }
    settings
}

/// The response of `/v1/agent/version`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct VersionJson {
    /// The revision of the source code. Always empty.
    #[serde(rename = "SHA")]
    pub sha: String,
    /// A fixed date, to keep builds reproducible.
    pub build_date: String,
    /// Version of the program.
    pub human_version: String,
    /// The FIPS 140 mode of the build; empty if there is none.
    #[serde(rename = "FIPS")]
    pub fips: String,
}

/// The raft configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RaftConfigurationJson {
    /// Its servers.
    pub servers: Vec<RaftServerJson>,
    /// Log index of the configuration.
    pub index: u64,
}

/// A server in the raft configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RaftServerJson {
    /// The server's node id, as in Consul. Falls back to its raft id if the server is not in the
    /// gossip member list.
    #[serde(rename = "ID")]
    pub id: String,
    /// Name of the node, or `(unknown)`.
    pub node: String,
    /// The address of its raft port.
    pub address: String,
    /// Whether it is the leader.
    pub leader: bool,
    /// The raft protocol version. For compatibility, this is the value that Consul would report.
    pub protocol_version: String,
    /// Whether it is a voter.
    pub voter: bool,
    /// The last raft log index that the server is known to have.
    pub last_index: u64,
}

impl RaftConfigurationJson {
    /// Converts a raft configuration to JSON. Each server's node id is looked up in `members`.
    pub(crate) fn new(configuration: RaftConfiguration, members: &[Member]) -> Self {
        let servers = configuration.peers.into_iter();
        Self {
            servers: servers.map(|peer| raft_server(peer, members)).collect(),
            index: configuration.index,
        }
    }
}

fn raft_server(peer: RaftPeer, members: &[Member]) -> RaftServerJson {
    let is_peer = |member: &&Member| {
        let server = member.info.server();
        server.is_some_and(|server| server.raft_id == peer.raft_id)
    };
    let node_id: Option<NodeId> = members.iter().find(is_peer).map(|found| found.info.node_id);
    RaftServerJson {
        id: node_id.map_or_else(|| peer.raft_id.to_string(), |id| id.to_string()),
        node: if peer.name.is_empty() {
            "(unknown)".to_owned()
        } else {
            peer.name
        },
        address: peer.address.to_string(),
        leader: peer.is_leader,
        protocol_version: "3".to_owned(),
        voter: peer.is_voter,
        last_index: peer.last_index,
    }
}
