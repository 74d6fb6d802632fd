//! ACLs with real agents. `src/agent/tests/access/mod.rs` tries every route with every kind of token.

mod agents;
mod audit;
pub(crate) mod commands;
mod datacenters;
mod elections;
mod gaps;
mod honest_work;
mod limits;
mod objects;
mod queries;
mod reads;
mod replay;
mod strangers;
mod success;
mod upgrade;

use serde_json::{Value, json};

use crate::support::{Agent, World, eventually};

/// The initial management token.
const ROOT: &str = "root-s3cret";

/// The flag for ACLs with a default policy, and more settings of the block `acl`.
fn acl(default: &str, more: &str) -> String {
    format!(
        "-hcl=acl {{ enabled = true default_policy = \"{default}\" \
         tokens {{ initial_management = \"{ROOT}\" }} {more} }}"
    )
}

/// Starts the only server as agent 1, and waits until it leads.
async fn server(world: &World, default: &str) -> Agent {
    let server = world.agent(1, &["-server", "-bootstrap-expect=1", &acl(default, "")]);
    server.led().await;
    eventually("the management token is stored", || async {
        (get(&server, ROOT, "acl/token/self").await.status == 200).then_some(())
    })
    .await;
    server
}

/// Starts a client of that server, and waits until it is in the catalog.
async fn client(world: &World, n: u8, flags: &[&str]) -> Agent {
    let client = world.agent(n, &[&[world.list([1])[0].as_str()], flags].concat());
    client.led().await;
    client
}

/// Lets a new server into the cluster of `server`, as an operator does.
async fn admit(server: &Agent, new: &Agent) {
    let path = format!("agent/join/{}", new.addr());
    eventually("the new server has started", || async {
        (send(server, ROOT, "PUT", &path, &Value::Null).await.status == 200).then_some(())
    })
    .await;
}

#[derive(Debug)]
struct Reply {
    status: u16,
    index: u64,
    is_filtered: bool,
    text: String,
}

impl Reply {
    fn json(&self) -> Value {
        assert_eq!(self.status, 200, "{}", self.text);
        serde_json::from_str(&self.text).unwrap_or_default()
    }
}

/// Sends a request to a path below `/v1/`.
async fn send(agent: &Agent, token: &str, method: &str, path: &str, body: &Value) -> Reply {
    let request = agent
        .http()
        .request(method.parse().unwrap(), agent.url(&format!("/v1/{path}")));
    let request = request
        .header("x-consul-token", token)
        .body(body.to_string());
    let response = request.send().await.unwrap();
    let header = |name| Some(response.headers().get(name)?.to_str().unwrap().to_owned());
    Reply {
        status: response.status().as_u16(),
        index: header("x-consul-index").map_or(0, |index| index.parse().unwrap()),
        is_filtered: header("x-consul-results-filtered-by-acls").is_some(),
        text: response.text().await.unwrap(),
    }
}

async fn get(agent: &Agent, token: &str, path: &str) -> Reply {
    send(agent, token, "GET", path, &Value::Null).await
}

/// Writes with the management token.
async fn put(agent: &Agent, path: &str, body: Value) -> Value {
    send(agent, ROOT, "PUT", path, &body).await.json()
}

/// A token with one policy of its own.
struct Token {
    secret: String,
    path: String,
    policy: Value,
}

impl Token {
    /// Creates it from rules such as `key_prefix a/ read; node n1 write`.
    async fn create(agent: &Agent, rules: &str) -> Self {
        let name = format!("p{}", rand::random::<u64>());
        let policy = put(
            agent,
            "acl/policy",
            json!({"Name": name, "Rules": hcl(rules)}),
        )
        .await;
        let token = put(agent, "acl/token", json!({"Policies": [{"Name": name}]})).await;
        Self {
            secret: token["SecretID"].as_str().unwrap().to_owned(),
            path: format!("acl/token/{}", token["AccessorID"].as_str().unwrap()),
            policy,
        }
    }

    async fn set_rules(&self, agent: &Agent, rules: &str) {
        let path = format!("acl/policy/{}", self.policy["ID"].as_str().unwrap());
        put(
            agent,
            &path,
            json!({"Name": self.policy["Name"], "Rules": hcl(rules)}),
        )
        .await;
    }

    async fn delete(&self, agent: &Agent) {
        send(agent, ROOT, "DELETE", &self.path, &Value::Null)
            .await
            .json();
    }
}

fn hcl(rules: &str) -> String {
    let rule = |rule: &str| match rule.split_whitespace().collect::<Vec<_>>()[..] {
        [kind, name, level] => format!(
            "{kind} \"{}\" {{ policy = \"{level}\" }}\n",
            name.trim_matches('*')
        ),
        [kind, level] => format!("{kind} = \"{level}\"\n"),
        _ => String::new(),
    };
    rules.split(';').map(rule).collect()
}

async fn register(agent: &Agent, node: &str, id: &str, service: &str) {
    let service = json!({"ID": id, "Service": service, "Tags": [node]});
    put(
        agent,
        "catalog/register",
        json!({"Node": node, "Address": "192.0.2.1", "Service": service}),
    )
    .await;
}
