//! Callers that lack the right: without a token, with an unknown one, with one that may only read,
//! and with one that could do everything until it ended.

use serde_json::json;

use super::{Round, When, any};
use crate::checks::Check;
use crate::process::Response;
use crate::security::{CANARY, READER};
use crate::story;

const UNKNOWN: &str = "00000000-1111-4111-8111-00000000ffff";

/// Requests that the leader must refuse. A body follows its path.
const AT_THE_LEADER: &[&str] = &[
    "PUT /v1/kv/config/key",
    "PUT /v1/kv/config/key?cas=0",
    "PUT /v1/kv/config/key?acquire=$session",
    "PUT /v1/kv/config/key?release=$session",
    "DELETE /v1/kv/config/key",
    "DELETE /v1/kv/config/?recurse",
    "GET /v1/kv/secret/canary",
    "GET /v1/kv/secret/canary?consistent&index=1",
    r#"PUT /v1/txn [{"KV":{"Verb":"set","Key":"config/own/key"}},{"KV":{"Verb":"set","Key":"config/key"}}]"#,
    r#"PUT /v1/txn [{"KV":{"Verb":"delete-tree","Key":"config/"}}]"#,
    r#"PUT /v1/txn [{"Node":{"Verb":"set","Node":{"Node":"intruder","Address":"192.0.2.2"}}}]"#,
    r#"PUT /v1/txn [{"Service":{"Verb":"delete","Node":"canary","Service":{"ID":"canary"}}}]"#,
    r#"PUT /v1/catalog/register {"Node":"intruder","Address":"192.0.2.2"}"#,
    r#"PUT /v1/catalog/register {"Node":"canary","SkipNodeUpdate":true,"Service":{"Service":"web"}}"#,
    r#"PUT /v1/catalog/register {"Node":"canary","SkipNodeUpdate":true,"Service":{"ID":"canary","Service":"own"}}"#,
    r#"PUT /v1/catalog/deregister {"Node":"canary"}"#,
    r#"PUT /v1/catalog/deregister {"Node":"canary","ServiceID":"canary"}"#,
    r#"PUT /v1/coordinate/update {"Node":"canary","Coord":{"Vec":[0,0,0,0,0,0,0,0],"Error":1,"Adjustment":0,"Height":1}}"#,
    r#"PUT /v1/session/create {"Node":"canary","NodeChecks":[]}"#,
    "PUT /v1/session/renew/$session",
    "PUT /v1/session/destroy/$session",
    "PUT /v1/event/fire/deploy",
    r#"POST /v1/query {"Name":"intruder","Service":{"Service":"web"}}"#,
    "GET /v1/snapshot",
    "GET /v1/acl/tokens",
    "GET /v1/acl/policies",
    "PUT /v1/acl/token {}",
    r#"PUT /v1/acl/policy {"Name":"intruder"}"#,
    "PUT /v1/secure-join/tokens {}",
    "GET /v1/secure-join/tokens",
    "PUT /v1/secure-join/revoke/intruder",
    "PUT /v1/secure-join/rotate-ca",
    "PUT /v1/operator/autopilot/configuration?cas=1 {}",
    "DELETE /v1/operator/raft/peer?address=192.0.2.2:8300",
    "POST /v1/operator/raft/transfer-leader",
];

/// Requests that the agent itself must refuse.
const AT_THE_AGENT: &[&str] = &[
    r#"PUT /v1/agent/service/register {"Name":"intruder"}"#,
    r#"PUT /v1/agent/check/register {"Name":"intruder","TTL":"1h"}"#,
    "PUT /v1/agent/maintenance?enable=false",
    r#"PUT /v1/agent/token/replication {"Token":"intruder"}"#,
    "PUT /v1/agent/force-leave/intruder",
    "GET /v1/operator/keyring",
];

/// Lists that must leave the canary out.
const LISTS: &[&str] = &[
    "GET /v1/kv/secret/?recurse",
    "GET /v1/kv/?keys",
    "GET /v1/catalog/nodes?",
    "GET /v1/catalog/services?",
    "GET /v1/catalog/service/canary?",
    "GET /v1/catalog/node/canary?",
    "GET /v1/health/service/canary?",
    "GET /v1/health/node/canary?",
    "GET /v1/health/checks/canary?",
];

