//! What the operator creates in a new cluster: tokens, join tokens, and data that the tokens of
//! the workload must never see.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;
use tokio::time::sleep;

use super::Security;
use crate::process::{Process, Running};

/// The token of the workload. An open cluster ignores it, like the others.
pub const APPLICATION: &str = "00000000-1111-4111-8111-000000000002";
/// A token that expires an hour after its creation, so it must outlast every run.
pub const EXPIRING: &str = "00000000-1111-4111-8111-000000000003";
/// A token that may read nearly everything, and write next to nothing.
pub const READER: &str = "00000000-1111-4111-8111-000000000004";
/// The name of a key, a node and a service that only the operator may see.
pub const CANARY: &str = "canary";

const APPLICATION_RULES: &str = r#"key_prefix "app/" { policy = "write" }
    session_prefix "" { policy = "write" } query_prefix "web" { policy = "write" }
    service "web" { policy = "write" } service_prefix "job" { policy = "write" }
    node_prefix "" { policy = "read" } node "canary" { policy = "deny" }"#;
const READER_RULES: &str = r#"key_prefix "" { policy = "read" }
    key_prefix "config/own/" { policy = "write" } key_prefix "secret/" { policy = "deny" }
    service_prefix "" { policy = "read" } service "own" { policy = "write" }
    service "canary" { policy = "deny" } node_prefix "" { policy = "read" }
    node "canary" { policy = "deny" } session_prefix "" { policy = "read" }
    event_prefix "" { policy = "read" } query_prefix "" { policy = "read" }
    agent_prefix "" { policy = "read" } operator = "read""#;

impl Security {
    /// Acts as the operator at one server, until the set-up has succeeded at any.
    pub async fn set_up(self: Arc<Self>, process: Process) {
        while !self.is_set_up() {
            sleep(Duration::from_millis(rand::random_range(100..600))).await;
            let Some(agent) = process
                .agent()
                .filter(|it| it.node.health().why().is_ready())
            else {
                continue;
            };
            if let Some(tokens) = self.create_all(&agent).await {
                self.join_tokens.lock().unwrap().get_or_insert(tokens);
            }
        }
    }

    /// Returns the join tokens.
    async fn create_all(&self, agent: &Running) -> Option<Vec<String>> {
        let management = self.management_token();
        let put = |path, body| agent.put(&management, path, body);
        // An earlier attempt may have created these, so only the tokens' existence counts.
        for (name, rules) in [("application", APPLICATION_RULES), ("reader", READER_RULES)] {
            drop(put("/v1/acl/policy", json!({"Name": name, "Rules": rules})).await);
        }
        for (secret, policy, ttl) in [
            (APPLICATION, "application", "0s"),
            (EXPIRING, "application", "1h"),
            (READER, "reader", "0s"),
        ] {
            let policies = json!([{"Name": policy}]);
            let token = json!({"SecretID": secret, "Policies": policies, "ExpirationTTL": ttl});
            drop(put("/v1/acl/token", token).await);
            agent.get(secret, "/v1/acl/token/self").await.ok()?;
        }
        put("/v1/kv/secret/canary", json!(1)).await.ok()?;
        let node = json!({"Node": CANARY, "Address": "192.0.2.1", "Service": {"Service": CANARY},
            "Check": {"Name": CANARY, "ServiceID": CANARY, "Status": "passing"}});
        put("/v1/catalog/register", node).await.ok()?;
        let session = json!({"Node": CANARY, "NodeChecks": []});
        let session = put("/v1/session/create", session).await.ok()?;
        drop(self.canary_session.set(session["ID"].as_str()?.to_owned()));
        let token = json!({"TTL": "1h", "DNS": true});
        let created = (0..self.wanted).map(|_| put("/v1/secure-join/tokens", token.clone()));
        let created = join_all(created).await.into_iter();
        created
            .map(|token| Some(token.ok()?["Token"].as_str()?.to_owned()))
            .collect()
    }
}
