//! Simulated answers of the API, in the agent's format.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

/// A request of the page to the API.
#[derive(Debug)]
pub(crate) struct Asked {
    /// The path after `/v1/`, as it was sent.
    pub(crate) path: String,
    pub(crate) query: String,
    /// The header `X-Consul-Token`; empty if there is none.
    pub(crate) token: String,
}

/// A simulated answer.
#[derive(Debug)]
pub(crate) struct Made {
    pub(crate) status: u16,
    pub(crate) headers: Vec<(&'static str, String)>,
    pub(crate) body: String,
    /// The delay of the answer.
    pub(crate) after: Duration,
}

impl Asked {
    pub(crate) fn new(request: &Value) -> Self {
        let url = request["url"].as_str().unwrap();
        let (_, below) = url.split_once("/v1/").unwrap();
        let (path, query) = below.split_once('?').unwrap_or((below, ""));
        let token = request["headers"]["X-Consul-Token"].as_str();
        Self {
            token: token.unwrap_or_default().to_owned(),
            path: path.to_owned(),
            query: query.to_owned(),
        }
    }
}

impl Made {
    pub(crate) fn new(body: &Value) -> Self {
        Self {
            status: 200,
            headers: vec![("content-type", "application/json".to_owned())],
            body: body.to_string(),
            after: Duration::ZERO,
        }
    }

    /// An error with its status.
    pub(crate) fn refusal(status: u16, text: &str) -> Self {
        Self {
            status,
            body: text.to_owned(),
            ..Self::new(&Value::Null)
        }
    }

