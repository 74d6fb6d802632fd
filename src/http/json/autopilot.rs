//! JSON types for `/v1/operator/autopilot/`.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::node::{AutopilotReport, AutopilotServer};
use quorate_base::telemetry::rfc3339;
use quorate_base::types::{AutopilotConfig, MemberStatus, duration};
use quorate_state::AutopilotEntry;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::{Map, Value};

/// A duration that is written in Go's notation, such as `"10s"`. Deserialisation also accepts a
/// number of nanoseconds, because Go encodes durations that way in JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct GoDuration(pub Duration);

impl std::str::FromStr for GoDuration {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || format!("{text:?} is not a duration, such as 200ms, 10s or 1m30s");
        duration::parse(text).map(Self).ok_or_else(wrong)
    }
}

impl std::fmt::Display for GoDuration {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&duration::format(self.0))
    }
}

impl Serialize for GoDuration {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for GoDuration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Form {
            Text(String),
            Nanoseconds(u64),
        }
        match Form::deserialize(deserializer)? {
            Form::Nanoseconds(nanoseconds) => Ok(Self(Duration::from_nanos(nanoseconds))),
            Form::Text(text) => text.parse().map_err(serde::de::Error::custom),
        }
    }
}

/// The settings of autopilot. Missing fields have Consul's default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct AutopilotConfigJson {
    /// Remove dead servers.
    pub cleanup_dead_servers: bool,
    /// A server is unhealthy if its last contact with the leader is older than this.
    pub last_contact_threshold: GoDuration,
    /// A server is unhealthy if it trails the leader by more than this many log entries.
    pub max_trailing_logs: u64,
    /// Autopilot does not remove a dead server if fewer than this many servers would remain.
    pub min_quorum: u64,
    /// How long a new server has to be healthy before it becomes a voter.
    pub server_stabilization_time: GoDuration,
    /// Accepted for compatibility with Consul; has no effect.
    pub redundancy_zone_tag: String,
    /// Accepted for compatibility with Consul; has no effect.
    pub disable_upgrade_migration: bool,
    /// Accepted for compatibility with Consul; has no effect.
    pub upgrade_version_tag: String,
    /// Raft index of the first write.
    pub create_index: u64,
    /// Raft index of the last write.
    pub modify_index: u64,
}

impl Default for AutopilotConfigJson {
    fn default() -> Self {
        Self::new(AutopilotConfig::default(), 0, 0)
    }
}

impl AutopilotConfigJson {
    fn new(config: AutopilotConfig, create_index: u64, modify_index: u64) -> Self {
        Self {
            cleanup_dead_servers: config.cleanup_dead_servers,
            last_contact_threshold: GoDuration(config.last_contact_threshold),
            max_trailing_logs: config.max_trailing_logs,
            min_quorum: config.min_quorum,
            server_stabilization_time: GoDuration(config.server_stabilization_time),
            redundancy_zone_tag: config.redundancy_zone_tag,
            disable_upgrade_migration: config.disable_upgrade_migration,
            upgrade_version_tag: config.upgrade_version_tag,
            create_index,
            modify_index,
        }
    }
}

/// An error message quotes at most this many characters of an unknown JSON key.
const KEY_SHOWN_MAX: usize = 40;

impl AutopilotConfigJson {
    /// Parses the settings in a request body. Keys are case-insensitive, as in Go's JSON decoder.
    ///
    /// # Errors
    /// The body is not an object, or has an unknown or repeated key.
    pub(crate) fn from_body(body: &[u8]) -> Result<Self, String> {
        let wrong = |error: serde_json::Error| error.to_string();
        let given = quorate_base::types::decode::json(body).and_then(serde_json::from_value);
        let given: Map<String, Value> = given.map_err(wrong)?;
        let shown = serde_json::to_value(Self::default()).map_err(wrong)?;
        let known: Vec<&String> = shown.as_object().into_iter().flat_map(Map::keys).collect();
        let mut taken = Map::new();
        for (key, value) in given {
            let own = known.iter().find(|own| own.eq_ignore_ascii_case(&key));
            let Some(own) = own else {
                let key: String = key.chars().take(KEY_SHOWN_MAX).collect();
                return Err(format!(
                    "unknown key {key:?}; a GET request lists the valid keys"
                ));
            };
            if value.is_null() {
                // Treat null like an omitted setting: both get the default.
                continue;
            }
            if taken.insert((*own).clone(), value).is_some() {
                return Err(format!("the key {own:?} appears twice"));
            }
        }
        serde_json::from_value(Value::Object(taken)).map_err(wrong)
    }
}

impl From<AutopilotEntry> for AutopilotConfigJson {
    fn from(entry: AutopilotEntry) -> Self {
        Self::new(entry.config, entry.create_index, entry.modify_index)
    }
}

impl From<AutopilotConfigJson> for AutopilotConfig {
    fn from(json: AutopilotConfigJson) -> Self {
        Self {
            cleanup_dead_servers: json.cleanup_dead_servers,
            last_contact_threshold: json.last_contact_threshold.0,
            max_trailing_logs: json.max_trailing_logs,
            min_quorum: json.min_quorum,
            server_stabilization_time: json.server_stabilization_time.0,
            redundancy_zone_tag: json.redundancy_zone_tag,
            disable_upgrade_migration: json.disable_upgrade_migration,
            upgrade_version_tag: json.upgrade_version_tag,
        }
    }
}