/// Sends one request that must not succeed.
pub(super) async fn intrude(round: Round) -> Option<()> {
    let ended = round.log()?.ended_tokens.clone();
    let has_ended = !ended.is_empty() && rand::random_bool(0.3);
    let (token, since) = if has_ended {
        any(&ended)
    } else {
        (any(&["", UNKNOWN, READER, READER]).to_owned(), 0)
    };
    let is_settled = since + super::FRESH_MS < round.began;
    match rand::random_range(0..6) {
        0 | 1 if is_settled => list(&round, &token, has_ended).await,
        2 if !has_ended => {
            let (response, failure) = send(&round, &token, any(AT_THE_AGENT)).await?;
            // Another client guards its API only once it has learnt the servers' policy.
            if round.users.has_own_policy {
                round.require(Check::NoAccessWithoutRight, response.status != 200, || {
                    failure.clone()
                });
            }
            round.expect(
                When::Quiet,
                Check::RefusalIsForbidden,
                response.status == 403,
                || failure,
            );
            Some(())
        }
        _ => {
            let (response, failure) = send(&round, &token, any(AT_THE_LEADER)).await?;
            let check = if has_ended {
                Check::EndedTokenIsRefused
            } else {
                Check::NoAccessWithoutRight
            };
            round.require(check, response.status != 200, || failure.clone());
            let is_refused = matches!(response.status, 403 | 409);
            round.expect(When::Quiet, Check::RefusalIsForbidden, is_refused, || {
                failure
            });
            Some(())
        }
    }
}

/// Sends a line of the tables above. Returns the response, and a description of the exchange.
async fn send(round: &Round, token: &str, line: &str) -> Option<(Response, String)> {
    let session = round.users.security.as_ref()?.canary_session()?;
    let line = line.replace("$session", session);
    let (request, body) = match line.match_indices(' ').nth(1) {
        Some((at, _)) => line.split_at(at),
        None => (line.as_str(), ""),
    };
    let response = round
        .agent
        .send(token, request, body.trim().to_owned())
        .await;
    let exchange = format!(
        "{line} with token {token:?} at {} gave {response}",
        round.users.ip
    );
    Some((response, exchange))
}

/// Asks for a list, sometimes right after the operator has, whose result must not be shared.
async fn list(round: &Round, token: &str, has_ended: bool) -> Option<()> {
    let path = any(LISTS);
    let mode = any(&[
        "",
        "stale",
        if path.contains("/kv/") {
            "index=1"
        } else {
            "cached"
        },
    ]);
    let line = format!("{path}&{mode}");
    let operator = round.users.security.as_ref()?.management_token();
    let (allowed, forbidden) =
        tokio::join!(send(round, &operator, &line), send(round, token, &line));
    let ((allowed, _), (response, failure)) = (allowed?, forbidden?);
    let is_hidden = response.status != 200 || !response.contains(CANARY);
    if has_ended && !mode.is_empty() {
        // A server that is cut off does not know of the end.
        round.expect(When::Quiet, Check::EndedTokenIsRefused, is_hidden, || {
            failure
        });
    } else if allowed.status == 200 && allowed.contains(CANARY) {
        round.require(Check::ListHidesWithoutRight, is_hidden, || failure);
    }
    Some(())
}

/// Creates a token, uses it, and takes its rights away while a blocking query waits with it.
pub(super) async fn lose_token(round: Round) -> Option<()> {
    let (agent, operator) = (
        &round.agent,
        round.users.security.as_ref()?.management_token(),
    );
    let token = json!({"Local": true, "Policies": [{"Name": "global-management"}]});
    let created = agent.put(&operator, "/v1/acl/token", token).await.ok()?;
    let (secret, accessor) = (
        created["SecretID"].as_str()?,
        created["AccessorID"].as_str()?,
    );
    let key = format!("/v1/kv/secret/{}", round.users.computer);
    agent.put(secret, &key, json!("before")).await.ok()?;
    let index = agent.send(secret, &format!("GET {key}"), "").await.index;
    agent
        .get(secret, "/v1/health/service/canary?&cached")
        .await
        .ok()?;
    let waiting = format!("GET {key}?raw&index={index}&wait=3s");
    let ending = async {
        let path = format!("/v1/acl/token/{accessor}");
        if rand::random() {
            agent
                .send(&operator, &format!("DELETE {path}"), "")
                .await
                .ok()
                .ok()?;
        } else {
            agent
                .put(&operator, &path, json!({"Local": true}))
                .await
                .ok()?;
        }
        if let Some(mut log) = round.log() {
            log.ended_tokens.push((secret.to_owned(), story::now()));
        }
        agent.put(&operator, &key, json!(secret)).await.ok()
    };
    let (woken, ended) = tokio::join!(agent.send(secret, &waiting, ""), ending);
    ended?;
    round.require(Check::EndedTokenIsRefused, !woken.contains(secret), || {
        format!("{waiting} gave {woken}, which was written after its token had ended")
    });
    Some(())
}
