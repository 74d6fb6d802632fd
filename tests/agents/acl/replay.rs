//! Replays one workload under `allow` and under `deny`. Whatever loses its result must have been
//! counted in `acl.would_deny`, or an operator who follows the manual gets an outage.

use serde_json::{Value, json};

use super::{ROOT, Token, get, put, register, send, server};
use crate::agents::serving::dns::ask;
use crate::support::{Agent, World, eventually};

/// The rules of the callers, who are tried after one without a token.
const RULES: [&str; 5] = [
    "",
    "key_prefix other/ write; session other write; event other write; query other read",
    "node n1 write; service_prefix * read",
    "node_prefix * read; service db write; agent_prefix * read",
    "node ext read; service web read; key app/x read; operator read",
];

/// Each is a method, a path and a body. The writes change nothing that the reads return.
const WORKLOAD: &str = r#"GET kv/app/x
GET kv/app/?recurse
GET kv/app/?keys
GET kv/?keys&separator=/
GET kv/?recurse&stale
GET catalog/nodes
GET catalog/nodes?filter=Node==ext
GET catalog/services
GET catalog/services?node-meta=rack:a
GET catalog/service/web
GET catalog/service/web?tag=ext
GET catalog/node/ext
GET catalog/node-services/ext
GET health/service/web
GET health/service/web?passing&cached
GET health/service/web?index=1
GET health/node/ext
GET health/checks/web
GET health/state/passing
GET internal/ui/services
GET internal/ui/node/ext
GET session/list
GET session/node/ext
GET query
GET query/q/execute
GET query/q/explain
GET event/list?name=deploy
GET agent/members
GET agent/services
GET agent/service/local
GET agent/checks
GET agent/health/service/name/local
GET agent/self
GET operator/raft/configuration
GET operator/usage
PUT txn [{"KV":{"Verb":"get","Key":"app/x"}}]
PUT txn [{"KV":{"Verb":"get-tree","Key":"app/"}}]
PUT txn [{"Node":{"Verb":"get","Node":{"Node":"ext"}}}]
PUT txn [{"Service":{"Verb":"get","Node":"ext","Service":{"ID":"web"}}}]
PUT txn [{"KV":{"Verb":"set","Key":"other/x"}},{"KV":{"Verb":"get","Key":"app/x"}}]
PUT txn [{"KV":{"Verb":"set","Key":"other/x"}},{"KV":{"Verb":"get-tree","Key":"app/"}}]
PUT txn [{"KV":{"Verb":"set","Key":"other/x"}},{"Node":{"Verb":"get","Node":{"Node":"ext"}}}]
PUT kv/other/x 1
PUT event/fire/unread
PUT agent/check/pass/service:local
DNS web.service.consul.
DNS ext.node.consul.
DNS q.query.consul."#;

/// Starts a server with the data that the workload reads. Returns the callers' secrets too.
async fn filled(world: &World, default: &str) -> (Agent, Vec<String>) {
    let server = server(world, default).await;
    put(&server, "agent/token/agent", json!({"Token": ROOT})).await;
    register(&server, "ext", "web", "web").await;
    let check = json!({"Name": "up", "ServiceID": "web", "Status": "passing"});
    let local = json!({"Name": "local", "Check": {"TTL": "1h", "Status": "passing"}});
    for (path, body) in [
        (
            "catalog/register",
            json!({"Node": "ext", "Address": "192.0.2.1", "NodeMeta": {"rack": "a"}, "Check": check}),
        ),
        ("kv/app/x", json!(1)),
        ("kv/other/x", json!(1)),
        ("session/create", json!({"Node": "ext", "NodeChecks": []})),
        ("event/fire/deploy", Value::Null),
        ("agent/service/register", local),
    ] {
        put(&server, path, body).await;
    }
    let query = json!({"Name": "q", "Service": {"Service": "web"}});
    send(&server, ROOT, "POST", "query", &query).await.json();
    let mut secrets = vec![String::new()];
    for rules in RULES {
        secrets.push(Token::create(&server, rules).await.secret);
    }
    (server, secrets)
}

/// How many results a request has: those of a transaction, and otherwise one or none.
async fn results(server: &Agent, secret: &str, request: &str) -> usize {
    let mut words = request.splitn(3, ' ');
    let [method, path] = [(); 2].map(|()| words.next().unwrap());
    if method == "DNS" {
        put(server, "agent/token/dns", json!({"Token": secret})).await;
        let answer = eventually(path, || ask(server.addr(), path)).await;
        return answer.answers.len().min(1);
    }
    let body: Option<Value> = words.next().map(|text| serde_json::from_str(text).unwrap());
    let reply = send(server, secret, method, path, &body.unwrap_or_default()).await;
    if reply.status != 200 {
        return 0;
    }
    let found: Value = serde_json::from_str(&reply.text).unwrap_or(Value::Bool(true));
    if path == "txn" {
        return found["Results"].as_array().map_or(0, Vec::len);
    }
    let lists = [&found["Nodes"], &found["Services"], &found];
    let items = lists.into_iter().find(|list| !list.is_null());
    usize::from(items.is_some_and(|items| *items != json!([]) && *items != json!({})))
}

async fn counted(server: &Agent) -> u64 {
    let metrics = get(server, ROOT, "agent/metrics?format=prometheus").await;
    let mut lines = metrics.text.lines();
    let count = lines.find_map(|line| line.strip_prefix("consul_acl_would_deny "));
    count.map_or(0, |count| count.parse().unwrap())
}

#[tokio::test]
async fn no_request_loses_its_result_under_deny_without_being_counted() {
    let worlds = [World::new(), World::new()];
    let ((allow, open_secrets), (deny, strict_secrets)) =
        tokio::join!(filled(&worlds[0], "allow"), filled(&worlds[1], "deny"));
    let mut wrong = Vec::new();
    for request in WORKLOAD.lines() {
        let mut is_ever_lost = false;
        for (caller, (open, strict)) in open_secrets.iter().zip(&strict_secrets).enumerate() {
            let before = counted(&allow).await;
            let (now, then) = tokio::join!(
                results(&allow, open, request),
                results(&deny, strict, request)
            );
            is_ever_lost |= then < now;
            if then < now && counted(&allow).await == before {
                wrong.push(format!("not counted for caller {caller}: {request}"));
            }
        }
        let before = counted(&allow).await;
        results(&allow, ROOT, request).await;
        if counted(&allow).await > before {
            wrong.push(format!("counted for the management token: {request}"));
        }
        if !is_ever_lost {
            wrong.push(format!("tests nothing: {request}"));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