    pub(crate) fn after(self, after: Duration) -> Self {
        Self { after, ..self }
    }
}

/// A mock `agent/why` response. Like the agent, it blocks if the request carries the current hash.
pub(crate) fn why(asked: &Asked, why: &Value, hold: Duration) -> Made {
    let hash = why["Code"].as_str().unwrap();
    let is_known = asked.query.starts_with(&format!("hash={hash}&"));
    let mut made = Made::new(why).after(if is_known { hold } else { Duration::ZERO });
    made.headers.push(("x-consul-contenthash", hash.to_owned()));
    made
}

/// How long the page's blocking requests wait.
pub(crate) const HOLD: Duration = Duration::from_secs(5);

pub(crate) fn ready() -> Value {
    json!({
        "Code": "ready", "Line": "in cluster c", "Meaning": "the agent serves requests",
        "Advice": "Nothing.", "Missing": [], "SinceSeconds": 60.0, "Ready": true,
        "Sources": [], "Founding": null,
    })
}

/// A member in the API's format.
pub(crate) fn member(n: usize, name: &str, status: u8, is_server: bool) -> Value {
    json!({
        "Name": name, "Addr": format!("192.0.2.{n}"), "Port": 8301, "Status": status,
        "Tags": {
            "id": format!("id-{n}"), "role": if is_server { "consul" } else { "node" },
            "port": "8300", "build": "0.1.0",
        },
    })
}

/// A server of the raft configuration in the API's format.
pub(crate) fn peer(n: usize, name: &str, is_voter: bool) -> Value {
    json!({
        "ID": format!("id-{n}"), "Node": name, "Address": format!("192.0.2.{n}:8300"),
        "Leader": n == 1, "Voter": is_voter, "LastIndex": 100,
    })
}

/// A server's health in the API's format.
pub(crate) fn health(n: usize, is_healthy: bool, last_index: u64) -> Value {
    json!({"ID": format!("id-{n}"), "Healthy": is_healthy, "LastContact": "12ms", "LastIndex": last_index})
}

/// A simulated cluster in which everything that users can name has the name `word`: one healthy
/// server, one client with a critical service, and one key.
pub(crate) fn cluster(asked: &Asked, word: &str) -> Option<Made> {
    let check = json!({
        "Node": word, "CheckID": word, "Name": word, "Status": "critical", "Notes": word,
        "Output": word, "ServiceID": word, "ServiceName": word,
    });
    let service = json!({"ID": word, "Service": word, "Address": word, "Port": 80, "Ports": [{"Name": word, "Port": 80}], "Tags": [word], "Meta": {word: word}});
    let node = json!({"Node": word, "Address": word, "Meta": {word: word}, "TaggedAddresses": {word: word}, "Services": [service], "Checks": [check]});
    let own = member(1, word, 1, true);
    Some(Made::new(&match asked.path.as_str() {
        "agent/why" => return Some(why(asked, &waiting(word), HOLD)),
        "agent/self" => {
            json!({"Config": {"NodeName": word, "Server": true, "Version": word}, "Member": own})
        }
        "agent/members" => json!([own, member(2, &format!("{word}2"), 4, true)]),
        "operator/raft/configuration" => {
            json!({"Servers": [peer(1, word, true), peer(3, word, true)]})
        }
        "operator/autopilot/state" => {
            json!({"FailureTolerance": 0, "Servers": {"id-1": health(1, true, 100)}})
        }
        "operator/why" => {
            json!([{"Node": word, "ID": "id-1", "Code": "no-leader", "Line": word, "Missing": [word], "Error": ""}])
        }
        "operator/fleet" => {
            json!({"Agents": 1, "Versions": {word: 1}, "Unknown": {"Count": 0, "Nodes": []}, "Warnings": []})
        }
        "catalog/nodes" => json!([{"ID": "id-1", "Node": word, "Address": word}]),
        "internal/ui/services" => {
            json!([{"Name": word, "Tags": [word], "InstanceCount": 1, "ChecksPassing": 0, "ChecksWarning": 0, "ChecksCritical": 1}])
        }
        "health/state/critical" | "health/state/any" => json!([check]),
        "health/state/warning" => json!([]),
        "secure-join/nodes" | "acl/tokens" | "acl/roles" | "acl/policies" | "session/list" => {
            json!([{"ID": word, "Name": word, "Node": word, "AccessorID": word, "Description": word}])
        }
        path if path.starts_with("internal/ui/node/") => node,
        path if path.starts_with("health/service/") => {
            json!([{"Node": node, "Service": service, "Checks": [check]}])
        }
        path if path.starts_with("kv/") && asked.query.contains("keys") => {
            json!([word, format!("{word}/")])
        }
        path if path.starts_with("kv/") => json!([{
            "Key": word, "Flags": 0, "Value": STANDARD.encode(word), "CreateIndex": 1, "ModifyIndex": 2,
        }]),
        _ => return None,
    }))
}

/// The `agent/why` report of an agent that is not ready, with `word` wherever it can appear.
pub(crate) fn waiting(word: &str) -> Value {
    json!({
        "Code": "waiting-for-servers", "Line": word, "Meaning": "fewer servers are here",
        "Advice": "Start them.", "Missing": [word], "SinceSeconds": 1.0, "Ready": false,
        "Findings": [{}, {"Check": word, "Result": "failed", "Code": word, "Line": word, "Advice": word}],
        "Founding": {"Expect": 3, "Here": [word], "Silent": [word], "Proposer": word, "Cluster": word},
        "Sources": [{
            "Source": word, "Doing": "waiting", "Attempt": 2, "BusySeconds": null, "Code": "credentials",
            "Error": word, "Refused": [{"Address": word, "Code": "cluster-conflict", "Error": format!("refused {word}")}],
            "FailedSecondsAgo": 1.0, "NextAttemptSeconds": 20.0,
            "Found": {"Count": 1, "Complete": false, "Addresses": [word], "SecondsAgo": 3.0,
                "Gaps": [{"Part": word, "Kind": "timeout", "Error": word}]},
        }],
    })
}

/// The paths of all pages, for a cluster in which everything has the name `word`.
pub(crate) fn pages(word: &str) -> Vec<String> {
    let word = crate::keys::part(word);
    let fixed = [
        "",
        "dc1/server-status",
        "dc1/nodes",
        "dc1/services",
        "dc1/checks",
        "dc1/acls",
        "dc1/acls/policies/create",
        "dc1/acls/tokens/create",
        "dc1/sessions",
        "dc1/kv/",
        "dc1/kv/create",
        "settings",
    ];
    let mut pages: Vec<String> = fixed.map(str::to_owned).into();
    pages.extend(["nodes", "services"].map(|list| format!("dc1/{list}/{word}")));
    pages.push(format!("dc1/kv/{word}/edit"));
    pages
}