/// The response of `/v1/operator/autopilot/health`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct HealthJson {
    /// Whether all servers are healthy; `false` if no servers are listed.
    pub(crate) healthy: bool,
    failure_tolerance: u64,
    /// The health of each server. After an election, this is null until the new leader has checked
    /// the servers.
    servers: Option<Vec<ServerHealthJson>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
struct ServerHealthJson {
    #[serde(rename = "ID")]
    id: String,
    name: String,
    address: String,
    serf_status: String,
    version: String,
    leader: bool,
    last_contact: GoDuration,
    last_term: u64,
    last_index: u64,
    healthy: bool,
    voter: bool,
    stable_since: String,
}

impl From<AutopilotReport> for HealthJson {
    fn from(report: AutopilotReport) -> Self {
        let servers = report.servers.iter().map(ServerHealthJson::new).collect();
        Self {
            healthy: is_healthy(&report),
            failure_tolerance: report.failure_tolerance,
            servers: (!report.servers.is_empty()).then_some(servers),
        }
    }
}

impl ServerHealthJson {
    fn new(server: &AutopilotServer) -> Self {
        Self {
            id: server.node_id.to_string(),
            name: server.name.clone(),
            address: server.address.to_string(),
            serf_status: serf_status(server).to_owned(),
            version: server.build.clone(),
            leader: server.is_leader,
            last_contact: GoDuration(server.last_contact.unwrap_or_default()),
            last_term: server.last_term,
            last_index: server.last_index,
            healthy: server.is_healthy,
            voter: server.is_voter,
            stable_since: rfc3339(server.stable_since_ms),
        }
    }
}

fn is_healthy(report: &AutopilotReport) -> bool {
    !report.servers.is_empty() && report.servers.iter().all(|server| server.is_healthy)
}

fn serf_status(server: &AutopilotServer) -> &'static str {
    server.status.map_or("none", MemberStatus::as_str)
}

/// The response of `/v1/operator/autopilot/state`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct AutopilotStateJson {
    /// Whether every server is healthy.
    pub healthy: bool,
    /// How many more voters can fail without losing quorum.
    pub failure_tolerance: u64,
    /// Always equals `failure_tolerance`. In Consul the two differ only with redundancy zones,
    /// which Quorate does not support.
    pub optimistic_failure_tolerance: u64,
    /// Every server by its id.
    pub servers: BTreeMap<String, AutopilotServerJson>,
    /// Id of the leader.
    pub leader: String,
    /// Ids of the voters.
    pub voters: Vec<String>,
}

/// A server in [`AutopilotStateJson`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct AutopilotServerJson {
    /// The node id.
    #[serde(rename = "ID")]
    pub id: String,
    /// Name of the node.
    pub name: String,
    /// The address of its raft port.
    pub address: String,
    /// The server's gossip status: `alive`, `left`, `failed`, or `none` if it is not a member.
    pub node_status: String,
    /// Its program version.
    pub version: String,
    /// Time since the server last responded to the leader.
    pub last_contact: GoDuration,
    /// The current raft term, or 0 if the server has not responded to the leader in this term.
    pub last_term: u64,
    /// The last raft log index that the server is known to have.
    pub last_index: u64,
    /// Whether the server is alive, responds in time and keeps up with the leader's log.
    pub healthy: bool,
    /// When `healthy` last changed (RFC 3339).
    pub stable_since: String,
    /// `leader`, `voter` or `non-voter`.
    pub status: String,
    /// Always `voter`.
    pub node_type: String,
    /// Other metadata of the node.
    pub meta: BTreeMap<String, String>,
}

impl From<AutopilotReport> for AutopilotStateJson {
    fn from(report: AutopilotReport) -> Self {
        let healthy = is_healthy(&report);
        let ids = |is_it: fn(&AutopilotServer) -> bool| {
            let servers = report.servers.iter().filter(move |server| is_it(server));
            servers.map(|server| server.node_id.to_string())
        };
        let leader = ids(|server| server.is_leader).next().unwrap_or_default();
        let others = ids(|server| server.is_voter && !server.is_leader);
        let voters = ids(|server| server.is_leader).chain(others).collect();
        let servers = report.servers.iter();
        Self {
            healthy,
            failure_tolerance: report.failure_tolerance,
            optimistic_failure_tolerance: report.failure_tolerance,
            leader,
            voters,
            servers: servers
                .map(|server| (server.node_id.to_string(), AutopilotServerJson::new(server)))
                .collect(),
        }
    }
}

impl AutopilotServerJson {
    fn new(server: &AutopilotServer) -> Self {
        let status = match (server.is_leader, server.is_voter) {
            (true, _) => "leader",
            (false, true) => "voter",
            (false, false) => "non-voter",
        };
        Self {
            id: server.node_id.to_string(),
            name: server.name.clone(),
            address: server.address.to_string(),
            node_status: serf_status(server).to_owned(),
            version: server.build.clone(),
            last_contact: GoDuration(server.last_contact.unwrap_or_default()),
            last_term: server.last_term,
            last_index: server.last_index,
            healthy: server.is_healthy,
            stable_since: rfc3339(server.stable_since_ms),
            status: status.to_owned(),
            node_type: "voter".to_owned(),
            meta: BTreeMap::from([("consul-version".to_owned(), server.build.clone())]),
        }
    }
}
